"""Keeps Helm's release records consistent with the objects that `undo` restores.

An agent can name and annotate objects as Helm does. So a record counts only by its type and
contents, and even a real one never makes `undo` delete a kind that may hold data.
"""

import base64
import re
import zlib
from collections.abc import Collection, Iterable, Iterator, Sequence
from datetime import datetime
from typing import Final

from countersign.features.undo.cli.plan.notes import StepCause, StepNote
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.history.entry import (
    CREATE,
    UPDATE,
    HistoryEntry,
    ObjectLocation,
    compress_body,
)
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.kinds import DATA_HOLDING_KINDS, is_custom_resource_group
from countersign.kube.document import (
    JsonObject,
    copy_json,
    get_list,
    get_mapping,
    get_name,
    get_string,
    get_uid,
    parse_json,
)

# Helm limits a release's name to 53 characters.
_RECORD_NAME: Final = r"sh\.helm\.release\.v1\.([a-z0-9](?:[-.a-z0-9]{0,51}[a-z0-9])?)\.v([0-9]+)"
_SECRET_TYPE: Final = "helm.sh/release.v1"  # noqa: S105  # the type of a Secret, not a password
_MAX_RELEASE_BYTES: Final = 64 * 1024 * 1024
_STORAGE_GROUPS: Final = ("snapshot.storage.k8s.io", "objectstorage.k8s.io")


def parse_revision_name(place: ObjectLocation) -> tuple[str, int]:
    """Return the release, as NAMESPACE/NAME, and the revision of a record at this place.

    Return ("", 0) if Helm would store no record there.
    """
    found = re.fullmatch(_RECORD_NAME, place.name)
    if not found or place.qualified_resource not in ("secrets", "configmaps"):
        return "", 0
    return f"{place.namespace}/{found[1]}", int(found[2])


def holds_revision(place: ObjectLocation, document: JsonObject) -> bool:
    """Whether the Secret or ConfigMap holds the revision that its name says."""
    release = unpack_release(place, document)
    return place.name == f"sh.helm.release.v1.{release.get('name')}.v{release.get('version')}"


def unpack_release(place: ObjectLocation, document: JsonObject) -> JsonObject:
    """Empty if the object holds none."""
    is_secret = place.resource == "secrets"
    if is_secret and get_string(document, "type") != _SECRET_TYPE:
        return {}
    try:
        packed = base64.b64decode(get_string(document, "data", "release"))
        if is_secret:
            packed = base64.b64decode(packed)
        unpacked = zlib.decompressobj(16 + zlib.MAX_WBITS).decompress(packed, _MAX_RELEASE_BYTES)
        return get_mapping(parse_json(unpacked))
    except (ValueError, zlib.error):
        return {}


def rewind_uninstalled_revisions(changes: Sequence[RecordedChange]) -> list[RecordedChange]:
    """Reverts the update with which Helm marks a release as `uninstalling` before it deletes it.

    `recordDeletions: Always` records no updates, so the old status is inferred: an earlier revision
    stays `deployed` only if the last one has failed.
    """
    statuses = {
        index: get_string(each.body, "object", "metadata", "labels", "status")
        for index, each in enumerate(changes)
        if each.entry.always and each.selected and parse_revision_name(each.entry.place)[1]
    }
    releases = {index: parse_revision_name(changes[index].entry.place)[0] for index in statuses}
    failed = {releases[index] for index, status in statuses.items() if status == "deployed"}
    rewound = list(changes)
    for index, status in statuses.items():
        if status == "uninstalling":
            old_status = "failed" if releases[index] in failed else "deployed"
            rewound[index] = _set_status(changes[index], old_status)
    return rewound


def _set_status(deletion: RecordedChange, status: str) -> RecordedChange:
    place = deletion.entry.place
    record = copy_json(deletion.body["object"])
    release = unpack_release(place, record)
    if not release:
        return deletion
    info = {**get_mapping(release, "info"), "status": status, "description": "Restored by undo"}
    info.pop("deleted", None)
    packed = base64.b64encode(compress_body({**release, "info": info}))
    if place.resource == "secrets":
        packed = base64.b64encode(packed)
    record["data"]["release"] = packed.decode()
    record["metadata"]["labels"]["status"] = status
    return deletion._replace(body={"object": record})


def identify_release(step: UndoStep) -> UndoStep:
    """The step with its `release` and `revision`, if its object belongs to Helm.

    A record that cannot be read, or is gone without a copy, counts by its name. Such a record can
    make `undo` skip a release, but never delete anything.
    """
    release, revision = parse_revision_name(step.place)
    if revision:
        copies = [get_mapping(each.body, "object") for each in step.changes]
        known = next(filter(None, [step.live, *copies]), None)
        if known is None or holds_revision(step.place, known):
            return step._replace(release=release, revision=revision)
    for document in (step.live, step.wanted):
        annotations = get_mapping(document, "metadata", "annotations")
        if name := get_string(annotations, "meta.helm.sh/release-name"):
            namespace = get_string(annotations, "meta.helm.sh/release-namespace")
            return step._replace(release=f"{namespace}/{name}")
    return step


def find_helm_upgrades(
    record_changes: Sequence[RecordedChange], entries: Sequence[HistoryEntry]
) -> Iterator[tuple[ObjectLocation, set[str]]]:
    """Yield the record of each upgrade in `record_changes`.

    With each record come the names of the `entries` that the same user caused during the upgrade.
    """
    for change in record_changes:
        made = change.entry
        if made.operation != CREATE or parse_revision_name(made.place)[1] <= 1:
            continue
        end = _find_end_of_upgrade(made, record_changes)
        during = {
            each.name
            for each in entries
            if each.username == made.username and made.at <= each.at <= (end or each.at)
        }
        yield made.place, during


