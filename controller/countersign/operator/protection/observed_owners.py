"""Finds objects that own data, and compiles them into the guards.

Then the API server asks the webhook when an agent deletes one of them.

For everyday kinds such as ConfigMaps, the guards list single objects by UID. So agents can delete
all others, even while the webhook is down.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable
from typing import Final

from countersign.api.data_owners import Observed
from countersign.api.names import GROUP
from countersign.api.protected_kinds import BUILT_IN
from countersign.api.types import GroupResource, ProtectedEnvironment, Target
from countersign.cache.owners import Ancestry, what_owns
from countersign.kube.document import JsonObject, full_name_of, items
from countersign.operator.reports import Condition

MOST: Final = 200
"""The most objects of one everyday kind.

With more, the guards cover the whole kind, since expressions have a limited length.
"""

_AFRESH: Final = 600.0  # seconds between full scans: an owner may have received an owner itself
_SOON: Final = 60.0  # the same, while something could not be read
_PAUSE: Final = 5.0  # pause after a change: the API server needs some 0.3 s to compile the guards


class DataOwners:
    """Finds the owners of claims and namespaces.

    `hear` takes events on these, `look` reads their owners, `run` does so after each event.
    """

    def __init__(self, ancestry: Callable[[], Ancestry], wake: Callable[[], None]) -> None:
        self._make = ancestry
        self._wake = wake
        self._owned: dict[str, JsonObject] = {}
        self._new: dict[str, JsonObject] = {}
        self._heard = asyncio.Event()
        self._ancestry = ancestry()
        self._owners: dict[str, Target] = {}
        self._unclear: set[str] = set()
        self._kinds: frozenset[GroupResource] = frozenset()
        self.observed = Observed()

    def hear(self, event: str, document: JsonObject) -> None:
        key = full_name_of(document)
        known = self._owned.pop(key, None)
        if event == "DELETED" or not items(document, "metadata", "ownerReferences"):
            return
        self._owned[key] = what_owns(document)
        if self._owned[key] != known:
            self._new[key] = self._owned[key]
            self._heard.set()

    async def run(self) -> None:
        """Run forever."""
        while True:
            try:
                await asyncio.wait_for(self._heard.wait(), _SOON if self._unclear else _AFRESH)
            except TimeoutError:
                self._ancestry, self._owners, self._unclear, self._new = (
                    self._make(),
                    {},
                    set(),
                    dict(self._owned),
                )
            if await self.look():
                await asyncio.sleep(_PAUSE)

    async def look(self) -> bool:
        """Read the owners of new objects. Returns whether the guards must change."""
        self._heard.clear()
        new, self._new = self._new, {}
        for document in new.values():
            above = await self._ancestry.above(document)
            self._owners.update((owner.uid, owner) for owner in above.owners)
            self._unclear.update(above.unclear)
        found = compiled(self._owners.values(), self._kinds)
        if found == self.observed:
            return False
        self.observed, self._kinds = found, found.kinds
        self._wake()
        return True

    def condition(self, _: ProtectedEnvironment) -> Condition:
        """The condition for the environment `default`."""
        if self._unclear:
            kinds = ", ".join(sorted(self._unclear))
            sentence = (
                f"Countersign cannot read these kinds, so it cannot find their owners, and agents may delete those owners without approval: {kinds}. "
                f'Grant `get` on them by a ClusterRole with the label {GROUP}/aggregate-to-webhook: "true".'
            )
            return Condition("DataOwnersKnown", holds=False, reason="NotReadable", message=sentence)
        return Condition(
            "DataOwnersKnown",
            holds=True,
            reason="Seen",
            message="Agents need approval to delete objects that own PVCs or namespaces.",
        )


def compiled(owners: Iterable[Target], before: frozenset[GroupResource] = frozenset()) -> Observed:
    """`before`: kinds found earlier.

    They stay, so that new objects of such a kind are guarded at once.
    """
    kinds, objects = set(before), set()
    for owner in owners:
        if owner.kind in BUILT_IN:
            continue
        if owner.group in ("", "apps", "batch") or owner.group.endswith(".k8s.io"):
            objects.add((owner.kind, owner.uid))
        else:
            kinds.add(owner.kind)
    kinds |= {kind for kind, count in Counter(kind for kind, _ in objects).items() if count > MOST}
    return Observed(frozenset(kinds), frozenset(each for each in objects if each[0] not in kinds))
