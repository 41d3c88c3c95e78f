"""What `doctor` finds in the setup of a cluster: environments, accounts, pods and log collectors."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Final

from countersign.api.names import GROUP, MANUAL
from countersign.api.views import EnvironmentView, read_environment
from countersign.kube.document import (
    JsonObject,
    full_name_of,
    items,
    mapping,
    name_of,
    namespace_of,
    text,
)
from countersign.kube.words import listed

_SILENT_AFTER: Final = timedelta(minutes=1)
"""The operator renews its Lease every few seconds. The rest is for clocks that differ."""
NAMED: Final = 3  # names that one sentence lists
_NODE_LOGS: Final = frozenset(
    {"/var/log", "/var/log/pods", "/var/log/containers", "/var/lib/docker/containers"}
)


class State(StrEnum):
    """`CHECK`: protection is in force, and a person should look at this."""

    OK = "ok"
    CHECK = "check"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class Finding:
    state: State
    message: str
    remedy: str = ""
    details: tuple[str, ...] = ()
    bypass: bool = False
    """An agent can bypass Countersign this way, or that could not be ruled out. `--strict` fails."""


@dataclass(frozen=True, slots=True)
class ClusterObjects:
    """What `doctor` has read, for the checks of features. What it may not list is empty."""

    own_namespace: str
    environments: Sequence[JsonObject]
    identities: Sequence[JsonObject]
    namespaces: Sequence[JsonObject]
    service_accounts: Sequence[JsonObject]


ClusterCheck = Callable[[ClusterObjects], Iterable[Finding]]
WorkstationCheck = Callable[[], Iterable[Finding]]


def check_people(environments: Sequence[JsonObject]) -> Finding:
    """Most coding agents use the login of the person who started them."""
    if holding := _holding_people(environments):
        where = listed([each.name for each in holding], NAMED)
        return Finding(
            State.OK,
            f"People, and AI agents that use a person's credentials, are configured to need approval too (not verified by a dry run): environment {where}.",
        )
    return Finding(
        State.CHECK,
        "People need no approval, so neither does an AI agent that uses a person's credentials.",
        "require approval from people in production too: kubectl countersign protect NAMESPACE --from People. "
        "Elsewhere, --people-confirm lets them confirm with their own security key instead. "
        f"Then give agents credentials of their own: {MANUAL}install.md#whose-login-do-your-agents-use",
    )


def _holding_people(environments: Iterable[JsonObject]) -> list[EnvironmentView]:
    views = map(read_environment, environments)
    return [each for each in views if each.protect_from != "Agents" and not each.is_audit]


def check_protect(environments: Iterable[JsonObject]) -> Iterator[Finding]:
    """Names the environments without `protect`. In earlier versions, they held only data back.

    New environments may lack it too, so the finding is no warning.
    """
    lines = []
    for each in _holding_people(environments):
        if not each.protect:
            name = each.name
            patch = f"""kubectl patch protectedenvironments.{GROUP} {name} --type=merge -p '{{"spec":{{"protect":"Data"}}}}'"""
            lines.append(
                f"{name}: {'upgrade the chart with --set default.protect=Data' if each.is_from_chart else patch}"
            )
    if lines:
        said = "These environments have no spec.protect, so people also need approval to delete workloads or scale them to zero. If you want to protect only data, make this change (it requires approval):"
        yield Finding(State.OK, said, details=tuple(lines))


def check_owners(namespaces: Iterable[JsonObject], ours: Iterable[JsonObject]) -> Iterator[Finding]:
    """The controllers of these kinds will create more namespaces with owners.

    `ours`: the Deployments, which have the chart's value.
    """
    from countersign.api.data_owners import NAMESPACE_FOUNDERS  # noqa: PLC0415  # `--help` does without the schemas

    owned: dict[str, list[str]] = {}
    for namespace in namespaces:
        for owner in items(namespace, "metadata", "ownerReferences"):
            kind = f"{text(owner, 'apiVersion').rpartition('/')[0]}/{text(owner, 'kind')}".removeprefix(
                "/"
            )
            owned.setdefault(kind, []).append(name_of(namespace))
    containers = [
        container
        for each in ours
        for container in items(each, "spec", "template", "spec", "containers")
    ]
    variables = {
        text(each, "name"): text(each, "value")
        for container in containers
        for each in items(container, "env")
    }
    allowed = set(filter(None, variables.get("COUNTERSIGN_NAMESPACE_OWNERS", "").split(",")))
    details = tuple(f"{kind}: {listed(names, NAMED)}" for kind, names in sorted(owned.items()))
    if others := owned.keys() - allowed - set(NAMESPACE_FOUNDERS):
        remedy = f"{MANUAL}refused.md#owners-and-marks-of-a-namespace"
        if listable := {kind for kind in others if "/" in kind}:
            remedy = f"upgrade the chart with --set 'namespaceOwners={{{','.join(sorted(allowed | listable))}}}': {remedy}"
        said = f"While protection is in force, only allowed kinds may own new namespaces. These kinds are not allowed, so their controllers cannot create namespaces: {', '.join(sorted(others))}. These kinds currently own namespaces:"
        yield Finding(State.CHECK, said, remedy, details)
    elif owned:
        yield Finding(State.OK, "These kinds own namespaces, and may create more:", details=details)


def without_namespaces(
    environments: Iterable[JsonObject], namespaces: Iterable[JsonObject]
) -> set[str]:
    from countersign.api.v1alpha1 import parse_environment, parse_namespace  # noqa: PLC0415  # `--help` does without the schemas

    there = [(found.meta.name, found.labels) for found in map(parse_namespace, namespaces)]
    parsed = map(parse_environment, environments)
    return {
        each.meta.name for each in parsed if not any(each.covers(*namespace) for namespace in there)
    }


def check_empty(names: Sequence[str]) -> Iterator[Finding]:
    if names:
        remedy = "compare its spec.namespaces with: kubectl get namespaces --show-labels"
        yield Finding(
            State.CHECK,
            f"environment {listed(names, NAMED)}: It selects no namespace, so it protects nothing.",
            remedy,
        )


def check_accounts(
    absent: Mapping[str, Sequence[str]], accounts: Collection[str] | None
) -> Iterator[Finding]:
    """`absent`: for each agent, what is said of accounts that do not exist."""
    if accounts is None:
        yield Finding(
            State.CHECK,
            "You do not have permission to list ServiceAccounts, so the agents' ServiceAccounts were not verified. Ask a cluster administrator to run doctor.",
        )
    for agent, sentences in absent.items():
        for sentence in sentences:
            yield Finding(
                State.CHECK,
                f"agent {agent}: {sentence}",
                f"correct the subject: kubectl edit agentidentities.{GROUP} {agent}",
            )


def check_operator(
    leases: Sequence[JsonObject] | None, own_namespace: str, now: datetime
) -> Iterator[Finding]:
    """Warns if no operator is running, since its reports may then be out of date."""
    if leases is None:
        return
    own = next((each for each in leases if namespace_of(each) == own_namespace), {})
    renewed = text(own, "spec", "renewTime") if text(own, "spec", "holderIdentity") else ""
    if not renewed or now - datetime.fromisoformat(renewed) > _SILENT_AFTER:
        said = "No operator is running. Findings about environments and agents may be out of date, and changes to them have no effect yet."
        yield Finding(
            State.CHECK,
            said,
            f"check its pods with `kubectl -n {own_namespace} get pods`, and see {MANUAL}operations.md#countersignnoleader",
            bypass=True,  # only the operator assesses the agents' permissions
        )


def check_pods(deployments: Iterable[JsonObject], own_namespace: str) -> Iterator[Finding]:
    """One pod is enough to work, so no other finding would show that the second is down."""
    counted = [
        (
            each,
            mapping(each, "status").get("readyReplicas", 0),
            mapping(each, "spec").get("replicas", 1),
        )
        for each in deployments
    ]
    if missing := [
        f"{name_of(each)} ({ready} of {wanted})"
        for each, ready, wanted in counted
        if ready < wanted
    ]:
        remedy = f"check its pods with `kubectl -n {own_namespace} get pods`, and see {MANUAL}operations.md#countersignreplicadown"
        yield Finding(
            State.CHECK,
            f"Not all pods are ready: {', '.join(missing)}. One more failure could cause an outage.",
            remedy,
        )


def check_log_collector(daemon_sets: Sequence[JsonObject] | None, own_namespace: str) -> Finding:
    """Whether something collects the decision log.

    Log collectors have many names, but all of them read the same folders on the nodes.
    """
    remedy = f"send the logs of the pods in namespace {own_namespace} to a log store: {MANUAL}operations.md#the-decision-log"
    if daemon_sets is None:
        return Finding(
            State.CHECK,
            "You do not have permission to list DaemonSets, so it is unknown whether a log collector saves the decision log.",
            remedy,
        )
    found = [full_name_of(each) for each in daemon_sets if _reads_logs(each)]
    if not found:
        return Finding(
            State.CHECK,
            "No log collector was found on the nodes, so the decision log is lost when the webhook's pods are deleted.",
            remedy,
        )
    return Finding(
        State.OK,
        f"The nodes' logs are collected by {listed(found, NAMED)}. Check that they include the namespace {own_namespace}.",
    )


def _reads_logs(daemon_set: JsonObject) -> bool:
    volumes = items(daemon_set, "spec", "template", "spec", "volumes")
    is_running = bool(mapping(daemon_set, "status").get("numberReady"))
    return is_running and any(
        text(volume, "hostPath", "path").rstrip("/") in _NODE_LOGS for volume in volumes
    )
