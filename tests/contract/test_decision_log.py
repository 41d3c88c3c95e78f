"""Contract tests for the file-descriptor decision log and its in-memory fake. The real one is also
tested against pipe failures.
"""

import os
import select
import threading
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

import pytest

from countersign.decision_log.record import DecisionLog
from countersign.decision_log.verification import verify_log
from countersign.decision_log.writer import StreamDecisionLog
from tests.support.memory_log import MemoryDecisionLog
from tests.support.world import ManualClock


@dataclass
class LogUnderTest:
    log: DecisionLog
    lines: Callable[[], list[str]]
    break_it: Callable[[], None]


@pytest.fixture(params=["memory", "pipe"])
def bench(request):
    if request.param == "memory":
        memory = MemoryDecisionLog(replica="r", clock=ManualClock())

        def break_memory():
            memory.broken = True

        yield LogUnderTest(memory, lambda: list(memory.lines), break_memory)
    else:
        reader = PipeReader()
        log = StreamDecisionLog(
            replica="r", version="0", clock=ManualClock(), descriptor=reader.descriptor
        )
        yield LogUnderTest(log, reader.lines, reader.hang_up)
        reader.close()


class PipeReader:
    """Reads a pipe in a thread, as a container runtime does."""

    def __init__(self):
        self._end, self.descriptor = os.pipe()
        self._data = b""
        self._changed = threading.Condition()
        self._thread = threading.Thread(target=self._read, daemon=True)
        self._thread.start()

    def _read(self):
        while chunk := os.read(self._end, 65536):
            with self._changed:
                self._data += chunk
                self._changed.notify_all()

    def lines(self):
        """Writes a marker to the pipe, and returns all lines before it. If the pipe has no writer
        any more, it returns all lines.
        """
        with suppress(BrokenPipeError):
            os.write(self.descriptor, b"END\n")
            with self._changed:
                assert self._changed.wait_for(lambda: self._data.endswith(b"END\n"), timeout=60)
        return self._data.replace(b"END\n", b"").decode().splitlines()

    def hang_up(self):
        gone, dead = os.pipe()
        os.close(gone)
        os.dup2(dead, self.descriptor)
        os.close(dead)
        self._thread.join(5)

    def close(self):
        os.close(self.descriptor)
        self._thread.join(5)
        os.close(self._end)


def test_log_begins_with_a_process_start_record(bench):
    first, *rest = bench.lines()
    assert '"start":' in first
    assert rest == []


def test_appended_records_form_a_valid_chain_with_one_line_each(bench):
    for number in range(5):
        bench.log.append({"user": f"u{number}", "text": "line\nbreak é \x00"})
    lines = bench.lines()
    assert len(lines) == 6
    assert [f'"u{number}"' in lines[number + 1] for number in range(5)] == [True] * 5
    assert verify_log(lines).faults == {}


def test_long_record_is_written_on_one_line(bench):
    bench.log.append({"environments": ["e" * 60] * 2000})
    bench.log.append({})
    lines = bench.lines()
    assert [len(line) > 100_000 for line in lines] == [False, True, False]
    assert verify_log(lines).faults == {}


def test_append_raises_if_the_record_cannot_be_written(bench):
    bench.log.append({"n": 1})
    before = bench.lines()
    bench.break_it()
    with pytest.raises(OSError, match=r"told to fail|Broken pipe"):
        bench.log.append({"n": 2})
    assert bench.lines() == before


# --- Failures that only a real pipe has


def open_small_pipe():
    reading, writing = os.pipe()
    os.set_blocking(reading, False)
    return reading, writing


def drain_pipe(reading):
    data = b""
    while True:
        try:
            chunk = os.read(reading, 1 << 20)
        except BlockingIOError:
            return data
        if not chunk:
            return data
        data += chunk


class RecordingPoll:
    """A `select.poll` that records how many milliseconds each call may wait."""

    def __init__(self):
        self._poll = select.poll()
        self.register = self._poll.register
        self.timeouts = []

    def poll(self, timeout):
        self.timeouts.append(timeout)
        return self._poll.poll(timeout)


def test_blocked_pipe_raises_within_the_timeout_and_the_chain_continues(monkeypatch):
    reading, writing = open_small_pipe()
    log = StreamDecisionLog(
        replica="r", version="0", clock=ManualClock(), descriptor=writing, patience=0.2
    )

    def fill():
        for number in range(3000):
            log.append({"n": number})

    with pytest.raises(OSError, match="output is blocked"):
        fill()
    poll = RecordingPoll()
    monkeypatch.setattr(select, "poll", lambda: poll)
    with pytest.raises(OSError, match="output is blocked"):
        log.append({"n": "again"})
    assert poll.timeouts == [200]
    whole = drain_pipe(reading)
    log.append({"n": "after"})
    lines = (whole + drain_pipe(reading)).decode().splitlines()
    assert '"after"' in lines[-1]
    assert verify_log(lines).faults == {}
    os.close(reading)
    os.close(writing)


def test_partially_written_line_is_detected_and_next_record_is_intact():
    reading, writing = open_small_pipe()
    log = StreamDecisionLog(
        replica="r", version="0", clock=ManualClock(), descriptor=writing, patience=0.2
    )
    with pytest.raises(OSError, match="output is blocked"):
        # This record is larger than the pipe's buffer.
        log.append({"environments": ["e" * 60] * 5000})
    whole = drain_pipe(reading)
    log.append({"n": "after"})
    lines = (whole + drain_pipe(reading)).decode().splitlines()
    assert len(lines) == 3
    faults = verify_log(lines).faults
    assert list(faults) == [2]
    os.close(reading)
    os.close(writing)


def test_closed_pipe_raises_broken_pipe_error_instead_of_a_signal():
    reading, writing = os.pipe()
    log = StreamDecisionLog(replica="r", version="0", clock=ManualClock(), descriptor=writing)
    os.close(reading)
    with pytest.raises(BrokenPipeError):
        log.append({"n": 1})
    os.close(writing)


def test_each_process_writes_its_own_hash_chain(tmp_path):
    path = tmp_path / "log"
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    for _ in range(2):
        StreamDecisionLog(
            replica="r", version="0", clock=ManualClock(), descriptor=descriptor
        ).append({"n": 1})
    os.close(descriptor)
    result = verify_log(path.read_text().splitlines())
    assert result.faults == {}
    assert len(result.chains) == 2
