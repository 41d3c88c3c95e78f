"""Points the ownerReferences of a restored object to the owners that exist in the cluster.

A copy names its owner by UID, but a restored owner has a new one. With a reference to an owner that
is missing or terminating, the garbage collector would delete the object again.
"""

from collections.abc import Sequence
from threading import Lock
from typing import Final

from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.step import UndoStep
from countersign.features.undo.cli.read.dependents import read_owner
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_owner_uids,
    get_uid,
    is_terminating,
)
from countersign.kube.owner_references import OwnerReference, parse_owner_reference
from countersign.presentation.text import Caution

_SHORT_LIVED: Final = ("Pod", "Job.batch")


class Owners:
    """Follows the plan's objects while they are written, since a restored owner has a new UID."""

    def __init__(self, context: Context, steps: Sequence[UndoStep]) -> None:
        self._context = context
        self._live_at_start = {step.place: step.live for step in steps}
        self._current = dict(self._live_at_start)
        # Steps that write nothing count too, since an earlier run may have restored the owner.
        self._places_by_old_uid: dict[str, ObjectLocation] = {}
        for step in steps:
            for uid in step.old_uids:
                self._places_by_old_uid[uid] = step.place
        self._namesakes: dict[tuple[str, str, str], JsonObject] = {}
        self._read_locks: dict[tuple[str, str, str], Lock] = {}

    def remember(self, place: ObjectLocation, document: JsonObject) -> None:
        """Remembers that `document` is the live object at `place`. It is empty if there is none."""
        self._current[place] = document

    def list_places(self, step: UndoStep) -> list[ObjectLocation]:
        """Returns the places of those of the object's old owners that have a step in the plan."""
        places = self._places_by_old_uid
        return [places[uid] for uid in get_owner_uids(step.wanted) if uid in places]

    def build_references(self, step: UndoStep) -> list[JsonObject]:
        """Returns the old ownerReferences whose owners exist, each with its live UID."""
        references: list[JsonObject] = []
        for old in get_list(step.wanted, "metadata", "ownerReferences"):
            owner = self._find_owner(step, parse_owner_reference(old))
            if owner and not is_terminating(owner):
                references.append({**old, "uid": get_uid(owner)})
        return references

    def _find_owner(self, step: UndoStep, old: OwnerReference) -> JsonObject:
        """Returns the live object that the `old` ownerReference should point to, or an empty one.

        If the old owner has a step, that is whatever has its name now. Otherwise it is the
        *namesake*, the live object of the same kind and name, but only if that has the old UID.

        With `--replace`, a PVC also accepts a namesake with another UID, if the namesake owns the
        *newer* PVC that is being replaced. For example, somebody has recreated a deleted database,
        which has got an empty PVC. The restored PVC then belongs to that new database.
        """
        replaces_claim = step.is_claim and self._context.options.replace
        if replaces_claim and old.qualified_kind in _SHORT_LIVED:
            return {}  # The PVC would soon be deleted with that Pod or Job.
        if old.uid in self._places_by_old_uid:
            return self._current[self._places_by_old_uid[old.uid]]
        namesake = self._read_namesake(step.place.namespace, old)
        # If there is no newer PVC, any namesake will do: an interrupted run may have deleted it.
        newer = self._live_at_start.get(step.place)
        is_successor = replaces_claim and (not newer or get_uid(namesake) in get_owner_uids(newer))
        return namesake if is_successor or get_uid(namesake) == old.uid else {}

    def _read_namesake(self, namespace: str, reference: OwnerReference) -> JsonObject:
        """Returns the live object that the reference names, or {} if it is absent or forbidden."""
        key = (namespace, reference.qualified_kind, reference.name)
        # Steps run concurrently. Those with the same owner share one read, and one warning.
        with self._read_locks.setdefault(key, Lock()):
            if key in self._namesakes:
                return self._namesakes[key]
            try:
                self._namesakes[key] = read_owner(self._context.cluster, namespace, reference)
            except KubectlError as error:
                if not error.is_forbidden:
                    raise
                self._namesakes[key] = {}
                warning = (
                    f"Warning: the owner {reference.qualified_kind} {reference.name} cannot be read, "
                    f"so its objects are restored without it: {error}"
                )
                self._context.terminal.print_line(Caution(warning))
        return self._namesakes[key]
