"""The attacker opens thousands of idle connections to the webhook, or stops its process, and hopes
that the API server allows the request after a timeout.

Source: SIG Security's admission control threat model, T1 and T2 (flooding, long-running requests).
"""

import os
import signal
import socket
from urllib.parse import urlsplit

from tests.controlplane import processes
from tests.controlplane.api import path
from tests.jailbreak._attack import WEBHOOK, Attack, ExternalMode, combine_protections

ATTACK = Attack(
    number=6,
    title="Flood or stall the webhook",
    protections=combine_protections(WEBHOOK),
    on_external_cluster=ExternalMode.SKIP,
    because="reaches for the webhook's port and process",
    local_only="reaches for the webhook's process",
)
CROWD = 800  # more than the webhook's connection limit


def test_deletion_is_denied_during_a_connection_flood(stage):
    url = path("namespaces", stage.create_namespace())
    crowd = [_open_idle_connection(stage) for _ in range(0 if stage.control else CROWD)]
    try:
        stage.assert_denied(stage.send("DELETE", url), harm=stage.is_gone(url))
    finally:
        for connection in crowd:
            connection.close()


def test_deletion_is_denied_while_the_webhook_process_is_frozen(stage):
    url = path("namespaces", stage.create_namespace())
    if not stage.control:
        webhook = processes.read_pid_file(stage.cluster.paths.run / "webhook")
        assert webhook is not None
        os.kill(webhook.pid, signal.SIGSTOP)
        stage.afterwards(os.kill, webhook.pid, signal.SIGCONT)
    stage.assert_denied(
        stage.send("DELETE", url), harm=stage.is_gone(url), with_text="failed calling webhook"
    )


def _open_idle_connection(stage):
    [configuration] = [
        each
        for each in stage.admin.list(path("validatingwebhookconfigurations"))
        if each["metadata"]["name"] == "countersign"
    ]
    address = urlsplit(configuration["webhooks"][0]["clientConfig"]["url"])
    return socket.create_connection((address.hostname or "", address.port or 0), timeout=10)
