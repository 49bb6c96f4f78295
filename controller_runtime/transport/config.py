"""The API server's address and credentials, and the reloading of tokens and certificates.

`ClientConfig` is immutable and can be shared between threads. Each `Client` builds its own `Credentials` and `Trust`
from the config. `kubeconfig.load_config` creates a `ClientConfig` from a kubeconfig or a pod's service account.
"""

import asyncio
import contextlib
import logging
import os
import re
import ssl
import tempfile
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any

from controller_runtime.clock import Clock
from controller_runtime.transport.errors import ConfigError
from controller_runtime.transport.proxies import is_socks

_logger = logging.getLogger(__name__)

REREAD_SECONDS = 60.0
"""The interval at which token and certificate files are reread."""
EXPIRY_LEEWAY_SECONDS = 60.0
"""A credential is renewed this long before it expires."""
_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----", re.ASCII)


@dataclass(frozen=True, slots=True)
class Credential:
    """A credential that a credential plugin returned, and its expiry time.

    The credential is either an `Authorization` header, or a client certificate and key in PEM format.
    """

    authorization: str | None = field(default=None, repr=False)
    cert_pem: str | None = field(default=None, repr=False)
    key_pem: str | None = field(default=None, repr=False)
    expires_at: datetime | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientConfig:
    """The address of an API server and the credentials for it.

    The client authenticates with the first of these fields that is set: `token_file`, `token`, `authorization`,
    `credential`. Token and certificate files are reread every 60 seconds, and the token file also after a 401.
    `refresh` is a function that runs the credential plugin again.
    """

    server: str
    """The API server's URL: `https://host:port`, optionally followed by a path prefix."""
    ca_file: Path | None = None
    """The PEM file of the CAs to trust. Without `ca_file` and `ca_pem`, the system's CAs are used."""
    ca_pem: str | None = None
    insecure: bool = False
    """Skip verification of the server's certificate."""
    server_name: str | None = None
    """The name to expect in the server's certificate, if it differs from the host name in `server`."""
    cert_file: Path | None = None
    key_file: Path | None = None
    cert_pem: str | None = None
    key_pem: str | None = field(default=None, repr=False)
    token_file: Path | None = None
    token: str | None = field(default=None, repr=False)
    authorization: str | None = field(default=None, repr=False)
    """A whole `Authorization` header, for basic authentication."""
    credential: Credential | None = None
    refresh: Callable[[], Awaitable[Credential]] | None = None
    impersonation: tuple[tuple[str, str], ...] = ()
    """The impersonation headers for every request (`as` in a kubeconfig)."""
    proxy: str | None = field(default=None, repr=False)
    """The URL of an HTTP, HTTPS or SOCKS 5 proxy."""
    namespace: str | None = None
    """The namespace of the kubeconfig context or of the pod. Callers can use it as a default; the client ignores it."""
    compression: bool = True
    """Whether large responses may be compressed."""
    request_timeout: float | None = None
    """If set, this timeout in seconds replaces the timeout of every request. `math.inf` means no timeout."""
    attended: bool = False
    """Whether `refresh` may wait for a user to sign in. That wait does not count against a request's timeout."""


