"""Maintains the webhook configuration of the history, and knows which signed deletions the API
servers show to it.
"""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from countersign.api.history import NAME, store_of
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.types import GroupResource, Mode, ProtectFrom
from countersign.cache.views import Watches
from countersign.decision.snapshot import Snapshot
from countersign.decision.undo_window import takes_others_along
from countersign.features.undo.history.approved_deletions import signed_in
from countersign.features.undo.history.webhook_configuration import (
    SignedAway,
    discarding_entry,
    history_configuration,
    keeping_entries,
    path_for,
)
from countersign.features.undo.volumes.store import KeptObjects
from countersign.kube.api import Api, ApiError, Clock, NotFoundError
from countersign.kube.document import Json, JsonObject, items, mapping, name_of, text, uid_of
from countersign.kube.errors import UnableError
from countersign.kube.owner import ChartRole
from countersign.policies.objects import Site, root_of
from countersign.policies.shards import Shard, deal

_ROOT: Final = root_of("ValidatingWebhookConfiguration")
_LEARNING: Final = 2.0  # seconds until every API server has heard of a new configuration
_LOOK_EVERY: Final = timedelta(seconds=4)  # for new API groups
# After the signatures' end, for an owner's finalizers and the garbage collector.
_COLLECTING: Final = timedelta(hours=1)
_MOST_WAITING: Final = timedelta(hours=1)  # of a deletion that has begun, for the history


class Shown:
    """`site`: None until the guards were compiled. `keeps`: whether the history is switched on.

    `deleted_at`: when the deletion of the object with this UID began, if the history knows that.
    """

    def __init__(
        self,
        api: Api,
        clock: Clock,
        watches: Watches,
        objects: KeptObjects,
        *,
        site: Callable[[], Site | None],
        wake: Callable[[], object],
        deleted_at: Callable[[str], datetime | None],
        keeps: bool = True,
    ) -> None:
        self._api = api
        self._clock = clock
        self._objects = objects
        self._site = site
        self._wake = wake
        self._keeps = keeps
        self._deleted_at = deleted_at
        self._written: JsonObject = {}
        self._since: dict[str, float] = {}  # by record
        self._fault = ""
        self._groups: tuple[datetime, list[str]] | None = None
        self._dealt: tuple[object, tuple[Shard, ...]] = (None, ())
        watches.follow(_ROOT, self._hear)

    def follows(self, record: str) -> bool:
        """Whether the API servers show what goes with this deletion.

        Raises UnableError if the configuration cannot be written.
        """
        if self._keeps and self._fault and record not in self._since:
            raise UnableError(self._fault)
        return not self._keeps or (
            record in self._since and self._clock.monotonic() >= self._since[record] + _LEARNING
        )

    def _hear(self, event: str, document: JsonObject) -> None:
        if name_of(document) == NAME and (
            event == "DELETED" or list(items(document, "webhooks")) != self._written.get("webhooks")
        ):
            self._written = {}
            self._wake()

    async def reconcile(self, snapshot: Snapshot) -> datetime | None:
        """Raises CountersignError."""
        self._objects.check()
        site, now = self._site(), self._clock.now()
        if site is None:
            return now + timedelta(seconds=0.5)
        records, waiting, overdue = self._signed_away(snapshot, now)
        holds_people = any(
            each.mode is Mode.ENFORCE and each.protect_from is not ProtectFrom.AGENTS
            for each in snapshot.environments.values()
        )
        if (
            self._groups is None
            or now - self._groups[0] >= _LOOK_EVERY
            or not records <= self._since.keys()
        ):
            self._groups = (
                now,
                [text(each, "name") for each in items(await self._api.get("/apis"), "groups")],
            )
        if self._dealt[0] != (agents := (tuple(snapshot.identities.values()), site.agents_only)):
            self._dealt = (agents, deal(agents[0], agents_only=site.agents_only).shards)
        if not (path := path_for(snapshot, site.namespace)):
            self._fault, self._since = (
                f"the namespace {store_of(site.namespace)} is missing: `helm upgrade` creates it",
                {},
            )
            raise UnableError(self._fault)
        entries = (
            keeping_entries(
                site,
                self._dealt[1],
                self._groups[1],
                waiting,
                overdue=overdue,
                path=path,
                holds_people=holds_people,
            )
            if self._keeps
            else []
        )
        entries += [discarding_entry(site)] if holds_people else []
        if entries != self._written.get("webhooks"):
            try:
                await self._write(site, entries)
            except ApiError as error:
                self._fault = f"the webhook configuration {NAME} cannot be written: {error}"
                raise
        self._fault, self._since = (
            "",
            {name: self._since.get(name, self._clock.monotonic()) for name in records},
        )
        return None

    async def _write(self, site: Site, entries: list[Json]) -> None:
        # The configuration goes with its ClusterRole, and that one with the operator's, like every
        # guard.
        owned = {"metadata": {"ownerReferences": await ChartRole(self._api).references()}}
        owner = await self._api.patch(
            f"/apis/rbac.authorization.k8s.io/v1/clusterroles/{NAME}", owned
        )
        wanted = history_configuration(site, uid_of(owner), entries)
        try:
            answer = await self._api.patch(f"{_ROOT}/{NAME}", wanted)
        except NotFoundError:
            answer = await self._api.create(_ROOT, wanted)
        if list(items(answer, "webhooks")) != entries:
            self._since = {}
            raise ApiError(
                0,
                f"A mutating policy changes the webhook configuration {NAME}. Remove that policy.",
            )
        self._written = wanted

    def _signed_away(
        self, snapshot: Snapshot, now: datetime
    ) -> tuple[set[str], SignedAway, SignedAway]:
        """The records whose deletions may begin; the deletions that wait for the history, and those
        that are recorded without waiting.
        """
        records, waiting, overdue = set[str](), SignedAway(), SignedAway()
        by_uid = (
            {each.meta.uid: each.meta for each in snapshot.namespaces.values()}
            if self._objects.records
            else {}
        )
        for name, record in self._objects.records.items():
            if (signed := signed_in(record.told, unused=record.unused)) is None:
                continue
            may_begin = (
                not (record.unused or record.revoked or record.undo) and now <= signed.usable
            )
            deleted = SignedAway(
                frozenset(
                    by_uid[uid].name
                    for uid in signed.uids
                    if uid in by_uid and (may_begin or (by_uid[uid].deleting and not record.unused))
                )
            )
            target = mapping(record.told, "target")
            kind, uid = (
                GroupResource(text(target, "group"), text(target, "resource")),
                text(target, "uid"),
            )
            if (
                now <= signed.usable + _COLLECTING
                and kind != NAMESPACES
                and takes_others_along(kind)
            ):
                deleted = replace(
                    deleted, owners=frozenset({uid}), around=frozenset({text(target, "namespace")})
                )
            recorded = self._deleted_at(uid)
            began = (
                recorded
                if recorded and signed.since <= recorded <= signed.usable
                else signed.usable
            )
            if signed.promised and now < began + _MOST_WAITING:
                waiting |= deleted
            else:
                overdue |= deleted
            if may_begin:
                records.add(name)
        return records, waiting, overdue
