"""Caches the PersistentVolumes and the deletion records from watches.

The operator makes all its writes to them through this module.
"""

import asyncio
import base64
import logging
from collections.abc import Awaitable, Callable, Iterable, Sequence
from datetime import datetime
from http import HTTPStatus
from itertools import batched
from typing import Final, NamedTuple

from countersign.api.advance_retention import LABEL_VALUE, AdvanceRetention
from countersign.api.history import RECORD_KEY, get_history_namespace
from countersign.api.names import (
    ANNOTATION_ENVIRONMENTS,
    ANNOTATION_KEPT,
    ANNOTATION_UNUSED,
    LABEL_KEPT,
)
from countersign.api.retained_volumes import RETAIN, RetentionAnnotation, Volume, parse_volume
from countersign.api.types import Target
from countersign.cache.informer import parse_resource_version
from countersign.cache.views import Watches
from countersign.features.undo.history.entry import compress_body
from countersign.features.undo.history.inventory import InventoryItem, parse_inventory
from countersign.features.undo.volumes.copies import Copy, add_copies, drop_labels_and_annotations
from countersign.features.undo.volumes.record import (
    INVENTORY_KEY,
    LOST_KEY,
    OBJECTS_KEY,
    DeletionRecord,
    RecordedVolume,
    parse_deletion_record,
    render_deletion_record,
    unpack_manifests,
)
from countersign.features.undo.volumes.shared_disks import LocationIndex
from countersign.kube.api import Api, ApiError, ConflictError, NotFoundError
from countersign.kube.document import (
    Json,
    JsonObject,
    get_mapping,
    get_name,
    get_string,
    parse_json,
    render_canonical_json,
)
from countersign.kube.errors import CountersignError
from countersign.kube.times import render_time

_log = logging.getLogger(__name__)


_MAX_CONCURRENT_WRITES: Final = 50  # the maximum number of objects that are written concurrently
_VOLUMES_PATH: Final = "/api/v1/persistentvolumes"


class Installation(NamedTuple):
    began: datetime
    earliest_deadline: datetime
    """No disk that an earlier installation has retained goes before this (reinstallation.py)."""


