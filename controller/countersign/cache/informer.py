"""Lists and watches.

From them, both processes know the state of the cluster, and how old this knowledge is (invariant
6).

Watches are short, and the server ends them in time. So we notice a dead connection at the latest
then: API concepts, "Efficient detection of changes" and "Watch bookmarks"
(https://kubernetes.io/docs/reference/using-api/api-concepts/).
"""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import aclosing
from functools import partial
from typing import Final

from countersign.api.names import API_ROOT
from countersign.cache.store import ClusterStore
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import Api, ApiError, Clock, GoneError
from countersign.kube.document import JsonObject, full_name_of, mapping, text
from countersign.kube.errors import UnableError, WireError

_log = logging.getLogger(__name__)

_FIRST_PAUSE: Final = 0.2
_LONGEST_PAUSE: Final = 5.0
_WATCHES_WITHIN_BOUND: Final = 3
_EVENTS: Final = frozenset({"ADDED", "MODIFIED", "DELETED", "BOOKMARK"})

Listener = Callable[[str, JsonObject], None]
"""Receives ADDED, MODIFIED or DELETED, and the object.

After a missed deletion, the object has only name and namespace.
"""


class Informer:
    """Follows collections by API path.

    Call `follow` for each listener first, then `run` until cancelled.
    """

    def __init__(
        self, api: Api, clock: Clock, *, stale_after: float, brought: Collection[str] = ()
    ) -> None:
        """`brought`: collections whose events kopf brings through `heard`.

        They are also listed periodically, to find missed events.
        """
        self.brought = brought
        self._api = api
        self._clock = clock
        self._stale_after = stale_after
        self._listeners: defaultdict[str, list[Listener]] = defaultdict(list)
        # Versions by `namespace/name`.
        self._known: defaultdict[str, dict[str, str]] = defaultdict(dict)
        self._overtaken: defaultdict[str, set[str]] = defaultdict(set)
        """Objects for which kopf sent an event after the last list began.

        The list may have an older version of them.
        """
        self._by_metadata: set[str] = set()
        self._heard: dict[str, float] = {}
        self._versions: dict[str, str] = {}
        self._tasks = asyncio.TaskGroup()
        self._following: dict[str, asyncio.Task[None]] = {}
        self.faults: dict[str, str] = {}
        """Why a collection cannot be followed at the moment."""

    def follow(self, path: str, listener: Listener, *, metadata: bool = False) -> None:
        """`metadata`: fetch only the metadata of the objects."""
        self._listeners[path].append(listener)
        if metadata:
            self._by_metadata.add(path)

    @property
    def listed(self) -> Collection[str]:
        return self._heard.keys()

    def heard(self, path: str, event: str, document: JsonObject) -> None:
        """Take an event from kopf, unless a list has already shown a later state."""
        if version_number(text(document, "metadata", "resourceVersion")) > version_number(
            self._known[path].get(full_name_of(document), "")
        ):
            self._overtaken[path].add(full_name_of(document))
            self._tell(path, event, document)

    def again(self, path: str, *, unsynced: bool = False) -> None:
        """Send all objects to the listeners again, since one now needs other parts of them.

        `unsynced`: until then, `check` fails.
        """
        if unsynced:
            self._heard.pop(path, None)
        self._known[path] = dict.fromkeys(self._known[path], "")
        self._versions.pop(path, None)
        if path in self._following:
            self._following[path].cancel()
            self._begin(path)

    async def run(self) -> None:
        async with self._tasks:
            for path in self._listeners:
                self._begin(path)

    def _begin(self, path: str) -> None:
        self._following[path] = self._tasks.create_task(self._follow(path), name=f"watch {path}")

    async def tried(self) -> None:
        """Return once every collection was listed, or could not be."""
        while not self._listeners.keys() <= self._heard.keys() | self.faults.keys():  # noqa: ASYNC110  # a moment, at the start
            await asyncio.sleep(0.02)

    def ages(self) -> Mapping[str, float]:
        """Seconds since the last sign of life for each kind, by its plural.

        Kinds that were never fully listed are missing.
        """
        now = self._clock.monotonic()
        return {_plural(path): now - heard for path, heard in self._heard.items()}

    def check(self, paths: Collection[str]) -> None:
        """Raises UnableError if one of them is not listed yet, or was silent for too long."""
        for path in paths:
            if path not in self._heard:
                raise UnableError(f"{_plural(path)} are not synced yet.")
        silent = min(paths, key=lambda path: self._heard[path])
        if (age := self._clock.monotonic() - self._heard[silent]) > self._stale_after:
            raise UnableError(
                f"the watch of {_plural(silent)} has received nothing for {age:.0f} s."
            )

    async def _follow(self, path: str) -> None:
        pause, told = _FIRST_PAUSE, ""
        while True:
            try:
                if path not in self._versions:
                    await self._list(path)
                await self._watch(path)
                self.faults.pop(path, None)
                pause, told = _FIRST_PAUSE, ""
            except Exception as error:  # noqa: BLE001  # one bad object must not end the process
                is_bug = not isinstance(error, ApiError | WireError)
                if is_bug:
                    # A listener missed an object, so `check` fails until the collection was listed
                    # again.
                    self._heard.pop(path, None)
                if is_bug or isinstance(error, GoneError):
                    self._versions.pop(path, None)
                self.faults[path] = str(error) or repr(error)
                if self.faults[path] != told:
                    told = self.faults[path]
                    _log.warning("watching %s: %s", _plural(path), told, exc_info=is_bug)
                await asyncio.sleep(pause)
                pause = min(pause * 2, _LONGEST_PAUSE)

    async def _list(self, path: str) -> None:
        """List a collection, and tell the listeners which objects are new, changed or deleted.

        The list comes in parts. The listeners get each part before the next one is requested, so
        that reviews are answered in between.
        """
        known, found, overtaken, version = self._known[path], set[str](), self._overtaken[path], ""
        overtaken.clear()
        async for part in self._api.parts(path, accept=self._accept(path, "List"), timeout=60):
            found.update(self._compare(path, part.objects))
            version = part.version
            del part  # free the memory before the next part: one object may take a third of it
        for key in known.keys() - found - overtaken:
            namespace, _, name = key.partition("/")
            self._tell(path, "DELETED", {"metadata": {"namespace": namespace, "name": name}})
        self.faults.pop(path, None)
        self._touch(path)
        self._versions[path] = version

    def _compare(self, path: str, objects: Iterable[JsonObject]) -> Iterator[str]:
        """Tell the listeners which objects are new or changed. Yields the key of each object."""
        for document in objects:
            yield (key := full_name_of(document))
            if key not in self._overtaken[path] and self._known[path].get(key) != text(
                document, "metadata", "resourceVersion"
            ):
                self._tell(path, "MODIFIED", document)

    async def _watch(self, path: str) -> None:
        seconds = max(1, int(self._stale_after / _WATCHES_WITHIN_BOUND))
        if path in self.brought:
            await asyncio.sleep(seconds)
            del self._versions[path]
            return
        begun = self._clock.monotonic()
        watching = self._api.watch(
            path, resource_version=self._versions[path], seconds=seconds, accept=self._accept(path)
        )
        # Close the watch at once, not when the garbage collector runs.
        async with aclosing(watching) as events:
            async for event in events:
                kind, document = text(event, "type"), mapping(event, "object")
                version = text(document, "metadata", "resourceVersion")
                if kind not in _EVENTS or not version:
                    raise WireError(f"the API server sent a malformed event ({kind or 'no type'})")
                self._touch(path)
                if kind != "BOOKMARK":
                    self._tell(path, kind, document)
                # Set at once, so that a broken watch resumes from here.
                self._versions[path] = version
                del event, document  # as in `_list`
        if self._clock.monotonic() - begun < seconds / 2:
            raise WireError("the API server ended a watch early without an error")
        self._touch(path)

    def _accept(self, path: str, many: str = "") -> str:
        return (
            f"application/json;as=PartialObjectMetadata{many};g=meta.k8s.io;v=v1"
            if path in self._by_metadata
            else "application/json"
        )

    def _tell(self, path: str, event: str, document: JsonObject) -> None:
        for listener in self._listeners[path]:
            listener(event, document)
        # Remember it only after all listeners: if one of them fails, the next list tells them
        # again.
        if event == "DELETED":
            self._known[path].pop(full_name_of(document), None)
        else:
            self._known[path][full_name_of(document)] = text(
                document, "metadata", "resourceVersion"
            )

    def _touch(self, path: str) -> None:
        self._heard[path] = self._clock.monotonic()


class WatchedState:
    """The `State` port: what the store remembers, while its watches are fresh."""

    def __init__(self, watches: Informer, store: ClusterStore, *, whole: bool = False) -> None:
        """`whole`: there is no snapshot while the store lacks a label of namespaces that an
        environment selects by. The webhook does not need this, since it looks live before it allows
        a request.
        """
        self._watches = watches
        self._store = store
        self._whole = whole
        self._paths = [path_of(plural) for plural in store.plurals()]
        for plural in store.plurals():
            watches.follow(path_of(plural), partial(self._apply, plural))

    def snapshot(self) -> Snapshot:
        """Raises UnableError."""
        self._watches.check(self._paths)
        return self._store.snapshot()

    def _apply(self, plural: str, event: str, document: JsonObject) -> None:
        if self._store.apply(plural, event, document):
            self._watches.again(path_of("namespaces"), unsynced=self._whole)


def path_of(plural: str) -> str:
    return "/api/v1/namespaces" if plural == "namespaces" else f"{API_ROOT}/{plural}"


def _plural(path: str) -> str:
    return path.rpartition("/")[2]


def version_number(version: str) -> int:
    """Versions of one collection can be compared as numbers (API concepts, "Resource versions")."""
    return int(version) if version.isdecimal() else 0
