"""Keeps the writes of `undo` itself from deleting data.

An object *stands for data* if its manifest only describes a database, a topic or the like. The
history saves the manifest, but not the data. For example, if an agent has added a shard to a
database, the old manifest makes the database's operator delete that shard. So `undo`:

- does not delete such an object (objects.py), nor the owner of a PVC, nor a custom resource that
  owns such an object (`spare_owners_of_data`);
- gives it older contents only after a question about that object (`add_questions`, consent.py);
- skips a revert that sets a volume's reclaim policy to Delete, adds an owner, or scales down a
  StatefulSet that then deletes its PVCs (`could_revert_delete_data`).

`--replace` retains a PVC's volume before it deletes the PVC, and has its own checks (volumes.py).
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Final, Protocol

from countersign.api.deletion_triggers import DELETION_TRIGGERS
from countersign.features.undo.cli.add_ons import find_add_ons
from countersign.features.undo.cli.plan.compare import RESTARTED_AT, name_fields
from countersign.features.undo.cli.plan.notes import NoteReason, StepNote
from countersign.features.undo.cli.plan.question_values import describe_fields
from countersign.features.undo.cli.plan.rewind import is_bookkeeping
from countersign.features.undo.cli.plan.step import RECREATIONS, UndoAction, UndoStep
from countersign.features.undo.cli.read.claims import list_ordinals
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.fields import diff_fields
from countersign.features.undo.history.kinds import CLAIMS, is_custom_resource_group
from countersign.features.undo.history.manifests import build_restore_manifest
from countersign.features.undo.history.validation import MALFORMED_DATA_ERRORS
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_owner_uids,
    get_string,
    get_uid,
    is_terminating,
    trace_owners,
)
from countersign.kube.errors import CountersignError

# No controller changes these kinds' data to match their manifests. Only deleting them loses data.
_PASSIVE_KINDS: Final = ("namespaces", CLAIMS)
_RECONCILE_REQUESTS: Final = (RESTARTED_AT, "argocd.argoproj.io/refresh", "reconcile.fluxcd.io/")


class Ownership(Protocol):
    def find_owners_of_claims(self, namespace: str, /) -> set[str] | None:
        """The UIDs of the PVCs' direct and indirect owners, or None if one cannot be read."""

    def read_dependents(
        self, owners: Sequence[JsonObject], /
    ) -> Mapping[ObjectLocation, JsonObject]:
        """Returns what these objects own, directly or not. Raises CountersignError."""


def stands_for_data(place: ObjectLocation, document: JsonObject, exempt: Collection[str]) -> bool:
    """Whether the object's kind, or one of its finalizers, shows that there is data behind it.

    `exempt` are the finalizers that do not count: the Helm value `exemptFinalizers`.
    """
    from countersign.api.finalizers import list_protecting_finalizers  # noqa: PLC0415  # Imported lazily for a fast start
    from countersign.api.protected_kinds import DATA_KINDS  # noqa: PLC0415  # Likewise
    from countersign.api.types import GroupResource  # noqa: PLC0415  # Likewise

    kind = GroupResource(place.group, place.resource)
    # `list_protecting_finalizers` ignores a terminating object, but its data may still exist.
    # So pass only the finalizers, without the deletionTimestamp.
    alive = {"metadata": {"finalizers": get_list(document, "metadata", "finalizers")}}
    return kind in DATA_KINDS or bool(list_protecting_finalizers(kind, alive, exempt))


def spare_owners_of_data(
    cluster: Ownership, steps: Sequence[UndoStep], exempt: Collection[str]
) -> list[UndoStep]:
    """Skips each deletion that would, or might, also delete an object that stands for data."""
    removals = [step for step in steps if step.action is UndoAction.DELETE]
    # Only the dependents of custom resources are searched. The search must list every kind, and
    # its failure must not block the revert of a Helm upgrade that has only built-in kinds.
    custom_removals = [step for step in removals if is_custom_resource_group(step.place.group)]
    dangers = _find_owners_of_data(cluster, custom_removals, exempt) if custom_removals else {}
    for step in removals:
        if danger := _explain_danger_to_claims(cluster, step):
            dangers[step.place] = danger
    return [
        step.skip(dangers[step.place], action=UndoAction.STAYS) if step.place in dangers else step
        for step in steps
    ]


