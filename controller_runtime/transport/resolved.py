"""A client configuration as plain data, which can be serialized or given to another Kubernetes client."""

from datetime import datetime
from pathlib import Path

import msgspec

from controller_runtime.transport.config import ClientConfig, Credential


class Resolved(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An API server's address and current credentials. It contains secrets, so do not log it.

    A certificate is a path if the kubeconfig names a file, and PEM text if the kubeconfig contains it.
    """

    server: str
    ca_file: str | None = None
    ca_pem: str | None = None
    insecure: bool = False
    server_name: str | None = None
    cert_file: str | None = None
    key_file: str | None = None
    cert_pem: str | None = None
    key_pem: str | None = None
    token_file: str | None = None
    authorization: str | None = None
    expires_at: datetime | None = None
    renewable: bool = False
    impersonation: tuple[tuple[str, str], ...] = ()
    proxy: str | None = None
    namespace: str | None = None

    @staticmethod
    def of(config: ClientConfig) -> "Resolved":
        """Copy the configuration, including the credential that its plugin returned."""
        issued = config.credential or Credential()
        header = f"Bearer {config.token.strip()}" if config.token else config.authorization or issued.authorization
        return Resolved(
            server=config.server,
            ca_file=_text(config.ca_file),
            ca_pem=config.ca_pem,
            insecure=config.insecure,
            server_name=config.server_name,
            cert_file=_text(config.cert_file),
            key_file=_text(config.key_file),
            cert_pem=issued.cert_pem or config.cert_pem,
            key_pem=issued.key_pem or config.key_pem,
            token_file=_text(config.token_file),
            authorization=None if config.token_file else header,
            expires_at=issued.expires_at,
            renewable=config.refresh is not None,
            impersonation=config.impersonation,
            proxy=config.proxy,
            namespace=config.namespace,
        )


def _text(path: Path | None) -> str | None:
    return str(path) if path else None
