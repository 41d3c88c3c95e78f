"""Says where ServiceAccounts' deletions are recorded beside an approved deletion.

A database's operator may delete what the retained disk needs, such as its encryption key. No
ownerReference leads to that Secret, and we do not know that operator's ServiceAccount. So the
deletions of all ServiceAccounts are recorded in the disk's namespace, from the approval until that
operator must have finished.
"""

import asyncio
from collections.abc import Callable, Collection
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Final

from countersign.api.protected_kinds import may_have_operator
from countersign.api.types import ChangeRequest, GroupResource
from countersign.cache.views import LiveReader
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.volumes.record import DeletionRecord
from countersign.features.undo.volumes.record_lifecycle import IN_FLIGHT
from countersign.kube.document import get_string, get_uid
from countersign.kube.errors import CannotDecideError
from countersign.kube.times import parse_optional_time

_AFTER_GONE: Final = timedelta(minutes=10)
_AFTER_BEGINNING: Final = timedelta(hours=1)
_READ_INTERVAL: Final = timedelta(seconds=15)
_READ_TIMEOUT: Final = 2.0


@dataclass(frozen=True, slots=True)
class _Progress:
    """What is known of a target's deletion."""

    read_at: datetime
    began_at: datetime | None = None
    gone_at: datetime | None = None


class OperatorScope:
    """Follows approved deletions, to know in which namespaces an operator may still clean up.

    `deleted_at` returns when the history last recorded a deletion of the object with a UID.
    """

    def __init__(self, live: LiveReader, deleted_at: Callable[[str], datetime | None]) -> None:
        self._live = live
        self._deleted_at = deleted_at
        self._progress: dict[str, _Progress] = {}  # by the record's name

    async def update(
        self,
        records: Collection[DeletionRecord],
        snapshot: Snapshot,
        usable: Collection[str],
        now: datetime,
    ) -> frozenset[str]:
        """Return the namespaces in scope. `usable` names the records whose deletions may begin."""
        recent = [record for record in records if _may_be_in_scope(record, now)]
        observed = await asyncio.gather(
            *(self._observe(record, snapshot.requests.get(record.name), now) for record in recent)
        )
        self._progress = {}
        namespaces: set[str] = set()
        for record, progress in zip(recent, observed, strict=True):
            self._progress[record.name] = progress
            if progress.began_at is None:
                is_open = record.name in usable
            else:
                gone_at = progress.gone_at or now
                is_open = now < min(progress.began_at + _AFTER_BEGINNING, gone_at + _AFTER_GONE)
            if is_open:
                namespaces.update(record.namespaces)
        return frozenset(name for name in namespaces if _is_recorded(name, snapshot))

    async def _observe(
        self, record: DeletionRecord, request: ChangeRequest | None, now: datetime
    ) -> _Progress:
        """Return how far the target's deletion is. An unreadable target never counts as gone."""
        last = self._progress.get(record.name)
        if last and (last.gone_at or now - last.read_at < _READ_INTERVAL):
            return last
        recorded_at = self._deleted_at(record.target_uid)
        if recorded_at and recorded_at < record.approved - IN_FLIGHT:
            recorded_at = None  # That attempt was denied.
        progress = _Progress(now, recorded_at or (last.began_at if last else None))
        if request is None:
            return progress
        try:
            target = await self._live.read_partial(request.target, timeout=_READ_TIMEOUT)
        except CannotDecideError:
            return progress
        if get_uid(target) != record.target_uid:
            return _Progress(now, progress.began_at or now, gone_at=now)
        began_at = parse_optional_time(get_string(target, "metadata", "deletionTimestamp"))
        return replace(progress, began_at=began_at)


def _is_recorded(name: str, snapshot: Snapshot) -> bool:
    """Whether an environment with a `keepDeleted` other than zero covers this namespace.

    A cluster-scoped target may have disks in namespaces where no environment asks for copies.
    """
    namespace = snapshot.namespaces.get(name)
    if namespace is None:
        return False
    covering = snapshot.covering.find_for_namespace(name, namespace.labels)
    return any(environment.keep_deleted for environment in covering)


def _may_be_in_scope(record: DeletionRecord, now: datetime) -> bool:
    if record.scope is None or now >= record.scope.usable + _AFTER_BEGINNING:
        return False
    kind = GroupResource(record.target.group, record.target.resource)
    return bool(record.volumes) and may_have_operator(kind)
