"""Decides which deleted PVCs are restored, and whether each can get its old volume.

A PVC gets its data back only if it is bound to its old PersistentVolume, which a deletion record
must retain. If a newer PVC has the name, `--replace` deletes it and the workloads that use it. The
functions at the end check that this deletes no other PVC.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from countersign.cli.cluster.kubectl import KubectlClient
from countersign.features.undo.cli.plan.losses import deletes_its_claims
from countersign.features.undo.cli.plan.notes import NoteReason, StepNote
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.claims import (
    get_release_time,
    get_volume_name,
    is_bound,
    may_use_claim,
    mounts_claim,
)
from countersign.features.undo.cli.read.dependents import find_owners_of_claims
from countersign.features.undo.cli.read.live import list_all_pages
from countersign.features.undo.cli.read.records import DeletionRecord, RecordKind
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.kinds import CLAIMS
from countersign.kube.document import (
    JsonObject,
    get_name,
    get_owner_uids,
    get_string,
    get_uid,
    is_terminating,
)
from countersign.kube.times import format_time, parse_optional_time

# A volume's times have whole seconds, and come from another machine's clock than the history's.
_CLOCK_SKEW: Final = timedelta(seconds=2)


class _ReleasedClaim(NamedTuple):
    record: DeletionRecord
    claim: RecordedChange
    volume: JsonObject


class DangerToClaims(NamedTuple):
    workload: UndoStep
    note: StepNote


def find_retaining_record(
    records: Sequence[DeletionRecord], claim: UndoStep
) -> DeletionRecord | None:
    """Returns the newest record that retains the PVC's old volume, or None if none does.

    `records` must have the newest first. Several may list the same PVC, as when two deleted custom
    resources had mounted it. The record of the deletion that is being undone then wins: taking the
    volume from another record would count as undoing that record's deletion too.
    """
    binding = (get_volume_name(claim.wanted), claim.place.namespaced_name)
    by_claim_uid: dict[str, list[DeletionRecord]] = {}
    for record in records:
        for listed in record.volumes:
            is_retaining = not (record.is_unused or record.is_discarded)
            if is_retaining and (listed.name, listed.claim) == binding:
                by_claim_uid.setdefault(listed.uid, []).append(record)
    if not by_claim_uid:
        return None
    # Several PVCs of this name may have had the volume in turn. Only the latest counts.
    candidates = next(iter(by_claim_uid.values()))
    for record in candidates:
        if any(record.includes(deletion.entry) for deletion in claim.deletions):
            return record
    return candidates[0]


def needs_old_volume(step: UndoStep) -> bool:
    """Whether the step is for a deleted PVC that is not yet bound to its volume again."""
    volume = get_volume_name(step.wanted)
    if not (step.is_claim and volume) or step.action is UndoAction.CANNOT:
        return False
    is_back = get_volume_name(step.live) == volume and is_bound(step.live)
    return step.action is UndoAction.RESTORE or (step.recreates and not is_back)


def plan_binding(
    step: UndoStep, records: Sequence[DeletionRecord], volumes: Mapping[str, JsonObject]
) -> UndoStep:
    """Decides whether a deleted PVC can get its old volume back. Other steps are unchanged.

    The step is skipped if the volume is gone or not retained, since the PVC would come back empty.
    If the step writes nothing because a live PVC has the name, that PVC usually gets the volume.
    """
    if not needs_old_volume(step):
        return step
    volume = get_volume_name(step.wanted)
    record = find_retaining_record(records, step)
    if volume not in volumes:
        return step.skip(NoteReason.VOLUME_GONE.of(volume))
    if is_terminating(volumes[volume]):
        return step.skip(NoteReason.VOLUME_TERMINATING.of(volume))
    if record is None:
        return step.skip(NoteReason.VOLUME_NOT_RETAINED.of(volume))
    if step.writes:
        return step
    live_has_volume = bool(get_volume_name(step.live))
    # RELEASED means that the setting `retainVolumes: Always` kept the volume, without any approval.
    # Anybody may have created the live PVC, so it gets such a volume's data only with `--replace`.
    is_unreviewed = record.kind is RecordKind.RELEASED
    if step.action is UndoAction.DIFFERS and (live_has_volume or is_unreviewed):
        return step.skip(NoteReason.CLAIM_TAKEN.of(volume, format_time(record.until)))
    return step._replace(action=UndoAction.BIND, obstacles=())


def find_claims_deleted_with(
    steps: Sequence[UndoStep], records: Sequence[DeletionRecord], volumes: Mapping[str, JsonObject]
) -> list[RecordedChange]:
    """Returns the retained PVCs that belonged to the steps' objects when these were deleted.

    A PVC that was deleted earlier does not return. Its data is outdated, but a database's operator
    might choose it over the current data.
    """
    deleted = [step for step in steps if step.deletions and step.wanted]
    claims = {}
    for record, claim, volume in _list_released_claims(steps, records, volumes):
        users = (step for step in deleted if _may_belong_to(step, claim, record))
        if any(_was_in_use_at(volume, step.deletions[0].entry.at) for step in users):
            claims[claim.entry.place] = claim
    return list(claims.values())


def find_claims_mounted_by(
    steps: Sequence[UndoStep], records: Sequence[DeletionRecord], volumes: Mapping[str, JsonObject]
) -> list[RecordedChange]:
    """Returns the retained PVCs without which restored pods would start empty, or not at all."""
    restored = [step.wanted for step in steps if step.action is UndoAction.RESTORE]
    claims = {}
    for _, claim, _ in _list_released_claims(steps, records, volumes):
        if any(mounts_claim(manifest, claim.entry.place) for manifest in restored):
            claims[claim.entry.place] = claim
    return list(claims.values())


def _list_released_claims(
    steps: Sequence[UndoStep], records: Sequence[DeletionRecord], volumes: Mapping[str, JsonObject]
) -> Iterator[_ReleasedClaim]:
    """Yields the retained PVCs that have an unbound volume and no step yet.

    The oldest comes first, so that a caller's dict keeps the newest PVC of each name.
    """
    planned = {step.place for step in steps}
    for record in reversed(records):
        for claim in record.unpack_claims():
            volume = volumes.get(get_volume_name(claim.body["object"]))
            if volume and not is_bound(volume) and claim.entry.place not in planned:
                yield _ReleasedClaim(record, claim, volume)


def _may_belong_to(step: UndoStep, claim: RecordedChange, record: DeletionRecord) -> bool:
    """Whether the step's object owned the PVC, or may have used it."""
    if step.place.is_namespace:
        # Of a namespace's PVCs, only those count here that were retained as an agent's own work.
        return record.kind is RecordKind.OWN_WORK and record.namespaces == [step.place.name]
    is_owner = step.deletions[0].entry.uid in get_owner_uids(claim.body["object"])
    return is_owner or may_use_claim(step.wanted, claim.entry.place)


