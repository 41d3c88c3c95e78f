"""Explains, in one finding, a deletion that cannot finish because finalizers hold it.

For example, a database's operator is gone, so its custom resource stays terminating. Starting the
operator would delete the data. The finding says which objects have copies, and which volumes are
retained. A *doomed* object is not terminating yet, but its namespace is (read/terminating.py).
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final

from countersign.api.advance_retention import VOLUMES_RETAINED
from countersign.api.names import API_ROOT, MANUAL
from countersign.api.retained_volumes import RETAIN, parse_volume
from countersign.api.views import read_environment
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.notes import Rerun
from countersign.features.undo.cli.read.blockers import explain_blocked_deletions
from countersign.features.undo.cli.read.history import build_scope
from countersign.features.undo.cli.read.live import VOLUMES, get_existing_objects, list_all_pages
from countersign.features.undo.cli.read.terminating import HeldObject, name_held_objects
from countersign.features.undo.cli.verify.verdict import FindingReason, UndoFinding
from countersign.features.undo.history.entry import DELETE
from countersign.kube.document import get_string
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 20
_RUNBOOK_ADVICE: Final = (
    "The operator of the terminating objects deletes their data if it runs. "
    "If it is gone or lacks a Secret, do not bring that back, "
    f"but follow {MANUAL}operations/stuck-deletion.md"
)
_DOOMED_ADVICE: Final = (
    "The operator of those objects will delete their data if it runs. "
    "If it is gone, do not start it, but wait until they are terminating."
)


def advise_on(held: Sequence[HeldObject]) -> str:
    """Returns advice to wait if no object is terminating yet, since the runbook requires that."""
    return _DOOMED_ADVICE if all(blocker.is_doomed for blocker in held) else _RUNBOOK_ADVICE


def explain_stuck_deletion(context: Context, held: Sequence[HeldObject]) -> UndoFinding:
    """Returns the failure that lists the held objects and their volumes. Raises KubectlError."""
    doomed = [blocker for blocker in held if blocker.is_doomed]
    terminating = [blocker for blocker in held if not blocker.is_doomed]
    lines = []
    remedy = f"{advise_on(held)} Then run:"
    if terminating:
        lines.append("Still terminating, because finalizers hold them:")
        lines += _format_rows(_describe_copies(context, terminating))
        remedy = f"{advise_on(held)}. Once those objects are gone, run:"
    if doomed:
        doomed_namespaces = sorted({blocker.place.namespace for blocker in doomed})
        documents = get_existing_objects(context.cluster, "namespaces", doomed_namespaces)
        lines += explain_blocked_deletions(context.cluster, documents)
        names = format_truncated_list(name_held_objects(doomed), _MAX_LISTED)
        lines.append(
            "Kubernetes will delete these objects with their namespace, "
            f"and they have finalizers: {names}"
        )
    # Only their operator knows which PVCs belong to the held objects, so list all in the namespace.
    namespaces = {blocker.place.namespace for blocker in held if blocker.unreadable is None}
    lines += _format_rows(_describe_volumes(context.cluster, namespaces))
    return UndoFinding(
        reason=FindingReason.STUCK,
        more_lines=tuple(lines),
        remedy=remedy,
        is_failure=True,
        rerun=Rerun.SAME,
    )


def _format_rows(rows: Mapping[str, Sequence[str]]) -> Iterator[str]:
    for title, names in rows.items():
        if names:
            yield f"  {title}: {format_truncated_list(sorted(names), _MAX_LISTED)}"


def _describe_copies(context: Context, held: Sequence[HeldObject]) -> dict[str, list[str]]:
    """Returns the names of the held objects, under titles that say whether they have a copy."""
    readable = [blocker for blocker in held if blocker.unreadable is None]
    scope = build_scope({blocker.place.namespace for blocker in readable})
    entries = context.reader.read(scope).list_entries(scope)
    copied = {entry.uid for entry in entries if entry.operation == DELETE and not entry.lost}
    with_copy = [blocker for blocker in readable if blocker.uid in copied]
    without_copy = [blocker for blocker in readable if blocker.uid not in copied]
    return {
        "With a copy in the history": name_held_objects(with_copy),
        "Without a copy, so save them": name_held_objects(without_copy),
        "Could not be listed": name_held_objects(blocker for blocker in held if blocker.unreadable),
    }


def _is_hold_in_force(cluster: KubectlClient) -> bool:
    """Whether the operator reports that the hold's trial passes. Raises KubectlError."""
    environments = map(
        read_environment, list_all_pages(cluster, f"{API_ROOT}/protectedenvironments")
    )
    return any(each.conditions.get(VOLUMES_RETAINED).status == "True" for each in environments)


def _describe_volumes(cluster: KubectlClient, namespaces: Collection[str]) -> dict[str, list[str]]:
    """Returns the names of PVCs, under titles that say whether their volumes are retained."""
    retained = []
    unretained = []
    try:
        is_hold_in_force = _is_hold_in_force(cluster)
        for volume in list_all_pages(cluster, VOLUMES.collection_path):
            namespace = get_string(volume, "spec", "claimRef", "namespace")
            if not namespace or namespace not in namespaces:
                continue
            claim = f"{namespace}/{get_string(volume, 'spec', 'claimRef', 'name')}"
            parsed = parse_volume(volume)
            is_held = is_hold_in_force and parsed.is_retained_in_advance
            if (parsed.policy == RETAIN or is_held) and not parsed.is_terminating:
                retained.append(claim)
            else:
                unretained.append(claim)
    except KubectlError:
        return {"Volumes in their namespaces": ["could not be listed"]}
    return {
        "Volumes in their namespaces that are retained": retained,
        "Volumes in their namespaces that are NOT retained": unretained,
    }
