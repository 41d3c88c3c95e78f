"""A small in-memory cluster, and a fake Kubernetes client on top of it.

Any of our code that calls an API server can use it.

Unlike a real cluster, it does no validation or defaulting, deletes immediately, and advances its
clock only when a test does. Watches are in tests/support/simulated_api.py, which serves this
cluster over HTTP.
"""

import json
import re
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import reduce
from operator import getitem
from typing import Any

from countersign.api.advance_retention import HOLD_POLICY
from countersign.api.names import HEARTBEAT_RESPONSE
from countersign.api.types import ChangeRequest
from countersign.api.v1alpha1 import parse_change_request
from countersign.cache.store import ClusterCache
from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import (
    ApiError,
    ConflictError,
    ListPage,
    NotFoundError,
    parse_complete_list,
)
from countersign.kube.document import JsonObject, parse_json
from countersign.kube.errors import CannotDecideError
from tests.support.kinds import KINDS, OURS, VERSIONS, Json, build_api_path, build_type_meta
from tests.support.objects import NOW
from tests.support.policy_denials import build_policy_denial

_COLLECTION = re.compile(r"(/api/v1|/apis/[^/]+/[^/]+)(/namespaces/[^/]+)?/([a-z]+)")


class InMemoryCluster:
    """The cluster's objects, keyed by API path.

    `now` is the API server's clock. Documents are copied when they are stored and when they are
    read.
    """

    def __init__(self, now: datetime = NOW) -> None:
        self.now = now
        self.has_volume_hold = True
        self.objects: dict[str, Json] = {}
        self.events: list[tuple[str, str, Json]] = []
        """Each event is (ADDED, MODIFIED or DELETED; the resource's plural; the object)."""
        self.latest = 0
        self.create("namespaces", "kube-system")

    def put(self, path: str, document: JsonObject) -> Json:
        """Creates or replaces the object, and fills in the fields that the API server sets."""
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
        return self._record_event(
            "ADDED" if old is None else "MODIFIED", path, {**document, "metadata": metadata}
        )

    def drop(self, path: str) -> None:
        """Deletes the object at this path. Unlike `delete`, it leaves a namespace's contents."""
        self._record_event("DELETED", path, self.objects[path])
        del self.objects[path]

    def _record_event(self, event: str, path: str, document: Json) -> Json:
        self.latest += 1
        document["metadata"]["resourceVersion"] = str(self.latest)
        self.objects[path] = _copy(document)
        self.events.append((event, path.split("/")[-2], _copy(document)))
        return _copy(document)

    # ── direct access by resource plural, which bypasses the webhook ──

    def create(self, plural: str, name: str, *, namespace: str = "", **parts: Any) -> Json:
        """`parts` are the object's top-level fields, except that labels, annotations and finalizers
        go into its metadata.

        Raises ConflictError.
        """
        path = build_api_path(plural, name, namespace=namespace)
        if path in self.objects:
            raise ConflictError(409, f'{plural} "{name}" already exists', "AlreadyExists")
        marks = {mark: dict(parts.pop(mark)) for mark in ("labels", "annotations") if mark in parts}
        if "finalizers" in parts:
            marks["finalizers"] = parts.pop("finalizers")
        if plural == "namespaces":
            parts = {"spec": {"finalizers": ["kubernetes"]}, "status": {"phase": "Active"}, **parts}
        return self.put(
            path,
            {
                **build_type_meta(plural),
                "metadata": {**({"namespace": namespace} if namespace else {}), **marks},
                **parts,
            },
        )

    def update(
        self, plural: str, name: str, change: Callable[[Json], object], *, namespace: str = ""
    ) -> Json:
        """Stores a copy of the object that `change` has modified in place, and returns it."""
        path = build_api_path(plural, name, namespace=namespace)
        document = _copy(self.objects[path])
        change(document)
        return self.put(path, document)

    def delete(self, plural: str, name: str, *, namespace: str = "") -> None:
        self.drop(build_api_path(plural, name, namespace=namespace))
        if plural == "namespaces":
            for path in [path for path in self.objects if f"/namespaces/{name}/" in path]:
                self.drop(path)

    def get(self, plural: str, name: str, *, namespace: str = "") -> Json | None:
        document = self.objects.get(build_api_path(plural, name, namespace=namespace))
        return None if document is None else _copy(document)

    def list_objects(self, plural: str, *, namespace: str = "") -> list[Json]:
        """Lists across all namespaces if no namespace is given."""
        return [
            _copy(document)
            for document in self.list_collection(build_api_path(plural, namespace=namespace))
        ]

    def list_collection(self, collection: str) -> list[Json]:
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

    def list_change_requests(self) -> list[ChangeRequest]:
        return [
            parse_change_request(parse_json(json.dumps(document)))
            for document in self.list_objects("changerequests")
        ]

    def snapshot(self) -> Snapshot:
        """Returns what an up-to-date cache would hold now."""
        return FreezableCache(self).snapshot()

    # ── admission requests as the API server would send them to the webhook ──

    def build_deletion_request(
        self, user: UserInfo, plural: str, name: str, *, namespace: str = "", dry_run: bool = False
    ) -> Request:
        old = self.objects[build_api_path(plural, name, namespace=namespace)]
        home = name if plural == "namespaces" else namespace
        return self.build_admission_request(
            user, Operation.DELETE, plural, name, namespace=home, old=old, dry_run=dry_run
        )

    def build_admission_request(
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
            object=parse_json(json.dumps({**build_type_meta(plural), **new}))
            if new is not None
            else None,
            old_object=parse_json(json.dumps(old)) if old is not None else None,
            dry_run=dry_run,
        )


