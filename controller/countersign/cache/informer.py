"""Lists and watches resources, like client-go's informers.

From it, the webhook and the operator know the state of the cluster, and how stale that state is
(invariant "only after a live read").

Watches are short, and the server ends them on schedule, so a dead connection is noticed by then at
the latest. See the API concepts "Efficient detection of changes" and "Watch bookmarks"
(https://kubernetes.io/docs/reference/using-api/api-concepts/).

A watch has *stopped* if it has been silent, or has kept failing, for longer than `stale_after`. A
failing watch lists its collection again, so it gets past an event that it cannot read.

The API server hides the fields that a CRD lacks. So an upgrade or a rollback can change the spec of
one of our custom resources without an event, and without a new resourceVersion. We therefore compare
their specs too, and list the configuration kinds again after each watch. A change of their CRD ends
that watch. ChangeRequests and Approvals are too many for that, and live reads always fetch them.
"""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import aclosing
from functools import partial
from http import HTTPStatus
from traceback import format_tb
from typing import Final, NamedTuple

from countersign.api.names import API_ROOT
from countersign.api.protected_kinds import CONFIG_KINDS
from countersign.cache.store import ClusterCache
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import Api, ApiError, Clock, GoneError, NotFoundError
from countersign.kube.document import (
    ALTERED,
    JsonObject,
    get_alteration,
    get_mapping,
    get_name,
    get_namespaced_name,
    get_string,
    render_canonical_json,
)
from countersign.kube.errors import CannotDecideError, MalformedObjectError
from countersign.presentation.printable import sanitize_line

_log = logging.getLogger(__name__)

_INITIAL_BACKOFF: Final = 0.2
_MAX_BACKOFF: Final = 5.0
_MIN_RELIST_SECONDS: Final = 5.0  # for a watch that breaks twice at one resourceVersion
_WATCHES_PER_STALE_PERIOD: Final = 3
_MAX_TEXT_LENGTH: Final = 320  # of an error or a name in a report
_ALWAYS_SERVED: Final = ("/api/v1/", API_ROOT)
_CONFIG_PATHS: Final = frozenset(f"{API_ROOT}/{kind.resource}" for kind in CONFIG_KINDS)
_EVENT_TYPES: Final = frozenset({"ADDED", "MODIFIED", "DELETED", "BOOKMARK"})

type Listener = Callable[[str, JsonObject], None]
"""A callback that receives the event type (ADDED, MODIFIED or DELETED) and the object.

For a deletion that the watch missed, the object has only its name and namespace.

If a listener raises, it gets the event again with only the object's metadata, marked as altered
(kube/document.py). It must then assume the worst about that object.
"""


class _Failure(NamedTuple):
    """The failures of a watch since it last ran until its scheduled end."""

    first_at: float
    last_at: float
    error: str


