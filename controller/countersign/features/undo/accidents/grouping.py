"""Works out from the headers of entries which deletions are one accident, and describes it."""

import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from typing import Final

from countersign.features.undo.history.cascades import LONGEST_PRUNE, Cascades
from countersign.features.undo.history.entry import HistoryEntry
from countersign.features.undo.history.kinds import CLAIMS, DEFINITIONS
from countersign.kube.times import render_time
from countersign.operator.accidents import Accident

ANNOUNCED_KINDS: Final = {"namespaces": "namespace", DEFINITIONS: "CRD", CLAIMS: "PVC"}
# `undo` saves an object before it deletes it, and may wait for volumes in between.
_LONGEST_REPLACEMENT: Final = timedelta(hours=1)
_INERT_NAME: Final = re.compile(r"[a-z0-9][-a-z0-9]*")


def group_deletions(cascades: Cascades) -> list[list[HistoryEntry]]:
    """Groups what one user deleted in a namespace in one prune, with all that it caused.

    Each group begins with its latest root.
    """
    prunes = []
    latest: dict[tuple[str, str], list[HistoryEntry]] = {}
    for root in sorted(cascades.roots, key=lambda entry: entry.at, reverse=True):
        where = (root.username, root.namespace_uid or root.uid)
        if where not in latest or latest[where][0].at - root.at > LONGEST_PRUNE:
            latest[where] = []
            prunes.append(latest[where])
        latest[where].append(root)
    groups = list(map(cascades.expand, prunes))
    # Objects that own each other have no root.
    ungrouped = set(cascades.deletions.values()).difference(*groups)
    return groups + [[entry] for entry in ungrouped]


def find_intended_uids(entries: Iterable[HistoryEntry], cascades: Cascades) -> set[str]:
    """The objects that were deleted with approval or by `undo`, and all that went with them.

    Several webhook entries may record one request, and only one of them knows of the approval.
    """
    intended: defaultdict[tuple[str, str], list[datetime]] = defaultdict(list)
    for entry in entries:
        if entry.is_approved or entry.undo_run:
            intended[entry.uid, entry.username].append(entry.at)

    def is_intended(entry: HistoryEntry) -> bool:
        times = intended.get((entry.uid, entry.username), ())
        return any(entry.at - time <= _LONGEST_REPLACEMENT for time in times)

    causes = filter(is_intended, cascades.deletions.values())
    return {entry.uid for entry in cascades.expand(causes)}


def describe_accident(group: Sequence[HistoryEntry], gone: Iterable[HistoryEntry]) -> Accident:
    """Returns what a notification says about one group from `group_deletions`.

    `gone` are the group's namespaces, PVCs and CRDs that a live read showed to be gone.
    """
    # A namespace or a CRD comes before its PVCs.
    named = sorted(gone, key=lambda entry: (bool(entry.place.namespace), -_measure_lifetime(entry)))
    causes = _find_causes(group, named)
    first = (causes or named)[0]
    return Accident(
        who=first.author or group[0].author or group[0].username,
        objects=list(map(_format_object, named)),
        causes=list(map(_format_object, causes)),
        at=first.at,
        until=min(entry.until for entry in group),
        lifetime=max(map(_measure_lifetime, named)),
        undo_arguments=_format_undo_arguments(group),
    )


def _find_causes(
    group: Sequence[HistoryEntry], named: Sequence[HistoryEntry]
) -> list[HistoryEntry]:
    """Returns the roots of the `named` deletions, if Kubernetes deleted any as a dependent.

    Whoever may edit an object can give it any owner, so the owner's deleter may not know of it.
    """
    roots: dict[str, HistoryEntry] = {}
    for entry in group:  # A cause comes before its effects.
        earlier = [roots[uid] for uid in (*entry.owners, entry.namespace_uid) if uid in roots]
        roots[entry.uid] = earlier[0] if earlier else entry
    has_dependent = any(
        not entry.author and roots[entry.uid].uid not in (entry.uid, entry.namespace_uid)
        for entry in named
    )
    if not has_dependent:
        return []
    return list(dict.fromkeys(roots[entry.uid] for entry in named))


def _format_object(entry: HistoryEntry) -> str:
    kind = ANNOUNCED_KINDS.get(entry.place.qualified_resource, entry.place.resource)
    return f"{kind} {entry.place.namespaced_name}"


def _measure_lifetime(entry: HistoryEntry) -> timedelta:
    return entry.at - (entry.created or entry.at)


def _format_undo_arguments(group: Sequence[HistoryEntry]) -> str:
    """Returns the arguments with which `undo` selects this group.

    An entry's name selects its cascade, or a namespace's prune. Usernames and the names of objects
    stay out: escaped, they would select nothing, and otherwise chat services would make links of
    them. For a forged entry the result is "", with which `undo` lists all deletions.
    """
    name = group[0].name
    namespace = group[0].place.namespace
    if not namespace or not any(entry.author for entry in group[1:]):
        return name if _INERT_NAME.fullmatch(name) else ""
    since = render_time(min(entry.at for entry in group))
    arguments = f"-n {namespace} --all-deletions --since {since}"
    return arguments if _INERT_NAME.fullmatch(namespace) else ""
