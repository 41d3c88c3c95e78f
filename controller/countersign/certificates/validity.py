"""Validates the webhook's certificate as an API server does. Pure: the time is an argument."""

import base64
import ipaddress
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.x509 import verification
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from countersign.kube.document import JsonObject, text
from countersign.kube.errors import CountersignError

SECRET: Final = "countersign-webhook-tls"  # noqa: S105  # the name of an object
_BACKDATED: Final = timedelta(days=1)  # allowed difference between two clocks
_FOR_SERVERS: Final = {ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE}


class UnusableError(CountersignError):
    """An API server would not accept this certificate."""


@dataclass(frozen=True, slots=True)
class Pair:
    """A Secret of the type kubernetes.io/tls: a certificate with its intermediates, its key, and
    the authorities to trust it by.
    """

    certificates: tuple[x509.Certificate, ...]
    key: Any = field(compare=False, repr=False)  # a private key that can sign
    authorities: tuple[x509.Certificate, ...] = field(compare=False)

    @classmethod
    def of(cls, secret: JsonObject) -> "Pair":
        """Raises UnusableError."""
        certificates, authorities = (
            parse(text(secret, "data", name), name) for name in ("tls.crt", "ca.crt")
        )
        try:
            key = serialization.load_pem_private_key(
                base64.b64decode(text(secret, "data", "tls.key")), password=None
            )
            belongs = key.public_key() == certificates[0].public_key()
        except Exception as error:  # cryptography raises many kinds
            raise UnusableError(f"tls.key: {error}") from error
        if not belongs:
            raise UnusableError("tls.key is not the key of tls.crt")
        return cls(certificates, key, authorities)

    @property
    def key_pem(self) -> bytes:
        encryption = serialization.NoEncryption()
        pem: bytes = self.key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption
        )
        return pem

    @property
    def data(self) -> dict[str, str]:
        """What `of` reads."""
        parts = {
            "tls.crt": bundle(self.certificates),
            "tls.key": self.key_pem,
            "ca.crt": bundle(self.authorities),
        }
        return {name: base64.b64encode(part).decode("ascii") for name, part in parts.items()}


def parse(encoded: str, name: str) -> tuple[x509.Certificate, ...]:
    """At least one certificate, from PEM in base64. `name` is its key in the Secret.

    Raises UnusableError.
    """
    try:
        return tuple(x509.load_pem_x509_certificates(base64.b64decode(encoded)))
    except Exception as error:  # as above
        raise UnusableError(f"{name}: {error}") from error


def bundle(certificates: Iterable[x509.Certificate]) -> bytes:
    """PEM."""
    return b"".join(each.public_bytes(serialization.Encoding.PEM) for each in certificates)


def verified(
    pair: Pair, authorities: Sequence[x509.Certificate], name: str, now: datetime
) -> Sequence[x509.Certificate]:
    """The chain from the certificate to the authority, if an API server that calls `name` would
    accept it. Raises UnusableError.
    """
    certificate, *between = pair.certificates
    builder = (
        verification.PolicyBuilder()
        .time(now)
        .extension_policies(ca_policy=_AUTHORITY, ee_policy=_CERTIFICATE)
    )
    try:
        return (
            builder.store(verification.Store(list(authorities)))
            .build_server_verifier(general_name(name))
            .verify(certificate, between)
        )
    except Exception as error:  # as above
        raise UnusableError(str(error)) from error


def issued(
    common_name: str,
    key: Any,
    by: Pair | None,
    now: datetime,
    life: timedelta,
    *extensions: x509.ExtensionType,
) -> Pair:
    """A new certificate for a new key. With `by` None it is self-signed."""
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])
    issuer, signer = (by.certificates[0].subject, by.key) if by else (subject, key)
    # With these two identifiers, a client can choose between several authorities that have the same
    # name.
    own = x509.SubjectKeyIdentifier.from_public_key(key.public_key())
    authority = x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key())
    serial = int.from_bytes(own.digest) >> 1  # 159 bits at the most
    builder = x509.CertificateBuilder(
        issuer, subject, key.public_key(), serial, now - _BACKDATED, now + life
    )
    for extension in (own, authority, *extensions):
        builder = builder.add_extension(
            extension, critical=isinstance(extension, x509.BasicConstraints)
        )
    certificate = builder.sign(signer, hashes.SHA256())
    return Pair((certificate,), key, by.certificates if by else (certificate,))


def general_name(name: str) -> x509.IPAddress | x509.DNSName:
    try:
        return x509.IPAddress(ipaddress.ip_address(name))
    except ValueError:
        return x509.DNSName(name)


def _check_usage(
    _policy: verification.Policy,
    _certificate: x509.Certificate,
    usage: x509.ExtendedKeyUsage | None,
) -> None:
    if usage is not None and not _FOR_SERVERS & set(usage):
        raise ValueError("it is not a server certificate")


# The rules of Go's crypto/x509, which API servers use. The library's defaults are stricter, since
# they are for the Web.
_AUTHORITY: Final = verification.ExtensionPolicy.permit_all().require_present(
    x509.BasicConstraints, verification.Criticality.AGNOSTIC, None
)
_CERTIFICATE: Final = (
    verification.ExtensionPolicy.permit_all()
    .require_present(x509.SubjectAlternativeName, verification.Criticality.AGNOSTIC, None)
    .may_be_present(x509.ExtendedKeyUsage, verification.Criticality.AGNOSTIC, _check_usage)
)
