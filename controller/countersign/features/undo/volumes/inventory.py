"""Lists what an approved deletion will delete, and afterwards what the history lacks of it."""

import logging
from collections.abc import Awaitable, Callable, Sequence
from datetime import datetime, timedelta
from typing import Final

from countersign.api.protected_kinds import NAMESPACES
from countersign.api.retained_volumes import KeptRecord
from countersign.api.status import read_retention, write_retention
from countersign.api.types import Target
from countersign.cache.views import LiveLook
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.approved_deletions import signed_in
from countersign.features.undo.history.entry import DELETE, Entry, Place
from countersign.features.undo.history.inventory import Seen, as_seen, missing
from countersign.features.undo.history.kinds import CLAIMS, is_passing
from countersign.features.undo.volumes.store import KeptObjects
from countersign.kube.api import Api, Clock
from countersign.kube.document import name_of, text, uid_of
from countersign.kube.errors import UnableError
from countersign.operator.reports import Report
from countersign.operator.status import StatusBoard

_log: Final = logging.getLogger(__name__)

_LISTED: Final = (
    ("apps", "daemonsets"),
    ("apps", "deployments"),
    ("apps", "statefulsets"),
    ("batch", "cronjobs"),
    ("batch", "jobs"),
    ("rbac.authorization.k8s.io", "roles"),
    ("rbac.authorization.k8s.io", "rolebindings"),
    ("networking.k8s.io", "ingresses"),
    ("", "services"),
    ("", "configmaps"),
)
"""What the operator may list. Never Secrets: to list them is to read them."""
_MOST_BYTES: Final = 512 * 1024  # a record is one ConfigMap, and has claims too
_BYTES_EACH: Final = 240  # besides the name and the namespace
_SECONDS: Final = 10.0
_LAST_DELETIONS: Final = timedelta(seconds=10)  # before a namespace is gone
_MOST_RECORDED: Final = 1000
_MOST_NAMED: Final = 5
_UNLISTED: Final = "perhaps Secrets and other objects, since the history missed deletions (the webhook's log may name them)"


async def take_inventory(api: Api, live: LiveLook, target: Target) -> list[Seen]:
    """Without claims, of which the record has copies. Raises ApiError."""
    place = Place(target.group, target.version, target.resource, target.namespace, target.name)
    found = []
    if place.kind not in ("secrets", CLAIMS):
        try:
            document = await live.target(target, timeout=_SECONDS)
        except UnableError:
            document = None  # the operator may not read every kind
        if document and uid_of(document) == target.uid and not is_passing(place, document):
            found.append(as_seen(place, document))
    size = 0
    for group, resource in _LISTED if target.kind == NAMESPACES else ():
        kind = Place(group, "v1", resource, target.name, "")
        async for part in api.parts(kind.collection, timeout=_SECONDS):
            for document in part.objects:
                place = kind._replace(name=name_of(document))
                if is_passing(place, document) or text(document, "metadata", "deletionTimestamp"):
                    continue
                size += _BYTES_EACH + len(place.called)
                if size > _MOST_BYTES:
                    _log.warning("the record of %s lists only %d objects", target.name, len(found))
                    return found
                found.append(as_seen(place, document))
    return found


class LossReporter:
    """Once an approved deletion of a namespace has ended, names what the history lacks of it: in
    the record, and in the status of the change request.

    `entries`: those of a namespace. `failed_at`: when a trial write last failed.
    """

    def __init__(
        self,
        clock: Clock,
        statuses: StatusBoard,
        objects: KeptObjects,
        *,
        entries: Callable[[str], Awaitable[Sequence[Entry]]],
        failed_at: Callable[[], datetime | None],
    ) -> None:
        self._clock = clock
        self._statuses = statuses
        self._objects = objects
        self._entries = entries
        self._failed_at = failed_at

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Raises CountersignError."""
        self._objects.check()
        for record in list(filter(_is_unchecked, self._objects.records.values())):
            namespace = snapshot.namespaces.get(text(record.told, "target", "name"))
            if namespace is None or namespace.meta.uid != text(record.told, "target", "uid"):
                await self._report(record, snapshot)

    async def _report(self, record: KeptRecord, snapshot: Snapshot) -> None:
        signed = signed_in(record.told, unused=record.unused)
        found = await self._entries(text(record.told, "target", "name"))
        entries = [each for each in found if signed and signed.touches(each)]
        whole = {each.uid for each in entries if each.operation == DELETE and not each.lost}
        absent = missing(await self._objects.inventory(record), entries)
        emptied = [
            each for each in entries if signed and signed.has(each) and each.uid not in whole
        ]
        places = [*(each.place for each in absent), *(each.place for each in emptied)]
        lost = list(dict.fromkeys(each.words for each in places))
        # While the deletion waits, a failing history loses nothing. So only its end counts.
        failed_at = self._failed_at()
        is_disturbed = absent or (failed_at and failed_at >= self._clock.now() - _LAST_DELETIONS)
        unlisted = [_UNLISTED] if is_disturbed else []
        request = snapshot.requests.get(record.name)
        if request and (lost or unlisted):
            status = self._statuses.current("changerequests", record.name, request.meta.uid)
            before = read_retention(status)
            named = dict.fromkeys((*before.lost, *_first(lost, _MOST_NAMED), *unlisted))
            fields = write_retention(before._replace(lost=tuple(named)))
            await self._statuses.report(Report("changerequests", request.meta, (), fields))
        await self._objects.note_lost(record, [*_first(lost, _MOST_RECORDED), *unlisted])


def _is_unchecked(record: KeptRecord) -> bool:
    return (
        record.awaits_check
        and not (record.unused or record.discard)
        and text(record.told, "target", "resource") == NAMESPACES.resource
    )


def _first(names: Sequence[str], most: int) -> list[str]:
    more = [f"and {len(names) - most} more objects"] if len(names) > most else []
    return [*names[:most], *more]