def _find_owners_of_data(
    cluster: Ownership, steps: Sequence[UndoStep], exempt: Collection[str]
) -> dict[ObjectLocation, StepNote]:
    try:
        owned = cluster.read_dependents([step.live for step in steps])
    except CountersignError as error:
        return {step.place: NoteReason.MAY_OWN_DATA.of(str(error)) for step in steps}
    data = [owned[place] for place in owned if stands_for_data(place, owned[place], exempt)]
    owners = trace_owners(data, {get_uid(document): document for document in owned.values()})
    return {step.place: NoteReason.OWNS_DATA.of() for step in steps if get_uid(step.live) in owners}


def _explain_danger_to_claims(cluster: Ownership, step: UndoStep) -> StepNote | None:
    """Returns a note if deleting the live object would or might delete a PVC, and else None."""
    owners = cluster.find_owners_of_claims(step.place.namespace)
    if owners is None:
        return NoteReason.MAY_OWN_CLAIMS.of()
    if deletes_its_claims(step.live) or get_uid(step.live) in owners:
        return NoteReason.OWNS_CLAIMS.of()
    return None


def deletes_its_claims(live: JsonObject) -> bool:
    """Whether the object is a StatefulSet whose PVCs are deleted with it."""
    policy = get_string(live, "spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted")
    return policy == "Delete"


def add_questions(
    cluster: Ownership | None,
    steps: Sequence[UndoStep],
    exempt: Collection[str],
    later: Sequence[RecordedChange] = (),
) -> list[UndoStep]:
    """Sets the `question` of each step that gives older contents to an object with data.

    A deleted object's data may have outlived it, so a restore is compared with the version that was
    deleted last. If the object was recreated and deleted again after the selected deletion, the
    caller passes the last deletion in `later`.

    The command `changes` passes no `cluster`, to save reads. It is then unknown whether a custom
    resource owns a live PVC. If the question depends on that, the step gets `may_get_question`.
    """
    deletions = {step.place.key: step.deletions[-1] for step in steps if step.deletions}
    deletions |= {change.entry.place.key: change for change in later if not change.entry.lost}
    copies = {get_uid(step.deleted_copy): step.deleted_copy for step in steps}
    former_owners = trace_owners([step.deleted_copy for step in steps if step.is_claim], copies)

    def add_question(step: UndoStep) -> UndoStep:
        deletion = deletions.get(step.place.key) if step.action is UndoAction.RESTORE else None
        latest = get_mapping(deletion.body, "object") if deletion else step.live
        try:
            fields = [field for field in _diff_with(step, latest) if _may_cause_loss(step, field)]
            if not fields:
                return step
            if not _has_data(cluster, step, latest, exempt, former_owners):
                is_undecided = cluster is None and is_custom_resource_group(step.place.group)
                return step._replace(may_get_question=is_undecided)
            values = describe_fields(step, latest, fields)
        except MALFORMED_DATA_ERRORS:
            return step.skip(NoteReason.MALFORMED.of())
        names = name_fields(fields)
        question = NoteReason.MAY_LOSE_DATA.of(names)
        if deletion:
            question = NoteReason.OLDER_THAN_DELETED.of([deletion.entry.name], names)
        return step._replace(question=question, question_values=values)

    return [add_question(step) for step in steps]


