"""Keeps the revisions of Helm's releases consistent with the objects that `undo` restores.

Helm stores each *revision* of a release in a Secret or ConfigMap (api/helm_storage.py). Revision 1 is
the installation, and each upgrade creates the next. To revert an upgrade, `undo` also deletes its
revision and the objects that it added, even without `--created`.

An agent can name and annotate objects as Helm does. So the name of a revision alone never makes
`undo` delete anything: the type and the contents must match too (`identify_release`). Even a real
revision never makes `undo` delete a kind that may hold data.
"""

import base64
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Final, NamedTuple

from countersign.api.helm_storage import (
    ReleaseTooLargeError,
    holds_revision,
    parse_revision_name,
    unpack_release,
)
from countersign.features.undo.cli.plan.notes import NoteReason, StepNote
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.presence import Unreadable
from countersign.features.undo.history.entry import (
    CREATE,
    DELETE,
    UPDATE,
    HistoryEntry,
    ObjectLocation,
    compress_body,
)
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.kinds import is_custom_resource_group
from countersign.kube.document import (
    JsonObject,
    copy_json,
    get_list,
    get_mapping,
    get_name,
    get_string,
    get_uid,
)

_STORAGE_GROUPS: Final = ("snapshot.storage.k8s.io", "objectstorage.k8s.io")


def rewind_uninstalled_revisions(changes: Sequence[RecordedChange]) -> list[RecordedChange]:
    """Gives the copies of deleted revisions the status that they had before `helm uninstall`.

    Helm sets the last revision to `uninstalling` before it deletes the revisions. If that update is
    selected, reverting it gives the old status. But it may not be, and `recordDeletions: Always`
    does not even record it. The old status is then inferred. It was `failed` if another revision of
    the release was still `deployed`, because an earlier revision keeps that status only if the last
    one has failed. Otherwise it was `deployed`.
    """
    reverted = {each.entry.uid for each in changes if each.selected and get_replaced_status(each)}
    statuses = {}
    still_deployed = set()
    for index, change in enumerate(changes):
        release, revision = parse_revision_name(change.entry.place)
        is_restored = change.selected and change.entry.operation == DELETE
        if revision and is_restored and change.entry.uid not in reverted:
            statuses[index] = get_string(change.body, "object", "metadata", "labels", "status")
            if statuses[index] == "deployed":
                still_deployed.add(release)
    rewound = list(changes)
    for index, status in statuses.items():
        if status == "uninstalling":
            release, _ = parse_revision_name(changes[index].entry.place)
            old_status = "failed" if release in still_deployed else "deployed"
            rewound[index] = _set_status(changes[index], old_status)
    return rewound


def _set_status(deletion: RecordedChange, status: str) -> RecordedChange:
    """Returns the deletion with this status in its copy, both in the label and in Helm's data."""
    place = deletion.entry.place
    document = copy_json(deletion.body["object"])
    try:
        release = unpack_release(place, document)
    except ReleaseTooLargeError:
        # The revision is restored with the status `uninstalling`, and the verdict warns that it
        # was not checked (absent.py).
        return deletion
    if not release:
        return deletion
    info = {**get_mapping(release, "info"), "status": status, "description": "Restored by undo"}
    info.pop("deleted", None)
    document["data"]["release"] = _encode_release(place, {**release, "info": info})
    document["metadata"]["labels"]["status"] = status
    return deletion._replace(body={"object": document})


def _encode_release(place: ObjectLocation, release: JsonObject) -> str:
    """Returns the value of `data.release` for the object at this place."""
    encoded = base64.b64encode(compress_body(release))
    if place.resource == "secrets":
        encoded = base64.b64encode(encoded)
    return encoded.decode()


def identify_release(step: UndoStep) -> UndoStep:
    """Sets the step's `release` and `revision`, if its object belongs to Helm.

    An object with the name of a revision counts as one in two cases:

    - Its contents are that revision. They come from the live object, or else from a recorded copy.
    - There are no contents to check: it is gone or cannot be read, and has no copy. Such a step can
      make `undo` skip a release, but never delete anything.

    Any other object, including one that is too large to unpack, gets only the release that its
    annotations name.
    """
    release, revision = parse_revision_name(step.place)
    if revision:
        copies = [get_mapping(change.body, "object") for change in step.changes]
        documents = [document for document in (step.live, *copies) if document]
        if not documents or _is_revision(step.place, documents[0], if_too_large=False):
            return step._replace(release=release, revision=revision)
    for document in (step.live, step.wanted):
        if annotated := get_annotated_release(document):
            return step._replace(release=annotated)
    return step


def get_annotated_release(document: JsonObject) -> str:
    """Returns the release that the object's own annotations name, as NAMESPACE/NAME, or ""."""
    annotations = get_mapping(document, "metadata", "annotations")
    name = get_string(annotations, "meta.helm.sh/release-name")
    if not name:
        return ""
    return f"{get_string(annotations, 'meta.helm.sh/release-namespace')}/{name}"