class RetentionStore:
    """Holds the cached volumes and deletion records, and writes them.

    `volumes` has all PersistentVolumes of the cluster, and `records` has our deletion records. Both
    are keyed by name.

    Calls to the API server raise ApiError. A write to a volume raises ConflictError if the volume
    has changed since it was read, because the write was planned for its old state.
    """

    def __init__(
        self, api: Api, watches: Watches, *, namespace: str, wake: Callable[[], object]
    ) -> None:
        """`namespace` is Countersign's own, which holds the deletion records.

        `wake` is called when a record, a retained volume or a bound volume changes.
        """
        self._api = api
        self._watches = watches
        self._wake = wake
        self._namespace = namespace
        self._path = f"/api/v1/namespaces/{namespace}/configmaps"
        self.volumes: dict[str, Volume] = {}
        self.terminating_volumes: dict[str, Volume] = {}
        self.locations = LocationIndex()
        self.records: dict[str, DeletionRecord] = {}
        self.installation: Installation | None = None
        """None while it is unknown when Countersign was installed."""
        self._malformed: dict[str, str] = {}  # the text of each malformed record, by its name
        self._records_by_volume: dict[str, dict[str, DeletionRecord]] = {}
        watches.add_listener(_VOLUMES_PATH, self._handle_volume_event)
        watches.add_listener(self._path, self._handle_deletion_record_event)

    def check(self) -> None:
        """Raise CannotDecideError while the watches on volumes and records are not synced."""
        self._watches.check((_VOLUMES_PATH, self._path))

    def list_records_of(self, volume: Volume) -> list[DeletionRecord]:
        """The records that list the volume, except those of unused approvals."""
        records = self._records_by_volume.get(volume.name, {})
        return [record for record in records.values() if not record.is_unused]

    def may_be_in_malformed_record(self, volume: Volume) -> bool:
        if volume.retention and volume.retention.record in self._malformed:
            return True
        return any(f'"{volume.name}"' in text for text in self._malformed.values())

    def does_target_store_retained_data(self, target: Target) -> bool:
        """Whether the target itself may store retained data.

        That is true of the namespaces that hold the deletion records and the history entries, and
        of every ConfigMap in them.
        """
        ours = (self._namespace, get_history_namespace(self._namespace))
        return (target.resource == "configmaps" and target.namespace in ours) or (
            target.resource == "namespaces" and target.name in ours
        )

    def _handle_volume_event(self, event: str, document: JsonObject) -> None:
        name = get_name(document)
        before = self.volumes.get(name)
        if event == "DELETED":
            self._cache_volume(name, None)
        else:
            volume = parse_volume(document)
            if (
                before is not None
                and before.uid == volume.uid
                and parse_resource_version(before.version) > parse_resource_version(volume.version)
            ):
                return  # a stale event: we already have a newer version from our own write
            self._cache_volume(name, volume)
            if (volume.has_bound_pvc or volume.is_altered) and volume != before:
                self._wake()  # Its creator may need no approval to delete it: retain it now
        if before is not None and (before.retention or before.advance):
            self._wake()

    def _cache_volume(self, name: str, volume: Volume | None) -> None:
        if before := self.volumes.get(name):
            self.locations.remove(before)
            self.terminating_volumes.pop(name, None)
        if volume is None:
            self.volumes.pop(name, None)
            return
        self.volumes[name] = volume
        self.locations.add(volume)
        if volume.is_terminating:
            self.terminating_volumes[name] = volume

    def _handle_deletion_record_event(self, event: str, document: JsonObject) -> None:
        name = get_name(document)
        record = None
        self._malformed.pop(name, None)
        if event != "DELETED" and LABEL_KEPT in get_mapping(document, "metadata", "labels"):
            try:
                record = parse_deletion_record(document)
            except ValueError as error:
                _log.warning("the record %s is malformed, so its volumes stay: %s", name, error)
                self._malformed[name] = get_string(document, "data", RECORD_KEY)
        if record or name in self.records:
            self._cache_record(name, record)
            self._wake()

    def _cache_record(self, name: str, record: DeletionRecord | None) -> None:
        if before := self.records.get(name):
            for volume in set(before.volume_names):
                del self._records_by_volume[volume][name]
                if not self._records_by_volume[volume]:
                    del self._records_by_volume[volume]
        if record is None:
            self.records.pop(name, None)
            return
        record = record._replace(inventory="", packed_manifests="")  # too large to cache
        self.records[name] = record
        for volume in record.volume_names:
            self._records_by_volume.setdefault(volume, {})[name] = record

    async def patch_volume(
        self, volume: Volume, spec: Json, annotation: RetentionAnnotation | None = None
    ) -> None:
        """Patches a volume's spec, and its annotation if one is given."""
        metadata = {}
        if annotation:
            metadata = _build_metadata("true", annotation.serialize())
        await self._send_patch(volume, spec, metadata)

    async def end_retention(self, volume: Volume, spec: Json) -> None:
        """Patches the spec, and removes our label and annotation. Only reclaim.py calls this."""
        await self._send_patch(volume, spec, _build_metadata(None, None))

    async def retain_in_advance(self, volume: Volume, retention: AdvanceRetention) -> None:
        """Writes this annotation, and the reclaim policy that it describes."""
        policy = retention.policy if retention.set_on == "" else RETAIN
        await self.annotate_volume(volume, retention, {"persistentVolumeReclaimPolicy": policy})

    async def annotate_volume(
        self, volume: Volume, retention: AdvanceRetention, spec: Json | None = None
    ) -> None:
        """Writes this annotation and its label, and patches the spec if one is given."""
        metadata = _build_metadata(LABEL_VALUE, retention.serialize())
        try:
            await self._send_patch(volume, spec, metadata)
        except ApiError as error:
            if error.status != HTTPStatus.UNPROCESSABLE_ENTITY:
                raise
            # The volume's other annotations may leave too little space. The disk matters more.
            smaller = retention._replace(
                namespace_copy=drop_labels_and_annotations(retention.namespace_copy),
                claim_copy=drop_labels_and_annotations(retention.claim_copy),
            )
            metadata = _build_metadata(LABEL_VALUE, smaller.serialize())
            await self._send_patch(volume, spec, metadata)

    async def fetch_volume(self, volume: Volume) -> JsonObject:
        """Read the whole volume from the API server. Raises ApiError."""
        return await self._api.get(f"{_VOLUMES_PATH}/{volume.name}")

    async def fetch_storage_class(self, name: str) -> JsonObject:
        """Returns the StorageClass, or {} if it does not exist. Raises ApiError."""
        try:
            return await self._api.get(f"/apis/storage.k8s.io/v1/storageclasses/{name}")
        except NotFoundError:
            return {}

    async def _send_patch(self, volume: Volume, spec: Json | None, metadata: Json) -> None:
        patch = {"metadata": {**metadata, "uid": volume.uid, "resourceVersion": volume.version}}
        if spec:
            patch["spec"] = spec
        try:
            answer = await self._api.patch(f"{_VOLUMES_PATH}/{volume.name}", patch)
        except NotFoundError:
            self._cache_volume(volume.name, None)
            return
        self._handle_volume_event("MODIFIED", answer)

    async def retain_volume(
        self, volume: Volume, deletion_record_name: str, retain_until: datetime, creator: str = ""
    ) -> None:
        """Set the volume to Retain, and save its previous reclaim policy in an annotation."""
        if volume.advance:
            # Being listed in the record retains the volume. Its annotation must get no deadline.
            retention = volume.advance._replace(
                policy=volume.original_policy,
                set_on=volume.uid,
                creator=creator or volume.advance.creator,
            )
            await self.retain_in_advance(volume, retention)
            return
        if volume.retention:
            retain_until = max(retain_until, volume.retention.until)
        mark = RetentionAnnotation(
            volume.namespace,
            volume.claim,
            volume.claim_uid,
            volume.original_policy,
            deletion_record_name,
            retain_until,
            creator,
            set_on=volume.uid,
        )
        await self.patch_volume(volume, {"persistentVolumeReclaimPolicy": RETAIN}, mark)

    async def write_deletion_record(
        self, record: DeletionRecord, copies: Iterable[Copy], environments: Iterable[str]
    ) -> None:
        """Creates or updates a deletion record.

        Manifests that it already has are preserved, since their objects may no longer exist.
        Without an `inventory`, the record keeps its current one. Raises ApiError.
        """
        manifests = []
        if record.name in self.records:
            manifests = _unpack_manifests(await self._fetch_record(record))
        contents, manifests = add_copies(render_deletion_record(record), manifests, copies)
        data = {RECORD_KEY: render_canonical_json(contents)}
        if record.inventory:
            data[INVENTORY_KEY] = record.inventory
        annotations = {ANNOTATION_ENVIRONMENTS: ",".join(environments)}
        body = {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {
                "name": record.name,
                "namespace": self._namespace,
                "labels": {LABEL_KEPT: "true"},
                "annotations": annotations,
            },
            "data": data,
            "binaryData": _pack_manifests(manifests),
        }
        try:
            self._handle_deletion_record_event("ADDED", await self._api.create(self._path, body))
        except ConflictError:
            metadata = {"annotations": {**annotations, ANNOTATION_UNUSED: None}}
            await self._patch_record(record, {**body, "metadata": metadata})

    async def _fetch_record(self, record: DeletionRecord) -> JsonObject:
        return await self._api.get(f"{self._path}/{record.name}")

    async def _patch_record(self, record: DeletionRecord, patch: Json) -> None:
        answer = await self._api.patch(f"{self._path}/{record.name}", patch)
        self._handle_deletion_record_event("MODIFIED", answer)

    async def update_copies(self, record: DeletionRecord, copies: Iterable[Copy]) -> None:
        """Replaces the copies that the record has, if they differ. Raises ApiError."""
        live = await self._fetch_record(record)
        try:
            old_details = parse_json(get_string(live, "data", RECORD_KEY))
            old_manifests = _unpack_manifests(live)
        except ValueError:
            _log.warning("the record %s is damaged, so its copies stay as they are", record.name)
            return
        # A record may list the volume of a temporary or replaced PVC, of which it has no copy.
        volumes = {_get_volume_name(each) for each in old_manifests}
        newer = [
            each
            for each in copies
            if not each.namespace or _get_volume_name(parse_json(each.content)) in volumes
        ]
        details, manifests = add_copies(old_details, old_manifests, newer)
        if details == old_details and manifests == old_manifests:
            return
        patch = {
            "metadata": {"resourceVersion": get_string(live, "metadata", "resourceVersion")},
            "data": {RECORD_KEY: render_canonical_json(details)},
            "binaryData": _pack_manifests(manifests),
        }
        await self._patch_record(record, patch)

    async def postpone_record(self, record: DeletionRecord, until: datetime) -> None:
        """Gives the deletion record a later deadline. Raises ApiError."""
        live = await self._fetch_record(record)
        details = parse_json(get_string(live, "data", RECORD_KEY))
        patch = {
            "metadata": {"resourceVersion": get_string(live, "metadata", "resourceVersion")},
            "data": {RECORD_KEY: render_canonical_json({**details, "until": render_time(until)})},
        }
        await self._patch_record(record, patch)

    async def annotate_record_with_time(
        self, record: DeletionRecord, annotation: str, at: datetime
    ) -> None:
        """Set an annotation on the deletion record to a timestamp. Raises ApiError."""
        metadata = {"uid": record.uid, "annotations": {annotation: render_time(at)}}
        await self._patch_record(record, {"metadata": metadata})

    async def fetch_inventory(self, record: DeletionRecord) -> list[InventoryItem]:
        return parse_inventory(get_string(await self._fetch_record(record), "data", INVENTORY_KEY))

    async def record_lost_object_names(self, record: DeletionRecord, names: Sequence[str]) -> None:
        """Store in the deletion record which objects cannot be restored. Raises ApiError."""
        patch = {"metadata": {"uid": record.uid}, "data": {LOST_KEY: render_canonical_json(names)}}
        await self._patch_record(record, patch)

    async def delete_deletion_record(self, record: DeletionRecord) -> None:
        """Delete a deletion record, unless it is already gone. Raises ApiError."""
        try:
            await self._api.delete(f"{self._path}/{record.name}", uid=record.uid)
        except NotFoundError, ConflictError:
            _log.info("the record %s was gone already", record.name)
        self._cache_record(record.name, None)


