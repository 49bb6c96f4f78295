"""Creates and reads a self-signed CA and the certificates that it issues (ADM-25).

Certificates and keys are in PEM format, and times are timezone-aware UTC datetimes. Import this module only when
needed, because the `cryptography` library uses 16 MiB of memory.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from typing import Final, Self

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID

AUTHORITY_LIFE: Final = timedelta(days=3650)
CERTIFICATE_LIFE: Final = timedelta(days=365)
_BACKDATED: Final = timedelta(hours=1)
"""A certificate's validity starts this long before its creation, to allow for clock skew."""
_UNREADABLE: Final = (ValueError, TypeError, UnsupportedAlgorithm, InvalidSignature)


@dataclass(frozen=True, slots=True)
class Pair:
    """A certificate and its key."""

    certificate: bytes
    key: bytes = field(repr=False)

    @property
    def begins(self) -> datetime:
        """The start of the validity period."""
        return _read(self.certificate).not_valid_before_utc

    @property
    def ends(self) -> datetime:
        """The end of the validity period."""
        return _read(self.certificate).not_valid_after_utc

    @property
    def made(self) -> datetime:
        """The time at which the certificate was created. Its validity starts before that, to allow for clock skew."""
        return self.begins + min(_BACKDATED, (self.ends - self.begins) / 2)

    def is_valid(self, now: datetime) -> bool:
        """Whether the certificate is valid at `now`.

        A certificate that was created while the clock was ahead may not be valid yet.
        """
        return self.begins <= now < self.ends

    def renewal(self) -> datetime:
        """Return when renewal is due: after two thirds of the lifetime."""
        return self.begins + (self.ends - self.begins) * 2 / 3

    def serves(self, names: Iterable[str]) -> bool:
        """Whether the key matches the certificate and the certificate covers all these DNS names."""
        try:
            certificate = _read(self.certificate)
            extension = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName)
            held = set(extension.value.get_values_for_type(x509.DNSName))
            key = serialization.load_pem_private_key(self.key, None)
        except (*_UNREADABLE, x509.ExtensionNotFound):
            return False
        return set(names) <= held and key.public_key() == certificate.public_key()


@dataclass(frozen=True, slots=True)
class Authority:
    """A CA: its certificate and key."""

    pair: Pair

    @classmethod
    def new(cls, name: str, *, now: datetime | None = None, life: timedelta = AUTHORITY_LIFE) -> Self:
        """Create a self-signed CA."""
        now = now or datetime.now(UTC)
        key = ec.generate_private_key(ec.SECP256R1())
        subject = _name(f"{name} CA {now:%Y-%m-%d}")
        builder = _builder(subject, subject, key.public_key(), now, life)
        certificate = (
            builder.add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
            .add_extension(_usage(signs=True), critical=True)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
            .sign(key, hashes.SHA256())
        )
        return cls(Pair(_pem(certificate), _key_pem(key)))

    def issue(self, names: Sequence[str], *, now: datetime | None = None, life: timedelta = CERTIFICATE_LIFE) -> Pair:
        """Issue a server certificate for these DNS names and IP addresses. The certificate never outlives the CA."""
        now = now or datetime.now(UTC)
        issuer = _read(self.pair.certificate)
        signer = serialization.load_pem_private_key(self.pair.key, None)
        if not isinstance(signer, ec.EllipticCurvePrivateKey):
            raise ValueError("the CA's key is not an elliptic curve key")  # noqa: TRY004
        key = ec.generate_private_key(ec.SECP256R1())
        life = min(life, issuer.not_valid_after_utc - now)
        certificate = (
            _builder(_name(names[0]), issuer.subject, key.public_key(), now, life)
            .add_extension(x509.SubjectAlternativeName([_alternative(name) for name in names]), critical=False)
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(_usage(signs=False), critical=True)
            .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key()), critical=False)
            .sign(signer, hashes.SHA256())
        )
        return Pair(_pem(certificate), _key_pem(key))

    def has_issued(self, pair: Pair) -> bool:
        """Whether this CA signed the certificate in `pair`."""
        try:
            _read(pair.certificate).verify_directly_issued_by(_read(self.pair.certificate))
        except _UNREADABLE:
            return False
        return True

    def is_sound(self) -> bool:
        """Whether the CA's certificate and private key can be read and match each other."""
        try:
            key = serialization.load_pem_private_key(self.pair.key, None)
            return (
                isinstance(key, ec.EllipticCurvePrivateKey)
                and key.public_key() == _read(self.pair.certificate).public_key()
            )
        except _UNREADABLE:
            return False


def split_bundle(pem: bytes) -> list[bytes]:
    """Split a bundle into PEM certificates. Return an empty list if any part is unreadable."""
    try:
        return [_pem(each) for each in x509.load_pem_x509_certificates(pem)]
    except _UNREADABLE:
        return []


def valid_at(pem: bytes, now: datetime) -> bool:
    """Whether the certificate has not expired at `now`."""
    return _read(pem).not_valid_after_utc > now


def _read(pem: bytes) -> x509.Certificate:
    return x509.load_pem_x509_certificate(pem)


def _name(common_name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, common_name[:64])])


def _alternative(name: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ip_address(name))
    except ValueError:
        return x509.DNSName(name)


def _builder(
    subject: x509.Name, issuer: x509.Name, key: ec.EllipticCurvePublicKey, now: datetime, life: timedelta
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - min(_BACKDATED, life))
        .not_valid_after(now + life)
    )


def _usage(*, signs: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not signs,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=signs,
        crl_sign=signs,
        encipher_only=False,
        decipher_only=False,
    )


def _pem(certificate: x509.Certificate) -> bytes:
    return certificate.public_bytes(serialization.Encoding.PEM)


def _key_pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
