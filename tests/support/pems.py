"""Serving certificates for tests: a small CA, and key pairs for 127.0.0.1 with any key type."""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

_SIGNS = x509.KeyUsage(
    key_cert_sign=True,
    digital_signature=False,
    content_commitment=False,
    key_encipherment=False,
    data_encipherment=False,
    key_agreement=False,
    crl_sign=False,
    encipher_only=False,
    decipher_only=False,
)

Key = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey


def generate_ec_key() -> Key:
    return ec.generate_private_key(ec.SECP256R1())


def generate_rsa_key() -> Key:
    return rsa.generate_private_key(65537, 2048)


@dataclass(frozen=True, slots=True)
class IssuedCertificate:
    chain: bytes
    key: bytes
    authority: bytes
    serial: int


class FakeCertificateAuthority:
    """If `old` is true, the CA lacks the key identifiers and key usage that Python
    requires, as in older clusters.
    """

    def __init__(self, *, old: bool = False) -> None:
        self._key = generate_ec_key()
        self._name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "test authority")])
        self._named = (
            ()
            if old
            else (x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()),)
        )
        now = datetime.now(UTC)
        builder = (
            x509.CertificateBuilder(
                self._name, self._name, self._key.public_key(), x509.random_serial_number()
            )
            .not_valid_before(now - timedelta(days=2))
            .not_valid_after(now + timedelta(days=2))
            .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        )
        if not old:
            builder = builder.add_extension(_SIGNS, critical=True).add_extension(
                x509.SubjectKeyIdentifier.from_public_key(self._key.public_key()), critical=False
            )
        certificate = builder.sign(self._key, hashes.SHA256())
        self.pem = certificate.public_bytes(serialization.Encoding.PEM)

    def issue(
        self,
        key: Key,
        *,
        ends_in: timedelta = timedelta(days=1),
        names: tuple[str, ...] = ("webhook",),
        usage: x509.ObjectIdentifier | None = None,
    ) -> IssuedCertificate:
        now = datetime.now(UTC)
        subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name) for name in names])
        builder = (
            x509.CertificateBuilder(
                self._name, subject, key.public_key(), x509.random_serial_number()
            )
            .not_valid_before(now - timedelta(days=1))
            .not_valid_after(now + ends_in)
            .add_extension(
                x509.SubjectAlternativeName(
                    [x509.IPAddress(ip_address("127.0.0.1")), x509.DNSName("localhost")]
                ),
                critical=False,
            )
        )
        for identifier in self._named:
            builder = builder.add_extension(identifier, critical=False)
        if usage is not None:
            builder = builder.add_extension(x509.ExtendedKeyUsage([usage]), critical=False)
        certificate = builder.sign(self._key, hashes.SHA256())
        private = key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption(),
        )
        return IssuedCertificate(
            certificate.public_bytes(serialization.Encoding.PEM),
            private,
            self.pem,
            certificate.serial_number,
        )
