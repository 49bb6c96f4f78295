"""The CPU time and memory of `kubectl nodewright inventory`, with three packages a node, on a real control plane.

Run `python -m tests.benchmarks.inventory [nodes]`. It exits with 1 if a format needs 10 s or 500 MiB (DAY-4), or if
a command for people on call needs more than twice the time of `status`.
"""

import asyncio
import json
import os
import subprocess
import sys
import time

from controller_runtime.testing.control_plane import ControlPlane
from controller_runtime.transport import Client, load_config
from nodewright.api import keys
from nodewright.operator.caches.api_resources import NODE, NODEWRIGHT
from nodewright.simulator.installation import install
from tests.unit.engine.world import CR_NAME, World, package
from tests.unit.host.trees import manifest

SECONDS, MEBIBYTES = 10, 500
PACKAGES = {name: package(driftDetection={}) for name in ("driver", "kernel", "tuning")}
ON_CALL = (
    "overview",
    "inventory",
    "inventory -o json",
    "history --node node-00007",
    "pause --all -y",
    "resume --all",
    "reboot node-00007 --now --dry-run=server",
)
IMAGES = [{"names": [f"registry.example/a@sha256:{n:064}", f"registry.example/a:{n}"]} for n in range(50)]


def nodes(count):
    """Yield nodes with the annotations of a finished rollout, and as many images as a kubelet reports."""
    world = World("pattern")
    world.cr(packages=PACKAGES)
    world.run()
    annotations, key = dict(world.nodes["pattern"].metadata.annotations), keys.node_state_key(CR_NAME)
    for number in range(count):
        state = {name: each | {"run": f"{number:08}"} for name, each in json.loads(annotations[key]).items()}
        finding = {"about": "", "time": int(time.time()) - number % 600, "report": {"result": "same"}}
        own = {key: json.dumps(state), keys.inspect_key(CR_NAME): json.dumps(dict.fromkeys(PACKAGES, finding))}
        metadata = {"name": f"node-{number:05}", "annotations": annotations | own}
        metadata["labels"] = {"kubernetes.io/hostname": metadata["name"]}
        yield {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": {"images": IMAGES}}


async def furnish(kubeconfig, count):
    async def create(bodies):
        for body in bodies:
            await client.create(NODE, body)

    async with Client(await load_config(kubeconfig), user_agent="benchmark") as client:
        await client.create(NODEWRIGHT, manifest(CR_NAME, **PACKAGES))
        await asyncio.gather(*map(create, [nodes(count)] * 16))


def measure(kubeconfig, output, count):
    command = [sys.executable, "-m", "nodewright.cli.main", "inventory", "-o", output, "--kubeconfig", kubeconfig]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        in_force = process.stdout.read().count(b"true")
        _, status, usage = os.wait4(process.pid, 0)
    assert (status, in_force) == (0, count * len(PACKAGES))
    seconds, mebibytes = usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024
    print(f"{count} nodes, -o {output}: {seconds:.1f} s of CPU, {mebibytes:.0f} MiB")
    return seconds < SECONDS and mebibytes < MEBIBYTES


def compare_with_status(kubeconfig):
    def seconds(line):
        command = [sys.executable, "-m", "nodewright.cli.main", *line.split(), "--kubeconfig", kubeconfig]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            _, status, usage = os.wait4(process.pid, 0)
        assert status == 0, line
        return usage.ru_utime + usage.ru_stime

    status = seconds("status")
    ratios = {line: seconds(line) / status for line in ON_CALL}
    print(
        f"status: {status:.1f} s of CPU",
        *(f"{line}: {ratio:.2f} times that" for line, ratio in ratios.items()),
        sep="\n",
    )
    return max(ratios.values()) <= 2


def main(count=5000):
    with ControlPlane() as cluster:
        install(cluster)
        asyncio.run(furnish(cluster.admin_kubeconfig, count))
        complete = json.dumps({"status": {"status": "complete", "observedGeneration": 1}})  # the fastest `status`
        cluster.kubectl("patch", "nodewright", CR_NAME, "--subresource=status", "--type=merge", "-p", complete)
        met = [measure(cluster.admin_kubeconfig, each, count) for each in ("table", "csv", "json", "yaml")]
        met.append(compare_with_status(cluster.admin_kubeconfig))
    return int(not all(met))


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
