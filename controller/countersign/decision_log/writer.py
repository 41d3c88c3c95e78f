"""Writes the decision log to stdout: one JSON object per line, in a hash chain (record.py).

The write is synchronous, so the webhook answers only after the record has left the process. The
chain advances only after a complete write. A write that fails halfway leaves a torn line, which the
next record ends with a newline before its own.
"""

import errno
import os
import secrets
import select
from collections.abc import Callable, Mapping
from typing import Final

from countersign.decision_log.record import ChainHead, build_process_start_record
from countersign.kube.api import Clock

STDOUT: Final = 1
WRITE_TIMEOUT_SECONDS: Final = 1.0
"""How many seconds to wait while the decision log's output is blocked.

All decisions wait during this time. After it, the requests are denied.
"""

_CHUNK_BYTES: Final = select.PIPE_BUF  # A writable pipe accepts this many bytes without blocking


class StreamDecisionLog:
    """Implements `DecisionLog` on a file descriptor, usually a pipe.

    The constructor writes the first record of the process. `copy` gets each record that was
    written, with its chain and its line.

    Raises OSError if a record cannot be written. That record is then not part of the hash chain.
    """

    def __init__(
        self,
        *,
        replica: str,
        version: str,
        clock: Clock,
        descriptor: int = STDOUT,
        patience: float = WRITE_TIMEOUT_SECONDS,
        copy: Callable[[ChainHead, Mapping[str, object], str], None] | None = None,
    ) -> None:
        self._copy = copy
        self._descriptor = descriptor
        self._patience = patience
        self._head = ChainHead(replica=replica, process=secrets.token_hex(8))
        self._torn = False
        self.append(build_process_start_record(now=clock.now(), version=version))

    @property
    def position(self) -> str:
        return self._head.position

    def append(self, record: Mapping[str, object]) -> None:
        line, head = self._head.append(record)
        data = line.encode("ascii") + b"\n"
        if self._torn:
            data = b"\n" + data
        self._write_with_timeout(data)
        self._head = head
        if self._copy is not None:
            self._copy(head, record, line)

    def _write_with_timeout(self, data: bytes) -> None:
        """Write to the descriptor.

        It must stay blocking, since other processes may share it. `select.select` only accepts
        descriptors up to 1023, so this uses `poll`.
        """
        rest = memoryview(data)
        poll = select.poll()
        poll.register(self._descriptor, select.POLLOUT)
        while rest:
            if not poll.poll(self._patience * 1000):
                raise OSError(errno.ETIMEDOUT, "decision log output is blocked")
            written = os.write(self._descriptor, rest[:_CHUNK_BYTES])
            rest = rest[written:]
            self._torn = bool(rest)
