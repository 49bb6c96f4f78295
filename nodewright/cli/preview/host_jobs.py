"""Runs the Jobs of `diff --hosts` with the user's own permissions (INS-3).

A Job has a deadline and a TTL, and owns its ConfigMaps. Kubernetes therefore removes everything if the plugin is
killed. The Jobs lack the label with a NodeWright's name, so the operator does not see them.
"""

import asyncio
import contextlib
import secrets
import time
from collections.abc import Sequence
from typing import Final

import msgspec

from controller_runtime.transport import ApiError, Forbidden, TransportError
from nodewright.agent.report import LONGEST_LOG_LINE, Options
from nodewright.api import keys
from nodewright.api.host import Host
from nodewright.cli.cluster.session import Session
from nodewright.cli.failure import CommandFailed
from nodewright.engine.inspections.capacity import MOST_RUNNING
from nodewright.engine.inspections.jobs import read_job
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.evidence import by_owner
from nodewright.engine.node.progress import seconds
from nodewright.engine.node.version_changes import first_entry
from nodewright.model.inspection import Report, container_name, parse_report
from nodewright.model.objects import Job, Node, Pod
from nodewright.model.snapshot import Snapshot
from nodewright.operator.caches import api_resources as resources
from nodewright.words import counted
from nodewright.workloads.inspection_jobs import Subject, inspection_job

LABEL: Final = f"{keys.PREFIX}preview"
_TTL_SECONDS: Final = 120
_POLL_SECONDS: Final = 1.0
_LOG_BYTES: Final = 2 * LONGEST_LOG_LINE


class Inspector:
    """Inspects nodes for the host packages of one NodeWright, which need not exist in the cluster."""

    def __init__(self, session: Session, snapshot: Snapshot, scope: Scope, options: Options) -> None:
        self._session, self._snapshot, self._scope, self._options = session, snapshot, scope, options
        self._namespace = scope.settings.namespace
        self._id = secrets.token_hex(4)
        self._running: dict[str, tuple[Job, float]] = {}

    async def inspect(self, nodes: Sequence[Node]) -> dict[str, dict[str, Report]]:
        """Return the reports by node and package, and show the progress."""
        found, waiting, note = dict[str, dict[str, Report]](), list(nodes), self._session.printer.note
        note(f"{self._scope.name}: inspecting {counted(len(nodes), 'node')}")
        try:
            while waiting or self._running:
                while waiting and len(self._running) < MOST_RUNNING:
                    await self._start(waiting.pop(0))
                await asyncio.sleep(_POLL_SECONDS)
                if ended := await self._collect():
                    found |= ended
                    note(f"{self._scope.name}: {len(found)}/{len(nodes)} inspected")
        except Forbidden as error:
            advice = f"--hosts needs the ClusterRole nodewright-inspect, bound in the namespace {self._namespace}"
            raise CommandFailed(f"{error.message}; {advice}") from error
        finally:
            await asyncio.gather(*map(self._remove, list(self._running)))
        return found

    async def _start(self, node: Node) -> None:
        scope, create = self._scope, self._session.client.create
        name = keys.safe_name(keys.MAX_LABEL_VALUE, scope.name, "preview", node.name, self._id)
        subjects = [
            Subject(
                package,
                first_entry(scope, each),
                (Host() if package.uninstall.apply else package.host).configuration,
                f"{name}-{each}",
            )
            for each, package in scope.spec.packages.items()
            if package.host is not None
        ]
        cr, crs = self._snapshot.cr, self._snapshot.crs
        body = inspection_job(name, cr, node, subjects, scope.settings, crs=crs, options=self._options)
        labels = {LABEL: self._id, keys.LABEL_STAGE: keys.INSPECT_STAGE, keys.LABEL_NODE: keys.label_value(node.name)}
        body["metadata"] |= {"labels": labels, "ownerReferences": []}
        body["spec"]["template"]["metadata"]["labels"] = labels
        body["spec"]["ttlSecondsAfterFinished"] = _TTL_SECONDS
        job = msgspec.json.decode(await create(resources.JOB, body, namespace=self._namespace), type=Job)
        self._running[node.name] = (job, time.monotonic())
        owner = {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": job.metadata.uid}
        for each in subjects:
            meta = {"name": each.configmap, "labels": {LABEL: self._id}, "ownerReferences": [owner]}
            configmap = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta, "data": each.data}
            await create(resources.CONFIG_MAP, configmap, namespace=self._namespace)

    async def _collect(self) -> dict[str, dict[str, Report]]:
        selector, ended = f"{LABEL}={self._id}", {}
        pods = by_owner(
            await self._session.list(resources.POD, Pod, namespace=self._namespace, label_selector=selector)
        )
        for node, (job, began) in list(self._running.items()):
            own = pods.get(job.metadata.uid, ())
            now = seconds(job.metadata.creation_timestamp) + time.monotonic() - began  # this clock may be wrong
            if isinstance(reports := read_job(job, own, now), dict):
                ended[node] = {name: await self._whole(own, name, report) for name, report in reports.items()}
                await self._remove(node)
        return ended

    async def _whole(self, pods: Sequence[Pod], package: str, short: Report) -> Report:
        """Return the report from the log, which has more room than a termination message."""
        if not short.changes and not short.warnings:
            return short
        try:
            log = await self._session.client.logs(
                pods[-1].metadata.name, container_name(package), namespace=self._namespace, limit_bytes=_LOG_BYTES
            )
        except (ApiError, TransportError) as error:
            if short.more or self._options.show_content:
                self._session.printer.note(f"{pods[-1].spec.node_name}: details are missing without the log: {error}")
            return short
        whole = parse_report(log.rstrip().rpartition(b"\n")[2])
        return whole if whole is not None and whole.result is short.result else short

    async def _remove(self, node: str) -> None:
        name = self._running.pop(node)[0].metadata.name
        with contextlib.suppress(ApiError, TransportError):  # it expires anyway
            await self._session.client.delete(resources.JOB, name, namespace=self._namespace, propagation="Background")
