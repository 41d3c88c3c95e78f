"""Evaluates an agent's writes to RBAC roles and bindings.

RBAC lets agents pass on their permissions, and whoever receives them would not need approval.
"""

from collections.abc import Collection, Iterable
from typing import Final

from countersign.agent_rules.accounts import ASK_SPONSOR_TO_APPLY
from countersign.agent_rules.pod_security import enforces_pod_security
from countersign.agent_rules.rule import Finding, RuleContext, RuleFilterInputs
from countersign.api.names import LABEL_AGENT, RBAC
from countersign.api.types import Target
from countersign.decision.identify import Agent, get_service_account_namespace
from countersign.decision.request import Request, UserInfo
from countersign.kube.cel import cel
from countersign.kube.document import get_alteration, get_list, get_string
from countersign.kube.terms import IS_NEW, NEW, OLD, CelTerm, has_field_changed
from countersign.rbac.assess import build_service_account_groups
from countersign.rbac.bypasses import RbacPermission
from countersign.rbac.evaluate import PolicyRule, RoleRef
from countersign.rbac.objects import BINDINGS, parse_binding, parse_role
from countersign.rbac.privileged_accounts import (
    CHANGING_VERBS,
    POD_STARTING_PERMISSIONS,
    TAKEOVER_PERMISSIONS,
    can_start_pods,
    can_write,
    find_most_severe_permission_of_role,
    list_privileged_permissions,
)

_PRIVILEGED_ROLES_TEXT: Final = "roles that grant permissions which agents may not have, directly or indirectly. Do not remove permissions to get past this, because a workload may need them."
ROLE_DENIAL: Final = f"Agents may not write {_PRIVILEGED_ROLES_TEXT} If you are installing an operator, test the rest with --dry-run=server first, so that it is not left half installed. {ASK_SPONSOR_TO_APPLY}"
BINDING_DENIAL: Final = f"Agents may not bind {_PRIVILEGED_ROLES_TEXT} {ASK_SPONSOR_TO_APPLY}"
_ASK_SPONSOR_TO_GRANT: Final = "Do not remove permissions to get past this, because a workload may need them. Ask the person you work for."
POD_GRANT_DENIAL: Final = f"Agents may grant starting pods only in a namespace whose label enforces the Pod Security level baseline or restricted, since such a pod could otherwise access its node. {_ASK_SPONSOR_TO_GRANT}"
CLUSTER_GRANT_DENIAL: Final = f"Agents may not grant writes with a ClusterRole or ClusterRoleBinding, since those reach all namespaces, including the history's. {_ASK_SPONSOR_TO_GRANT}"
_LABELS, _OLD_LABELS = (tree.get_field("metadata.labels", {}) for tree in (NEW, OLD))


def _is_aggregation_label_change(key: CelTerm) -> CelTerm:
    """Whether this label change could make another ClusterRole aggregate this one.

    Labels that change with each chart upgrade are ignored, since no role aggregates by them.
    """
    is_same = key.is_in(_OLD_LABELS) & _LABELS.get_map_value(key).equals(
        _OLD_LABELS.get_map_value(key)
    )
    return ~key.starts_with("helm.sh/", "app.kubernetes.io/", LABEL_AGENT) & ~is_same


CHANGES_GRANTS: Final = ~NEW.get_field("rules", None).equals(None) & (
    IS_NEW | has_field_changed("rules") | _LABELS.exists("key", _is_aggregation_label_change)
)
AGGREGATES: Final = (
    NEW.has_field("aggregationRule") & (IS_NEW | has_field_changed("aggregationRule"))
) | _LABELS.exists(
    "key", lambda key: key.starts_with(f"{RBAC}/aggregate-to-") & (IS_NEW | ~key.is_in(_OLD_LABELS))
)
GAINS_SUBJECT: Final = NEW.get_field("subjects", []).exists(
    "one", lambda one: IS_NEW | ~one.is_in(OLD.get_field("subjects", []))
)
_RULE_WRITES_CEL: Final = cel(t"rule.?verbs.orValue([]).exists(verb, verb in {CHANGING_VERBS})")


