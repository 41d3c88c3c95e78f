"""Processes that store their decision log in the in-memory cluster, and ways to read it back."""

import hashlib
import json
from datetime import timedelta

from countersign.api.log_segment import COLLECTION
from countersign.decision_log.record import ChainHead
from countersign.decision_log.stored.reader import StoredLog
from countersign.decision_log.stored.verification import verify_stored_log
from countersign.decision_log.stored.writer import StoredLogWriter
from countersign.kube.times import render_time_microseconds
from tests.support.world import InMemoryCluster, ManualClock, MemoryApi


class LoggingProcess:
    """One run of one replica. Each record takes a millisecond of the cluster's time."""

    def __init__(self, world: InMemoryCluster, replica="webhook-a", process="", *, size_mib=1):
        self.world = world
        self.api = MemoryApi(world=world)
        self.dropped = 0
        self.writer = StoredLogWriter(
            self.api, ManualClock(world), size_mib=size_mib, count_dropped=self._count_dropped
        )
        self.chain = ChainHead(replica, process or f"{replica}-1")
        self.lines: list[str] = []

    def _count_dropped(self, _share, count):
        self.dropped += count

    def log(self, **fields) -> str:
        self.world.now += timedelta(milliseconds=1)
        record = {"time": render_time_microseconds(self.world.now), **fields}
        line, self.chain = self.chain.append(record)
        self.writer.add(self.chain, record, line)
        self.lines.append(line)
        return line

    def deny(self, count=1, **fields) -> None:
        for _ in range(count):
            uid = hashlib.sha256(self.chain.position.encode()).hexdigest()
            self.log(**{"decision": "Refuse", "reason": "Pending", "uid": uid, **fields})

    def accept_approval(self, request="delete-shop", **fields) -> str:
        accepted = {"decision": "Allow", "reason": "Accepted", "verdict": "Approve"}
        return self.log(**{**accepted, "changeRequest": request, "reviewers": ["bob"], **fields})

    async def fill_segments(self, count: int) -> None:
        """Logs denials, slowly enough that none is dropped, until `count` more segments are begun."""
        goal = get_newest_number(self.world) + count
        while get_newest_number(self.world) < goal:
            self.deny(150)
            await self.writer.flush()
            self.world.now += timedelta(seconds=10)


def list_segments(world: InMemoryCluster, share="all") -> list[dict]:
    found = world.list_collection(COLLECTION)
    ours = [each for each in found if each["metadata"]["name"].startswith(f"{share}-")]
    return sorted(ours, key=lambda each: each["spec"]["number"])


def get_newest_number(world: InMemoryCluster) -> int:
    return max((each["spec"]["number"] for each in list_segments(world)), default=0)


def open_stored_log(world: InMemoryCluster) -> StoredLog:
    return StoredLog(json.loads(json.dumps(world.list_collection(COLLECTION))), world.now)


def read_stored_lines(world: InMemoryCluster) -> list[str]:
    """Also asserts that the log verifies."""
    assert list_faults(world) == []
    return list(open_stored_log(world).read_lines())


def list_faults(world: InMemoryCluster, witnesses=()) -> list[str]:
    return verify_stored_log(open_stored_log(world), witnesses).faults
