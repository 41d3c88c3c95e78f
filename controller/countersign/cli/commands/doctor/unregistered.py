"""The `doctor` check for agents that have permissions, but no AgentIdentity."""

from collections.abc import Iterator

from countersign.api.names import MANUAL
from countersign.api.types import Cluster
from countersign.api.v1alpha1 import parse_agent_identity, parse_environment, parse_namespace
from countersign.cli.cluster.access import RbacObjects
from countersign.cli.commands.doctor.setup import (
    MAX_NAMES_LISTED,
    ClusterObjects,
    Finding,
    FindingState,
)
from countersign.decision.identify import Agent
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import get_name, get_namespace
from countersign.kube.words import format_truncated_list
from countersign.rbac.assess import build_service_account_user
from countersign.rbac.objects import parse_binding, parse_role
from countersign.rbac.privileged_accounts import (
    NamespacedName,
    find_privileged_accounts_for_environments,
)


def check_unregistered_agents(
    objects: ClusterObjects, rbac: RbacObjects | None
) -> Iterator[Finding]:
    """Fails if RBAC lets an unregistered agent delete something protected."""
    snapshot = Snapshot(
        Cluster(name="", uid=""),
        identities={get_name(each): parse_agent_identity(each) for each in objects.identities},
        environments={get_name(each): parse_environment(each) for each in objects.environments},
        namespaces={get_name(each): parse_namespace(each) for each in objects.namespaces},
        own_namespace=objects.own_namespace,
    )
    accounts = [(get_namespace(each), get_name(each)) for each in objects.service_accounts]
    unregistered = [each for each in accounts if _is_unregistered_agent(each, snapshot)]
    if not unregistered:
        return
    if rbac is None:
        yield Finding(
            FindingState.CHECK,
            "You may not list roles and bindings, so the unregistered ServiceAccounts in namespaces of agents were not checked.",
            "run doctor as a cluster administrator",
        )
        return
    privileged = find_privileged_accounts_for_environments(
        dict(map(parse_role, rbac.roles)),
        map(parse_binding, rbac.bindings),
        snapshot.identities.values(),
        snapshot.environments.values(),
    )
    if names := ["/".join(each) for each in unregistered if privileged.is_privileged(*each)]:
        yield Finding(
            FindingState.FAILED,
            f"These ServiceAccounts are in a namespace of agents and have permission to delete protected objects, but are not registered, so nobody can approve their requests: {format_truncated_list(names, MAX_NAMES_LISTED)}.",
            f"register each with `kubectl countersign add agent NAME --account {names[0]}`, or remove its role bindings: {MANUAL}agents/register-and-run.md#register-agents-that-run-in-the-cluster",
        )


def _is_unregistered_agent(account: NamespacedName, snapshot: Snapshot) -> bool:
    who = snapshot.identify(build_service_account_user(*account))
    return isinstance(who, Agent) and not who.is_registered
