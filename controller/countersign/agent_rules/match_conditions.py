"""Compiles the agent rules into webhook entries that select the requests that match a rule.

Where the webhook cannot be called, admission policies deny the same requests instead:

- if the agents' names and the rules do not fit into one match condition;
- on Gardener, for requests that a hibernated cluster needs in order to wake up
  (docs/installation/supported-clusters.md).
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

from countersign.agent_rules.deletion_triggers import list_rules
from countersign.agent_rules.finalizers import FINALIZER_RULE
from countersign.agent_rules.owners import OWNER_RULE
from countersign.agent_rules.rule import AgentRule, RuleFilterInputs
from countersign.agent_rules.table import DATA, LABELLED_KINDS, PROTECTED_KINDS, RULES, STATUSES
from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.data_owners import DATA_OWNERS
from countersign.api.names import AGENT_RULES_PATH, OUTAGE_HINT_PATH
from countersign.api.protected_kinds import DELETIONS, RUNNING_KINDS, SHARED_INFRASTRUCTURE_KINDS
from countersign.api.types import (
    AgentIdentity,
    GroupResource,
    Mode,
    Profile,
    ProtectedEnvironment,
    ProtectFrom,
)
from countersign.kube.cel import FALSE, quote_string_list
from countersign.kube.document import Json
from countersign.kube.terms import ALWAYS, IS_NEW, NAMESPACE, NEW
from countersign.policies.agent_label import list_kinds_that_get_agent_label
from countersign.policies.matching import IS_HUMAN, build_is_shared_agent_cel
from countersign.policies.objects import (
    AdmissionObject,
    ClusterConfig,
    ResourceRule,
    build_agent_policy_spec,
    build_client_config,
    build_match_constraints,
    build_named_match_condition,
    build_namespace_name_selector,
    build_validating_policy,
    build_validation,
)
from countersign.policies.shards import AgentShard
from countersign.policies.webhooks.destructive_requests import (
    list_extra_protected_kinds,
    protects_workloads,
)
from countersign.policies.webhooks.entry import build_webhook_entry, exclude_agents, match_agents
from countersign.policies.webhooks.finalizers import (
    build_custom_group_rules,
    match_evading_update,
    match_protected_object,
)
from countersign.rbac.privileged_accounts import (
    KUBE_SYSTEM,
    NamespacedName,
    PrivilegedAccounts,
    list_agent_service_accounts,
)

_DATA_ENTRY: Final = "agents-data"
_ESCALATION_ENTRY: Final = "agents-escalation"
_CREDENTIALS_ENTRY: Final = "agents-credentials"
_PODS_ENTRY: Final = "agents-pods"
_ENTRY_BY_RESOURCE: Final = dict.fromkeys(
    ("pods/attach", "pods/exec"), _PODS_ENTRY
) | dict.fromkeys(
    ("configmaps", "secrets", "serviceaccounts", "serviceaccounts/token", "pods/portforward"),
    _CREDENTIALS_ENTRY,
)
_RESOURCE_CEL: Final = (
    'request.resource.resource + (has(request.subResource) ? "/" + request.subResource : "")'
)
# The API server limits the length of a CEL expression. A webhook entry has one expression for all
# its rules, while a policy has one for each rule.
_MAX_CEL_LENGTH: Final = 100_000
_MAX_AGENT_CEL_LENGTH: Final = 45_000
_MAX_LIST_LENGTH_IN_ENTRY: Final = 4_000
_MAX_LIST_LENGTH_IN_POLICY: Final = 18_000


class _ResourceOperation(NamedTuple):
    group: str
    resource: str
    operation: str


type _RulesWithOperations = Sequence[tuple[AgentRule, frozenset[_ResourceOperation]]]


@dataclass(frozen=True, slots=True)
class CompiledAgentRules:
    entries: Sequence[Json] = ()
    policies: Sequence[AdmissionObject] = ()


def compile_agent_rules_to_admission_config(
    cluster_config: ClusterConfig,
    privileged_accounts: PrivilegedAccounts,
    identities: Sequence[AgentIdentity],
    agent_shards: Sequence[AgentShard],
    environments: Sequence[ProtectedEnvironment],
) -> CompiledAgentRules:
    cloud_entries = list(
        _build_cloud_webhooks_for_humans(
            cluster_config, privileged_accounts, agent_shards, environments
        )
    )
    if not agent_shards:
        return CompiledAgentRules(cloud_entries)
    inputs = _collect_filter_inputs(cluster_config, privileged_accounts, identities, environments)
    rules_by_entry = _assign_agent_rules_to_webhooks(cluster_config, environments)

    # 1. Only the webhook can read the target pod, so it receives every `exec` by an agent.
    exec_rules = rules_by_entry.pop(_PODS_ENTRY)
    entries = [_build_exec_entry(cluster_config, exec_rules, agent_shards)]

    # 2. The webhook gets the other rules where it can, and admission policies get the rest.
    is_enforced = any(each.mode is Mode.ENFORCE for each in environments)
    policy_inputs = replace(inputs, max_list_length=_MAX_LIST_LENGTH_IN_POLICY)
    policies: list[AdmissionObject] = []
    for name, rules in rules_by_entry.items():
        selector = _build_namespace_selector(name, inputs)
        webhook_rules, policy_rules = _divide_rules(cluster_config, rules, agent_shards)
        if webhook_rules:
            entry = _build_agent_rules_webhook(
                cluster_config, name, webhook_rules, selector, agent_shards[0], inputs
            )
            if _fits_expression_limit(entry):
                entries.append(entry)
            else:
                policy_rules = rules
        if not is_enforced:
            policy_rules = [(rule, asks) for rule, asks in policy_rules if rule.denies_in_audit]
        if policy_rules:
            policies += _build_fallback_admission_policy(
                cluster_config, name, policy_rules, selector, agent_shards, policy_inputs
            )
    entries += _build_finalizer_entries(cluster_config, agent_shards)
    return CompiledAgentRules([*entries, *cloud_entries], policies)


def _collect_filter_inputs(
    cluster_config: ClusterConfig,
    privileged_accounts: PrivilegedAccounts,
    identities: Sequence[AgentIdentity],
    environments: Sequence[ProtectedEnvironment],
) -> RuleFilterInputs:
    # One wildcard stands for all accounts of a namespace that holds only agents, so that a new
    # agent there changes nothing that we compile.
    agents = {(namespace, "*") for namespace in cluster_config.agents_only}
    for namespace, name in list_agent_service_accounts(identities):
        if namespace not in cluster_config.agents_only:
            agents.add((namespace, name))
    return RuleFilterInputs(
        privileged_accounts,
        agents,
        listed_kinds=[kind for each in environments for kind in each.resources],
        max_list_length=_MAX_LIST_LENGTH_IN_ENTRY,
        cloud=_list_protected_cloud_accounts(environments),
        data_owners=cluster_config.observed,
        is_shared_cel=build_is_shared_agent_cel(identities),
    )


def _build_exec_entry(
    cluster_config: ClusterConfig,
    exec_rules: _RulesWithOperations,
    agent_shards: Sequence[AgentShard],
) -> Json:
    entry = build_webhook_entry(
        cluster_config, _PODS_ENTRY, _build_resource_rules(exec_rules), match_agents(agent_shards)
    )
    return entry | _build_webhook_client_config(cluster_config)


def _build_finalizer_entries(
    cluster_config: ClusterConfig, agent_shards: Sequence[AgentShard]
) -> Iterator[Json]:
    """Selects the writes of objects with finalizers, for `CustomFinalizer` and `UnprotectedOwner`.

    They have their own entries, so that their wildcard widens no other rule.
    """
    rules = build_custom_group_rules(cluster_config, "CREATE", "UPDATE")
    if not rules or cluster_config.is_enforced_cel == FALSE:
        return
    exempt = cluster_config.exempt_finalizers
    by_update = ~IS_NEW & match_evading_update(exempt)
    by_owner = match_protected_object(NEW, exempt) & OWNER_RULE.when
    evades = by_update | by_owner
    condition = build_named_match_condition(
        "evades-a-finalizer", f"{evades.cel} && {cluster_config.is_enforced_cel}"
    )
    for index, shard in enumerate(agent_shards):
        entry = build_webhook_entry(
            cluster_config, f"agents-finalizers-{index}", (), [*match_agents([shard]), condition]
        )
        yield entry | _build_webhook_client_config(cluster_config) | {"rules": rules}


def _build_namespace_selector(entry_name: str, inputs: RuleFilterInputs) -> Json:
    if entry_name != _CREDENTIALS_ENTRY:
        return {}
    namespaces = {namespace for namespace, _ in (*inputs.cloud, *inputs.agents)}
    return build_namespace_name_selector(namespaces | inputs.privileged_accounts.namespaces)


def _divide_rules(
    cluster_config: ClusterConfig, rules: _RulesWithOperations, agent_shards: Sequence[AgentShard]
) -> tuple[_RulesWithOperations, _RulesWithOperations]:
    """Return the rules for the webhook, and those for admission policies."""
    agents_fit = len(agent_shards) == 1 and len(agent_shards[0].match_cel) <= _MAX_AGENT_CEL_LENGTH
    if not agents_fit:
        return [], rules
    if cluster_config.may_hibernate:
        return _split_rules_for_gardener(rules)
    return rules, []


def _fits_expression_limit(entry: Json) -> bool:
    return all(len(each["expression"]) <= _MAX_CEL_LENGTH for each in entry["matchConditions"])


def _list_protected_cloud_accounts(
    environments: Iterable[ProtectedEnvironment],
) -> set[NamespacedName]:
    return {
        (account.namespace, account.name)
        for each in environments
        for account in each.protected_cloud_accounts
    }


def _build_cloud_webhooks_for_humans(
    cluster_config: ClusterConfig,
    privileged_accounts: PrivilegedAccounts,
    agent_shards: Sequence[AgentShard],
    environments: Sequence[ProtectedEnvironment],
) -> Iterator[Json]:
    """Yield webhook entries for the cloud accounts of environments in which people need approval.

    Kubelets and controllers never match them.
    """
    holding = [each for each in environments if each.protect_from is not ProtectFrom.AGENTS]
    strict = _list_protected_cloud_accounts(each for each in holding if each.mode is Mode.ENFORCE)
    rows = [
        (
            row,
            frozenset(
                _ResourceOperation(rule.group, kind, verb)
                for rule in row.on
                for kind in rule.resources
                for verb in rule.operations
            ),
        )
        for row in RULES
        if row.cloud
    ]
    for name, accounts in (
        ("people-cloud", strict),
        ("people-cloud-trial", _list_protected_cloud_accounts(holding) - strict),
    ):
        if accounts:
            known, places = (
                RuleFilterInputs(privileged_accounts, (), (), _MAX_LIST_LENGTH_IN_ENTRY, accounts),
                {place for place, _ in accounts},
            )
            meets = " || ".join(
                _render_rule_match_cel(row, asks, rows, known) for row, asks in rows
            )
            uses = build_named_match_condition(
                "a-person-uses-a-cloud-account",
                f"{IS_HUMAN} && {known.render_in_list_cel(places)} && [{_RESOURCE_CEL}].exists(kind, {meets})",
            )
            made = build_webhook_entry(
                cluster_config,
                name,
                _build_resource_rules(rows),
                [uses, *exclude_agents(agent_shards)],
                fail_open=accounts is not strict,
            )
            yield (
                made
                | _build_webhook_client_config(cluster_config)
                | {"namespaceSelector": build_namespace_name_selector(places)}
            )


def _assign_agent_rules_to_webhooks(
    cluster_config: ClusterConfig, environments: Sequence[ProtectedEnvironment]
) -> dict[str, list[tuple[AgentRule, frozenset[_ResourceOperation]]]]:
    """Return the agent rules of each webhook entry, each with the operations that go there.

    One rule can be in several entries, since the entry depends on the kind.
    """
    placeholders = _resolve_placeholders(cluster_config, environments)
    has_cloud_accounts = bool(_list_protected_cloud_accounts(environments))
    rules_by_entry: dict[str, list[tuple[AgentRule, frozenset[_ResourceOperation]]]] = {
        name: [] for name in (_DATA_ENTRY, _ESCALATION_ENTRY, _CREDENTIALS_ENTRY, _PODS_ENTRY)
    }
    for rule in list_rules(cluster_config.deletion_triggers):
        if rule is FINALIZER_RULE or (rule.cloud and not has_cloud_accounts):
            continue
        if rule.only_unrecorded_secrets and not cluster_config.history_omits_secrets:
            continue
        for name, operations in _group_operations_by_entry(rule, placeholders).items():
            rules_by_entry[name].append((rule, frozenset(operations)))
    return rules_by_entry


def _resolve_placeholders(
    cluster_config: ClusterConfig, environments: Sequence[ProtectedEnvironment]
) -> dict[int, list[GroupResource]]:
    """Return the kinds for which each placeholder of agent_rules/table.py stands in this cluster.

    The keys are the placeholders' `id()`, because a ResourceRule that holds a list has no hash.
    """
    protected = [*list_extra_protected_kinds(environments), *DATA_OWNERS]
    if cluster_config.profile is Profile.HARDENED or protects_workloads(environments):
        protected += sorted(RUNNING_KINDS | SHARED_INFRASTRUCTURE_KINDS, key=str)

    # Do not send Node status updates to the webhook, since each kubelet updates its Node's status
    # constantly.
    with_status = [
        row.resource for row in DELETIONS if row.resource not in SHARED_INFRASTRUCTURE_KINDS
    ]
    for environment in environments:
        for kind in environment.resources:
            is_kubernetes_group = "." not in kind.group or kind.group.endswith(".k8s.io")
            if is_kubernetes_group:
                with_status.append(kind)
    statuses = [GroupResource(kind.group, f"{kind.resource}/status") for kind in with_status]

    return {
        id(LABELLED_KINDS): list_kinds_that_get_agent_label(cluster_config, environments),
        id(PROTECTED_KINDS): protected,
        id(STATUSES): statuses,
    }


def _group_operations_by_entry(
    rule: AgentRule, placeholders: Mapping[int, Sequence[GroupResource]]
) -> dict[str, set[_ResourceOperation]]:
    """Return the operations that a rule applies to, by the name of their webhook entry.

    `_CREDENTIALS_ENTRY` selects by namespace, since other clients write its kinds constantly.
    `_ESCALATION_ENTRY` has the built-in kinds that run something or grant permissions, and
    `_DATA_ENTRY` the rest. Together, their match condition would reach the limit of length sooner.
    """
    labelled = placeholders[id(LABELLED_KINDS)]
    escalating = {kind for kind in labelled if kind.group in BUILT_IN_GROUPS} - set(DATA)
    operations_by_entry: dict[str, set[_ResourceOperation]] = {}
    for resource_rule in rule.on:
        is_placeholder = id(resource_rule) in placeholders
        if is_placeholder:
            kinds = placeholders[id(resource_rule)]
        else:
            kinds = [GroupResource(resource_rule.group, name) for name in resource_rule.resources]

        for kind in kinds:
            if rule.only_unrecorded_secrets:
                entry = _DATA_ENTRY  # This rule must see the Secrets of every namespace.
            elif not is_placeholder and kind.resource in _ENTRY_BY_RESOURCE:
                entry = _ENTRY_BY_RESOURCE[kind.resource]
            elif kind in escalating:
                entry = _ESCALATION_ENTRY
            else:
                entry = _DATA_ENTRY
            for verb in resource_rule.operations:
                operation = _ResourceOperation(kind.group, kind.resource, verb)
                operations_by_entry.setdefault(entry, set()).add(operation)
    return operations_by_entry


def _split_rules_for_gardener(
    agent_rules: _RulesWithOperations,
) -> tuple[_RulesWithOperations, _RulesWithOperations]:
    """Split the rules between the webhook and admission policies.

    The webhook gets requests outside kube-system that reviewers may be able to approve. Policies
    handle the rest.
    """
    inside = NAMESPACE.equals(KUBE_SYSTEM)
    asked = [
        (row, asks)
        for row, asks in agent_rules
        if row.account or row.only_unrecorded_secrets or row.lookup
    ]
    return asked, [
        (replace(row, when=inside & row.when) if (row, asks) in asked else row, asks)
        for row, asks in agent_rules
    ]


def _build_webhook_client_config(cluster_config: ClusterConfig) -> Json:
    return {
        "clientConfig": build_client_config(cluster_config, AGENT_RULES_PATH + OUTAGE_HINT_PATH)
    }


def _build_agent_rules_webhook(
    cluster_config: ClusterConfig,
    name: str,
    agent_rules: _RulesWithOperations,
    namespace_selector: Json,
    agent_shard: AgentShard,
    inputs: RuleFilterInputs,
) -> Json:
    """Build an entry with a single match condition.

    The API server evaluates every condition for every requester, but short-circuits within one.
    """
    meets = " || ".join(
        _render_rule_match_cel(row, asks, agent_rules, inputs) for row, asks in agent_rules
    )
    conditions = [
        build_named_match_condition(
            "an-agent-meets-a-rule",
            f"({agent_shard.match_except_controllers_cel}) && [{_RESOURCE_CEL}].exists(kind, {meets})",
        )
    ]
    made = (
        build_webhook_entry(cluster_config, name, (), conditions)
        | _build_webhook_client_config(cluster_config)
        | {
            "namespaceSelector": namespace_selector,
            "rules": build_match_constraints(*_build_resource_rules(agent_rules))["resourceRules"],
        }
    )
    if cluster_config.may_hibernate:
        not_kube_system = build_namespace_name_selector({KUBE_SYSTEM}, "NotIn")["matchExpressions"]
        made["namespaceSelector"] = {
            "matchExpressions": [*namespace_selector.get("matchExpressions", ()), *not_kube_system]
        }
    return made


def _build_fallback_admission_policy(
    cluster_config: ClusterConfig,
    name: str,
    agent_rules: _RulesWithOperations,
    namespace_selector: Json,
    agent_shards: Sequence[AgentShard],
    inputs: RuleFilterInputs,
) -> list[AdmissionObject]:
    """Build the admission policy that enforces these rules without the webhook."""
    checks = [
        build_validation(
            f"!variables.agent || ![{_RESOURCE_CEL}].exists(kind, {_render_rule_match_cel(row, asks, agent_rules, inputs)})",
            row.denial_message,
        )
        for row, asks in agent_rules
    ]
    constraints = build_match_constraints(*_build_resource_rules(agent_rules))
    constraints["namespaceSelector"] = namespace_selector
    spec = build_agent_policy_spec(agent_shards, constraints, checks)
    return build_validating_policy(cluster_config, f"countersign-{name}", spec)


def _build_resource_rules(agent_rules: _RulesWithOperations) -> list[ResourceRule]:
    operations: dict[tuple[str, str], list[str]] = {}
    for ask in sorted({ask for _, asks in agent_rules for ask in asks}):
        operations.setdefault((ask.group, ask.resource), []).append(ask.operation)
    resources: dict[tuple[str, tuple[str, ...]], list[str]] = {}
    for (group, resource), verbs in operations.items():
        resources.setdefault((group, tuple(verbs)), []).append(resource)
    return [ResourceRule(group, names, verbs) for (group, verbs), names in resources.items()]


def _render_rule_match_cel(
    agent_rule: AgentRule,
    operations: frozenset[_ResourceOperation],
    webhook_rules: _RulesWithOperations,
    inputs: RuleFilterInputs,
) -> str:
    """Return CEL that checks whether a request matches this agent rule.

    It assumes that the entry's resource rules have selected the request.
    """
    others = {ask for _, each in webhook_rules for ask in each} - operations
    # Group the kinds that have the same operations. `[:2]` is the API group and the resource.
    by_operations: dict[tuple[str, ...], set[_ResourceOperation]] = {}
    for ask in sorted(operations):
        by_operations.setdefault(
            tuple(sorted(each.operation for each in operations if each[:2] == ask[:2])), set()
        ).add(ask)
    kinds = [_render_operation_match_cel(each, others) for each in by_operations.values()]
    conditions = [kinds[0] if len(kinds) == 1 else f"({' || '.join(kinds)})"]
    if agent_rule.when is not ALWAYS:
        conditions.append(agent_rule.when.cel)
    if agent_rule.narrow:
        conditions.append(f"({agent_rule.narrow(inputs)})")
    return " && ".join(conditions)


def _render_operation_match_cel(
    operations: set[_ResourceOperation], other_operations: set[_ResourceOperation]
) -> str:
    """Return CEL that distinguishes `operations` from `other_operations`.

    It compares only the fields in which they differ.
    """
    tests = []
    # `place` is the index of the field in a `_ResourceOperation`.
    for place, field in ((2, "request.operation"), (1, "kind"), (0, "request.resource.group")):
        values = {ask[place] for ask in operations}
        alike = {ask for ask in other_operations if ask[place] in values}
        if alike != other_operations:
            tests.append(f"{field} in {quote_string_list(sorted(values))}")
        other_operations = alike
    # Each field matches, but not their combination: MariaDB and CloudNativePG both have `databases`.
    if other_operations:
        excluded = quote_string_list(
            sorted({f"{ask.group}/{ask.resource}" for ask in other_operations})
        )
        tests.append(f'!(request.resource.group + "/" + kind in {excluded})')
    return " && ".join(tests) or ALWAYS.cel
