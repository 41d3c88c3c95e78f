"""The webhook's certificate and its authority change on a real API server, while an agent goes on
asking.
"""

import base64
import socket
import ssl
import threading
import time
from collections import deque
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
def asking(cluster):
    """An agent's dry runs are held by our answer, and the webhook is trusted by a CA bundle of two
    seconds ago. Fails at the end of the block.
    """
    stop, failures, done = threading.Event(), list[str](), [0, 0]

    def ask():
        agent = cluster.api_as("kiro")
        while not stop.wait(0.05):
            answer = agent.request("DELETE", path("namespaces", "agents"), params={"dryRun": "All"})
            done[0] += 1
            if answer.status != 403 or "DRY RUN" not in str(answer.body.get("message")):
                failures.append(f"{answer.status} {answer.body.get('message')}")

    def shake():
        bundles = deque[tuple[float, str]]()
        while not stop.wait(0.1):
            now = time.monotonic()
            bundles.append(
                (
                    now,
                    base64.b64decode(
                        chart.registered(cluster.api)[0]["clientConfig"]["caBundle"]
                    ).decode(),
                )
            )
            while len(bundles) > 1 and bundles[1][0] <= now - 2:
                bundles.popleft()
            done[1] += 1
            try:
                shown(cluster, ssl.create_default_context(cadata=bundles[0][1]))
            except OSError as error:  # ssl.SSLError among them
                failures.append(f"handshake: {error}")

    threads = [threading.Thread(target=each) for each in (ask, shake)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        went_on = [thread.is_alive() for thread in threads]
        stop.set()
        for thread in threads:
            thread.join()
    assert failures == []
    assert all(went_on), "one of them had ended before"
    assert all(done)


def url(cluster):
    return urlsplit(str(chart.registered(cluster.api)[0]["clientConfig"]["url"]))


def shown(cluster, context=None):
    """The certificate that the webhook shows now."""
    server = url(cluster)
    with (
        socket.create_connection((server.hostname, server.port or 443), timeout=5) as plain,
        (context or ssl._create_unverified_context()).wrap_socket(
            plain, server_hostname=server.hostname
        ) as connection,
    ):
        return x509.load_der_x509_certificate(connection.getpeercert(binary_form=True) or b"")


def condition(cluster):
    conditions = cluster.api.get(path("protectedenvironments", "default"))["status"]["conditions"]
    return next(each for each in conditions if each["type"] == "CertificateGood")


def test_the_operators_own_changes_while_an_agent_asks(cluster):
    """From one authority to another.

    A new certificate by the same one is simulated, with a year of changes.
    """
    with asking(cluster):
        before = shown(cluster)
        for secret in (SERVED, AUTHORITY):
            cluster.api.delete(secret)
        waiting.until(
            lambda: shown(cluster) != before, "another certificate was to be served", timeout=60
        )
        time.sleep(3)
    waiting.until(
        lambda: condition(cluster)["status"] == "True",
        "default was to say that the certificate is good",
    )
