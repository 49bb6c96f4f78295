"""`rebootWhenRequired` follows the operating system's request (INS-9)."""

import pytest

from nodewright.agent.declared.machine import Machine, Result
from nodewright.agent.errors import AgentError


def requests(tree, **options):
    return [each.before for each in tree.compare({"rebootWhenRequired": True}, **options)]


def with_needs_restarting(tree, code, out, err=""):
    class WithDnf(Machine):
        def ask(self, *command, environment=None):
            assert command == ("needs-restarting", "--reboothint")
            return Result(command[0], code, out, err)

    tree.put("/usr/bin/needs-restarting")
    return requests(tree, live=True, machine=WithDnf)


@pytest.mark.parametrize("file", ["/run/reboot-required", "/var/run/reboot-required", "/run/reboot-needed"])
def test_a_marker_file_asks_for_a_reboot(tree, file):
    """INS-9."""
    assert requests(tree) == []
    tree.put(file)
    assert requests(tree) == [f"requested by {file}"]


def test_needs_restarting_asks_for_a_reboot_but_its_errors_do_not(tree):
    """INS-9: both have the exit code 1."""
    assert with_needs_restarting(tree, 0, "Reboot should not be necessary.\n") == []
    assert with_needs_restarting(tree, 1, "Reboot is required\n") == ["requested by needs-restarting"]
    with pytest.raises(AgentError, match="rpmdb open failed"):
        with_needs_restarting(tree, 1, "", "Error: rpmdb open failed\n")
