"""A small certificate authority for the test cluster."""

import datetime as dt
import ipaddress
import ssl
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from tests.controlplane.files import write_atomically

LIFETIME = dt.timedelta(days=365)
# Certificates are backdated, so that a cluster accepts a new one even after a suspend or a clock
# correction.
SKEW = dt.timedelta(minutes=5)


@dataclass(frozen=True, slots=True)
class Pair:
    """A certificate and its key, in PEM format."""

    certificate: bytes
    key: bytes

    def load_into(self, context: ssl.SSLContext) -> None:
        # OpenSSL reads certificates from files only.
        with tempfile.NamedTemporaryFile() as file:
            file.write(self.certificate + self.key)
            file.flush()
            context.load_cert_chain(file.name)


class Authority:
    """Issues certificates with the CA's key. `load` reads an existing CA, either ours or a kubeadm
    cluster's.
    """

    def __init__(self, pair: Pair) -> None:
        self._name = x509.load_pem_x509_certificate(pair.certificate).subject
        self._key = serialization.load_pem_private_key(pair.key, None)

    @classmethod
    def load(cls, certificate: Path, key: Path) -> Self:
        return cls(Pair(certificate.read_bytes(), key.read_bytes()))

    @classmethod
    def load_or_make(cls, certificate: Path, key: Path) -> Self:
        if not (certificate.exists() and key.exists()):
            pair = _new_authority()
            write_atomically(key, pair.key)
            write_atomically(certificate, pair.certificate, mode=0o644)
        return cls.load(certificate, key)

    def client(self, username: str, groups: Sequence[str] = ()) -> Pair:
        """Issues a client certificate. The API server reads the username from CN, and the groups
        from O.
        """
        return self._issue(
            _build_x509_name(username, groups), [], [ExtendedKeyUsageOID.CLIENT_AUTH]
        )

    def server(self, names: Sequence[str], addresses: Sequence[str]) -> Pair:
        hosts = [
            *map(x509.DNSName, names),
            *(x509.IPAddress(ipaddress.ip_address(address)) for address in addresses),
        ]
        return self._issue(
            _build_x509_name("kube-apiserver"), hosts, [ExtendedKeyUsageOID.SERVER_AUTH]
        )

    def _issue(
        self,
        subject: x509.Name,
        hosts: Sequence[x509.GeneralName],
        usages: Sequence[x509.ObjectIdentifier],
    ) -> Pair:
        named = [x509.SubjectAlternativeName(hosts)] if hosts else []
        return _sign_certificate(
            subject,
            ec.generate_private_key(ec.SECP256R1()),
            self._name,
            self._key,
            x509.ExtendedKeyUsage(usages),
            *named,
        )


def _new_authority() -> Pair:
    """A self-signed CA."""
    key, name = (
        ec.generate_private_key(ec.SECP256R1()),
        _build_x509_name("countersign-test-cluster"),
    )
    # The CA may sign certificates and revocation lists.
    signs = x509.KeyUsage(False, False, False, False, False, True, True, False, False)
    identifier = x509.SubjectKeyIdentifier.from_public_key(key.public_key())
    return _sign_certificate(
        name, key, name, key, x509.BasicConstraints(ca=True, path_length=None), signs, identifier
    )


def _build_x509_name(common_name: str, organizations: Sequence[str] = ()) -> x509.Name:
    groups = [x509.NameAttribute(NameOID.ORGANIZATION_NAME, group) for group in organizations]
    return x509.Name([*groups, x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def _sign_certificate(subject, key, issuer, signer, *extensions):
    now = dt.datetime.now(dt.UTC)
    builder = x509.CertificateBuilder(
        issuer, subject, key.public_key(), x509.random_serial_number(), now - SKEW, now + LIFETIME
    )
    # Python rejects a server whose certificates lack this identifier.
    authority = x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key())
    for extension in (authority, *extensions):
        builder = builder.add_extension(
            extension, critical=isinstance(extension, x509.BasicConstraints)
        )
    return Pair(
        builder.sign(signer, hashes.SHA256()).public_bytes(serialization.Encoding.PEM),
        _encode_key_as_pem(key),
    )


def new_token_key() -> bytes:
    """Returns a new RSA key for signing ServiceAccount tokens, in PEM format."""
    return _encode_key_as_pem(rsa.generate_private_key(public_exponent=65537, key_size=2048))


def _encode_key_as_pem(key) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
