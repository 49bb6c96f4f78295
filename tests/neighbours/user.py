"""What a user has: kubectl, the plugin, Helm, the samples and the guides."""

import json
import os
import subprocess
import sys
import time
from pathlib import Path

import yaml

from nodewright.api import keys
from tests.patience import Deadline
from tests.simulation.ordinary.manifests import sample
from tests.unit.docs import pages

OURS = f"/apis/{keys.API_VERSION}"


def snippet(page, words):
    """Return the one block of a guide that has these words."""
    (found,) = [it for kind in ("sh", "text", "yaml") for it in pages.blocks(pages.page(page), kind) if words in it]
    return found


def recipe(name, *, soak="1s", is_open=True):
    """Return a sample's objects. Only times differ: short waits, and a window that is open now or far away."""
    objects = sample(name)
    for spec in (each["spec"] for each in objects):
        if "health" in spec:
            spec["health"] |= {"soak": soak, "stableFor": "1s"}
        for window in spec.get("windows", ()):
            begin = time.gmtime(time.time() + (-3600 if is_open else 3 * 86_400))
            window.update(days=[time.strftime("%a", begin)], start=time.strftime("%H:00", begin))
    return objects


def manifest(kind, name, version=keys.API_VERSION, **spec):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def workload(name, kind="Deployment", *, limits=None, tolerations=(), **spec):
    container = {"name": "app", "image": "registry.example/app", "resources": {"limits": limits or {}}}
    pod = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [container], "tolerations": list(tolerations)}}
    return manifest(kind, name, "apps/v1", selector={"matchLabels": {"app": name}}, template=pod, **spec)


class User:
    def __init__(self, cluster, machines, helm, folder: Path):
        self.cluster, self.machines, self._helm, self._chart = cluster, machines, helm, folder / "chart"
        self.kubectl = cluster.kubectl

    def nodes(self, count):
        for number in range(count):
            self.machines.add(f"n{number}")

    def apply(self, objects, *flags):
        return self.kubectl("apply", "--server-side", "-f", "-", *flags, stdin=yaml.safe_dump_all(objects))

    def shell(self, script, *, check=True):
        path = [self.cluster.kubectl_program.parent, Path(sys.executable).parent, os.environ["PATH"]]
        env = {"PATH": os.pathsep.join(map(str, path)), "KUBECONFIG": str(self.cluster.admin_kubeconfig)}
        env["HOME"] = str(self.cluster.folder)
        done = subprocess.run(["sh", "-ec", script], env=env, capture_output=True, text=True, timeout=300, check=False)
        assert not (check and done.returncode), done.stdout + done.stderr
        return done.stdout

    def helm(self, *arguments):
        return self._helm(*arguments, f"--kubeconfig={self.cluster.admin_kubeconfig}")

    def release(self, objects, *, wait=180):
        """Install or upgrade the release `nodes`, and let Helm wait for so many seconds."""
        (self._chart / "templates").mkdir(parents=True, exist_ok=True)
        (self._chart / "Chart.yaml").write_text("{apiVersion: v2, name: nodes, version: 1.0.0}")
        (self._chart / "templates/all.yaml").write_text(yaml.safe_dump_all(objects))
        self.helm("upgrade", "--install", "nodes", str(self._chart), *["--wait", f"--timeout={wait}s"] * bool(wait))

    def get(self, path):
        return self.cluster.request("GET", path, timeout=60)

    def nodewright(self, name):
        return self.get(f"{OURS}/nodewrights/{name}")

    def conditions(self, name):
        """Return the true conditions of the current generation, as `reason: message` by type."""
        found = self.nodewright(name)
        status = found.get("status", {})
        current = status["conditions"] if status.get("observedGeneration") == found["metadata"]["generation"] else ()
        return {each["type"]: f"{each['reason']}: {each['message']}" for each in current if each["status"] == "True"}

    def deployment(self, name):
        return self.get(f"/apis/apps/v1/namespaces/default/deployments/{name}")

    def serving(self, name):
        return self.deployment(name)["status"].get("readyReplicas", 0)

    def until(self, claim, within=30):
        deadline = Deadline(within)
        while not claim():
            assert deadline.left() > 0, json.dumps({name: self.conditions(name) for name in self._names()}, indent=1)
            time.sleep(0.5)

    def until_condition(self, name, kind, words="", within=30):
        self.until(lambda: kind in (found := self.conditions(name)) and words in found[kind], within)

    def clear(self):
        self.machines.fail()
        self.kubectl("delete", "deployments,resourcequotas,secrets,nodes", "--all", "--wait=false")
        self.kubectl("delete", "nodewrights", "--all", "--wait=false")
        for name in self._names():
            self.shell(snippet("rollouts", "finalizers").replace("demo", name), check=False)
        self.until(lambda: not self._names() and not self.machines.nodes)
        self.kubectl("delete", "jobs,controllerrevisions,pods", "--all", "--all-namespaces", "--force", "--wait=false")
        self.kubectl("delete", "deploymentpolicies,maintenancepolicies", "--all")
        self.machines.reset()

    def _names(self):
        return [each["metadata"]["name"] for each in self.get(f"{OURS}/nodewrights")["items"]]
