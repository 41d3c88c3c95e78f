"""Finds out whether the history has evicted a part of what the user has selected.

A full history evicts entries from its *pools*, which each have a size limit (history/eviction.py).
Only the time of the newest evicted entry remains, by pool and user, in the ConfigMap `REACH`. So
this module describes a selection as periods, such as "Alice's deletions in `shop` since 10:00", and
checks whether such a time falls into one. That works even if all selected entries are evicted.

The pool ALWAYS has the entries of `recordDeletions: Always`. DELETIONS and UPDATES have ordinary
entries, and BY_NAMESPACE has the times of these two pools again for each namespace.
"""

from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from itertools import product
from typing import Final, NamedTuple

from countersign.api.types import DEFAULT_KEEP_DELETED
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.read.history import History, build_scope
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.history.cascades import LONGEST_PRUNE, Cascades
from countersign.features.undo.history.coverage import ANY_NAMESPACE
from countersign.features.undo.history.entry import ALWAYS, CREATE, DELETE, HistoryEntry
from countersign.features.undo.history.eviction import (
    BY_NAMESPACE,
    DELETIONS,
    UNKNOWN_DELETER,
    UPDATES,
    parse_evictions,
)
from countersign.features.undo.history.evidence import RecordedChange

# A volume is released only once its pods have stopped.
LONGEST_RELEASE: Final = timedelta(hours=1)


class _Period(NamedTuple):
    """The entries of one pool, namespace and user since a time."""

    pool: str
    namespace: str
    """Empty for cluster-scoped objects, and in the pools DELETIONS and UPDATES."""
    user: str
    """Empty for all users."""
    since: datetime
    ignores_routine: bool = False
    """Whether only a cascade's effects matter, which are never stored under ROUTINE."""


def find_evicted_users(
    context: Context,
    history: History,
    history_filter: HistoryFilter,
    changes: Sequence[RecordedChange],
    records: Sequence[DeletionRecord],
) -> list[str]:
    """Returns the users whose evicted entries may belong to the selection. Raises KubectlError."""
    selected = [change for change in changes if change.selected]
    entries = [change.entry for change in selected]
    periods = [
        *_list_filtered_periods(context, history_filter, entries),
        *_list_cascade_periods(history, entries, records),
    ]
    if all(change.is_from_operator for change in selected):  # No copy comes from the history.
        periods += _list_periods_of_disks(history_filter, records)
    return _match_periods(context, periods)


def explain_unknown_name(context: Context, history_filter: HistoryFilter) -> str:
    """Returns a sentence if the history may have evicted what the names mean, or else ""."""
    since = history_filter.since or context.now - DEFAULT_KEEP_DELETED
    periods = []
    for name in history_filter.names:
        namespace = history_filter.namespace or name.partition("/")[0]
        periods += [_Period(pool, namespace, "", since) for pool in (ALWAYS, BY_NAMESPACE)]
        if "/" in name:  # It may be KIND/NAME of a cluster-scoped object.
            periods.append(_Period(ALWAYS, "", "", since))
    users = _match_periods(context, periods)
    if not users:
        return ""
    return (
        "The history was full, "
        f"and has evicted copies of what {', '.join(users)} deleted or changed. "
        "If this was one of them, restore it from your own manifests or backups."
    )


def _list_filtered_periods(
    context: Context, history_filter: HistoryFilter, selected: Sequence[HistoryEntry]
) -> Iterator[_Period]:
    """Yields the periods that `--by`, `--since` and `-n` select."""
    if history_filter.names:
        return
    # Without `--since`, look back as far as entries are kept. Older ones would have expired anyway.
    lifetimes = [entry.until - entry.at for entry in selected]
    since = history_filter.since or context.now - max(lifetimes, default=DEFAULT_KEEP_DELETED)
    # `--by` may give an agent's username, but the times are stored under the agent's name.
    authors = {entry.author for entry in selected if not entry.is_by_kubernetes}
    for user in authors | {history_filter.by}:
        if history_filter.namespace:
            yield _Period(BY_NAMESPACE, history_filter.namespace, user, since)
        else:
            yield _Period(DELETIONS, "", user, since)
            yield _Period(UPDATES, "", user, since)
    # Only these combinations of flags select entries of `recordDeletions: Always` (causes.py).
    if (history_filter.by or context.options.all_deletions) and history_filter.since:
        namespace = history_filter.namespace or ANY_NAMESPACE
        yield _Period(ALWAYS, namespace, history_filter.by, history_filter.since)


