"""Shows why items of host packages may have no effect, as the agents have reported it (CFG-4)."""

from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from nodewright.api import keys
from nodewright.model import inspection
from nodewright.model.objects import Node, Pod
from nodewright.model.snapshot import CR
from nodewright.words import printable, shortened
from nodewright.workloads.claims import node_label, package_label

HOST_WARNINGS: Final = "HostWarnings"
_SHOWN: Final = 10
_NODES_SHOWN: Final = 3


def host_warnings(cr: CR, nodes: Iterable[Node], pods: Iterable[Pod]) -> dict[str, str]:
    """Return `{title: text}` for `explain`. An inspection's result replaces what the stages before it have said."""
    packages = {name: each for name, each in cr.spec.packages.items() if each.host is not None} if cr.spec else {}
    if not packages:
        return {}
    staged, grouped = _of_stages(cr, pods), defaultdict[str, list[str]](list)
    for node in sorted(nodes, key=lambda each: each.name):
        findings = inspection.parse(node.metadata.annotations.get(keys.inspect_key(cr.name)))
        for name, package in packages.items():
            report = findings[name].report if name in findings else None  # a stage discards it
            for warning in (
                report.warnings
                if report
                else staged.get((node_label(node.name), package_label(name, package.version)), ())
            ):
                grouped[f"package {name}: {printable(warning, one_line=True)}"].append(node.name)
    texts = [f"{text} (on {shortened(names, _NODES_SHOWN)})" for text, names in grouped.items()]
    more = [f"And {len(texts) - _SHOWN} more"] if len(texts) > _SHOWN else []
    return {HOST_WARNINGS: ". ".join([*texts[:_SHOWN], *more])} if texts else {}


def _of_stages(cr: CR, pods: Iterable[Pod]) -> dict[tuple[str, str], dict[str, None]]:
    """Return the warnings by the labels of node and package, since the package's last `config` or `uninstall`."""
    found: dict[tuple[str, str], dict[str, None]] = {}
    own = (pod for pod in pods if pod.metadata.labels.get(keys.LABEL_NAME) == keys.label_value(cr.name))
    for pod in sorted(own, key=lambda each: each.metadata.creation_timestamp or ""):
        where = (pod.metadata.labels.get(keys.LABEL_NODE, ""), pod.metadata.labels.get(keys.LABEL_PACKAGE, ""))
        if pod.metadata.labels.get(keys.LABEL_STAGE) in ("config", "uninstall"):
            found.pop(where, None)
        for end in filter(None, (each.state.terminated for each in pod.status.init_container_statuses)):
            if report := inspection.parse_report(end.message):
                found.setdefault(where, {}).update(dict.fromkeys(report.warnings))
    return found
