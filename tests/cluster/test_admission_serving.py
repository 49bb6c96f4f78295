"""Webhooks that are served: certificates made, renewed, ended and given; replicas that are down (ADM-24, ADM-25)."""

import base64
import json
import socket
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Final

import pytest
import yaml

from controller_runtime.http.certificates import Authority, Pair
from nodewright.api import keys
from tests.cluster.admission_place import PAUSED, ROOT, SECRET, SERVICE, SOUND, Place, eventually, packages

pytestmark = [pytest.mark.slow, pytest.mark.needs("kubectl")]
NAMES: Final = [f"{SERVICE}.nodewright.svc"]
BAD: Final = packages(Bad=SOUND)


@pytest.fixture
def nodewright(place: Place) -> Iterator[str]:
    """A name for a NodeWright."""
    yield "demo"
    place.delete("nodewright/demo")


@dataclass
class Asker:
    """Asks the webhooks through the API server, without a pause, for what must be refused; keeps every other answer."""

    place: Place
    asked: int = 0
    others: list[str] = field(default_factory=list)

    @contextmanager
    def asking(self) -> Iterator[None]:
        ended = threading.Event()

        def ask() -> None:
            while not ended.is_set():
                self.asked += 1
                said = self.place.put("NodeWright", "bad", BAD)[1]
                if "spec.packages[Bad]" not in said:
                    self.others.append(said)

        threads = [threading.Thread(target=ask) for _ in range(2)]
        for each in threads:
            each.start()
        try:
            yield
        finally:
            ended.set()
            for each in threads:
                each.join()


def secret(place: Place) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(place.cluster.kubectl("get", "secret", SECRET, "-n", "nodewright", "-o", "json"))
    return found


def encoded(pair: Pair, **more: bytes) -> dict[str, str]:
    plain = {"tls.crt": pair.certificate, "tls.key": pair.key, **more}
    return {name: base64.b64encode(value).decode() for name, value in plain.items()}


def served(place: Place) -> str:
    """The certificate that the operator serves, as PEM."""
    return ssl.get_server_certificate(("127.0.0.1", place.port), timeout=5)


def is_served(place: Place, pair: Pair) -> bool:
    return served(place).strip() == pair.certificate.decode().strip()


def test_a_bundle_that_is_cleared_comes_back(place: Place) -> None:
    """ADM-25"""
    patch = json.dumps([{"op": "remove", "path": "/webhooks/0/clientConfig/caBundle"}])
    place.cluster.kubectl("patch", "validatingwebhookconfiguration", "nodewright-operator", "--type=json", "-p", patch)
    eventually(lambda: "" not in place.bundles())


def test_a_secret_that_is_deleted_comes_back_and_is_served(place: Place) -> None:
    """ADM-25: a new certificate of a new authority, without a restart."""
    before = place.bundles()
    place.cluster.kubectl("delete", "secret", f"{SERVICE}-tls", "-n", "nodewright")
    eventually(lambda: place.bundles().isdisjoint(before) and len(place.bundles()) == 1)
    eventually(lambda: "spec.packages[Bad]" in place.put("NodeWright", "bad", packages(Bad=SOUND))[1])


def test_the_metrics_certificate_can_be_checked_by_its_ca(place: Place) -> None:
    """OBS-3a"""

    def is_trusted() -> bool:
        listed = json.loads(place.cluster.kubectl("get", "configmaps", "-n", "nodewright", "-o", "json"))["items"]
        found = [
            each["data"]["ca.crt"] for each in listed if each["metadata"]["name"] == "nodewright-operator-metrics-ca"
        ]
        if not found:
            return False
        context = ssl.create_default_context(cadata=found[0])
        with socket.create_connection(("127.0.0.1", place.metrics), 5) as raw:
            try:
                context.wrap_socket(raw, server_hostname="nodewright-operator-metrics.nodewright.svc").close()
            except ssl.SSLError:
                return False
        return True

    eventually(is_trusted)


def test_a_certificate_that_is_about_to_end_is_renewed_while_reviews_go_on(place: Place) -> None:
    """ADM-25: of the same authority, and not one review fails."""
    data = {name: base64.b64decode(value) for name, value in secret(place)["data"].items()}
    authority = Authority(Pair(data["ca.crt"], data["ca.key"]))
    asker = Asker(place)
    with asker.asking():
        eventually(lambda: asker.asked > 4)
        names = [*NAMES, f"{SERVICE}.nodewright.svc.cluster.local", f"{SERVICE}.nodewright", SERVICE]
        long_ago = datetime.now(UTC) - timedelta(hours=2)
        for short in (
            authority.issue(names, life=timedelta(seconds=5)),
            authority.issue(names, life=timedelta(hours=1), now=long_ago),
        ):
            patch = json.dumps({"data": encoded(short)})
            place.cluster.kubectl("patch", "secret", SECRET, "-n", "nodewright", "--type=merge", "-p", patch)
            eventually(lambda: secret(place)["data"]["tls.crt"] != encoded(short)["tls.crt"])  # noqa: B023
            asked = asker.asked
            eventually(lambda: asker.asked > asked + 4)  # noqa: B023
    assert asker.others == []
    assert base64.b64decode(secret(place)["data"]["ca.crt"]) == data["ca.crt"]


