"""Checks for `doctor` that the agents of `add agent -n` may watch their own namespaces."""

import shlex
from collections.abc import Iterator, Sequence

from countersign.api.views import AgentView
from countersign.cli.access import RbacObjects
from countersign.cli.agent_setup import AGENTS_NAMESPACE
from countersign.cli.commands.doctor_setup import Finding, FindingState
from countersign.kube.document import get_name, get_namespace
from countersign.rbac.assess import build_service_account_user
from countersign.rbac.evaluate import Rbac, find_permission_scopes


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
