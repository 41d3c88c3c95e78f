"""Finds what stays lost even if every step succeeds.

For example, the history has evicted some copies, or a restored Service gets a new load balancer.
The plan already shows these losses, so the user reads of them before anything is written.
"""

from collections.abc import Iterator, Sequence

from countersign.api.data_owners import GITOPS_KINDS, describe_data_deleted_with_object
from countersign.api.names import MANUAL
from countersign.api.types import GroupResource
from countersign.cli.cluster.kubectl import KubectlClient
from countersign.cli.console.printed_commands import format_command
from countersign.decision.undo_window import UNRETAINABLE_KINDS
from countersign.features.undo.cli.plan.contents import (
    find_claims_without_entries,
    list_objects_without_copies,
)
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import select_present
from countersign.features.undo.cli.read.records import DeletionRecord, RecordKind
from countersign.features.undo.cli.select.selection import Selection
from countersign.features.undo.cli.verify.verdict import FindingReason, UndoFinding
from countersign.features.undo.history.entry import HistoryEntry
from countersign.features.undo.history.kinds import get_token_account_uid
from countersign.kube.document import get_string, get_uid
from countersign.kube.times import format_time


def find_unrecoverable(
    selection: Selection,
    steps: Sequence[UndoStep],
    records: Sequence[DeletionRecord],
    evicted: Sequence[str],
) -> list[UndoFinding]:
    """Returns a finding for each loss that no step can repair.

    `records` are all deletion records. `evicted` are the users whose entries were evicted.
    """
    return [
        *_find_missing_entries(selection, records, evicted),
        *_find_unrestored_copies(steps),
        *_find_lost_contents(steps),
        *_find_new_load_balancers(steps),
        *_find_unsaved_metadata(steps, records),
    ]


def find_successors_without_copies(
    cluster: KubectlClient, selection: Selection, plan: Plan
) -> Iterator[UndoFinding]:
    """Warns of each deleted object that has no copy, and whose name a newer object has now.

    That is no failure, because `undo` itself advises creating such an object again.
    """
    planned = {step.place for step in plan.steps}
    uncopied = list_objects_without_copies(selection.records, plan.changes)
    uids = {item.place: item.uid for item in uncopied if item.place not in planned}
    present = select_present(try_reading_live_objects(cluster, uids))
    for place, live in sorted(present.items()):
        if get_uid(live) not in ("", uids[place]):
            yield UndoFinding(
                subject=place.display_name,
                reason=FindingReason.NOT_COMPARED,
                description=f"Warning: a newer object has the name of {place.display_name}, "
                "and this deletion has left no copy of the old one.",
                remedy="Compare it with your own manifests or backups.",
            )


def _find_missing_entries(
    selection: Selection, records: Sequence[DeletionRecord], evicted: Sequence[str]
) -> Iterator[UndoFinding]:
    for record in selection.records:
        if record.lost:
            yield UndoFinding(
                reason=FindingReason.NOT_IN_HISTORY,
                description=f"Missing from the history: {'; '.join(record.lost)}",
                remedy="Restore what the history lacks from your own manifests or backups.",
                is_failure=True,
            )
    for user in evicted:
        yield UndoFinding(
            reason=FindingReason.EVICTED,
            description="The history was full, "
            f"and has evicted copies of what {user} deleted or changed.",
            remedy="Objects may be missing, "
            "so compare the result with your own manifests or backups.",
            is_failure=True,
            is_uncertain=True,
        )
    for namespace in selection.deleted_namespaces:
        has_missed_claims = find_claims_without_entries(namespace, selection.cascades, records)
        if has_missed_claims or not _has_default_account(selection.cascades.expand([namespace])):
            yield UndoFinding(
                subject=namespace.place.display_name,
                reason=FindingReason.PARTIAL_NAMESPACE,
                description="The history has only a part "
                f"of what was in namespace {namespace.place.name}.",
                remedy="Apply the rest from your own manifests or backups. "
                f"`{format_command('undo')}` lists any further disks.",
                is_failure=True,
            )


def _has_default_account(entries: Sequence[HistoryEntry]) -> bool:
    """Whether the deletions include the ServiceAccount `default`.

    Every namespace has one, so its absence shows that the webhook has missed deletions.
    """
    accounts = (entry.place.name for entry in entries if entry.place.resource == "serviceaccounts")
    return "default" in accounts


