"""Reports problems with the CRDs and webhooks that a plan restores outside its namespaces.

A CRD may return without its objects. A webhook may stay deleted because its Service is absent, or
return before its pods are ready, and block requests. The functions raise KubectlError.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from countersign.api.names import MANUAL
from countersign.cli.cluster.kubectl import KubectlClient
from countersign.cli.console.printed_commands import format_command, format_kubectl
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.callbacks import Callback, list_callbacks
from countersign.features.undo.cli.plan.needs import get_resulting_object
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.step import UndoStep
from countersign.features.undo.cli.read.backends import lacks_ready_endpoint
from countersign.features.undo.cli.read.history import build_scope
from countersign.features.undo.cli.verify.steps import StepResult
from countersign.features.undo.cli.verify.verdict import FindingReason, UndoFinding
from countersign.features.undo.history.cascades import is_same_request
from countersign.features.undo.history.entry import (
    DELETE,
    OBJECTS_TOO_MANY,
    OBJECTS_UNREADABLE,
    HistoryEntry,
    ObjectLocation,
)
from countersign.features.undo.history.kinds import DEFINITIONS
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 5
_FROM_MANIFESTS: Final = (
    "If there were any such objects, create them from your own manifests or backups."
)
_WHY_NOT_COPIED: Final = {
    OBJECTS_UNREADABLE: "Countersign could not list them",
    OBJECTS_TOO_MANY: "they exceeded the limit",
    "": "they were not copied",
}


def find_lost_objects_of_definitions(plan: Plan) -> Iterator[UndoFinding]:
    """Yields findings for the deleted CRDs whose objects do not all have copies.

    Kubernetes deletes a CRD's objects without admission. So they have copies only if the webhook
    could list them when the CRD was deleted (history/crd_objects.py).
    """
    deletions = []
    terminating = set()
    for step in plan.steps:
        if step.deletions and step.place.qualified_resource == DEFINITIONS:
            deletions.append(_choose_best_listing(plan, step.deletions[-1].entry))
        if NoteReason.AWAITS_FINALIZERS in step.note_reasons:
            terminating.add(step.place)
    names_by_reason: defaultdict[str, list[str]] = defaultdict(list)
    copy_counts = _count_copies(plan, deletions)
    for deletion in deletions:
        name = deletion.place.name
        copy_count = copy_counts[deletion.uid]
        if deletion.place in terminating:
            continue  # Its objects may still exist (stuck.py).
        if deletion.object_count is None:  # Its objects were not listed.
            names_by_reason[deletion.objects_lost].append(name)
        elif deletion.objects_lost:  # The listing broke off, and this field says why.
            names_by_reason[deletion.objects_lost].append(f"{name} (except {copy_count} copied)")
        elif copy_count < deletion.object_count:
            yield UndoFinding(
                subject=f"some objects of the CRD {name}",
                reason=FindingReason.OBJECTS_LOST,
                description=f"The CRD {name} had {deletion.object_count} objects, "
                f"and the history has only {copy_count} of them.",
                remedy="If it was deleted in the last minutes, run the same command again. "
                "Otherwise create the others from your own manifests or backups.",
                is_failure=True,
            )
    for reason, names in sorted(names_by_reason.items()):
        listed = ", ".join(sorted(names))
        why = _WHY_NOT_COPIED.get(reason, "listing them took too long")
        advice = _FROM_MANIFESTS
        if reason in (OBJECTS_UNREADABLE, ""):
            advice += (
                " To have a kind copied in future, let Countersign list it: "
                f"{MANUAL}reference/change-history.md#objects-of-a-deleted-crd"
            )
        yield UndoFinding(
            subject="the lost objects",
            reason=FindingReason.OBJECTS_LOST,
            description=f"Any objects of these CRDs are lost, because {why}: {listed}.",
            remedy=advice,
            is_failure=True,
            is_uncertain=True,
        )


def _choose_best_listing(plan: Plan, deletion: HistoryEntry) -> HistoryEntry:
    """Returns the entry of a CRD's deletion, preferring one that has listed all its objects."""
    # A person's deletion can have two entries. Each has its own listing, which may time out.
    if deletion.objects_lost:
        for stored in plan.history.stored.values():
            is_complete = stored.entry.object_count is not None and not stored.entry.objects_lost
            if is_complete and is_same_request(stored.entry, deletion):
                return stored.entry
    return deletion


