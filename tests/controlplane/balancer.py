"""Puts two webhook replicas behind the webhook's address, and sends each review to one of them."""

import base64
import contextlib
import random
import ssl
import threading
from collections.abc import Iterator, Sequence
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

import httpx

from tests.controlplane import chart
from tests.controlplane.api import path
from tests.controlplane.pki import Pair
from tests.controlplane.running import RunningCluster


class Replicas:
    """Two webhook processes. The second watches through `proxy`, so that its cache can stand still."""

    def __init__(self, cluster: RunningCluster, stack: contextlib.ExitStack) -> None:
        self.cluster = cluster
        self.stack = stack
        self.proxy = stack.enter_context(cluster.api_proxy())
        self.addresses = []
        self.start()

    def start(self) -> None:
        self.processes = [
            self.stack.enter_context(self.cluster.extra_webhook(**environment))
            for environment in ({}, {"COUNTERSIGN_API_SERVER": self.proxy.url})
        ]
        self.addresses[:] = [each.base for each in self.processes]

    def kill(self) -> None:
        for each in self.processes:
            each.kill()


@contextlib.contextmanager
def two_replicas(cluster: RunningCluster) -> Iterator[Replicas]:
    with contextlib.ExitStack() as stack:
        replicas = Replicas(cluster, stack)
        with serving_with(cluster, replicas.addresses):
            yield replicas


@contextlib.contextmanager
def serving_with(cluster: RunningCluster, replicas: Sequence[str]) -> Iterator[None]:
    """Replaces the installed webhook by the replicas at these addresses."""
    cluster.stop_webhook()
    try:
        with _balance(cluster, replicas):
            cluster.wait_in_force()
            yield
    finally:
        cluster.start_webhook()
        cluster.wait_in_force()


@contextlib.contextmanager
def _balance(cluster: RunningCluster, replicas: Sequence[str]) -> Iterator[None]:
    client = httpx.Client(verify=False, timeout=15, trust_env=False)

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            headers = {"Content-Type": self.headers["Content-Type"]}
            url = random.choice(replicas) + self.path
            try:
                answer = client.post(url, content=body, headers=headers)
            except httpx.TransportError:
                return  # The replica has died, so its caller gets no answer.
            self.send_response(answer.status_code)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(answer.content)))
            self.end_headers()
            self.wfile.write(answer.content)

        def log_message(self, *_: object) -> None:
            pass

    class Server(ThreadingHTTPServer):
        request_queue_size = 128  # Helm deletes all objects of a kind at once.

    secret = cluster.api.get(path("secrets", "countersign-webhook-tls", namespace=chart.NAMESPACE))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    certificate, key = (base64.b64decode(secret["data"][name]) for name in ("tls.crt", "tls.key"))
    Pair(certificate, key).load_into(tls)
    address = urlsplit(chart.get_webhook_entries(cluster.api)[0]["clientConfig"]["url"])
    with client, Server(("127.0.0.1", address.port), Handler) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield
        finally:
            server.shutdown()
            thread.join()
