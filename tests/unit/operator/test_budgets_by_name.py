"""Which PodDisruptionBudget refuses an eviction (INT-8)."""

import pytest

from controller_runtime.transport import ApiError
from controller_runtime.transport.errors import Cause, ErrorDetails, Status, api_error
from nodewright.model.write_key import eviction_key
from tests.unit.operator.test_eviction_writes import POD, evict


def by_budgets(*causes: str) -> ApiError:
    """As the API server refuses an eviction: which budget it is stands in the causes alone."""
    found = tuple(Cause("DisruptionBudget", cause) for cause in causes)
    text = "Cannot evict pod as it would violate the pod's disruption budget."
    status = Status(reason="TooManyRequests", message=text, details=ErrorDetails(causes=found))
    return api_error(status, code=429)


@pytest.mark.parametrize(
    ("cause", "named"),
    [
        ("The disruption budget web needs 2 healthy pods and has 2 currently", " (PodDisruptionBudget default/web)"),
        ("The disruption budget web is still being processed by the server.", " (PodDisruptionBudget default/web)"),
        ("another wording", ""),
    ],
)
async def test_a_budget_that_refuses_is_named(cause: str, named: str) -> None:
    """INT-8: without its name somebody has to look for it among all budgets.

    Its numbers are left out: each change would be a write.
    """
    _, memory, _ = await evict(by_budgets(cause))
    answer = memory.answers.refused(0)[eviction_key(POD, delete=False)]
    assert answer.text == f"Cannot evict pod as it would violate the pod's disruption budget.{named}"
    assert answer.reason == "PodDisruptionBudget"
