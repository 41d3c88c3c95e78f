"""Finds the custom resources in a namespace that may stand for data elsewhere.

Teams let Countersign read their kinds through one aggregated ClusterRole, so its rules say where to
look. The chart's own rules name only kinds that we know, and cause no list here.
"""

import asyncio
from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager
from itertools import product
from typing import Final
from urllib.parse import quote

from countersign.api.built_in_groups import is_metrics_group
from countersign.api.finalizers import (
    ALL_FINALIZERS,
    is_unknown_custom_kind,
    list_protecting_finalizers,
)
from countersign.api.types import GroupResource
from countersign.kube.api import METADATA_ONLY, Api, ApiError, parse_complete_list
from countersign.kube.document import JsonObject, get_alteration, get_list, get_name, get_string
from countersign.kube.errors import CannotDecideError, MalformedObjectError

_ROLES: Final = "/apis/rbac.authorization.k8s.io/v1/clusterroles"
_ANY: Final = "*"
# Each list may wait 100 ms for the API server's cache. Other decisions need connections too.
_MAX_PARALLEL_LISTS: Final = 32
_READ_ERRORS: Final = (ApiError, MalformedObjectError, TimeoutError)


class ListSlots:
    """The limit on parallel lists that several searches share."""

    def __init__(self) -> None:
        self.free = asyncio.Semaphore(_MAX_PARALLEL_LISTS)
        self.running_searches = 0


class CustomContents:
    """One search for objects that have a protecting finalizer, or are of `extra_kinds`."""

    def __init__(
        self,
        api: Api,
        namespace: str,
        exempt: Collection[str],
        extra_kinds: Collection[GroupResource] = (),
        slots: ListSlots | None = None,
    ) -> None:
        """Searches that may run at the same time share their `slots`."""
        self.names: dict[GroupResource, list[str]] = {}
        self.unread: set[GroupResource] = set()
        """The kinds that failed, or did not answer in time. `*` stands for a group's kinds."""
        self._api = api
        self._within = f"namespaces/{quote(namespace, safe='')}"
        self._exempt = exempt
        self._extra_kinds = extra_kinds
        self._slots = slots or ListSlots()
        self._has_waited_for_others = False
        self._has_timed_out = False

    async def search(self, timeout: float) -> None:
        """Fills `names` and `unread`.

        Raises ApiError or MalformedObjectError if the role or the groups cannot be read. Raises
        CannotDecideError if it has found nothing in the time that other searches have left it.
        """
        deadline = asyncio.get_running_loop().time() + timeout
        patterns = set(self._extra_kinds)
        if ALL_FINALIZERS not in self._exempt:
            patterns |= await _read_listable_kinds(self._api, timeout)
        patterns = set(filter(is_unknown_custom_kind, patterns))
        if not patterns:
            return
        groups = get_list(await self._api.get("/apis", timeout=timeout), "groups")
        self._slots.running_searches += 1
        try:
            await asyncio.gather(*(self._search_group(each, patterns, deadline) for each in groups))
        finally:
            self._slots.running_searches -= 1
        if self._has_timed_out and self._has_waited_for_others and not self.names:
            raise CannotDecideError("too many namespaces are being checked at once.")

    @asynccontextmanager
    async def _take_slot(self, deadline: float) -> AsyncIterator[None]:
        """Holds a slot for one read. Raises TimeoutError at the deadline."""
        if self._slots.free.locked() and self._slots.running_searches > 1:
            self._has_waited_for_others = True
        try:
            async with asyncio.timeout_at(deadline), self._slots.free:
                yield
        except TimeoutError:
            self._has_timed_out = True
            raise

    async def _search_group(
        self, group: JsonObject, patterns: Collection[GroupResource], deadline: float
    ) -> None:
        name = get_string(group, "name")
        if is_metrics_group(name):
            return
        kinds = {
            GroupResource(name, each.resource) for each in patterns if each.group in (name, _ANY)
        }
        missing = set(filter(is_unknown_custom_kind, kinds))
        roots: dict[GroupResource, str] = {}
        for version in get_list(group, "versions"):
            if not missing:
                break
            root = f"/apis/{get_string(version, 'groupVersion')}"
            try:
                async with self._take_slot(deadline):
                    resources = get_list(await self._api.get(root), "resources")
            except _READ_ERRORS:
                self.unread |= missing
                continue
            for resource in filter(_is_deleted_with_namespace, resources):
                kind = GroupResource(name, get_string(resource, "name"))
                if missing & {kind, GroupResource(name, _ANY)} and is_unknown_custom_kind(kind):
                    missing.discard(kind)
                    roots.setdefault(kind, root)
        await asyncio.gather(*(self._search_kind(*each, deadline) for each in roots.items()))

    async def _search_kind(self, kind: GroupResource, root: str, deadline: float) -> None:
        path = f"{root}/{self._within}/{kind.resource}"
        try:
            async with self._take_slot(deadline):
                async for page in self._api.list_pages(path, accept=METADATA_ONLY):
                    for document in page.objects:
                        finalizers = list_protecting_finalizers(kind, document, self._exempt)
                        if finalizers or kind in self._extra_kinds:
                            self.names.setdefault(kind, []).append(get_name(document))
        except _READ_ERRORS:
            self.unread.add(kind)


async def _read_listable_kinds(api: Api, timeout: float) -> set[GroupResource]:
    """A group or a resource may be `*`. The operator may list ClusterRoles, but not get them."""
    query = {"fieldSelector": "metadata.name=countersign-webhook-listed"}
    kinds = set()
    for role in parse_complete_list(await api.get(_ROLES, query=query, timeout=timeout)):
        if get_alteration(role):
            return {GroupResource(_ANY, _ANY)}
        for rule in get_list(role, "rules"):
            if {"list", _ANY} & set(get_list(rule, "verbs")) and not rule.get("resourceNames"):
                pairs = product(get_list(rule, "apiGroups"), get_list(rule, "resources"))
                kinds |= {GroupResource(*pair) for pair in pairs}
    return kinds


def _is_deleted_with_namespace(resource: JsonObject) -> bool:
    """False for subresources, and for views such as metrics."""
    verbs = get_list(resource, "verbs")
    return bool(resource.get("namespaced")) and "list" in verbs and "delete" in verbs
