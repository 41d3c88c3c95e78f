"""Reads who may do what in a cluster, and finds the quorums that agents cannot reach."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Final, NamedTuple, override

from countersign.api.names import GROUP, RBAC
from countersign.api.types import AgentIdentity, Cluster, Mode, ProtectedEnvironment, SubjectKind
from countersign.api.usernames import casefold_username
from countersign.api.v1alpha1 import parse_agent_identity, parse_environment, parse_namespace
from countersign.cache.store import parse_or_raise
from countersign.cli.cluster.kubectl import KubectlClient, list_if_allowed, run_concurrently
from countersign.decision.config_validation import list_available_approvers
from countersign.decision.identify import Agent
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import JsonObject, get_name
from countersign.rbac.assess import list_users_agent_can_act_as
from countersign.rbac.evaluate import ANY, Grant, Rbac
from countersign.rbac.objects import COLLECTIONS, parse_binding, parse_role

_CHANGING_VERBS: Final = frozenset({ANY, "update", "patch", "delete", "deletecollection"})


class RbacObjects(NamedTuple):
    """All roles and bindings, namespaced or not."""

    roles: Sequence[JsonObject]
    bindings: Sequence[JsonObject]

    def parse(self) -> Rbac:
        return Rbac(dict(map(parse_role, self.roles)), map(parse_binding, self.bindings))


class UnreachableQuorum(NamedTuple):
    agent: str
    environment: str
    needed: int
    eligible: tuple[str, ...]

    @override
    def __str__(self) -> str:
        eligible = ", ".join(self.eligible) or "none"
        return f"agent {self.agent} in environment {self.environment}. Reviewers needed: {self.needed}. Eligible: {eligible}."


def fetch_rbac(cluster: KubectlClient) -> RbacObjects | None:
    """Returns all roles and bindings, or None if the user may not list them all.

    Raises KubectlError.
    """
    resources = [f"{each}.{RBAC}" for each in COLLECTIONS]
    listed = run_concurrently(
        *(partial(list_if_allowed, cluster, each, "--all-namespaces") for each in resources)
    )
    if None in listed:
        return None
    cluster_roles, roles, cluster_bindings, bindings = listed
    return RbacObjects([*cluster_roles, *roles], [*cluster_bindings, *bindings])


def build_snapshot(
    identities: Iterable[JsonObject],
    reviewers: Iterable[JsonObject],
    environments: Iterable[JsonObject],
    namespaces: Iterable[JsonObject],
) -> Snapshot:
    """Parses listed objects into the snapshot that decisions use. Raises MalformedObjectError."""
    return Snapshot(
        Cluster(name="", uid=""),
        identities={get_name(each): parse_agent_identity(each) for each in identities},
        reviewers={get_name(each): parse_or_raise("reviewers", each) for each in reviewers},
        environments={get_name(each): parse_environment(each) for each in environments},
        namespaces={get_name(each): parse_namespace(each) for each in namespaces},
    )


def list_agent_grants(identity: AgentIdentity, rbac: Rbac) -> tuple[Grant, ...]:
    users = list_users_agent_can_act_as(identity, rbac)
    groups = {group for user in users for group in user.groups}
    return rbac.list_grants([user.username for user in users], groups)


def allows_changes(grant: Grant) -> bool:
    """Whether the grant allows changing or deleting objects, other than our custom resources.

    Those do not count, because an agent patches its change request to give a reason.
    """
    return bool(grant.rule.verbs & _CHANGING_VERBS) and grant.rule.groups != {GROUP}


def find_writable_namespaces(identity: AgentIdentity, rbac: Rbac, namespaces: set[str]) -> set[str]:
    """Returns the `namespaces` in which the agent may be able to change something."""
    places = {each.namespace for each in list_agent_grants(identity, rbac) if allows_changes(each)}
    # "" stands for a cluster-wide grant. We know the groups, and so the permissions, only of a
    # ServiceAccount. Assume that any other subject may write everywhere.
    if "" in places or any(each.kind != SubjectKind.SERVICE_ACCOUNT for each in identity.subjects):
        return namespaces
    return places & namespaces


def resolve_people(names: Iterable[str], snapshot: Snapshot) -> set[str]:
    """Returns these usernames or Reviewer names, and the same people's other usernames.

    All are casefolded.
    """
    given = set(map(casefold_username, names))
    people = set(given)
    for name, reviewer in snapshot.reviewers.items():
        if name in given or reviewer.known_as & given:
            people |= reviewer.known_as
    return people


def find_unreachable_quorums(
    snapshot: Snapshot, rbac: Rbac, now: datetime
) -> Iterator[UnreachableQuorum]:
    """Where too few reviewers could approve an agent's requests (decision/quorum.py)."""
    for name, identity in sorted(snapshot.identities.items()):
        matching = _list_identities_that_always_match(identity, snapshot, rbac)
        sponsors = resolve_people((one for each in matching for one in each.sponsors), snapshot)
        others = {
            key: each for key, each in snapshot.reviewers.items() if not each.known_as & sponsors
        }
        without_sponsors = replace(snapshot, reviewers=others, identities={})
        for environment in _list_environments_of_agent(identity, snapshot, rbac):
            eligible = list_available_approvers(environment, without_sponsors, now)
            # With `sponsorFrom: Username`, the sponsor is whoever runs the agent. If all reviewers
            # are eligible, a sponsor who is a reviewer is among them, so one more is needed.
            needs_spare = identity.sponsor_from_username and len(eligible) == len(
                snapshot.reviewers
            )
            needed = environment.approvals.required
            if needs_spare or any(each.shared for each in matching):
                needed += 1
            if len(eligible) < needed:
                yield UnreachableQuorum(name, environment.meta.name, needed, eligible)


def _list_identities_that_always_match(
    identity: AgentIdentity, snapshot: Snapshot, rbac: Rbac
) -> list[AgentIdentity]:
    """The identity, and those that include all its users, such as one for their whole namespace."""
    actors = map(snapshot.directory.identify_user, list_users_agent_can_act_as(identity, rbac))
    matches = [set(who.identities) for who in actors if isinstance(who, Agent)]
    names = {identity.meta.name}
    if matches:
        names |= set.intersection(*matches)
    return [snapshot.identities[name] for name in names]


def _list_environments_of_agent(
    identity: AgentIdentity, snapshot: Snapshot, rbac: Rbac
) -> list[ProtectedEnvironment]:
    """The enforcing environments in which the agent may change something."""
    places = find_writable_namespaces(identity, rbac, set(snapshot.namespaces))
    namespaces = [each for name, each in snapshot.namespaces.items() if name in places]
    return [
        environment
        for environment in snapshot.environments.values()
        if environment.mode is Mode.ENFORCE
        and any(environment.covers_namespace(each.meta.name, each.labels) for each in namespaces)
    ]