def _copy(document: JsonObject) -> Json:
    copied: Json = json.loads(json.dumps(document))
    return copied


@dataclass
class ManualClock:
    """The fake cluster's clock, which advances only when a test moves it.

    `skew` is this machine's clock offset. `waited` is the number of seconds spent waiting for a
    slow API server.
    """

    world: InMemoryCluster = field(default_factory=InMemoryCluster)
    skew: timedelta = timedelta()
    waited: float = 0.0

    def now(self) -> datetime:
        return self.world.now + self.skew

    def monotonic(self) -> float:
        return self.world.now.timestamp() + self.waited

    def forward(self, step: timedelta) -> None:
        self.world.now += step


class FreezableCache:
    """A CachedState backed by the real cache. It receives every change in the fake cluster unless a
    test freezes it.
    """

    def __init__(self, world: InMemoryCluster) -> None:
        self.unable = ""
        self.documents: dict[str, dict[str, Json]] = {
            plural: {} for plural in ClusterCache.list_cached_resources()
        }
        self._world = world
        self._store = ClusterCache("prod-eu-1")
        self._heard = dict.fromkeys(ClusterCache.list_cached_resources(), len(world.events))
        self._misses: set[str] = set()
        for plural in ClusterCache.list_cached_resources():
            for document in world.list_objects(plural):
                self._apply_event("ADDED", plural, document)

    def freeze(self, *plurals: str) -> None:
        """Stops delivering changes of these resources to the cache, or of all resources if none is
        given.
        """
        self._catch_up()
        self._misses |= set(plurals or self._heard)

    def thaw(self, *plurals: str) -> None:
        self._misses -= set(plurals or self._heard)

    def snapshot(self) -> Snapshot:
        if self.unable:
            raise CannotDecideError(self.unable)
        self._catch_up()
        return self._store.snapshot()

    def _catch_up(self) -> None:
        for plural in self._heard.keys() - self._misses:
            for event, what, document in self._world.events[self._heard[plural] :]:
                if what == plural:
                    self._apply_event(event, plural, document)
            self._heard[plural] = len(self._world.events)

    def _apply_event(self, event: str, plural: str, document: Json) -> None:
        self.documents[plural].pop(document["metadata"]["name"], None)
        if event != "DELETED":
            self.documents[plural][document["metadata"]["name"]] = document
        if self._store.apply_watch_event(plural, event, document):
            for namespace in self.documents["namespaces"].values():
                self._store.apply_watch_event("namespaces", "MODIFIED", namespace)


