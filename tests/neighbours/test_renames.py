"""A rename in a chart creates one NodeWright and deletes another. The new name sorts before or after the old one."""

import pytest

from controller_runtime.testing.rules import Kind, Outcome
from nodewright.agent.arguments import parse
from nodewright.agent.declared import stage
from nodewright.agent.main import run
from nodewright.agent.shutdown import Shutdown
from tests.neighbours.user import manifest
from tests.unit.host.trees import Tree

DRIVER = {"image": "registry.example/driver", "interrupt": {"type": "reboot"}}
FILE = "/etc/app.conf"
_NAMESPACE = "/api/v1/namespaces/nodewright"
pytestmark = pytest.mark.parametrize("name", ["a", "z"])


def release(user, name, package):
    packages = {"driver": {"version": "1.0.0", "uninstall": {"enabled": True}, **package}}
    user.release([manifest("NodeWright", name, interruptionBudget={"count": 1}, packages=packages)])
    user.until(lambda: name == "old" or user.nodewright("old") is None)


def test_an_identical_image_package_is_not_uninstalled(user, name):
    user.nodes(2)
    release(user, "old", DRIVER)
    release(user, name, DRIVER)
    assert (user.machines.ran("uninstall"), user.machines.most_cordoned) == (set(), 1)


def test_another_version_is_installed_only_after_the_uninstall(user, name):
    user.nodes(2)
    release(user, "old", DRIVER)
    user.machines.fail("stage=uninstall:succeed=5")
    release(user, name, DRIVER | {"version": "2.0.0"})
    for node in user.machines.nodes:
        order = [each.cr for each in user.machines.entries if each.node == node and each.cr]
        assert "old" not in order[order.index(name) :], node


class Agent:
    """Runs the real agent for each container of a host package, on a directory that stands for the host."""

    def __init__(self, user, folder):
        self._user, self._folder, self.host = user, folder, Tree(folder / "host")
        self.contents = []
        """What the file held after each container."""

    def __call__(self, step):
        if "NODEWRIGHT_HOST_PACKAGE" not in dict(step.variables) or len(step.arguments) != 3:
            return None
        for volume in self._user.get(f"{_NAMESPACE}/pods/{step.pod}")["spec"]["volumes"]:
            if "configMap" in volume:
                for key, text in self._user.get(f"{_NAMESPACE}/configmaps/{volume['configMap']['name']}")[
                    "data"
                ].items():
                    (self._folder / key).write_text(text)
        env = {key: value.replace("/skyhook-package/configmaps", str(self._folder)) for key, value in step.variables}
        mode, _, directory = step.arguments
        stage.TERMINATION_LOG.write_text("")
        code = run(parse([mode, str(self.host.root), directory]), env, Shutdown())
        self.contents.append(self.host.text(FILE))
        message = stage.TERMINATION_LOG.read_text()
        return Outcome(kind=Kind.FAIL, exit_code=code, message=message) if code else Outcome(message=message)


@pytest.mark.parametrize("content", ["same", "other"])
def test_the_agent_hands_a_host_package_over_with_its_original(user, name, content, tmp_path, monkeypatch):
    """HST-6."""
    monkeypatch.setattr(stage, "TERMINATION_LOG", tmp_path / "termination-log")
    agent = user.machines.agent = Agent(user, tmp_path)
    agent.host.put(FILE, "original")
    user.nodes(1)
    release(user, "old", {"host": {"files": [{"path": FILE, "content": "same"}]}})
    agent.contents.clear()
    release(user, name, {"host": {"files": [{"path": FILE, "content": content}]}})
    assert agent.host.text(FILE) == content
    assert content == "other" or set(agent.contents) == {"same"}
    user.helm("uninstall", "nodes", "--wait")
    assert agent.host.text(FILE) == "original"