def evaluate_role(context: RuleContext) -> Finding:
    _, rules = parse_role(context.request.object or {})
    impersonates = any(verb.startswith("impersonate") for rule in rules for verb in rule.verbs)
    permissions = (
        *_list_dangerous_permissions(context),
        *(TAKEOVER_PERMISSIONS if _grant_covers_privileged_account(context) else ()),
    )
    return (
        ROLE_DENIAL
        if impersonates or find_most_severe_permission_of_role(rules, permissions)
        else None
    )


def evaluate_role_binding(context: RuleContext) -> Finding:
    """Deny a binding that makes its new subjects privileged, unless all are registered agents."""
    request = context.request
    if get_alteration(request.object):  # Its role and its subjects are not known.
        return BINDING_DENIAL
    gives = find_most_severe_permission_of_role(
        parse_role(context.related_object or {})[1],
        (*_list_dangerous_permissions(context), *TAKEOVER_PERMISSIONS),
    )
    if gives is None or not (gives.in_any_namespace or _grant_covers_privileged_account(context)):
        return None
    return None if _adds_only_registered_agents(context) else BINDING_DENIAL


def evaluate_pod_grant(context: RuleContext) -> Finding:
    namespace = context.snapshot.namespaces.get(context.request.namespace)
    if namespace and enforces_pod_security(namespace.labels):
        return None
    return POD_GRANT_DENIAL if can_start_pods(_list_granted_rules(context)) else None


def evaluate_cluster_grant(context: RuleContext) -> Finding:
    """A ClusterRole counts without a binding, since it may be bound before it gets its rules."""
    return CLUSTER_GRANT_DENIAL if can_write(_list_granted_rules(context)) else None


def _list_granted_rules(context: RuleContext) -> tuple[PolicyRule, ...]:
    """The rules that a written role or binding may give to somebody who is not an agent."""
    role = context.request.object
    if context.request.resource in BINDINGS:
        role = None if _adds_only_registered_agents(context) else context.related_object
    _, rules = parse_role(role or {})
    return rules


def _adds_only_registered_agents(context: RuleContext) -> bool:
    """Whether all new subjects of the binding are agents, to whom the same rules apply."""
    request = context.request
    newcomers = [
        each
        for each in get_list(request.object, "subjects")
        if each not in get_list(request.old_object, "subjects")
    ]
    bound = parse_binding({"metadata": {"namespace": request.namespace}, "subjects": newcomers})
    users = [
        UserInfo(
            name,
            groups=build_service_account_groups(home)
            if (home := get_service_account_namespace(name))
            else frozenset(),
        )
        for name in bound.users
    ]
    users += [UserInfo("", groups=frozenset({group})) for group in bound.groups]
    recipients = map(context.snapshot.identify, users)
    return all(isinstance(each, Agent) and each.is_registered for each in recipients)


def get_referenced_role(request: Request) -> Target | None:
    if request.resource not in BINDINGS:
        return None
    name = get_string(request.object, "roleRef", "name")
    if get_string(request.object, "roleRef", "kind") == "Role":
        return Target(RBAC, "v1", "roles", name, request.namespace)
    return Target(RBAC, "v1", "clusterroles", name)


def _list_dangerous_permissions(context: RuleContext) -> tuple[RbacPermission, ...]:
    return list_privileged_permissions(
        kind
        for environment in context.snapshot.environments.values()
        for kind in environment.resources
    )


def _grant_covers_privileged_account(context: RuleContext) -> bool:
    """Whether the grant is cluster-wide, or in a namespace with a privileged ServiceAccount."""
    return not context.request.namespace or not context.privileged_accounts.namespaces.isdisjoint(
        {context.request.namespace, "*"}
    )


def render_privileged_role_cel(inputs: RuleFilterInputs) -> str:
    """Return CEL that checks whether the role may grant dangerous permissions."""
    permissions = list_privileged_permissions(inputs.listed_kinds)
    return cel(t"""
        object.rules.exists(rule,
          rule.?verbs.orValue([]).exists(verb, verb.startsWith("impersonate"))
          || {_render_grants_any_permission_cel(permissions):cel}
          || {_render_privileged_namespace_cel(inputs):cel} && {_render_grants_any_permission_cel(TAKEOVER_PERMISSIONS):cel})
    """)


