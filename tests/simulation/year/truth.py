"""Compares what `Ready` and `inventory` report with what is true on the hosts (DAY-4)."""

import json

from tests.faults.reading import ignored

_SLACK = 900.0


async def untrue_reports(cluster) -> list[str]:
    rows = json.loads(await cluster.kubectl.run("kubectl nodewright inventory -o json"))
    found = [f"{row}: {problem}" for row in rows if (problem := _contradiction(cluster, row))]
    listed = {(row["nodewright"], row["node"]) for row in rows}
    for name in cluster.journal.now.crs:
        found += [f"inventory omits {name} on {it}" for it in cluster.selected(name) if (name, it.name) not in listed]
    return found


def _contradiction(cluster, row) -> str:
    name, host = row["nodewright"], cluster.named(row["node"])
    lacking = host.lacks(name, row["package"])
    detection = cluster.spec(name).packages[row["package"]].drift_detection
    unseen_for = detection.seconds * (1 if host.serves and cluster.is_ready(name) else 2) + _SLACK if detection else 0
    if row["inForce"] and lacking and cluster.now > host.disturbed_at + unseen_for:
        return f"the host lacks {lacking}"
    if row["reason"] == "Drifted" and not lacking and host.serves and cluster.now > host.booted_at + _SLACK:
        return "the host lacks nothing"
    is_excused = ignored(host.node) or (detection and host.live.get(f"{name}/{row['package']}") == {})  # INS-5
    if cluster.is_ready(name) and not is_excused and host.lacks(name, row["package"], recurring=False):
        return f"the NodeWright is Ready, but the host lacks {lacking}"
    return ""
