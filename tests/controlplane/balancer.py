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
from tests.controlplane.apiproxy import ApiProxy
from tests.controlplane.pki import Pair
from tests.controlplane.running import RunningCluster


@contextlib.contextmanager
def two_replicas(cluster: RunningCluster) -> Iterator[ApiProxy]:
    """Yields the proxy through which the second replica watches, so that a test can make it lag."""
    with (
        cluster.api_proxy() as proxy,
        cluster.extra_webhook() as first,
        cluster.extra_webhook(COUNTERSIGN_API_SERVER=proxy.url) as second,
        serving_with(cluster, [first.base, second.base]),
    ):
        yield proxy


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
