"""Finds the periods in which no process is known to have stored its records.

A process that writes its records only to stdout, as with `decisionLog.stored=false`, leaves no
trace in the stored log. But a process that stores does so from its start. So the log covers the
time from each process's first batch to its last, or until now if it still runs.
"""

from collections.abc import Collection
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from countersign.decision_log.stored.reader import ProcessProgress

_START_SPREAD: Final = timedelta(minutes=1)
"""The pods of one installation start at different times, and may then have nothing to store."""


class Gap(NamedTuple):
    start: datetime
    end: datetime


def find_gaps(processes: Collection[ProcessProgress], running: Collection[str]) -> list[Gap]:
    """The periods between one process's last batch and the next one's first, oldest first.

    `running` has the names of the running pods, and is empty if they are unknown.
    """
    newest = {each.replica: each for each in processes}
    gaps = []
    covered = None
    for process in sorted(processes, key=lambda each: each.began):
        if covered and process.began > covered:
            last_write = max(each.time for each in processes if each.began < process.began)
            gaps.append(Gap(last_write, process.began))
        end = process.time
        if process is newest[process.replica] and not process.stopped:
            if process.replica in running:
                break  # This process still runs, so it covers all the time from its start.
            if not running:
                end = max(end, process.began + _START_SPREAD)
        covered = max(covered or end, end)
    return gaps
