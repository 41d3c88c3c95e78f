"""Maintains the history's webhook configuration, and tracks which approved deletions it covers."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from countersign.api.history import NAME, get_history_namespace
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.types import GroupResource, Meta, Mode, ProtectFrom
from countersign.cache.views import LiveReader, Watches
from countersign.decision.snapshot import Snapshot
from countersign.decision.undo_window import may_own_lasting_objects
from countersign.features.undo.history.always_scope import AlwaysScope, list_unrecorded_namespaces
from countersign.features.undo.history.approved_deletions import ApprovedDeletionScope
from countersign.features.undo.history.operator_scope import OperatorScope
from countersign.features.undo.history.outage_webhooks import build_outage_webhooks
from countersign.features.undo.history.webhook_configuration import (
    ALWAYS_PATH,
    OPERATORS_PATH,
    ApprovedDeletionTargets,
    adapt_to_bursts,
    build_agent_webhooks,
    build_always_cluster_webhooks,
    build_always_webhook,
    build_history_webhook_configuration,
    build_history_webhooks,
    build_operators_webhook,
    build_relabel_webhooks,
    build_retained_data_discard_webhook,
)
from countersign.features.undo.volumes.record import DeletionRecord
from countersign.features.undo.volumes.store import RetentionStore
from countersign.kube.api import Api, ApiError, Clock, NotFoundError
from countersign.kube.document import Json, JsonObject, get_list, get_name, get_string, get_uid
from countersign.kube.errors import CannotDecideError
from countersign.kube.owner import ChartRole
from countersign.policies.objects import ClusterConfig, get_collection_path
from countersign.policies.secret_paths import build_secret_path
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
# Seconds for which the webhook may fail its probe before the timeouts are shortened. A burst of
# deletions can fail the probe too, and must not shorten them.
_OUTAGE_TOLERATED: Final = 30.0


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
        live: LiveReader,
        get_cluster_config: Callable[[], ClusterConfig | None],
        wake: Callable[[], object],
        deleted_at: Callable[[str], datetime | None],
        get_unanswered_seconds: Callable[[], float],
        agents_failure_policy: str,
        enabled: bool = True,
    ) -> None:
        self._api = api
        self._clock = clock
        self._retention_store = retention_store
        self._get_cluster_config = get_cluster_config
        self._wake = wake
        self._enabled = enabled
        self._deleted_at = deleted_at
        self._get_unanswered_seconds = get_unanswered_seconds
        self._agents_failure_policy = agents_failure_policy
        self._always_scope = AlwaysScope()
        self._operator_scope = OperatorScope(live, deleted_at)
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
        cluster_config = self._get_cluster_config()
        now = self._clock.now()
        if cluster_config is None:
            return now + timedelta(seconds=0.5)
        records, waiting, overdue = self._classify_approved_deletions(snapshot, now)
        beside_approvals = await self._operator_scope.update(
            self._retention_store.records.values(), snapshot, records, now
        )
        protects_from_people = any(
            environment.mode is Mode.ENFORCE and environment.protect_from is not ProtectFrom.AGENTS
            for environment in snapshot.environments.values()
        )
        api_groups = await self._discover_api_groups(records, now)
        shards = self._split_agents_into_shards(snapshot, cluster_config)
        path = build_secret_path(snapshot, cluster_config.namespace)
        if not path:
            self._fault = (
                f"the namespace {get_history_namespace(cluster_config.namespace)} is missing: "
                "`helm upgrade` creates it"
            )
            self._covered_since = {}
            raise CannotDecideError(self._fault)

        webhooks = build_agent_webhooks(cluster_config, shards, api_groups, path)
        if self._enabled:
            webhooks += build_history_webhooks(
                cluster_config,
                shards,
                api_groups,
                waiting,
                fail_open_deletions=overdue,
                path=path,
                protects_from_people=protects_from_people,
            )
            environments = tuple(snapshot.environments.values())
            webhooks += build_relabel_webhooks(cluster_config, shards, environments, path)
        webhooks += build_outage_webhooks(
            cluster_config,
            shards,
            api_groups,
            snapshot,
            denies_all_writes=self._agents_failure_policy == "Fail",
            has_history=self._enabled,
        )
        webhooks += self._build_always_webhooks(
            snapshot, cluster_config, api_groups, beside_approvals, now
        )
        if protects_from_people:
            webhooks.append(build_retained_data_discard_webhook(cluster_config))

        if webhooks != self._written.get("webhooks"):
            try:
                await self._write_webhook_configuration(cluster_config, webhooks)
            except ApiError as error:
                self._fault = f"the webhook configuration {NAME} cannot be written: {error}"
                self._failing_since = self._failing_since or now
                if not self.get_lasting_error():
                    raise
                # A condition reports it now (health.py), and the operator can become ready.
                return None
        self._failing_since = None
        self._fault = ""
        self._covered_since = {
            name: self._covered_since.get(name, self._clock.monotonic()) for name in records
        }
        return None

    async def _discover_api_groups(self, records: set[str], now: datetime) -> list[str]:
        """Return the names of the API groups, which are cached for a few seconds.

        They are read at once if one of `records` is not covered yet, so that its deletion misses no
        group.
        """
        if self._groups is not None:
            read_at, names = self._groups
            if now - read_at < _DISCOVERY_INTERVAL and records <= self._covered_since.keys():
                return names
        groups = get_list(await self._api.get("/apis"), "groups")
        names = [get_string(group, "name") for group in groups]
        self._groups = (now, names)
        return names

    def _split_agents_into_shards(
        self, snapshot: Snapshot, cluster_config: ClusterConfig
    ) -> tuple[AgentShard, ...]:
        """Return the agents' shards, cached until the AgentIdentities or `agents_only` change."""
        identities = tuple(snapshot.identities.values())
        agents_only = cluster_config.agents_only
        cached_for, shards = self._cached_shards
        if cached_for != (identities, agents_only):
            shards = split_identities_into_cel_shards(identities, agents_only=agents_only).shards
            self._cached_shards = ((identities, agents_only), shards)
        return shards

    def _build_always_webhooks(
        self,
        snapshot: Snapshot,
        cluster_config: ClusterConfig,
        groups: list[str],
        beside_approvals: frozenset[str],
        now: datetime,
    ) -> list[Json]:
        """Build the webhook entries whose deletions go to always.py.

        One is for the namespaces with `recordDeletions: Always`, and one for the rest of
        `beside_approvals`. The others are for cluster-scoped objects, which are recorded if the
        default environment has that setting.
        """
        own_namespace = cluster_config.namespace
        recorded = self._always_scope.update(snapshot, own_namespace, now)
        if not self._enabled:
            return []
        webhooks = []
        if recorded.names:
            path = build_secret_path(snapshot, own_namespace, ALWAYS_PATH)
            webhooks.append(build_always_webhook(cluster_config, groups, recorded, path))
        if names := recorded.select_others(
            beside_approvals - list_unrecorded_namespaces(own_namespace)
        ):
            path = build_secret_path(snapshot, own_namespace, OPERATORS_PATH)
            webhooks.append(build_operators_webhook(cluster_config, groups, names, path))
        default = snapshot.default_environment
        if default and default.records_every_deletion:
            path = build_secret_path(snapshot, own_namespace, ALWAYS_PATH)
            webhooks += build_always_cluster_webhooks(cluster_config, groups, path)
        is_away = self._get_unanswered_seconds() >= _OUTAGE_TOLERATED
        return [adapt_to_bursts(entry, is_webhook_away=is_away) for entry in webhooks]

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
        records: set[str] = set()
        waiting = ApprovedDeletionTargets()
        overdue = ApprovedDeletionTargets()
        if not self._retention_store.records:
            return records, waiting, overdue
        namespaces_by_uid = {
            namespace.meta.uid: namespace.meta for namespace in snapshot.namespaces.values()
        }
        for name, record in self._retention_store.records.items():
            scope = record.scope
            if scope is None:
                continue
            if _may_deletion_begin(record, scope, now):
                records.add(name)
            targets = _find_targets(record, scope, namespaces_by_uid, now)
            if self._must_wait_for_history(record, scope, now):
                waiting |= targets
            else:
                overdue |= targets
        return records, waiting, overdue

    def _must_wait_for_history(
        self, record: DeletionRecord, scope: ApprovedDeletionScope, now: datetime
    ) -> bool:
        """Whether reviewers were promised an undo, and the deletion's first hour is not over."""
        began = self._deleted_at(record.target_uid)
        if began is None or not scope.since <= began <= scope.usable:
            began = scope.usable  # It is unknown, so assume the latest possible time.
        return scope.promised and now < began + _MAX_WAIT_FOR_HISTORY


