"""Provides the TLS certificates of the webhook and metrics servers (ADM-25, OBS-3a).

A certificate is either read from files, or generated and stored in a Secret. Generating needs the `cryptography`
library, which takes 16 MiB of memory and is therefore imported only when needed.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Final

from controller_runtime.http.certificate_files import CertificateFiles
from controller_runtime.http.tls import ServerTls
from controller_runtime.manager import Manager, Stage
from controller_runtime.observability.metrics import RuntimeMetrics

if TYPE_CHECKING:
    from controller_runtime.clock import Clock
    from controller_runtime.http.certificate_secret import Held
    from controller_runtime.transport import Client

LABELS: Final = {"app.kubernetes.io/name": "nodewright-operator"}


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    """Identifies one of the operator's servers and its Service.

    The Service's name and namespace determine the certificate's DNS names and the Secret that stores the certificate.
    """

    server: str
    service: str
    namespace: str

    @property
    def secret(self) -> str:
        """The Secret's name."""
        return f"{self.service}-tls"

    @property
    def names(self) -> tuple[str, ...]:
        """All DNS names under which clients in the cluster can reach the server."""
        host = f"{self.service}.{self.namespace}"
        return (f"{host}.svc", f"{host}.svc.cluster.local", host, self.service)


def from_files(
    manager: Manager, place: Place, tls: ServerTls, files: tuple[str, str], clock: Clock, *, metrics: RuntimeMetrics
) -> Callable[[], str | None]:
    """Serve the certificate and key from files.

    Return a readiness check, which fails with the reason for as long as no certificate is loaded.
    """
    certificate, key = files

    def ends(end: datetime) -> None:
        metrics.certificate(place.server, end.timestamp())

    kept = CertificateFiles(tls, certificate=Path(certificate), key=Path(key), clock=clock, ends=ends)
    manager.add(kept, Stage.HTTP, name=f"certificate of {place.server}")
    return lambda: None if tls.has_certificate else kept.complaint


def from_secret(
    manager: Manager,
    place: Place,
    tls: ServerTls,
    client: Client,
    clock: Clock,
    *,
    metrics: RuntimeMetrics,
    publish: Callable[[bytes], None],
) -> Callable[[], str | None]:
    """Serve a generated certificate from a Secret that all replicas maintain.

    Return a readiness check, which fails with the reason for as long as no certificate is available. The CA bundle is
    published first, so that no client gets a certificate that it cannot verify.
    """
    from controller_runtime.http.certificate_secret import CertificateSecret

    def use(held: Held) -> None:
        if held.bundle:
            publish(held.bundle)
        tls.use(certificate=held.serving.certificate, key=held.serving.key)
        metrics.certificate(place.server, held.serving.ends.timestamp())

    secret = CertificateSecret(
        client, namespace=place.namespace, name=place.secret, names=place.names, use=use, clock=clock, labels=LABELS
    )
    manager.add(secret.informer, Stage.HTTP, name=f"watch of the {place.server} certificate")
    manager.add(secret, Stage.HTTP, name=f"certificate of {place.server}")
    return lambda: secret.complaint
