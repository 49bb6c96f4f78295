"""What the agent knows about an item's effect reaches the user, through the operator's Jobs (CFG-4)."""

import pytest

from nodewright.agent.report import Report
from nodewright.cli.explain.host_warnings import host_warnings
from nodewright.engine.node.evidence import failure_message
from nodewright.model.inspection import parse_report
from tests.unit.engine.world import CR_NAME
from tests.unit.host.tools import Tools
from tests.unit.inspection.fleets import CONF, IF_NEEDED, REPORT, SYSCTL, packages

FILE = {"files": [{"path": CONF, "content": "a"}]}
RESTART = {"interrupt": {"type": "service", "services": ["app"]}}


def warnings(world):
    cr = world.snapshot(CR_NAME).cr
    return host_warnings(cr, world.nodes.values(), world.pods.values()).get("HostWarnings", "")


def test_explain_shows_a_warning_until_a_later_stage_has_none(fleet):
    """CFG-4"""
    world = fleet(2, host=SYSCTL)
    world.hosts["n2"].put("/etc/sysctl.conf", "vm.swappiness=\x1b[2J\n")
    world.wait(60)
    text = warnings(world)
    assert set(world.statuses().values()) == {"complete"}
    assert text.startswith("package os: sysctls[vm.swappiness]: /etc/sysctl.conf sets it"), text
    assert (text.endswith("(on n2)"), text.count("package os"), "\x1b" in text) == (True, 1, False)
    world.cr(packages=packages(FILE), interruptionBudget={"count": 1})
    world.wait(60)
    assert warnings(world) == ""


def test_explain_shows_the_warnings_of_the_last_inspection(fleet):
    """CFG-4"""
    world = fleet(done=True, host=SYSCTL, **REPORT)
    world.hosts["n1"].put("/etc/sysctl.conf", "vm.swappiness=60\n")
    world.inspect_now()
    assert (world.finding().report.result, "sets it to 60" in warnings(world)) == ("same", True)


def test_an_inspection_that_cannot_tell_is_unknown(fleet):
    """CFG-4"""
    world = fleet(done=True, host={"rebootWhenRequired": True}, **IF_NEEDED, **REPORT)
    (world.hosts["n1"] / "/usr/bin/apt-get").unlink()
    world.hosts["n1"].put("/usr/bin/tdnf")  # a host without any package manager is judged by the sentinel file
    world.inspect_now()
    report = world.finding().report
    assert (report.result, "cannot tell whether rebootWhenRequired" in report.message) == ("unknown", True)


@pytest.mark.parametrize(("policy", "cordons"), [("Always", 1), ("IfNeeded", 0)])
def test_an_interrupt_for_a_missing_unit_fails_before_any_write(fleet, monkeypatch, policy, cordons):
    """CFG-4: an inspection, which only IfNeeded has, also spares the drain."""
    world = fleet(host=FILE, interruptPolicy=policy, **RESTART)
    Tools(world.hosts["n1"], monkeypatch).systemd("other.service")
    world.wait(60)
    assert "interrupt: the host has no unit app.service" in failure_message(list(world.pods.values()))
    assert ((world.hosts["n1"] / CONF).exists(), world.cordons["n1"]) == (False, cordons)


@pytest.mark.parametrize(
    "declared",
    [
        packages({"units": [{"name": "app.service", "content": "[Service]\n"}]}, **RESTART),
        packages({"osPackages": [{"name": "app"}]}, **RESTART),
        packages(FILE, **RESTART) | {"zz": {"version": "1.0.0", "image": "example.com/installs-app"}},
    ],
)
def test_an_interrupt_may_name_a_unit_that_a_package_installs(fleet, monkeypatch, declared):
    """CFG-4: a manifest that worked keeps working."""
    world = fleet(spec={"packages": declared})
    tools = Tools(world.hosts["n1"], monkeypatch)
    tools.systemd()
    tools.packages("dnf", app=("app", "app.service"))
    world.wait(60)
    assert world.statuses() == {"n1": "complete"}


def test_warnings_that_do_not_fit_are_counted():
    """INS-2"""
    text = Report("same", warnings=["é" * 60] * 9).encoded(1000)
    assert (len(text) <= 1000, parse_report(text).warnings[1:]) == (True, ("é" * 60, "7 more in the log"))