def test_what_cert_manager_keeps_is_served_and_not_written_by_us(place: Place) -> None:
    """ADM-25: the Secret and the injected bundle are another's; renewed by that one, they are
    served without a restart.
    """
    authority = Authority.new("theirs")
    first, second = authority.issue(NAMES), authority.issue(NAMES)
    ca = authority.pair.certificate
    bundle = base64.b64encode(ca + Authority.new("a former one").pair.certificate).decode()
    place.stop()
    place.cluster.kubectl("delete", "secret", SECRET, "-n", "nodewright")
    annotations = {"cert-manager.io/certificate-name": "webhook"}
    metadata = {"name": SECRET, "namespace": "nodewright", "annotations": annotations}
    made = {"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls", "metadata": metadata}
    try:
        place.apply({**made, "data": encoded(first, **{"ca.crt": ca})})
        place.install_webhooks(annotations={"cert-manager.io/inject-ca-from": "nodewright/webhook"}, bundle=bundle)
        place.start()
        asker = Asker(place)
        eventually(lambda: "spec.packages[Bad]" in place.put("NodeWright", "bad", BAD)[1])
        with asker.asking():
            assert is_served(place, first)
            place.apply({**made, "data": encoded(second, **{"ca.crt": ca})})
            eventually(lambda: is_served(place, second))
            asked = asker.asked
            eventually(lambda: asker.asked > asked + 4)
        assert asker.others == []
        assert place.bundles() == {bundle}
        assert secret(place)["data"] == encoded(second, **{"ca.crt": ca})
    finally:
        place.cluster.kubectl("delete", "secret", SECRET, "-n", "nodewright")
        place.install_webhooks()
    eventually(lambda: bundle not in place.bundles() and "" not in place.bundles())


def test_given_files_are_served_and_the_bundle_is_the_administrators(place: Place, tmp_path: Path) -> None:
    """ADM-25: no Secret is made, no bundle written; new files are served without a restart."""
    authority = Authority.new("theirs")
    first, second = authority.issue(NAMES), authority.issue(NAMES)
    bundle = base64.b64encode(authority.pair.certificate).decode()

    def write(pair: Pair) -> None:
        (tmp_path / "tls.key").write_bytes(pair.key)
        (tmp_path / "tls.crt").write_bytes(pair.certificate)

    write(first)
    place.stop()
    # There may be none: after another's the operator waits for a while before it makes its own.
    place.cluster.kubectl("delete", "secret", SECRET, "-n", "nodewright", "--ignore-not-found")
    place.install_webhooks(bundle=bundle)
    asker = Asker(place)
    try:
        files = {"WEBHOOK_CERT_FILE": str(tmp_path / "tls.crt"), "WEBHOOK_KEY_FILE": str(tmp_path / "tls.key")}
        place.start(**files)
        eventually(lambda: "spec.packages[Bad]" in place.put("NodeWright", "bad", BAD)[1])
        with asker.asking():
            write(second)
            eventually(lambda: is_served(place, second))
            asked = asker.asked
            eventually(lambda: asker.asked > asked + 4)
        assert place.bundles() == {bundle}
        assert SECRET not in place.cluster.kubectl("get", "secrets", "-n", "nodewright", "-o", "name")
    finally:
        place.stop()
        place.start()
    assert asker.others == []
    eventually(lambda: place.bundles().isdisjoint({bundle, ""}))


def test_with_every_webhook_down_pausing_finalizers_and_deletion_go_on(place: Place, nodewright: str) -> None:
    """ADM-24: an object that is older than a rule among them."""
    place.let_in("NodeWright", nodewright, packages(tuning=SOUND))
    place.stop()
    try:
        assert place.kubectl("annotate", "nodewright", nodewright, f"{keys.PAUSE}=true")[0] == 0
        assert place.kubectl("label", "nodewright", nodewright, "team=x")[0] == 0
        code, said = place.put("NodeWright", nodewright, packages(tuning={**SOUND, "version": "2.0.0"}))
        assert code != 0
        assert "failed calling webhook" in said
        place.delete(f"nodewright/{nodewright}")
        eventually(lambda: "not found" in place.kubectl("get", "nodewright", nodewright)[1])
    finally:
        place.start()
    eventually(lambda: place.put("NodeWright", nodewright, packages(tuning=SOUND), **PAUSED)[0] == 0)


def test_what_is_older_than_a_rule_can_be_paused_and_deleted(place: Place, nodewright: str) -> None:
    """ADM-24"""
    manifests = list(yaml.safe_load_all((ROOT / "deploy/operator/webhooks.yaml").read_text("utf-8")))
    for each in manifests:
        place.cluster.kubectl("delete", each["kind"].lower(), each["metadata"]["name"])
    try:
        eventually(lambda: place.put("NodeWright", nodewright, packages(Old=SOUND), **PAUSED)[0] == 0)
    finally:
        place.install_webhooks()
    eventually(lambda: "" not in place.bundles())
    eventually(
        lambda: "spec.packages[Old]" in place.put("NodeWright", nodewright, {**packages(Old=SOUND), "priority": 5})[1]
    )
    assert place.kubectl("annotate", "nodewright", nodewright, f"{keys.DISABLE}=true")[0] == 0
    assert place.kubectl("delete", "nodewright", nodewright, "--timeout=30s")[0] == 0
