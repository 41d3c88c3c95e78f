"""Reads the webhook's certificate from its Secret, and reloads it in the running server.

A new key pair gets its own TLS context, which serves new handshakes. Loading the pair into the
existing context would break that context if key and certificate do not match, and would keep the
old certificate if the key type has changed.
"""

import asyncio
import ctypes
import logging
import os
import ssl
from datetime import timedelta
from typing import IO, Final

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec

from countersign.certificates.validity import (
    TLS_SECRET,
    TlsKeyPair,
    UnusableCertificateError,
    encode_pem_bundle,
    issue_certificate,
    parse_certificates,
    verify_certificate_chain,
)
from countersign.kube.api import Api, ApiError, Clock, NotFoundError
from countersign.kube.document import get_list, get_string

POLL_SECONDS: Final = 10.0
# Poll often at startup, because the webhook cannot serve before it has a certificate
STARTUP_POLL_SECONDS: Final = 0.25
CA_PROPAGATION_POLLS: Final = 3
"""How many poll intervals to wait until every API server trusts a new CA.

Usually this takes milliseconds, but half a minute after a broken watch.
"""

_log: Final = logging.getLogger(__name__)


class ServingCertificate:
    """Provides the server's TLS `context`.

    It always serves the Secret's newest key pair that all API servers trust.

    Until there is such a pair, it serves an untrusted placeholder certificate, so that the kubelet
    can probe /livez and /readyz.
    """

    def __init__(
        self,
        api: Api,
        clock: Clock,
        *,
        namespace: str,
        name: str,
        period: float = POLL_SECONDS,
        client_authorities: str = "",
    ) -> None:
        """`name` is the host name with which the API server calls the webhook.

        `period` is the number of seconds between two reads of the Secret.

        `client_authorities` (PEM) are the CAs that client certificates must be issued by. A client
        may also present no certificate.
        """
        self._api = api
        self._clock = clock
        self._where = f"{namespace}/{TLS_SECRET}"
        self._path = f"/api/v1/namespaces/{namespace}/secrets/{TLS_SECRET}"
        self._name = name
        self._period = period
        self._pair: TlsKeyPair | None = None
        # The next TLS key pair to serve, and the time at which its CA appeared in the CA bundle.
        self._next: tuple[TlsKeyPair, float] | None = None
        self._fault = "it was not read yet"
        self._client_authorities = client_authorities
        temporary_certificate = issue_certificate(
            "countersign-webhook has no certificate yet",
            ec.generate_private_key(ec.SECP256R1()),
            None,
            clock.now(),
            timedelta(days=1),
        )
        self._serving = _build_tls_context(temporary_certificate, client_authorities)
        self.context = _build_base_tls_context(client_authorities)
        self.context.sni_callback = self._select_tls_context

    def _select_tls_context(
        self, connection: ssl.SSLObject | ssl.SSLSocket, _name: str | None, _context: ssl.SSLContext
    ) -> None:
        # OpenSSL also calls this SNI callback for a client that sends no server name.
        connection.context = self._serving

    def check_readiness(self) -> str:
        """Returns why the API server cannot trust the served certificate, or "" if it can."""
        if self._pair is None:
            return f"No certificate to serve yet. The Secret {self._where}: {self._fault}."
        if self._clock.now() >= self._pair.certificates[0].not_valid_after_utc:
            return f"The certificate has expired. The Secret {self._where}: {self._fault or 'it holds the same one'}."
        return ""

    def get_expiry_timestamps(self) -> dict[str, float]:
        """When the served certificate expires (Unix time), for a metric.

        Empty if there is no certificate.
        """
        return (
            {"serving": self._pair.certificates[0].not_valid_after_utc.timestamp()}
            if self._pair
            else {}
        )

    async def run(self) -> None:
        """Polls the Secret forever, and reloads the certificate when it changes."""
        while True:
            await self.reload_certificate()
            await asyncio.sleep(
                self._period if self._pair is not None else min(STARTUP_POLL_SECONDS, self._period)
            )

    async def reload_certificate(self) -> None:
        """Serve the Secret's certificate once all API servers trust it.

        An invalid one changes nothing.
        """
        try:
            pair = TlsKeyPair.from_secret(await self._api.get(self._path))
            if pair != self._pair and await self._is_trusted_by_api_servers(pair):
                self._serving = await asyncio.to_thread(
                    _build_tls_context, pair, self._client_authorities
                )
                self._pair = pair
                _log.info(
                    "serving the certificate of the Secret %s, good until %s",
                    self._where,
                    pair.certificates[0].not_valid_after_utc,
                )
            self._fault = (
                "" if pair == self._pair else "waiting until all API servers trust its authority"
            )
        except (ApiError, UnusableCertificateError) as error:
            self._next = None
            if str(error) != self._fault:
                _log.warning("not serving the certificate in the Secret %s: %s", self._where, error)
            self._fault = str(error)

    async def _is_trusted_by_api_servers(self, key_pair: TlsKeyPair) -> bool:
        """Returns whether all API servers trust the key pair.

        Each API server learns of a new CA at a different time. If the CA bundle has only one CA,
        there is nothing to wait for.

        Raises ApiError. Raises UnusableCertificateError if no API server trusts the pair.
        """
        authorities = await read_ca_bundle(self._api)
        verify_certificate_chain(
            key_pair, authorities or key_pair.authorities, self._name, self._clock.now()
        )
        moment = self._clock.monotonic()
        if self._next is None or self._next[0] != key_pair:
            self._next = (key_pair, moment)
        return not authorities[1:] or moment - self._next[1] >= CA_PROPAGATION_POLLS * self._period