def _list_cascade_periods(
    history: History, selected: Sequence[HistoryEntry], records: Sequence[DeletionRecord]
) -> Iterator[_Period]:
    """Yields the periods with the selected deletions' effects, such as a namespace's contents.

    The history counts an evicted effect for the user who began its cascade, and not for the
    controller that deleted the object. So each period has the user of a cascade's first deletion.
    """
    deleted_uids = _find_deleted_uids(selected, records)
    scope = build_scope(entry.place.effective_namespace for entry in selected)
    cascades = Cascades([*history.list_entries(scope), *selected])
    for root in cascades.roots:
        if root.is_by_kubernetes:
            continue
        causes = [entry for entry in cascades.expand([root]) if cascades.has_effects(entry)]
        is_selected = any(cause.uid in deleted_uids for cause in (root, *causes))
        if not is_selected:
            continue
        namespace = root.place.effective_namespace
        if root.place.is_namespace:  # A tool may have deleted its contents first, one by one.
            yield _Period(ALWAYS, namespace, root.username, root.at - LONGEST_PRUNE)
        else:
            yield _Period(ALWAYS, namespace, root.username, root.at, ignores_routine=True)
        # Cluster-scoped objects may have gone in the same accident.
        for user in (root.username, UNKNOWN_DELETER):
            yield _Period(ALWAYS, "", user, root.at - LONGEST_PRUNE)


def _find_deleted_uids(
    selected: Sequence[HistoryEntry], records: Sequence[DeletionRecord]
) -> set[str]:
    """Returns the UIDs of the objects that the selected entries deleted, and did not also create.

    It leaves out a namespace whose deletion was approved, and its contents. Their entries are in a
    pool of their own, so evictions from ALWAYS do not affect them.
    """
    approved = {record.target_uid for record in records if record.is_namespace and record.scope}
    deleted = set()
    created = set()
    for entry in selected:
        is_approved = entry.uid in approved or entry.namespace_uid in approved
        if entry.operation == DELETE and not is_approved:
            deleted.add(entry.uid)
        elif entry.operation == CREATE:
            created.add(entry.uid)
    return deleted - created


def _list_periods_of_disks(
    history_filter: HistoryFilter, records: Sequence[DeletionRecord]
) -> Iterator[_Period]:
    """Yields a period for each namespace that the user names, and of which only disks are left.

    Nothing says who deleted that namespace, so the period is for all users.
    """
    for record in records:
        for namespace in set(record.namespaces).intersection(history_filter.names):
            yield _Period(ALWAYS, namespace, "", record.approved - LONGEST_RELEASE)


def _match_periods(context: Context, periods: Iterable[_Period]) -> list[str]:
    """Returns the users whose newest evicted entry falls into one of the periods."""
    starts: dict[tuple[str, str, str, bool], datetime] = {}
    for period in periods:
        key = (period.pool, period.namespace, period.user.casefold(), period.ignores_routine)
        starts[key] = min(period.since, starts.get(key, period.since))
    if not (starts and context.reader.store.namespace):
        return []
    users = set()
    for eviction in parse_evictions(context.reader.read_eviction_times()):
        namespaces = (eviction.namespace, ANY_NAMESPACE)
        usernames = (eviction.user.casefold(), "")
        ignores_routine = (False,) if eviction.is_routine else (False, True)
        for key in product([eviction.pool], namespaces, usernames, ignores_routine):
            since = starts.get(key)
            if eviction.user and since and eviction.newest >= since:
                users.add(eviction.user)
    return sorted(users)