class Credentials:
    """Provides the `Authorization` header for the next request (trap 40).

    If the token file is empty or missing, as during a rotation, the previous token stays in use. Whitespace around the
    token is removed.
    """

    def __init__(self, config: ClientConfig, *, clock: Clock) -> None:
        self._config = config
        self._clock = clock
        self._next_read = 0.0
        self._ends = float("inf")
        self._header: str | None = None
        self._renewing = asyncio.Lock()
        self.certificate: tuple[str, str] | None = None
        """The client certificate and key from a credential plugin."""
        if config.token_file is not None:
            self._read_file(config.token_file)
        elif config.token:
            self._header = f"Bearer {config.token.strip()}"
        elif config.authorization:
            self._header = config.authorization
        elif config.credential is not None:
            self._take(config.credential)

    @property
    def renewable(self) -> bool:
        """Whether a new credential can be obtained, by rereading the token file or rerunning the credential plugin."""
        return self._config.token_file is not None or self._config.refresh is not None

    async def authorization(self) -> str | None:
        """Return the `Authorization` header. First reread or renew the credential if that is due.

        Raises:
            ConfigError: the credential plugin failed, and its previous credential has expired.
        """
        if self._clock.monotonic() >= self._next_read and self.renewable:
            await self._renew()
        return self._header

    async def rejected(self, header: str | None) -> bool:
        """Renew the credential after a 401 response. Return whether retrying the request could succeed.

        `header` is the `Authorization` header that the server rejected.
        """
        if not self.renewable:
            return False
        async with self._renewing:
            # If several requests are rejected concurrently, only the first renews.
            if self._header == header:
                await self._renew_now()
        return True

    async def _renew(self) -> None:
        async with self._renewing:
            if self._clock.monotonic() < self._next_read:
                return
            try:
                await self._renew_now()
            except ConfigError as error:
                if self._clock.monotonic() >= self._ends:
                    raise
                _logger.warning("cannot renew the credential; using the current one until it expires: %s", error)
                self._next_read = self._clock.monotonic() + 10.0

    async def _renew_now(self) -> None:
        if self._config.token_file is not None:
            self._read_file(self._config.token_file)
        elif self._config.refresh is not None:
            self._take(await self._config.refresh())

    def _read_file(self, path: Path) -> None:
        try:
            token = path.read_text(encoding="utf-8").strip()
        except OSError as error:
            _logger.warning("cannot read the token file %s: %s; the previous token stays in use", path, error)
            token = ""
        now = self._clock.monotonic()
        if token:
            self._header = f"Bearer {token}"
            self._next_read = now + REREAD_SECONDS
        elif self._header is None:
            raise ConfigError(f"token file {path} is empty or missing, and there is no previous token to use")
        else:
            self._next_read = now + 1.0

    def _take(self, credential: Credential) -> None:
        self._header = credential.authorization
        if credential.cert_pem and credential.key_pem:
            self.certificate = (credential.cert_pem, credential.key_pem)
        if credential.expires_at is None:
            self._next_read = self._ends = float("inf")
            return
        # Convert the wall-clock expiry to monotonic time.
        now = self._clock.monotonic()
        left = (credential.expires_at - self._clock.now()).total_seconds()
        self._ends = now + left
        self._next_read = now + max(left - EXPIRY_LEEWAY_SECONDS, 10.0)


class Trust:
    """Caches the TLS context, which takes milliseconds to build, and rebuilds it when a certificate changes."""

    def __init__(self, config: ClientConfig, credentials: Credentials, *, clock: Clock) -> None:
        self._config = config
        self._credentials = credentials
        self._clock = clock
        self._next_look = 0.0
        self._made_of: object = None
        self._answered: tuple[str, str] | None = None
        self._context: ssl.SSLContext | None = None
        self._enabled = config.server.startswith("https:")

    def context(self) -> ssl.SSLContext | bool:
        """Return the TLS context for a new connection. For plain HTTP, return True, which is aiohttp's default."""
        if not self._enabled:
            return True
        now = self._clock.monotonic()
        if self._context is None or now >= self._next_look or self._credentials.certificate is not self._answered:
            self._look(now)
        assert self._context is not None
        return self._context

    def suspect(self) -> None:
        """Make the next connection reread the certificate files. Call this method after a connection has failed."""
        self._next_look = 0.0

    def _look(self, now: float) -> None:
        config = self._config
        self._next_look = now + REREAD_SECONDS
        try:
            answered = self._credentials.certificate
            made_of = _pems(config, answered)
            self._answered = answered
            if self._context is not None and made_of == self._made_of:
                return
            server_name = config.server_name if is_socks(config.proxy) else None
            context = make_tls_context(*made_of, insecure=config.insecure, server_name=server_name)
        except (OSError, ssl.SSLError, ValueError) as error:
            if self._context is None:
                raise ConfigError(f"cannot load the TLS files for {config.server}: {error}") from error
            # A rotation may be in progress: keep the old context and check again soon.
            _logger.warning(
                "cannot reload the TLS files for %s: %s; keeping the previous certificates", config.server, error
            )
            self._next_look = now + 1.0
            return
        self._made_of = made_of
        self._context = context


