"""Holds the `doctor` checks for Argo CD and Flux, which it recognises by their ServiceAccounts."""

from collections.abc import Iterator, Sequence

from countersign.api.deployers import identify_gitops_tool
from countersign.api.names import MANUAL
from countersign.api.views import AgentView
from countersign.cli.commands.doctor.setup import MAX_NAMES_LISTED, Finding, FindingState
from countersign.kube.document import JsonObject, get_name, get_namespace
from countersign.kube.words import format_truncated_list


def warn_of_privileged_gitops_accounts(descriptions: Sequence[str]) -> Iterator[Finding]:
    if descriptions:
        yield Finding(
            FindingState.CHECK,
            "These privileged ServiceAccounts belong to a GitOps tool. What an agent does through that tool's API or through Git does not count as the agent's:",
            "do not register them as agents, because some of people's syncs and changes would then be denied. "
            f"Give agents no token that may delete or sync, or set protectFrom: Everyone: {MANUAL}installation/flux-or-argo-cd.md#agents-with-an-argo-cd-token",
            tuple(descriptions),
        )


def check_agents_access_to_gitops_secrets(
    agents: Sequence[AgentView], service_accounts: Sequence[JsonObject]
) -> Iterator[Finding]:
    """Warns of agents that may access the Secrets in a GitOps tool's namespace.

    Those Secrets hold the tool's credentials, and say where it deploys.
    """
    homes = {
        (get_namespace(each), tool)
        for each in service_accounts
        if (tool := identify_gitops_tool(get_name(each)))
    }
    for namespace, tool in sorted(homes):
        names = [each.name for each in agents if _may_access_secrets(each, namespace)]
        if names:
            yield Finding(
                FindingState.CHECK,
                f"agent {format_truncated_list(names, MAX_NAMES_LISTED)} may access the Secrets of {tool} in the namespace {namespace}. "
                f"With them, an agent can make {tool} delete data without approval.",
                f"remove its permissions on Secrets in {namespace}: {MANUAL}reference/gitops-rules.md#what-is-not-checked",
                bypass=True,
            )


def _may_access_secrets(agent: AgentView, namespace: str) -> bool:
    return any(
        each.name == "CanReadSecrets" and (each.is_cluster_wide or namespace in each.namespaces)
        for each in agent.bypasses
    )
