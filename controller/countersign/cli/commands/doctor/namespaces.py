"""Checks for `doctor` the namespaces in which agents work."""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from countersign.agent_rules.pod_security import enforces_pod_security
from countersign.api.names import DEFAULT_ENVIRONMENT, MANUAL
from countersign.api.v1alpha1 import parse_agent_identity, parse_environment, parse_namespace
from countersign.api.views import AgentView, read_agent, read_environment
from countersign.cli.cluster.access import RbacObjects, list_agent_grants
from countersign.cli.commands.doctor.setup import (
    AUDIT_REMEDY,
    MAX_NAMES_LISTED,
    ClusterObjects,
    Finding,
    FindingState,
)
from countersign.cli.registering.agent_setup import AGENTS_NAMESPACE
from countersign.kube.document import get_name, get_string_map
from countersign.kube.words import format_truncated_list
from countersign.rbac.evaluate import Grant, find_permission_scopes

_LEVEL_LABEL: Final = "pod-security.kubernetes.io/enforce"


def check_audit_mode(objects: ClusterObjects) -> Iterator[Finding]:
    """Warns of environments in Audit mode, unless `default` excludes all their namespaces.

    Such an environment is no trial. It keeps `undo` working where agents need no approval.
    """
    environments = {get_name(each): parse_environment(each) for each in objects.environments}
    default = environments.get(DEFAULT_ENVIRONMENT)
    excluded = set(default.exclude if default else ())
    namespaces = list(map(parse_namespace, objects.namespaces))
    for view in map(read_environment, objects.environments):
        if not view.is_audit:
            continue
        covers = environments[view.name].covers_namespace
        covered = {each.meta.name for each in namespaces if covers(each.meta.name, each.labels)}
        message = f"environment {view.name}: It is in Audit mode, so changes that would require approval are recorded and allowed."
        if covered and covered <= excluded and not view.is_from_chart:
            yield Finding(FindingState.OK, message)
        else:
            yield Finding(FindingState.CHECK, message, AUDIT_REMEDY)


def check_pod_security(objects: ClusterObjects, rbac: RbacObjects | None) -> Iterator[Finding]:
    """Warns once of the namespaces in which an agent may create pods, and no label limits them.

    It does not count as a bypass, because the cluster may have a default level, which we cannot
    read. For the same reason, the remedy is no command.
    """
    if rbac is None:
        return
    parsed = rbac.parse()
    granted_in: set[str] = set()
    for identity in map(parse_agent_identity, objects.identities):
        scopes = find_permission_scopes(list_agent_grants(identity, parsed), "create", "", "pods")
        granted_in.update(scope.namespace for scope in scopes if not scope.names)
    exposed = set()
    for namespace in objects.namespaces:
        if not enforces_pod_security(get_string_map(namespace, "metadata", "labels")):
            exposed.add(get_name(namespace))
    if "" not in granted_in:  # "" stands for all namespaces
        exposed &= granted_in
    exposed.discard(objects.own_namespace)  # A policy denies agents' writes there.
    if exposed:
        yield Finding(
            FindingState.CHECK,
            f"Agents may create pods in namespaces whose Pod Security label enforces neither baseline nor restricted: {format_truncated_list(sorted(exposed), MAX_NAMES_LISTED)}. Without Pod Security, an agent can start a pod with access to the node through a ServiceAccount that may create pods.",
            f"first check whether the cluster has a default level, because a label below it would weaken it. Then set the label {_LEVEL_LABEL} to baseline or restricted. Where pods need host access, as in kube-system, remove the agents' permissions instead",
        )


def check_agents_list_their_namespaces(
    objects: ClusterObjects, rbac: RbacObjects | None
) -> Iterator[Finding]:
    """Warns of agents that may delete a namespace, but not list it.

    Up to 1.34, kubectl needs that verb to see the deletion finish. Without `watch`, it only prints
    errors. Later versions need one of the two.
    """
    if rbac is None:
        return
    parsed = rbac.parse()
    existing = set(map(get_name, objects.namespaces))
    lines = []
    for document in objects.identities:
        grants = list_agent_grants(parse_agent_identity(document), parsed)
        # A RoleBinding cannot allow the list, which is a cluster-wide request.
        cluster_wide = [grant for grant in grants if not grant.namespace]
        unlisted = _find_namespaces(grants, "delete", existing)
        unlisted -= _find_namespaces(cluster_wide, "list", existing)
        if unlisted:
            lines.append(_describe_missing_list(read_agent(document), grants, sorted(unlisted)))
    if lines:
        yield Finding(
            FindingState.CHECK,
            "Some agents may delete a namespace but not list it, so their approved `kubectl delete namespace` never returns, at least with kubectl 1.34:",
            f"if a line above is a command, run it. Otherwise, give that agent a ClusterRole to list and watch these namespaces: {MANUAL}agents/shared-agents.md#kubernetes-mcp-server",
            tuple(lines),
        )


def _find_namespaces(grants: Iterable[Grant], verb: str, existing: set[str]) -> set[str]:
    """Those of the `existing` Namespace objects for which the grants allow the verb."""
    found: set[str] = set()
    for scope in find_permission_scopes(grants, verb, "", "namespaces"):
        reached = existing & {scope.namespace} if scope.namespace else existing
        found |= reached & scope.names if scope.names else reached
    return found


def _describe_missing_list(
    agent: AgentView, grants: Iterable[Grant], namespaces: Sequence[str]
) -> str:
    """Returns the command that adds the permission, or else names the agent and the namespaces.

    `add agent -n` also binds the agent's role, so it is the remedy only where it has done that.
    """
    accounts = {(account.namespace, account.name) for account in agent.service_accounts}
    added = {grant.namespace for grant in grants if grant.binding.name == f"agent-{agent.name}"}
    if (AGENTS_NAMESPACE, agent.name) not in accounts or not added.issuperset(namespaces):
        return f"agent {agent.name} in {format_truncated_list(namespaces, MAX_NAMES_LISTED)}"
    flags = [f"-n {namespace}" for namespace in namespaces]
    # Without --sponsor, whoever runs the command would become a sponsor.
    flags += [f"--sponsor {shlex.quote(sponsor)}" for sponsor in agent.sponsors[:1]]
    return f"kubectl countersign add agent {agent.name} {' '.join(flags)}"
