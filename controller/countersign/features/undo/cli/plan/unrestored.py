"""Finds the selected copies that a step does not restore.

Several objects may have had one name, and a step restores only one of them. It also restores no
object that the selected changes both created and deleted. If such a copy holds something that would
be lost, its changes are taken out of the step. So they are never marked as undone, and `undo` names
the copy, with the command that restores it.

For example, an agent creates a ConfigMap, Bob edits it, and the agent deletes it. Undoing the
agent's changes leaves it deleted, although its copy holds Bob's work.
"""

from collections.abc import Sequence

from countersign.features.undo.cli.plan.compare import compare_with_recreated, is_regenerated
from countersign.features.undo.cli.plan.rewind import Version
from countersign.features.undo.history.entry import CREATE, DELETE, UPDATE
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.fields import matches_digest, strip_metadata_and_status
from countersign.features.undo.history.kinds import would_creation_start_backup_or_job
from countersign.kube.document import JsonObject, get_mapping, get_string


def find_unrestored_copies(
    changes: Sequence[RecordedChange], *, created: bool
) -> list[RecordedChange]:
    """Returns the deletions whose copies the step does not restore, and the user may still want.

    `changes` are the stored changes of one name, the oldest first, including undone ones. With
    `created` (the flag `--created`), the user does not want the objects that the changes created.
    """
    by_uid: dict[str, list[RecordedChange]] = {}
    for change in changes:
        by_uid.setdefault(change.entry.uid, []).append(change)
    unrestored = []
    restored_copy: JsonObject = {}
    for object_changes in reversed(by_uid.values()):  # The newest object comes first.
        first = object_changes[0]
        deletion = object_changes[-1]
        copy = get_mapping(deletion.body, "object")
        if deletion.entry.operation != DELETE or not copy:
            continue
        # If only the creation is undone, the step sees just a deletion, and can restore the copy.
        is_only_creation_undone = first.undone and not deletion.undone
        if first.entry.operation == CREATE and not is_only_creation_undone:
            loses_nothing = _held_no_work_of_others(object_changes, created=created)
        elif restored_copy:  # A newer copy is restored, so this one matters only if it differs.
            loses_nothing = not compare_with_recreated(deletion.entry.place, copy, restored_copy)
        else:  # The step restores this copy: the newest of an object that need not stay deleted.
            restored_copy = copy
            loses_nothing = True
        if not (loses_nothing or deletion.undone) and _is_restorable_by_name(deletion):
            unrestored.append(deletion)
    return unrestored


def _held_no_work_of_others(changes: Sequence[RecordedChange], *, created: bool) -> bool:
    """Whether an object that the changes created and deleted held nobody else's work."""
    deletion = changes[-1]
    authors = {change.entry.author for change in changes if not change.entry.is_by_kubernetes}
    if not created and (len(authors) > 1 or deletion.entry.is_approved):
        return False
    version = Version(get_mapping(deletion.body, "object"))
    # Without the selected updates, the copy should match the digest that was saved at its creation.
    # A difference proves nothing if the API version differs, or if Kubernetes has written to the
    # object, as by binding a PVC. Assume then that nobody else has edited it.
    is_converted = changes[0].entry.place != deletion.entry.place
    if is_converted or version.is_partly_managed_by_kubernetes():
        return True
    for change in reversed(changes):
        if change.entry.operation == UPDATE:
            version.revert_update(change)
    digest = get_string(changes[0].body, "digest")
    return matches_digest(strip_metadata_and_status(version.document), digest)


def _is_restorable_by_name(deletion: RecordedChange) -> bool:
    """Whether `undo` should offer a command that restores this copy by the name of its entry."""
    place = deletion.entry.place
    if would_creation_start_backup_or_job(place) or place.is_namespace:
        return False
    is_derived = is_regenerated(place, get_mapping(deletion.body, "object"))
    return not (is_derived or deletion.is_from_operator)
