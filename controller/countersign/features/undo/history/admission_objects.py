"""Copies deleted webhook configurations, admission policies and their bindings.

The API server sends these kinds to no webhook, so the operator copies them from its watches, and
does not learn who deleted them. Only the leader watches, so a deletion is missed while there is
none.

Some controllers delete their configuration at each restart. The operator still writes the copy at
once, and erases it if the object is created again within a minute. A new leader also erases such
copies, since it works from the stored entries.
"""

import zlib
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime, timedelta
from functools import partial
from typing import Final, NamedTuple

from countersign.api.history import LABEL_NAMESPACE, NAME, get_history_namespace
from countersign.cache.views import Watches
from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.drafts import draft_entry, mark_as_always_recorded
from countersign.features.undo.history.entry import (
    UNKNOWN_USER,
    HistoryEntry,
    ObjectLocation,
    parse_history_entry,
)
from countersign.features.undo.history.entry_writer import HistoryEntryWriter
from countersign.features.undo.history.storage import name_deletion_entry
from countersign.kube.api import Api, ApiError, Clock, NotFoundError
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_name,
    get_string,
    get_uid,
    parse_json,
    render_canonical_json,
)
from countersign.kube.owner import OWNER_CLUSTER_ROLE
from countersign.kube.times import parse_optional_time
from countersign.policies.objects import API, COLLECTIONS, get_collection_path

_GROUP, _VERSION = API.split("/")
_KINDS: Final = tuple(kind for kind in COLLECTIONS if kind.startswith(("Mutating", "Validating")))
_RECREATION_PERIOD: Final = timedelta(minutes=1)
_OUR_OWNERS: Final = (("ClusterRole", OWNER_CLUSTER_ROLE), ("ClusterRole", NAME))


class _WatchedObject(NamedTuple):
    created: datetime | None
    compressed: bytes
    """The object as compressed JSON, or empty if the object is Countersign's own."""


class _Deletion(NamedTuple):
    at: datetime
    compressed: bytes


class AdmissionObjectCopyReconciler:
    """Writes an entry for each admission object that the watches report as deleted.

    `namespace` is Countersign's own. `wake` starts the next reconcile. Call
    `handle_config_map_event` for each watch event on the history's ConfigMaps.
    """

    def __init__(
        self,
        api: Api,
        clock: Clock,
        watches: Watches,
        writer: HistoryEntryWriter,
        *,
        namespace: str,
        wake: Callable[[], object],
        enabled: bool,
    ) -> None:
        self._api = api
        self._clock = clock
        self._writer = writer
        self._path = f"/api/v1/namespaces/{get_history_namespace(namespace)}/configmaps"
        self._wake = wake
        self._enabled = enabled
        self._live: dict[ObjectLocation, _WatchedObject] = {}
        self._unwritten: dict[ObjectLocation, _Deletion] = {}
        self._stored: dict[str, HistoryEntry] = {}
        for kind in _KINDS:
            watches.add_listener(get_collection_path(kind), partial(self._handle_event, kind))

    def _handle_event(self, kind: str, event: str, document: JsonObject) -> None:
        place = ObjectLocation(_GROUP, _VERSION, COLLECTIONS[kind], "", get_name(document))
        # For a deletion that the watch missed, the event has only the name.
        if get_uid(document):
            self._live[place] = _summarize_object(kind, document)
        if event != "DELETED":
            return
        last = self._live.pop(place, None)
        if last and last.compressed:
            self._unwritten[place] = _Deletion(self._clock.now(), last.compressed)
            self._wake()

    def handle_config_map_event(self, event: str, document: JsonObject) -> None:
        self._stored.pop(get_name(document), None)
        if event == "DELETED" or get_string(document, "metadata", "labels", LABEL_NAMESPACE):
            return
        entry = parse_history_entry(document)
        if entry and entry.is_cluster_copy and entry.place.group == _GROUP:
            self._stored[entry.name] = entry

    async def reconcile(self, snapshot: Snapshot) -> datetime | None:
        """Write the new copies, and erase those of objects that have returned. Raises ApiError."""
        default = snapshot.default_environment
        if not (self._enabled and default and default.records_every_deletion):
            self._unwritten.clear()
        for place in list(self._unwritten):
            deletion = self._unwritten.pop(place)
            if not self._has_returned(place, deletion.at):
                await self._write_copy(place, deletion, snapshot)
        for entry in list(self._stored.values()):
            if self._has_returned(entry.place, entry.at):
                with suppress(NotFoundError):
                    await self._api.delete(f"{self._path}/{entry.name}")
                self._stored.pop(entry.name, None)
        return None

    def _has_returned(self, place: ObjectLocation, deleted_at: datetime) -> bool:
        successor = self._live.get(place)
        if successor is None or successor.created is None:
            return False
        return successor.created <= deleted_at + _RECREATION_PERIOD

    async def _write_copy(
        self, place: ObjectLocation, deletion: _Deletion, snapshot: Snapshot
    ) -> None:
        """Write the deletion's entry. If a retry may help, queue it again and raise ApiError."""
        request = Request(
            uid="",
            operation=Operation.DELETE,
            subresource="",
            user=UserInfo(UNKNOWN_USER),
            object=None,
            old_object=parse_json(zlib.decompress(deletion.compressed)),
            dry_run=False,
            **place._asdict(),
        )
        draft = draft_entry(request, snapshot, deletion.at, with_secrets=False)
        if draft is None:
            return
        # The pattern of an AgentIdentity may match even the empty username.
        entry = draft.entry._replace(agents=(), is_cluster_copy=True)
        entry = entry._replace(name=name_deletion_entry(entry))  # A retry completes the same entry.
        failure = await self._writer.write(mark_as_always_recorded(draft._replace(entry=entry)))
        if failure and not failure.is_permanent:
            error = ApiError(failure.status, str(failure))
            if error.is_transient:
                self._unwritten.setdefault(place, deletion)
                raise error


def _summarize_object(kind: str, document: JsonObject) -> _WatchedObject:
    """Return what is needed to copy the object once it is deleted.

    This must not raise: that would break the watches that restore our own admission objects.
    """
    created = parse_optional_time(get_string(document, "metadata", "creationTimestamp"))
    compressed = b""
    is_ours = any(
        (get_string(owner, "kind"), get_string(owner, "name")) in _OUR_OWNERS
        for owner in get_list(document, "metadata", "ownerReferences")
    )
    if not is_ours:
        whole = {**document, "apiVersion": API, "kind": kind}  # The items of a list lack these.
        compressed = zlib.compress(render_canonical_json(whole).encode())
    return _WatchedObject(created, compressed)
