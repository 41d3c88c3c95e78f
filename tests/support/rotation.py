"""A cluster in which nothing happens but the webhook's certificate.

Real are the operator's logic, and the replicas' with their TLS handshakes. Simulated are the time,
the API (in memory), and the API servers' trust: each goes by the CA bundle that stood in the
webhook configuration `lag` ago, and verifies with cryptography's own policy.
"""

import base64
import ssl
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from cryptography import x509
from cryptography.x509 import verification

from countersign.certificates.authority import AUTHORITY_LIFE, OwnAuthority
from countersign.certificates.serving import CONFIGURATION, PERIOD, PROPAGATION, ServingCertificate
from countersign.certificates.validity import Pair
from countersign.kube.owner import ChartRole
from countersign.operator.certificate import FORMER, Rollover
from countersign.operator.reports import Condition
from tests.support.objects import environment
from tests.support.operator import ROLE
from tests.support.world import HandClock, MemoryApi

NAMESPACE = "countersign"
NAME = "countersign-webhook.countersign.svc"
SERVED, AUTHORITY = (
    f"/api/v1/namespaces/{NAMESPACE}/secrets/countersign-webhook-{name}" for name in ("tls", "ca")
)
ROUND = timedelta(seconds=5)
LAG = timedelta(seconds=PROPAGATION * PERIOD) - ROUND
"""How late an API server may hear of a change."""


@dataclass
class Rotation:
    """`own`: whether the operator fills the Secret. `life`: of its authority."""

    own: bool = True
    life: timedelta = AUTHORITY_LIFE
    api: MemoryApi = field(default_factory=lambda: MemoryApi((ROLE, {"metadata": {"uid": "role"}})))
    ends: float = -1
    bundles: list[tuple[datetime, bytes]] = field(default_factory=list)
    _shown: dict[ssl.SSLContext, x509.Certificate] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.clock = HandClock(self.api.world)
        self.restart_operator()

    def restart_operator(self) -> None:
        maker = (
            OwnAuthority(self.api, namespace=NAMESPACE, name=NAME, life=self.life)
            if self.own
            else None
        )
        self.rollover = Rollover(
            self.api, self.clock, ChartRole(self.api), maker, self, namespace=NAMESPACE, name=NAME
        )

    def certificate(self, ends: float) -> None:
        """As `OperatorMetrics.certificate`."""
        self.ends = ends

    async def round(self) -> None:
        """One round of the operator, as far as the certificate goes."""
        bundle = await self.rollover.ensure()
        if bundle is not None and (not self.bundles or self.bundles[-1][1] != bundle):
            self.bundles.append((self.clock.now(), bundle))
            entry = {"clientConfig": {"caBundle": base64.b64encode(bundle).decode()}}
            self.api.objects[CONFIGURATION] = {
                "metadata": {"name": "countersign"},
                "webhooks": [entry, entry],
            }

    def condition(self) -> Condition:
        return self.rollover.condition(environment("default"))

    def replica(self) -> ServingCertificate:
        return ServingCertificate(self.api, self.clock, namespace=NAMESPACE, name=NAME)

    def put(self, pair: Pair) -> None:
        """Write the Secret, as cert-manager or a person does."""
        self.api.world.put(SERVED, {"data": pair.data})

    def trusted(self, lag: timedelta = timedelta()) -> Sequence[x509.Certificate]:
        """By an API server that hears of everything `lag` later."""
        moment = self.clock.now() - lag
        bundle = next(
            (bundle for since, bundle in reversed(self.bundles) if since <= moment),
            self.bundles[0][1],
        )
        return x509.load_pem_x509_certificates(bundle)

    def failures(self, replicas: Sequence[ServingCertificate]) -> list[str]:
        """Of one request to each replica by an API server that heard of everything, and by one that
        lags.
        """
        for replica in replicas:
            if replica._serving not in self._shown:
                self._shown[replica._serving] = shaken(replica.context)
        failures = []
        for lag in (timedelta(), LAG):
            builder = (
                verification.PolicyBuilder()
                .store(verification.Store(list(self.trusted(lag))))
                .time(self.clock.now())
            )
            for shown in {self._shown[replica._serving] for replica in replicas}:
                try:
                    builder.build_server_verifier(x509.DNSName(NAME)).verify(shown, [])
                except verification.VerificationError as error:
                    failures.append(f"{self.clock.now()}, {lag} late: {error}")
        return failures

    async def passing(self, replicas: Sequence[ServingCertificate]) -> list[str]:
        """The failures of requests while time passes: a minute in which something changes, and
        another when the former authority goes.
        """
        failures = []
        for _ in range(2):
            for _ in range(12):
                await self.round()
                for replica in replicas:
                    await replica.refresh()
                failures += self.failures(replicas)
                self.clock.forward(ROUND)
            self.clock.forward(FORMER)
        return failures


def shaken(server: ssl.SSLContext) -> x509.Certificate:
    """The certificate that a real TLS handshake with a server's context brings, whoever trusts
    it.
    """
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.check_hostname, client.verify_mode = False, ssl.CERT_NONE
    return x509.load_der_x509_certificate(
        handshake(client, server).getpeercert(binary_form=True) or b""
    )


def handshake(client: ssl.SSLContext, server: ssl.SSLContext) -> ssl.SSLObject:
    """The client's side of a connection. Raises SSLError."""
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    ours = client.wrap_bio(to_client, to_server, server_hostname=NAME)
    theirs = server.wrap_bio(to_server, to_client, server_side=True)
    for side in (ours, theirs, ours, theirs):
        with suppress(ssl.SSLWantReadError):
            side.do_handshake()
    return ours
