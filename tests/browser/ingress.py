"""A fake Ingress for the web UI: it terminates TLS, and forwards each request to a plain HTTP
server.
"""

import base64
import hashlib
import select
import socket
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.client import parse_headers
from pathlib import Path
from socketserver import BaseRequestHandler, ThreadingTCPServer
from tempfile import TemporaryDirectory
from typing import Final

from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from tests.support.pems import FakeCertificateAuthority, generate_ec_key

_NOBODY: Final = (
    b"HTTP/1.1 502 Bad Gateway\r\nContent-Length: 7\r\nConnection: close\r\n\r\nnobody\n"
)


class Ingress(ThreadingTCPServer):
    """`ports` maps each host name to a port on loopback. Other host names get a 502."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _ProxyHandler)
        self.ports: dict[str, int] = {}
        key = generate_ec_key()
        public = key.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
        # Chromium trusts the key with this fingerprint, for every host name.
        self.fingerprint = base64.b64encode(hashlib.sha256(public).digest()).decode()
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        issued = FakeCertificateAuthority().issue(key)
        with TemporaryDirectory() as folder:
            pair = Path(folder, "pair.pem")
            pair.write_bytes(issued.key + issued.chain)
            self.tls.load_cert_chain(pair)

    @contextmanager
    def running(self) -> Iterator[None]:
        """On exit, this waits until all connections are closed, so close the browser first."""
        thread = threading.Thread(target=self.serve_forever, args=(0.05,))
        thread.start()
        try:
            yield
        finally:
            self.shutdown()
            thread.join()
            self.server_close()


class _ProxyHandler(BaseRequestHandler):
    """Each connection carries one request, so that each request gets the headers."""

    server: Ingress

    def handle(self) -> None:
        # An OSError means that the browser or the server has closed the connection.
        with (
            suppress(OSError),
            self.server.tls.wrap_socket(self.request, server_side=True) as browser,
            browser.makefile("rb") as sent,
        ):
            if not (request := sent.readline()):
                return
            headers = parse_headers(sent)
            body = sent.read(int(headers["Content-Length"] or 0))
            port = self.server.ports.get(headers["Host"])
            if port is None:
                browser.sendall(_NOBODY)
                return
            for name, value in (
                ("Connection", "close"),
                ("X-Forwarded-For", "127.0.0.1"),
                ("X-Forwarded-Proto", "https"),
            ):
                del headers[name]  # This deletes every header with that name.
                headers[name] = value
            head = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
            with socket.create_connection(("127.0.0.1", port)) as server:
                server.sendall(request + head.encode("latin-1") + b"\r\n" + body)
                # The browser sends no more data, so a readable socket means that it has closed the
                # connection.
                while browser not in select.select([server, browser], [], [])[0] and (
                    part := server.recv(1 << 16)
                ):
                    browser.sendall(part)
