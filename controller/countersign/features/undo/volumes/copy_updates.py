"""Keeps the copies in every deletion record up to date.

A record may be written a day before its PVC is deleted, and a week before its namespace is.
"""

import logging
from typing import Final

from countersign.features.undo.volumes.copies import Copy
from countersign.features.undo.volumes.copy_cache import CopyCache
from countersign.features.undo.volumes.record import DeletionRecord
from countersign.features.undo.volumes.store import RetentionStore, run_in_batches
from countersign.kube.api import ApiError
from countersign.kube.document import get_string

_log: Final = logging.getLogger(__name__)
_MAX_RECORDS_PER_PASS: Final = 50  # so that the other reconcilers get their turn


class CopyUpdateReconciler:
    def __init__(self, store: RetentionStore, cache: CopyCache) -> None:
        self._cache = cache
        self._store = store
        self._saved: dict[str, set[Copy]] = {}  # by the record's UID

    async def reconcile(self) -> None:
        """Rewrites the records whose PVCs or namespace have changed. Raises CannotDecideError."""
        self._cache.check()
        records = self._store.records.values()
        self._saved = {each.uid: self._saved.get(each.uid, set()) for each in records}
        outdated = [each for each in records if self._needs_update(each)]
        await run_in_batches(outdated[:_MAX_RECORDS_PER_PASS], self._update)

    def _needs_update(self, record: DeletionRecord) -> bool:
        if record.omitted is None:
            return False  # Without the key `omitted`, it could not say what an update leaves out.
        if record.is_saved_before_trigger:
            return False  # A later copy has the label or annotation for which a tool deletes it.
        changed = set(self._list_copies(record)) - self._saved[record.uid]
        return bool(changed) and self._cache.may_update(record.uid, changed)

    def _list_copies(self, record: DeletionRecord) -> list[Copy]:
        found = [self._cache.get_last_seen(each.claim, each.uid) for each in record.volumes]
        uid = get_string(record.namespace_metadata, "uid")
        found.append(self._cache.get_last_seen(f"/{record.target.namespace}", uid))
        return [each for each in found if each]

    async def _update(self, record: DeletionRecord) -> None:
        copies = self._list_copies(record)
        self._cache.count_update(record.uid)
        try:
            await self._store.update_copies(record, copies)
        except ApiError as error:
            _log.warning("updating the record %s failed: %s", record.name, error)
        else:
            self._saved[record.uid] = set(copies)
