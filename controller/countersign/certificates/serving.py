"""Reads the webhook's certificate from its Secret, and replaces it in the running server.

A new pair gets its own TLS context, which serves new handshakes. We do not load the pair into the
existing context: that would break it if key and certificate do not fit, and would keep the old
certificate if the type of key has changed.
"""

import asyncio
import logging
import os
import ssl
from datetime import timedelta
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec

from countersign.certificates.validity import (
    SECRET,
    Pair,
    UnusableError,
    bundle,
    issued,
    parse,
    verified,
)
from countersign.kube.api import Api, ApiError, Clock, NotFoundError
from countersign.kube.document import items, text

PERIOD: Final = 10.0
PERIOD_AT_START: Final = 0.25  # seconds; nothing works before the first certificate
PROPAGATION: Final = 3
"""How many periods to wait until every API server knows a new authority.

Usually this takes milliseconds, but half a minute after a broken watch.
"""

_log: Final = logging.getLogger(__name__)


class ServingCertificate:
    """`context`: the TLS context for the server.

    It always serves the newest pair of the Secret that all API servers trust.

    Until there is such a pair, it serves a certificate that nobody trusts, so that a kubelet can
    ask for /livez and /readyz.
    """

    def __init__(
        self,
        api: Api,
        clock: Clock,
        *,
        namespace: str,
        name: str,
        period: float = PERIOD,
        client_authorities: str = "",
    ) -> None:
        """`name`: the host name with which the API server calls the webhook.

        `period`: seconds between two reads of the Secret.

        `client_authorities` (PEM): client certificates must be from these authorities. A client may
        also show no certificate.
        """
        self._api = api
        self._clock = clock
        self._where = f"{namespace}/{SECRET}"
        self._path = f"/api/v1/namespaces/{namespace}/secrets/{SECRET}"
        self._name = name
        self._period = period
        self._pair: Pair | None = None
        # The next pair, and since when API servers accept it.
        self._next: tuple[Pair, float] | None = None
        self._fault = "it was not read yet"
        self._client_authorities = client_authorities
        stand_in = issued(
            "countersign-webhook has no certificate yet",
            ec.generate_private_key(ec.SECP256R1()),
            None,
            clock.now(),
            timedelta(days=1),
        )
        self._serving = _context(stand_in, client_authorities)
        self.context = _empty_context(client_authorities)
        self.context.sni_callback = self._choose

    def _choose(
        self, connection: ssl.SSLObject | ssl.SSLSocket, _name: str | None, _context: ssl.SSLContext
    ) -> None:
        # OpenSSL calls this for a client that sends no server name as well.
        connection.context = self._serving

    def ready(self) -> str:
        """Empty when the API server can trust the served certificate."""
        if self._pair is None:
            return f"No certificate to serve yet. The Secret {self._where}: {self._fault}."
        if self._clock.now() >= self._pair.certificates[0].not_valid_after_utc:
            return f"The certificate has expired. The Secret {self._where}: {self._fault or 'it holds the same one'}."
        return ""

    def ends(self) -> dict[str, float]:
        """When the served certificate expires (Unix time), for a metric.

        Empty if there is no certificate.
        """
        return (
            {"serving": self._pair.certificates[0].not_valid_after_utc.timestamp()}
            if self._pair
            else {}
        )

    async def run(self) -> None:
        """Follow the Secret forever."""
        while True:
            await self.refresh()
            await asyncio.sleep(
                self._period if self._pair is not None else min(PERIOD_AT_START, self._period)
            )

    async def refresh(self) -> None:
        """Serve the Secret's certificate once all API servers trust it.

        An invalid one changes nothing.
        """
        try:
            pair = Pair.of(await self._api.get(self._path))
            if pair != self._pair and await self._is_trusted(pair):
                self._serving = await asyncio.to_thread(_context, pair, self._client_authorities)
                self._pair = pair
                _log.info(
                    "serving the certificate of the Secret %s, good until %s",
                    self._where,
                    pair.certificates[0].not_valid_after_utc,
                )
            self._fault = (
                "" if pair == self._pair else "waiting until all API servers trust its authority"
            )
        except (ApiError, UnusableError) as error:
            self._next = None
            if str(error) != self._fault:
                _log.warning("not serving the certificate in the Secret %s: %s", self._where, error)
            self._fault = str(error)

    async def _is_trusted(self, pair: Pair) -> bool:
        """Whether all API servers accept the pair. Raises ApiError, and UnusableError if none does.

        Each API server learns of a new authority at its own time. If the configuration names only
        one, there is nothing to wait for.
        """
        authorities = await trusted(self._api)
        verified(pair, authorities or pair.authorities, self._name, self._clock.now())
        moment = self._clock.monotonic()
        if self._next is None or self._next[0] != pair:
            self._next = (pair, moment)
        return not authorities[1:] or moment - self._next[1] >= PROPAGATION * self._period


def _context(pair: Pair, client_authorities: str) -> ssl.SSLContext:
    """Python reads a chain from files only; this one is in memory, and the file system may be
    read-only. Raises UnusableError.
    """
    context = _empty_context(client_authorities)
    descriptor = os.memfd_create("serving-certificate")
    try:
        with open(descriptor, "wb", closefd=False) as file:
            file.write(pair.key_pem + bundle(pair.certificates))
        context.load_cert_chain(f"/proc/self/fd/{descriptor}")
    except ssl.SSLError as error:
        raise UnusableError(str(error)) from error
    finally:
        os.close(descriptor)
    return context


def _empty_context(client_authorities: str) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    # Otherwise a TLS 1.2 client could renegotiate forever.
    context.options |= ssl.OP_NO_RENEGOTIATION
    if client_authorities:
        # A client certificate is optional, since the kubelet has none when it asks for /livez and
        # /readyz. Each other request checks for one.
        context.verify_mode = ssl.CERT_OPTIONAL
        context.load_verify_locations(cadata=client_authorities)
    return context


CONFIGURATION: Final = (
    "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/countersign"
)


async def trusted(api: Api) -> tuple[x509.Certificate, ...]:
    """The CA bundle of the webhook configuration, the same in every entry; empty if there is no
    readable one. Raises ApiError.
    """
    try:
        webhooks = items(await api.get(CONFIGURATION), "webhooks")
        return parse(text(webhooks[0], "clientConfig", "caBundle"), "caBundle") if webhooks else ()
    except (NotFoundError, UnusableError):
        return ()
