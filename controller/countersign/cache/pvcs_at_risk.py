"""Finds the PVCs whose disks a deletion endangers, and whether their volumes are retained yet.

The operator retains these volumes once the deletion is approved. Until it has, the webhook denies
the deletion.
"""

import asyncio
from functools import partial
from typing import Final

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

_MAX_PARALLEL_READS: Final = 50  # The number of PersistentVolumes to read concurrently


class PvcRiskReader:
    def __init__(self, api: Api, reader: ApiTargetReader, losses: LossCounter) -> None:
        self._api = api
        self._reader = reader
        self._losses = losses

    async def find_pvcs_at_risk(self, target: Target, *, timeout: float) -> PvcsAtRisk:
        """The PVCs that go with the target, and those that it uses. Raises CannotDecideError."""
        try:
            async with asyncio.timeout(timeout):
                parts = await self._list_pvcs_at_risk(target, timeout, with_used=True)
        except TimeoutError as error:
            raise CannotDecideError("finding its PVCs took too long.") from error
        except (ApiError, MalformedObjectError) as error:
            raise CannotDecideError(f"finding its PVCs failed ({error}).") from error
        return PvcsAtRisk(*(frozenset(map(get_namespaced_name, pvcs)) for pvcs in parts))

    async def find_unretained_volumes(
        self, target: Target, timeout: float, *, is_approved: bool
    ) -> tuple[str, ...]:
        """Some of the volumes that this deletion must wait for; empty once all are retained.

        Raises ApiError, MalformedObjectError, CannotDecideError.
        """
        deleted, used, _ = await self._list_pvcs_at_risk(target, timeout, with_used=is_approved)
        pvcs = [*deleted, *used]
        # Several PVCs may name one volume, although only one is bound to it, so pair the name with
        # the PVC's UID.
        bindings = {
            (name, get_uid(pvc)) for pvc in pvcs if (name := get_string(pvc, "spec", "volumeName"))
        }
        if unread := {get_uid(pvc) for pvc in pvcs if is_metadata_only(pvc)}:
            listed = await self._reader.list_objects(
                "/api/v1/persistentvolumes", _get_binding, timeout
            )
            bindings |= {(name, pvc_uid) for name, pvc_uid in listed if pvc_uid in unread}
        if len(bindings) > _MAX_PARALLEL_READS:
            bindings -= await self._list_retained_volumes(timeout, is_approved=is_approved)
        unchecked = sorted(bindings)
        for start in range(0, len(unchecked), _MAX_PARALLEL_READS):
            batch = unchecked[start : start + _MAX_PARALLEL_READS]
            volumes = await asyncio.gather(*(self._read_volume(name, timeout) for name, _ in batch))
            unretained = tuple(
                name
                for (name, pvc_uid), volume in zip(batch, volumes, strict=True)
                if volume and _is_deleted_with_pvc(volume, pvc_uid, is_approved=is_approved)
            )
            if unretained:
                # Stop reading: one volume that is not yet retained is enough to deny the deletion
                return unretained
        return ()

    async def _list_retained_volumes(
        self, timeout: float, *, is_approved: bool
    ) -> frozenset[tuple[str, str]]:
        """The volumes that the operator retains, each with the UID of its PVC.

        Listing takes fewer requests than reading each volume. Raises ApiError,
        MalformedObjectError.
        """
        retained: set[tuple[str, str]] = set()
        pages = self._api.list_pages(
            "/api/v1/persistentvolumes", selectors={"labelSelector": LABEL_KEPT}, timeout=timeout
        )
        async for page in pages:
            for volume in page.objects:
                pvc_uid = get_string(volume, "spec", "claimRef", "uid")
                if not _is_deleted_with_pvc(volume, pvc_uid, is_approved=is_approved):
                    retained.add((get_name(volume), pvc_uid))
        return frozenset(retained)

    async def _list_pvcs_at_risk(
        self, target: Target, timeout: float, *, with_used: bool
    ) -> tuple[list[JsonObject], list[JsonObject], list[JsonObject]]:
        """The three parts of `PvcsAtRisk`, without a namespace's temporary PVCs.

        Raises ApiError, MalformedObjectError, CannotDecideError.
        """
        if target.kind == PVCS:
            pvc = await self._reader.read_partial(target, timeout=timeout)
            return [trim_to_ownership_fields(pvc)] if pvc else [], [], []
        if not must_count_losses(target):
            return [], [], []  # Countersign retains no volumes for this kind, such as a CRD.
        if target.kind == NAMESPACES:
            pvcs = await self._list_pvcs(target.name, timeout)
            return [pvc for pvc in pvcs if not is_ephemeral_pvc(pvc)], [], []
        owned = set((await self._losses.count_owned(target, timeout, allow_stale=False)).pvcs)
        needs_used = with_used and may_have_operator(target.kind)
        if not (owned or needs_used):
            return [], [], []
        pvcs = await self._list_pvcs(target.namespace, timeout)
        deleted = [pvc for pvc in pvcs if _format_pvc_name(pvc, target) in owned]
        if not needs_used:
            return deleted, [], []
        others = [pvc for pvc in pvcs if _format_pvc_name(pvc, target) not in owned]
        read = partial(self._reader.read_partial, timeout=timeout)
        is_certain = await find_used_pvcs(self._api, read, target, others, timeout)
        used = [pvc for pvc in others if get_uid(pvc) in is_certain]
        return deleted, used, [pvc for pvc in used if not is_certain[get_uid(pvc)]]

    async def _list_pvcs(self, namespace: str, timeout: float) -> list[JsonObject]:
        return await self._reader.list_objects(
            build_pvcs_path(namespace), trim_to_ownership_fields, timeout
        )

    async def _read_volume(self, name: str, timeout: float) -> JsonObject | None:
        volume = Target("", "v1", "persistentvolumes", name)
        return await self._reader.read_target(volume, timeout=timeout)


def _get_binding(volume: JsonObject) -> tuple[str, str]:
    return get_name(volume), get_string(volume, "spec", "claimRef", "uid")


def _is_deleted_with_pvc(document: JsonObject, pvc_uid: str, *, is_approved: bool) -> bool:
    """Whether the volume's disk is deleted together with the PVC that has this UID.

    An approval needs Retain. For own work, the hold is enough once the operator has saved the
    creator: it sets Retain instead while the hold's trial fails.
    """
    volume = parse_volume(document)
    if volume.claim_uid != pvc_uid or volume.policy == RETAIN:
        return False
    return is_approved or not (volume.is_retained_in_advance and volume.creator)


def _format_pvc_name(pvc: JsonObject, target: Target) -> str:
    """The name as `find_owned_pvcs` reports it: with the namespace if the target has none."""
    name = get_name(pvc)
    return name if target.namespace else f"{get_namespace(pvc)}/{name}"
