"""The webhook entries for Countersign's own custom resources."""

from collections.abc import Sequence

from countersign.api.names import GROUP, HEARTBEAT
from countersign.api.types import Mode, ProtectedEnvironment, ProtectFrom
from countersign.kube.cel import FALSE, TRUE, cel
from countersign.kube.document import Json
from countersign.policies.matching import IS_HUMAN
from countersign.policies.objects import (
    OWN_KINDS,
    RELEVANT_CHANGE_CONDITION_NAME,
    REMOVAL_PATH,
    REVOCATION_PATH,
    ClusterConfig,
    ResourceRule,
    build_client_config,
    build_named_match_condition,
)
from countersign.policies.revocations import ONLY_REMOVES_KEYS, build_is_small_rejection_cel
from countersign.policies.shards import AgentShard
from countersign.policies.suspension_access import ENDS_SUSPENSION
from countersign.policies.webhooks.entry import (
    build_webhook_entry,
    exclude_agents,
    exclude_builtin_controllers,
)
from countersign.policies.webhooks.non_agents import PROTECTED_FROM_PEOPLE


def build_custom_resource_webhooks(
    cluster_config: ClusterConfig,
    agent_shards: Sequence[AgentShard],
    environments: Sequence[ProtectedEnvironment],
) -> list[Json]:
    is_rejection = build_is_small_rejection_cel(cluster_config, agent_shards)
    return [
        *_build_config_resource_webhooks(cluster_config, environments),
        _build_removal_webhook(cluster_config, agent_shards, environments),
        _build_approval_webhook(cluster_config, is_rejection),
        _build_revocation_webhook(cluster_config, is_rejection),
        _build_heartbeat_webhook(cluster_config),
    ]


def _build_config_resource_webhooks(
    cluster_config: ClusterConfig, environments: Sequence[ProtectedEnvironment]
) -> list[Json]:
    """Matches changes to AgentIdentities, Reviewers and ProtectedEnvironments."""
    writes = ResourceRule(GROUP, OWN_KINDS, ["CREATE", "UPDATE"], "Cluster")
    deletions = ResourceRule(
        GROUP, ["agentidentities", "protectedenvironments"], ["DELETE"], "Cluster"
    )
    enforced, audited = (
        _build_protected_deletion_cel(environments, mode) for mode in (Mode.ENFORCE, Mode.AUDIT)
    )
    needs_review = cel(t"""
        request.operation == "CREATE"
        // An apply that changes nothing must succeed while the webhook is down. Otherwise nobody
        // could repair the installation.
        || request.operation == "UPDATE"
          && (!has(object.spec) || !has(oldObject.spec) || object.spec != oldObject.spec || {ENDS_SUSPENSION:cel})
          && !{ONLY_REMOVES_KEYS:cel}
        || request.operation == "DELETE" && {enforced:cel}
    """)
    conditions = [
        exclude_builtin_controllers(),
        build_named_match_condition(RELEVANT_CHANGE_CONDITION_NAME, needs_review),
    ]
    entries = [build_webhook_entry(cluster_config, "own", [writes, deletions], conditions)]
    if _is_any_audited_for_people(environments):
        audit_only = build_named_match_condition(
            "held-by-a-trial-alone", cel(t"{audited:cel} && !{enforced:cel}")
        )
        conditions = [exclude_builtin_controllers(), audit_only]
        entries.append(
            build_webhook_entry(
                cluster_config, "own-trial", [deletions], conditions, fail_open=True
            )
        )
    return entries


def _is_any_audited_for_people(environments: Sequence[ProtectedEnvironment]) -> bool:
    return any(
        environment.mode is Mode.AUDIT and environment.protect_from in PROTECTED_FROM_PEOPLE
        for environment in environments
    )