def _build_tls_context(key_pair: TlsKeyPair, client_authorities: str) -> ssl.SSLContext:
    """Builds a TLS context that serves the key pair. Raises UnusableCertificateError."""
    context = _build_base_tls_context(client_authorities)
    # Python loads a certificate chain only from a file.
    with _open_file_in_memory() as file:
        file.write(key_pair.key_pem + encode_pem_bundle(key_pair.certificates))
        file.flush()
        try:
            context.load_cert_chain(f"/proc/self/fd/{file.fileno()}")
        except ssl.SSLError as error:
            raise UnusableCertificateError(str(error)) from error
    return context


def _open_file_in_memory() -> IO[bytes]:
    """The pod's file system is read-only. Raises OSError."""
    # Some builds of Python, such as conda-forge's, lack `os.memfd_create`.
    descriptor = ctypes.CDLL(None).memfd_create(b"serving-certificate", 0)
    if descriptor < 0:
        raise OSError("the kernel created no file in memory")
    return os.fdopen(descriptor, "wb")


def _build_base_tls_context(client_authorities: str) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    # Otherwise a TLS 1.2 client could renegotiate forever.
    context.options |= ssl.OP_NO_RENEGOTIATION
    if client_authorities:
        # A client certificate is optional, because the kubelet has none when it probes /livez and
        # /readyz. All other requests are checked for one.
        context.verify_mode = ssl.CERT_OPTIONAL
        context.load_verify_locations(cadata=client_authorities)
    return context


WEBHOOK_CONFIGURATION_PATH: Final = (
    "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/countersign"
)


async def read_ca_bundle(api: Api) -> tuple[x509.Certificate, ...]:
    """Returns the CA bundle of the webhook configuration, which is the same in every webhook.

    The result is empty if the bundle is missing or invalid. Raises ApiError.
    """
    try:
        webhooks = get_list(await api.get(WEBHOOK_CONFIGURATION_PATH), "webhooks")
        return (
            parse_certificates(get_string(webhooks[0], "clientConfig", "caBundle"), "caBundle")
            if webhooks
            else ()
        )
    except NotFoundError, UnusableCertificateError:
        return ()
