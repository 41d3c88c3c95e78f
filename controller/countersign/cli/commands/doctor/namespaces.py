"""Checks for `doctor` the namespaces in which agents work."""

import shlex
from collections.abc import Iterator, Sequence
from typing import Final

from countersign.api.v1alpha1 import parse_agent_identity
from countersign.api.views import AgentView
from countersign.cli.cluster.access import RbacObjects, list_agent_grants
from countersign.cli.commands.doctor.setup import (
    MAX_NAMES_LISTED,
    ClusterObjects,
    Finding,
    FindingState,
)
from countersign.cli.registering.agent_setup import AGENTS_NAMESPACE
from countersign.kube.document import get_name, get_namespace, get_string
from countersign.kube.words import format_truncated_list
from countersign.rbac.assess import build_service_account_user
from countersign.rbac.evaluate import Rbac, find_permission_scopes

_LEVEL_LABEL: Final = "pod-security.kubernetes.io/enforce"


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
        level = get_string(namespace, "metadata", "labels", _LEVEL_LABEL)
        if level not in ("baseline", "restricted"):
            exposed.add(get_name(namespace))
    if "" not in granted_in:  # "" stands for all namespaces
        exposed &= granted_in
    exposed.discard(objects.own_namespace)  # A policy denies agents' writes there.
    if exposed:
        yield Finding(
            FindingState.CHECK,
            f"Agents may create pods in namespaces whose Pod Security label enforces neither baseline nor restricted: {format_truncated_list(sorted(exposed), MAX_NAMES_LISTED)}. Without Pod Security, an agent can let another ServiceAccount start a pod with access to the node.",
            f"first check whether the cluster has a default level, because a label below it would weaken it. Then set the label {_LEVEL_LABEL} to baseline or restricted. Where pods need host access, as in kube-system, remove the agents' permissions instead",
        )


def check_agents_watch_their_namespaces(
    agents: Sequence[AgentView], objects: RbacObjects | None
) -> Iterator[Finding]:
    """Warns of agents that may not watch a namespace in which `add agent -n` has bound them.

    Such an agent has its RoleBinding `agent-NAME`, but no ClusterRole to watch that namespace. It
    was registered with an earlier release, whose `add agent` did not create that ClusterRole.
    """
    if objects is None:
        return
    cluster_bindings = [each for each in objects.bindings if not get_namespace(each)]
    rbac = RbacObjects(objects.roles, cluster_bindings).parse()
    namespaces_by_binding: dict[str, list[str]] = {}
    for binding in filter(get_namespace, objects.bindings):
        namespaces_by_binding.setdefault(get_name(binding), []).append(get_namespace(binding))
    commands = []
    for agent in filter(_has_generated_account, agents):
        namespaces = namespaces_by_binding.get(f"agent-{agent.name}", [])
        if flags := [f"-n {each}" for each in namespaces if not _may_watch(rbac, agent, each)]:
            # Without --sponsor, whoever runs the command would become a sponsor.
            flags += [f"--sponsor {shlex.quote(each)}" for each in agent.sponsors[:1]]
            commands.append(f"kubectl countersign add agent {agent.name} {' '.join(flags)}")
    if commands:
        yield Finding(
            FindingState.CHECK,
            "Some agents may not watch their own namespace, so their approved `kubectl delete namespace` never returns. These commands add the permission:",
            "run the commands above",
            tuple(commands),
        )


def _has_generated_account(agent: AgentView) -> bool:
    accounts = {(each.namespace, each.name) for each in agent.service_accounts}
    return (AGENTS_NAMESPACE, agent.name) in accounts


def _may_watch(rbac: Rbac, agent: AgentView, namespace: str) -> bool:
    user = build_service_account_user(AGENTS_NAMESPACE, agent.name)
    grants = rbac.list_grants([user.username], user.groups)
    scopes = find_permission_scopes(grants, "watch", "", "namespaces")
    return any(not scope.names or namespace in scope.names for scope in scopes)
