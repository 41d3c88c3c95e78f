"""Finds the creators of the objects that a deletion would remove.

It reads the creator annotation on an object, or on its owner if an operator has created it.

If a StatefulSet's controller has created a PVC, the StatefulSet's creator counts. A PVC that is
bound to a volume older than itself has no known creator, because the volume may hold somebody
else's data.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Final

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.protected_kinds import CREATOR_TRACKED_KINDS, PVCS, STATEFUL_SETS
from countersign.api.retained_volumes import parse_volume
from countersign.api.types import GroupResource, Target
from countersign.cache.owners import OwnerResolver, trim_to_ownership_fields
from countersign.cache.workload_owners import ReadTarget
from countersign.decision.own_work import get_creator, is_pvc_from_controller
from countersign.decision.statefulset_retention import select_stateful_set_pvcs
from countersign.kube.document import (
    JsonObject,
    get_alteration,
    get_list,
    get_name,
    get_namespace,
    get_string,
    get_string_map,
    get_uid,
)

# The maximum number of objects to read, one after the other, to find who created something. If more
# reads are needed, the creator counts as unknown.
_MAX_READS: Final = 50
_FROM_CONTROLLER: Final = "fromController"


class CreatorFinder:
    """Finds who created objects and PVCs.

    `volume` reads a PersistentVolume, and raises CannotDecideError. `sets` are the
    namespace's StatefulSets (see `trim_stateful_set`).
    """

    def __init__(
        self, ancestry: OwnerResolver, volume: ReadTarget, sets: Sequence[JsonObject]
    ) -> None:
        self._ancestry = ancestry
        self._volume = volume
        self._sets = sets
        self.sources: set[Target] = set()
        """The objects on which the results so far depend."""

    async def find_creators(
        self, objects: Sequence[tuple[GroupResource, JsonObject]], pvcs: Sequence[JsonObject]
    ) -> Mapping[str, str]:
        """Maps each creator's username to the name of one of their objects.

        "" stands for an unknown creator. Raises CannotDecideError.
        """
        owners = {
            get_string(owner, "uid")
            for kind, each in objects
            if not _get_recorded_creator(kind, each)
            for owner in get_list(each, "metadata", "ownerReferences")
        }
        if len(pvcs) + len(owners) > _MAX_READS:
            return {"": ""}
        self.sources.update(_build_target(kind, each) for kind, each in objects)
        self.sources.update(_build_target(PVCS, each) for each in pvcs)
        found = {
            await self._find_object_creator(kind, each): get_name(each) for kind, each in objects
        }
        return found | {await self._find_pvc_creator(claim): get_name(claim) for claim in pvcs}

    async def _find_object_creator(self, kind: GroupResource, document: JsonObject) -> str:
        marked = _get_recorded_creator(kind, document)
        if marked or has_built_in_owner(document):
            return marked
        above = await self._ancestry.find_owners(document)
        self.sources.update(above.owners)
        creators = {
            _get_recorded_creator(owner_kind, owner)
            if owner_kind in CREATOR_TRACKED_KINDS and _is_not_older_than(document, owner)
            else ""
            for owner_kind, owner in above.top_owners
        }
        return creators.pop() if len(creators) == 1 and not above.is_incomplete else ""

    async def _find_pvc_creator(self, pvc: JsonObject) -> str:
        """Who created a PVC; "" if that is unknown. The first rule that applies decides:

        1. Its volume is older than the PVC, or one of the two has no creation time: unknown.
        2. It has a creator annotation of its own: that creator.
        3. Its volume has saved its creator, and it has no owner: the saved creator. But if its name
           matches a StatefulSet whose creator is another one or unknown, its own is unknown too.
        4. Its name matches StatefulSets: their creator if Kubernetes created it, or else unknown.
        5. Otherwise its owners decide, as for any other object.

        A name matches if the StatefulSet would give it to a PVC, as `db` does to `data-db-0`.
        """
        if get_alteration(pvc):  # Its volume may be unknown, so rule 1 cannot be checked.
            return ""
        volume_name = get_string(pvc, "spec", "volumeName")
        target = Target("", "v1", "persistentvolumes", volume_name)
        volume = await self._volume(target) if volume_name else None
        if volume is not None and not _is_not_older_than(volume, pvc):  # Rule 1
            return ""

        matching_sets = []
        for stateful_set in self._sets:
            if select_stateful_set_pvcs(stateful_set, [get_name(pvc)]):
                matching_sets.append(stateful_set)
                self.sources.add(_build_target(STATEFUL_SETS, stateful_set))
        saved_creator = _get_creator_saved_on_volume(volume, pvc)
        recorded_creator = _get_recorded_creator(PVCS, pvc)

        if recorded_creator:  # Rule 2
            return recorded_creator
        for stateful_set in filter(get_alteration, self._sets):
            if get_name(pvc).rpartition("-")[0].endswith(f"-{get_name(stateful_set)}"):
                return ""  # Its claim templates may be unknown, so the name may match.
        if saved_creator and not get_list(pvc, "metadata", "ownerReferences"):  # Rule 3
            for stateful_set in matching_sets:
                if _get_recorded_creator(STATEFUL_SETS, stateful_set) != saved_creator:
                    return ""
            return saved_creator
        if matching_sets:  # Rule 4
            return _get_creator_from_stateful_sets(pvc, matching_sets)
        return await self._find_object_creator(PVCS, pvc)  # Rule 5


def trim_stateful_set(document: JsonObject) -> JsonObject:
    """The parts of a StatefulSet that identify its PVCs and its creator."""
    names = [
        {"metadata": {"name": get_name(each)}}
        for each in get_list(document, "spec", "volumeClaimTemplates")
    ]
    return {**trim_to_ownership_fields(document), "spec": {"volumeClaimTemplates": names}}


def trim_pvc(document: JsonObject) -> JsonObject:
    """The parts of a PVC that identify its creator."""
    return {
        **trim_to_ownership_fields(document),
        _FROM_CONTROLLER: is_pvc_from_controller(document),
    }


def _get_creator_saved_on_volume(volume: JsonObject | None, pvc: JsonObject) -> str:
    """The creator that the operator saved for this very PVC when it retained the volume, or "".

    That is how the creator is still known after the PVC's StatefulSet is deleted.
    """
    if not volume:
        return ""
    saved = parse_volume(volume).saved
    if saved is None or saved.uid != get_uid(pvc):
        return ""
    return saved.creator


def _get_creator_from_stateful_sets(pvc: JsonObject, matching_sets: Sequence[JsonObject]) -> str:
    """The creator of the StatefulSets that match the PVC's name; "" if that is unknown.

    A PVC's name can match several StatefulSets. The PVC's creator is then known only if all of
    those StatefulSets have the same creator.
    """
    if not pvc.get(_FROM_CONTROLLER):
        return ""  # Somebody has prepared it for the StatefulSet, for example with restored data.
    creators = set()
    for stateful_set in matching_sets:
        if _is_not_older_than(pvc, stateful_set):
            creators.add(_get_recorded_creator(STATEFUL_SETS, stateful_set))
        else:
            creators.add("")  # The PVC may have been there before this StatefulSet.
    return creators.pop() if len(creators) == 1 else ""


def has_built_in_owner(document: JsonObject) -> bool:
    """Whether an owner is of a built-in kind. The owners then do not show who created the object.

    An operator creates objects on behalf of whoever created its custom resource. But no Service
    creates a Deployment, so somebody has attached that.
    """
    return any(
        get_string(owner, "apiVersion").rpartition("/")[0] in BUILT_IN_GROUPS
        for owner in get_list(document, "metadata", "ownerReferences")
    )


def _build_target(kind: GroupResource, document: JsonObject) -> Target:
    return Target(
        kind.group,
        "",
        kind.resource,
        get_name(document),
        get_namespace(document),
        get_uid(document),
    )


def _get_recorded_creator(kind: GroupResource, document: JsonObject) -> str:
    return get_creator(
        _build_target(kind, document),
        get_string_map(document, "metadata", "labels"),
        get_string_map(document, "metadata", "annotations"),
    )


def _is_not_older_than(document: JsonObject, other_document: JsonObject) -> bool:
    """Whether an object was created at or after the time of the other one.

    Equal times count, because creationTimestamp has only whole seconds.
    """
    ages = [
        get_string(each, "metadata", "creationTimestamp") for each in (document, other_document)
    ]
    return all(ages) and datetime.fromisoformat(ages[0]) >= datetime.fromisoformat(ages[1])
