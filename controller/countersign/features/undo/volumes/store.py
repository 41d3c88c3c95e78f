"""The volumes and the records of kept deletions: as the watches show them, and each write to
them.
"""

import asyncio
import base64
import gzip
import logging
from collections.abc import Awaitable, Callable, Iterable, Sequence
from datetime import datetime
from typing import Final, TypeVar

from countersign.api.history import store_of
from countersign.api.names import (
    ANNOTATION_ENVIRONMENTS,
    ANNOTATION_KEPT,
    ANNOTATION_UNUSED,
    LABEL_KEPT,
)
from countersign.api.retained_volumes import (
    INVENTORY,
    LOST,
    OBJECTS,
    RETAIN,
    KeptMark,
    KeptRecord,
    Volume,
    parse_record,
    parse_volume,
)
from countersign.api.types import Target
from countersign.cache.informer import version_number
from countersign.cache.views import Watches
from countersign.features.undo.history.entry import Place, pack
from countersign.features.undo.history.fields import APPLIED
from countersign.features.undo.history.inventory import Seen, parse_inventory, render_inventory
from countersign.features.undo.history.kinds import CLAIMS
from countersign.features.undo.history.manifests import manifest
from countersign.kube.api import Api, ConflictError, NotFoundError
from countersign.kube.document import (
    Json,
    JsonObject,
    canonical,
    name_of,
    namespace_of,
    parse,
    text,
)
from countersign.kube.times import render_time

_log = logging.getLogger(__name__)

T = TypeVar("T")

_AT_ONCE: Final = 50  # objects that are written at the same time
_VOLUMES: Final = "/api/v1/persistentvolumes"