def _may_deletion_begin(
    record: DeletionRecord, scope: ApprovedDeletionScope, now: datetime
) -> bool:
    has_approval_ended = record.is_unused or record.is_revoked or record.restoring_into
    return not has_approval_ended and now <= scope.usable


def _find_targets(
    record: DeletionRecord,
    scope: ApprovedDeletionScope,
    namespaces_by_uid: Mapping[str, Meta],
    now: datetime,
) -> ApprovedDeletionTargets:
    """Return the namespaces and the owners whose objects this approved deletion may remove now."""
    # A namespace counts while its deletion may begin, and then for as long as it is terminating.
    may_begin = _may_deletion_begin(record, scope, now)
    names = set()
    for uid in scope.uids:
        namespace = namespaces_by_uid.get(uid)
        if namespace and (may_begin or (namespace.deleting and not record.is_unused)):
            names.add(namespace.name)
    targets = ApprovedDeletionTargets(frozenset(names))

    # Any other target counts as an owner, until the garbage collector has had time to finish.
    kind = GroupResource(record.target.group, record.target.resource)
    if kind == NAMESPACES or now > scope.usable + _GARBAGE_COLLECTION_GRACE:
        return targets
    may_have_dependents = may_own_lasting_objects(kind) or scope.uids != {record.target_uid}
    if not may_have_dependents:
        return targets
    return replace(
        targets,
        owners=(scope.uids - namespaces_by_uid.keys()) | {record.target_uid},
        owner_namespaces=frozenset({record.target.namespace}),
    )
