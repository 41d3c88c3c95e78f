"""An in-memory decision log.

Unlike the real one, it never blocks, and tests can make it fail.
"""

import errno
from collections.abc import Mapping

from countersign.decision_log.record import ChainHead, build_process_start_record
from countersign.kube.api import Clock


class MemoryDecisionLog:
    def __init__(self, *, replica: str, clock: Clock) -> None:
        self.lines: list[str] = []
        self.broken = False
        self._link = ChainHead(replica=replica, process="memory")
        self.append(build_process_start_record(now=clock.now(), version="0"))

    @property
    def position(self) -> str:
        return self._link.position

    def append(self, record: Mapping[str, object]) -> None:
        if self.broken:
            raise OSError(errno.EPIPE, "told to fail")
        line, self._link = self._link.append(record)
        self.lines.append(line)
