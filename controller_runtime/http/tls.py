"""Server TLS with a certificate that can be replaced while serving (trap 44).

A new certificate and key are first tested in a temporary TLS context, and then loaded into the server's context. New
connections use the new certificate, and existing connections are not affected.

The module `certificates` is imported only when a certificate must be created, because the `cryptography` library uses
16 MiB of memory.
"""

from __future__ import annotations

import os
import ssl
import tempfile
from pathlib import Path


class CertificateError(ValueError):
    """A key and certificate cannot be used. The message gives the reason."""


class ServerTls:
    """The TLS context of one server. Every handshake fails until `use` has loaded a certificate."""

    def __init__(self) -> None:
        self.context = _new_context()
        self._pair: tuple[bytes, bytes] | None = None

    @property
    def has_certificate(self) -> bool:
        """Whether a certificate has been loaded, so that handshakes can succeed."""
        return self._pair is not None

    def use(self, *, certificate: bytes, key: bytes) -> bool:
        """Use this PEM certificate and key for all new connections. Return False if they are already in use.

        Raises:
            CertificateError: the pair is invalid. The previous one stays in use.
        """
        if self._pair == (certificate, key):
            return False
        check_pair(certificate=certificate, key=key)
        _load(self.context, key + b"\n" + certificate)
        self._pair = (certificate, key)
        return True


def check_pair(*, certificate: bytes, key: bytes) -> None:
    """Check a PEM certificate and key by loading them into a temporary TLS context.

    Raises:
        CertificateError: the pair cannot be served.
    """
    try:
        _load(_new_context(), key + b"\n" + certificate)
    except (ssl.SSLError, OSError, ValueError) as error:
        raise CertificateError(f"the key and the certificate do not match, or cannot be read: {error}") from error


def self_signed(common_name: str) -> ServerTls:
    """Return a `ServerTls` with a new self-issued certificate for `common_name`.

    Use it only for clients that do not verify the server's certificate.
    """
    from controller_runtime.http.certificates import Authority

    tls = ServerTls()
    pair = Authority.new(common_name).issue([common_name])
    tls.use(certificate=pair.certificate, key=pair.key)
    return tls


def self_signed_context(common_name: str) -> ssl.SSLContext:
    """Return a TLS context with a new self-issued certificate, for a server that never changes its certificate."""
    return self_signed(common_name).context


def _new_context() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.set_alpn_protocols(["http/1.1"])
    return context


def _load(context: ssl.SSLContext, pem: bytes) -> None:
    """Load a PEM key and certificate into `context`.

    The `ssl` module reads only from files, so this function writes a temporary file, in memory if the system allows.
    """
    if not hasattr(os, "memfd_create"):
        with tempfile.TemporaryDirectory() as folder:
            file = Path(folder, "tls.pem")
            file.touch(mode=0o600)
            file.write_bytes(pem)
            context.load_cert_chain(file, password=_no_password)
        return
    descriptor = os.memfd_create("tls", os.MFD_CLOEXEC)
    try:
        os.write(descriptor, pem)
        context.load_cert_chain(f"/proc/self/fd/{descriptor}", password=_no_password)
    finally:
        os.close(descriptor)


def _no_password() -> bytes:
    # OpenSSL would ask on the terminal.
    raise ValueError("the key is encrypted; provide an unencrypted key")