def _count_copies(plan: Plan, definitions: Sequence[HistoryEntry]) -> Counter[str]:
    """Returns, by each CRD's UID, how many objects were copied when it was deleted."""
    times = {deletion.uid: deletion.at for deletion in definitions}
    counts: Counter[str] = Counter()
    for stored in plan.history.stored.values():
        for uid in times.keys() & stored.entry.owners:
            # A copy with another time is from an earlier attempt to delete the CRD.
            if stored.entry.is_cluster_copy and stored.entry.at == times[uid]:
                counts[uid] += 1
    return counts


def find_absent_services(
    context: Context, plan: Plan, steps: Sequence[UndoStep]
) -> Iterator[UndoFinding]:
    """Yields a failure for each absent Service that a skipped webhook needs, and the plan lacks."""
    services = set()
    for step in steps:
        for note in step.obstacles:
            if note.reason is NoteReason.NO_SERVICE and isinstance(note.details[0], ObjectLocation):
                services.add(note.details[0])
    for service in sorted(services - {step.place for step in plan.steps}):
        scope = build_scope([service.namespace])
        entries = context.reader.widen(plan.history, scope).list_entries(scope)
        deletions = [entry for entry in entries if entry.operation == DELETE]
        remedy = "The history has no copy, so create it from your own manifests."
        if of_service := [entry for entry in deletions if entry.place == service]:
            latest = max(of_service, key=lambda entry: entry.at)
            # If the Service's namespace was deleted too, advise restoring the whole namespace.
            of_namespace = (entry for entry in deletions if entry.uid == latest.namespace_uid)
            name = max(of_namespace, key=lambda entry: entry.at, default=latest).name
            remedy = f"To restore it, run: {format_command('undo', name)}"
        yield UndoFinding(
            subject=service.display_name,
            reason=FindingReason.NO_SERVICE,
            remedy=remedy,
            is_failure=True,
        )


def find_silent_webhooks(
    cluster: KubectlClient, results: Sequence[StepResult]
) -> Iterator[UndoFinding]:
    """Warns of each restored webhook that can block requests, and has no ready pod yet.

    That is no failure, because a pod takes a while to start. `--wait` judges its workload.
    """
    by_service: defaultdict[ObjectLocation, list[Callback]] = defaultdict(list)
    for result in results:
        step = result.planned
        if result.is_done and step.deletions:
            for callback in list_callbacks(step.place, get_resulting_object(step)):
                by_service[callback.service].append(callback)
    for service, callbacks in sorted(by_service.items()):
        blocking = [callback for callback in callbacks if callback.is_required and callback.kinds]
        if not (blocking and lacks_ready_endpoint(cluster, service)):
            continue
        sources = sorted({callback.source.display_name for callback in blocking})
        kinds: set[str] = set()
        for callback in blocking:
            kinds.update(f"{resource}.{group}".rstrip(".") for group, resource in callback.kinds)
        yield UndoFinding(
            subject=service.display_name,
            reason=FindingReason.WEBHOOK_SILENT,
            description=f"Service {service.namespaced_name} has no ready pod yet. "
            f"Until it has, {format_truncated_list(sources, _MAX_LISTED)} "
            f"can block requests for {format_truncated_list(sorted(kinds), _MAX_LISTED)}.",
            remedy="To see its pods, "
            f"run: {format_kubectl('-n', service.namespace, 'get', 'pods')}",
        )