class Informer:
    """Watches collections, identified by their API path.

    First call `add_listener` for each listener, then `run` until it is cancelled.
    """

    def __init__(
        self, api: Api, clock: Clock, *, stale_after: float, kopf_paths: Collection[str] = ()
    ) -> None:
        """`kopf_paths` are the collections that kopf watches in place of this informer.

        Their events arrive through `handle_kopf_event`. The informer only lists them periodically,
        to find missed events.
        """
        self.kopf_paths = kopf_paths
        self._api = api
        self._clock = clock
        self._stale_after = stale_after
        self._listeners: defaultdict[str, list[Listener]] = defaultdict(list)
        # The resourceVersion of each object, by `namespace/name`.
        self._object_versions: defaultdict[str, dict[str, str]] = defaultdict(dict)
        self._spec_hashes: defaultdict[str, dict[str, int]] = defaultdict(dict)
        self._updated_by_kopf: defaultdict[str, set[str]] = defaultdict(set)
        """Objects for which kopf sent an event after the last list began.

        The list may have an older version of them.
        """
        self._needed_whole: set[str] = set()
        self._watch_seconds = max(1, int(stale_after / _WATCHES_PER_STALE_PERIOD))
        self._synced: set[str] = set()
        # Until the first response, it is the time at which the watch started.
        self._last_contact: dict[str, float] = {}
        self._failures: dict[str, _Failure] = {}
        # The latest resourceVersion that kopf has sent for each collection.
        self._kopf_versions: defaultdict[str, int] = defaultdict(int)
        # Why an object cannot be read, by path and `namespace/name`.
        self._unreadable: dict[tuple[str, str], str] = {}
        # The resourceVersion at which each watch resumes. A path that has none is listed again.
        self._versions: dict[str, str] = {}
        self._tasks = asyncio.TaskGroup()
        self._watch_tasks: dict[str, asyncio.Task[None]] = {}
        self.watch_errors_by_path: dict[str, str] = {}
        """The current watch error of each collection, by API path."""

    def add_listener(self, path: str, listener: Listener, *, metadata: bool = False) -> None:
        """Passes the events of the collection at `path` to the listener.

        If all listeners of a path set `metadata`, only the objects' metadata is fetched.
        """
        self._listeners[path].append(listener)
        if not metadata:
            self._needed_whole.add(path)

    @property
    def synced_paths(self) -> Collection[str]:
        return self._synced

    def handle_kopf_event(self, path: str, event: str, document: JsonObject) -> None:
        """Passes kopf's event to the listeners, unless they know this or a later version."""
        key = get_namespaced_name(document)
        version = parse_resource_version(get_string(document, "metadata", "resourceVersion"))
        self._kopf_versions[path] = max(version, self._kopf_versions[path])
        known = self._object_versions[path].get(key, "")
        if version >= parse_resource_version(known) and self._has_changed(path, document):
            self._updated_by_kopf[path].add(key)
            self._notify_listeners(path, event, document)

    def resync(self, path: str, *, mark_unsynced: bool = False) -> None:
        """Lists again, and resends all objects, because one of the listeners needs other fields.

        With `mark_unsynced`, `check` fails until that is done.
        """
        if mark_unsynced:
            self._synced.discard(path)
        # Forget the versions, so that every object counts as changed. The keys reveal deletions.
        self._object_versions[path] = dict.fromkeys(self._object_versions[path], "")
        self._versions.pop(path, None)
        if path in self._watch_tasks:
            self._watch_tasks[path].cancel()
            self._start_watch_task(path)

    async def run(self) -> None:
        async with self._tasks:
            for path in self._listeners:
                self._last_contact[path] = self._clock.monotonic()
                self._start_watch_task(path)

    def _start_watch_task(self, path: str) -> None:
        self._watch_tasks[path] = self._tasks.create_task(
            self._list_and_watch(path), name=f"watch {path}"
        )

    async def wait_for_first_sync(self) -> None:
        """Returns once the first list of every collection has succeeded or failed."""
        while (  # noqa: ASYNC110  # Polling is acceptable here: it lasts only briefly, at startup
            not self._listeners.keys() <= self._synced | self.watch_errors_by_path.keys()
        ):
            await asyncio.sleep(0.02)

    def get_seconds_since_watch_responses(self) -> Mapping[str, float]:
        """For how long each watch has been silent or failing, by its resource's plural."""
        return {_plural_from_path(path): age for path, age in self._measure_outages().items()}

    def list_stopped_watches(self) -> list[str]:
        """The resource and the error of each watch that has stopped."""
        stopped = []
        for path, age in self._measure_outages().items():
            if age > self._stale_after:
                failure = self._failures.get(path)
                error = failure.error if failure else "it receives nothing"
                stopped.append(f"{_plural_from_path(path)} ({_shorten(error)})")
        return stopped

    def _measure_outages(self) -> dict[str, float]:
        now = self._clock.monotonic()
        outages = {path: now - contact for path, contact in self._last_contact.items()}
        for path, failure in self._failures.items():
            outages[path] = max(outages[path], failure.last_at - failure.first_at)
        return outages

    def list_unreadable_objects(self) -> list[str]:
        """The resource, the name and the reason for each object that cannot be read in full."""
        return sorted(self._unreadable.values())

    def report_unreadable(self, path: str, document: JsonObject, reason: str) -> None:
        """Logs the object, and lists it until its next event."""
        key = get_namespaced_name(document)
        if (path, key) not in self._unreadable:
            text = f"{_plural_from_path(path)} {_shorten(key.lstrip('/'))} ({_shorten(reason)})"
            self._unreadable[path, key] = text
            _log.error("cannot read %s", text)

    def check(self, paths: Collection[str]) -> None:
        """Raises CannotDecideError if a collection is not synced.

        It also raises if the watch of a collection was silent for too long.
        """
        for path in paths:
            if path not in self._synced:
                raise CannotDecideError(f"{_plural_from_path(path)} are not synced yet.")
        silent = min(paths, key=lambda path: self._last_contact[path])
        age = self._clock.monotonic() - self._last_contact[silent]
        if age > self._stale_after:
            raise CannotDecideError(
                f"the watch of {_plural_from_path(silent)} has received nothing for {age:.0f} s."
            )

    async def _list_and_watch(self, path: str) -> None:
        pause = _INITIAL_BACKOFF
        logged_fault = ""
        listed_at = 0.0
        broke_at: str | None = None
        while True:
            try:
                if path not in self._versions:
                    await self._list_collection(path)
                    listed_at = self._clock.monotonic()
                await self._watch_collection(path)
                self.watch_errors_by_path.pop(path, None)
                self._failures.pop(path, None)
                pause = _INITIAL_BACKOFF
                logged_fault = ""
                broke_at = None
            except Exception as error:  # noqa: BLE001  # One bad object must not crash the process
                is_bug = not isinstance(error, ApiError | MalformedObjectError)
                self._record_failure(path, error)
                silence = self._clock.monotonic() - self._last_contact[path]
                if is_bug or isinstance(error, GoneError) or silence > self._watch_seconds:
                    self._versions.pop(path, None)
                if self._is_stuck(path, error, broke_at, listed_at):
                    del self._versions[path]
                    pause = _INITIAL_BACKOFF
                broke_at = self._versions.get(path)
                if self.watch_errors_by_path[path] != logged_fault:
                    logged_fault = self.watch_errors_by_path[path]
                    _log.warning(
                        "watching %s: %s", _plural_from_path(path), logged_fault, exc_info=is_bug
                    )
                await asyncio.sleep(pause)
                pause = min(pause * 2, _MAX_BACKOFF)

    def _is_stuck(self, path: str, error: Exception, version: str | None, listed_at: float) -> bool:
        """Whether the watch has broken at `version` again, and another list is due."""
        is_throttled = isinstance(error, ApiError) and error.status == HTTPStatus.TOO_MANY_REQUESTS
        is_due = self._clock.monotonic() - listed_at >= _MIN_RELIST_SECONDS
        return is_due and not is_throttled and self._versions.get(path, "") == version

    def _record_failure(self, path: str, error: Exception) -> None:
        now = self._clock.monotonic()
        self.watch_errors_by_path[path] = str(error) or repr(error)
        earlier = self._failures.pop(path, None)
        if isinstance(error, NotFoundError) and not path.startswith(_ALWAYS_SERVED):
            # This cluster does not serve the kind. That is an answer, and no failure.
            self._synced.discard(path)
            self._versions.pop(path, None)
            self._last_contact[path] = now
        else:
            first_at = earlier.first_at if earlier else now
            self._failures[path] = _Failure(first_at, now, self.watch_errors_by_path[path])

    async def _list_collection(self, path: str) -> None:
        """Lists a collection, and notifies the listeners of new, changed and deleted objects.

        The list is paginated. The listeners get each page before the next one is requested, so that
        admission requests are served in between.
        """
        known = self._object_versions[path]
        found: set[str] = set()
        version = ""
        overtaken = self._updated_by_kopf[path]
        overtaken.clear()
        async for part in self._api.list_pages(
            path, accept=self._build_accept_header(path, "List"), timeout=60
        ):
            found.update(self._dispatch_changed_objects(path, part.objects))
            version = part.version
            # Free this page before fetching the next: one object may take a third of the memory
            del part
        for key in known.keys() - found - overtaken:
            namespace, _, name = key.partition("/")
            self._notify_listeners(
                path, "DELETED", {"metadata": {"namespace": namespace, "name": name}}
            )
        self.watch_errors_by_path.pop(path, None)
        self._record_api_server_response_time(path)
        self._synced.add(path)
        self._versions[path] = version

    def _dispatch_changed_objects(self, path: str, objects: Iterable[JsonObject]) -> Iterator[str]:
        """Notifies the listeners of new and changed objects. Yields the key of each object."""
        for document in objects:
            key = get_namespaced_name(document)
            yield key
            if key in self._updated_by_kopf[path]:
                continue
            if self._has_changed(path, document):
                self._notify_listeners(path, "MODIFIED", document)

    def _has_changed(self, path: str, document: JsonObject) -> bool:
        key = get_namespaced_name(document)
        version = get_string(document, "metadata", "resourceVersion")
        if version != self._object_versions[path].get(key):
            return True
        return path.startswith(API_ROOT) and _hash_spec(document) != self._spec_hashes[path][key]

    async def _watch_collection(self, path: str) -> None:
        seconds = self._watch_seconds
        if path in self.kopf_paths:
            await asyncio.sleep(seconds)
            del self._versions[path]
            # kopf reports no errors, but by now it must have sent what the last list found.
            known = map(parse_resource_version, self._object_versions[path].values())
            if max(known, default=0) > self._kopf_versions[path]:
                raise MalformedObjectError("kopf's watch has missed a change")
            return
        begun = self._clock.monotonic()
        watching = self._api.watch(
            path,
            resource_version=self._versions[path],
            seconds=seconds,
            accept=self._build_accept_header(path),
        )
        # Close the watch immediately, not when Python's garbage collector runs.
        async with aclosing(watching) as events:
            async for event in events:
                kind = get_string(event, "type")
                document = get_mapping(event, "object")
                version = get_string(document, "metadata", "resourceVersion")
                if kind not in _EVENT_TYPES or not version:
                    raise MalformedObjectError(
                        f"the API server sent a malformed event ({kind or 'no type'})"
                    )
                self._record_api_server_response_time(path)
                if kind != "BOOKMARK":
                    self._notify_listeners(path, kind, document)
                # Store the resourceVersion after each event, so that a broken watch resumes from
                # here.
                self._versions[path] = version
                del event, document  # Free the memory before the next event
        if path in _CONFIG_PATHS:
            del self._versions[path]
        if self._clock.monotonic() - begun < seconds / 2:
            raise MalformedObjectError("the API server ended a watch early without an error")
        self._record_api_server_response_time(path)

    def _build_accept_header(self, path: str, kind_suffix: str = "") -> str:
        return (
            f"application/json;as=PartialObjectMetadata{kind_suffix};g=meta.k8s.io;v=v1"
            if path not in self._needed_whole
            else "application/json"
        )

    def _notify_listeners(self, path: str, event: str, document: JsonObject) -> None:
        key = get_namespaced_name(document)
        self._unreadable.pop((path, key), None)
        if alteration := get_alteration(document):
            self.report_unreadable(path, document, alteration)
        for listener in self._listeners[path]:
            if error := _call_listener(listener, event, document):
                self.report_unreadable(path, document, error)
                metadata = {**get_mapping(document, "metadata"), ALTERED: "it cannot be processed"}
                _call_listener(listener, event, {"metadata": metadata})
        if event == "DELETED":
            self._object_versions[path].pop(key, None)
            self._spec_hashes[path].pop(key, None)
            self._unreadable.pop((path, key), None)
        else:
            self._object_versions[path][key] = get_string(document, "metadata", "resourceVersion")
            if path.startswith(API_ROOT):
                self._spec_hashes[path][key] = _hash_spec(document)

    def _record_api_server_response_time(self, path: str) -> None:
        self._last_contact[path] = self._clock.monotonic()


