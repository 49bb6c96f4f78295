"""NodeWrights in a Helm release. Helm waits by the same convention as Flux."""

import pytest
import yaml

from tests.chart.conftest import HelmError
from tests.neighbours.user import manifest, recipe, snippet

FREEZE = {"name": "now", "from": "2020-01-01T00:00:00Z", "until": "2100-01-01T00:00:00Z"}


def sysctls(**package):
    (found,) = recipe("host/sysctls")
    found["spec"]["packages"]["sysctls"] |= package
    return [found]


def test_one_uninstall_removes_the_gpu_recipe_and_it_can_be_installed_again(user):
    user.nodes(1)
    user.release(recipe("gpu-driver"))
    user.helm("uninstall", "nodes", "--wait")
    assert user.nodewright("gpu-driver") is None
    user.release(recipe("gpu-driver"))
    assert user.machines.reboots == ["n0"]


@pytest.mark.parametrize("source", ["recipe", "guide", "unprotected"])
def test_a_prune_waits_for_a_freeze_only_if_the_policy_is_kept(user, source):
    user.nodes(1)
    policy = recipe("fleet")[0] if source == "recipe" else manifest("MaintenancePolicy", "freeze")
    if source == "guide":
        policy["metadata"] |= yaml.safe_load(snippet("platforms", "resource-policy"))
    policy["spec"]["freezes"] = [FREEZE]
    user.release(recipe("host/huge-pages"))
    user.release([policy, *recipe("host/huge-pages")])
    user.helm("uninstall", "nodes")
    if source != "unprotected":
        user.until(lambda: "Frozen" in str(user.conditions("huge-pages")))
        assert not user.machines.ran("uninstall")
        user.kubectl("delete", "maintenancepolicies", "--all")
    user.until(lambda: user.nodewright("huge-pages") is None)
    assert user.machines.reboots == ["n0", "n0"]


def test_an_earlier_version_is_accepted_only_after_the_plugins_rollback(user):
    user.nodes(1)
    user.release(sysctls())
    user.machines.fail("version=1.1.0,stage=config:fail")
    with pytest.raises(HelmError, match="Failed"):
        user.release(sysctls(version="1.1.0"))
    with pytest.raises(HelmError, match="nodewright rollback"):
        user.helm("rollback", "nodes", "1")
    user.shell("kubectl nodewright rollback sysctls -y")
    user.until(lambda: user.nodewright("sysctls")["status"]["completeNodes"] == "1/1")
    user.release(sysctls())


def test_an_added_package_can_be_reverted_only_after_its_uninstall(user):
    user.nodes(1)
    both = sysctls()
    added = {"version": "1.0.0", "image": "registry.example/added", "uninstall": {"enabled": True}}
    both[0]["spec"]["packages"]["added"] = added
    user.release(both)
    with pytest.raises(HelmError, match="uninstall"):
        user.release(sysctls())
    added["uninstall"]["apply"] = True
    user.release(both)
    user.release(sysctls())
    assert user.machines.ran("uninstall") == {"n0"}


def test_a_paused_edit_of_host_is_not_ready_and_can_be_reverted(user):
    user.nodes(1)
    user.release(sysctls())
    user.shell("kubectl nodewright pause sysctls -y")
    with pytest.raises(HelmError, match="not ready"):
        user.release(sysctls(host={"sysctls": {"vm.swappiness": 1}}), wait=15)
    user.shell("kubectl nodewright resume sysctls -y")
    user.until_condition("sysctls", "Ready")
    user.machines.entries.clear()
    user.helm("rollback", "nodes", "1", "--wait")
    assert user.machines.ran("config") == {"n0"}


def test_a_new_node_that_waits_for_its_updates_holds_no_release(user):
    user.nodes(1)
    user.release(recipe("everyday/security-updates"))
    user.release(closed := recipe("everyday/security-updates", is_open=False))
    user.machines.add("new")
    user.until(lambda: "OutsideWindow" in user.shell("kubectl nodewright explain security-updates -o json"))
    user.release(closed, wait=20)
    assert "Ready" in user.conditions("security-updates")
    assert user.machines.reboots == ["n0"]


def test_with_the_guides_selector_an_ignored_node_holds_no_release(user):
    user.nodes(2)
    user.machines.fail("node=n1,stage=config:fail")
    user.release(objects := recipe("host/huge-pages"), wait=0)
    user.until_condition("huge-pages", "Stalled")
    user.kubectl("label", "node", "n1", "nodewright.nvidia.com/ignore=true")
    user.until_condition("huge-pages", "NodesIgnored")
    assert "Ready" not in user.conditions("huge-pages")
    objects[0]["spec"]["nodeSelectors"] |= yaml.safe_load(snippet("platforms", "/ignore"))
    user.release(objects, wait=30)
    assert user.machines.nodes["n1"].spec.unschedulable


def test_the_guide_removes_the_nodewrights_and_keeps_their_changes(user):
    user.nodes(1)
    user.release(sysctls() + recipe("host/block-module"))
    user.shell(snippet("install", "delete nodewrights --all"))
    assert (user.nodewright("sysctls"), user.machines.ran("uninstall")) == (None, set())
