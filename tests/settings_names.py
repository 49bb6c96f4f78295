"""Which environment variables the operator's settings are read from, and values that none of them takes."""

from collections.abc import Iterator, Mapping
from typing import Final

from nodewright.operator.settings import Settings

AGENT: Final = {"AGENT_IMAGE": "registry.example/agent:1.2.3"}
"""The one variable without a default."""
REFUSED: Final[tuple[tuple[str, str, str], ...]] = (
    ("NAMESPACE", "No_Space", "is not a valid namespace name"),
    ("DEFAULT_INTERVAL", "59s", "must be at least 1m0s"),
    ("DEFAULT_INTERVAL", "600", "is not a duration"),
    ("PLAN_INTERVAL", "0", "must be at least 1ms"),
    ("IMAGE_PULL_SECRET", "a b", "is not a valid object name"),
    ("PACKAGE_IMAGE_PULL_POLICY", "Sometimes", "must be one of Always, IfNotPresent, Never"),
    ("PACKAGE_PRIORITY_CLASS_NAME", "High", "is not a valid object name"),
    ("PACKAGE_SERVICE_ACCOUNT_NAME", "ops/packages", "is not a valid object name"),
    ("COPY_DIR_ROOT", "var/lib", "must be an absolute path"),
    ("AGENT_LOG_ROOT", "/var/../etc", "must not contain `..`"),
    ("AGENT_IMAGE", "registry:5000/agent", "needs a tag"),
    ("AGENT_IMAGE", "agent@sha256:00", "needs a tag"),
    ("AGENT_IMAGE", "agent:1 2", "contains whitespace"),
    ("AGENT_IMAGE", "registry.example/Agent:1", "is not an image reference"),
    ("AGENT_IMAGE", "https://registry.example/agent:1", "is not an image reference"),
    ("AGENT_IMAGE", "agent:1@sha256:00", "is not an image reference"),
    ("FAILED_NODES_HOLD_BUDGET", "yes", "is not true or false"),
    ("HOOK_ENDPOINTS_FILE", "endpoints.yaml", "must be an absolute path"),
    ("REBOOT_CONFIRM_TIMEOUT", "-5m", "must not be negative"),
    ("REAPPLY_ON_REBOOT", "yes", "is not true or false"),
    ("RUNTIME_REQUIRED_TAINT", "example.com/r/r=true:NoSchedule", "has an invalid taint key"),
    ("RUNTIME_REQUIRED_TAINT", "a" * 64 + "=x:NoSchedule", "has an invalid taint key"),
    ("RUNTIME_REQUIRED_TAINT", "key=value", "must be key=value:effect"),
    ("RUNTIME_REQUIRED_TAINT", "key=value:Sometimes", "must be key=value:effect"),
    ("RUNTIME_REQUIRED_TAINT", "key=a b:NoSchedule", "has an invalid taint value"),
    ("JOB_STAGE_TIMEOUT", "-1s", "must not be negative"),
    ("JOB_BACKOFF_LIMIT", "-1", "must be a whole number from 0"),
    ("JOB_BACKOFF_LIMIT", "three", "must be a whole number from 0"),
    ("JOB_TTL_SUCCEEDED", "30s", "must be at least 1m0s"),
    ("JOB_TTL_FAILED", "600000h", "must be at most"),
    ("JOB_TTL_FAILED", "0", "must be at least 1m0s"),
    ("JOB_RETAIN", "0", "must be a whole number from 1"),
    ("ENABLE_WEBHOOKS", "1", "is not true or false"),
    ("LEGACY_CLEANUP_DELAY", "-1h", "must not be negative"),
    ("METRICS_PORT", "8443", "must be [host]:port"),
    ("PROBE_PORT", ":0", "must be [host]:port"),
    ("WEBHOOK_PORT", ":65536", "must be [host]:port"),
    ("WEBHOOK_PORT", "::1:82", "must be [host]:port"),
    ("LOG_LEVEL", "loud", "must be one of debug, info, warning, error"),
    ("LOG_FORMAT", "xml", "must be one of json, console"),
)
"""Values that are refused, with what is said of each: by the operator at its start, and by the chart before it is sent
(CON-26, CON-27).
"""


class _Asked(Mapping[str, str]):
    """An environment that remembers what was looked for."""

    def __init__(self) -> None:
        self.names: set[str] = set()

    def __getitem__(self, name: str) -> str:
        self.names.add(name)
        return AGENT[name]

    def __iter__(self) -> Iterator[str]:
        return iter(AGENT)

    def __len__(self) -> int:
        return len(AGENT)


def settings_names() -> set[str]:
    """The names that are asked for."""
    asked = _Asked()
    Settings.from_environment(asked)
    return asked.names