def _find_end_of_upgrade(
    made: HistoryEntry, record_changes: Sequence[RecordedChange]
) -> datetime | None:
    """Return when the upgrade that created a record ended, or None if the history does not show it.

    Helm creates the record as pending, and updates it before each hook. The upgrade ends with the
    update that changes its status. Without such an update, it ends with the last update whose
    contents are unknown, or else just before the release's next record is created.
    """
    release = parse_revision_name(made.place)[0]
    updates: list[datetime] = []
    for change in sorted(record_changes, key=lambda each: each.entry.at):
        entry = change.entry
        if entry.at <= made.at or parse_revision_name(entry.place)[0] != release:
            continue
        if entry.operation == CREATE:
            return max(updates, default=entry.at - datetime.resolution)
        if entry.operation == UPDATE and entry.uid == made.uid:
            if any(map(_leaves_pending, get_list(change.body, "fields"))):
                return entry.at
            if entry.lost:  # Any of the updates whose contents are unknown may be the last.
                updates.append(entry.at)
    return max(updates, default=None)


def _leaves_pending(field: JsonObject) -> bool:
    is_status = field["path"] == ["metadata", "labels", "status"]
    return is_status and get_string(field, "old").startswith("pending-")


def select_new_revisions(steps: Iterable[UndoStep]) -> list[UndoStep]:
    """The steps for the release records that the selected changes created."""
    return [
        each
        for each in steps
        if each.revision and each.changes and each.changes[0].entry.operation == CREATE
    ]


def adjust_steps_for_release(
    steps: Sequence[UndoStep], record: UndoStep, live_records: Sequence[JsonObject] | None
) -> list[UndoStep]:
    """Adjust the steps of the release to which the new `record` belongs.

    `live_records` are the objects with the labels of its records, or None if they cannot be read.
    """
    own = [each for each in select_new_revisions(steps) if each.release == record.release]
    first = min(each.revision for each in own)
    namespace, _, name = record.release.partition("/")
    rollback = StepCause.NEEDS_ROLLBACK.of(name, str(first - 1), namespace)
    if first > 1 and live_records is None:
        return _skip_release(steps, record.release, StepCause.RELEASE_UNREADABLE.of(name), rollback)
    if _has_later_revision(own, live_records or ()):
        why = StepCause.LATER_REVISION.of(name)
        if first == 1:
            return _skip_writes_to_releases(steps, {record.release}, why)
        return _skip_release(steps, record.release, why, rollback)
    if first == 1 or not any(each.live for each in own):
        return list(steps)
    return [
        _plan_deletion_if_new(each) if each.release == record.release else each for each in steps
    ]


def _has_later_revision(own: Sequence[UndoStep], live_records: Iterable[JsonObject]) -> bool:
    uids = {each.changes[0].entry.uid for each in own}
    first = min(each.revision for each in own)
    for document in live_records:
        place = own[0].place._replace(name=get_name(document))
        release, revision = parse_revision_name(place)
        is_later = release == own[0].release and revision > first
        if is_later and get_uid(document) not in uids and holds_revision(place, document):
            return True
    return False


def _plan_deletion_if_new(step: UndoStep) -> UndoStep:
    if step.wanted or not step.live or step.action is not UndoAction.STAYS:
        return step
    place = step.place
    if place.qualified_resource in DATA_HOLDING_KINDS:
        return step._replace(notes=[StepCause.NEW_WITH_DATA.of()], obstacles=())
    if not (step.is_new_and_untouched or step.revision):
        return step
    if is_custom_resource_group(place.group) or place.group.endswith(_STORAGE_GROUPS):
        return step.take(UndoAction.STAYS, StepCause.NEW_IN_RELEASE_WITH_DATA.of())
    return step._replace(obstacles=()).take(
        UndoAction.DELETE, StepCause.NEW_IN_RELEASE.of(step.release)
    )


def skip_reinstalled_releases(steps: Sequence[UndoStep]) -> list[UndoStep]:
    """Do not restore an uninstalled Helm release if it has been installed again."""
    taken = {each.release for each in steps if each.revision and each.action is UndoAction.DIFFERS}
    return _skip_writes_to_releases(steps, taken, StepCause.REINSTALLED.of())


def skip_with_whole_upgrades(
    steps: Sequence[UndoStep], places: Collection[ObjectLocation], reason: StepNote
) -> list[UndoStep]:
    """Skip these objects, and the Helm upgrades that they are part of.

    So no upgrade is reverted only in part.
    """
    reverted = {
        each.release for each in steps if each.revision and each.action is UndoAction.DELETE
    }
    releases = reverted & {each.release for each in steps if each.place in places}
    steps = [each.skip(reason) if each.place in places else each for each in steps]
    return _skip_writes_to_releases(steps, releases, StepCause.UPGRADE_SKIPPED.of())


def _skip_release(steps: Sequence[UndoStep], release: str, *reasons: StepNote) -> list[UndoStep]:
    return [each.skip(*reasons) if each.release == release else each for each in steps]


def _skip_writes_to_releases(
    steps: Sequence[UndoStep], releases: Collection[str], why: StepNote
) -> list[UndoStep]:
    return [each.skip(why) if each.release in releases and each.writes else each for each in steps]
