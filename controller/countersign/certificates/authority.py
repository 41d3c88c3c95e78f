"""The operator's own certificate authority, which creates the webhook's certificate unless somebody
else does.

Only the operator can read the Secret with the authority's key. The authority is valid for ten
years, since API servers may have it in a file (docs/authorizer.md). Certificates are valid for 90
days, and renewed after 60.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID

from countersign.certificates.validity import (
    SECRET,
    Pair,
    UnusableError,
    general_name,
    issued,
    verified,
)
from countersign.kube.api import Api, NotFoundError
from countersign.kube.document import JsonObject, mapping

AUTHORITY_SECRET: Final = "countersign-webhook-ca"  # noqa: S105  # the name of an object
AUTHORITY_LIFE: Final = timedelta(days=3650)
LIFE: Final = timedelta(days=90)
_RENEWED_BEFORE: Final = timedelta(days=30)


class OwnAuthority:
    """`name`: the host name with which the API server calls the webhook."""

    def __init__(
        self, api: Api, *, namespace: str, name: str, life: timedelta = AUTHORITY_LIFE
    ) -> None:
        self._api = api
        self._secrets = f"/api/v1/namespaces/{namespace}/secrets"
        self._name = name
        self._life = life

    async def renewed(self, now: datetime, references: Sequence[JsonObject]) -> JsonObject:
        """The webhook's Secret, renewed if its certificate is missing, invalid or ends soon.

        `references` own it. Raises ApiError.
        """
        authority = await self._authority(now, references)
        secret = await self._read(SECRET)
        try:
            certificate = verified(Pair.of(secret), authority.certificates, self._name, now)[0]
            if certificate.not_valid_after_utc - now > _RENEWED_BEFORE:
                return secret
        except UnusableError:
            pass  # unusable: create a new one, as if there were none
        return await self._write(
            SECRET, secret, new_certificate(authority, self._name, now), references
        )

    async def _authority(self, now: datetime, references: Sequence[JsonObject]) -> Pair:
        secret = await self._read(AUTHORITY_SECRET)
        try:
            authority = Pair.of(secret)
            certificate = authority.certificates[0]
            if certificate.not_valid_before_utc <= now < certificate.not_valid_after_utc - LIFE:
                return authority
        except UnusableError:
            pass  # as above
        authority = new_authority(now, self._life)
        await self._write(AUTHORITY_SECRET, secret, authority, references)
        return authority

    async def _read(self, name: str) -> JsonObject:
        try:
            return await self._api.get(f"{self._secrets}/{name}")
        except NotFoundError:
            return {}

    async def _write(
        self, name: str, present: JsonObject, pair: Pair, references: Sequence[JsonObject]
    ) -> JsonObject:
        # Somebody else may have created it without ownerReferences, so uninstalling the chart would
        # not remove it.
        if present:
            metadata = {**mapping(present, "metadata"), "ownerReferences": list(references)}
            return await self._api.replace(
                f"{self._secrets}/{name}", {**present, "metadata": metadata, "data": pair.data}
            )
        metadata = {
            "name": name,
            "labels": {"app.kubernetes.io/managed-by": "countersign-operator"},
            "ownerReferences": list(references),
        }
        body = {
            "apiVersion": "v1",
            "kind": "Secret",
            "type": "kubernetes.io/tls",
            "metadata": metadata,
            "data": pair.data,
        }
        return await self._api.create(self._secrets, body)


def new_authority(now: datetime, life: timedelta = AUTHORITY_LIFE) -> Pair:
    # certificates, and lists of revoked ones.
    signs = x509.KeyUsage(False, False, False, False, False, True, True, False, False)
    return issued(
        "countersign-webhook-ca",
        _key(),
        None,
        now,
        life,
        x509.BasicConstraints(ca=True, path_length=0),
        signs,
    )


def new_certificate(authority: Pair, name: str, now: datetime) -> Pair:
    """A certificate for the server `name`, which is a DNS name or an address."""
    names, usage = (
        x509.SubjectAlternativeName([general_name(name)]),
        x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]),
    )
    return issued("countersign-webhook", _key(), authority, now, LIFE, names, usage)


def _key() -> ec.EllipticCurvePrivateKey:
    return ec.generate_private_key(ec.SECP256R1())
