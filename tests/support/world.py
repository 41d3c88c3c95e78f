"""A small cluster in memory, and the `Api` port over it.

Everything of ours that asks an API server can ask this one.

It differs from the real one: nothing is validated or defaulted, deletion is at once, and the clock
goes on only when it is told to. Watches are in tests/support/simulated_api.py, which serves a world
over HTTP.
"""

import json
import re
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import reduce
from operator import getitem
from typing import Any

from countersign.api.names import HEARD
from countersign.api.types import ChangeRequest
from countersign.api.v1alpha1 import parse_change_request
from countersign.cache.store import ClusterStore
from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import ApiError, ConflictError, NotFoundError, Part, whole_list
from countersign.kube.document import JsonObject, parse
from countersign.kube.errors import UnableError
from tests.support.kinds import KINDS, OURS, VERSIONS, Json, head, path_of
from tests.support.objects import NOW

_COLLECTION = re.compile(r"(/api/v1|/apis/[^/]+/[^/]+)(/namespaces/[^/]+)?/([a-z]+)")


class World:
    """What there is, by its path.

    `now` is the API server's clock. Documents go in and come out as copies.
    """

    def __init__(self, now: datetime = NOW) -> None:
        self.now = now
        self.objects: dict[str, Json] = {}
        self.events: list[tuple[str, str, Json]] = []
        """ADDED, MODIFIED or DELETED; the plural; the object."""
        self.latest = 0
        self.create("namespaces", "kube-system")

    def put(self, path: str, document: JsonObject) -> Json:
        """Store it, new or changed, with what the API server writes itself."""
        old, number = self.objects.get(path), self.latest + 1
        metadata: Json = {
            "name": path.rpartition("/")[2],
            "uid": f"00000000-0000-4000-8000-{number:012}",
            "creationTimestamp": self.now.strftime("%Y-%m-%dT%H:%M:%SZ"),
            "generation": 1,
            **document.get("metadata", {}),
        }
        if old is not None and old.get("spec") != document.get("spec"):
            metadata["generation"] += 1
        return self._tell(
            "ADDED" if old is None else "MODIFIED", path, {**document, "metadata": metadata}
        )

    def drop(self, path: str) -> None:
        self._tell("DELETED", path, self.objects[path])
        del self.objects[path]

    def _tell(self, event: str, path: str, document: Json) -> Json:
        self.latest += 1
        document["metadata"]["resourceVersion"] = str(self.latest)
        self.objects[path] = _copy(document)
        self.events.append((event, path.split("/")[-2], _copy(document)))
        return _copy(document)

    # ── by the plural, as a hand that the webhook does not see ──

    def create(self, plural: str, name: str, *, namespace: str = "", **parts: Any) -> Json:
        """`parts` are the top-level members; labels and annotations go into the metadata.

        Raises ConflictError.
        """
        path = path_of(plural, name, namespace=namespace)
        if path in self.objects:
            raise ConflictError(409, f'{plural} "{name}" already exists')
        marks = {mark: dict(parts.pop(mark)) for mark in ("labels", "annotations") if mark in parts}
        if plural == "namespaces":
            parts = {"spec": {"finalizers": ["kubernetes"]}, "status": {"phase": "Active"}, **parts}
        return self.put(
            path,
            {
                **head(plural),
                "metadata": {**({"namespace": namespace} if namespace else {}), **marks},
                **parts,
            },
        )

    def update(
        self, plural: str, name: str, change: Callable[[Json], object], *, namespace: str = ""
    ) -> Json:
        path = path_of(plural, name, namespace=namespace)
        document = _copy(self.objects[path])
        change(document)
        return self.put(path, document)

    def delete(self, plural: str, name: str, *, namespace: str = "") -> None:
        self.drop(path_of(plural, name, namespace=namespace))
        if plural == "namespaces":
            for path in [path for path in self.objects if f"/namespaces/{name}/" in path]:
                self.drop(path)

    def get(self, plural: str, name: str, *, namespace: str = "") -> Json | None:
        document = self.objects.get(path_of(plural, name, namespace=namespace))
        return None if document is None else _copy(document)

    def listed(self, plural: str, *, namespace: str = "") -> list[Json]:
        """Of all namespaces, where none is named."""
        return [_copy(document) for document in self.within(path_of(plural, namespace=namespace))]

    def within(self, collection: str) -> list[Json]:
        if "/namespaces/" in collection:
            return [
                document
                for path, document in self.objects.items()
                if path.rpartition("/")[0] == collection
            ]
        root, _, plural = collection.rpartition("/")
        return [
            document
            for path, document in self.objects.items()
            if path.startswith(root) and path.split("/")[-2] == plural
        ]

    def requests(self) -> list[ChangeRequest]:
        return [
            parse_change_request(parse(json.dumps(document)))
            for document in self.listed("changerequests")
        ]

    def snapshot(self) -> Snapshot:
        return Memory(self).snapshot()

    # ── what the API server would send to the webhook ──

    def deletion(
        self, user: UserInfo, plural: str, name: str, *, namespace: str = "", dry_run: bool = False
    ) -> Request:
        old = self.objects[path_of(plural, name, namespace=namespace)]
        home = name if plural == "namespaces" else namespace
        return self.review(
            user, Operation.DELETE, plural, name, namespace=home, old=old, dry_run=dry_run
        )

    def review(
        self,
        user: UserInfo,
        operation: Operation,
        plural: str,
        name: str,
        *,
        namespace: str = "",
        old: Json | None = None,
        new: Json | None = None,
        dry_run: bool = False,
    ) -> Request:
        group, _, version = VERSIONS.get(plural, "v1").rpartition("/")
        return Request(
            uid="review",
            operation=operation,
            group=group,
            version=version,
            resource=plural,
            subresource="",
            namespace=namespace,
            name=name,
            user=user,
            object=parse(json.dumps({**head(plural), **new})) if new is not None else None,
            old_object=parse(json.dumps(old)) if old is not None else None,
            dry_run=dry_run,
        )


