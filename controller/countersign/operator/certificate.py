"""Makes the API servers trust a new certificate before the webhook serves it.

The operator, cert-manager or the team fills one Secret. Then:

1. The operator adds the authority of the new certificate to the CA bundle of the webhook
   configuration.
2. Each replica sees it there and serves the new certificate half a minute later
   (certificates/serving.py).
3. The operator removes the former authority after ten minutes. A replica that still serves the old
   certificate has not reached the API server since then, so it is not ready.

An invalid certificate in the Secret changes nothing.
"""

import logging
from datetime import timedelta
from typing import Final

from cryptography import x509

from countersign.api.types import ProtectedEnvironment
from countersign.certificates.authority import OwnAuthority
from countersign.certificates.serving import trusted
from countersign.certificates.validity import SECRET, Pair, UnusableError, bundle, verified
from countersign.kube.api import Api, ApiError, Clock
from countersign.kube.owner import ChartRole
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import Condition

FORMER: Final = timedelta(minutes=10)

# Limits the size of the configuration when somebody keeps changing the authority.
_MOST_FORMER: Final = 8

_log = logging.getLogger(__name__)


class Rollover:
    """The `Certificates` port.

    `name` is the webhook's name for the API server. `maker` is None if others fill the Secret.
    """

    def __init__(
        self,
        api: Api,
        clock: Clock,
        owner: ChartRole,
        maker: OwnAuthority | None,
        meter: OperatorMetrics,
        *,
        namespace: str,
        name: str,
    ) -> None:
        self._api = api
        self._clock = clock
        self._owner = owner
        self._maker = maker
        self._meter = meter
        self._where = f"{namespace}/{SECRET}"
        self._path = f"/api/v1/namespaces/{namespace}/secrets/{SECRET}"
        self._name = name
        self._authority: x509.Certificate | None = None
        self._since = 0.0
        self._condition = Condition(
            "CertificateGood",
            holds=None,
            reason="NotLooked",
            message="The operator has not checked the certificate yet.",
        )

    async def ensure(self) -> bytes | None:
        """The CA bundle (PEM) for the API servers; None while Countersign is being uninstalled.

        Raises ApiError.
        """
        references = await self._owner.references()
        if not references:
            return None
        now, moment = self._clock.now(), self._clock.monotonic()
        try:
            pair = Pair.of(
                await (
                    self._maker.renewed(now, references)
                    if self._maker
                    else self._api.get(self._path)
                )
            )
            chain = verified(pair, pair.authorities, self._name, now)
        except (ApiError, UnusableError) as error:
            if isinstance(error, ApiError) and not error.status:
                raise  # without an answer of the API server, we know nothing about the certificate
            self._tell(
                0,
                f"The certificate in the Secret {self._where} cannot be served to clients of {self._name}: {error}",
            )
            self._authority = None
            return bundle(await trusted(self._api))
        ends, authority = chain[0].not_valid_after_utc, chain[-1]
        self._tell(ends.timestamp(), f"The webhook's certificate is valid until {ends:%Y-%m-%d}.")
        live = await trusted(self._api)
        if authority != self._authority or authority not in live:
            self._authority, self._since = authority, moment
        if moment - self._since >= FORMER.total_seconds():
            return bundle([authority])
        former = [each for each in live if each != authority and each.not_valid_after_utc > now]
        return bundle([authority, *former[:_MOST_FORMER]])

    def _tell(self, ends: float, message: str) -> None:
        if not ends and message != self._condition.message:
            _log.error("%s", message)
        self._meter.certificate(ends)
        self._condition = Condition(
            "CertificateGood",
            holds=ends > 0,
            reason="Good" if ends else "NotUsable",
            message=message[:4000],
        )

    def condition(self, _default: ProtectedEnvironment) -> Condition:
        """The condition of the certificate, for the environment `default`."""
        return self._condition
