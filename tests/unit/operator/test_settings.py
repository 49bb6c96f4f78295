"""Settings come from the environment, and every invalid one is named in one message (CON-26)."""

import pytest

from nodewright.operator.settings import Address, LogFormat, LogLevel, Settings, SettingsError, TaintSetting
from tests.settings_names import REFUSED

AGENT = {"AGENT_IMAGE": "ghcr.io/org/agent:1.2.3"}
DIGEST = f"sha256:{'0' * 64}"


def settings(**environment: str) -> Settings:
    return Settings.from_environment({**AGENT, **environment})


def faults(**environment: str) -> tuple[str, ...]:
    with pytest.raises(SettingsError) as caught:
        settings(**environment)
    return caught.value.faults


def test_a_level_may_be_spelt_as_in_other_operators() -> None:
    """CON-26."""
    assert settings(LOG_LEVEL="warn").log_level is LogLevel.WARNING


def test_an_environment_with_only_the_agent_image_has_the_defaults() -> None:
    """CON-26."""
    assert settings() == Settings(
        namespace="nodewright",
        default_interval=600,
        plan_interval=0.05,
        image_pull_secret="",
        copy_dir_root="/var/lib/skyhook",
        agent_log_root="/var/log/skyhook",
        agent_image="ghcr.io/org/agent:1.2.3",
        reapply_on_reboot=False,
        runtime_required_taint=TaintSetting(key="nodewright.nvidia.com", value="runtime-required", effect="NoSchedule"),
        job_stage_timeout=3600,
        job_backoff_limit=3,
        job_ttl_succeeded=3600,
        job_ttl_failed=86400,
        job_retain=4000,
        enable_webhooks=True,
        legacy_cleanup_delay=86400,
        publish_legacy_metrics=True,
        leader_elect=True,
        metrics_address=Address(host="", port=8443),
        metrics_secure=True,
        probe_address=Address(host="", port=8081),
        webhook_address=Address(host="", port=9443),
        log_level=LogLevel.INFO,
        log_format=LogFormat.JSON,
    )


def test_every_variable_is_read() -> None:
    """CON-26."""
    assert settings(
        NAMESPACE="ops",
        DEFAULT_INTERVAL="1m",
        PLAN_INTERVAL="10ms",
        IMAGE_PULL_SECRET="pull.me",
        COPY_DIR_ROOT="/a/",
        AGENT_LOG_ROOT="/b",
        AGENT_IMAGE=f"localhost:5000/agent:1@{DIGEST}",
        REAPPLY_ON_REBOOT="TRUE",
        RUNTIME_REQUIRED_TAINT="example.com=wait:NoExecute",
        JOB_STAGE_TIMEOUT="0",
        JOB_BACKOFF_LIMIT="0",
        JOB_TTL_SUCCEEDED="1m",
        JOB_TTL_FAILED="1h30m",
        JOB_RETAIN="1",
        ENABLE_WEBHOOKS="False",
        LEGACY_CLEANUP_DELAY="0s",
        PUBLISH_LEGACY_METRICS="false",
        LEADER_ELECT="false",
        METRICS_PORT="0",
        METRICS_SECURE="false",
        PROBE_PORT="127.0.0.1:81",
        WEBHOOK_PORT="[::1]:82",
        LOG_LEVEL="DEBUG",
        LOG_FORMAT="Console",
    ) == Settings(
        namespace="ops",
        default_interval=60,
        plan_interval=0.01,
        image_pull_secret="pull.me",
        copy_dir_root="/a",
        agent_log_root="/b",
        agent_image=f"localhost:5000/agent:1@{DIGEST}",
        reapply_on_reboot=True,
        runtime_required_taint=TaintSetting(key="example.com", value="wait", effect="NoExecute"),
        job_stage_timeout=0,
        job_backoff_limit=0,
        job_ttl_succeeded=60,
        job_ttl_failed=5400,
        job_retain=1,
        enable_webhooks=False,
        legacy_cleanup_delay=0,
        publish_legacy_metrics=False,
        leader_elect=False,
        metrics_address=None,
        metrics_secure=False,
        probe_address=Address(host="127.0.0.1", port=81),
        webhook_address=Address(host="::1", port=82),
        log_level=LogLevel.DEBUG,
        log_format=LogFormat.CONSOLE,
    )


@pytest.mark.parametrize(("variable", "value", "way_out"), REFUSED)
def test_an_invalid_value_is_told_with_its_variable_and_the_way_out(variable: str, value: str, way_out: str) -> None:
    """CON-26, B83."""
    (fault,) = faults(**{variable: value})
    assert fault.startswith(f"{variable}={value!r} ")
    assert way_out in fault


def test_all_faults_are_in_one_message() -> None:
    """CON-26."""
    with pytest.raises(SettingsError) as caught:
        Settings.from_environment({"JOB_RETAIN": "0", "LOG_LEVEL": "loud"})
    assert str(caught.value).splitlines() == [
        "invalid settings:",
        "  AGENT_IMAGE is not set; set it to the agent's image with a tag",
        "  JOB_RETAIN='0' must be a whole number from 1 to 999999999",
        "  LOG_LEVEL='loud' must be one of debug, info, warning, error",
    ]


@pytest.mark.parametrize(
    ("environment", "told"),
    [
        (
            {"WEBHOOK_PORT": ":8443"},
            ("METRICS_PORT and WEBHOOK_PORT are both 8443; give each server a different port",),
        ),
        (
            {"PROBE_PORT": "127.0.0.1:9443"},
            ("PROBE_PORT and WEBHOOK_PORT are both 9443; give each server a different port",),
        ),
        ({"PROBE_PORT": ":9443", "ENABLE_WEBHOOKS": "false"}, ()),
        ({"PROBE_PORT": "127.0.0.1:1", "METRICS_PORT": "127.0.0.2:1"}, ()),
        ({"PROBE_PORT": "0", "METRICS_PORT": "0"}, ()),
    ],
)
def test_two_servers_at_one_port_are_told_before_anything_starts(
    environment: dict[str, str], told: tuple[str, ...]
) -> None:
    """CON-26: one of them could not listen, and the process ended with a traceback."""
    if told:
        assert faults(AGENT_IMAGE="a:1", **environment) == told
    else:
        settings(AGENT_IMAGE="a:1", **environment)


def test_servers_at_one_port_are_told_with_the_other_faults() -> None:
    """CON-26: one message lists every fault. An address that cannot be read is at no port, not at its default's."""
    assert faults(AGENT_IMAGE="a:1", METRICS_PORT=":8081", JOB_RETAIN="0") == (
        "JOB_RETAIN='0' must be a whole number from 1 to 999999999",
        "METRICS_PORT and PROBE_PORT are both 8081; give each server a different port",
    )
    assert len(faults(AGENT_IMAGE="a:1", METRICS_PORT="8443", PROBE_PORT=":8443")) == 1


def test_a_variable_set_to_nothing_is_not_set() -> None:
    assert settings(NAMESPACE="", JOB_RETAIN=" ") == settings()


def test_variables_of_others_are_not_refused() -> None:
    assert settings(OTEL_EXPORTER_OTLP_ENDPOINT="http://collector:4318", WHATEVER="1") == settings()