def render_privileged_binding_cel(inputs: RuleFilterInputs) -> str:
    """Return CEL that checks whether the binding's role may grant dangerous permissions."""
    name = "object.roleRef.name"
    privileged = inputs.privileged_accounts
    other_roles = privileged.cluster_wide_roles - privileged.any_namespace_roles
    return cel(t"""
        object.roleRef.kind == "ClusterRole"
        ? {inputs.render_in_list_cel(privileged.any_namespace_roles, name):cel}
          || {_render_privileged_namespace_cel(inputs):cel} && {inputs.render_in_list_cel(other_roles, name):cel}
        : {inputs.render_namespaced_name_match_cel(privileged.roles, name):cel}
    """)


def render_pod_grant_cel(inputs: RuleFilterInputs) -> str:
    """Return CEL that checks whether the role or binding may grant starting pods."""
    starts_pods = _render_grants_any_permission_cel(POD_STARTING_PERMISSIONS)
    roles = inputs.privileged_accounts.pod_starting_roles
    return _render_grant_cel(inputs, f"{_RULE_WRITES_CEL} && {starts_pods}", roles)


def render_cluster_grant_cel(inputs: RuleFilterInputs) -> str:
    """Return CEL that checks whether the role or binding may grant a write."""
    roles = inputs.privileged_accounts.writing_cluster_roles
    return _render_grant_cel(inputs, _RULE_WRITES_CEL, roles)


def _render_grant_cel(inputs: RuleFilterInputs, rule_cel: str, roles: Collection[RoleRef]) -> str:
    """Return CEL that matches a role with such a `rule`, and a binding of one of `roles`."""
    name = "object.roleRef.name"
    cluster_roles = {role.name for role in roles if not role.namespace}
    namespaced_roles = {(role.namespace, role.name) for role in roles if role.namespace}
    binds_cluster_role = inputs.render_in_list_cel(cluster_roles, name)
    binds_role = inputs.render_namespaced_name_match_cel(namespaced_roles, name)
    return cel(t"""
        has(object.roleRef)
        ? (object.roleRef.kind == "ClusterRole" ? {binds_cluster_role:cel} : {binds_role:cel})
        : object.rules.exists(rule, {rule_cel:cel})
    """)


def _render_privileged_namespace_cel(inputs: RuleFilterInputs) -> str:
    return inputs.render_in_list_cel({"", *inputs.privileged_accounts.namespaces})


def _render_grants_any_permission_cel(permissions: Iterable[RbacPermission]) -> str:
    """Return CEL that checks whether the RBAC `rule` grants any of the permissions.

    They are encoded in one string, since the API server compiles one long literal much faster than
    many short ones. Its rows have the form `GROUP RESOURCES VERBS`, as in
    `apps daemonsets,deployments patch,update;batch cronjobs delete`.
    """
    verbs_by_resource: dict[tuple[str, str], set[str]] = {}
    for right in permissions:
        # RBAC also accepts `*/SUBRESOURCE` (pkg/apis/rbac/v1/evaluation_helpers.go).
        parts = [f"*/{each.partition('/')[2]}" for each in right.resources if "/" in each]
        for resource in (*right.resources, *parts):
            verbs_by_resource.setdefault((right.group, resource), set()).update(right.verbs)
    # Each row of the table counts towards CEL's cost limit, so resources share rows.
    gathered: dict[tuple[str, tuple[str, ...]], set[str]] = {}
    for (group, resource), granted in verbs_by_resource.items():
        gathered.setdefault((group, tuple(sorted(granted))), set()).add(resource)
    table = ";".join(
        f"{group} {','.join(sorted(kinds))} {','.join(verbs)}"
        for (group, verbs), kinds in gathered.items()
    )
    return cel(t"""
        {table}.split(";").exists(right,
          rule.?apiGroups.orValue([]).exists(one, one == "*" || one in right.split(" ")[0].split(","))
          && rule.?resources.orValue([]).exists(one, one == "*" || one in right.split(" ")[1].split(","))
          && rule.?verbs.orValue([]).exists(one, one == "*" || one in right.split(" ")[2].split(",")))
    """)