def _copy(document: JsonObject) -> Json:
    copied: Json = json.loads(json.dumps(document))
    return copied


@dataclass
class HandClock:
    """The world's time, which stands still until it is moved.

    `skew`: how far this machine's clock is off. `waited`: seconds of a slow API.
    """

    world: World = field(default_factory=World)
    skew: timedelta = timedelta()
    waited: float = 0.0

    def now(self) -> datetime:
        return self.world.now + self.skew

    def monotonic(self) -> float:
        return self.world.now.timestamp() + self.waited

    def forward(self, step: timedelta) -> None:
        self.world.now += step


class Memory:
    """The `State` port: the real store, which hears what happens in the world unless it is told to
    miss it.
    """

    def __init__(self, world: World) -> None:
        self.unable = ""
        self.documents: dict[str, dict[str, Json]] = {
            plural: {} for plural in ClusterStore.plurals()
        }
        self._world = world
        self._store = ClusterStore("prod-eu-1")
        self._heard = dict.fromkeys(ClusterStore.plurals(), len(world.events))
        self._misses: set[str] = set()
        for plural in ClusterStore.plurals():
            for document in world.listed(plural):
                self._hear("ADDED", plural, document)

    def freeze(self, *plurals: str) -> None:
        """From now on nothing new is heard of these kinds, or of any."""
        self._catch_up()
        self._misses |= set(plurals or self._heard)

    def thaw(self, *plurals: str) -> None:
        self._misses -= set(plurals or self._heard)

    def snapshot(self) -> Snapshot:
        if self.unable:
            raise UnableError(self.unable)
        self._catch_up()
        return self._store.snapshot()

    def _catch_up(self) -> None:
        for plural in self._heard.keys() - self._misses:
            for event, what, document in self._world.events[self._heard[plural] :]:
                if what == plural:
                    self._hear(event, plural, document)
            self._heard[plural] = len(self._world.events)

    def _hear(self, event: str, plural: str, document: Json) -> None:
        self.documents[plural].pop(document["metadata"]["name"], None)
        if event != "DELETED":
            self.documents[plural][document["metadata"]["name"]] = document
        if self._store.apply(plural, event, document):
            for namespace in self.documents["namespaces"].values():
                self._store.apply("namespaces", "MODIFIED", namespace)


