"""One server to be measured, in a process of its own: `python -m tests.bench.target null|SIZE
FOLDER`, with a size of tests/bench/world.py.

Writes its port into FOLDER. The webhook's service writes its decision log to stdout, as in a
cluster.
"""

from __future__ import annotations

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
from countersign.http.server import Server
from tests.bench.world import SIZES, build_services

_UID = re.compile(rb'"uid":"[^"]*"')
_REFUSED = b'{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","response":{%s,"allowed":false,"status":{"message":"WAITING"}}}'


async def null(scope: Any, receive: Any, send: Any) -> None:
    """The floor: takes the body and refuses, whatever it is.

    What is left is the server, TLS and sockets.
    """
    body, more = b"", True
    while more:
        message = await receive()
        body, more = body + message.get("body", b""), message.get("more_body")
        scope["state"]["connection"].heard()
    uid = _UID.search(body)
    answer = _REFUSED % (uid[0] if uid else b"")
    headers = [(b"content-type", b"application/json"), (b"content-length", b"%d" % len(answer))]
    await send({"type": "http.response.start", "status": 200, "headers": headers})
    await send({"type": "http.response.body", "body": answer})


async def main(kind: str, folder: Path) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "tls.crt", folder / "tls.key")
    app = null if kind == "null" else build_webhook_app(build_services(SIZES[kind]))
    listening = socket.create_server(("127.0.0.1", 0))
    new = folder / f"{kind}.new"
    new.write_text(str(listening.getsockname()[1]))
    new.rename(folder / f"{kind}.port")
    await Server(app, context).serve(sockets=[listening])


if __name__ == "__main__":
    logging.basicConfig(level="WARNING", stream=sys.stderr)
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        runner.run(main(sys.argv[1], Path(sys.argv[2])))
