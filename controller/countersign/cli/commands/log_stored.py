"""`countersign log --stored`: fetches the stored log, and says how complete it is.

The stored log has two parts, called shares. `log.all` gets every record. `log.reserved` gets a
second copy of the few records that a flood of others must not push out, such as approvals.
"""

from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Final

from countersign.api.log_segment import COLLECTION
from countersign.api.names import MANUAL
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, list_if_allowed
from countersign.cli.cluster.paged_list import PagedList
from countersign.cli.console.program_name import get_program_name
from countersign.decision_log.collector_formats import NoRecordError
from countersign.decision_log.periods import Period
from countersign.decision_log.stored.coverage import Gap, find_gaps
from countersign.decision_log.stored.reader import ProcessProgress, ShareReader, StoredLog
from countersign.kube.document import JsonObject, get_list, get_name
from countersign.kube.times import format_time
from countersign.kube.words import format_truncated_list

_PAGE_SIZE: Final = 250
_MAX_GAPS_LISTED: Final = 3
_MAX_REPLICAS_LISTED: Final = 6


def fetch_stored_log(cluster: KubectlClient, now: datetime) -> StoredLog:
    """Reads the decision log that the cluster stores.

    Raises NoRecordError if the cluster has none, and KubectlError.
    """
    try:
        log = StoredLog(_list_segments(cluster), now)
    except KubectlError as error:
        if not error.is_not_found:
            raise
        raise NoRecordError(
            "This cluster stores no decision log, because Countersign is not installed there. "
            f"Check the context, or pass a log file: {MANUAL}operations/ship-the-decision-log.md#read-and-verify-the-decision-log"
        ) from None
    if log.is_empty:
        raise NoRecordError(
            f"The cluster has stored no decision log in the last 30 days. To see whether storing works, run: {get_program_name()} doctor"
        )
    return log


def _list_segments(cluster: KubectlClient) -> Iterator[JsonObject]:
    """Yields the objects in which the log is stored, reading their list page by page.

    All pages show the same moment, so records that are written meanwhile leave no gap in a chain.
    """
    for page in PagedList(cluster, COLLECTION, _PAGE_SIZE):
        yield from get_list(page, "items")


def find_complete_period(log: StoredLog, running: Sequence[str] | None) -> Period | None:
    """The period in which no record is missing, up to the last write. The log must have been read."""
    processes = log.all.processes.values()
    since = _find_complete_since(log.all, find_gaps(processes, running or ()))
    if since is None:
        return None
    return Period(since, max((each.time for each in processes), default=since))


def describe_completeness(log: StoredLog, running: Sequence[str] | None) -> Iterator[str]:
    """Says in which period no record is missing. The log must have been read."""
    gaps = find_gaps(log.all.processes.values(), running or ())
    complete = find_complete_period(log, running)
    if complete:
        yield f"The stored log is complete since {format_time(complete.start)}, up to its last write at {format_time(complete.end)}."
    if log.all.dropped:
        yield f"Before that, {log.all.dropped} of its records were dropped, because they came too fast, were too long, or could not be written."
    reserved_since = _find_complete_since(log.reserved, gaps)
    if reserved_since is not None and (complete is None or reserved_since < complete.start):
        yield f"Approvals, their first uses, break-glass and suspensions are complete since {format_time(reserved_since)}."
    if log.reserved.dropped:
        yield f"The reserved share has dropped {log.reserved.dropped} of these."
    if gaps:
        periods = [f"from {format_time(start)} to {format_time(end)}" for start, end in gaps[::-1]]
        yield (
            f"No process is known to have stored its records {format_truncated_list(periods, _MAX_GAPS_LISTED)}. "
            "If Countersign ran without storing then, only its pods' logs have those decisions."
        )


def _find_complete_since(share: ShareReader, gaps: Sequence[Gap]) -> datetime | None:
    since = share.dropped_until or share.since
    if since is None:
        return None
    return max([since, *(gap.end for gap in gaps)])


def describe_unstopped_processes(log: StoredLog, running: Sequence[str] | None) -> Iterator[str]:
    """Names the processes that may have lost their last records. The log must have been read."""
    processes = list(log.all.processes.values())
    newest = {each.replica: each for each in processes}
    unknown = []
    for process in processes:
        if process.stopped:
            continue
        if process is not newest[process.replica] or (running and process.replica not in running):
            yield _describe_killed(process)
        elif not running:
            unknown.append(process.replica)
    replicas = format_truncated_list(unknown, _MAX_REPLICAS_LISTED)
    if unknown and running is None:
        yield f"These replicas still run, or were killed and may have lost their last five seconds: {replicas}."
    elif unknown:
        yield f"No pod of Countersign runs. The last process of each of these replicas recorded no stop, as after an uninstall, and may have lost its last five seconds: {replicas}."


def _describe_killed(process: ProcessProgress) -> str:
    return (
        f"A process of {process.replica} was killed, or could not write when it stopped. It stored its last records at {format_time(process.time)}. "
        "Unless its writes were failing, it lost at most its last five seconds."
    )


def list_running_pods(cluster: KubectlClient) -> Sequence[str] | None:
    """Returns None if the user may not list pods."""
    pods = list_if_allowed(
        cluster,
        "pods",
        "--all-namespaces",
        "--selector=app.kubernetes.io/part-of=countersign",
        "--field-selector=status.phase=Running",
    )
    if pods is None:
        return None
    return [get_name(pod) for pod in pods]
