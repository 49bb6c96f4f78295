"""The types that describe a package's progress on a node. `install_lane` and `uninstall_lane` compute them."""

from datetime import datetime
from enum import Enum, auto

import msgspec

from nodewright.engine.node.job_views import JobView
from nodewright.model.node_state import Entry, Stage
from nodewright.model.reason import Code, Reason
from nodewright.model.retries import UNPROVEN


class Progress(Enum):
    """The progress of a package on a node."""

    COMPLETE = auto()
    RUNNING = auto()  # an unfinished Job of this run
    WAITING = auto()  # continues by itself after a backoff or an old Job's deletion
    DUE = auto()  # its next stage may start
    FAILED = auto()  # permanently; only an explicit action restarts it (JOB-6)
    PARKED = auto()  # ready for its interrupt, which it may share with others (INT-11)
    AWAY = auto()  # uninstalled as requested (CHG-8); done, but satisfies no dependency
    HELD = auto()  # by something else: a dependency, a field that is not supported, a name that is taken


class PackageFacts(msgspec.Struct, frozen=True, gc=False):
    """The state of one package on one node.

    `stage` is the stage that is running or would start next, and `entry` is the package's record in the node state.
    `run` is the run token, an ID that links the entry to its Job. It is empty if the stage needs a new run. `job_name`
    is the name of the stage's Job (CON-13).
    """

    name: str
    progress: Progress
    entry: Entry | None = None
    stage: Stage | None = None
    run: str = ""
    reason: Reason | None = None
    begun: bool = False
    not_before: float | None = None
    view: JobView | None = None
    job_name: str = ""


def waits_for_old(what: str, *, pod: str = "") -> Reason:
    """Return the `Reason` for a stage that waits until an old Job is gone (JOB-8).

    If `pod` is given, the old Job is already gone and the stage waits for that pod to end (JOB-9a).
    """
    if pod:
        return Reason(
            Code.JOB_TERMINATING, f"waiting for pod {pod} of {what} to end; its Job was deleted", "the pod ends"
        )
    return Reason(Code.JOB_TERMINATING, f"waiting for the old Job of {what} to be deleted", "the Job's pods are gone")


def name_taken(job: str, stage: Stage) -> Reason:
    """Return the reason for waiting when another owner's Job has the name that the stage needs."""
    text = f"Job {job} already exists and has another owner"
    return Reason(Code.JOB_NAME_TAKEN, text, "you delete that Job, or its owner does", stage=stage.value)


def retry_at(view: JobView) -> float | None:
    """Return when to retry a stage that failed with no sign that the package caused it (JOB-6).

    Return None until the Job has ended.
    """
    end = view.job.condition("Failed")
    if end is None:
        return None
    return seconds(end.last_transition_time) + UNPROVEN.after(view.claim.unproven + 1)


def seconds(text: str | None) -> float:
    """Convert an RFC 3339 time to seconds since the epoch. Return 0 if the text is missing or invalid."""
    if not text:
        return 0.0
    try:
        return datetime.fromisoformat(text).timestamp()
    except (ValueError, OverflowError, OSError):  # out of range on this platform
        return 0.0
