"""`make images` for two platforms, with buildah and a registry. The Dockerfiles run nothing."""

import json
import shutil
import subprocess
import urllib.request

import yaml

from tests.kubelets.network import REGISTRY, private_network
from tests.patience import eventually
from tests.unit.docs.pages import ROOT


def fetched(path):
    request = urllib.request.Request(f"http://{REGISTRY}/v2/{path}")
    request.add_header("Accept", "application/vnd.oci.image.index.v1+json")
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
        return json.load(response)


def publish(folder, content, platform):
    """Return the agent's digest."""
    (folder / "content").write_text(content)
    env = {"REGISTRY": REGISTRY, "BUILDER": str(folder / "builder"), "TAG": "dev", "PLATFORM": platform}
    subprocess.run([folder / "deploy/images.sh"], env=env | {"PATH": "/usr/bin:/bin"}, check=True)
    return yaml.safe_load((folder / "build/images.yaml").read_text())["agentImage"].partition("@")[2]


def test_the_values_name_a_list_of_both_platforms_by_a_digest_that_follows_the_build(tmp_path):
    (tmp_path / "deploy/agent").mkdir(parents=True)
    for name in ("deploy/images.sh", "pyproject.toml"):
        shutil.copy(ROOT / name, tmp_path / name)
    flags = f"--root={tmp_path}/root --runroot={tmp_path}/run --storage-driver=vfs --registries-conf=registries.conf"
    storage = {"filesystem": {"rootdirectory": str(tmp_path / "registry")}}
    files = dict.fromkeys(("Dockerfile", "deploy/agent/Dockerfile"), "FROM scratch\nCOPY content /\n") | {
        "builder": f'#!/bin/sh\nexec buildah {flags} "$@"\n',
        "registries.conf": f'[[registry]]\nlocation = "{REGISTRY}"\ninsecure = true\n',
        "registry.yaml": json.dumps({"version": 0.1, "storage": storage, "http": {"addr": REGISTRY}}),
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    (tmp_path / "builder").chmod(0o755)
    with private_network(), subprocess.Popen(["docker-registry", "serve", tmp_path / "registry.yaml"]) as registry:
        try:
            assert eventually(lambda: fetched("") == {})
            digests = [publish(tmp_path, content, "linux/amd64,linux/arm64") for content in "ab"]
            for digest in digests:
                listed = fetched(f"nodewright-agent/manifests/{digest}")["manifests"]
                assert [each["platform"]["architecture"] for each in listed] == ["amd64", "arm64"]
            assert len({*digests, publish(tmp_path, "b", "")} - {""}) == 3
        finally:
            registry.terminate()