class KeptObjects:
    """`volumes` has all of the cluster, `records` only ours, each by name."""

    def __init__(
        self, api: Api, watches: Watches, *, namespace: str, wake: Callable[[], object]
    ) -> None:
        """`namespace`: Countersign's own, which has the records.

        `wake` is called when a record or a kept volume changes.
        """
        self._api = api
        self._watches = watches
        self._wake = wake
        self._namespace = namespace
        self._path = f"/api/v1/namespaces/{namespace}/configmaps"
        self.volumes: dict[str, Volume] = {}
        self.records: dict[str, KeptRecord] = {}
        watches.follow(_VOLUMES, self._hear_volume)
        watches.follow(self._path, self._hear_record)

    def check(self) -> None:
        """Raises UnableError while the watches do not show everything."""
        self._watches.check((_VOLUMES, self._path))

    def is_ours(self, target: Target) -> bool:
        """Whether the target is itself something that is kept: a record, an entry of the history,
        or all of these.
        """
        ours = (self._namespace, store_of(self._namespace))
        return (target.resource == "configmaps" and target.namespace in ours) or (
            target.resource == "namespaces" and target.name in ours
        )

    def _hear_volume(self, event: str, document: JsonObject) -> None:
        name = name_of(document)
        before = self.volumes.get(name)
        if event == "DELETED":
            self.volumes.pop(name, None)
        else:
            volume = parse_volume(document)
            if (
                before is not None
                and before.uid == volume.uid
                and version_number(before.version) > version_number(volume.version)
            ):
                return  # the watch is behind the answer to our own write
            self.volumes[name] = volume
            if volume.has_claim and volume != before:
                self._wake()  # it may be somebody's own work
        if before is not None and before.mark:
            self._wake()

    def _hear_record(self, event: str, document: JsonObject) -> None:
        name, record = name_of(document), parse_record(document)
        if event == "DELETED" or record is None:
            if self.records.pop(name, None) is None:
                return
        else:
            self.records[name] = record
        self._wake()

    async def patch(
        self, volume: Volume, spec: Json, mark: KeptMark | None, *, version: str = ""
    ) -> None:
        """Change the spec and the mark of a volume.

        `mark`: the new mark; None removes it. Raises ApiError.
        """
        metadata = {
            "uid": volume.uid,
            "labels": {LABEL_KEPT: "true" if mark else None},
            "annotations": {ANNOTATION_KEPT: mark.written() if mark else None},
            **({"resourceVersion": version} if version else {}),
        }
        try:
            answer = await self._api.patch(
                f"{_VOLUMES}/{volume.name}",
                {"metadata": metadata, **({"spec": spec} if spec else {})},
            )
        except NotFoundError:
            self.volumes.pop(volume.name, None)
            return
        self._hear_volume("MODIFIED", answer)

    async def take(self, volume: Volume, record: str, until: datetime, maker: str = "") -> None:
        """Set the volume to Retain, and mark it.

        The patch fails if the volume has changed, since the mark could then have a wrong policy.
        """
        policy = volume.policy
        if volume.mark:
            policy, until = volume.mark.policy, max(until, volume.mark.until)
        mark = KeptMark(
            volume.namespace, volume.claim, volume.uid_of_claim, policy, record, until, maker
        )
        await self.patch(
            volume, {"persistentVolumeReclaimPolicy": RETAIN}, mark, version=volume.version
        )

    async def write(
        self,
        name: str,
        said: Json,
        claims: Iterable[JsonObject],
        environments: Iterable[str],
        inventory: Sequence[Seen] = (),
    ) -> None:
        """Write a record. The manifests that it has stay, since their objects may no longer exist.

        Raises ApiError.

        `claims`: as they are stored. `undo` creates them again, to get the volumes back.
        Without an `inventory`, the record keeps the one that it has.
        """
        before = (
            text(await self._api.get(f"{self._path}/{name}"), "binaryData", OBJECTS)
            if name in self.records
            else ""
        )
        manifests = [
            *(parse(gzip.decompress(base64.b64decode(before))) if before else ()),
            *map(_manifest, claims),
        ]
        copies = pack(
            list({(text(each, "kind"), *_place(each)): each for each in manifests}.values())
        )
        notes = {ANNOTATION_ENVIRONMENTS: ",".join(environments)}
        body = {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {
                "name": name,
                "namespace": self._namespace,
                "labels": {LABEL_KEPT: "true"},
                "annotations": notes,
            },
            "data": {
                "record": canonical(said),
                **({INVENTORY: render_inventory(inventory)} if inventory else {}),
            },
            "binaryData": {OBJECTS: base64.b64encode(copies).decode("ascii")},
        }
        try:
            answer = await self._api.create(self._path, body)
        except ConflictError:
            answer = await self._api.patch(
                f"{self._path}/{name}",
                {**body, "metadata": {"annotations": {**notes, ANNOTATION_UNUSED: None}}},
            )
        self._hear_record("MODIFIED", answer)

    async def note(self, record: KeptRecord, annotation: str, at: datetime) -> None:
        """Raises ApiError."""
        note = {annotation: render_time(at)}
        answer = await self._api.patch(
            f"{self._path}/{record.name}", {"metadata": {"uid": record.uid, "annotations": note}}
        )
        self._hear_record("MODIFIED", answer)

    async def inventory(self, record: KeptRecord) -> list[Seen]:
        """A live read, since inventories are too large to remember. Raises ApiError."""
        live = await self._api.get(f"{self._path}/{record.name}")
        return parse_inventory(text(live, "data", INVENTORY))

    async def note_lost(self, record: KeptRecord, lost: Sequence[str]) -> None:
        """Raises ApiError."""
        answer = await self._api.patch(
            f"{self._path}/{record.name}",
            {"metadata": {"uid": record.uid}, "data": {LOST: canonical(list(lost))}},
        )
        self._hear_record("MODIFIED", answer)

    async def forget(self, record: KeptRecord) -> None:
        """Raises ApiError."""
        try:
            await self._api.delete(f"{self._path}/{record.name}", uid=record.uid)
        except (NotFoundError, ConflictError):
            _log.info("the record %s was gone already", record.name)
        self.records.pop(record.name, None)


def _place(claim: JsonObject) -> Place:
    return Place("", "v1", CLAIMS, namespace_of(claim), name_of(claim))


def _manifest(claim: JsonObject) -> Json:
    made = manifest(_place(claim), {**claim, "apiVersion": "v1", "kind": "PersistentVolumeClaim"})
    # An older plugin's `kubectl create` would write the whole claim into it.
    made["metadata"].get("annotations", {}).pop(APPLIED, None)
    return made


async def for_each(things: Sequence[T], step: Callable[[T], Awaitable[None]]) -> None:
    for start in range(0, len(things), _AT_ONCE):
        await asyncio.gather(*map(step, things[start : start + _AT_ONCE]))
