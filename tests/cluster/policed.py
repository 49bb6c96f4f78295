"""A control plane with the package policy, and its users. No operator runs, so only the API server can deny."""

import base64
import http.client
import json
import ssl
from dataclasses import dataclass
from urllib.parse import urlsplit

from nodewright.api import keys
from nodewright.manifests.package_policy import PackagePolicy, policy_objects
from tests.cluster.admission_place import ROOT, eventually

NODEWRIGHTS = f"/apis/{keys.API_VERSION}/nodewrights"
SKYHOOKS = f"/apis/{keys.LEGACY_GROUP}/v1alpha1/skyhooks"
MERGE, APPLY = "application/merge-patch+json", "application/apply-patch+yaml"
SETTINGS = {
    "enabled": True,
    "images": ["registry.example.com/packages/", "registry.example.com/team/tool", "mirror.example.com"],
    "requireDigest": True,
    "hostKinds": ["sysctls"],
    "sysctls": ["net.core.", "vm.swappiness", "net/ipv4/conf/eth0.100/"],
    "env": ["LOG_LEVEL"],
    "exemptGroups": ["platform-admins"],
}
DIGEST = "sha256:" + "a" * 64


def host(**kinds):
    return {"version": "1.0.0", "host": kinds}


def image(name="registry.example.com/packages/tuning", **fields):
    return {"version": "1.0.0", "image": name, "containerSHA": DIGEST, **fields}


TUNING = host(sysctls={"net.core.rmem_max": 4096})
SCRIPT = host(scripts=[{"name": "hello", "apply": "true"}])


@dataclass(frozen=True)
class Response:
    status: int
    body: dict
    warning: str

    @property
    def denial(self):
        """The policy's message, or "" if the request succeeded. Any other failure fails the test."""
        if self.status < 300:
            return ""
        message = self.body["message"]
        assert (self.status, "'nodewright-package-policy'" in message) == (403, True), message[:1000]
        return message.partition("denied request: ")[2]


class User:
    """Sends requests under the given name and groups."""

    def __init__(self, cluster, name, *groups):
        config = json.loads(cluster.admin_kubeconfig.read_text())
        server = config["clusters"][0]["cluster"]
        self._address = urlsplit(server["server"]).netloc
        self._tls = ssl.create_default_context(cadata=base64.b64decode(server["certificate-authority-data"]).decode())
        self._headers = [
            ("Authorization", f"Bearer {config['users'][0]['user']['token']}"),
            ("Impersonate-User", name),
            *(("Impersonate-Group", group) for group in groups),
        ]

    def send(self, method, path, body=None, content_type="application/json"):
        data = b"" if body is None else json.dumps(body, separators=(",", ":")).encode()
        connection = http.client.HTTPSConnection(self._address, context=self._tls, timeout=120)
        try:
            connection.putrequest(method, path)
            for name, value in (*self._headers, ("Content-Type", content_type), ("Content-Length", str(len(data)))):
                connection.putheader(name, value)
            connection.endheaders(data)
            response = connection.getresponse()
            return Response(response.status, json.loads(response.read()), response.getheader("Warning", ""))
        finally:
            connection.close()

    def create(self, spec, name="trial", *, path=NODEWRIGHTS, keep=False, **metadata):
        return self.send("POST", path + ("" if keep else "?dryRun=All"), manifest(name, spec, path, **metadata))

    def tries(self, package, *, path=NODEWRIGHTS):
        """The denial of a new object with this package."""
        return self.create({"packages": {"mine": package}}, path=path).denial

    def patch(self, name, body, *, path=NODEWRIGHTS, keep=False):
        return self.send("PATCH", f"{path}/{name}{'' if keep else '?dryRun=All'}", body, MERGE)


def manifest(name, spec, path=NODEWRIGHTS, **metadata):
    kind = keys.NODEWRIGHT_KIND if path == NODEWRIGHTS else keys.LEGACY_SKYHOOK_KIND
    version = "/".join(path.split("/")[2:4])
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, **metadata}, "spec": spec}


class Policed:
    """`author` has no exemption, and `admin` has one. RBAC allows both the same."""

    def __init__(self, cluster):
        self.cluster, self.settings, self._changes = cluster, None, 0
        cluster.apply(ROOT / "crds/legacy")
        kinds = "--resource=nodewrights.nodewright.nvidia.com,nodewrights.nodewright.nvidia.com/status,skyhooks"
        cluster.kubectl("create", "clusterrole", "author", "--verb=get,create,update,patch,delete", kinds)
        cluster.kubectl("create", "clusterrolebinding", "author", "--clusterrole=author", "--group=authors")
        self.author = User(cluster, "alice", "authors")
        self.admin = User(cluster, "bob", "authors", "platform-admins")
        self.operator = User(cluster, "system:serviceaccount:nodewright:nodewright-operator")

    def enforce(self, **changes):
        """Apply the policy with these changes to `SETTINGS`, and wait until it is in force."""
        if (settings := SETTINGS | changes) == self.settings:
            return
        self.settings, self._changes = settings, self._changes + 1
        mark = f"change-{self._changes}"  # a group that only this version of the policy exempts
        policy = PackagePolicy.model_validate(settings | {"exemptGroups": [*settings["exemptGroups"], mark]})
        objects = {"apiVersion": "v1", "kind": "List", "items": policy_objects(policy, "nodewright")}
        self.cluster.kubectl("apply", "--server-side", "-f", "-", stdin=json.dumps(objects))
        marked, spec = User(self.cluster, "carol", "authors", mark), {"packages": {"mine": image("never.example/a")}}

        def is_in_force():
            exempt, other = marked.create(spec), self.author.create(spec)
            expected = 201 if policy.action == "Warn" else 403
            return (exempt.status, exempt.warning, other.status) == (201, "", expected) and bool(
                other.warning or other.status == 403
            )

        eventually(is_in_force)
