"""Evaluates a Job's pod failure policy for a failed pod.

The first matching rule decides. If no rule matches, the pod counts as a failure. A rule never matches a container that
exited with 0 or has not ended.
"""

from dataclasses import dataclass

from controller_runtime.testing.controllers.views import (
    ContainerStatus,
    FailurePolicy,
    OnExitCodes,
    OnPodCondition,
    Pod,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Meaning:
    """The result of a pod failure policy for one failed pod.

    `counts` says whether the failure counts towards the backoff limit. `fails_job` is the failure message if the Job
    must fail immediately, and otherwise None.
    """

    counts: bool = True
    fails_job: str | None = None


COUNTS = Meaning()
IGNORED = Meaning(counts=False)


def meaning_of(pod: Pod, policy: FailurePolicy | None) -> Meaning:
    """Evaluate the policy for one failed pod."""
    for index, rule in enumerate(policy.rules if policy is not None else ()):
        codes = rule.on_exit_codes
        found = _condition(pod, rule.on_pod_conditions) if codes is None else _exit_code(pod, codes)
        if found is None:
            continue
        match rule.action:
            case "Ignore":
                return IGNORED
            case "FailJob":
                return Meaning(fails_job=f"{found} matching FailJob rule at index {index}")
            case _:  # Count, and FailIndex of a Job without indexes
                return COUNTS
    return COUNTS


def _exit_code(pod: Pod, wanted: OnExitCodes) -> str | None:
    statuses = (*pod.status.container_statuses, *pod.status.init_container_statuses)
    status = next((each for each in statuses if _matches(each, wanted)), None)
    if status is None or status.state.terminated is None:
        return None
    where = f"{pod.metadata.namespace}/{pod.metadata.name}"
    return f"Container {status.name} for pod {where} failed with exit code {status.state.terminated.exit_code}"


def _matches(status: ContainerStatus, wanted: OnExitCodes) -> bool:
    ended = status.state.terminated
    if ended is None or ended.exit_code == 0 or wanted.container_name not in (None, status.name):
        return False
    return (ended.exit_code in wanted.values) == (wanted.operator == "In")


def _condition(pod: Pod, wanted: tuple[OnPodCondition, ...]) -> str | None:
    patterns = {(each.type, each.status) for each in wanted}
    for condition in pod.status.conditions:
        if (condition.type, condition.status) in patterns:
            return f"Pod {pod.metadata.namespace}/{pod.metadata.name} has condition {condition.type}"
    return None
