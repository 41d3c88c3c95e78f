"""A simulated cluster for testing the rotation of the webhook's certificate.

The operator's logic and the replicas, including their TLS handshakes, are real. The clock, the API
(in memory) and the API servers' trust are simulated: each API server uses the CA bundle that was in
the webhook configuration `lag` ago, and verifies with cryptography's own policy.
"""

import base64
import ssl
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from cryptography import x509
from cryptography.x509 import verification

from countersign.certificates.authority import CA_LIFETIME, SelfSignedAuthority
from countersign.certificates.serving import (
    CA_PROPAGATION_POLLS,
    POLL_SECONDS,
    WEBHOOK_CONFIGURATION_PATH,
    ServingCertificate,
)
from countersign.certificates.validity import TlsKeyPair
from countersign.kube.owner import ChartRole
from countersign.operator.certificate import PREVIOUS_CA_OVERLAP, CertificateRotator
from countersign.operator.reports import Condition
from tests.support.objects import build_environment
from tests.support.operator import ROLE
from tests.support.world import ManualClock, MemoryApi

NAMESPACE = "countersign"
NAME = "countersign-webhook.countersign.svc"
SERVED, AUTHORITY = (
    f"/api/v1/namespaces/{NAMESPACE}/secrets/countersign-webhook-{name}" for name in ("tls", "ca")
)
ROUND = timedelta(seconds=5)
LAG = timedelta(seconds=CA_PROPAGATION_POLLS * POLL_SECONDS) - ROUND
"""The longest delay before an API server sees a change."""


@dataclass
class RotationSimulation:
    """`own` says whether the operator manages the TLS Secret. `life` is the lifetime of its CA."""

    own: bool = True
    life: timedelta = CA_LIFETIME
    api: MemoryApi = field(default_factory=lambda: MemoryApi((ROLE, {"metadata": {"uid": "role"}})))
    ends: float = -1
    bundles: list[tuple[datetime, bytes]] = field(default_factory=list)
    _shown: dict[ssl.SSLContext, x509.Certificate] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.clock = ManualClock(self.api.world)
        self.restart_operator()

    def restart_operator(self) -> None:
        maker = (
            SelfSignedAuthority(self.api, namespace=NAMESPACE, name=NAME, life=self.life)
            if self.own
            else None
        )
        self.rollover = CertificateRotator(
            self.api, self.clock, ChartRole(self.api), maker, self, namespace=NAMESPACE, name=NAME
        )

    def set_certificate_expiry(self, expires_at: float) -> None:
        """Fakes the method of `OperatorMetrics` that records the certificate's expiry."""
        self.ends = expires_at

    async def reconcile_certificate(self) -> None:
        """Runs the certificate part of the operator's reconcile loop once."""
        bundle = await self.rollover.ensure_ca_bundle()
        if bundle is not None and (not self.bundles or self.bundles[-1][1] != bundle):
            self.bundles.append((self.clock.now(), bundle))
            entry = {"clientConfig": {"caBundle": base64.b64encode(bundle).decode()}}
            self.api.objects[WEBHOOK_CONFIGURATION_PATH] = {
                "metadata": {"name": "countersign"},
                "webhooks": [entry, entry],
            }

    def get_certificate_condition(self) -> Condition:
        return self.rollover.get_condition(build_environment("default"))

    def start_replica(self) -> ServingCertificate:
        return ServingCertificate(self.api, self.clock, namespace=NAMESPACE, name=NAME)

    def write_tls_secret(self, pair: TlsKeyPair) -> None:
        """Writes the TLS Secret, as cert-manager or a person would."""
        self.api.world.put(SERVED, {"data": pair.data})

    def list_trusted_authorities(self, lag: timedelta = timedelta()) -> Sequence[x509.Certificate]:
        """Returns the CAs trusted by an API server that sees every change `lag` late."""
        moment = self.clock.now() - lag
        bundle = next(
            (bundle for since, bundle in reversed(self.bundles) if since <= moment),
            self.bundles[0][1],
        )
        return x509.load_pem_x509_certificates(bundle)

    def collect_handshake_failures(self, replicas: Sequence[ServingCertificate]) -> list[str]:
        """Returns the failures of one request to each replica, from an up-to-date API server and
        from one that lags.
        """
        for replica in replicas:
            if replica._serving not in self._shown:
                self._shown[replica._serving] = fetch_served_certificate(replica.context)
        failures = []
        for lag in (timedelta(), LAG):
            builder = (
                verification.PolicyBuilder()
                .store(verification.Store(list(self.list_trusted_authorities(lag))))
                .time(self.clock.now())
            )
            for shown in {self._shown[replica._serving] for replica in replicas}:
                try:
                    builder.build_server_verifier(x509.DNSName(NAME)).verify(shown, [])
                except verification.VerificationError as error:
                    failures.append(f"{self.clock.now()}, {lag} late: {error}")
        return failures

    async def collect_failures_over_time(self, replicas: Sequence[ServingCertificate]) -> list[str]:
        """Returns the request failures while time passes: during the minute in which something
        changes, and during the minute in which the previous CA is removed.
        """
        failures = []
        for _ in range(2):
            for _ in range(12):
                await self.reconcile_certificate()
                for replica in replicas:
                    await replica.reload_certificate()
                failures += self.collect_handshake_failures(replicas)
                self.clock.forward(ROUND)
            self.clock.forward(PREVIOUS_CA_OVERLAP)
        return failures


def fetch_served_certificate(server: ssl.SSLContext) -> x509.Certificate:
    """Returns the certificate that the server presents in a real TLS handshake, without verifying
    it.
    """
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.check_hostname, client.verify_mode = False, ssl.CERT_NONE
    return x509.load_der_x509_certificate(
        perform_handshake(client, server).getpeercert(binary_form=True) or b""
    )


def perform_handshake(client: ssl.SSLContext, server: ssl.SSLContext) -> ssl.SSLObject:
    """Performs an in-memory TLS handshake, and returns the client's side of the connection. Raises
    SSLError.
    """
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    ours = client.wrap_bio(to_client, to_server, server_hostname=NAME)
    theirs = server.wrap_bio(to_server, to_client, server_side=True)
    for side in (ours, theirs, ours, theirs):
        with suppress(ssl.SSLWantReadError):
            side.do_handshake()
    return ours
