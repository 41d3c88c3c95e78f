"""Maintains the history's webhook configuration, and tracks which approved deletions it covers."""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from countersign.api.history import NAME, get_history_namespace
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.types import GroupResource, Mode, ProtectFrom
from countersign.cache.views import Watches
from countersign.decision.snapshot import Snapshot
from countersign.decision.undo_window import may_own_lasting_objects
from countersign.features.undo.history.always_scope import AlwaysScope
from countersign.features.undo.history.webhook_configuration import (
    ALWAYS_CLUSTER_PATH,
    ALWAYS_PATH,
    ApprovedDeletionTargets,
    build_always_cluster_webhooks,
    build_always_webhook,
    build_history_webhook_configuration,
    build_history_webhook_url_path,
    build_history_webhooks,
    build_retained_data_discard_webhook,
)
from countersign.features.undo.volumes.store import RetentionStore
from countersign.kube.api import Api, ApiError, Clock, NotFoundError
from countersign.kube.document import (
    Json,
    JsonObject,
    get_list,
    get_name,
    get_string,
    get_uid,
)
from countersign.kube.errors import CannotDecideError
from countersign.kube.owner import ChartRole
from countersign.policies.objects import ClusterConfig, get_collection_path
from countersign.policies.shards import AgentShard, split_identities_into_cel_shards

_ROOT: Final = get_collection_path("ValidatingWebhookConfiguration")
# seconds until every API server has loaded a new webhook configuration
_PROPAGATION_DELAY: Final = 2.0
_DISCOVERY_INTERVAL: Final = timedelta(seconds=4)  # how often to look for new API groups
# How long deletions are still recorded after the approval expires, so that finalizers and the
# garbage collector can finish.
_GARBAGE_COLLECTION_GRACE: Final = timedelta(hours=1)
# the maximum time for which a deletion in progress is blocked because the history cannot be written
_MAX_WAIT_FOR_HISTORY: Final = timedelta(hours=1)
_FAILURE_TOLERATED: Final = timedelta(minutes=1)