def _build_removal_webhook(
    cluster_config: ClusterConfig,
    agent_shards: Sequence[AgentShard],
    environments: Sequence[ProtectedEnvironment],
) -> Json:
    """Matches the deletions that `own` and `own-trial` leave out. The webhook only logs them."""
    matches_own = _build_protected_deletion_cel(environments, Mode.ENFORCE)
    matches_own_trial = FALSE
    if _is_any_audited_for_people(environments):
        matches_own_trial = _build_protected_deletion_cel(environments, Mode.AUDIT)
    needs_only_record = cel(t"""
        !request.?dryRun.orValue(false) && !{matches_own:cel} && !{matches_own_trial:cel}
    """)
    conditions = [
        exclude_builtin_controllers(),
        *exclude_agents(agent_shards),
        build_named_match_condition("needs-only-a-record", needs_only_record),
    ]
    rule = ResourceRule(GROUP, OWN_KINDS, ["DELETE"], "Cluster")
    return {
        **build_webhook_entry(cluster_config, "removals", [rule], conditions, fail_open=True),
        "clientConfig": build_client_config(cluster_config, REMOVAL_PATH),
    }


def _build_protected_deletion_cel(environments: Sequence[ProtectedEnvironment], mode: Mode) -> str:
    """CEL: an environment in this mode protects the deleted object from the requester.

    With `protectFrom: Agents`, humans may delete ProtectedEnvironments and AgentIdentities. Agents'
    deletions have entries of their own.
    """
    levels = {environment.protect_from for environment in environments if environment.mode is mode}
    protects_identities = FALSE
    if ProtectFrom.EVERYONE in levels:
        protects_identities = TRUE
    elif ProtectFrom.PEOPLE in levels:
        protects_identities = IS_HUMAN
    return cel(t"""
        request.resource.resource == "protectedenvironments"
          && oldObject.?spec.mode.orValue({Mode.ENFORCE}) == {mode}
          && (oldObject.?spec.protectFrom.orValue("") == "Everyone"
            || oldObject.?spec.protectFrom.orValue("") == "People" && {IS_HUMAN:cel})
        || request.resource.resource == "agentidentities" && {protects_identities:cel}
    """)


def _build_approval_webhook(cluster_config: ClusterConfig, is_rejection_cel: str) -> Json:
    """Matches anybody's new Approval, except the rejections that the entry `revocations` gets."""
    rule = ResourceRule(GROUP, ["approvals"], ["CREATE"], "Cluster")
    condition = build_named_match_condition("not-a-revocation", cel(t"!{is_rejection_cel:cel}"))
    return build_webhook_entry(cluster_config, "approvals", [rule], [condition])


def _build_revocation_webhook(cluster_config: ClusterConfig, is_rejection_cel: str) -> Json:
    """Matches what the entries `own` and `approvals` leave out (policies/revocations.py)."""
    rules = [
        ResourceRule(GROUP, ["approvals"], ["CREATE"], "Cluster"),
        ResourceRule(GROUP, ["reviewers"], ["UPDATE"], "Cluster"),
    ]
    is_revocation = cel(t"{is_rejection_cel:cel} || {ONLY_REMOVES_KEYS:cel}")
    conditions = [
        exclude_builtin_controllers(),
        build_named_match_condition("a-revocation", is_revocation),
    ]
    return {
        **build_webhook_entry(cluster_config, "revocations", rules, conditions),
        "clientConfig": build_client_config(cluster_config, REVOCATION_PATH),
        # It keeps the long timeout, so that a slow webhook can still explain a bad signature.
        "failurePolicy": "Ignore",
    }


def _build_heartbeat_webhook(cluster_config: ClusterConfig) -> Json:
    """Matches only the operator's dry runs, which test that the API server can reach the webhook.

    operator/webhook_probe.py sends them.
    """
    is_heartbeat = cel(t"""
        request.?dryRun.orValue(false) && request.userInfo.username == {cluster_config.operator_username}
    """)
    entry = build_webhook_entry(
        cluster_config,
        HEARTBEAT,
        [ResourceRule(GROUP, ["protectedenvironments/status"], ["UPDATE"], "Cluster")],
        [build_named_match_condition("a-heartbeat", is_heartbeat)],
    )
    return {
        **entry,
        "clientConfig": build_client_config(cluster_config, f"/{HEARTBEAT}"),
        "timeoutSeconds": 3,
    }
