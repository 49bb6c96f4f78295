"""What is let in with a warning, and that nothing else is warned about (ADM-20, ADM-21a)."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from nodewright.api.deployment_policy import DeploymentPolicySpec, parse_policy_spec
from nodewright.api.nodewright import NodeWrightSpec, parse_nodewright_spec
from nodewright.api.warnings import APPENDED_ENV, WarningSettings, warn_nodewright, warn_policy
from nodewright.engine.disruption.protection import defers
from nodewright.engine.rollout.batch_size import ceiling

SAMPLES = Path(__file__).parents[3] / "deploy" / "samples"
PREFIX = "nodewright.nvidia.com/"
BUDGET = {"interruptionBudget": {"count": 1}}


def warned(spec: dict[str, Any], **given: Any) -> list[str]:
    parsed = parse_nodewright_spec(spec)
    assert isinstance(parsed, NodeWrightSpec), parsed
    return [str(each) for each in warn_nodewright(parsed, **{"labels": {}, "annotations": {}, **given})]


def of_package(**package: Any) -> list[str]:
    return warned({**BUDGET, "packages": {"tuning": {"version": "1.0.0", "image": "r/i", **package}}})


def one(found: list[str]) -> str:
    assert len(found) == 1, found
    return found[0]


def test_the_complete_sample_is_warned_about_nothing() -> None:
    sample = yaml.safe_load((SAMPLES / "complete.yaml").read_text(encoding="utf-8"))
    metadata = sample["metadata"]
    assert warned(sample["spec"], annotations=metadata["annotations"]) == []


def test_an_empty_selector_is_not_warned_about() -> None:
    assert warned({"nodeSelectors": {}}) == []


@pytest.mark.parametrize(
    ("spec", "path"),
    [
        ({"sequencing": "all", "runtimeRequired": True}, "spec.sequencing: "),
        ({"autoTaintNewNodes": True}, "spec.autoTaintNewNodes: "),
    ],
)
def test_settings_that_do_not_go_together(spec: dict[str, Any], path: str) -> None:
    assert one(warned(spec)).startswith(path)


@pytest.mark.parametrize("busy_nodes", ["Cordon", "Defer"])
@pytest.mark.parametrize("honor", [False, True])
@pytest.mark.parametrize("labels", [{}, {"matchLabels": {}}, {"matchLabels": {"job": "training"}}])
def test_defer_is_warned_about_exactly_when_the_engine_ignores_it(busy_nodes: str, honor: bool, labels: Any) -> None:
    """ADM-20, WRK-4."""
    spec = {"podNonInterruptLabels": labels, "workloads": {"busyNodes": busy_nodes, "honorPodAnnotation": honor}}
    parsed = parse_nodewright_spec(spec)
    assert isinstance(parsed, NodeWrightSpec)
    if busy_nodes == "Defer" and not defers(parsed):
        assert one(warned(spec)).startswith("spec.workloads.busyNodes: 'Defer' has no effect because no pods")
    else:
        assert warned(spec) == []


def test_a_budget_without_a_number() -> None:
    """`count:` with nothing behind it is dropped by the API server, and then nothing limits the rollout (ROL-5)."""
    assert "all selected nodes start at the same time" in one(warned({"interruptionBudget": {}}))
    assert warned({"interruptionBudget": {"count": 0}}) == warned({"interruptionBudget": {"percent": 100}}) == []
    assert warned({}) == warned({"interruptionBudget": {}, "deploymentPolicy": "slow"}) == []


def test_a_reboot_that_nothing_bounds() -> None:
    reboot = {"interrupt": {"type": "reboot"}}
    assert one(of_package(**reboot, stageTimeout="0s")).startswith("spec.packages[tuning].stageTimeout: '0s'")
    assert of_package(**reboot) == []
    assert of_package(**reboot, stageTimeout="1h") == []
    assert of_package(interrupt={"type": "noop"}, stageTimeout="0") == []
    package = {"version": "1.0.0", "image": "r/i", **reboot}
    unbounded = WarningSettings(has_stage_timeout=False)
    assert "JOB_STAGE_TIMEOUT" in one(warned({**BUDGET, "packages": {"tuning": package}}, settings=unbounded))


def test_a_reboot_by_config_counts_too() -> None:
    found = of_package(configMap={"a": "b"}, configInterrupts={"a": {"type": "reboot"}}, stageTimeout="0")
    assert one(found).startswith("spec.packages[tuning].stageTimeout")


@pytest.mark.parametrize("type_", ["reboot", "noop", "restartAllServices"])
def test_services_for_another_type_than_service(type_: str) -> None:
    found = of_package(interrupt={"type": type_, "services": ["a"]})
    assert one(found).startswith('spec.packages[tuning].interrupt.services: ["a"]')


def test_services_that_no_unit_is_called() -> None:
    """ADM-20: each by its place; the agent refuses them, but only once the node is drained."""
    services = ["kubelet", "", "a b", "-H", "getty@tty1.service", " x"]
    found = of_package(interrupt={"type": "service", "services": services})
    assert [str(each).partition(":")[0] for each in found] == [
        f"spec.packages[tuning].interrupt.services[{index}]" for index in (1, 2, 3, 5)
    ]


def test_type_service_without_services() -> None:
    assert one(of_package(interrupt={"type": "service"})).startswith("spec.packages[tuning].interrupt.services: ")
    found = of_package(configMap={"a.b": "x"}, configInterrupts={"a.*": {"type": "service"}})
    assert one(found).startswith("spec.packages[tuning].configInterrupts[a.*].services: ")
    assert of_package(interrupt={"type": "service", "services": ["a"]}) == []


def test_daemon_sets_that_are_drained() -> None:
    package = {"version": "1.0.0", "image": "r/i"}
    drain = {"drainConfig": {"ignoreDaemonSets": False}}
    assert warned({**BUDGET, **drain, "packages": {"tuning": package}}) == []
    found = warned({**BUDGET, **drain, "packages": {"tuning": {**package, "interrupt": {"type": "noop"}}}})
    assert one(found).startswith("spec.drainConfig.ignoreDaemonSets: ")


@pytest.mark.parametrize("name", APPENDED_ENV)
def test_a_variable_that_the_operator_appends(name: str) -> None:
    found = of_package(env=[{"name": "A", "value": "b"}, {"name": name, "value": "x"}])
    assert one(found).startswith(f"spec.packages[tuning].env[1].name: '{name}'")


def test_build_metadata_needs_a_digest() -> None:
    assert one(of_package(version="1.0.0+b")).startswith("spec.packages[tuning].version: '1.0.0+b'")
    assert of_package(version="1.0.0+b", containerSHA="sha256:" + "0" * 64) == []


@pytest.mark.parametrize(
    ("labels", "annotations", "said"),
    [
        ({PREFIX + "pause": "true"}, {}, "use the annotation nodewright.nvidia.com/pause=true"),
        ({PREFIX + "disable": "true"}, {}, "use the annotation nodewright.nvidia.com/disable=true"),
        ({PREFIX + "ignore": "true"}, {}, "is a Node label"),
        ({}, {PREFIX + "ignore": "true"}, "is a Node label"),
        ({}, {"skyhook.nvidia.com/pause": "true"}, "legacy prefix"),
        ({}, {PREFIX + "pause": "yes"}, 'must be "true" or "false"'),
        ({}, {PREFIX + "disable": "True"}, 'must be "true" or "false"'),
    ],
)
def test_switches_that_have_no_effect(labels: dict[str, str], annotations: dict[str, str], said: str) -> None:
    found = one(warned({}, labels=labels, annotations=annotations))
    assert said in found
    assert found.startswith("metadata.labels[" if labels else "metadata.annotations[")


def test_switches_that_have_one() -> None:
    assert warned({}, annotations={PREFIX + "pause": "true", PREFIX + "disable": "false"}) == []


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("db-password", "x"),
        ("API_TOKEN", "x"),
        ("client.secret.conf", "x"),
        ("key.pem", "a\n-----BEGIN RSA PRIVATE KEY-----\nMII"),
        ("key.pem", "-----BEGIN PRIVATE KEY-----"),
    ],
)
def test_secrets_in_a_config_map_are_named_but_never_shown(name: str, text: str) -> None:
    found = one(of_package(configMap={name: text}))
    assert found.startswith(f"spec.packages[tuning].configMap[{name}]: ")
    assert "MII" not in found


def test_a_certificate_is_no_secret() -> None:
    assert of_package(configMap={"ca.pem": "-----BEGIN CERTIFICATE-----"}) == []


@pytest.mark.parametrize("kind", ["fixed", "linear", "exponential"])
def test_a_failure_threshold_that_stops_only_until_the_safety_limit(kind: str) -> None:
    def found(**parameters: Any) -> list[str]:
        policy = {"budget": {"percent": 100}, "strategy": {kind: parameters}}
        spec = parse_policy_spec({"default": {"budget": {"count": 1}}, "compartments": [{"name": "a", **policy}]})
        assert isinstance(spec, DeploymentPolicySpec)
        return [str(each) for each in warn_policy(spec)]

    assert one(found(failureThreshold=1)).startswith(f"spec.compartments[0].strategy.{kind}.failureThreshold: 1 ")
    assert found(failureThreshold=1, safetyLimit=100) == []
    assert found(safetyLimit=50) == []


def test_a_policy_without_default_is_let_in_and_warned_about() -> None:
    """ADM-21a: no rule asks for one."""
    spec = parse_policy_spec({"compartments": [{"name": "a", "budget": {"count": 1}}]})
    assert isinstance(spec, DeploymentPolicySpec)
    assert one([str(each) for each in warn_policy(spec)]).startswith("spec.default: is not set")


@pytest.mark.parametrize(
    "interrupt", [{"interrupt": {"type": "noop"}}, {"configInterrupts": {"a": {"type": "reboot"}}}]
)
def test_an_interrupt_without_budget_or_policy(interrupt: dict[str, Any]) -> None:
    """SAF-4: an empty budget gets one warning, not two."""
    spec = {"packages": {"tuning": {"version": "1.0.0", "image": "r/i", **interrupt}}}
    assert "package tuning drains and interrupts all selected nodes" in one(warned(spec))
    assert "sets no limit" in one(warned({**spec, "interruptionBudget": {}}))
    assert warned({**spec, **BUDGET}) == warned({**spec, "deploymentPolicy": "slow"}) == []


@pytest.mark.parametrize("budget", [{"count": 1}, {"count": 3}, {"percent": 25}, {"percent": 99}, {"percent": 100}])
@pytest.mark.parametrize("kind", ["fixed", "linear", "exponential"])
@pytest.mark.parametrize("first", [1, 3, 4])
def test_a_strategy_is_warned_about_if_a_batch_can_exceed_the_budget(budget: dict, kind: str, first: int) -> None:
    """SAF-4, ROL-7. A growing strategy can reach any size, as nodes join or run again."""
    part = {"budget": budget, "strategy": {kind: {"initialBatch": first}}}
    spec = parse_policy_spec({"default": part, "compartments": [{"name": "a", **part}]})
    can = any(
        (min(first, nodes) if kind == "fixed" else nodes)
        > ceiling(population=nodes, percent=budget.get("percent"), count=budget.get("count"))
        for nodes in range(1, 50)
    )
    paths = [each.path.partition(".strategy")[0] for each in warn_policy(spec)]
    assert paths == (["spec.default", "spec.compartments[0]"] if can else [])