class HistoryWebhookReconciler:
    """Writes the history's webhook configuration.

    `get_cluster_config` returns None until the admission objects have been compiled. `enabled` says
    whether the history is on. `deleted_at` returns when the deletion of the object with a given UID
    began, if the history knows that.
    """

    def __init__(
        self,
        api: Api,
        clock: Clock,
        watches: Watches,
        retention_store: RetentionStore,
        *,
        get_cluster_config: Callable[[], ClusterConfig | None],
        wake: Callable[[], object],
        deleted_at: Callable[[str], datetime | None],
        enabled: bool = True,
    ) -> None:
        self._api = api
        self._clock = clock
        self._retention_store = retention_store
        self._get_cluster_config = get_cluster_config
        self._wake = wake
        self._enabled = enabled
        self._deleted_at = deleted_at
        self._always_scope = AlwaysScope()
        self._written: JsonObject = {}
        # for each approved deletion, by its record's name: since when the history webhook is
        # configured to record it
        self._covered_since: dict[str, float] = {}
        self._fault = ""
        self._failing_since: datetime | None = None
        self._groups: tuple[datetime, list[str]] | None = None
        self._cached_shards: tuple[object, tuple[AgentShard, ...]] = (None, ())
        watches.add_listener(_ROOT, self._handle_webhook_configuration_event)

    def will_webhook_record_deletion(self, deletion_record_name: str) -> bool:
        """Whether the API servers now send this record's deletions to the history webhook.

        It is always True if the history is disabled. Raises CannotDecideError if the webhook
        configuration cannot be written.
        """
        if self._enabled and self._fault and deletion_record_name not in self._covered_since:
            raise CannotDecideError(self._fault)
        return not self._enabled or (
            deletion_record_name in self._covered_since
            and self._clock.monotonic()
            >= self._covered_since[deletion_record_name] + _PROPAGATION_DELAY
        )

    def get_lasting_error(self) -> str:
        """Why the webhook configuration cannot be written, once that has lasted for a minute."""
        if self._failing_since and self._clock.now() >= self._failing_since + _FAILURE_TOLERATED:
            return self._fault
        return ""

    def _handle_webhook_configuration_event(self, event: str, document: JsonObject) -> None:
        if get_name(document) == NAME and (
            event == "DELETED"
            or list(get_list(document, "webhooks")) != self._written.get("webhooks")
        ):
            self._written = {}
            self._wake()

    async def reconcile(self, snapshot: Snapshot) -> datetime | None:
        """Update the history's webhook configuration for the current agents and approved deletions.

        Raises CountersignError.
        """
        self._retention_store.check()
        cluster_config, now = self._get_cluster_config(), self._clock.now()
        if cluster_config is None:
            return now + timedelta(seconds=0.5)
        records, waiting, overdue = self._classify_approved_deletions(snapshot, now)
        holds_people = any(
            each.mode is Mode.ENFORCE and each.protect_from is not ProtectFrom.AGENTS
            for each in snapshot.environments.values()
        )
        if (
            self._groups is None
            or now - self._groups[0] >= _DISCOVERY_INTERVAL
            or not records <= self._covered_since.keys()
        ):
            self._groups = (
                now,
                [
                    get_string(each, "name")
                    for each in get_list(await self._api.get("/apis"), "groups")
                ],
            )
        if self._cached_shards[0] != (
            agents := (tuple(snapshot.identities.values()), cluster_config.agents_only)
        ):
            self._cached_shards = (
                agents,
                split_identities_into_cel_shards(
                    agents[0], agents_only=cluster_config.agents_only
                ).shards,
            )
        if not (path := build_history_webhook_url_path(snapshot, cluster_config.namespace)):
            self._fault, self._covered_since = (
                f"the namespace {get_history_namespace(cluster_config.namespace)} is missing: `helm upgrade` creates it",
                {},
            )
            raise CannotDecideError(self._fault)
        entries = (
            build_history_webhooks(
                cluster_config,
                self._cached_shards[1],
                self._groups[1],
                waiting,
                fail_open_deletions=overdue,
                path=path,
                protects_from_people=holds_people,
            )
            if self._enabled
            else []
        )
        recorded = self._always_scope.update(snapshot, cluster_config.namespace, now)
        if self._enabled and recorded.names:
            path = build_history_webhook_url_path(snapshot, cluster_config.namespace, ALWAYS_PATH)
            entries.append(build_always_webhook(cluster_config, self._groups[1], recorded, path))
        default = snapshot.default_environment
        if self._enabled and default and default.records_every_deletion:
            path = build_history_webhook_url_path(
                snapshot, cluster_config.namespace, ALWAYS_CLUSTER_PATH
            )
            entries += build_always_cluster_webhooks(cluster_config, self._groups[1], path)
        entries += [build_retained_data_discard_webhook(cluster_config)] if holds_people else []
        if entries != self._written.get("webhooks"):
            try:
                await self._write_webhook_configuration(cluster_config, entries)
            except ApiError as error:
                self._fault = f"the webhook configuration {NAME} cannot be written: {error}"
                self._failing_since = self._failing_since or now
                if not self.get_lasting_error():
                    raise
                # A condition reports it now (health.py), and the operator can become ready.
                return None
        self._failing_since = None
        self._fault, self._covered_since = (
            "",
            {name: self._covered_since.get(name, self._clock.monotonic()) for name in records},
        )
        return None

    async def _write_webhook_configuration(
        self, cluster_config: ClusterConfig, webhooks: list[Json]
    ) -> None:
        # The webhook configuration is owned by the history's ClusterRole, which is owned by the
        # operator's ClusterRole. So uninstalling garbage-collects it, like our other admission
        # objects.
        owned = {
            "metadata": {"ownerReferences": await ChartRole(self._api).fetch_owner_references()}
        }
        owner = await self._api.patch(
            f"/apis/rbac.authorization.k8s.io/v1/clusterroles/{NAME}", owned
        )
        wanted = build_history_webhook_configuration(cluster_config, get_uid(owner), webhooks)
        try:
            answer = await self._api.patch(f"{_ROOT}/{NAME}", wanted)
        except NotFoundError:
            answer = await self._api.create(_ROOT, wanted)
        if list(get_list(answer, "webhooks")) != webhooks:
            self._covered_since = {}
            raise ApiError(
                0,
                f"A mutating policy changes the webhook configuration {NAME}. Remove that policy.",
            )
        self._written = wanted

    def _classify_approved_deletions(
        self, snapshot: Snapshot, now: datetime
    ) -> tuple[set[str], ApprovedDeletionTargets, ApprovedDeletionTargets]:
        """Sort the approved deletions by how the history webhook must treat them.

        Return the names of the records whose deletions may begin, the deletions that must wait for
        the history, and those that are recorded without waiting.
        """
        records, waiting, overdue = set[str](), ApprovedDeletionTargets(), ApprovedDeletionTargets()
        by_uid = (
            {each.meta.uid: each.meta for each in snapshot.namespaces.values()}
            if self._retention_store.records
            else {}
        )
        for name, record in self._retention_store.records.items():
            signed = record.scope
            if signed is None:
                continue
            has_ended = record.is_unused or record.is_revoked or record.restoring_into
            may_begin = not has_ended and now <= signed.usable
            deleted = ApprovedDeletionTargets(
                frozenset(
                    by_uid[uid].name
                    for uid in signed.uids
                    if uid in by_uid
                    and (may_begin or (by_uid[uid].deleting and not record.is_unused))
                )
            )
            kind = GroupResource(record.target.group, record.target.resource)
            uid = record.target_uid
            if (
                now <= signed.usable + _GARBAGE_COLLECTION_GRACE
                and kind != NAMESPACES
                and (may_own_lasting_objects(kind) or signed.uids != {uid})
            ):
                deleted = replace(
                    deleted,
                    owners=signed.uids - by_uid.keys() | {uid},
                    owner_namespaces=frozenset({record.target.namespace}),
                )
            recorded = self._deleted_at(uid)
            began = (
                recorded
                if recorded and signed.since <= recorded <= signed.usable
                else signed.usable
            )
            if signed.promised and now < began + _MAX_WAIT_FOR_HISTORY:
                waiting |= deleted
            else:
                overdue |= deleted
            if may_begin:
                records.add(name)
        return records, waiting, overdue
