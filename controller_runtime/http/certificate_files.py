"""Serves a certificate from two externally managed files, such as a mounted cert-manager Secret (trap 44).

The files are polled every ten seconds, because a mounted Secret is updated by swapping a symbolic link, which file
notifications do not report reliably. If certificate and key do not match, as during a rotation, the previous pair stays
in use.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Callable
from datetime import datetime
from pathlib import Path

from controller_runtime.clock import Clock
from controller_runtime.http.tls import CertificateError, ServerTls

_logger = logging.getLogger(__name__)
LOOK_SECONDS = 10.0


class CertificateFiles:
    """Loads a certificate file and a key file into `tls` whenever they change.

    After loading a certificate, it passes the expiry time to the callback `ends`.
    """

    def __init__(
        self,
        tls: ServerTls,
        *,
        certificate: Path,
        key: Path,
        clock: Clock,
        ends: Callable[[datetime], None] = lambda _: None,
    ) -> None:
        self.complaint: str | None = None
        """The current problem with the files, or None."""
        self._tls = tls
        self._certificate, self._key = certificate, key
        self._clock = clock
        self._ends = ends
        self.look()

    async def run(self) -> None:
        """Poll the files until cancelled."""
        while True:
            await self._clock.sleep(LOOK_SECONDS)
            self.look()

    def look(self) -> None:
        """Read the files once and load them if they changed."""
        before = self.complaint
        try:
            certificate = self._certificate.read_bytes()
            if self._tls.use(certificate=certificate, key=self._key.read_bytes()):
                _logger.info("serving the certificate in %s", self._certificate)
                self._tell_end(certificate)
            self.complaint = None
        except OSError as error:
            self.complaint = f"{error.filename} cannot be read: {error.strerror}"
        except CertificateError as error:
            self.complaint = f"{self._certificate} and {self._key}: {error}"
        if self.complaint is not None and self.complaint != before:
            _logger.error(
                "%s; %s",
                self.complaint,
                "the previous certificate stays in use"
                if self._tls.has_certificate
                else "there is no certificate to serve",
            )

    def _tell_end(self, certificate: bytes) -> None:
        from controller_runtime.http.certificates import Pair  # imported late: `cryptography` costs 16 MiB

        with contextlib.suppress(ValueError):  # OpenSSL serves what `cryptography` may be too strict to read
            self._ends(Pair(certificate, b"").ends)
