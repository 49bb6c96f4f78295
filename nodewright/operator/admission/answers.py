"""Builds the admission response. It lists every error with its field path and value, in the form kubectl prints."""

from collections.abc import Sequence
from typing import Final

from controller_runtime.webhook import AdmissionRequest, Admitted, Cause, allow, deny
from nodewright.api.shape import Fault
from nodewright.words import counted

MOST_CAUSES: Final = 500
"""The most errors in one response. The rest are reported once these are fixed."""


def answer(request: AdmissionRequest, faults: Sequence[Fault], warnings: Sequence[Fault] = ()) -> Admitted:
    """Deny the request if there are errors, otherwise allow it. The warnings are included either way."""
    told = [str(each) for each in warnings]
    if not faults:
        return allow(warnings=told, audit={"warnings": str(len(told))} if told else None)
    shown, hidden = faults[:MOST_CAUSES], len(faults) - MOST_CAUSES
    lines = [str(fault) for fault in shown] + ([f"and {counted(hidden, 'more error')}"] if hidden > 0 else [])
    subject = f'{request.kind.kind} "{request.name}" is invalid'
    return deny(
        f"{subject}: {lines[0]}" if len(lines) == 1 else f"{subject}: [{', '.join(lines)}]",
        code=422,
        reason="Invalid",
        causes=[_cause(fault) for fault in shown],
        warnings=told,
        audit={"faults": str(len(faults))},
    )


def _cause(fault: Fault) -> Cause:
    path, _, said = str(fault).partition(": ") if fault.path else ("", "", str(fault))
    return Cause(path or "<root>", said or str(fault))
