"""The operator's settings, read once from the environment (CON-26).

Invalid settings stop the operator at startup. One message lists every error, with the variable, its value and the fix.
Parsing reads only the mapping that it is given. Durations are in seconds.
"""

import re
from collections.abc import Callable, Container, Mapping
from dataclasses import dataclass
from enum import StrEnum
from functools import partial
from itertools import combinations
from typing import Final, Self, TypeVar

import nodewright
from nodewright.api.durations import SECOND, DurationError, format_duration, parse_duration
from nodewright.api.images import agent_image_faults
from nodewright.api.keys import is_dns_subdomain, is_label_value
from nodewright.api.selectors import is_qualified_name
from nodewright.api.tolerations import EFFECTS
from nodewright.model.snapshot import PlanSettings


class SettingsError(ValueError):
    """The environment has invalid settings. The message lists every error."""

    def __init__(self, faults: list[str]) -> None:
        self.faults: Final = tuple(faults)
        super().__init__("invalid settings:\n" + "\n".join(f"  {fault}" for fault in faults))


class LogLevel(StrEnum):
    """The lowest level that is logged."""

    DEBUG = "debug"
    INFO = "info"
    WARNING = "warning"
    ERROR = "error"

    @classmethod
    def _missing_(cls, value: object) -> "LogLevel | None":
        return cls.WARNING if value == "warn" else None  # as most Go programs spell it


class LogFormat(StrEnum):
    """The log format: JSON for programs, or console for people."""

    JSON = "json"
    CONSOLE = "console"


@dataclass(frozen=True, slots=True, kw_only=True)
class TaintSetting:
    """A taint, written `key=value:effect` or `key:effect`."""

    key: str
    value: str
    effect: str

    def __str__(self) -> str:
        return f"{self.key}={self.value}:{self.effect}" if self.value else f"{self.key}:{self.effect}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Address:
    """Where a server listens; an empty host means every interface."""

    host: str
    port: int


