"""What `undo` does to one object.

A step compares two versions of the object: `wanted`, as it was before the selected changes, and
`live`, as it is in the cluster now. Its `action` says how to get from `live` to `wanted`.

The user reads two kinds of remark beside a step (notes.py). `notes` only inform. `obstacles` say
why the object will not be as it was, and make `undo` exit with 1. A step can write and still have
obstacles, as when it reverts one field, and somebody else has changed another since.
"""

from collections.abc import Sequence
from enum import Enum, auto
from typing import Final, NamedTuple

from countersign.features.undo.cli.plan.notes import NoteReason, StepNote
from countersign.features.undo.cli.read.object_names import ObjectNames
from countersign.features.undo.cli.read.presence import Unreadable, is_server_error
from countersign.features.undo.history.entry import DELETE, ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.kinds import CLAIMS
from countersign.kube.document import JsonObject, get_mapping, get_string, get_uid


class UndoAction(Enum):
    """What a step does. The printed plan shows the values of those that write, and of STAYS."""

    RESTORE = "restore"  # create a deleted object again
    REVERT = "revert"  # give fields of the live object their old values
    REPLACE = "replace"  # overwrite a newer object of this name, or recreate an immutable one
    BIND = "bind"  # a PVC has this name, and waits for a volume
    FINISH = "resume restore"  # an interrupted undo has already written the object
    DELETE = "delete"  # the selected changes created the object
    # The following actions write nothing.
    STAYS = "skip"  # the object is left as it is, which is a failure only if there are obstacles
    DIFFERS = "name conflict"  # somebody else's object now has this name
    CANNOT = "cannot undo"  # the obstacles say why
    NOTHING = "nothing"  # the object is already as it was, or a newer one serves as well


class JoinReason(Enum):
    """Why an object is in the plan. joins.py applies the reasons in this order."""

    SELECTED = auto()
    """The arguments match one of its changes, or name its disk."""
    IN_RECORD = auto()
    """It was removed by a selected deletion that has a deletion record (volumes/record.py)."""
    IN_CASCADE = auto()
    """Its deletion is in `Selection.causes`, or was caused by one that is."""
    DISK_OF_NAMESPACE = auto()
    """It is a retained PVC of a selected namespace, and the history has no copy of it."""
    IN_HELM_UPGRADE = auto()
    """It was changed in a Helm upgrade of which another change is selected."""
    IN_INVENTORY = auto()
    """It was there when a selected deletion was approved, and the history has no copy of it."""
    DISK_OF_OBJECT = auto()
    """It is a retained PVC that was deleted with a restored object, or is mounted by one."""
    NEEDED = auto()
    """A restored object needs it (needs.py), or it was deleted with one that is needed."""
    IN_CLUSTER_OBJECT = auto()
    """It was deleted with a CRD, or with a cluster-scoped custom resource."""
    IN_APPLICATION = auto()
    """It is cluster-scoped, and belongs to the restored objects (belonging.py)."""
    NAMESPACE_OF_DISK = auto()
    """It is the absent namespace of a retained PVC."""
    NAMESPACE_OF_OBJECT = auto()
    """It is the absent namespace of any other restored object. namespaces.py adds it later."""
    POLICY_OF_NAMESPACE = auto()
    """It is a network policy of a recreated namespace. namespaces.py adds it too."""


RECREATIONS: Final = (UndoAction.RESTORE, UndoAction.REPLACE)
_READ_ONLY: Final = (UndoAction.STAYS, UndoAction.DIFFERS, UndoAction.CANNOT, UndoAction.NOTHING)


