"""From the spec through the Job to the agent."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from nodewright.agent.arguments import parse
from nodewright.agent.declared import contract, stage
from nodewright.agent.main import main, run
from nodewright.agent.shutdown import Shutdown
from nodewright.api.host import DECLARATION_FILE
from nodewright.api.nodewright import parse_nodewright_spec
from nodewright.model.node_state import Entry, Stage, State
from nodewright.model.objects import Node, ObjectMeta
from nodewright.model.snapshot import CR, PlanSettings
from nodewright.workloads.jobs import stage_job
from tests.unit.host.trees import manifest

SYSCTL = {"sysctls": {"vm.swappiness": 1}}
SECRET = {"files": [{"path": "/key", "contentFrom": {"secretKeyRef": {"name": "a", "key": "b"}}}]}


def cr_of(host, name="demo", selector=None, **package):
    spec = parse_nodewright_spec(manifest(name, selector, tuning={"host": host, **package})["spec"])
    return CR(meta=ObjectMeta(name=name, uid="uid", generation=1), spec=spec)


def configuration(host):
    return cr_of(host).spec.packages["tuning"].config_map


def pod_of(cr, name="config", **more):
    entry = Entry(name="tuning", version="1.0.0", stage=Stage(name), state=State.IN_PROGRESS, generation=1)
    more |= {"node": Node(metadata=ObjectMeta(name="n")), "settings": PlanSettings(agent_image="agent:7"), "order": 0}
    job = stage_job(cr=cr, package_name="tuning", package=cr.spec.packages["tuning"], entry=entry, **more)
    return job["spec"]["template"]["spec"]


def env_of(container):
    return {each["name"]: each["value"] for each in container["env"]}


@pytest.fixture
def job(tree, tmp_path, monkeypatch):
    """Run a stage's agent containers on the tree, and return the termination message."""
    message = tmp_path / "message"
    monkeypatch.setattr(stage, "TERMINATION_LOG", message)

    def run_job(name, host):
        message.write_text("")
        (tmp_path / DECLARATION_FILE).write_text(configuration(host)[DECLARATION_FILE])
        for container in pod_of(cr_of(host), name)["initContainers"][1:]:
            env = {k: v.replace("/skyhook-package/configmaps", str(tmp_path)) for k, v in env_of(container).items()}
            mode, _, directory = container["args"]
            if run(parse([mode, str(tree.root), directory]), env, Shutdown()):
                return message.read_text() or "failed without a message"
        return ""

    return run_job


def test_the_stored_declaration_has_one_fixed_form():
    """HST-1: another text here would run every host package again after an upgrade of the operator."""
    plain = {"sysctls": {"a.b": "1", "c.d": "2 3"}, "files": [{"path": "/a", "content": "", "mode": "0644"}]}
    typed = {
        "files": [{"mode": "644", "content": "", "path": "/a", "state": "Present"}],
        "sysctls": {"c.d": "2\t3", "a.b": 1},
    }
    stored = '{"files":[{"content":"","mode":"0644","path":"/a"}],"sysctls":{"a.b":"1","c.d":"2 3"}}'
    assert configuration(plain) == configuration(typed | {"units": [], "sysfs": {}}) == {"nodewright-host.json": stored}


def test_a_dumped_spec_is_the_written_one():
    """HST-1."""
    spec = cr_of(SYSCTL, interrupt={"type": "reboot"}).spec
    dumped = spec.model_dump(mode="json", by_alias=True)
    assert DECLARATION_FILE not in str(dumped)
    assert parse_nodewright_spec(dumped) == spec


def test_only_config_and_uninstall_change_the_host_and_checks_read_the_live_state(tree, job):
    """HST-2, HST-3, HST-9."""
    live = "/proc/sys/vm/swappiness"
    tree.put(live, "60\n")
    for name, value in {"apply": 60, "upgrade": 60, "config": 1, "post-interrupt": 1}.items():
        assert (job(name, SYSCTL), int(tree.text(live))) == ("", value)
    tree.put(live, "30\n")
    assert job("post-interrupt", SYSCTL) == "sysctls[vm.swappiness]: is 30, expected 1"
    assert (job("uninstall", SYSCTL), tree.text(live)) == ("", "60\n")


def test_a_missing_secret_is_named(job):
    """HST-9."""
    assert job("config", SECRET).startswith("files[/key]: Secret a is missing or has no key b")


def test_while_an_edit_is_held_the_pod_mounts_the_sources_of_the_old_declaration():
    assert "secret" in str(pod_of(cr_of(SYSCTL), data=configuration(SECRET))["volumes"])
    assert "secret" not in str(pod_of(cr_of(SECRET), data=configuration(SYSCTL))["volumes"])


def test_the_job_lists_the_packages_that_still_select_the_node():
    """HST-6."""
    crs = [
        cr_of(SYSCTL, "agrees"),
        cr_of({"sysctls": {"vm.swappiness": 2}}, "differs"),
        cr_of(SYSCTL, "elsewhere", {"matchLabels": {"a": "b"}}),
        CR(meta=ObjectMeta(name="unreadable"), spec=None),
    ]
    peers = json.loads(env_of(pod_of(cr_of(SYSCTL), crs=crs)["initContainers"][1])[contract.VARIABLE])["peers"]
    agreed = {"demo/tuning": True, "agrees/tuning": True, "differs/tuning": False, "unreadable/*": False}
    assert {name: bool(value) for name, value in peers.items()} == agreed


def test_an_image_without_this_agent_is_named_as_the_cause(tmp_path):
    """HST-9."""
    first, message = pod_of(cr_of(SYSCTL))["initContainers"][0], tmp_path / "message"
    message.touch()
    command = [each.replace("/dev/termination-log", str(message)) for each in first["command"]]
    for path, code in ((Path(sys.executable).parent, 0), (tmp_path, 1)):
        assert subprocess.call(command, env={**env_of(first), "PATH": str(path)}) == code
    assert message.read_text().startswith("the agent image agent:7 cannot run host packages")


@pytest.mark.parametrize("field", [{}, {"all": True}, {"before": "a"}, {"validate": ["a", "{path}"]}])
def test_an_agent_that_would_ignore_a_field_of_a_line_does_not_run(field):
    """CFG-3, HST-9."""
    host = {"lines": [{"path": "/a", "line": "a", **field}]}
    script = pod_of(cr_of(host), data=configuration(host))["initContainers"][0]["command"][-1]
    assert f"--supports {contract.EDITS_FEATURE if field else contract.FEATURE} " in script
    assert main(["--supports", contract.EDITS_FEATURE]) == 0
