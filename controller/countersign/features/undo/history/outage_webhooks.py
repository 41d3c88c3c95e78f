"""Builds the webhook entries that deny some of agents' writes while the webhook is down.

They are part of `countersign-history` (webhook_configuration.py), and call READY_PATH.
"""

from collections.abc import Collection, Sequence
from typing import Final

from countersign.api.ephemeral import RECORDED_CORE_RESOURCES
from countersign.api.helm import (
    HOOK_ANNOTATION,
    PASSIVE_HOOK_KINDS,
    RELEASE_NAME_ANNOTATION,
    RELEASE_NAMESPACE_ANNOTATION,
)
from countersign.api.history import UNSEEN_GROUPS, get_history_namespace
from countersign.api.types import Mode, ProtectedEnvironment
from countersign.decision.snapshot import EnvironmentIndex, Snapshot
from countersign.features.undo.history.always_scope import NamespaceSet
from countersign.features.undo.history.webhook_configuration import (
    IS_TRANSIENT,
    NAMESPACE_NAME_LABEL,
    WRITES,
    build_history_webhook,
    build_label_selector,
    build_webhook_rules,
    build_write_rules,
    make_wait_for_copy,
)
from countersign.kube.cel import TRUE, cel, negate
from countersign.kube.document import Json
from countersign.policies.data_deletion import GAINS_OWNER_BY_AGENT
from countersign.policies.objects import ClusterConfig
from countersign.policies.shards import AgentShard
from countersign.policies.webhooks.destructive_requests import MAX_EXPRESSION_LENGTH

_HOOK_EVENTS: Final = cel(t"""
    (oldObject != null ? oldObject : object).?metadata.annotations[{HOOK_ANNOTATION}].orValue("").lowerAscii()
""")
_IS_PART_OF_UNINSTALLATION: Final = cel(t"""
    request.operation == "UPDATE"
      ? object.metadata.name.startsWith("sh.helm.release.v1.")
        && object.metadata.?labels.status.orValue("") == "uninstalling"
    : request.operation == "DELETE"
      ? oldObject.metadata.?annotations[{RELEASE_NAME_ANNOTATION}].hasValue()
        || {_HOOK_EVENTS:cel}.contains("pre-delete")
    : {_HOOK_EVENTS:cel}.contains("pre-delete")
      && !(request.resource.resource in {PASSIVE_HOOK_KINDS}
        && {_HOOK_EVENTS:cel}.matches("install|upgrade|rollback|test"))
""")
"""Helm's record, a release's object, or a pre-delete hook but for `helm.recreates_hook_in_use`."""


def build_outage_webhooks(
    cluster_config: ClusterConfig,
    agent_shards: Sequence[AgentShard],
    api_groups: Collection[str],
    snapshot: Snapshot,
    *,
    denies_all_writes: bool,
    has_history: bool = True,
) -> list[Json]:
    """Build the entries that let some writes of agents pass only once PATH has answered them.

    `outage` selects the deletions that need a copy, and updates that add an owner, with which
    Kubernetes may delete the object. It also selects the parts of a Helm uninstallation. `releases`
    selects those parts in all other namespaces, so that no write waits twice.

    `denies_all_writes` is `history.failurePolicy=Fail`.
    """
    groups = sorted({*api_groups} - UNSEEN_GROUPS)
    ours = {cluster_config.namespace, get_history_namespace(cluster_config.namespace)}

    def build(name: str, rules: list[Json], where: NamespaceSet, *conditions: str) -> list[Json]:
        names = where.names | ours if where.is_inverted else where.names - ours
        operator = "NotIn" if where.is_inverted else "In"
        entries = [
            build_history_webhook(
                cluster_config,
                f"{name}-{index}",
                rules,
                shard.match_except_controllers_cel,
                *conditions,
                namespaceSelector=build_label_selector(NAMESPACE_NAME_LABEL, names, operator),
            )
            for index, shard in enumerate(agent_shards)
        ]
        return [make_wait_for_copy(cluster_config, entry) for entry in entries if names]

    if denies_all_writes and has_history:
        rules = [*_build_outage_rules(groups, ["DELETE"]), *build_write_rules(groups)]
        return build("outage", rules, NamespaceSet(frozenset(), is_inverted=True))
    enforcing = [each for each in snapshot.environments.values() if each.mode is Mode.ENFORCE]
    if not enforcing:
        return []
    copying = [each for each in enforcing if has_history and each.keep_deleted]
    copied = _select_covered_namespaces(copying, snapshot)
    copies_cluster_objects = snapshot.default_environment in copying
    # Gardener does not hibernate a cluster in which creations or updates fail closed.
    operations = ["DELETE"] if cluster_config.may_hibernate else [*WRITES, "DELETE"]
    is_lasting = cel(t"""
        !request.?dryRun.orValue(false) && !(oldObject != null && {IS_TRANSIENT:cel})
    """)
    return [
        *build(
            "outage",
            _build_outage_rules(groups, operations, with_cluster_scope=copies_cluster_objects),
            copied,
            is_lasting,
            cel(t"{_build_needs_copy_cel(cluster_config):cel} || {_IS_PART_OF_UNINSTALLATION:cel}"),
        ),
        *build(
            "releases",
            _build_outage_rules(groups, operations, with_cluster_scope=not copies_cluster_objects),
            NamespaceSet(copied.names, not copied.is_inverted),
            is_lasting,
            _IS_PART_OF_UNINSTALLATION,
            _build_is_home_in_cel(_select_covered_namespaces(enforcing, snapshot)),
        ),
    ]


def _build_needs_copy_cel(cluster_config: ClusterConfig) -> str:
    destroys = cel(t"""
        request.operation == "DELETE" || request.operation == "UPDATE" && {GAINS_OWNER_BY_AGENT.cel:cel}
    """)
    if not cluster_config.history_omits_secrets:
        return destroys
    return cel(t"""
        {destroys:cel} && (request.resource.group != "" || request.resource.resource != "secrets")
    """)


def _build_is_home_in_cel(namespaces: NamespaceSet) -> str:
    """CEL: the object's release is in one of the namespaces, or they are too many to list."""
    is_listed = cel(t"""
        (oldObject != null ? oldObject : object).?metadata.annotations[{RELEASE_NAMESPACE_ANNOTATION}].orValue(request.?namespace.orValue(""))
          in {sorted(namespaces.names)}
    """)
    if len(is_listed) > MAX_EXPRESSION_LENGTH:
        return TRUE
    return negate(is_listed) if namespaces.is_inverted else is_listed


def _select_covered_namespaces(
    environments: Sequence[ProtectedEnvironment], snapshot: Snapshot
) -> NamespaceSet:
    index = EnvironmentIndex(environments)
    names = frozenset(
        name
        for name, namespace in snapshot.namespaces.items()
        if index.find_for_namespace(name, namespace.labels)
    )
    for environment in environments:
        if environment.selector.is_empty:  # A new namespace then needs no update.
            return NamespaceSet(frozenset(environment.exclude) - names, is_inverted=True)
    return NamespaceSet(names)


def _build_outage_rules(
    api_groups: Sequence[str], operations: Sequence[str], *, with_cluster_scope: bool = True
) -> list[Json]:
    # An agent's deletion of a namespace needs the webhook anyway, for /validate.
    core = [each for each in RECORDED_CORE_RESOURCES if each != "namespaces"]
    scope = "*" if with_cluster_scope else "Namespaced"
    return build_webhook_rules(core, api_groups, operations, scope)