def _is_revision(place: ObjectLocation, document: JsonObject, *, if_too_large: bool) -> bool:
    """Whether the object holds the revision that its name says.

    Returns `if_too_large` if it is too large to unpack. Pass the answer with which `undo` deletes
    and reverts less.
    """
    try:
        return holds_revision(place, document)
    except ReleaseTooLargeError:
        return if_too_large


class HelmUpgrade(NamedTuple):
    """One run of `helm upgrade`, as the history shows it."""

    creation: HistoryEntry
    """The creation of its revision, with which it began."""
    end: datetime | None
    """When the upgrade ended, or None if the history does not show that."""

    def includes(self, entry: HistoryEntry) -> bool:
        """Whether the user who began the upgrade made this change during it.

        The writes of `undo` never count. Nor do the deletions that `recordDeletions: Always` has
        recorded (`entry.always`), which are selected by rules of their own (select/causes.py).
        """
        if entry.always or entry.undo_run:
            return False
        if entry.username != self.creation.username or entry.at < self.creation.at:
            return False
        return self.end is None or entry.at <= self.end


def find_helm_upgrades(revision_changes: Sequence[RecordedChange]) -> Iterator[HelmUpgrade]:
    """Yields an upgrade for each creation of a revision other than revision 1."""
    for change in revision_changes:
        entry = change.entry
        if entry.operation == CREATE and parse_revision_name(entry.place).revision > 1:
            yield HelmUpgrade(entry, _find_end_of_upgrade(entry, revision_changes))


def _find_end_of_upgrade(
    creation: HistoryEntry, revision_changes: Sequence[RecordedChange]
) -> datetime | None:
    """Returns when the upgrade ended that began with this `creation` of a revision.

    Helm creates the revision with a pending status, and updates it before each hook, so not every
    update is the end. The end is the first of these that the history has, or else None:

    1. the update that changed the pending status;
    2. the revision's last update whose contents are lost, since that may have changed the status;
    3. the moment before the release's next revision was created.
    """
    release = parse_revision_name(creation.place).release
    lost_update_times: list[datetime] = []
    for change in sorted(revision_changes, key=lambda change: change.entry.at):
        entry = change.entry
        if entry.at <= creation.at or parse_revision_name(entry.place).release != release:
            continue
        if entry.operation == CREATE:
            return max(lost_update_times, default=entry.at - datetime.resolution)
        if entry.operation == UPDATE and entry.uid == creation.uid:
            if get_replaced_status(change).startswith("pending-"):
                return entry.at
            if entry.lost:
                lost_update_times.append(entry.at)
    return max(lost_update_times, default=None)


def get_replaced_status(change: RecordedChange) -> str:
    """Returns the status that a revision had before this update, or "" if it kept its status."""
    for field in get_list(change.body, "fields"):
        if field["path"] == ["metadata", "labels", "status"]:
            return get_string(field, "old")
    return ""


def select_new_revisions(steps: Iterable[UndoStep]) -> list[UndoStep]:
    """Returns the steps for the revisions that the selected changes created."""
    return [
        step
        for step in steps
        if step.revision and step.changes and step.changes[0].entry.operation == CREATE
    ]


def select_reverted_upgrades(steps: Iterable[UndoStep]) -> list[UndoStep]:
    """Returns the steps that delete a revision.

    A step also counts if it was skipped because its revision may own PVCs, which cannot be read.
    """
    return [
        step
        for step in steps
        if step.revision
        and (step.action is UndoAction.DELETE or NoteReason.MAY_OWN_CLAIMS in step.note_reasons)
    ]


