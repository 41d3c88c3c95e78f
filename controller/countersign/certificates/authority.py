"""The operator's built-in certificate authority (CA).

It issues the webhook's certificate unless an external issuer does.

Only the operator can read the Secret with the CA's key. The CA is valid for ten years, because API
servers may have it in a file (docs/security/authorizer.md). Certificates are valid for 90 days, and
renewed after 60.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID

from countersign.certificates.validity import (
    TLS_SECRET,
    TlsKeyPair,
    UnusableCertificateError,
    build_subject_alt_name,
    issue_certificate,
    verify_certificate_chain,
)
from countersign.kube.api import Api, NotFoundError
from countersign.kube.document import JsonObject, get_mapping

AUTHORITY_SECRET: Final = "countersign-webhook-ca"  # noqa: S105  # The name of a Secret, not a password
CA_LIFETIME: Final = timedelta(days=3650)
CERTIFICATE_LIFETIME: Final = timedelta(days=90)
_RENEW_BEFORE: Final = timedelta(days=30)


class SelfSignedAuthority:
    """Issues the webhook's certificate from a CA of our own.

    `name` is the host name with which the API server calls the webhook.
    """

    def __init__(
        self, api: Api, *, namespace: str, name: str, life: timedelta = CA_LIFETIME
    ) -> None:
        self._api = api
        self._secrets = f"/api/v1/namespaces/{namespace}/secrets"
        self._name = name
        self._life = life

    async def ensure_certificate(
        self, now: datetime, owner_references: Sequence[JsonObject]
    ) -> JsonObject:
        """Returns the webhook's Secret.

        It first renews the certificate if that is missing, invalid or about to expire. Raises
        ApiError.
        """
        authority = await self._ensure_ca(now, owner_references)
        secret = await self._read_secret(TLS_SECRET)
        try:
            certificate = verify_certificate_chain(
                TlsKeyPair.from_secret(secret), authority.certificates, self._name, now
            )[0]
            if certificate.not_valid_after_utc - now > _RENEW_BEFORE:
                return secret
        except UnusableCertificateError:
            pass  # The certificate is invalid: issue a new one, as if there were none
        return await self._write_secret(
            TLS_SECRET,
            secret,
            issue_server_certificate(authority, self._name, now),
            owner_references,
        )

    async def _ensure_ca(self, now: datetime, owner_references: Sequence[JsonObject]) -> TlsKeyPair:
        """Returns the CA. It is replaced if it is invalid, or expires before a new certificate."""
        secret = await self._read_secret(AUTHORITY_SECRET)
        try:
            authority = TlsKeyPair.from_secret(secret)
            certificate = authority.certificates[0]
            if (
                certificate.not_valid_before_utc
                <= now
                < certificate.not_valid_after_utc - CERTIFICATE_LIFETIME
            ):
                return authority
        except UnusableCertificateError:
            pass  # The CA is invalid: create a new one, as if there were none
        authority = generate_ca(now, self._life)
        await self._write_secret(AUTHORITY_SECRET, secret, authority, owner_references)
        return authority

    async def _read_secret(self, name: str) -> JsonObject:
        try:
            return await self._api.get(f"{self._secrets}/{name}")
        except NotFoundError:
            return {}

    async def _write_secret(
        self,
        name: str,
        existing: JsonObject,
        key_pair: TlsKeyPair,
        owner_references: Sequence[JsonObject],
    ) -> JsonObject:
        # Set the ownerReferences on an existing Secret too: somebody else may have created it
        # without them, and uninstalling the chart would then not remove it.
        if existing:
            metadata = {
                **get_mapping(existing, "metadata"),
                "ownerReferences": list(owner_references),
            }
            return await self._api.replace(
                f"{self._secrets}/{name}", {**existing, "metadata": metadata, "data": key_pair.data}
            )
        metadata = {
            "name": name,
            "labels": {"app.kubernetes.io/managed-by": "countersign-operator"},
            "ownerReferences": list(owner_references),
        }
        body = {
            "apiVersion": "v1",
            "kind": "Secret",
            "type": "kubernetes.io/tls",
            "metadata": metadata,
            "data": key_pair.data,
        }
        return await self._api.create(self._secrets, body)


def generate_ca(now: datetime, lifetime: timedelta = CA_LIFETIME) -> TlsKeyPair:
    # The two True arguments let the CA key sign certificates and certificate revocation lists.
    signs = x509.KeyUsage(False, False, False, False, False, True, True, False, False)
    return issue_certificate(
        "countersign-webhook-ca",
        _generate_private_key(),
        None,
        now,
        lifetime,
        x509.BasicConstraints(ca=True, path_length=0),
        signs,
    )


def issue_server_certificate(authority: TlsKeyPair, server_name: str, now: datetime) -> TlsKeyPair:
    """A certificate for the server `server_name`, which is a DNS name or an IP address."""
    names, usage = (
        x509.SubjectAlternativeName([build_subject_alt_name(server_name)]),
        x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]),
    )
    return issue_certificate(
        "countersign-webhook",
        _generate_private_key(),
        authority,
        now,
        CERTIFICATE_LIFETIME,
        names,
        usage,
    )


def _generate_private_key() -> ec.EllipticCurvePrivateKey:
    return ec.generate_private_key(ec.SECP256R1())