class MemoryApi:
    """A fake Kubernetes client for the in-memory cluster.

    `failing` maps (verb, path) to the error to raise. `answers` maps a path's last segment to a
    response that is returned without storing anything. `policy` sees each object before it is
    stored, and may mutate or deny it. `seconds` is how long each call takes, if its timeout allows.
    """

    def __init__(
        self, *objects: tuple[str, JsonObject], world: InMemoryCluster | None = None
    ) -> None:
        self.world = world or InMemoryCluster()
        self.calls: list[tuple[str, str]] = []
        self.failing: dict[tuple[str, str], ApiError] = {}
        self.answers: dict[str, Callable[[JsonObject], JsonObject]] = {}
        self.policy: Callable[[str, Json], object] = lambda *_: None
        self.seconds = 0.0
        self.clock_ahead = timedelta()
        self.cache: InMemoryCluster | None = None
        """The contents of the API server's watch cache, for tests in which it is stale."""
        self.warnings: tuple[str, ...] = (f'299 - "{HEARTBEAT_RESPONSE}"',)
        for path, document in objects:
            self.world.put(path, document)

    @property
    def objects(self) -> dict[str, Json]:
        return self.world.objects

    def writes(self) -> list[tuple[str, str]]:
        """Returns the verb and path of every call so far that was not a GET, even if it failed."""
        return [call for call in self.calls if call[0] != "GET"]

    async def get(
        self,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        accept: str = "application/json",
        timeout: float = 10,
    ) -> JsonObject:
        self._record_call("GET", path, timeout)
        if answer := self.answers.get(path.rpartition("/")[2]):
            return answer({})
        if path not in self.objects and _COLLECTION.fullmatch(path):
            return self._build_list_page(self.world.list_collection(path), query or {}, accept)
        if path not in self.objects and (served := _build_discovery_response(path)):
            return served
        document: JsonObject = parse_json(json.dumps(self._get_stored_object(path)))
        return document

    async def list_pages(
        self,
        path: str,
        *,
        selectors: Mapping[str, str] | None = None,
        accept: str = "application/json",
        timeout: float = 10,
        cached: bool = False,
        first_limit: int | None = None,  # noqa: ARG002  # The fake has only one page
    ) -> AsyncGenerator[ListPage]:
        page = await self.get(path, query=selectors, accept=accept, timeout=timeout)
        if cached and self.cache:
            page = self._build_list_page(self.cache.list_collection(path), selectors or {}, accept)
        yield ListPage(parse_complete_list(page), page["metadata"]["resourceVersion"])

    async def create(self, path: str, body: JsonObject, *, timeout: float = 10) -> JsonObject:
        self._record_call("POST", path, timeout)
        if answer := self.answers.get(path.rpartition("/")[2]):
            return answer(body)
        where = f"{path.removesuffix('?dryRun=All')}/{body['metadata'].get('name')}"
        if where in self.objects:
            raise ConflictError(409, f"{where} already exists", "AlreadyExists")
        if path.endswith("?dryRun=All"):
            document = _copy(body)
            self.policy(path, document)
            document["metadata"]["uid"] = "of-a-dry-run"
            return document
        return self._store(where, _copy(body))

    async def replace(self, path: str, body: JsonObject, *, timeout: float = 10) -> JsonObject:
        self._record_call("PUT", path, timeout)
        version = self._get_stored_object(path)["metadata"]["resourceVersion"]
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
        self._record_call("PATCH", path, timeout)
        if path.endswith("/status?dryRun=All"):
            if self.world.has_volume_hold:
                raise build_policy_denial(HOLD_POLICY)
            return _copy(self._get_stored_object(path.removesuffix("/status?dryRun=All")))
        where = path.removesuffix("/status")
        document = _copy(self._get_stored_object(where))
        if content_type == "application/json-patch+json":
            for step in body:
                _set_at_json_pointer(document, step["path"], _copy(step["value"]))
            return self._store(where, document)
        self._check_uid(path, document, body.get("metadata", {}).get("uid", ""))
        version = document["metadata"]["resourceVersion"]
        if body.get("metadata", {}).get("resourceVersion", version) != version:
            raise ConflictError(409, f"{path} has been modified")
        return self._store(
            where,
            _apply_merge_patch(document, {"status": body["status"]} if path != where else body),
        )

    async def collect_dry_run_warnings(self, path: str, *, timeout: float = 10) -> Sequence[str]:
        """Returns `warnings`, as if a webhook had been called and had sent them."""
        self._record_call("DRY", path, timeout)
        return self.warnings

    async def delete(
        self, path: str, *, uid: str = "", version: str = "", timeout: float = 10
    ) -> None:
        self._record_call("DELETE", path, timeout)
        document = self._get_stored_object(path)
        self._check_uid(path, document, uid)
        if version and version != document["metadata"]["resourceVersion"]:
            raise ConflictError(409, f"{path} has been modified")
        self.world.drop(path)

    async def watch(self, *_: Any, **__: Any) -> AsyncGenerator[JsonObject]:
        raise ApiError(0, "there is no watch in memory")
        yield {}

    def _record_call(self, verb: str, path: str, timeout: float) -> None:
        self.calls.append((verb, path))
        self.world.now += timedelta(seconds=min(self.seconds, timeout))
        if self.seconds > timeout:
            raise ApiError(0, "no answer in time")
        path = path.removesuffix("?dryRun=All")
        if (verb, path) in self.failing:
            raise self.failing[verb, path]

    def _get_stored_object(self, path: str) -> Json:
        if path not in self.objects:
            raise NotFoundError(404, f"{path} not found")
        return self.objects[path]

    def _store(self, path: str, document: Json) -> JsonObject:
        """Preserves the fields that the API server sets. A no-op update gets no new
        resourceVersion.
        """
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

    def _build_list_page(
        self, items: list[Json], query: Mapping[str, str], accept: str
    ) -> JsonObject:
        if selector := query.get("fieldSelector"):
            path, _, value = selector.partition("=")
            assert path in (
                "spec.changeRequest",
                "spec.decision",
                "spec.target.name",
                "metadata.name",
            )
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
        page: JsonObject = parse_json(
            json.dumps(
                {
                    "kind": "List",
                    "metadata": {"resourceVersion": str(self.world.latest), **more},
                    "items": items,
                }
            )
        )
        return page


