"""Finds the PVCs whose disks a deletion endangers, and whether their volumes are retained yet.

The operator asks for the PVCs (`find_pvcs_at_risk`), and retains their volumes once the deletion is
approved. Until it has, the webhook finds unretained volumes (`find_unretained_volumes`), and denies
the deletion. A deletion of own work waits in the same way, with a weaker `_Requirement`.
"""

import asyncio
from collections.abc import Iterable, Sequence
from functools import partial
from itertools import batched
from typing import Final, NamedTuple

from countersign.api.names import LABEL_KEPT
from countersign.api.protected_kinds import NAMESPACES, PVCS, may_have_operator, must_count_losses
from countersign.api.retained_volumes import RETAIN, parse_volume
from countersign.api.types import Target
from countersign.cache.losses import LossCounter
from countersign.cache.owners import is_ephemeral_pvc, trim_to_ownership_fields
from countersign.cache.targets import ApiTargetReader, build_pvcs_path
from countersign.cache.used_pvcs import find_used_pvcs
from countersign.cache.views import PvcsAtRisk
from countersign.kube.api import Api, ApiError
from countersign.kube.document import (
    JsonObject,
    get_name,
    get_namespace,
    get_namespaced_name,
    get_string,
    get_uid,
    is_metadata_only,
)
from countersign.kube.errors import CannotDecideError, MalformedObjectError

_VOLUMES_PATH: Final = "/api/v1/persistentvolumes"
_MAX_PARALLEL_READS: Final = 50  # The number of PersistentVolumes to read concurrently


class _Pvcs(NamedTuple):
    """The objects that the fields of `PvcsAtRisk` name."""

    deleted: Sequence[JsonObject] = ()
    used: Sequence[JsonObject] = ()
    assumed: Sequence[JsonObject] = ()


class _Binding(NamedTuple):
    """A volume and a PVC. Several PVCs may name one volume, although only one is bound to it."""

    volume_name: str
    pvc_uid: str


class _Requirement(NamedTuple):
    """What a deletion waits for."""

    includes_used_pvcs: bool
    """Whether it also waits for the volumes of `PvcsAtRisk.used`."""
    accepts_hold: bool
    """Whether a volume may have the hold instead of the reclaim policy Retain."""


_FOR_APPROVAL: Final = _Requirement(includes_used_pvcs=True, accepts_hold=False)
_FOR_OWN_WORK: Final = _Requirement(includes_used_pvcs=False, accepts_hold=True)


