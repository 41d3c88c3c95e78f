"""Rotates the CA bundle, so that API servers trust a certificate before the webhook serves it.

The operator, cert-manager or the platform team writes the certificate to one Secret. Then:

1. The operator adds the new certificate's CA to the CA bundle of the webhook configuration.
2. Each replica sees it there and serves the new certificate half a minute later
   (certificates/serving.py).
3. The operator removes the previous CA after ten minutes. A replica that still serves the old
   certificate has not reached the API server since then, so it is not ready.

An invalid certificate in the Secret changes nothing.
"""

import logging
from datetime import datetime, timedelta
from typing import Final

from cryptography import x509

from countersign.api.types import ProtectedEnvironment
from countersign.certificates.authority import SelfSignedAuthority
from countersign.certificates.serving import read_ca_bundle
from countersign.certificates.validity import (
    TLS_SECRET,
    TlsKeyPair,
    UnusableCertificateError,
    encode_pem_bundle,
    verify_certificate_chain,
)
from countersign.kube.api import Api, ApiError, Clock
from countersign.kube.owner import ChartRole
from countersign.kube.times import format_day
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import Condition

PREVIOUS_CA_OVERLAP: Final = timedelta(minutes=10)

# Limits the size of the webhook configuration if somebody keeps changing the CA.
_MAX_PREVIOUS_CAS: Final = 8
# How often a good certificate is checked. Twice this and PREVIOUS_CA_OVERLAP must fit into the
# twelve minutes in which the manual promises to replace a leaked CA.
_RECHECK_INTERVAL: Final = timedelta(seconds=30)

_log = logging.getLogger(__name__)


class CertificateRotator:
    """Maintains the webhook's certificate and the CA bundle that API servers verify it with.

    `name` is the host name with which the API server calls the webhook. `issuer` is the built-in
    CA, or None if an external issuer writes the Secret.
    """

    def __init__(
        self,
        api: Api,
        clock: Clock,
        owner: ChartRole,
        issuer: SelfSignedAuthority | None,
        metrics: OperatorMetrics,
        *,
        namespace: str,
        name: str,
    ) -> None:
        self._api = api
        self._clock = clock
        self._owner = owner
        self._issuer = issuer
        self._metrics = metrics
        self._secret_name = f"{namespace}/{TLS_SECRET}"
        self._path = f"/api/v1/namespaces/{namespace}/secrets/{TLS_SECRET}"
        self._name = name
        self._authority: x509.Certificate | None = None
        self._since = 0.0
        self._bundle = b""
        self._good_at: datetime | None = None
        self._condition = Condition(
            "CertificateGood",
            holds=None,
            reason="NotLooked",
            message="The operator has not checked the certificate yet. If this lasts for minutes, read the operator's log.",
        )

    async def ensure_ca_bundle(self) -> bytes | None:
        """Returns the CA bundle (PEM) for the API servers.

        Returns None while Countersign is being uninstalled. Raises ApiError.
        """
        references = await self._owner.fetch_owner_references()
        if not references:
            return None
        now, moment = self._clock.now(), self._clock.monotonic()
        if self._good_at and abs(now - self._good_at) < _RECHECK_INTERVAL:  # the clock may go back
            return self._bundle
        try:
            pair = TlsKeyPair.from_secret(
                await (
                    self._issuer.ensure_certificate(now, references)
                    if self._issuer
                    else self._api.get(self._path)
                )
            )
            chain = verify_certificate_chain(pair, pair.authorities, self._name, now)
        except (ApiError, UnusableCertificateError) as error:
            if isinstance(error, ApiError) and not error.status:
                raise  # The API server did not respond, so the certificate's state is unknown
            self._set_certificate_condition(
                0,
                f"The certificate in the Secret {self._secret_name} cannot be served to clients of {self._name}: {error}",
            )
            self._authority = None
            return encode_pem_bundle(await read_ca_bundle(self._api))
        ends, authority = chain[0].not_valid_after_utc, chain[-1]
        self._set_certificate_condition(
            ends.timestamp(), f"The webhook's certificate is valid until {format_day(ends)}."
        )
        live = await read_ca_bundle(self._api)
        if authority != self._authority or authority not in live:
            self._authority, self._since = authority, moment
        former = [each for each in live if each != authority and each.not_valid_after_utc > now]
        if moment - self._since >= PREVIOUS_CA_OVERLAP.total_seconds():
            former = []
        self._bundle = encode_pem_bundle([authority, *former[:_MAX_PREVIOUS_CAS]])
        self._good_at = now
        return self._bundle

    def _set_certificate_condition(self, expires_at: float, message: str) -> None:
        """`expires_at` is a Unix time, or 0 if the Secret has no usable certificate."""
        if not expires_at and message != self._condition.message:
            _log.error("%s", message)
        self._metrics.set_certificate_expiry(expires_at)
        self._condition = Condition(
            "CertificateGood",
            holds=expires_at > 0,
            reason="Good" if expires_at else "NotUsable",
            message=message[:4000],
        )

    def get_condition(self, _default: ProtectedEnvironment) -> Condition:
        """The CertificateGood condition, for the status of the environment `default`."""
        return self._condition
