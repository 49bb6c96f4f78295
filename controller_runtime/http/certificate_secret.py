"""Manages a server certificate in a Secret (ADM-25).

All replicas serve this certificate. Whichever replica acts first creates or renews it.

The pure function `renewed` decides what the Secret should contain. `CertificateSecret` watches the Secret, writes that
content and passes the certificate to a callback. Replicas coordinate through the API server's preconditions, not a
lease. If two replicas write at the same time, one write fails, and that replica uses the other's certificate.

A certificate is renewed after two thirds of its lifetime. It is renewed immediately if it has expired, or if it is not
yet valid because the clock was set back. When the CA is replaced, both CAs are published for an hour before a
certificate from the new CA is served.

A Secret counts as externally managed if cert-manager maintains it or if it has no CA key. Such a Secret is never
written, and its certificate is served even after it expires.
"""

from __future__ import annotations

import asyncio
import base64
import logging
import math
import random
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Final

import msgspec

from controller_runtime.backoff import Doubling
from controller_runtime.cache import Informer, ObjectMeta
from controller_runtime.clock import Clock
from controller_runtime.http.certificates import (
    AUTHORITY_LIFE,
    CERTIFICATE_LIFE,
    Authority,
    Pair,
    split_bundle,
    valid_at,
)
from controller_runtime.http.tls import CertificateError, check_pair
from controller_runtime.transport import (
    Absent,
    AlreadyExists,
    ApiError,
    Client,
    Conflict,
    PatchType,
    Resource,
    TransportError,
)

_logger = logging.getLogger(__name__)
SECRETS: Final = Resource("", "v1", "secrets", "Secret", namespaced=True)
_CERT_MANAGER: Final = "cert-manager.io/"
_LONGEST_SLEEP: Final = 3600.0
_CLOCK_SECONDS = 60.0
"""How often the wall clock is compared with the monotonic clock, and how far they may drift apart."""
_MOST_RENEWALS: Final = 5
"""The maximum number of renewals per minute.

Without a limit, replicas whose clocks differ by most of a year would replace each other's certificates endlessly.
"""
_RETRY: Final = Doubling(first=2.0, longest=30.0)
_KEEPER_SECONDS = 30.0
"""How long to wait for a deleted, externally managed Secret to be recreated. Its certificate is served meanwhile."""
_WATCH_SECONDS: Final = 1.0
"""The retry delay after another replica wrote first. The watch usually delivers that write sooner."""


class Secret(msgspec.Struct, frozen=True, gc=False):
    """The fields of a Secret that this module reads. `data` is base64."""

    metadata: ObjectMeta
    data: dict[str, str] | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Lives:
    """The lifetimes of CAs and certificates, and how long a new CA is published before it is used."""

    authority: timedelta = AUTHORITY_LIFE
    certificate: timedelta = CERTIFICATE_LIFE
    told_before_used: timedelta = timedelta(hours=1)


LIVES: Final = Lives()


@dataclass(frozen=True, slots=True)
class Held:
    """The content of the certificate Secret. `bundle` lists every CA that clients must trust, newest first.

    If `authority` is None, the Secret is managed externally, for example by cert-manager, and is never written.
    """

    authority: Authority | None
    serving: Pair
    bundle: bytes

    def next_look(self, lives: Lives = LIVES) -> datetime:
        """Return when the Secret must be checked next: when a renewal is due, or when a new CA may be used."""
        if self.authority is None:
            return self.serving.ends
        is_used = self.authority.has_issued(self.serving)
        told = self.authority.pair.made + lives.told_before_used
        return min(self.authority.pair.renewal(), self.serving.renewal() if is_used else min(told, self.serving.ends))

    def data(self) -> dict[str, str]:
        """Return the certificates and keys, base64-encoded for the `data` field of a Secret."""
        assert self.authority is not None, "an externally managed Secret is never written"
        plain = {
            "ca.crt": self.bundle,
            "ca.key": self.authority.pair.key,
            "tls.crt": self.serving.certificate,
            "tls.key": self.serving.key,
        }
        return {key: base64.b64encode(value).decode() for key, value in plain.items()}


