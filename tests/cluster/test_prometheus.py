"""A real Prometheus scrapes the operator, and every query of the dashboard and of the alert rules gets an answer
(OBS-7).
"""

import asyncio
from typing import Final

import pytest

from nodewright.api import keys
from nodewright.operator.caches.api_resources import MAINTENANCE_POLICY
from tests.cluster.harness import Stage, free_port
from tests.cluster.prometheus import PROGRAM, Ask, prometheus
from tests.cluster.scenario import Scenario, package, scenario
from tests.patience import eventually
from tests.unit.monitoring.promql import panels, queries, rules

pytestmark = pytest.mark.slow

READER: Final = "prometheus-of-the-tests"
QUIET: Final = {
    "Time until certificates expire",
    "Watch failures and full lists",
    "Requests to the API server",
    "Conditions that are True",
    "Drifted and unknown nodes",
}
"""Panels that may rightly show nothing: without webhooks or drift detection, and while nothing breaks or changes."""


@pytest.mark.skipif(PROGRAM is None, reason="no prometheus: apt-get install prometheus")
@pytest.mark.needs("authorisation", "kubectl")
@scenario(within=200, exclusive=True)
async def test_every_query_is_answered_by_what_a_real_prometheus_scraped(s: Scenario) -> None:
    """OBS-1 to OBS-3, OBS-7: the leader plainly, a standby by HTTPS with a service account's token."""
    if PROGRAM is None:
        return
    await s.nodes(2)
    s.rules("container=~.*-config:hang")  # so that one node is at work and the other one held
    await s.apply({"tuning": package()}, interruptionBudget={"count": 1})
    await s.until(lambda: s.jobs(stage="config") != [], "the first node is at its second stage")
    spec = {"nodeSelector": s.selector, "maxUnavailable": {"count": 2}, "topology": {"key": "rack"}}
    policy = {"apiVersion": keys.API_VERSION, "kind": "MaintenancePolicy", "metadata": {"name": s.name}, "spec": spec}
    await s.client.create(MAINTENANCE_POLICY, policy)  # the dashboard has a row for policies
    try:
        await asyncio.to_thread(scrape_and_ask, s.stage)
    finally:
        await s.client.delete(MAINTENANCE_POLICY, s.name)
    s.go_on()
    await s.until_status("complete")


def scrape_and_ask(stage: Stage) -> None:
    secured, probes = free_port(), free_port()
    stage.start_operator(
        "standby", METRICS_SECURE="true", METRICS_PORT=f"127.0.0.1:{secured}",
        PROBE_PORT=f"127.0.0.1:{probes}", POD_NAME="standby"
    )  # fmt: skip
    kubectl = stage.cluster.kubectl
    try:
        kubectl("create", "serviceaccount", READER, "--namespace=nodewright")
        role = "--clusterrole=nodewright-metrics-reader"
        kubectl("create", "clusterrolebinding", READER, role, f"--serviceaccount=nodewright:{READER}")
        token = kubectl("create", "token", READER, "--namespace=nodewright").strip()
        targets = {"plain": f"127.0.0.1:{stage.metrics_port}", "secured": f"127.0.0.1:{secured}"}
        with prometheus(targets, token) as ask:
            if not eventually(lambda: is_sound(ask), within=60):
                check(ask)
    finally:
        kubectl("delete", "clusterrolebinding", READER, "--ignore-not-found")
        kubectl("delete", "serviceaccount", READER, "--namespace=nodewright", "--ignore-not-found")
        stage.stop_operator("standby")


def is_sound(ask: Ask) -> bool:
    """On a busy machine a scrape may take longer than it may."""
    try:
        check(ask)
    except AssertionError:
        return False
    return True


def check(ask: Ask) -> None:
    """Both replicas are scraped; no query is refused, no panel but the quiet ones is empty."""
    assert {each["metric"]["job"]: each["value"][1] for each in ask("up")} == {
        "nodewright-plain": "1",
        "nodewright-secured": "1",
    }
    empty = {where for where, query in queries() if not ask(query)}
    alerts = {rule["alert"] for rule in rules()}
    assert empty & {panel["title"] for panel in panels()} <= QUIET
    firing = alerts - empty
    assert firing <= {"NodeWrightNoProgress"}, "nothing is wrong; without three hours of history that one cannot know"
