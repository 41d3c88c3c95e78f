"""Finds the deleted StatefulSets that return without the PVCs that their pods had.

Kubernetes creates such a PVC again, empty, and the pod gets ready. So nothing else shows the loss.
A PVC that has a step is not checked: if that step fails, its workload is skipped.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from countersign.cli.console.printed_commands import format_command
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.absent import UnmetNeeds
from countersign.features.undo.cli.plan.needs import Need, Relation, get_resulting_object
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.step import UndoStep
from countersign.features.undo.cli.read.claims import get_volume_name, list_ordinals
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import Unreadable, is_alive
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.cli.verify.needs import explain_unknown_needs
from countersign.features.undo.cli.verify.verdict import FindingReason, UndoFinding
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation
from countersign.features.undo.history.kinds import CLAIMS
from countersign.features.undo.history.validation import is_valid_place
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_string,
    get_uid,
)
from countersign.kube.times import parse_optional_time
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 5
_MAX_REPLICAS: Final = 1000  # Whoever may write a StatefulSet can put any number there.
_NAMESPACE_CONTROLLER: Final = "system:serviceaccount:kube-system:namespace-controller"
_BOUND_BY_CONTROLLER: Final = "pv.kubernetes.io/bound-by-controller"


class _UsedClaim(NamedTuple):
    """A PVC that a pod of a deleted StatefulSet used, and its volumeClaimTemplate."""

    place: ObjectLocation
    template: JsonObject
    deletion: HistoryEntry
    """The deletion of the StatefulSet."""


def find_empty_stateful_sets(context: Context, plan: Plan) -> list[UndoFinding]:
    """Returns findings for the StatefulSets whose PVCs are gone, new and empty, or unreadable."""
    planned = {step.place for step in plan.steps if step.deletions}
    claims: list[_UsedClaim] = []
    for step in plan.steps:
        claims += [claim for claim in _list_used_claims(step) if claim.place not in planned]
    live = try_reading_live_objects(context.cluster, {claim.place for claim in claims})
    lost: defaultdict[ObjectLocation, list[str]] = defaultdict(list)
    unreadable = {}
    for claim in claims:
        state = live[claim.place]
        if isinstance(state, Unreadable):
            unreadable[Need(claim.place, claim.deletion.place, Relation.PODS)] = state
        elif not is_alive(state) or _is_empty_successor(claim, state.document, context.records):
            lost[claim.deletion.place].append(claim.place.namespaced_name)
    findings = []
    for place, names in lost.items():
        finding = UndoFinding(
            subject=plan.names.describe(place),
            reason=FindingReason.DATA_LOST,
            description=f"The replicas of {plan.names.describe(place)} start empty, "
            "because the PVCs that they used are gone, and this undo does not restore them: "
            f"{format_truncated_list(names, _MAX_LISTED)}.",
            remedy="Restore that data from your own backups, "
            f"unless `{format_command('undo')}` lists its disks.",
            is_failure=True,
        )
        findings.append(finding)
    return [*findings, *explain_unknown_needs(UnmetNeeds(unreadable=unreadable))]


def _list_used_claims(step: UndoStep) -> Iterator[_UsedClaim]:
    """Yields the PVCs of the pods that a StatefulSet had when it was deleted, if it returns.

    A pod that was not ready counts too, since a database that keeps crashing has data.
    """
    is_deleted_set = step.place.qualified_resource == "statefulsets.apps" and step.deletions
    if not (is_deleted_set and get_resulting_object(step)):
        return
    deletion = step.deletions[0]
    deleted = get_mapping(deletion.body, "object")
    try:
        ordinals = list_ordinals(deleted)[:_MAX_REPLICAS]
        # Only the pods that existed count, and the status has their number. But when a namespace
        # is deleted, its pods go first, so the status counts none.
        if not (deletion.entry.terminating or deletion.entry.username == _NAMESPACE_CONTROLLER):
            ordinals = ordinals[: get_mapping(deleted, "status").get("replicas", 0)]
    except TypeError:  # A count is not a number, so the API server will refuse this copy anyway.
        return
    for template in get_list(deleted, "spec", "volumeClaimTemplates"):
        for ordinal in ordinals:
            name = f"{get_name(template)}-{step.place.name}-{ordinal}"
            place = ObjectLocation("", "v1", CLAIMS, step.place.namespace, name)
            if is_valid_place(place):
                yield _UsedClaim(place, template, deletion.entry)


def _is_empty_successor(
    claim: _UsedClaim, live: JsonObject, records: Sequence[DeletionRecord]
) -> bool:
    """Whether the live PVC was created after the deletion, and nothing has given it data.

    After a first run of `undo`, the restored StatefulSet creates such a PVC. A second run must
    still report the loss.
    """
    created = parse_optional_time(get_string(live, "metadata", "creationTimestamp"))
    if created is None or created <= claim.deletion.at:
        return False
    source = ("spec", "dataSource", "name")
    if get_string(live, *source) != get_string(claim.template, *source):
        return False  # Somebody has restored it from a snapshot.
    volume = get_volume_name(live)
    if volume and not get_string(live, "metadata", "annotations", _BOUND_BY_CONTROLLER):
        return False  # Its creator has chosen the volume, as `undo` does.
    # The PVC also has data if it got the retained volume of an earlier PVC of the same name.
    for record in records:
        for listed in record.volumes:
            is_reserved = listed.name == volume and listed.claim == claim.place.namespaced_name
            if is_reserved and listed.uid != get_uid(live):
                return False
    return True
