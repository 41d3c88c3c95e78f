"""Checks a cluster's setup for `doctor`: environments, ServiceAccounts, pods and log collectors."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Final

from countersign.api.log_segment import LOG_STORED
from countersign.api.names import GROUP, MANUAL
from countersign.api.views import EnvironmentView, read_environment
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, fetch_username
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_namespace,
    get_namespaced_name,
    get_string,
)
from countersign.kube.words import format_truncated_list

_LEASE_STALE_AFTER: Final = timedelta(minutes=1)
"""The operator renews its Lease every few seconds. The rest of this time allows for clock skew."""
MAX_NAMES_LISTED: Final = 3  # The maximum number of names in one message
AUDIT_REMEDY: Final = f"when your trial is over, set its spec.mode to Enforce: {MANUAL}installation/roll-out-gradually.md"
_ESSENTIAL_DEPLOYMENTS: Final = ("countersign-operator", "countersign-webhook")
_NODE_LOG_PATHS: Final = frozenset(
    {"/var/log", "/var/log/pods", "/var/log/containers", "/var/lib/docker/containers"}
)


class FindingState(StrEnum):
    """The result of one check.

    `CHECK` is a warning: protection is in force, but somebody should review the finding.
    """

    OK = "ok"
    CHECK = "check"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class Finding:
    state: FindingState
    message: str
    remedy: str = ""
    details: tuple[str, ...] = ()
    bypass: bool = False
    """True if an agent can bypass Countersign this way, or if that could not be ruled out.

    Such a finding makes `--strict` fail.
    """


@dataclass(frozen=True, slots=True)
class ClusterObjects:
    """The objects that `doctor` has read for its checks. What it may not list is empty."""

    own_namespace: str
    environments: Sequence[JsonObject]
    identities: Sequence[JsonObject]
    namespaces: Sequence[JsonObject]
    service_accounts: Sequence[JsonObject]
    cluster: KubectlClient
    """For what only one feature reads."""
    now: datetime


type ClusterCheck = Callable[[ClusterObjects], Iterable[Finding]]
type WorkstationCheck = Callable[[], Iterable[Finding]]


def check_humans_require_approval(environments: Sequence[JsonObject]) -> Finding:
    """Warns if people need no approval.

    That matters because most coding agents use the credentials of the person who started them.
    """
    if holding := _select_environments_covering_humans(environments):
        where = format_truncated_list([each.name for each in holding], MAX_NAMES_LISTED)
        return Finding(
            FindingState.OK,
            f"People, and AI agents that use a person's credentials, are configured to need approval too (not verified by a dry run): environment {where}.",
        )
    return Finding(
        FindingState.CHECK,
        "People need no approval, so neither does an AI agent that uses a person's credentials.",
        "require approval from people in production too: kubectl countersign protect NAMESPACE --from People --required NUMBER. "
        "Elsewhere, --people-confirm lets them confirm with their own security key instead. "
        f"Then give agents credentials of their own: {MANUAL}installation/install.md#register-an-agent",
    )


def check_own_work(environments: Sequence[JsonObject]) -> Finding:
    """Says whether own work is on. An upgrade can leave it on, although its values turn it off."""
    views = map(read_environment, environments)
    names = [f"{view.name} ({view.own_work})" for view in views if view.own_work]
    if not names:
        return Finding(FindingState.OK, "Own work is off in every environment.")
    return Finding(
        FindingState.OK,
        f"Own work is on, so agents need no approval to delete what they have recently created: environment {', '.join(names)}.",
    )


def check_own_username(cluster: KubectlClient) -> Iterator[Finding]:
    """Warns a person whose kubeconfig makes them a machine, as that of k3s and RKE2 does."""
    from countersign.decision.identify import SERVICE_ACCOUNT_PREFIX, is_machine_username  # noqa: PLC0415  # Imported lazily: `--help` does not need the schemas

    try:
        username = fetch_username(cluster)
    except KubectlError:
        return
    if is_machine_username(username) and not username.startswith(SERVICE_ACCOUNT_PREFIX):
        yield Finding(
            FindingState.CHECK,
            f"You are {username}, which counts as a machine. It cannot be a reviewer or use break-glass, and protectFrom: People does not apply to it.",
            f"give each person a username, and keep this kubeconfig away from agents: {MANUAL}installation/supported-clusters.md#give-each-person-a-username",
        )


def _select_environments_covering_humans(
    environments: Iterable[JsonObject],
) -> list[EnvironmentView]:
    views = map(read_environment, environments)
    return [each for each in views if each.protect_from != "Agents" and not each.is_audit]


def check_namespace_owners(
    namespaces: Iterable[JsonObject], own_deployments: Iterable[JsonObject]
) -> Iterator[Finding]:
    """Reports the kinds that own namespaces.

    Their controllers will create more namespaces with owners, which only allowed kinds may do.

    `own_deployments` are Countersign's Deployments, whose environment variables hold the chart's
    `namespaceOwners`.
    """
    from countersign.api.data_owners import NAMESPACE_OWNER_KINDS  # noqa: PLC0415  # Imported lazily: `--help` does not need the schemas

    owned: dict[str, list[str]] = {}
    for namespace in namespaces:
        for owner in get_list(namespace, "metadata", "ownerReferences"):
            kind = f"{get_string(owner, 'apiVersion').rpartition('/')[0]}/{get_string(owner, 'kind')}".removeprefix(
                "/"
            )
            owned.setdefault(kind, []).append(get_name(namespace))
    containers = [
        container
        for each in own_deployments
        for container in get_list(each, "spec", "template", "spec", "containers")
    ]
    variables = {
        get_string(each, "name"): get_string(each, "value")
        for container in containers
        for each in get_list(container, "env")
    }
    allowed = set(filter(None, variables.get("COUNTERSIGN_NAMESPACE_OWNERS", "").split(",")))
    details = tuple(
        f"{kind}: {format_truncated_list(names, MAX_NAMES_LISTED)}"
        for kind, names in sorted(owned.items())
    )
    if others := owned.keys() - allowed - set(NAMESPACE_OWNER_KINDS):
        remedy = (
            f"{MANUAL}reference/denials-explained.md#owners-labels-and-annotations-of-a-namespace"
        )
        if listable := {kind for kind in others if "/" in kind}:
            remedy = f"upgrade the chart with --set 'namespaceOwners={{{','.join(sorted(allowed | listable))}}}': {remedy}"
        message = f"While protection is in force, only allowed kinds may own new namespaces. These kinds are not allowed, so their controllers cannot create namespaces: {', '.join(sorted(others))}. These kinds currently own namespaces:"
        yield Finding(FindingState.CHECK, message, remedy, details)
    elif owned:
        yield Finding(
            FindingState.OK, "These kinds own namespaces, and may create more:", details=details
        )


def find_environments_without_namespaces(
    environments: Iterable[JsonObject], namespaces: Iterable[JsonObject]
) -> set[str]:
    from countersign.api.v1alpha1 import parse_environment, parse_namespace  # noqa: PLC0415  # Imported lazily: `--help` does not need the schemas

    there = [(found.meta.name, found.labels) for found in map(parse_namespace, namespaces)]
    parsed = map(parse_environment, environments)
    return {
        each.meta.name
        for each in parsed
        if not any(each.covers_namespace(*namespace) for namespace in there)
    }


def warn_of_environments_without_namespaces(environment_names: Sequence[str]) -> Iterator[Finding]:
    if environment_names:
        remedy = "compare its spec.namespaces with: kubectl get namespaces --show-labels"
        yield Finding(
            FindingState.CHECK,
            f"environment {format_truncated_list(environment_names, MAX_NAMES_LISTED)}: It selects no namespace, so it protects nothing.",
            remedy,
        )


def check_agent_service_accounts(
    missing_account_messages: Mapping[str, Sequence[str]], existing_accounts: Collection[str] | None
) -> Iterator[Finding]:
    """Warns of agents' ServiceAccounts that do not exist, or that the user may not list.

    `missing_account_messages` maps each agent to messages about its missing ServiceAccounts.
    """
    if existing_accounts is None:
        yield Finding(
            FindingState.CHECK,
            "You do not have permission to list ServiceAccounts, so the agents' ServiceAccounts were not verified. Ask a cluster administrator to run doctor.",
        )
    for agent, sentences in missing_account_messages.items():
        for sentence in sentences:
            yield Finding(
                FindingState.CHECK,
                f"agent {agent}: {sentence}",
                f"correct the subject: kubectl edit agentidentities.{GROUP} {agent}",
            )


def check_operator_running(
    leases: Sequence[JsonObject] | None, own_namespace: str, now: datetime
) -> Iterator[Finding]:
    """Warns if no operator is running, since its reports may then be out of date."""
    if leases is None:
        return
    own = next((each for each in leases if get_namespace(each) == own_namespace), {})
    renewed = (
        get_string(own, "spec", "renewTime") if get_string(own, "spec", "holderIdentity") else ""
    )
    if not renewed or now - datetime.fromisoformat(renewed) > _LEASE_STALE_AFTER:
        message = "No operator is running. Findings about environments and agents may be out of date, and changes to them have no effect yet."
        yield Finding(
            FindingState.CHECK,
            message,
            f"check its pods with `kubectl -n {own_namespace} get pods`, and see {MANUAL}operations.md#countersignnoleader",
            # Without a running operator, nobody checks the agents' permissions for bypasses
            bypass=True,
        )


def check_pods_ready(deployments: Iterable[JsonObject], own_namespace: str) -> Iterator[Finding]:
    """Fails if the webhook or the operator has no ready pod, and warns of other unready replicas.

    One replica is enough to serve, so no other check would show that the second is down.
    """
    state = FindingState.CHECK
    missing = []
    for deployment in deployments:
        name = get_name(deployment)
        ready = get_mapping(deployment, "status").get("readyReplicas", 0)
        wanted = get_mapping(deployment, "spec").get("replicas", 1)
        is_down = not ready and name in _ESSENTIAL_DEPLOYMENTS
        if is_down:
            state = FindingState.FAILED
        if is_down or ready < wanted:
            missing.append(f"{name} ({ready} of {wanted})")
    if missing:
        yield Finding(
            state,
            f"Not all pods are ready: {', '.join(missing)}. Without a ready webhook, every protected change is denied.",
            f"check its pods with `kubectl -n {own_namespace} get pods`, and see {MANUAL}operations.md#countersignreplicadown",
        )


def check_log_collector(
    daemon_sets: Sequence[JsonObject] | None, objects: ClusterObjects
) -> Finding:
    """Checks whether a log collector could pick up the decision log.

    Log collectors have many names, but all of them mount the same directories of the nodes.
    """
    own_namespace = objects.own_namespace
    remedy = f"send the logs of the pods in namespace {own_namespace} to a log store: {MANUAL}operations/ship-the-decision-log.md"
    found = [get_namespaced_name(each) for each in daemon_sets or () if _is_log_collector(each)]
    if not found and any(map(_reports_log_stored, objects.environments)):
        return Finding(
            FindingState.OK,
            f"The decision log outlasts its pods, for up to 30 days. To keep more, {remedy}",
        )
    if daemon_sets is None:
        return Finding(
            FindingState.CHECK,
            "You do not have permission to list DaemonSets, so it is unknown whether a log collector saves the decision log.",
            remedy,
        )
    if not found:
        return Finding(
            FindingState.CHECK,
            "No log collector was found on the nodes, so the decision log is lost when the webhook's pods are deleted.",
            remedy,
        )
    return Finding(
        FindingState.OK,
        f"The nodes' logs are collected by {format_truncated_list(found, MAX_NAMES_LISTED)}. Check that they include the namespace {own_namespace}.",
    )


def _reports_log_stored(environment: JsonObject) -> bool:
    return read_environment(environment).conditions.get(LOG_STORED).status == "True"


def _is_log_collector(daemon_set: JsonObject) -> bool:
    volumes = get_list(daemon_set, "spec", "template", "spec", "volumes")
    is_running = bool(get_mapping(daemon_set, "status").get("numberReady"))
    return is_running and any(
        get_string(volume, "hostPath", "path").rstrip("/") in _NODE_LOG_PATHS for volume in volumes
    )