class PvcRiskReader:
    """Reads the PVCs that a deletion endangers, and their volumes, from the API server.

    Unless a method says otherwise, it raises ApiError, MalformedObjectError and CannotDecideError.
    """

    def __init__(self, api: Api, reader: ApiTargetReader, losses: LossCounter) -> None:
        self._api = api
        self._reader = reader
        self._losses = losses

    async def find_pvcs_at_risk(self, target: Target, *, timeout: float) -> PvcsAtRisk:
        """The PVCs that go with the target, and those that it uses.

        Raises only CannotDecideError.
        """
        try:
            async with asyncio.timeout(timeout):
                pvcs = await self._find_pvcs(target, timeout, with_used=True)
        except TimeoutError as error:
            raise CannotDecideError("finding its PVCs took too long.") from error
        except (ApiError, MalformedObjectError) as error:
            raise CannotDecideError(f"finding its PVCs failed ({error}).") from error
        return PvcsAtRisk(
            deleted=frozenset(map(get_namespaced_name, pvcs.deleted)),
            used=frozenset(map(get_namespaced_name, pvcs.used)),
            assumed=frozenset(map(get_namespaced_name, pvcs.assumed)),
        )

    async def find_unretained_volumes(
        self, target: Target, timeout: float, *, is_approved: bool
    ) -> tuple[str, ...]:
        """Some of the volumes that this deletion must wait for; empty once all are retained.

        The deletion is either approved, or own work.
        """
        requirement = _FOR_APPROVAL if is_approved else _FOR_OWN_WORK
        pvcs = await self._find_pvcs(target, timeout, with_used=requirement.includes_used_pvcs)
        unchecked = await self._find_bindings([*pvcs.deleted, *pvcs.used], timeout)
        if len(unchecked) > _MAX_PARALLEL_READS:
            # Listing takes fewer requests than reading each volume.
            unchecked -= await self._list_retained(requirement, timeout)
        for batch in batched(sorted(unchecked), _MAX_PARALLEL_READS, strict=False):
            if unretained := await self._read_unretained(batch, requirement, timeout):
                return unretained  # One is enough to deny the deletion, so read no further.
        return ()

    async def _find_pvcs(self, target: Target, timeout: float, *, with_used: bool) -> _Pvcs:
        if target.kind == PVCS:
            pvc = await self._reader.read_partial(target, timeout=timeout)
            if not pvc:
                return _Pvcs()
            return _Pvcs(deleted=[trim_to_ownership_fields(pvc)])
        if not must_count_losses(target):
            return _Pvcs()  # Countersign retains no volumes for this kind, such as a CRD.
        if target.kind == NAMESPACES:
            pvcs = await self._list_pvcs(target.name, timeout)
            return _Pvcs(deleted=[pvc for pvc in pvcs if not is_ephemeral_pvc(pvc)])
        return await self._find_pvcs_of_owner(target, timeout, with_used=with_used)

    async def _find_pvcs_of_owner(self, owner: Target, timeout: float, *, with_used: bool) -> _Pvcs:
        losses = await self._losses.count_owned(owner, timeout, allow_stale=False)
        owned_names = set(losses.pvcs)
        needs_used = with_used and may_have_operator(owner.kind)
        if not (owned_names or needs_used):
            return _Pvcs()

        pvcs = await self._list_pvcs(owner.namespace, timeout)
        owned = [pvc for pvc in pvcs if _format_pvc_name(pvc, owner) in owned_names]
        if not needs_used:
            return _Pvcs(deleted=owned)

        others = [pvc for pvc in pvcs if _format_pvc_name(pvc, owner) not in owned_names]
        read = partial(self._reader.read_partial, timeout=timeout)
        certainty_by_uid = await find_used_pvcs(self._api, read, owner, others, timeout)
        used = [pvc for pvc in others if get_uid(pvc) in certainty_by_uid]
        assumed = [pvc for pvc in used if not certainty_by_uid[get_uid(pvc)]]
        return _Pvcs(deleted=owned, used=used, assumed=assumed)

    async def _list_pvcs(self, namespace: str, timeout: float) -> list[JsonObject]:
        return await self._reader.list_objects(
            build_pvcs_path(namespace), trim_to_ownership_fields, timeout
        )

    async def _find_bindings(self, pvcs: Iterable[JsonObject], timeout: float) -> set[_Binding]:
        """Pairs each PVC with its volume, if it has one."""
        bindings: set[_Binding] = set()
        unreadable_uids: set[str] = set()
        for pvc in pvcs:
            if is_metadata_only(pvc):
                unreadable_uids.add(get_uid(pvc))
            elif volume_name := get_string(pvc, "spec", "volumeName"):
                bindings.add(_Binding(volume_name, get_uid(pvc)))
        if unreadable_uids:
            # We cannot see which volumes these PVCs name, but each volume names its PVC.
            listed = await self._reader.list_objects(_VOLUMES_PATH, _get_binding, timeout)
            bindings.update(binding for binding in listed if binding.pvc_uid in unreadable_uids)
        return bindings

    async def _list_retained(self, requirement: _Requirement, timeout: float) -> set[_Binding]:
        """The volumes that have the operator's label and meet the requirement."""
        retained: set[_Binding] = set()
        selectors = {"labelSelector": LABEL_KEPT}
        async for page in self._api.list_pages(_VOLUMES_PATH, selectors=selectors, timeout=timeout):
            for volume in page.objects:
                binding = _get_binding(volume)
                if not _must_wait_for(volume, binding.pvc_uid, requirement):
                    retained.add(binding)
        return retained

    async def _read_unretained(
        self, bindings: Sequence[_Binding], requirement: _Requirement, timeout: float
    ) -> tuple[str, ...]:
        """Reads the volumes concurrently, and names those that do not meet the requirement."""
        reads = [self._read_volume(binding.volume_name, timeout) for binding in bindings]
        volumes = await asyncio.gather(*reads)
        return tuple(
            binding.volume_name
            for binding, volume in zip(bindings, volumes, strict=True)
            if volume and _must_wait_for(volume, binding.pvc_uid, requirement)
        )

    async def _read_volume(self, name: str, timeout: float) -> JsonObject | None:
        volume = Target("", "v1", "persistentvolumes", name)
        return await self._reader.read_target(volume, timeout=timeout)


def _get_binding(volume: JsonObject) -> _Binding:
    return _Binding(get_name(volume), get_string(volume, "spec", "claimRef", "uid"))


def _must_wait_for(document: JsonObject, pvc_uid: str, requirement: _Requirement) -> bool:
    """Whether the volume is bound to the PVC with this UID, and does not meet the requirement."""
    volume = parse_volume(document)
    if volume.claim_uid != pvc_uid or volume.policy == RETAIN:
        return False
    # The hold is enough once the operator has saved the creator: it sets Retain instead while the
    # hold's trial fails.
    is_held = volume.is_retained_in_advance and bool(volume.creator)
    return not (requirement.accepts_hold and is_held)


def _format_pvc_name(pvc: JsonObject, owner: Target) -> str:
    """The name as `find_owned_pvcs` reports it: with the namespace if the owner has none."""
    name = get_name(pvc)
    return name if owner.namespace else f"{get_namespace(pvc)}/{name}"