class UndoStep(NamedTuple):
    action: UndoAction
    place: ObjectLocation
    changes: Sequence[RecordedChange]
    """The selected changes that the API server stored, and that are not undone, oldest first."""
    wanted: JsonObject
    """The object as it was before the changes; empty if there was none."""
    live: JsonObject
    """The object that has the name now; empty if there is none, or if it is `unreadable`."""
    notes: Sequence[StepNote] = ()
    obstacles: Sequence[StepNote] = ()
    """Why the object will not be as before. Any obstacle makes `undo` exit with 1."""
    open_fields: Sequence[str] = ()
    """The fields that cannot be reverted."""
    deletions: Sequence[RecordedChange] = ()
    """The selected deletions that were stored, including those that an earlier run has undone."""
    unrestored: Sequence[RecordedChange] = ()
    """The selected deletions whose copies this step does not restore (unrestored.py)."""
    is_new_and_untouched: bool = False
    """Whether the selected changes created the live object, and nobody else has changed it."""
    release: str = ""
    """The object's Helm release, as NAMESPACE/NAME."""
    revision: int = 0
    """The number of the Helm revision that the object stores, or 0 if it stores none."""
    reason: JoinReason = JoinReason.SELECTED
    is_from_outside: bool = False
    """Whether the object joined as a cluster-scoped one (IN_APPLICATION), or after one.

    If the user declines the privileged steps, it is skipped with them (consent.py).
    """
    unreadable: Unreadable | None = None
    """Why the live object cannot be read, if it cannot. Such a step never writes."""
    question: StepNote | None = None
    """The harm that writing the object may do. If the user declines, this is the obstacle."""
    question_values: Sequence[str] = ()
    """The lines that say how the question's fields would change (question_values.py)."""
    may_get_question: bool = False
    """Whether `undo` may ask a question that `changes` could not check for (losses.py)."""
    warning: StepNote | None = None
    """A harm that needs no consent."""
    part_of: frozenset[str] = frozenset()
    """The old UIDs of the direct and indirect owners that must not return without this object."""

    @property
    def has_read_failed(self) -> bool:
        """Whether a server's error hides the live object (unreadable.py)."""
        return is_server_error(self.unreadable)

    @property
    def writes(self) -> bool:
        return self.action not in _READ_ONLY

    @property
    def old_uids(self) -> set[str]:
        """The UIDs by which restored objects may refer to this one as their owner."""
        deletions = self.deletions
        if self.unreadable:  # Nothing shows which of its deletions were stored.
            deletions = [change for change in self.changes if change.entry.operation == DELETE]
        return {get_uid(self.wanted), *(change.entry.uid for change in deletions)} - {""}

    @property
    def deleted_copy(self) -> JsonObject:
        """The object as it was last deleted. Unlike `wanted`, it is set on a second run too."""
        changes = self.deletions or self.changes
        return get_mapping(changes[-1].body, "object") if changes else {}

    @property
    def is_claim(self) -> bool:
        return self.place.qualified_resource == CLAIMS

    @property
    def is_token(self) -> bool:
        """Whether it is a Secret with a ServiceAccount's token, which Kubernetes fills."""
        return get_string(self.wanted, "type") == "kubernetes.io/service-account-token"

    @property
    def recreates(self) -> bool:
        """Whether `wanted` and `live` are not the same object, as for a restore or a replacement.

        It is also true if `wanted` is empty, as when the step deletes a new object.
        """
        return not get_uid(self.live) or get_uid(self.wanted) != get_uid(self.live)

    @property
    def is_back(self) -> bool:
        """Whether the deleted object exists again, even if no run has marked it as undone yet."""
        if not (self.action is UndoAction.NOTHING and self.live and self.deletions):
            return False
        return self.recreates or any(deletion.undone for deletion in self.deletions)

    @property
    def note_reasons(self) -> set[NoteReason]:
        """The reasons of its notes and of its obstacles."""
        return {note.reason for note in (*self.notes, *self.obstacles)}

    @property
    def fields(self) -> Sequence[str]:
        """The names of the fields that it reverts or replaces."""
        return next(
            (note.details[0] for note in self.notes if note.reason is NoteReason.FIELDS), ()
        )

    def take(self, action: UndoAction, *notes: StepNote) -> UndoStep:
        """Returns the step with this action and these notes. It keeps its obstacles."""
        return self._replace(action=action, notes=notes)

    def skip(self, *obstacles: StepNote, action: UndoAction = UndoAction.CANNOT) -> UndoStep:
        """Returns the step with these obstacles in place of its notes and earlier obstacles."""
        return self._replace(action=action, notes=(), obstacles=obstacles)


def name_objects(steps: Sequence[UndoStep]) -> ObjectNames:
    """Returns the names by which messages call the steps' objects."""
    return ObjectNames((step.place, step.live or step.wanted) for step in steps)