class MemoryApi:
    """The `Api` port over a world.

    `failing`: what is answered with an error, by verb and path. `answers`: what is answered and not
    stored, by the last word of the path. `policy` sees what is to be stored first, and may change
    or refuse it. `seconds`: what each call takes, where it is given that long.
    """

    def __init__(self, *objects: tuple[str, JsonObject], world: World | None = None) -> None:
        self.world = world or World()
        self.calls: list[tuple[str, str]] = []
        self.failing: dict[tuple[str, str], ApiError] = {}
        self.answers: dict[str, Callable[[JsonObject], JsonObject]] = {}
        self.policy: Callable[[str, Json], object] = lambda *_: None
        self.seconds = 0.0
        self.clock_ahead = timedelta()
        self.cache: World | None = None
        """What its cache has, where that lags behind."""
        self.warnings: tuple[str, ...] = (f'299 - "{HEARD}"',)
        for path, document in objects:
            self.world.put(path, document)

    @property
    def objects(self) -> dict[str, Json]:
        return self.world.objects

    def writes(self) -> list[tuple[str, str]]:
        return [call for call in self.calls if call[0] != "GET"]

    async def get(
        self,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        accept: str = "application/json",
        timeout: float = 10,
    ) -> JsonObject:
        self._called("GET", path, timeout)
        if answer := self.answers.get(path.rpartition("/")[2]):
            return answer({})
        if path not in self.objects and _COLLECTION.fullmatch(path):
            return self._page(self.world.within(path), query or {}, accept)
        if path not in self.objects and (served := _served(path)):
            return served
        document: JsonObject = parse(json.dumps(self._live(path)))
        return document

    async def parts(
        self,
        path: str,
        *,
        accept: str = "application/json",
        timeout: float = 10,
        cached: bool = False,
    ) -> AsyncGenerator[Part, None]:
        page = await self.get(path, accept=accept, timeout=timeout)
        if cached and self.cache:
            page = self._page(self.cache.within(path), {}, accept)
        yield Part(whole_list(page), page["metadata"]["resourceVersion"])

    async def create(self, path: str, body: JsonObject, *, timeout: float = 10) -> JsonObject:
        self._called("POST", path, timeout)
        if answer := self.answers.get(path.rpartition("/")[2]):
            return answer(body)
        if path.endswith("?dryRun=All"):
            return {**_copy(body), "metadata": {**body["metadata"], "uid": "of-a-dry-run"}}
        where = f"{path}/{body['metadata']['name']}"
        if where in self.objects:
            raise ConflictError(409, f"{where} already exists")
        return self._store(where, _copy(body))

    async def replace(self, path: str, body: JsonObject, *, timeout: float = 10) -> JsonObject:
        self._called("PUT", path, timeout)
        version = self._live(path)["metadata"]["resourceVersion"]
        if body["metadata"].get("resourceVersion", version) != version:
            raise ConflictError(409, f"{path} has been modified")
        return self._store(path, _copy(body))

    async def patch(
        self,
        path: str,
        body: Any,
        *,
        content_type: str = "application/merge-patch+json",
        timeout: float = 10,
    ) -> JsonObject:
        self._called("PATCH", path, timeout)
        where = path.removesuffix("/status")
        document = _copy(self._live(where))
        if content_type == "application/json-patch+json":
            for step in body:
                _set(document, step["path"], _copy(step["value"]))
            return self._store(where, document)
        self._check_uid(path, document, body.get("metadata", {}).get("uid", ""))
        version = document["metadata"]["resourceVersion"]
        if body.get("metadata", {}).get("resourceVersion", version) != version:
            raise ConflictError(409, f"{path} has been modified")
        return self._store(
            where, _merged(document, {"status": body["status"]} if path != where else body)
        )

    async def dry_patch(self, path: str, *, timeout: float = 10) -> Sequence[str]:
        """A webhook that is asked says `warnings`."""
        self._called("DRY", path, timeout)
        return self.warnings

    async def delete(self, path: str, *, uid: str = "", timeout: float = 10) -> None:
        self._called("DELETE", path, timeout)
        self._check_uid(path, self._live(path), uid)
        self.world.drop(path)

    async def watch(self, *_: Any, **__: Any) -> AsyncGenerator[JsonObject, None]:
        raise ApiError(0, "there is no watch in memory")
        yield {}

    def _called(self, verb: str, path: str, timeout: float) -> None:
        self.calls.append((verb, path))
        self.world.now += timedelta(seconds=min(self.seconds, timeout))
        if self.seconds > timeout:
            raise ApiError(0, "no answer in time")
        path = path.removesuffix("?dryRun=All")
        if (verb, path) in self.failing:
            raise self.failing[verb, path]

    def _live(self, path: str) -> Json:
        if path not in self.objects:
            raise NotFoundError(404, f"{path} not found")
        return self.objects[path]

    def _store(self, path: str, document: Json) -> JsonObject:
        """What the API server sets stays; what changes nothing gets no new version."""
        self.policy(path, document)
        live = self.objects.get(path)
        if live is not None:
            kept = {
                key: live["metadata"][key]
                for key in ("uid", "resourceVersion", "creationTimestamp", "generation")
            }
            document["metadata"] |= kept
            if document == live:
                return _copy(live)
        return self.world.put(path, document)

    @staticmethod
    def _check_uid(path: str, document: Json, uid: str) -> None:
        if uid and uid != document["metadata"]["uid"]:
            raise ConflictError(409, f"the UID of {path} is {document['metadata']['uid']}")

    def _page(self, items: list[Json], query: Mapping[str, str], accept: str) -> JsonObject:
        if selector := query.get("fieldSelector"):
            path, _, value = selector.partition("=")
            assert path in ("spec.changeRequest", "spec.target.name")
            items = [item for item in items if reduce(getitem, path.split("."), item) == value]
        begin = int(query.get("continue", "0"))
        end = begin + (int(query.get("limit", "0")) or len(items))
        more = (
            {"continue": str(end), "remainingItemCount": len(items) - end}
            if len(items) > end
            else {}
        )
        items = items[begin:end]
        if "as=PartialObjectMetadataList" in accept:
            items = [{"metadata": item["metadata"]} for item in items]
        page: JsonObject = parse(
            json.dumps(
                {
                    "kind": "List",
                    "metadata": {"resourceVersion": str(self.world.latest), **more},
                    "items": items,
                }
            )
        )
        return page


def _served(path: str) -> Json | None:
    """What discovery says of all groups, or of a version of one."""
    if path == "/apis":
        return {
            "groups": [
                {"name": each.partition("/")[0], "versions": [{"groupVersion": each}]}
                for each in sorted({*VERSIONS.values()})
            ]
        }
    kinds = [plural for plural, version in VERSIONS.items() if path == f"/apis/{version}"]
    resources = [
        {"name": plural, "kind": KINDS.get(plural, "Thing"), "namespaced": plural not in OURS}
        for plural in kinds
    ]
    return {"resources": resources} if kinds else None


def _merged(old: Any, new: Any) -> Any:
    """RFC 7396."""
    if not isinstance(new, Mapping):
        return new
    merged = dict(old) if isinstance(old, Mapping) else {}
    for key, value in new.items():
        if value is None:
            merged.pop(key, None)
        else:
            merged[key] = _merged(merged.get(key), value)
    return merged


def _set(tree: Json, pointer: str, value: Any) -> None:
    """RFC 6902, `add` to an object's member."""
    *steps, last = (step.replace("~1", "/").replace("~0", "~") for step in pointer.split("/")[1:])
    for step in steps:
        tree = tree[step]
    tree[last] = value
