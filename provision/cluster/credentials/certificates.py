"""Create X.509 certificates for certificate authorities, servers, clients and peers.

Requirements of Docker:
https://docs.docker.com/engine/security/protect-access/
"""

import ipaddress
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

# Only the controller has the authorities' keys, so nodes cannot renew their certificates. These
# therefore outlast a machine, and rotating the authority revokes them.
AUTHORITY_DAYS = 7300
LEAF_DAYS = 3650

RENEW_BEFORE = 30.0
"""Certificates that expire in fewer days than this are replaced."""

Write = Callable[[Path, str], None]
"""Writes a file atomically. Only its owner can read it."""

# Certificates are backdated, because the clocks of machines differ.
_CLOCK_SKEW_MARGIN = timedelta(hours=1)


@dataclass(frozen=True, slots=True, repr=False)
class Pair:
    """A certificate and its private key in PEM. It has no repr, because the key is a secret.

    Parameters:
        certificate: one or several certificates. The first belongs to the key.
    """

    certificate: str
    key: str

    @property
    def expires(self) -> datetime:
        return _load(self.certificate).not_valid_after_utc

    def days_left(self, now: datetime | None = None) -> float:
        """Return the number of days until the certificate expires, negative if it has expired."""
        return (self.expires - (now or datetime.now(UTC))) / timedelta(days=1)

    @property
    def names(self) -> frozenset[str]:
        """Return the host names and addresses in the certificate."""
        try:
            extension = _load(self.certificate).extensions.get_extension_for_class(
                x509.SubjectAlternativeName
            )
        except x509.ExtensionNotFound:
            return frozenset()
        names = extension.value.get_values_for_type(x509.DNSName)
        addresses = extension.value.get_values_for_type(x509.IPAddress)
        return frozenset([*names, *map(str, addresses)])

    def issued_by(self, authority: Pair) -> bool:
        """Return whether an authority signed the certificate."""
        try:
            _load(self.certificate).verify_directly_issued_by(_load(authority.certificate))
        except ValueError, TypeError, InvalidSignature:
            return False
        return True


def is_current(paths: tuple[Path, Path], authority: Pair, names: Iterable[str] = ()) -> bool:
    """Return whether a stored certificate can stay. A server's has to have exactly these names."""
    pair, wanted = read(paths), set(names)
    if pair is None or (wanted and pair.names != wanted):
        return False
    return pair.days_left() >= RENEW_BEFORE and pair.issued_by(authority)


def read(paths: tuple[Path, Path]) -> Pair | None:
    """Return a certificate and its key, or None if one of them is missing."""
    try:
        return Pair(*(path.read_text(encoding="ascii") for path in paths))
    except FileNotFoundError:
        return None


def new_authority(name: str) -> Pair:
    """Create a certificate authority.

    Parameters:
        name: a human-readable name for the certificate's subject.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    subject = _name(f"{name} certificate authority")
    certificate = (
        _builder(subject, subject, key.public_key(), AUTHORITY_DAYS)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_usage(signs=True), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .sign(key, hashes.SHA256())
    )
    return _pair(certificate, key)


def new_server(authority: Pair, names: Iterable[str]) -> Pair:
    """Issue a certificate for a server.

    Parameters:
        names: the host names and IP addresses of the server. The first is the subject.
    """
    return _server(authority, names, [ExtendedKeyUsageOID.SERVER_AUTH])


def new_peer(authority: Pair, names: Iterable[str]) -> Pair:
    """Issue a certificate for a server that is also a client of other servers."""
    usages = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
    return _server(authority, names, usages)


def new_client(authority: Pair, name: str, days: int | None = None) -> Pair:
    """Issue a certificate for a client. ``days`` can shorten its lifetime."""
    return _leaf(authority, name, [ExtendedKeyUsageOID.CLIENT_AUTH], None, days)


def _server(
    authority: Pair, names: Iterable[str], purposes: Sequence[x509.ObjectIdentifier]
) -> Pair:
    unique_names = list(dict.fromkeys(names))
    alternatives = x509.SubjectAlternativeName([_general_name(name) for name in unique_names])
    return _leaf(authority, unique_names[0], purposes, alternatives)


def _leaf(
    authority: Pair,
    subject: str,
    purposes: Sequence[x509.ObjectIdentifier],
    alternatives: x509.SubjectAlternativeName | None,
    days: int | None = None,
) -> Pair:
    issuer = _load(authority.certificate)
    signer = serialization.load_pem_private_key(authority.key.encode(), password=None)
    assert isinstance(signer, ec.EllipticCurvePrivateKey)
    key = ec.generate_private_key(ec.SECP256R1())
    builder = (
        _builder(
            _name(subject), issuer.subject, key.public_key(), min(days or LEAF_DAYS, LEAF_DAYS)
        )
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_usage(signs=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage(purposes), critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key()), critical=False
        )
    )
    if alternatives is not None:
        builder = builder.add_extension(alternatives, critical=False)
    return _pair(builder.sign(signer, hashes.SHA256()), key)


def _builder(
    subject: x509.Name, issuer: x509.Name, key: ec.EllipticCurvePublicKey, days: int
) -> x509.CertificateBuilder:
    now = datetime.now(UTC)
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - _CLOCK_SKEW_MARGIN)
        .not_valid_after(now + timedelta(days=days))
    )


def _usage(*, signs: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=True,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=signs,
        crl_sign=signs,
        encipher_only=False,
        decipher_only=False,
    )


def _name(text: str) -> x509.Name:
    # X.520 limits common names to 64 characters.
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text[:64])])


def _general_name(name: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(name))
    except ValueError:
        return x509.DNSName(name)


def _load(pem: str) -> x509.Certificate:
    return x509.load_pem_x509_certificate(pem.encode())


def _pair(certificate: x509.Certificate, key: ec.EllipticCurvePrivateKey) -> Pair:
    return Pair(
        certificate.public_bytes(serialization.Encoding.PEM).decode(),
        key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption(),
        ).decode(),
    )
