"""Implements `simulate --busy`, which adds protected pods that end after a given time."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from itertools import count

from nodewright.api import keys
from nodewright.api.durations import DurationError, duration_seconds
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.simulator.made_nodes import labels_for
from nodewright.simulator.made_pods import NAMESPACE, Body, MadePods, PodsError, job_pod


def with_busy_pods(
    made: MadePods, given: Sequence[str], nodes: Collection[str], specs: Collection[NodeWrightSpec]
) -> MadePods:
    """Add the effect of the `--busy` options in `given` to the workload pods in `made`, and return the result.

    `NODE=DURATION` adds a protected pod that runs on the node for that long. `NAMESPACE/POD=DURATION` makes an existing
    pod end after that time.

    Raises `PodsError` if a value is malformed, or names a node or pod that is not in the simulation.
    """
    existing = {f"{pod['metadata']['namespace']}/{pod['metadata']['name']}" for pod in made.pods}
    selectors = [spec.pod_non_interrupt_labels for spec in specs if not spec.pod_non_interrupt_labels.empty]
    labels = labels_for(selectors, 0) or labels_for(selectors[:1], 0) or {}
    pods: list[Body] = []
    ends: dict[str, float] = {}
    for target, seconds in map(_parse, given):
        if target in existing:
            ends[target] = seconds
        elif target in nodes:
            name = next(f"job-{n}" for n in count(1) if f"{NAMESPACE}/job-{n}" not in existing)
            pods.append(job_pod(name, target, labels=labels, annotations={keys.NON_INTERRUPTIBLE: "true"}))
            ends[f"{NAMESPACE}/{name}"] = seconds
            existing.add(f"{NAMESPACE}/{name}")
        else:
            raise PodsError(f"the simulation has no node or pod {target!r}; use a name such as {min(nodes)}")
    notes = []
    if pods and not selectors and not any(spec.workloads.honor_pod_annotation for spec in specs):
        notes.append(
            "the pods added by --busy are not protected, so drains evict them; "
            "to protect them, set podNonInterruptLabels or workloads.honorPodAnnotation"
        )
    return replace(made, pods=(*made.pods, *pods), notes=(*made.notes, *notes), ends=ends)


def _parse(text: str) -> tuple[str, float]:
    target, _, duration = text.partition("=")
    try:
        seconds = duration_seconds(duration)
    except DurationError:
        seconds = 0.0
    if seconds <= 0:
        raise PodsError(f"{text!r} is not NODE=DURATION or NAMESPACE/POD=DURATION, such as node-0003=24h")
    return target, seconds