def read(
    data: Mapping[str, str] | None, names: Sequence[str], now: datetime, *, is_foreign: bool = False
) -> Held | None:
    """Parse a Secret's data. Return None if it has no usable certificate for the DNS names in `names`.

    An expired certificate counts as usable. Its CA can then issue the replacement, so clients need not trust a new CA.

    The Secret is externally managed if `is_foreign` is true or the Secret has no CA key. The certificate then has to
    cover only `names[0]`, the name that the API server connects to.
    """
    try:
        plain = {key: base64.b64decode(value, validate=True) for key, value in (data or {}).items()}
    except ValueError:
        return None
    authorities = split_bundle(plain.get("ca.crt", b""))
    bundle = b"".join(authorities)
    serving = Pair(plain.get("tls.crt", b""), plain.get("tls.key", b""))
    if (is_foreign or "ca.key" not in plain) and serving.serves(names[:1]):
        return Held(None, serving, bundle)
    if is_foreign or not authorities or not serving.serves(names):
        return None
    authority = Authority(Pair(authorities[0], plain.get("ca.key", b"")))
    trusted = any(Authority(Pair(each, b"")).has_issued(serving) and valid_at(each, now) for each in authorities)
    if not authority.is_sound() or not trusted:
        return None
    try:
        check_pair(certificate=serving.certificate, key=serving.key)
    except CertificateError:
        return None
    return Held(authority, serving, bundle)


def renewed(held: Held | None, names: Sequence[str], now: datetime, lives: Lives = LIVES) -> Held:
    """Return the Secret's desired content, with the certificate or the CA renewed if that is due.

    `held` is the current content, or None if there is none. If nothing has to change, return `held` itself.
    """
    if held is not None and held.authority is None:
        return held
    if held is None or held.authority is None or not held.authority.pair.is_valid(now):
        authority = Authority.new(names[0], now=now, life=lives.authority)
        return Held(authority, authority.issue(names, now=now, life=lives.certificate), authority.pair.certificate)
    authority, serving = held.authority, held.serving
    if not serving.is_valid(now):
        return Held(authority, authority.issue(names, now=now, life=lives.certificate), held.bundle)
    if now >= authority.pair.renewal():
        kept = [each for each in split_bundle(held.bundle) if valid_at(each, now)]
        authority = Authority.new(names[0], now=now, life=lives.authority)
        return Held(authority, serving, b"".join([authority.pair.certificate, *kept]))
    # A certificate that becomes due while a new CA is being published has enough time left to wait for it.
    told = authority.pair.made + lives.told_before_used
    is_due = now >= serving.renewal() if authority.has_issued(serving) else now >= told or serving.ends <= told
    return Held(authority, authority.issue(names, now=now, life=lives.certificate), held.bundle) if is_due else held


