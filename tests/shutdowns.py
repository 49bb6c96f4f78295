"""What the API server shows of a reboot. `tests/vm` checks this on a real host, `tests/cluster` on simulated ones."""

import itertools
from typing import NamedTuple

from nodewright.api import keys


class PodEnd(NamedTuple):
    """The last status of an interrupt's pod. `exits` lists how its container ended, oldest first."""

    phase: str
    reason: str = ""
    message: str = ""
    disruption: str = ""
    exits: tuple[str, ...] = ()


class Course(NamedTuple):
    """One reboot. Consecutive pods that end in the same way count once."""

    pods: list[PodEnd]
    announced: bool = False
    succeeded_before_boot: bool = False


_LOST = Course([PodEnd("Succeeded", exits=("Unknown/255", "Completed/0"))])
EXPECTED = {
    "plain": _LOST,
    "delayed": _LOST,
    "graceful": Course(
        [
            PodEnd(
                "Failed",
                "Terminated",
                "Pod was terminated in response to imminent node shutdown.",
                "TerminationByKubelet",
                ("Completed/0",),
            ),
            PodEnd("Failed", "NodeShutdown", "Pod was rejected: Pod was rejected as the node is shutting down."),
            PodEnd("Succeeded", exits=("Completed/0",)),
        ],
        announced=True,
    ),
}


def course(nodes, pods) -> Course:
    """Summarize all versions of one node and of its pods, each oldest first."""
    pods = [pod for pod in pods if pod["metadata"].get("labels", {}).get(keys.LABEL_STAGE) == "interrupt"]
    histories = {}
    for pod in pods:
        histories.setdefault(pod["metadata"]["uid"], []).append(pod["status"])
    booted = next(node for node in nodes if _boot_id(node) != _boot_id(nodes[0]))
    return Course(
        [end for end, _ in itertools.groupby(map(_end, histories.values()))],
        announced=any("node is shutting down" in str(node["status"]["conditions"]) for node in nodes),
        succeeded_before_boot=any(
            pod["status"]["phase"] == "Succeeded" and _revision(pod) < _revision(booted) for pod in pods
        ),
    )


def assert_cordoned_until_the_boot_and_never_erroring(nodes) -> None:
    cordons = [bool(node["spec"].get("unschedulable")) for node in nodes if _boot_id(node) == _boot_id(nodes[0])]
    assert all(cordons[cordons.index(True) :]), "SAF-5: the node was uncordoned before its reboot"
    errors = {text for node in nodes for text in node["metadata"]["annotations"].values() if "erroring" in text}
    assert not errors, f"SAF-5: the shutdown was shown as a failed attempt: {errors}"


def _end(statuses) -> PodEnd:
    # After the boot, a real kubelet adds ContainerStatusUnknown to pods that have ended. That is not simulated.
    last = next((each for each in statuses if each["phase"] in ("Succeeded", "Failed")), statuses[-1])
    statuses = statuses[: statuses.index(last) + 1]
    containers = [each for status in statuses for each in status.get("initContainerStatuses", [])]
    ends = [each[state].get("terminated") for each in containers for state in ("lastState", "state")]
    return PodEnd(
        last["phase"],
        last.get("reason", ""),
        last.get("message", ""),
        next((each["reason"] for each in last.get("conditions", []) if each["type"] == "DisruptionTarget"), ""),
        tuple(dict.fromkeys(f"{end['reason']}/{end['exitCode']}" for end in ends if end)),
    )


def _boot_id(node) -> str:
    return node["status"]["nodeInfo"]["bootID"]


def _revision(item) -> int:
    return int(item["metadata"]["resourceVersion"])