_EVERY_INTERFACE: Final = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    """All settings from the environment. They do not change while the process runs."""

    namespace: str = "nodewright"
    """`NAMESPACE`: the namespace of the operator, its Lease, and the packages' Jobs and ConfigMaps."""
    default_interval: float = 600.0
    """`DEFAULT_INTERVAL`: the longest time between two reconciles of a NodeWright; at least a minute."""
    plan_interval: float = 0.05
    """`PLAN_INTERVAL`: the shortest time between two reconciles of a NodeWright. Changes in between are merged."""
    image_pull_secret: str = ""
    """`IMAGE_PULL_SECRET`: the image pull Secret of package pods; empty means none."""
    package_image_pull_policy: str = "Always"
    """`PACKAGE_IMAGE_PULL_POLICY`: pull policy of package and agent images."""
    package_priority_class_name: str = ""
    """`PACKAGE_PRIORITY_CLASS_NAME`: priority class of package pods; empty means the cluster's default."""
    package_service_account_name: str = ""
    """`PACKAGE_SERVICE_ACCOUNT_NAME`: service account of package pods; empty means the namespace's default."""
    copy_dir_root: str = "/var/lib/skyhook"
    """`COPY_DIR_ROOT`: the absolute path on the host that packages are copied to."""
    agent_log_root: str = "/var/log/skyhook"
    """`AGENT_LOG_ROOT`: the absolute path on the host where agents write their logs."""
    agent_image: str
    """`AGENT_IMAGE`: the image of the agent that runs in package pods. It is required and must have a tag."""
    reapply_on_reboot: bool = False
    """`REAPPLY_ON_REBOOT`: apply the packages again after a node reboots."""
    failed_nodes_hold_budget: bool = True
    """`FAILED_NODES_HOLD_BUDGET`: a failed node that is cordoned or not Ready still counts against the budget."""
    reboot_confirm_timeout: float = 300.0
    """`REBOOT_CONFIRM_TIMEOUT`: how long to wait for a new boot ID on a node that stays Ready; 0 disables it."""
    runtime_required_taint: TaintSetting = TaintSetting(
        key="nodewright.nvidia.com", value="runtime-required", effect="NoSchedule"
    )
    """`RUNTIME_REQUIRED_TAINT`: the taint that keeps workloads off a node until it is complete."""
    job_stage_timeout: float = 3600.0
    """`JOB_STAGE_TIMEOUT`: the timeout of one attempt at a stage, unless the package sets its own; 0 means none."""
    job_backoff_limit: int = 3
    """`JOB_BACKOFF_LIMIT`: how many times a failed stage is retried."""
    job_ttl_succeeded: float = 3600.0
    """`JOB_TTL_SUCCEEDED`: how long a succeeded Job is kept, at least a minute."""
    job_ttl_failed: float = 86400.0
    """`JOB_TTL_FAILED`: how long a failed Job is kept, at least a minute; then its stage runs again."""
    job_retain: int = 4000
    """`JOB_RETAIN`: the maximum number of finished Jobs to keep; at least 1."""
    enable_webhooks: bool = True
    """`ENABLE_WEBHOOKS`: serve the admission webhooks."""
    legacy_cleanup_delay: float = 86400.0
    """`LEGACY_CLEANUP_DELAY`: how long legacy labels and annotations are kept after adoption; not negative."""
    publish_legacy_metrics: bool = True
    """`PUBLISH_LEGACY_METRICS`: publish every metric under its legacy name too."""
    leader_elect: bool = True
    """`LEADER_ELECT`: use leader election. Set it to false only if a single process runs."""
    metrics_address: Address | None = Address(host=_EVERY_INTERFACE, port=8443)
    """`METRICS_PORT`: where metrics are served; None is off."""
    metrics_secure: bool = True
    """`METRICS_SECURE`: serve metrics over HTTPS, and only to clients that the API server authorizes."""
    metrics_cert_file: str = ""
    """`METRICS_CERT_FILE`: the metrics server's PEM certificate chain, reloaded on change; empty generates one."""
    metrics_key_file: str = ""
    """`METRICS_KEY_FILE`: the private key for `METRICS_CERT_FILE`."""
    probe_address: Address | None = Address(host=_EVERY_INTERFACE, port=8081)
    """`PROBE_PORT`: where `/healthz` and `/readyz` are served; None is off."""
    webhook_address: Address | None = Address(host=_EVERY_INTERFACE, port=9443)
    """`WEBHOOK_PORT`: where the admission webhooks are served; None is off."""
    webhook_cert_file: str = ""
    """`WEBHOOK_CERT_FILE`: the webhook server's PEM certificate chain, reloaded on change; empty generates one."""
    webhook_key_file: str = ""
    """`WEBHOOK_KEY_FILE`: the private key for `WEBHOOK_CERT_FILE`."""
    hook_endpoints_file: str = ""
    """`HOOK_ENDPOINTS_FILE`: a YAML file of the endpoints that hooks may call, reloaded on change; empty for none."""
    log_level: LogLevel = LogLevel.INFO
    """`LOG_LEVEL`: the lowest level that is logged."""
    log_format: LogFormat = LogFormat.JSON
    """`LOG_FORMAT`: `json` for one JSON object per line, or `console` for readable text."""

    @classmethod
    def from_environment(cls, environment: Mapping[str, str]) -> Self:
        """Read the settings, with defaults for unset variables. Raises `SettingsError` with every error.

        An empty variable counts as unset, because a chart renders unset values that way. Unknown variables are ignored.
        """
        values: dict[str, object] = {}
        faults: list[str] = []
        invalid: set[str] = set()
        for field, (variable, parse) in _VARIABLES.items():
            text = environment.get(variable, "").strip()
            if not text:
                if field == "agent_image":
                    faults.append(f"{variable} is not set; set it to the agent's image with a tag")
                continue
            try:
                values[field] = parse(text)
            except _InvalidError as error:
                faults.append(f"{variable}={text!r} {error}")
                invalid.add(variable)
        faults += _lone_files(environment)
        settings = cls(**{"agent_image": "", **values})  # type: ignore[arg-type]  # each parser of _VARIABLES returns its field's type
        faults += _shared_ports(settings, unknown=invalid)
        if faults:
            raise SettingsError(faults)
        return settings

    def for_planning(self) -> PlanSettings:
        """Return the settings that the engine needs."""
        return PlanSettings(
            agent_image=self.agent_image,
            namespace=self.namespace,
            copy_dir_root=self.copy_dir_root,
            agent_log_root=self.agent_log_root,
            image_pull_secret=self.image_pull_secret,
            package_image_pull_policy=self.package_image_pull_policy,
            package_priority_class_name=self.package_priority_class_name,
            package_service_account_name=self.package_service_account_name,
            taint_key=self.runtime_required_taint.key,
            taint_value=self.runtime_required_taint.value,
            taint_effect=self.runtime_required_taint.effect,
            stage_timeout=self.job_stage_timeout or None,
            backoff_limit=self.job_backoff_limit,
            ttl_succeeded=round(self.job_ttl_succeeded),
            ttl_failed=round(self.job_ttl_failed),
            reapply_on_reboot=self.reapply_on_reboot,
            failed_nodes_hold_budget=self.failed_nodes_hold_budget,
            reboot_confirm_timeout=self.reboot_confirm_timeout,
            version=nodewright.__version__,
        )


