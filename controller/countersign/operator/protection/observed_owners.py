"""Finds objects that own PVCs, namespaces or workloads.

The operator adds them to the webhook configuration. The API server then calls the webhook when an
agent deletes one of them.

For common kinds such as ConfigMaps, the configuration lists single objects by UID. So agents can
delete all others, even while the webhook is down.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Container, Iterable
from contextlib import suppress
from typing import Final

from countersign.api.data_owners import ObservedOwners
from countersign.api.names import GROUP
from countersign.api.protected_kinds import DATA_KINDS
from countersign.api.types import GroupResource, Target
from countersign.cache.owners import MAX_OWNERS, OwnerResolver, trim_to_followed_owners
from countersign.kube.cel import quote_string_list
from countersign.kube.document import JsonObject, get_list, get_namespaced_name, get_uid
from countersign.kube.words import format_truncated_list
from countersign.operator.reports import Condition

MAX_OBJECTS_PER_KIND: Final = 200
"""The maximum number of objects of one common kind that are listed by UID.

With more, the webhook covers the whole kind, since CEL expressions have a limited length.
"""
MAX_UIDS_LENGTH: Final = 16_000
"""The same limit for all kinds together, in characters of CEL. A reference's UID can be any text."""

# seconds between full scans for objects that own PVCs, since such an owner may itself have gained
# an owner
_RESCAN_INTERVAL: Final = 600.0
# seconds between full scans while some owner of a PVC could not be read
_RESCAN_INTERVAL_AFTER_ERROR: Final = 60.0
# the API server needs about 0.3 s to compile the changed admission objects
_PAUSE_AFTER_CHANGE: Final = 5.0


class OwnerTracker:
    """Finds the owners of the objects that it is shown, except owners of `protected_kinds`.

    `handle_watch_event` takes events on these objects, `resolve_new_owners` reads their owners, and
    `run` calls that after each event.
    """

    def __init__(
        self,
        ancestry: Callable[[], OwnerResolver],
        wake: Callable[[], None],
        protected_kinds: Container[GroupResource] = DATA_KINDS,
    ) -> None:
        self._protected_kinds = protected_kinds
        self._make = ancestry
        self._wake = wake
        self._owned: dict[str, JsonObject] = {}
        self._new: dict[str, JsonObject] = {}
        self._has_new_objects = asyncio.Event()
        self._ancestry = ancestry()
        # Not by UID: anybody can write a reference with a real owner's UID and another kind.
        self._owners: set[Target] = set()
        self._owners_before_rescan: set[Target] = set()
        self._unreadable_kinds: set[str] = set()
        self._kinds: frozenset[GroupResource] = frozenset()
        self.observed = ObservedOwners()
        self.with_too_many_owners: set[str] = set()
        """The names of the objects whose owners the search has not followed to the end."""

    def handle_watch_event(self, event: str, document: JsonObject) -> None:
        key = get_uid(document)
        known = self._owned.pop(key, None)
        if event == "DELETED" or not get_list(document, "metadata", "ownerReferences"):
            return
        self._owned[key] = trim_to_followed_owners(document)
        if self._owned[key] != known:
            self._new[key] = self._owned[key]
            self._has_new_objects.set()

    async def run(self) -> None:
        """Run forever."""
        loop = asyncio.get_running_loop()
        scanned_at = loop.time()
        while True:
            # Events do not postpone the scan, since a busy cluster has them all the time.
            interval = _RESCAN_INTERVAL_AFTER_ERROR if self._unreadable_kinds else _RESCAN_INTERVAL
            with suppress(TimeoutError):
                async with asyncio.timeout_at(scanned_at + interval):
                    await self._has_new_objects.wait()
            if loop.time() >= scanned_at + interval:
                scanned_at = loop.time()
                self._start_rescan()
            if await self.resolve_new_owners():
                await asyncio.sleep(_PAUSE_AFTER_CHANGE)

    def _start_rescan(self) -> None:
        self._ancestry = self._make()
        self._owners_before_rescan = self._owners
        self._owners = set()
        self._unreadable_kinds = set()
        self.with_too_many_owners = set()
        self._new = dict(self._owned)

    async def resolve_new_owners(self) -> bool:
        """Read the owners of new objects. Return whether the admission objects must change."""
        self._has_new_objects.clear()
        new, self._new = self._new, {}
        earlier, self._owners_before_rescan = self._owners_before_rescan, set()
        is_incomplete = False
        for document in new.values():
            above = await self._ancestry.find_owners(document)
            self._owners.update(
                owner for owner in above.owners if owner.kind not in self._protected_kinds
            )
            self._unreadable_kinds.update(above.unreadable)
            if above.is_too_long:
                self.with_too_many_owners.add(get_namespaced_name(document).lstrip("/"))
            is_incomplete |= above.is_worth_retrying
        if is_incomplete:  # A failed read hides the owners above it, so do not forget any.
            self._owners |= earlier
        found = group_data_owners_by_kind(self._owners, self._kinds)
        if found == self.observed:
            return False
        self.observed, self._kinds = found, found.kinds
        self._wake()
        return True

    def build_data_owners_known_condition(self, workloads: OwnerTracker) -> Condition:
        """The condition `DataOwnersKnown`. This tracker is that of the PVCs and namespaces."""
        if names := self.with_too_many_owners | workloads.with_too_many_owners:
            sentence = (
                f"Countersign follows only {MAX_OWNERS} direct and indirect owners of an object, and agents may delete the others without approval. "
                f"Remove ownerReferences from these PVCs, namespaces or workloads, or from their owners: {format_truncated_list(sorted(names))}."
            )
            return Condition(
                "DataOwnersKnown", holds=False, reason="TooManyOwners", message=sentence
            )
        if self._unreadable_kinds:
            kinds = ", ".join(sorted(self._unreadable_kinds))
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


def group_data_owners_by_kind(
    owners: Iterable[Target], already_protected_kinds: frozenset[GroupResource] = frozenset()
) -> ObservedOwners:
    """Decide which owners are protected as a whole kind, and which as single objects.

    Owners in Kubernetes' own API groups are single objects, as far as their UIDs fit the limits.
    `already_protected_kinds` stay protected, so that new objects of such a kind are covered at
    once.
    """
    kinds = set(already_protected_kinds)
    uids: defaultdict[GroupResource, set[str]] = defaultdict(set)
    for owner in owners:
        is_common = owner.group in ("", "apps", "batch") or owner.group.endswith(".k8s.io")
        if is_common and owner.kind not in kinds:
            uids[owner.kind].add(owner.uid)
        else:
            kinds.add(owner.kind)

    # The shortest lists come first, so that a long one widens only its own kind.
    lengths = {kind: len(quote_string_list(uids[kind])) for kind in uids}
    objects: set[tuple[GroupResource, str]] = set()
    remaining = MAX_UIDS_LENGTH
    for kind in sorted(uids, key=lambda kind: (lengths[kind], str(kind))):
        if len(uids[kind]) > MAX_OBJECTS_PER_KIND or lengths[kind] > remaining:
            kinds.add(kind)
        else:
            objects.update((kind, uid) for uid in uids[kind])
            remaining -= lengths[kind]
    return ObservedOwners(frozenset(kinds), frozenset(objects))