def _find_unrestored_copies(steps: Sequence[UndoStep]) -> Iterator[UndoFinding]:
    """Yields a failure for each selected copy that its step does not restore (plan/unrestored.py).

    For example, two deleted objects had the same name, and only one of them can return.
    """
    for step in steps:
        for deletion in step.unrestored:
            why = "The selected changes created it, but it was not only its creator's work."
            words = ["undo", deletion.entry.name]
            if step.wanted or step.live:
                why = "Another version has its name."
                words.append("--replace")
            remedy = f"To restore this copy, run: {format_command(*words)}"
            if step.revision and "--replace" in words:  # The object stores a Helm revision.
                remedy = NoteReason.REINSTALLED.remedy
            yield UndoFinding(
                subject=f"{step.place.display_name} of {format_time(deletion.entry.at)}",
                reason=FindingReason.COPY_NOT_RESTORED,
                description=f"Not restored: {step.place.display_name} "
                f"as it was deleted at {format_time(deletion.entry.at)}. {why}",
                remedy=remedy,
                is_failure=True,
            )


def _find_lost_contents(steps: Sequence[UndoStep]) -> Iterator[UndoFinding]:
    """Yields a failure for each object that returns without its token or its external data."""
    for step in filter(_is_dead_token, steps):
        yield UndoFinding(
            subject=step.place.display_name,
            reason=FindingReason.DEAD_TOKEN,
            description=f"The old token in Secret {step.place.namespaced_name} no longer works.",
            remedy="Kubernetes writes a new token into the restored Secret: "
            "give that to whatever logged in with the old one.",
            is_failure=True,
        )
    for data in _list_outside_data(steps):
        yield UndoFinding(
            subject=data,
            reason=FindingReason.DATA_LOST,
            description=f"This undo does not restore the data of {data}, "
            "and cannot tell whether its operator has deleted that.",
            remedy="Check the data, and restore it from your own backups if it is gone.",
            is_failure=True,
            is_uncertain=True,
        )


def _find_new_load_balancers(steps: Sequence[UndoStep]) -> Iterator[UndoFinding]:
    for step in steps:
        if step.place.qualified_resource != "services" or not step.writes:
            continue
        wanted_type = get_string(step.wanted, "spec", "type")
        changes_type = wanted_type != get_string(step.live, "spec", "type")
        if wanted_type == "LoadBalancer" and (changes_type or step.action is UndoAction.RESTORE):
            yield UndoFinding(
                subject=step.place.display_name,
                reason=FindingReason.NEW_ADDRESS,
                description=f"Warning: Service {step.place.namespaced_name} "
                "gets a new load balancer, which may have another address.",
                remedy="Update the DNS records and firewall rules that have the old one.",
            )


def _find_unsaved_metadata(
    steps: Sequence[UndoStep], records: Sequence[DeletionRecord]
) -> Iterator[UndoFinding]:
    """Yields findings for the PVCs that are restored from incomplete copies in deletion records."""
    sources: set[str] = set()
    for step in steps:
        sources.update(deletion.entry.name for deletion in step.deletions)
    for record in records:
        if record.name not in sources:
            continue
        for part in record.omitted or ():
            yield UndoFinding(
                reason=FindingReason.METADATA_LOST,
                description=f"Too large to be saved: {part}",
                remedy="Add what was too large yourself, before you apply any manifest.",
                is_failure=True,
            )
        # An older version's record lacks `omitted`, and has not saved the PVC's annotations or
        # owner. That is only a warning, because the PVC may have had none.
        if record.kind is RecordKind.RELEASED and record.omitted is None:
            yield UndoFinding(
                subject=f"the annotations and requested size of PVC {record.display_name}",
                reason=FindingReason.BARE_CLAIM,
                description=f"An older version retained PVC {record.display_name}, "
                "and did not save its annotations, owner or requested size.",
                remedy="Add its annotations before you apply any manifest. "
                "Without them, Helm refuses the PVC, "
                "and a database's operator may initialise the disk again: "
                f"{MANUAL}reference/restoring.md#retained-volumes",
            )


def _is_dead_token(step: UndoStep) -> bool:
    """Whether the object is a deleted Secret that held a ServiceAccount's token."""
    return bool(step.deletions and get_token_account_uid(step.place, step.wanted))


def _list_outside_data(steps: Sequence[UndoStep]) -> Iterator[str]:
    """Names what an operator may have deleted with its object (decision/undo_window.py).

    An example is the data of a Ceph pool. Flux's and Argo CD's kinds are left to deployed.py.
    """
    for step in steps:
        kind = GroupResource(step.place.group, step.place.resource)
        if kind in UNRETAINABLE_KINDS - GITOPS_KINDS and step.wanted and step.deletions:
            yield describe_data_deleted_with_object(kind, step.place.name)