class CertificateSecret:
    """Maintains a certificate for the DNS names `names` in the Secret `name`.

    The callback `use` receives the Secret's content whenever that changes. Failed writes are logged and retried
    indefinitely. `client` must not restrict writes to the leader (no `Fence`), because every replica runs this class.
    """

    def __init__(
        self,
        client: Client,
        *,
        namespace: str,
        name: str,
        names: Sequence[str],
        use: Callable[[Held], None],
        clock: Clock,
        labels: Mapping[str, str] | None = None,
        lives: Lives = LIVES,
    ) -> None:
        self.informer: Informer[Secret] = Informer(
            client, SECRETS, Secret, namespace=namespace, field_selector=f"metadata.name={name}", clock=clock
        )
        """The informer for the Secret. The caller must run it in addition to `run`."""
        self.complaint: str | None = "there is no certificate yet"
        """The reason why there is no certificate, for the readiness probe. None once a certificate is available."""
        self._client = client
        self._namespace, self._name, self._names = namespace, name, tuple(names)
        self._use = use
        self._clock = clock
        self._lives = lives
        self._labels = dict(labels or {})
        self._told: Held | None = None
        self._changed = asyncio.Event()
        self._failures = 0
        self._renewals: deque[float] = deque([-math.inf] * _MOST_RENEWALS, maxlen=_MOST_RENEWALS)
        self._gone_at: float | None = None
        self.informer.store.subscribe(lambda _change: self._changed.set())

    async def run(self) -> None:
        """Reconcile the Secret whenever it changes or a renewal is due, until cancelled."""
        await self.informer.wait_synced()
        while True:
            self._changed.clear()
            await self._sleep(await self._look())

    async def _look(self) -> float:
        """Bring the Secret up to date. Return the seconds until the next check."""
        now = self._clock.now()
        stored = self.informer.store.get(f"{self._namespace}/{self._name}")
        is_foreign = stored is not None and any(each.startswith(_CERT_MANAGER) for each in stored.metadata.annotations)
        held = None if stored is None else read(stored.data, self._names, now, is_foreign=is_foreign)
        if held is None and is_foreign:
            self._complain(
                f"Secret {self._name} is managed by cert-manager and has no certificate for {self._names[0]} yet"
            )
            return _RETRY.longest
        if stored is None and (left := self._left_to_its_keeper()) > 0:
            return left
        self._gone_at = None
        wanted = renewed(held, self._names, now, self._lives) if held or stored is None else self._mended(now)
        if held is not None and wanted is not held:
            window = min(60.0, self._lives.certificate.total_seconds())
            if (left := self._renewals[0] + window - self._clock.monotonic()) > 0:
                self._tell(held)
                return left
        try:
            if wanted is not held:
                await self._write(stored, wanted)
            self._tell(wanted)
        except CertificateError as error:
            # `read` has checked our own certificates, so this one is external. Keep serving the previous one until the
            # Secret changes.
            self._complain(f"Secret {self._name} is externally managed, and its certificate cannot be served: {error}")
            return _LONGEST_SLEEP
        except (Conflict, AlreadyExists, Absent):
            _logger.debug("another replica wrote Secret %s first", self._name)
            return _WATCH_SECONDS
        except (ApiError, TransportError) as error:
            self._failures += 1
            self._complain(f"Secret {self._namespace}/{self._name} cannot be written: {error}")
            if held is not None and held.serving.ends > now:
                self._tell(held)
            return random.uniform(0.5, 1.0) * _RETRY.after(self._failures)
        self._failures = 0
        if wanted.authority is None and wanted.serving.ends <= now:
            # The watch delivers the renewal by the external manager.
            _logger.warning(
                "the externally managed certificate in Secret %s expired at %s; renew it",
                self._name,
                wanted.serving.ends,
            )
            return _LONGEST_SLEEP
        return max(1.0, (wanted.next_look(self._lives) - now).total_seconds())

    def _left_to_its_keeper(self) -> float:
        """Return the seconds left to wait for another tool, such as cert-manager, to recreate the deleted Secret."""
        if self._told is None or self._told.authority is not None:
            return 0.0
        now = self._clock.monotonic()
        self._gone_at = now if self._gone_at is None else self._gone_at
        return self._gone_at + _KEEPER_SECONDS - now

    def _mended(self, now: datetime) -> Held:
        """Return new content for a corrupted Secret, with a certificate from the CA that clients already trust.

        A new CA is created only if the previous CA is unknown or no longer valid. To force a new CA, delete the Secret.
        """
        last = self._told.authority if self._told is not None else None
        if self._told is None or last is None or not last.pair.is_valid(now):
            return renewed(None, self._names, now, self._lives)
        return Held(last, last.issue(self._names, now=now, life=self._lives.certificate), self._told.bundle)

    async def _write(self, stored: Secret | None, wanted: Held) -> None:
        body: dict[str, Any] = {"data": wanted.data()}
        if stored is None:
            meta = {"name": self._name, "namespace": self._namespace, "labels": self._labels}
            body |= {"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls", "metadata": meta}
            answer = await self._client.create(SECRETS, body, namespace=self._namespace)
            _logger.info("created Secret %s; its certificate expires at %s", self._name, wanted.serving.ends)
        else:
            body["metadata"] = {"uid": stored.metadata.uid, "resourceVersion": self.informer.store.version_of(stored)}
            answer = await self._client.patch(SECRETS, self._name, body, PatchType.MERGE, namespace=self._namespace)
            _logger.info("renewed the certificate in Secret %s; it expires at %s", self._name, wanted.serving.ends)
            self._renewals.append(self._clock.monotonic())
        self.informer.store.observe(answer)

    def _tell(self, held: Held) -> None:
        if held != self._told:
            # Check the pair before its CA is published.
            check_pair(certificate=held.serving.certificate, key=held.serving.key)
            self._use(held)
            self._told = held
        self.complaint = None

    def _complain(self, sentence: str) -> None:
        if self._told is None:
            self.complaint = sentence
        _logger.warning("%s", sentence)

    async def _sleep(self, seconds: float) -> None:
        """Sleep for at most an hour. Wake early if the Secret changes or the wall clock jumps."""
        begun, wall = self._clock.monotonic(), self._clock.now()
        seconds = min(seconds, _LONGEST_SLEEP)
        while not self._changed.is_set() and (passed := self._clock.monotonic() - begun) < seconds:
            if abs((self._clock.now() - wall).total_seconds() - passed) > _CLOCK_SECONDS:
                return
            await self._sleep_or_change(min(seconds - passed, _CLOCK_SECONDS))

    async def _sleep_or_change(self, seconds: float) -> None:
        sleeping = asyncio.ensure_future(self._clock.sleep(seconds))
        changed = asyncio.ensure_future(self._changed.wait())
        try:
            await asyncio.wait({sleeping, changed}, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for each in (sleeping, changed):
                each.cancel()
            await asyncio.gather(sleeping, changed, return_exceptions=True)
