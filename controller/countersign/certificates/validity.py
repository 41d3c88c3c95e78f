"""Validates the webhook's certificate as an API server does.

The module does no I/O, and takes the time as an argument.
"""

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

from countersign.kube.document import JsonObject, get_string
from countersign.kube.errors import CountersignError

TLS_SECRET: Final = "countersign-webhook-tls"  # noqa: S105  # The name of a Secret, not a password
# Certificates are backdated by this duration, to tolerate clock skew
_CLOCK_SKEW: Final = timedelta(days=1)
_SERVER_KEY_USAGES: Final = {
    ExtendedKeyUsageOID.SERVER_AUTH,
    ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE,
}


class UnusableCertificateError(CountersignError):
    """An API server would not accept this certificate."""


@dataclass(frozen=True, slots=True)
class TlsKeyPair:
    """The content of a kubernetes.io/tls Secret.

    It has a certificate with its intermediates, its private key, and its CA certificates.
    """

    certificates: tuple[x509.Certificate, ...]
    key: Any = field(compare=False, repr=False)  # a private key that can sign
    authorities: tuple[x509.Certificate, ...] = field(compare=False)

    @classmethod
    def from_secret(cls, secret: JsonObject) -> TlsKeyPair:
        """Parses the key pair in a TLS Secret. Raises UnusableCertificateError."""
        certificates, authorities = (
            parse_certificates(get_string(secret, "data", name), name)
            for name in ("tls.crt", "ca.crt")
        )
        try:
            key = serialization.load_pem_private_key(
                base64.b64decode(get_string(secret, "data", "tls.key")), password=None
            )
            belongs = key.public_key() == certificates[0].public_key()
        except Exception as error:  # The cryptography library raises many exception types
            raise UnusableCertificateError(f"tls.key: {error}") from error
        if not belongs:
            raise UnusableCertificateError("tls.key is not the key of tls.crt")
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
        """The Secret's `data`, in the form that `from_secret` parses."""
        parts = {
            "tls.crt": encode_pem_bundle(self.certificates),
            "tls.key": self.key_pem,
            "ca.crt": encode_pem_bundle(self.authorities),
        }
        return {name: base64.b64encode(part).decode("ascii") for name, part in parts.items()}


def parse_certificates(encoded: str, name: str) -> tuple[x509.Certificate, ...]:
    """Parses one or more certificates from base64-encoded PEM.

    `name` is the field that holds them, for the error message. Raises UnusableCertificateError.
    """
    try:
        return tuple(x509.load_pem_x509_certificates(base64.b64decode(encoded)))
    except Exception as error:  # The cryptography library raises many exception types
        raise UnusableCertificateError(f"{name}: {error}") from error


def encode_pem_bundle(certificates: Iterable[x509.Certificate]) -> bytes:
    """The certificates, concatenated in PEM format."""
    return b"".join(each.public_bytes(serialization.Encoding.PEM) for each in certificates)


def verify_certificate_chain(
    key_pair: TlsKeyPair, authorities: Sequence[x509.Certificate], host: str, now: datetime
) -> Sequence[x509.Certificate]:
    """Returns the chain from the certificate to its CA.

    Raises UnusableCertificateError if an API server that calls `host` would not accept it.
    """
    certificate, *between = key_pair.certificates
    builder = (
        verification.PolicyBuilder()
        .time(now)
        .extension_policies(ca_policy=_CA_POLICY, ee_policy=_LEAF_POLICY)
    )
    try:
        return (
            builder.store(verification.Store(list(authorities)))
            .build_server_verifier(build_subject_alt_name(host))
            .verify(certificate, between)
        )
    except Exception as error:  # The cryptography library raises many exception types
        raise UnusableCertificateError(str(error)) from error


def issue_certificate(
    common_name: str,
    key: Any,
    ca: TlsKeyPair | None,
    now: datetime,
    lifetime: timedelta,
    *extensions: x509.ExtensionType,
) -> TlsKeyPair:
    """Issues a certificate for a new key. It is self-signed if `ca` is None."""
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])
    issuer, signer = (ca.certificates[0].subject, ca.key) if ca else (subject, key)
    # These two key identifiers let a client choose between several CAs that have the same name.
    own = x509.SubjectKeyIdentifier.from_public_key(key.public_key())
    authority = x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key())
    serial = int.from_bytes(own.digest) >> 1  # A serial number has at most 159 bits
    builder = x509.CertificateBuilder(
        issuer, subject, key.public_key(), serial, now - _CLOCK_SKEW, now + lifetime
    )
    for extension in (own, authority, *extensions):
        builder = builder.add_extension(
            extension, critical=isinstance(extension, x509.BasicConstraints)
        )
    certificate = builder.sign(signer, hashes.SHA256())
    return TlsKeyPair((certificate,), key, ca.certificates if ca else (certificate,))


def build_subject_alt_name(host: str) -> x509.IPAddress | x509.DNSName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def _check_server_key_usage(
    _policy: verification.Policy,
    _certificate: x509.Certificate,
    usage: x509.ExtendedKeyUsage | None,
) -> None:
    if usage is not None and not _SERVER_KEY_USAGES & set(usage):
        raise ValueError("it is not a server certificate")


# These policies follow Go's crypto/x509, which API servers use. The cryptography library's defaults
# are stricter, because they are meant for the Web PKI.
_CA_POLICY: Final = verification.ExtensionPolicy.permit_all().require_present(
    x509.BasicConstraints, verification.Criticality.AGNOSTIC, None
)
_LEAF_POLICY: Final = (
    verification.ExtensionPolicy.permit_all()
    .require_present(x509.SubjectAlternativeName, verification.Criticality.AGNOSTIC, None)
    .may_be_present(
        x509.ExtendedKeyUsage, verification.Criticality.AGNOSTIC, _check_server_key_usage
    )
)
