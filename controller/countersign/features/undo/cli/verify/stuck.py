"""Says, once, what a person needs to know about a deletion that finalizers hold."""

from collections.abc import Collection, Sequence
from typing import Final

from countersign.api.names import MANUAL
from countersign.cli.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.notes import Rerun
from countersign.features.undo.cli.read.history import build_scope
from countersign.features.undo.cli.read.live import VOLUMES, list_all_pages
from countersign.features.undo.cli.read.terminating import HeldObject, name_held_objects
from countersign.features.undo.cli.verify.verdict import FindingCause, UndoFinding
from countersign.features.undo.history.entry import DELETE
from countersign.kube.document import get_string
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 20
STUCK_ADVICE: Final = f"The operator of the terminating objects deletes their data if it runs. If it is gone, do not start it, but follow {MANUAL}operations/stuck-deletion.md"


def explain_stuck_deletion(context: Context, held: Sequence[HeldObject]) -> UndoFinding:
    """Raises KubectlError."""
    seen = [found for found in held if found.unreadable is None]
    namespaces = {found.place.namespace for found in seen}
    scope = build_scope(namespaces)
    entries = context.reader.read(scope).list_entries(scope)
    copied = {entry.uid for entry in entries if entry.operation == DELETE and not entry.lost}
    rows = {
        "With a copy in the history": name_held_objects(
            found for found in seen if found.uid in copied
        ),
        "Without a copy, so save them": name_held_objects(
            found for found in seen if found.uid not in copied
        ),
        "Could not be listed": name_held_objects(found for found in held if found.unreadable),
        **_describe_volumes(context.cluster, namespaces),
    }
    lines = ["Still terminating, because finalizers hold them:"]
    for title, names in rows.items():
        if names:
            lines.append(f"  {title}: {format_truncated_list(sorted(names), _MAX_LISTED)}")
    remedy = f"{STUCK_ADVICE}\nOnce those objects are gone, run:"
    return UndoFinding(
        "", FindingCause.STUCK, "\n".join(lines), remedy, is_failure=True, rerun=Rerun.SAME
    )


def _describe_volumes(cluster: KubectlClient, namespaces: Collection[str]) -> dict[str, list[str]]:
    """Only their operator knows which PVCs are theirs, so it names all in their namespaces."""
    retained = []
    others = []
    try:
        for volume in list_all_pages(cluster, VOLUMES.collection_path):
            namespace = get_string(volume, "spec", "claimRef", "namespace")
            if not namespace or namespace not in namespaces:
                continue
            claim = f"{namespace}/{get_string(volume, 'spec', 'claimRef', 'name')}"
            if get_string(volume, "spec", "persistentVolumeReclaimPolicy") == "Retain":
                retained.append(claim)
            else:
                others.append(claim)
    except KubectlError:
        return {"Volumes in their namespaces": ["could not be listed"]}
    return {
        "Volumes in their namespaces that are retained": retained,
        "Volumes in their namespaces that are NOT retained": others,
    }
