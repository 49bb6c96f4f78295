"""Formats logs as one JSON object or one readable line per record (OBS-5).

Use the standard library's loggers. To say which NodeWright, node, package or stage a line is about (its *subject*),
pass the fields listed in `CONTEXT` in `extra`. Other `extra` fields are appended as they are. The formatters never
inspect objects, so no spec, env value or ConfigMap content leaks by accident. Fields whose names suggest a secret are
masked as well.
"""

import json
import logging
import re
import sys
import traceback
from datetime import UTC, datetime
from typing import Any, Final, TextIO

import msgspec
from opentelemetry import trace

from nodewright.operator.settings import LogFormat, LogLevel

CONTEXT: Final = ("cr", "node", "package", "stage")
"""The fields that name the subject of a line, in display order."""

_LEVELS: Final = {
    LogLevel.DEBUG: logging.DEBUG,
    LogLevel.INFO: logging.INFO,
    LogLevel.WARNING: logging.WARNING,
    LogLevel.ERROR: logging.ERROR,
}
_STANDARD: Final = frozenset(vars(logging.makeLogRecord({}))) | {"message", "asctime", "taskName"}
_RESERVED: Final = frozenset({"ts", "level", "logger", "msg", "error", "stacktrace"})
_SECRET: Final = re.compile(r"password|passwd|secret|token|authorization|credential|private_?key|(^|_)env($|_)", re.I)
_MASK: Final = "***"


def configure(*, level: LogLevel, format: LogFormat, stream: TextIO | None = None) -> None:  # noqa: A002
    """Send all logs of the process to `stream` (default: standard error), replacing any existing handlers."""
    handler = logging.StreamHandler(stream or sys.stderr)
    handler.setFormatter(JsonFormatter() if format is LogFormat.JSON else ConsoleFormatter())
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(_LEVELS[level])
    logging.captureWarnings(True)
    # Libraries log below WARNING only at the debug level.
    for name in ("aiohttp.access", "kubernetes_asyncio", "asyncio"):
        logging.getLogger(name).setLevel(_LEVELS[level] if level is LogLevel.DEBUG else logging.WARNING)


class JsonFormatter(logging.Formatter):
    """Formats a log record as one JSON object.

    The object has `ts`, `level`, `logger` and `msg`. It also has the trace and span IDs, the `CONTEXT` fields and the
    error, if the record has them.
    """

    def format(self, record: logging.LogRecord) -> str:
        """Return the record as JSON. Values that JSON cannot represent are converted to strings."""
        line: dict[str, Any] = {
            "ts": _time(record),
            "level": record.levelname.lower(),
            "logger": record.name,
            "msg": record.getMessage(),
            **_span(),
            **_fields(record),
        }
        error = _error(record)
        if error is not None:
            line["error"], line["stacktrace"] = error
        return _as_json(line)


class ConsoleFormatter(logging.Formatter):
    """Formats a log record as one line: time, level, the `CONTEXT` fields, the message and any other fields.

    A traceback follows on separate lines.
    """

    def format(self, record: logging.LogRecord) -> str:
        """Return the record as a readable line."""
        fields = _fields(record)
        about = "/".join(str(fields.pop(name)) for name in CONTEXT if name in fields)
        parts = [_time(record), f"{record.levelname:<7}", f"[{about}]" if about else "", record.getMessage()]
        parts += [f"{name}={value if isinstance(value, str) else _as_json(value)}" for name, value in fields.items()]
        parts.append(f"({record.name})")
        line = " ".join(part for part in parts if part).replace("\r", "\\r").replace("\n", "\\n")
        error = _error(record)
        return line if error is None else f"{line}\n{error[1]}"


def _time(record: logging.LogRecord) -> str:
    return datetime.fromtimestamp(record.created, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def _fields(record: logging.LogRecord) -> dict[str, Any]:
    given = {name: value for name, value in vars(record).items() if name not in _STANDARD and value is not None}
    ordered = {name: given.pop(name) for name in CONTEXT if name in given} | given
    return {
        f"{name}_" if name in _RESERVED else name: _MASK if _SECRET.search(name) else value
        for name, value in ordered.items()
    }


def _span() -> dict[str, str]:
    context = trace.get_current_span().get_span_context()
    if not context.is_valid:
        return {}
    return {
        "trace_id": trace.format_trace_id(context.trace_id),
        "span_id": trace.format_span_id(context.span_id),
    }


def _error(record: logging.LogRecord) -> tuple[str, str] | None:
    """Return the record's exception as a one-line summary and a full traceback, or None if it has none."""
    if record.exc_info is None or record.exc_info[1] is None:
        return None
    error = record.exc_info[1]
    return f"{type(error).__name__}: {error}", "".join(traceback.format_exception(error)).rstrip()


def _as_json(value: object) -> str:
    # Logging must never raise. `json` can encode what msgspec cannot (lone surrogates, huge integers).
    try:
        return msgspec.json.encode(value, enc_hook=str).decode()
    except (TypeError, ValueError, OverflowError, RecursionError):
        try:
            return json.dumps(value, default=str)
        except (TypeError, ValueError, RecursionError):
            return json.dumps({"msg": ascii(value)})