def _has_data(
    cluster: Ownership | None,
    step: UndoStep,
    latest: JsonObject,
    exempt: Collection[str],
    former_owners: set[str],
) -> bool:
    """Whether data may depend on the object. `former_owners` are the UIDs that owned PVCs."""
    versions = (latest, step.wanted, step.deleted_copy)
    if any(stands_for_data(step.place, version, exempt) for version in versions):
        return True
    if not is_custom_resource_group(step.place.group):
        return False
    defines_data = any(row.defines_data for row in find_add_ons(step.place, step.wanted))
    if defines_data or step.old_uids & former_owners:
        return True
    return cluster is not None and bool(_explain_danger_to_claims(cluster, step))


def _diff_with(step: UndoStep, latest: JsonObject) -> Sequence[JsonObject]:
    """Returns the fields in which what the step writes differs from the `latest` version."""
    if step.action is UndoAction.REVERT:
        return diff_fields(step.wanted, latest)
    is_passive = step.place.qualified_resource in _PASSIVE_KINDS
    if step.action not in RECREATIONS or is_passive:
        return []
    if not latest or latest == step.wanted:
        return []
    written = build_restore_manifest(step.place, step.wanted)
    return diff_fields(written, build_restore_manifest(step.place, latest))


def _may_cause_loss(step: UndoStep, field: JsonObject) -> bool:
    """Whether a controller might delete data if this field gets its old value.

    Most labels do not count, because Helm relabels every object at each upgrade. Most annotations
    do, because they often hold a deletion policy.
    """
    is_passive = step.place.qualified_resource in _PASSIVE_KINDS
    match field["path"]:
        case [*_, "metadata", member, key] if member == "labels" or is_passive:
            return _triggers_deletion(member, key, field)
        case [*_, "metadata", "annotations", str(key)]:
            return not (is_bookkeeping(field) or key.startswith(_RECONCILE_REQUESTS))
        case [*_, "template", "metadata"]:  # For example, the template got its first label.
            old = {"spec": {"metadata": get_mapping(field, "old")}}
            new = {"spec": {"metadata": get_mapping(field, "new")}}
            return any(_may_cause_loss(step, inner) for inner in diff_fields(old, new))
        case ["spec", *_, "containers" | "initContainers", {}, "image"]:
            # An older image counts only for a known kind, such as a database. Ignore finalizers.
            return stands_for_data(step.place, document={}, exempt=())
        case ["metadata", "finalizers"] if is_terminating(step.live):
            return True  # The revert may remove the last finalizer, which completes the deletion.
        case _:
            return not is_passive


def _triggers_deletion(member: str, key: str, field: JsonObject) -> bool:
    """Whether a tool may delete the object once this label or annotation has its old value."""
    rows = [row for row in DELETION_TRIGGERS if (row.member, row.key) == (member, key)]
    if not rows:
        return False
    from countersign.decision.deletion_triggers import is_triggered  # noqa: PLC0415  # Imported lazily for a fast start

    live = {"metadata": {member: {key: field.get("new")}}}
    wanted = {"metadata": {member: {key: field.get("old")}}}
    return any(is_triggered(row, live, wanted) for row in rows)


def could_revert_delete_data(wanted: JsonObject, live: JsonObject) -> bool:
    """Whether the revert would make a controller delete PVCs, a disk, or the object itself."""
    policy = ("spec", "persistentVolumeReclaimPolicy")
    frees_disk = get_string(wanted, *policy) == "Delete" and get_string(live, *policy) != "Delete"
    # If the added owner is gone, the garbage collector may delete the object.
    gains_owner = not get_owner_uids(wanted) <= get_owner_uids(live)
    return frees_disk or gains_owner or drops_claims(wanted, live)


def drops_claims(wanted: JsonObject, live: JsonObject) -> bool:
    """Whether a StatefulSet would lose pods, and delete their PVCs."""
    if get_string(wanted, "spec", "persistentVolumeClaimRetentionPolicy", "whenScaled") != "Delete":
        return False
    wanted_ordinals = list_ordinals(wanted)
    live_ordinals = list_ordinals(live)
    if not live_ordinals:
        return False
    return live_ordinals[0] not in wanted_ordinals or live_ordinals[-1] not in wanted_ordinals
