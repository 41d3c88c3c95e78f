"""Runs one server to benchmark in its own process: `python -m tests.bench.target null|SIZE FOLDER`,
with a size from tests/bench/world.py.

It writes its port into FOLDER. The webhook writes its decision log to stdout, as in a cluster.
"""

import asyncio
import logging
import re
import socket
import ssl
import sys
from pathlib import Path
from typing import Any

import uvloop

from countersign.app.webhook_wiring import build_webhook_app
from countersign.http.server import HttpServer
from tests.bench.world import SIZES, build_services

_UID = re.compile(rb'"uid":"[^"]*"')
_REFUSED = b'{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","response":{%s,"allowed":false,"status":{"message":"WAITING"}}}'


async def deny_everything_app(scope: Any, receive: Any, send: Any) -> None:
    """The baseline: reads the request body and always denies.

    The remaining cost is that of the HTTP server, TLS and sockets.
    """
    body, more = b"", True
    while more:
        message = await receive()
        body, more = body + message.get("body", b""), message.get("more_body")
        scope["state"]["connection"].record_activity()
    uid = _UID.search(body)
    answer = _REFUSED % (uid[0] if uid else b"")
    headers = [(b"content-type", b"application/json"), (b"content-length", b"%d" % len(answer))]
    await send({"type": "http.response.start", "status": 200, "headers": headers})
    await send({"type": "http.response.body", "body": answer})


async def main(kind: str, folder: Path) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "tls.crt", folder / "tls.key")
    app = deny_everything_app if kind == "null" else build_webhook_app(build_services(SIZES[kind]))
    listening = socket.create_server(("127.0.0.1", 0))
    new = folder / f"{kind}.new"
    new.write_text(str(listening.getsockname()[1]))
    new.rename(folder / f"{kind}.port")
    await HttpServer(app, context).serve(sockets=[listening])


if __name__ == "__main__":
    logging.basicConfig(level="WARNING", stream=sys.stderr)
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        runner.run(main(sys.argv[1], Path(sys.argv[2])))
