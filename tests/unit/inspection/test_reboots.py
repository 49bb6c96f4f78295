"""`bootedAfter` and `maxUptime`, with the real agent and in `simulate`; the validation of everyday jobs."""

import json
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from nodewright.agent.declared.system import uptime
from nodewright.api.validation import validate_nodewright
from nodewright.cli.actions import reboot_manifest
from nodewright.cli.lint import find
from nodewright.model.times import rfc3339
from tests.unit.engine.world import spec_of
from tests.unit.host.trees import declared, manifest
from tests.unit.inspection.fleets import HOUR, IF_NEEDED, REPAIR, Fleet, packages
from tests.unit.inspection.test_commands import disruptions, simulate  # noqa: F401

INPUTS = Path(__file__).with_name("inputs")
RECIPES = Path(__file__).parents[3] / "deploy/samples/everyday"
DAY = 24 * HOUR


class Clocked(Fleet):
    """The hosts have an uptime, and a clock that is `skew` seconds ahead."""

    def __init__(self, folder, monkeypatch, nodes=1, skew=0):
        self.booted = {}
        super().__init__(folder, nodes)
        monkeypatch.setattr(uptime, "time", SimpleNamespace(time=lambda: self.now + skew, strptime=time.strptime))
        self.now += HOUR

    def power_cycle(self, name):
        super().power_cycle(name)
        self.booted[name] = self.now

    def _agent(self, pod, container):
        self.hosts[pod["nodeName"]].put("/proc/uptime", f"{self.now - self.booted[pod['nodeName']]} 0\n")
        return super()._agent(pod, container)

    def declare(self, host, seconds=600, **fields):
        self.cr(packages=packages(host, **IF_NEEDED, **fields), interruptionBudget={"count": 1})
        for _ in range(4):  # `reboot` would take an early `complete` for the end
            self.step()
            (cr,) = self.crs.values()
            assert (cr.published.get("status"), cr.published.get("observedGeneration")) != (
                "complete",
                cr.meta.generation,
            )
        self.wait(seconds)
        assert set(self.statuses().values()) == {"complete"}


@pytest.mark.parametrize("skew", [0, -90, -HOUR, DAY, -9000 * DAY])
def test_only_a_host_that_booted_earlier_reboots_and_only_once_whatever_its_clock_says(tmp_path, monkeypatch, skew):
    """DAY-1"""
    world = Clocked(tmp_path, monkeypatch, 2, skew)
    world.power_cycle("n2")
    world.declare({"bootedAfter": rfc3339(world.now - 1)}, 2 * HOUR, **REPAIR)
    assert (world.boots, world.cordons, world.reason("Drifted")) == ({"n1": 1, "n2": 1}, {"n1": 1}, None)


def test_a_node_that_joins_later_is_left_alone(tmp_path, monkeypatch):
    """DAY-1"""
    world = Clocked(tmp_path, monkeypatch, 2)
    late = world.nodes.pop("n2")
    world.declare({"bootedAfter": rfc3339(world.now)})
    world.nodes["n2"], world.booted["n2"] = late, world.now
    world.wait(600)
    assert world.statuses() == {"n1": "complete", "n2": "complete"}
    assert (world.boots, world.cordons) == ({"n1": 1}, {"n1": 1})


def test_a_new_time_reboots_again_even_after_a_deletion(tmp_path, monkeypatch):
    """DAY-1"""
    world = Clocked(tmp_path, monkeypatch)
    for count in (1, 2, 3):
        world.declare({"bootedAfter": rfc3339(world.now)})
        assert world.boots == {"n1": count}
        if count == 2:
            world.delete_cr()
            world.run()


@pytest.mark.parametrize(("priority", "boots"), [(reboot_manifest.LAST, {}), (1, {"n1": 1})])
def test_only_an_early_priority_reboots_a_failed_node_and_its_cordon_stays(tmp_path, monkeypatch, priority, boots):
    """DAY-1, GUA-7"""
    world = Clocked(tmp_path, monkeypatch)
    never = {"checks": [{"name": "gpu", "condition": {"type": "Gpu", "status": "True"}}]}
    world.cr(packages=packages(interrupt={"type": "noop"}), health=never)
    world.wait(HOUR)
    world.cr("reboot", **reboot_manifest.manifest("reboot", {}, [], {"count": 1}, rfc3339(world.now), priority)["spec"])
    world.wait(600)
    assert (world.boots, world.status("n1", "reboot") == "complete") == (boots, bool(boots))
    assert (world.status("n1"), world.nodes["n1"].spec.unschedulable) == ("erroring", True)


