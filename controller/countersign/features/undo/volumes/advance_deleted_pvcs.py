"""Starts the deadline of a volume that was retained in advance, once its PVC is deleted.

Kubernetes calls such a volume Released. This module also writes a deletion record for it, since
`undo` and `discard` work with records. That record is derived from the volume, so the operator
writes it again if it is lost, as when Countersign's namespace was deleted.

A volume gets no record of this kind if an approval's record lists it, or if its creator has deleted
it as own work. In the second case, the record of that own work takes the volume over.
"""

from collections.abc import Awaitable, Callable, Sequence
from datetime import timedelta
from typing import Final

from countersign.api.advance_retention import AdvanceRetention
from countersign.api.names import RELEASED_PREFIX
from countersign.api.retained_volumes import RETAIN, RetentionAnnotation, Volume
from countersign.cache.views import LiveReader
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.entry import DELETE, HistoryEntry, ObjectLocation
from countersign.features.undo.history.kinds import CLAIMS
from countersign.features.undo.volumes.copies import Copy, select_content
from countersign.features.undo.volumes.copy_cache import CopyCache
from countersign.features.undo.volumes.record import (
    UNKNOWN_REQUESTER,
    DeletionRecord,
    RecordedVolume,
    RecordKind,
)
from countersign.features.undo.volumes.store import RetentionStore, run_in_batches
from countersign.kube.document import JsonObject, get_mapping, get_string, get_uid, parse_json
from countersign.kube.errors import CountersignError

_TIMEOUT_SECONDS: Final = 10.0
# The most that may lie between a request and its effect. Kubernetes stores only whole seconds.
_MAX_DELETION_DELAY: Final = timedelta(seconds=2)
_FIELDS_SHARED_WITH_PVC: Final = ("accessModes", "volumeAttributesClassName", "volumeMode")