def _lone_files(environment: Mapping[str, str]) -> list[str]:
    """Return an error for each certificate file that is set without its key file, or the other way round."""
    faults = []
    for server in ("METRICS", "WEBHOOK"):
        names = (f"{server}_CERT_FILE", f"{server}_KEY_FILE")
        is_set = [bool(environment.get(name, "").strip()) for name in names]
        if any(is_set) and not all(is_set):
            faults.append(
                f"{names[is_set.index(False)]} is not set, but {names[is_set.index(True)]} is; set both or neither"
            )
    return faults


def _shared_ports(settings: Settings, *, unknown: Container[str]) -> list[str]:
    """Return an error for each pair of servers that use the same port, even if the port is a default.

    Variables in `unknown` are skipped, because their values could not be parsed.
    """
    served = {
        "METRICS_PORT": settings.metrics_address,
        "PROBE_PORT": settings.probe_address,
        "WEBHOOK_PORT": settings.webhook_address if settings.enable_webhooks else None,
    }
    return [
        f"{one} and {other} are both {first.port}; give each server a different port"
        for (one, first), (other, second) in combinations(served.items(), 2)
        if first is not None and second is not None and first.port == second.port
        if one not in unknown and other not in unknown
        if first.host == second.host or _EVERY_INTERFACE in (first.host, second.host)
    ]


class _InvalidError(ValueError):
    """A setting has an invalid value.

    The message says what is wrong and how to fix it, and is printed after `NAME='value'`.
    """


E = TypeVar("E", bound=StrEnum)

_MINUTE: Final = 60 * SECOND
_LONGEST_TTL: Final = (2**31 - 1) * SECOND
"""The largest value of a Job's `ttlSecondsAfterFinished`."""
_MILLISECOND: Final = SECOND // 1000


def _boolean(text: str) -> bool:
    match text.lower():
        case "true":
            return True
        case "false":
            return False
        case _:
            raise _InvalidError("is not true or false")


def _duration(text: str, *, least: int = 0, most: int | None = None) -> float:
    try:
        nanoseconds = parse_duration(text)
    except DurationError:
        raise _InvalidError("is not a duration; write it like 30s, 10m or 1h30m") from None
    if nanoseconds < least:
        raise _InvalidError("must not be negative" if least == 0 else f"must be at least {format_duration(least)}")
    if most is not None and nanoseconds > most:
        raise _InvalidError(f"must be at most {format_duration(most)}")
    return nanoseconds / SECOND


def _integer(text: str, *, least: int) -> int:
    if re.fullmatch(r"[+-]?[0-9]{1,9}", text) is None or int(text) < least:
        raise _InvalidError(f"must be a whole number from {least} to 999999999")
    return int(text)


def _choice(text: str, *, of: type[E]) -> E:
    try:
        return of(text.lower())
    except ValueError:
        raise _InvalidError(f"must be one of {', '.join(of)}") from None


def _pull_policy(text: str) -> str:
    if text not in ("Always", "IfNotPresent", "Never"):
        raise _InvalidError("must be one of Always, IfNotPresent, Never")
    return text