@pytest.mark.parametrize("skew", [0, DAY])
def test_a_future_time_reboots_when_it_has_come(tmp_path, monkeypatch, skew):
    """DAY-1"""
    world = Clocked(tmp_path, monkeypatch, skew=skew)
    world.declare({"bootedAfter": rfc3339(world.now + 2 * HOUR)}, 2 * HOUR - 1, **REPAIR)
    assert not world.boots
    world.wait(3 * HOUR)
    assert world.boots == {"n1": 1}


@pytest.mark.parametrize(
    ("host", "options", "reboots"),
    [
        ({"bootedAfter": "2027-03-01T00:00:00Z"}, [], (1, 1)),
        ({"bootedAfter": "2027-03-09T00:00:00Z"}, [], (2, 2)),
        ({"maxUptime": "240h"}, [], (1, 1)),
        ({"maxUptime": "240h"}, ["--within-hours=300"], (2, 3)),
    ],
)
def test_a_simulated_host_is_old_unless_it_is_already_right(tmp_path, disruptions, host, options, reboots):  # noqa: F811
    """DAY-1, INS-10"""
    options = ["--start=2027-03-02T00:00:00Z", *options]
    simulate(tmp_path, 2, "node=node-0002:already_right", options=options, host=host, **REPAIR)
    assert disruptions() == reboots


@pytest.mark.parametrize(
    ("given", "field"),
    [
        *((packages({"maxUptime": each}, **IF_NEEDED), "maxUptime") for each in ("23h", "30d", "", "-48h")),
        *((packages({"bootedAfter": each}, **IF_NEEDED), "bootedAfter") for each in ("now", "2027-03-01", "")),
        (packages({"maxUptime": "24h"}), "maxUptime"),
        (packages({"bootedAfter": "0001-01-01T00:00:00Z"}, interrupt={"type": "noop"}), "bootedAfter"),
        *((packages({"osUpdates": {"exclude": [each]}}), "exclude[0]") for each in ("", "-y", "a b", "^linux", "a\n")),
        *((packages({"osUpdates": {"keepKernels": each}}), "keepKernels") for each in (1, 0, -1)),
        (packages({"scripts": [{"name": "a", "apply": "true", "recurring": True}]}), "recurring"),
    ],
)
def test_an_invalid_field_gets_one_error(given, field):
    """DAY-1, DAY-2, DAY-3"""
    assert [each.path.rpartition(".")[2] for each in validate_nodewright(spec_of(packages=given))] == [field]


def test_equal_values_have_one_declaration():
    """HST-1"""
    script = {"name": "a", "apply": "true"}
    one = {"osUpdates": {}, "bootedAfter": "2027-03-01T01:00:00+01:00", "maxUptime": "24h", "scripts": [script]}
    two = {"osUpdates": {"scope": "Security", "exclude": [], "live": False}, "bootedAfter": "2027-03-01T00:00:00Z"}
    assert declared(one) == declared(two | {"maxUptime": "1440m", "scripts": [script | {"recurring": False}]})


@pytest.mark.parametrize(("name", "field"), [("version-latest", "osUpdates"), ("reboot-once", "bootedAfter")])
def test_lint_names_the_field_that_does_the_job(name, field):
    """DAY-1, DAY-2"""
    assert [(each.severity, field in each.message) for each in find([str(INPUTS / f"{name}.yaml")])] == [
        ("warning", True)
    ]


@pytest.mark.parametrize(("text", "hours"), [("7d", "168h"), ("2w", "336h"), ("1d12h", "36h"), ("30 days", "720h")])
def test_lint_answers_days_with_hours(tmp_path, text, hours):
    """DAY-3"""
    package = {"host": {"maxUptime": text}, "driftDetection": {"interval": text}, "stageTimeout": text, **IF_NEEDED}
    document = manifest(os=package)
    document["spec"]["health"] = {"soak": text}
    (file := tmp_path / "a.yaml").write_text(json.dumps(document))
    assert [each.message.rpartition("; ")[2] for each in find([str(file)]) if each.severity == "error"] == [
        f"write {hours}"
    ] * 4


def test_each_recipe_is_clean_and_fits_on_a_screen():
    """DAY-1, DAY-2"""
    assert not any(find([str(each)]) for each in RECIPES.iterdir())  # together, they are warned about as alternatives
    assert all("priority: 1000" in each.read_text() for each in RECIPES.iterdir()), "others would wait for its window"
    assert max(len(each.read_text().splitlines()) for each in RECIPES.iterdir()) <= 45