class ReleasedVolumeRecorder:
    """Starts the deadlines of released volumes, and writes and deletes their records.

    `fetch_entries` returns the history entries of a namespace. The methods raise CountersignError.
    """

    def __init__(
        self,
        live: LiveReader,
        store: RetentionStore,
        copies: CopyCache,
        fetch_entries: Callable[[str], Awaitable[Sequence[HistoryEntry]]],
    ) -> None:
        self._live = live
        self._store = store
        self._copies = copies
        self._fetch_entries = fetch_entries

    async def note_release(
        self, volume: Volume, retention: AdvanceRetention, records: Sequence[DeletionRecord]
    ) -> None:
        """Start the volume's deadline. `records` are those that list the volume."""
        if await self.does_pvc_exist(volume):
            return  # A volume that a new PVC has just bound may still have the phase Released.
        own_work = await self._find_deletion_by_creator(volume, retention, records)
        if own_work is None:
            await self._store.retain_in_advance(volume, retention)
            return
        annotation = RetentionAnnotation(
            retention.namespace,
            retention.claim,
            retention.uid,
            retention.policy,
            own_work.name,
            own_work.until,
            retention.creator,
            set_on=volume.uid,
        )
        await self._store.patch_volume(volume, {}, annotation)

    async def does_pvc_exist(self, volume: Volume) -> bool:
        """Whether a live read finds the PVC that the volume names."""
        if not volume.claim_uid:
            return False
        claim = await self._live.read_partial(volume.pvc_as_target, timeout=_TIMEOUT_SECONDS)
        return get_uid(claim) == volume.claim_uid

    async def _find_deletion_by_creator(
        self, volume: Volume, retention: AdvanceRetention, records: Sequence[DeletionRecord]
    ) -> DeletionRecord | None:
        """Returns the record of own work if the history shows that the creator deleted the PVC.

        Deleting the PVC's namespace or its owner also counts. The history also has requests that
        another webhook denied, and may lack a person's. So a request counts only if Kubernetes
        began the deletion at that time. In case of doubt it returns None, so that the volume is
        retained for longer.
        """
        if len(records) != 1 or records[0].kind is not RecordKind.OWN_WORK:
            return None
        record = records[0]
        if record.target_uid != retention.uid:
            return None
        times = (
            self._copies.get_deletion_time(retention.uid),
            self._copies.get_deletion_time(retention.namespace_uid),
            volume.phase_since,  # the only one left if the operator was down
        )
        began = min(filter(None, times), default=None)
        if began is None:
            return None
        try:
            entries = await self._fetch_entries(retention.namespace)
        except CountersignError:
            return None
        causes = {retention.uid, retention.namespace_uid, *record.owners}
        deleters = {
            entry.username
            for entry in entries
            if entry.operation == DELETE
            and entry.uid in causes
            and entry.author  # The built-in controllers only finish what somebody has begun.
            and abs(began - entry.at) <= _MAX_DELETION_DELAY
        }
        if deleters != {record.requester}:
            return None
        return record

    def needs_record(self, retention: AdvanceRetention, records: Sequence[DeletionRecord]) -> bool:
        """Whether none of the records that list the volume describes the deletion of this PVC."""
        return not any(
            listed.uid == retention.uid
            for record in records
            if record.kind is not RecordKind.OWN_WORK
            for listed in record.volumes
        )

    async def write_record(
        self,
        volume: Volume,
        retention: AdvanceRetention,
        records: Sequence[DeletionRecord],
        snapshot: Snapshot,
    ) -> None:
        """Writes the record of a released volume.

        It replaces the records of the volume's earlier releases, and the record of own work that
        somebody other than its creator has deleted.
        """
        if retention.released is None or retention.deadline is None:
            return
        # Others may write the annotation, so its copies pass the same filter as a live object.
        saved = parse_json(retention.namespace_copy)
        content = select_content(saved, is_claim=False)
        namespace = Copy("", retention.namespace, retention.namespace_uid, content)
        labels = {**saved["labels"], "kubernetes.io/metadata.name": retention.namespace}
        covering = snapshot.covering.find_for_namespace(retention.namespace, labels)
        pvc = ObjectLocation("", "", CLAIMS, retention.namespace, retention.claim)
        record = DeletionRecord(
            name=RELEASED_PREFIX + retention.uid,
            target=pvc,
            target_uid=retention.uid,
            requester=UNKNOWN_REQUESTER,
            approved=retention.released,
            until=retention.deadline,
            volumes=[
                RecordedVolume(
                    volume.name, pvc.namespaced_name, volume.size, retention.uid, retention.policy
                )
            ],
        )
        if "omitted" not in parse_json(retention.claim_copy):
            record = record._replace(omitted=None)
        claim = _build_claim(await self._store.fetch_volume(volume), retention)
        for replaced in records:
            if replaced.kind is not RecordKind.APPROVED:
                await self._store.delete_deletion_record(replaced)
        environments = [environment.meta.name for environment in covering]
        await self._store.write_deletion_record(record, [claim, namespace], environments)

    async def delete_records_without_volume(self) -> None:
        """Delete the records whose disk somebody has deleted, so that `undo` does not offer it."""
        obsolete = [
            record
            for record in self._store.records.values()
            if record.kind is RecordKind.RELEASED and not self._has_volume(record)
        ]
        await run_in_batches(obsolete, self._store.delete_deletion_record)

    def _has_volume(self, record: DeletionRecord) -> bool:
        volumes = (self._store.volumes.get(listed.name) for listed in record.volumes)
        return any(
            volume.policy == RETAIN or volume.is_retained_in_advance
            for volume in volumes
            if volume and not volume.is_terminating
        )


def _build_claim(volume: JsonObject, retention: AdvanceRetention) -> Copy:
    """Builds the copy of the deleted PVC. The volume supplies the fields that were not saved."""
    spec = get_mapping(volume, "spec")
    saved = parse_json(retention.claim_copy)
    saved["spec"] = {
        **{member: spec[member] for member in _FIELDS_SHARED_WITH_PVC if member in spec},
        "resources": {"requests": {"storage": get_string(spec, "capacity", "storage")}},
        # An empty class must be written too, or Kubernetes would add the default class.
        "storageClassName": get_string(spec, "storageClassName"),
        **get_mapping(saved, "spec"),
        "volumeName": get_string(volume, "metadata", "name"),
    }
    content = select_content(saved, is_claim=True)
    return Copy(retention.namespace, retention.claim, retention.uid, content)
