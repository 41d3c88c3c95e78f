"""Names, for `protect` and `doctor`, the agents that could bypass `agentWrites`.

That field restricts only an agent's own requests. So an agent bypasses it if, without access to the
namespace, it can make another identity write there. The operator reports the direct bypasses, such
as impersonation, because it also asks the authorizers other than RBAC. The rest is read from RBAC.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from countersign.api.names import GROUP, RBAC
from countersign.api.views import AgentView, read_agent
from countersign.cli.cluster.access import RbacObjects, build_snapshot, list_agent_grants
from countersign.cli.commands.doctor.setup import MAX_NAMES_LISTED, Finding, FindingState
from countersign.decision.identify import Agent
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import JsonObject
from countersign.kube.words import format_truncated_list
from countersign.rbac.assess import build_service_account_user, find_granted_scopes
from countersign.rbac.bypasses import (
    AUTHENTICATION,
    BYPASSES,
    CERTIFICATES,
    WRITE_VERBS,
    RbacPermission,
)
from countersign.rbac.evaluate import ANY, Grant, PolicyRule
from countersign.rbac.objects import parse_binding, parse_role
from countersign.rbac.privileged_accounts import (
    BUILT_IN_ACCOUNTS,
    TAKEOVER_PERMISSIONS,
    find_privileged_accounts_for_environments,
    list_agent_service_accounts,
    list_bound_service_accounts,
)
from countersign.rbac.suspension_gaps import allows_writes

_CLUSTER_RBAC: Final = RbacPermission(RBAC, ("clusterrolebindings", "clusterroles"), WRITE_VERBS)
_INDIRECT_BYPASSES: Final = frozenset(bypass.name for bypass in BYPASSES if not bypass.direct)
# Common writes that need no access. RBAC does not say which kinds are namespaced, so others count.
_EXEMPT_GROUPS: Final = frozenset({AUTHENTICATION, "authorization.k8s.io", CERTIFICATES, GROUP})
_EXEMPT_RESOURCES: Final = frozenset(
    {"events", "nodes", "nodes/status"}
    | {"tokencredentialrequests", "whoamirequests"}  # Pinniped's login, whose API groups can vary
)


def check_write_access(
    environments: Sequence[JsonObject],
    identities: Sequence[JsonObject] | None,
    namespaces: Sequence[JsonObject] | None,
    rbac: RbacObjects | None,
) -> Iterator[Finding]:
    """Checks the environments whose `agentWrites` has an effect. None stands for a denied list."""
    snapshot = build_snapshot(identities or (), (), environments, namespaces or ())
    checked = [each for each in snapshot.environments.values() if each.requires_write_access]
    if not checked:
        return
    covered = {
        name
        for name, namespace in snapshot.namespaces.items()
        if any(each.covers_namespace(name, namespace.labels) for each in checked)
    }
    yield from _warn_of_agents_inside(snapshot, covered)
    names = format_truncated_list([each.meta.name for each in checked], MAX_NAMES_LISTED)
    if identities is None or namespaces is None or rbac is None:
        message = f"Could not check whether agents can bypass agentWrites in environment {names}: you may not list all agents, namespaces, roles and bindings."
        remedy = "ask a cluster administrator to run `kubectl countersign doctor`"
        yield Finding(FindingState.FAILED, message, remedy, bypass=True)
        return
    writers = _find_outside_writers(snapshot, rbac, covered)
    parsed = rbac.parse()
    # Without its token an agent is not recognised, so no agent rule stops it in any namespace.
    anonymous = parsed.list_grants(["system:anonymous"], ["system:unauthenticated"])
    bindings = {str(each.binding) for each in anonymous if _allows_namespaced_writes([each.rule])}
    gaps = [
        f"Any agent: Anonymous users may write. Granted by {each}." for each in sorted(bindings)
    ]
    for agent in map(read_agent, identities):
        grants = list_agent_grants(snapshot.identities[agent.name], parsed)
        if gap := next(_describe_gaps(agent, grants, writers), ""):
            gaps.append(f"{agent.name}: {gap}")
    if gaps:
        message = f"These agents may be able to bypass agentWrites in environment {names}, and write there without approval:"
        remedy = "remove the permissions named above, unless people need them to log in or out. Give each agent its own ServiceAccount, with permissions only where it works: kubectl countersign add agent NAME -n NAMESPACE"
        yield Finding(FindingState.FAILED, message, remedy, tuple(gaps), bypass=True)
    else:
        message = f"The agents' permissions show no bypass of agentWrites in environment {names}."
        yield Finding(FindingState.OK, message)


def _describe_gaps(
    agent: AgentView, grants: Sequence[Grant], writers: Mapping[str, str]
) -> Iterator[str]:
    """Yields the agent's bypasses, the most severe first, and then what could not be checked."""
    for bypass in agent.bypasses:
        if bypass.name not in _INDIRECT_BYPASSES:
            yield bypass.description
    for scope, request in find_granted_scopes(_CLUSTER_RBAC, grants):
        yield f"It may {request.verb} {request.resource}, and so pass its permissions to another ServiceAccount. Granted by {scope.binding}."
    for permission in TAKEOVER_PERMISSIONS:
        for scope, request in find_granted_scopes(permission, grants):
            for home, writer in writers.items():
                if scope.namespace in ("", home):
                    yield f"It may {request.verb} {request.resource} in {home}, and so act as {writer}."
    held = agent.conditions.current.get("Held")
    if held is None:
        yield "Could not check it, because the operator has not yet. Try again in a few seconds."
    elif held.status != "True":
        yield f"Could not check it. {held.message}"


def _find_outside_writers(
    snapshot: Snapshot, rbac: RbacObjects, covered: set[str]
) -> dict[str, str]:
    """Describes, by its namespace, a ServiceAccount that may write in another, covered namespace.

    It leaves out agents, and the privileged accounts that agents cannot use.
    """
    roles = dict(map(parse_role, rbac.roles))
    bindings = list(map(parse_binding, rbac.bindings))
    privileged = find_privileged_accounts_for_environments(
        roles, bindings, snapshot.identities.values(), snapshot.environments.values()
    )
    unusable = BUILT_IN_ACCOUNTS.union(
        reason.account for reason in privileged.reasons if reason.applies_beyond_own_namespace
    )
    writers = {}
    for binding in bindings:
        targets = covered & {binding.namespace} if binding.namespace else covered
        if not targets or not _allows_namespaced_writes(roles.get(binding.role, ())):
            continue
        for namespace, name in sorted(set(list_bound_service_accounts(binding)) - unusable):
            for home in snapshot.namespaces if namespace == ANY else [namespace]:
                who = snapshot.identify(build_service_account_user(home, name))
                if (others := targets - {home}) and not isinstance(who, Agent):
                    writers[home] = f"{home}/{name}, which may write in {min(others)} by {binding}"
    return writers


def _allows_namespaced_writes(rules: Iterable[PolicyRule]) -> bool:
    return any(
        allows_writes(rule) and rule.groups - _EXEMPT_GROUPS and rule.resources - _EXEMPT_RESOURCES
        for rule in rules
    )


def _warn_of_agents_inside(snapshot: Snapshot, covered: set[str]) -> Iterator[Finding]:
    inside = []
    for name, identity in snapshot.identities.items():
        homes = {home for home, _ in list_agent_service_accounts([identity])}
        inside += [f"{name} in {home}" for home in sorted(homes & covered)]
    if inside:
        yield Finding(
            FindingState.CHECK,
            "These agents have their ServiceAccount in a namespace with agentWrites. Without access, even their Leases are denied there, so leader election fails:",
            "run them in another namespace",
            tuple(inside),
        )