class WatchedState:
    """Provides snapshots of the cache, as long as the watches that fill it are fresh."""

    def __init__(self, watches: Informer, store: ClusterCache, *, whole: bool = False) -> None:
        """Registers the listeners that fill `store`.

        With `whole`, there is no snapshot while the cache lacks a namespace label that an
        environment selects by. The webhook does not need this, because it does a live read before
        it allows a request.
        """
        self._watches = watches
        self._store = store
        self._whole = whole
        self._paths = [get_collection_path(plural) for plural in store.list_cached_resources()]
        for plural in store.list_cached_resources():
            watches.add_listener(
                get_collection_path(plural), partial(self._apply_watch_event, plural)
            )

    def snapshot(self) -> Snapshot:
        """Returns the cached state of the cluster. Raises CannotDecideError."""
        self._watches.check(self._paths)
        return self._store.snapshot()

    def _apply_watch_event(self, plural: str, event: str, document: JsonObject) -> None:
        if self._store.apply_watch_event(plural, event, document):
            self._watches.resync(get_collection_path("namespaces"), mark_unsynced=self._whole)
        if error := self._store.get_parse_error(plural, get_name(document)):
            self._watches.report_unreadable(get_collection_path(plural), document, error)


def _call_listener(listener: Listener, event: str, document: JsonObject) -> str:
    """Returns the listener's error, or ""."""
    try:
        listener(event, document)
    except Exception as error:  # noqa: BLE001  # One object must not stop the watch for everybody
        # The error's own text may quote the object, so `report_unreadable` shortens and logs it.
        _log.error("a listener failed:\n%s", "".join(format_tb(error.__traceback__)))
        return repr(error)
    return ""


def _hash_spec(document: JsonObject) -> int:
    return hash(render_canonical_json(get_mapping(document, "spec")))


def _shorten(text: str) -> str:
    return sanitize_line(text[:_MAX_TEXT_LENGTH])


def get_collection_path(plural: str) -> str:
    return "/api/v1/namespaces" if plural == "namespaces" else f"{API_ROOT}/{plural}"


def _plural_from_path(path: str) -> str:
    return path.rpartition("/")[2]


def parse_resource_version(version: str) -> int:
    """Returns a resourceVersion as a number, or 0 if it is not one.

    The resourceVersions of one collection can be compared as numbers (API concepts, "Resource
    versions").
    """
    return int(version) if version.isdecimal() else 0
