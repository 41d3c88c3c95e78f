"""A proxy that makes the API server slow and unreliable, as it is when it is overloaded.

The seed decides the fault of the first, second and each later request with the same method and
path, in whatever order the clients send them.
"""

import asyncio
import json
from collections import Counter
from enum import StrEnum
from random import Random

from tests.controlplane.apiproxy import ApiProxy
from tests.controlplane.pki import Pair


class Fault(StrEnum):
    NONE = "none"
    DELAY = "delay"
    BUSY = "429 with Retry-After"
    THROTTLED = "429"
    ERROR = "500"
    LOST = "stored, then 504"
    LATE = "504, then stored"
    SILENT = "stored, and no answer"


# In percent. A command or a reconcile pass makes many reads for each write.
_READS = {Fault.NONE: 86, Fault.DELAY: 10, Fault.BUSY: 2, Fault.THROTTLED: 1, Fault.ERROR: 1}
_WRITES = {
    Fault.NONE: 62,
    Fault.DELAY: 15,
    Fault.BUSY: 4,
    Fault.THROTTLED: 3,
    Fault.ERROR: 3,
    Fault.LOST: 8,
    Fault.LATE: 4,
    Fault.SILENT: 1,
}
_MAX_DELAY = 1.0
_MAX_SILENCE = 12.0  # longer than the operator and the webhook wait


class UnreliableProxy(ApiProxy):
    """`client` is the certificate of the one user who connects. Tokens are passed on."""

    def __init__(
        self, upstream: str, authority: bytes, pair: Pair, *, seed: str, client: Pair | None = None
    ) -> None:
        super().__init__(upstream, authority, pair)
        if client is not None:
            client.load_into(self._to_upstream)
        self._seed = seed
        self._requests: Counter[str] = Counter()
        self.is_healthy = False
        self.faults: Counter[Fault] = Counter()

    async def _exchange(
        self, head: bytes, body: asyncio.StreamReader, client: asyncio.StreamWriter | None
    ) -> None:
        assert client is not None
        method, target, _ = head.decode("latin-1").split(" ", 2)
        request = f"{method} {target.partition('?')[0]}"
        self._requests[request] += 1
        random = Random(f"{self._seed} {request} {self._requests[request]}")
        weights = _READS if method == "GET" else _WRITES
        [fault] = random.choices(list(weights), list(weights.values()))
        if self.is_healthy:
            fault = Fault.NONE
        self.faults[fault] += 1
        match fault:
            case Fault.NONE:
                await super()._exchange(head, body, client)
            case Fault.DELAY:
                await asyncio.sleep(random.uniform(0, _MAX_DELAY))
                await super()._exchange(head, body, client)
            case Fault.BUSY:
                await _answer(body, client, 429, "TooManyRequests", "Retry-After: 1\r\n")
            case Fault.THROTTLED:
                await _answer(body, client, 429, "TooManyRequests")
            case Fault.ERROR:
                await _answer(body, client, 500, "InternalError")
            case Fault.LOST:
                await super()._exchange(head, body, None)
                await _answer(body, client, 504, "Timeout")
            case Fault.LATE:
                replay = asyncio.StreamReader()
                replay.feed_data(await _answer(body, client, 504, "Timeout"))
                await asyncio.sleep(random.uniform(0, 2 * _MAX_DELAY))
                await super()._exchange(head, replay, None)
            case Fault.SILENT:
                await super()._exchange(head, body, None)
                await asyncio.sleep(_MAX_SILENCE)


async def _answer(
    body: asyncio.StreamReader,
    client: asyncio.StreamWriter,
    code: int,
    reason: str,
    headers: str = "",
) -> bytes:
    """Answers with an error, and returns what the client still sends until it disconnects."""
    status = json.dumps(
        {
            "apiVersion": "v1",
            "kind": "Status",
            "status": "Failure",
            "code": code,
            "reason": reason,
            "message": f"injected fault: {reason}",
        }
    )
    # A client that gets its answer first may not send the body.
    await asyncio.sleep(0.05)
    client.write(
        f"HTTP/1.1 {code} {reason}\r\nContent-Type: application/json\r\nConnection: close\r\n"
        f"{headers}Content-Length: {len(status)}\r\n\r\n{status}".encode()
    )
    return await body.read()
