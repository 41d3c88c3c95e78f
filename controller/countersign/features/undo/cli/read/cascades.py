"""Reads the deletions that `recordDeletions: Always` has recorded. The functions raise KubectlError."""

from collections.abc import Iterable, Sequence
from datetime import timedelta
from typing import Final

from countersign.cli.kubectl import KubectlClient
from countersign.features.undo.cli.read.history import LABEL_RUN, HistoryFilter, HistoryStore
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import HistoryEntry
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.kinds import RECREATED_BY_CONTROLLERS
from countersign.features.undo.history.manifests import drop_status_conditions_set_since
from countersign.kube.document import get_uid, is_terminating
from countersign.kube.times import render_time

LONGEST_PRUNE: Final = timedelta(minutes=5)
"""A tool deletes one object after another, and may wait for each."""
_BUILT_IN_ACCOUNTS: Final = "system:serviceaccount:kube-system:"


def read_cascades(cluster: KubectlClient, history: HistoryStore, namespace: str = "") -> Cascades:
    """All deletions, except those that `undo` itself has made or caused."""
    entries = history.list_entries(HistoryFilter(namespace=namespace), include_always=True)
    cascades = Cascades(entries)
    deletions = list(cascades.deletions.values())
    causes = list(filter(cascades.has_effects, deletions))
    denied = set(causes).difference(select_executed_entries(cluster, causes))
    by_undo = cascades.expand(
        each for each in deletions if history.get_entry_label(each, LABEL_RUN)
    )
    ignored = denied.union(by_undo)
    return Cascades(each for each in deletions if each not in ignored)


def load_cascades(
    history: HistoryStore, cascades: Cascades, causes: Sequence[HistoryEntry]
) -> list[RecordedChange]:
    """These deletions and all that they caused, each as it was when its cause began."""
    began = {}
    for cause in sorted(causes, key=lambda entry: entry.at, reverse=True):
        for entry in cascades.expand([cause]):
            began[entry.name] = cause.at
    return [
        drop_status_conditions_set_since(change, began[change.entry.name])
        for change in history.load_all_changes_of_same_objects(cascades.expand(causes))
        if change.selected
    ]


def select_executed_entries(
    cluster: KubectlClient, entries: Sequence[HistoryEntry]
) -> list[HistoryEntry]:
    """Leaves out the attempts that their objects have survived."""
    live = try_reading_live_objects(cluster, (each.place for each in entries)).found.values()
    alive = {get_uid(each) for each in live if each and not is_terminating(each)}
    return [each for each in entries if each.uid not in alive]


def list_deleted_just_before(
    last: HistoryEntry, entries: Iterable[HistoryEntry]
) -> list[HistoryEntry]:
    """`last`, and those of the entries that may belong to the same prune."""
    namespace_uid = last.namespace_uid or last.uid
    earlier = [
        each
        for each in entries
        if (each.username, each.namespace_uid) == (last.username, namespace_uid)
        and last.at - LONGEST_PRUNE <= each.at <= last.at
        and each.uid != last.uid
    ]
    return [last, *earlier]


def list_namesakes(last: HistoryEntry, named: Iterable[HistoryEntry]) -> list[HistoryEntry]:
    """`last`, and those of the deletions of its name that went together with it.

    An operator gives an object's parts its name, and deletes them under a username of its own.
    """
    earlier = [
        entry
        for entry in named
        if entry.namespace_uid == last.namespace_uid
        and (entry.username == last.username or entry.place != last.place)
        and last.at - LONGEST_PRUNE <= entry.at <= last.at
        and entry.uid != last.uid
    ]
    return [last, *earlier]


def is_by_controller(entry: HistoryEntry) -> bool:
    """Whether neither a person nor an agent has made the change."""
    is_account = entry.username.startswith("system:serviceaccount:")
    return not entry.author or (is_account and not entry.agents)


def is_housekeeping(entry: HistoryEntry) -> bool:
    """Whether Kubernetes has deleted one of the objects that it replaces under new names."""
    is_by_kubernetes = not entry.author or entry.username.startswith(_BUILT_IN_ACCOUNTS)
    return is_by_kubernetes and entry.place.qualified_resource in RECREATED_BY_CONTROLLERS


def format_all_deletions_flags(entries: Sequence[HistoryEntry]) -> str:
    """The arguments of `undo` that select these deletions in one namespace, and all later ones."""
    since = render_time(min(entry.at for entry in entries))
    return f"-n {entries[0].place.effective_namespace} --all-deletions --since {since}"
