"""Admission of legacy objects (MIG-2)."""

from typing import Any

import pytest

from nodewright.migration.guard import review_create, review_policy_delete, review_update
from tests.unit.migration.legacy_objects import OLD, PACKAGES


def body(**changes: Any) -> dict[str, Any]:
    annotations = changes.pop("annotations", {})
    metadata = {"name": "fleet", "annotations": annotations, **changes.pop("metadata", {})}
    return {"metadata": metadata, "spec": {"packages": PACKAGES, **changes}}


def test_creating_one_is_allowed_with_a_warning_that_names_the_new_kind() -> None:
    """MIG-2."""
    verdict = review_create("Skyhook", "fleet")
    assert not verdict.refusal
    assert "deprecated" in verdict.warnings[0]
    assert "NodeWright fleet" in verdict.warnings[0]
    assert "DeploymentPolicy slow" in review_create("DeploymentPolicy", "slow").warnings[0]


@pytest.mark.parametrize(
    ("after", "what"),
    [
        (body(priority=3), "spec"),
        (body(annotations={f"{OLD}/pause": "true"}), f"{OLD}/pause"),
        (body(annotations={f"{OLD}/disable": "false"}), f"{OLD}/disable"),
        ({"metadata": {"name": "fleet"}}, "spec"),
    ],
)
def test_a_change_of_spec_pause_or_disable_is_refused_with_the_way_out(after: dict[str, Any], what: str) -> None:
    """MIG-2."""
    refusal = review_update("Skyhook", body(), after).refusal
    assert what in refusal
    assert "read-only" in refusal
    assert "kubectl edit nodewrights.nodewright.nvidia.com fleet" in refusal
    assert "kubectl delete skyhooks.skyhook.nvidia.com fleet" in refusal
    assert "mirrored-from=fleet" in refusal, "of one that was refused (MIG-1a) there is no NodeWright to edit"


@pytest.mark.parametrize(
    "after",
    [
        body(),
        body(annotations={"team": "a"}),
        body(metadata={"finalizers": [], "labels": {"a": "b"}}),
        {**body(), "status": {"status": "complete"}},
    ],
)
def test_identical_applies_finalizers_and_other_metadata_pass(after: dict[str, Any]) -> None:
    """MIG-2."""
    assert not review_update("Skyhook", body(), after).refusal


def test_taking_a_pause_away_is_a_change_too() -> None:
    """MIG-2."""
    assert review_update("Skyhook", body(annotations={f"{OLD}/pause": "true"}), body()).refusal


def test_a_name_that_no_nodewright_can_have_gets_another_way_out() -> None:
    """MIG-1a, MIG-2, CON-9: there is no NodeWright to be changed instead, nor can there be one."""
    old = {"metadata": {"name": "x" * 51}, "spec": {}}
    refusal = review_update("Skyhook", old, {**old, "spec": {"priority": 1}}).refusal
    assert "with a shorter name" in refusal
    assert "mirrored-from" not in refusal


def test_the_policys_way_out_names_the_policy() -> None:
    """MIG-2."""
    refusal = review_update("DeploymentPolicy", body(), body(extra=1)).refusal
    assert "kubectl edit deploymentpolicies.nodewright.nvidia.com fleet" in refusal


def test_a_policy_that_a_skyhook_names_stays_and_another_goes() -> None:
    """MIG-2."""
    users = [("b", "slow"), ("a", "slow"), ("c", "fast")]
    assert "a, b" in review_policy_delete("slow", users).refusal
    assert not review_policy_delete("other", users).refusal
