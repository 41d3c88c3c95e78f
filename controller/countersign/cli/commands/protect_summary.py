"""Tells the user of `protect` which settings now apply to the namespaces.

A namespace can be in several environments, and the strictest value of each setting applies. So the
result can differ from what the command's options say.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from countersign.api.names import GROUP
from countersign.api.types import Mode, ProtectedEnvironment, ProtectFrom
from countersign.api.v1alpha1 import parse_environment, parse_namespace
from countersign.cli.cluster.access import fetch_rbac
from countersign.cli.cluster.kubectl import KubectlClient, list_if_allowed
from countersign.cli.registering.write_access_gaps import check_write_access
from countersign.decision.coverage import select_applicable_environments
from countersign.decision.identify import ActorDirectory
from countersign.decision.request import UserInfo
from countersign.kube.document import JsonObject
from countersign.kube.durations import render_duration
from countersign.kube.words import format_truncated_list

_MAX_NAMES_LISTED: Final = 5


def describe_settings_in_force(
    cluster: KubectlClient, environment_name: str, exempt: Sequence[str]
) -> Iterator[str]:
    """Yields one block for each set of namespaces that are in the same environments.

    `exempt` are the users that the command has exempted. Raises CountersignError.
    """
    documents = list_if_allowed(cluster, f"protectedenvironments.{GROUP}")
    namespaces = list_if_allowed(cluster, "namespaces")
    if documents is None or namespaces is None:
        yield "Other environments may have stricter settings. That was not checked, because you may not list environments and namespaces."
        return
    environments = {}
    for environment in map(parse_environment, documents):
        environments[environment.meta.name] = environment
    groups: dict[tuple[str, ...], list[str]] = {}
    for namespace in map(parse_namespace, namespaces):
        covering = tuple(
            name
            for name, environment in environments.items()
            if environment.covers_namespace(namespace.meta.name, namespace.labels)
        )
        if environment_name in covering:
            groups.setdefault(covering, []).append(namespace.meta.name)
    for covering, names in groups.items():
        yield f"These settings now apply in {format_truncated_list(names, _MAX_NAMES_LISTED)}:"
        others = [environments[name] for name in covering if name != environment_name]
        for line in _describe_settings(environments[environment_name], others):
            yield f"  {line}"
        for user in exempt:
            for other in _select_requiring_approval(others, user):
                yield f"  The environment {other.meta.name} still requires approval from {user}, unless it exempts one of its groups."


def describe_write_access(cluster: KubectlClient, document: JsonObject) -> Iterator[str]:
    """Says what the environment's `agentWrites` does, and its limits. Raises CountersignError."""
    own = parse_environment(document)
    if not own.agent_writes:
        return
    if own.mode is Mode.AUDIT:
        yield f"In Audit mode, agentWrites of the environment {own.meta.name} has no effect."
        return
    yield f"In the environment {own.meta.name}, an agent can write or exec only after reviewers have approved its access to the namespace, for up to an hour."
    yield "  Protected deletions require only their own approval. What an agent starts or grants can outlast its access."
    if own.protect_from is ProtectFrom.AGENTS:
        yield "  Without --from People, one person can remove agentWrites, and so can an agent with their credentials."
    identities = list_if_allowed(cluster, f"agentidentities.{GROUP}")
    namespaces = list_if_allowed(cluster, "namespaces")
    for finding in check_write_access([document], identities, namespaces, fetch_rbac(cluster)):
        yield finding.message
        yield from (f"  {detail}" for detail in finding.details)
        if finding.remedy:
            yield f"  Remedy: {finding.remedy}"


def _select_requiring_approval(
    environments: Sequence[ProtectedEnvironment], username: str
) -> Sequence[ProtectedEnvironment]:
    enforcing = tuple(other for other in environments if other.mode is Mode.ENFORCE)
    # The directory needs no AgentIdentities or Reviewers. `protect` refuses to exempt an agent, so
    # it only has to tell a person from a machine, which the username shows.
    who = ActorDirectory((), ()).identify_username(username)
    return select_applicable_environments(enforcing, who, UserInfo(username)).environments


def _describe_settings(
    own: ProtectedEnvironment, others: Sequence[ProtectedEnvironment]
) -> Iterator[str]:
    if own.mode is Mode.AUDIT:
        yield f"The environment {own.meta.name} is in Audit mode, so it denies nothing."
    enforcing = [environment for environment in (own, *others) if environment.mode is Mode.ENFORCE]
    for other in enforcing:
        if other.approvals.required > own.approvals.required:
            limit = ", but not for access" if own.agent_writes and not other.agent_writes else ""
            yield f"The environment {other.meta.name} still requires {other.approvals.required} approvals{limit}."
        if other is not own and other.requires_write_access and other.in_force:
            yield f"The environment {other.meta.name} still requires approval before an agent writes."
        if other.protect_from.strictness > own.protect_from.strictness:
            yield f"The environment {other.meta.name} still protects from {other.protect_from.value}."
    if enforcing:
        yield _describe_own_work(enforcing)
    yield _describe_recording(own, others)
    yield _describe_retention(own, others)


def _describe_own_work(enforcing: Sequence[ProtectedEnvironment]) -> str:
    periods = []
    for environment in enforcing:
        if not environment.own_work:
            return f"The environment {environment.meta.name} requires approval even if an agent deletes a workload or PVC that it created itself."
        periods.append(environment.own_work)
    if any(environment.requires_write_access for environment in enforcing):
        return f"For {render_duration(min(periods))}, an agent that has access needs no further approval to delete what it created itself."
    return f"For {render_duration(min(periods))}, an agent needs no approval to delete what it created itself."


def _describe_recording(own: ProtectedEnvironment, others: Sequence[ProtectedEnvironment]) -> str:
    if own.records_every_deletion:
        return "Deleted objects are recorded for undo, whoever deletes them."
    for other in others:
        if other.records_every_deletion:
            return f"The environment {other.meta.name} still records deleted objects for undo, whoever deletes them. That includes Secrets, unless the Helm value history.secrets is false."
    return "What people and pipelines delete without approval is not recorded for undo."


def _describe_retention(own: ProtectedEnvironment, others: Sequence[ProtectedEnvironment]) -> str:
    # "In advance" means `retainVolumes: Always`: a volume is retained while its PVC still exists.
    if own.retains_in_advance:
        return "Disks are retained for undo, whoever deletes their PVCs."
    for other in others:
        if other.retains_in_advance:
            return f"The environment {other.meta.name} still retains disks for undo, whoever deletes their PVCs."
    return (
        "A disk whose PVC a person or pipeline deletes without approval is not retained for undo."
    )