def let_countersign_list(world: InMemoryCluster, **rule: list[str]) -> None:
    """Gives the aggregated ClusterRole one rule, by default for `things`."""
    rule = {"apiGroups": ["example.com"], "resources": ["things"], "verbs": ["list"], **rule}
    path = "/apis/rbac.authorization.k8s.io/v1/clusterroles/countersign-webhook-listed"
    world.put(path, {"rules": [rule]})


def _build_discovery_response(path: str) -> Json | None:
    """Returns the discovery document for all API groups, or for one group version."""
    if path == "/apis":
        return {
            "groups": [
                {"name": each.partition("/")[0], "versions": [{"groupVersion": each}]}
                for each in sorted({*VERSIONS.values()})
            ]
        }
    kinds = [plural for plural, version in VERSIONS.items() if path == f"/apis/{version}"]
    resources = [
        {
            "name": plural,
            "kind": KINDS.get(plural, "Thing"),
            "namespaced": plural not in OURS,
            "verbs": ["list", "delete"],
        }
        for plural in kinds
    ]
    return {"resources": resources} if kinds else None


def _apply_merge_patch(old: Any, new: Any) -> Any:
    """Applies a JSON merge patch (RFC 7396)."""
    if not isinstance(new, Mapping):
        return new
    merged = dict(old) if isinstance(old, Mapping) else {}
    for key, value in new.items():
        if value is None:
            merged.pop(key, None)
        else:
            merged[key] = _apply_merge_patch(merged.get(key), value)
    return merged


def _set_at_json_pointer(tree: Json, pointer: str, value: Any) -> None:
    """Applies an RFC 6902 `add` operation to an object member."""
    *steps, last = (step.replace("~1", "/").replace("~0", "~") for step in pointer.split("/")[1:])
    for step in steps:
        tree = tree[step]
    tree[last] = value