def _was_in_use_at(volume: JsonObject, time: datetime) -> bool:
    created = parse_optional_time(get_string(volume, "metadata", "creationTimestamp")) or time
    released = get_release_time(volume) or time
    return created - _CLOCK_SKEW <= time <= released + _CLOCK_SKEW


def list_replaced_with_claims(steps: Sequence[UndoStep]) -> list[UndoStep]:
    """Returns the workloads that use the PVCs which `--replace` replaces, and then those PVCs."""
    claims = [step for step in steps if step.is_claim and step.action is UndoAction.REPLACE]
    users = []
    for step in steps:
        can_be_recreated = step.wanted and step.action is not UndoAction.CANNOT
        if step.place.group != "apps" or not can_be_recreated:
            continue
        if any(may_use_claim(step.live, claim.place) for claim in claims):
            users.append(step)
    return [*users, *claims]


def refuse_replacements_that_lose_claims(
    cluster: KubectlClient, steps: Sequence[UndoStep]
) -> list[UndoStep]:
    """Skips all replacements of PVCs and their workloads, if one could delete another PVC."""
    group = list_replaced_with_claims(steps)
    danger = find_claims_lost_by_replacing(cluster, group)
    if danger is None:
        return list(steps)
    obstacles = (NoteReason.NOT_REPLACED.of(danger.workload.place), danger.note)
    places = {step.place for step in group}
    return [step.skip(*obstacles) if step.place in places else step for step in steps]


def find_claims_lost_by_replacing(
    cluster: KubectlClient, group: Sequence[UndoStep]
) -> DangerToClaims | None:
    """Returns the first workload in `group` whose deletion may delete a PVC outside the group.

    `group` has the steps that `--replace` deletes together (`list_replaced_with_claims`). The PVCs
    among them are safe, because their volumes are retained first.
    """
    retained_uids = [get_uid(step.live) for step in group if step.is_claim]
    for step in group:
        if step.is_claim:
            continue
        owners = find_owners_of_claims(cluster, step.place.namespace, ignored=retained_uids)
        if owners is None:
            return DangerToClaims(step, NoteReason.MAY_OWN_CLAIMS.of())
        if not (deletes_its_claims(step.live) or get_uid(step.live) in owners):
            continue
        if lost := _name_unretained_claims(cluster, step, retained_uids):
            return DangerToClaims(step, NoteReason.LOSES_CLAIMS.of(lost))
        if get_uid(step.live) in owners:  # The workload owns PVCs through other objects.
            return DangerToClaims(step, NoteReason.OWNS_CLAIMS.of())
    return None


def _name_unretained_claims(
    cluster: KubectlClient, step: UndoStep, retained_uids: Sequence[str]
) -> list[str]:
    """Names the live PVCs that the step's workload owns or may use, except the retained ones."""
    collection = ObjectLocation("", "v1", CLAIMS, step.place.namespace, "")
    names = []
    for claim in list_all_pages(cluster, collection.collection_path):
        place = collection._replace(name=get_name(claim))
        belongs = may_use_claim(step.live, place) or get_uid(step.live) in get_owner_uids(claim)
        if belongs and get_uid(claim) not in retained_uids:
            names.append(place.namespaced_name)
    return names