def build_recorded_volume(volume: Volume) -> RecordedVolume:
    claim = volume.namespaced_pvc_name
    return RecordedVolume(volume.name, claim, volume.size, volume.claim_uid, volume.original_policy)


def _build_metadata(label: str | None, annotation: str | None) -> Json:
    return {"labels": {LABEL_KEPT: label}, "annotations": {ANNOTATION_KEPT: annotation}}


def _get_volume_name(claim: JsonObject) -> str:
    return get_string(claim, "spec", "volumeName")


def _pack_manifests(manifests: Sequence[Json]) -> Json:
    return {OBJECTS_KEY: base64.b64encode(compress_body(manifests)).decode("ascii")}


def _unpack_manifests(record: JsonObject) -> list[Json]:
    return unpack_manifests(get_string(record, "binaryData", OBJECTS_KEY))


async def run_in_order[T](values: Iterable[T], action: Callable[[T], Awaitable[object]]) -> None:
    """Runs the action for every value, also after a failure, and only then raises an error."""
    errors: list[BaseException] = []
    for value in values:
        try:
            await action(value)
        except Exception as error:  # noqa: BLE001  # raised below
            errors.append(error)
    _raise_worst(errors)


async def run_in_batches[T, R](values: Sequence[T], action: Callable[[T], Awaitable[R]]) -> list[R]:
    """Like `run_in_order`, but it runs several actions concurrently, and returns the results."""
    results: list[R | BaseException] = []
    for batch in batched(values, _MAX_CONCURRENT_WRITES, strict=False):
        results += await asyncio.gather(*map(action, batch), return_exceptions=True)
    _raise_worst([result for result in results if isinstance(result, BaseException)])
    return [result for result in results if not isinstance(result, BaseException)]


def _raise_worst(errors: Sequence[BaseException]) -> None:
    """Raises one of the errors, if any. An unexpected one wins, since it may show a bug."""
    if errors:
        raise min(errors, key=lambda error: isinstance(error, CountersignError))