def adjust_steps_for_release(
    steps: Sequence[UndoStep], release: str, live_revisions: Sequence[JsonObject] | Unreadable
) -> list[UndoStep]:
    """Adjusts the steps of a release of which the selected changes have created a revision.

    The changes *installed* the release if they created revision 1, and otherwise *upgraded* it.
    The first case that applies decides:

    1. They upgraded it, and its revisions cannot be read, so there may be a later one. All steps
       of the release are skipped. The same happens if one of their revisions is malformed.
    2. It has a later revision that they did not create, and that an undo would contradict. After
       an installation, the steps that write are skipped. After an upgrade, all steps are.
    3. They installed it. The steps stay as they are, so only `--created` deletes its objects.
    4. None of their revisions exists now. The steps stay as they are.
    5. Otherwise the upgrade is reverted as a whole, which deletes what it added.

    If a malformed or later revision blocks an upgrade's revert, running `undo` again cannot help.
    So the user is told to ask the team that owns the release to deploy the right version.
    """
    created = [step for step in select_new_revisions(steps) if step.release == release]
    first = min(step.revision for step in created)
    is_installation = first == 1
    name = release.partition("/")[2]
    ask_owner = NoteReason.LEFT_TO_OWNER.of(str(first))
    # 1. Unreadable or malformed revisions
    if isinstance(live_revisions, Unreadable):
        why = NoteReason.RELEASE_UNREADABLE.of(live_revisions.error)
        if live_revisions.is_denied:
            why = NoteReason.RELEASE_FORBIDDEN.of()
        return list(steps) if is_installation else _skip_release(steps, release, why)
    if not is_installation and any(NoteReason.MALFORMED in step.note_reasons for step in created):
        return _skip_release(steps, release, NoteReason.RELEASE_MALFORMED.of(name), ask_owner)
    # 2. A later revision
    if _has_later_revision(created, live_revisions):
        why = NoteReason.LATER_REVISION.of(name)
        if is_installation:
            return _skip_writes_to_releases(steps, {release}, why)
        return _skip_release(steps, release, why, ask_owner)
    # 3. and 4. An installation, or no revision left to delete
    if is_installation or not any(step.live for step in created):
        return list(steps)
    # 5. Revert the upgrade
    return [_plan_deletion_if_new(step) if step.release == release else step for step in steps]


def _has_later_revision(created: Sequence[UndoStep], live_revisions: Iterable[JsonObject]) -> bool:
    """Whether the release has a later live revision that the selected changes did not create."""
    uids = {step.changes[0].entry.uid for step in created}
    first = min(step.revision for step in created)
    for document in live_revisions:
        place = created[0].place._replace(name=get_name(document))
        release, revision = parse_revision_name(place)
        if release != created[0].release or revision <= first or get_uid(document) in uids:
            continue
        if _is_revision(place, document, if_too_large=True):
            return True
    return False


def _plan_deletion_if_new(step: UndoStep) -> UndoStep:
    """Makes the step delete its object, if the reverted upgrade added it and that is safe.

    A new object stays if it may hold data. It also stays if somebody else has changed it since,
    unless it is a revision.

    With `--created`, a new object that stays has an obstacle (objects.py), which makes `undo` fail.
    The obstacle is cleared if the object is deleted after all, or if it is `NEW_WITH_DATA`: a PVC,
    for example, is meant to outlast the revert.
    """
    is_new = step.live and not step.wanted
    if not is_new or step.action is not UndoAction.STAYS:
        return step
    place = step.place
    if NoteReason.NEW_WITH_DATA in step.note_reasons:
        return step._replace(notes=[NoteReason.NEW_WITH_DATA.of()], obstacles=())
    if not (step.is_new_and_untouched or step.revision):
        return step
    if is_custom_resource_group(place.group) or place.group.endswith(_STORAGE_GROUPS):
        return step.take(UndoAction.STAYS, NoteReason.NEW_IN_RELEASE_WITH_DATA.of())
    step = step._replace(obstacles=())
    return step.take(UndoAction.DELETE, NoteReason.NEW_IN_RELEASE.of(step.release))


def skip_reinstalled_releases(steps: Sequence[UndoStep]) -> list[UndoStep]:
    """Skips the writes that would restore an uninstalled release that has been installed again.

    A new installation counts from revision 1 again. So it shows as a name conflict (`DIFFERS`):
    a deleted revision's name now belongs to a revision with other contents.
    """
    why = NoteReason.REINSTALLED.of()
    steps = list(steps)
    reinstalled = set()
    for index, step in enumerate(steps):
        if step.revision and step.action is UndoAction.DIFFERS:
            steps[index] = step.skip(why, action=UndoAction.DIFFERS)
            reinstalled.add(step.release)
    return _skip_writes_to_releases(steps, reinstalled, why)


def skip_with_whole_upgrades(
    steps: Sequence[UndoStep],
    obstacles: Mapping[ObjectLocation, StepNote],
    why: StepNote | None = None,
) -> list[UndoStep]:
    """Returns the steps, skipping those in `obstacles` and the rest of their Helm upgrades.

    So no upgrade is reverted only in part. `why` is the obstacle of an upgrade's other objects.
    """
    reverted = {revision.release for revision in select_reverted_upgrades(steps)}
    releases = reverted & {step.release for step in steps if step.place in obstacles}
    steps = [
        step.skip(obstacles[step.place]) if step.place in obstacles else step for step in steps
    ]
    return _skip_writes_to_releases(steps, releases, why or NoteReason.UPGRADE_SKIPPED.of())


def _skip_release(steps: Sequence[UndoStep], release: str, *obstacles: StepNote) -> list[UndoStep]:
    return [step.skip(*obstacles) if step.release == release else step for step in steps]


def _skip_writes_to_releases(
    steps: Sequence[UndoStep], releases: Collection[str], why: StepNote
) -> list[UndoStep]:
    return [step.skip(why) if step.release in releases and step.writes else step for step in steps]