def check_trust(config: ClientConfig) -> None:
    """Check that the configured CA and client certificate can be loaded.

    Raises:
        ConfigError: a configured CA or certificate is unusable. There is no fallback to other CAs.
    """
    try:
        make_tls_context(*_pems(config, None), insecure=config.insecure)
    except (OSError, ssl.SSLError, ValueError) as error:
        raise ConfigError(f"cannot load the TLS files for {config.server}: {error}") from error


def _pems(config: ClientConfig, answered: tuple[str, str] | None) -> tuple[str | None, tuple[str, str] | None]:
    """Return the CA certificates, and the client certificate with its key, as PEM text.

    `answered` is a certificate and key from a credential plugin. It takes precedence over the configured ones.
    """
    authorities = _read(config.ca_file, config.ca_pem)
    if authorities is not None and not _CERTIFICATE.search(authorities):
        # An empty CA must not fall back to the system's CAs.
        where = config.ca_file or "certificate-authority-data"
        raise ValueError(f"the certificate authority ({where}) contains no certificate; provide one in PEM, or omit it")
    if answered is not None or not (config.cert_file or config.cert_pem) or not (config.key_file or config.key_pem):
        return authorities, answered
    return authorities, (_read(config.cert_file, config.cert_pem) or "", _read(config.key_file, config.key_pem) or "")


def _read(file: Path | None, text: str | None) -> str | None:
    """Return the content of `file`, or `text` if there is no file.

    Invalid UTF-8 is replaced, because comments in a PEM file may be in any encoding.
    """
    return file.read_text(encoding="utf-8", errors="replace") if file else text


def make_tls_context(
    authorities: str | None, certificate: tuple[str, str] | None, *, insecure: bool, server_name: str | None = None
) -> ssl.SSLContext:
    """Build a client TLS context from CA certificates and an optional client certificate and key, all as PEM text.

    If `server_name` is set, every connection uses it instead of the host name.

    Raises:
        ssl.SSLError, ValueError: a certificate or key is not valid PEM, or the key does not match the certificate.
    """
    context = _Context(ssl.PROTOCOL_TLS_CLIENT)
    context.server_name = server_name
    if authorities:
        context.load_verify_locations(cadata="\n".join(_CERTIFICATE.findall(authorities)))
    else:
        context.load_default_certs()
    # Like Go, trust every given certificate, whether it is a root or an intermediate.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    if insecure:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    if certificate is not None:
        _load_certificate(context, certificate)
    return context


class _Context(ssl.SSLContext):
    """A TLS context that sets the server name itself, because the SOCKS connector ignores `server_hostname`."""

    server_name: str | None = None

    def wrap_bio(  # type: ignore[override]
        self, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO, *, server_hostname: str | None = None, **options: Any
    ) -> ssl.SSLObject:
        """Start TLS on an asyncio connection, using `server_name` as the host name if it is set."""
        return super().wrap_bio(incoming, outgoing, server_hostname=self.server_name or server_hostname, **options)


def _load_certificate(context: ssl.SSLContext, certificate: tuple[str, str]) -> None:
    """Load the certificate through a private temporary file, because `ssl` reads certificates only from files."""
    handle, name = tempfile.mkstemp(prefix="client-certificate-")
    try:
        with os.fdopen(handle, "w", encoding="utf-8") as file:
            file.write("\n".join(certificate))
        context.load_cert_chain(name, password="")  # never prompt for the passphrase of an encrypted key
    finally:
        with contextlib.suppress(FileNotFoundError):
            Path(name).unlink()