def _namespace(text: str) -> str:
    if re.fullmatch(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?", text) is None:
        raise _InvalidError("is not a valid namespace name")
    return text


def _object_name(text: str) -> str:
    if not is_dns_subdomain(text):
        raise _InvalidError("is not a valid object name; use lower-case letters, digits, `-` and `.`")
    return text


def _absolute_path(text: str) -> str:
    if not text.startswith("/"):
        raise _InvalidError("must be an absolute path")
    if ".." in text.split("/"):
        raise _InvalidError("must not contain `..`")
    return text.rstrip("/") or "/"


def _image_with_tag(text: str) -> str:
    """Validate the agent's image reference.

    It must have a tag, which packages receive as the agent version (CON-16).
    """
    name = text.partition("@")[0]
    repository, colon, tag = name.rpartition(":")
    if any(character.isspace() for character in text):
        raise _InvalidError("contains whitespace")
    if not colon or "/" in tag or not repository or re.fullmatch(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}", tag) is None:
        raise _InvalidError("needs a tag; write it like registry.example/agent:1.2.3")
    if any(agent_image_faults(text, "")):
        raise _InvalidError("is not an image reference; write it like registry.example/agent:1.2.3")
    return text


def _taint(text: str) -> TaintSetting:
    rest, _, effect = text.rpartition(":")
    key, _, value = rest.partition("=")
    if not rest or effect not in EFFECTS:
        raise _InvalidError(f"must be key=value:effect where effect is one of {', '.join(EFFECTS)}")
    if not is_qualified_name(key):
        raise _InvalidError(
            "has an invalid taint key; write it like example.com/name, with a name of at most 63 characters"
        )
    if not is_label_value(value):
        raise _InvalidError("has an invalid taint value; use at most 63 letters, digits, `-`, `_`, `.`")
    return TaintSetting(key=key, value=value, effect=effect)


def _address(text: str) -> Address | None:
    if text == "0":
        return None
    host, colon, port = text.rpartition(":")
    bare = host[1:-1] if host.startswith("[") and host.endswith("]") else host
    sound = re.fullmatch(r"[0-9]{1,5}", port) is not None and 1 <= int(port) <= 65535
    if not colon or not sound or (":" in bare and bare == host) or re.search(r"[\s\[\]/]", bare):
        raise _InvalidError("must be [host]:port, like :8443 or 127.0.0.1:8443, or 0 to disable the server")
    return Address(host=bare, port=int(port))


_VARIABLES: Final[Mapping[str, tuple[str, Callable[[str], object]]]] = {
    "namespace": ("NAMESPACE", _namespace),
    "default_interval": ("DEFAULT_INTERVAL", partial(_duration, least=_MINUTE)),
    "plan_interval": ("PLAN_INTERVAL", partial(_duration, least=_MILLISECOND)),
    "image_pull_secret": ("IMAGE_PULL_SECRET", _object_name),
    "package_image_pull_policy": ("PACKAGE_IMAGE_PULL_POLICY", _pull_policy),
    "package_priority_class_name": ("PACKAGE_PRIORITY_CLASS_NAME", _object_name),
    "package_service_account_name": ("PACKAGE_SERVICE_ACCOUNT_NAME", _object_name),
    "copy_dir_root": ("COPY_DIR_ROOT", _absolute_path),
    "agent_log_root": ("AGENT_LOG_ROOT", _absolute_path),
    "agent_image": ("AGENT_IMAGE", _image_with_tag),
    "reapply_on_reboot": ("REAPPLY_ON_REBOOT", _boolean),
    "failed_nodes_hold_budget": ("FAILED_NODES_HOLD_BUDGET", _boolean),
    "reboot_confirm_timeout": ("REBOOT_CONFIRM_TIMEOUT", _duration),
    "runtime_required_taint": ("RUNTIME_REQUIRED_TAINT", _taint),
    "job_stage_timeout": ("JOB_STAGE_TIMEOUT", _duration),
    "job_backoff_limit": ("JOB_BACKOFF_LIMIT", partial(_integer, least=0)),
    "job_ttl_succeeded": ("JOB_TTL_SUCCEEDED", partial(_duration, least=_MINUTE, most=_LONGEST_TTL)),
    "job_ttl_failed": ("JOB_TTL_FAILED", partial(_duration, least=_MINUTE, most=_LONGEST_TTL)),
    "job_retain": ("JOB_RETAIN", partial(_integer, least=1)),
    "enable_webhooks": ("ENABLE_WEBHOOKS", _boolean),
    "legacy_cleanup_delay": ("LEGACY_CLEANUP_DELAY", _duration),
    "publish_legacy_metrics": ("PUBLISH_LEGACY_METRICS", _boolean),
    "leader_elect": ("LEADER_ELECT", _boolean),
    "metrics_address": ("METRICS_PORT", _address),
    "metrics_secure": ("METRICS_SECURE", _boolean),
    "metrics_cert_file": ("METRICS_CERT_FILE", _absolute_path),
    "metrics_key_file": ("METRICS_KEY_FILE", _absolute_path),
    "probe_address": ("PROBE_PORT", _address),
    "webhook_address": ("WEBHOOK_PORT", _address),
    "webhook_cert_file": ("WEBHOOK_CERT_FILE", _absolute_path),
    "webhook_key_file": ("WEBHOOK_KEY_FILE", _absolute_path),
    "hook_endpoints_file": ("HOOK_ENDPOINTS_FILE", _absolute_path),
    "log_level": ("LOG_LEVEL", partial(_choice, of=LogLevel)),
    "log_format": ("LOG_FORMAT", partial(_choice, of=LogFormat)),
}
