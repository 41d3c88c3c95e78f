"""Finds the people who created the objects that a deletion deletes: by the mark on an object, or by
the mark on its owner.

The controller of a StatefulSet creates its claims, so the creator of the set counts. A claim on an
older volume has no known creator, since the volume may have older data.
"""

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from datetime import datetime
from typing import Final, TypeAlias

from countersign.api.protected_kinds import CLAIMS, NOTED
from countersign.api.retained_volumes import parse_volume
from countersign.api.types import GroupResource
from countersign.cache.owners import Ancestry, what_owns
from countersign.decision.own_work import maker
from countersign.decision.statefulset_retention import claims_of
from countersign.kube.api import Api
from countersign.kube.document import JsonObject, items, name_of, strings, text, uid_of

# The most objects to read, one after the other; with more, the creator counts as unknown.
_MOST: Final = 50
_SERVED: Final[Mapping[str, str]] = {
    "": "/api/v1",
    **{group: f"/apis/{group}/v1" for group in ("apps", "batch", "networking.k8s.io")},
}

Read: TypeAlias = Callable[[str], Awaitable[JsonObject | None]]


class Makers:
    """`volume` reads a PersistentVolume by name.

    It raises UnableError. `sets` are the namespace's StatefulSets (`as_set`).
    """

    def __init__(self, ancestry: Ancestry, volume: Read, sets: Sequence[JsonObject]) -> None:
        self._ancestry = ancestry
        self._volume = volume
        self._sets = sets

    async def of(
        self, objects: Sequence[JsonObject], claims: Sequence[JsonObject]
    ) -> Mapping[str, str]:
        """The usernames, each with the name of one object; "" is somebody who is not known.

        Raises UnableError.
        """
        owners = {
            text(owner, "uid")
            for each in objects
            if not _marked(each)
            for owner in items(each, "metadata", "ownerReferences")
        }
        if len(claims) + len(owners) > _MOST:
            return {"": ""}
        found = {await self._of(each): name_of(each) for each in objects}
        return found | {await self._of_claim(claim): name_of(claim) for claim in claims}

    async def _of(self, document: JsonObject) -> str:
        marked = _marked(document)
        if marked:
            return marked
        above = await self._ancestry.above(document)
        makers = {
            _marked(owner) if kind in NOTED and _is_younger(document, owner) else ""
            for kind, owner in above.tops
        }
        return makers.pop() if len(makers) == 1 and not above.unclear else ""

    async def _of_claim(self, claim: JsonObject) -> str:
        name = text(claim, "spec", "volumeName")
        volume = await self._volume(name) if name else None
        if volume is not None and not _is_younger(volume, claim):
            return ""
        above = [each for each in self._sets if claims_of(each, [name_of(claim)])]
        mark = parse_volume(volume).mark if volume else None
        if (
            mark
            and mark.maker
            and mark.uid == uid_of(claim)
            and not _marked(claim)
            and not items(claim, "metadata", "ownerReferences")
        ):
            return mark.maker if all(_marked(each) == mark.maker for each in above) else ""
        if above and not _marked(claim):
            # Sets of different names can name one claim: then all must have one maker.
            makers = {_marked(each) if _is_younger(claim, each) else "" for each in above}
            return makers.pop() if len(makers) == 1 else ""
        return await self._of(claim)


def as_set(document: JsonObject) -> JsonObject:
    """The parts of a StatefulSet that identify its claims and its creator."""
    names = [
        {"metadata": {"name": name_of(each)}}
        for each in items(document, "spec", "volumeClaimTemplates")
    ]
    return {**what_owns(document), "spec": {"volumeClaimTemplates": names}}


async def roots(
    api: Api, kinds: Collection[GroupResource] = NOTED - {CLAIMS}, *, timeout: float
) -> Mapping[GroupResource, str]:
    """Where the API server serves each of the kinds; others' kinds may be missing.

    Raises ApiError.
    """
    found = {kind: _SERVED[kind.group] for kind in kinds if kind.group in _SERVED}
    others = {kind.group for kind in kinds} - {*_SERVED}
    groups = [
        group
        for group in items(await api.get("/apis", timeout=timeout), "groups")
        if text(group, "name") in others
    ]
    for root in [
        f"/apis/{text(version, 'groupVersion')}"
        for group in groups
        for version in items(group, "versions")
    ]:
        served = {
            text(each, "name") for each in items(await api.get(root, timeout=timeout), "resources")
        }
        found = {
            **{
                kind: root
                for kind in kinds
                if root.startswith(f"/apis/{kind.group}/") and kind.resource in served
            },
            **found,
        }
    return found


def _marked(document: JsonObject) -> str:
    return maker(
        strings(document, "metadata", "labels"), strings(document, "metadata", "annotations")
    )


def _is_younger(document: JsonObject, other: JsonObject) -> bool:
    """Whether a document is at most as old as the other one.

    Equal times count, since the API server writes whole seconds.
    """
    ages = [text(each, "metadata", "creationTimestamp") for each in (document, other)]
    return all(ages) and datetime.fromisoformat(ages[0]) >= datetime.fromisoformat(ages[1])
