"""Rotates the webhook's certificate and CA on a real API server while an agent keeps sending
requests.
"""

import base64
import socket
import ssl
import threading
from contextlib import contextmanager
from urllib.parse import urlsplit

import pytest
from cryptography import x509

from tests.controlplane import chart, waiting
from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE

pytestmark = pytest.mark.local_only(
    reason="shakes hands with the webhook, whose port is closed to us elsewhere"
)
SERVED = path("secrets", "countersign-webhook-tls", namespace=NAMESPACE)
AUTHORITY = path("secrets", "countersign-webhook-ca", namespace=NAMESPACE)


@contextmanager
def continuous_webhook_traffic(cluster):
    """Continuously checks that the webhook denies an agent's dry runs, and that its certificate
    verifies against the CA bundle. Failures are raised at the end of the block.

    Yields a function that returns the number of dry runs so far.
    """
    stop, failures, done = threading.Event(), list[str](), [0, 0]

    def send_dry_runs():
        agent = cluster.api_as("kiro")
        while not stop.wait(0.05):
            answer = agent.request("DELETE", path("namespaces", "agents"), params={"dryRun": "All"})
            done[0] += 1
            if answer.status != 403 or "DRY RUN" not in str(answer.body.get("message")):
                failures.append(f"{answer.status} {answer.body.get('message')}")

    def perform_tls_handshakes():
        while not stop.wait(0.1):
            bundle = read_ca_bundle(cluster)
            done[1] += 1
            try:
                try:
                    fetch_served_certificate(cluster, ssl.create_default_context(cadata=bundle))
                except ssl.SSLCertVerificationError:
                    if read_ca_bundle(cluster) == bundle:  # Otherwise ours was out of date.
                        raise
            except OSError as error:  # This includes ssl.SSLError.
                failures.append(f"handshake: {error}")

    threads = [threading.Thread(target=each) for each in (send_dry_runs, perform_tls_handshakes)]
    for thread in threads:
        thread.start()
    try:
        yield lambda: done[0]
    finally:
        went_on = [thread.is_alive() for thread in threads]
        stop.set()
        for thread in threads:
            thread.join()
    assert failures == []
    assert all(went_on), "one of them had ended before"
    assert all(done)


def read_ca_bundle(cluster):
    encoded = chart.get_webhook_entries(cluster.api)[0]["clientConfig"]["caBundle"]
    return base64.b64decode(encoded).decode()


def get_webhook_url(cluster):
    return urlsplit(str(chart.get_webhook_entries(cluster.api)[0]["clientConfig"]["url"]))


def fetch_served_certificate(cluster, context=None):
    """Returns the certificate that the webhook currently serves."""
    server = get_webhook_url(cluster)
    with (
        socket.create_connection((server.hostname, server.port or 443), timeout=5) as plain,
        (context or ssl._create_unverified_context()).wrap_socket(
            plain, server_hostname=server.hostname
        ) as connection,
    ):
        return x509.load_der_x509_certificate(connection.getpeercert(binary_form=True) or b"")


def get_certificate_condition(cluster):
    conditions = cluster.api.get(path("protectedenvironments", "default"))["status"]["conditions"]
    return next(each for each in conditions if each["type"] == "CertificateGood")


def test_ca_rotation_does_not_interrupt_admission_requests(cluster):
    """Rotates from one CA to another.

    A simulation of a year of rotations covers renewal under the same CA, and API servers that load
    the CA bundle late.
    """
    with continuous_webhook_traffic(cluster) as count_dry_runs:
        before = fetch_served_certificate(cluster)
        for secret in (SERVED, AUTHORITY):
            cluster.api.delete(secret)
        waiting.until(
            lambda: fetch_served_certificate(cluster) != before,
            "another certificate was to be served",
            timeout=90,  # The operator checks a good certificate only every 30 seconds.
        )
        enough = count_dry_runs() + 50
        waiting.until(lambda: count_dry_runs() >= enough, "the dry runs were to go on", timeout=60)
    waiting.until(
        lambda: get_certificate_condition(cluster)["status"] == "True",
        "default was to say that the certificate is good",
    )
