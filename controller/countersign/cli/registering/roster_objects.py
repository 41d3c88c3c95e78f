"""Finds which objects a roster's people should have, and which they have in the cluster.

Somebody belongs to a roster if it lists them, or if their Reviewer or AgentIdentity has its label.
Agents can write neither kind, so they cannot make `sync` remove anybody. The person's other objects
are those that have the name, and the role, that `add` gives them.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from countersign.api.names import LABEL_ROSTER
from countersign.api.usernames import casefold_username
from countersign.api.views import read_reviewer
from countersign.cli.commands.add import build_reviewer_binding, build_reviewer_manifest
from countersign.cli.console.manifest_lines import format_object
from countersign.cli.registering.agent_setup import (
    build_agent_manifests,
    build_possible_agent_manifests,
    omit_cluster_wide_grants,
)
from countersign.cli.registering.helm_access import list_namespaces_without_helm
from countersign.cli.registering.roster_file import Person, Roster
from countersign.kube.document import JsonObject, get_list, get_name, get_namespace, get_string
from countersign.kube.owner import OWNER_CLUSTER_ROLE, get_operator_namespace


class PersonObjects(NamedTuple):
    name: str
    wanted: Sequence[JsonObject]
    """The manifests that `add` would build. Somebody who has left has none."""
    existing: Sequence[JsonObject]
    agents: Sequence[str] = ()
    """The name of the person's agent, unless that belongs to somebody else."""
    conflict: str = ""
    """Why this person gets nothing. They then lose only what the roster has labelled."""


def get_roster_name(document: JsonObject) -> str:
    return get_string(document, "metadata", "labels", LABEL_ROSTER)


class RosterObjects:
    """Assigns the cluster's objects to a roster's people, each object to at most one."""

    def __init__(self, roster: Roster, live: Sequence[JsonObject]) -> None:
        self._roster = roster
        self._listed = roster.people
        self._reviewers = {get_name(each): each for each in live if each["kind"] == "Reviewer"}
        self._agents = {get_name(each): each for each in live if each["kind"] == "AgentIdentity"}
        self._unassigned: dict[tuple[str, ...], list[JsonObject]] = defaultdict(list)
        self.active_namespaces: set[str] = set()
        cluster_bindings = {
            get_name(each): each for each in live if each["kind"] == "ClusterRoleBinding"
        }
        own_namespace = get_operator_namespace(cluster_bindings.get(OWNER_CLUSTER_ROLE))
        self.namespaces_without_helm = list_namespaces_without_helm(own_namespace)
        for document in live:
            self._unassigned[_identify_in_any_namespace(document)].append(document)
            if get_string(document, "status", "phase") == "Active":
                self.active_namespaces.add(get_name(document))
        self._reviewer_by_username = {
            casefold_username(username): name
            for name, reviewer in self._reviewers.items()
            for username in read_reviewer(reviewer).usernames
        }

    def assign(self) -> Iterator[PersonObjects]:
        """Yields the people whom the roster lists, and then those whom it has only labelled."""
        for person in self._listed.values():
            yield self._assign_to_listed(person)
        for agent in self._select_labelled(self._agents):
            name = agent.removeprefix(f"{self._roster.agent}-")
            sponsors = get_list(self._agents[agent], "spec", "sponsors")
            # Somebody may have made them a reviewer by hand since the last sync.
            reviewers = [name]
            if name in self._listed or self._find_conflict(self._reviewers.get(name), sponsors):
                reviewers = []
            if existing := self._take([agent], reviewers):
                yield PersonObjects(name, [], existing, [agent])
        for name in self._select_labelled(self._reviewers):
            if existing := self._take([], [name]):
                yield PersonObjects(name, [], existing)

    def list_unassigned_bindings(self) -> Iterator[JsonObject]:
        """After `assign`, these are the bindings that `add` has not made for the roster's people."""
        for documents in self._unassigned.values():
            yield from (document for document in documents if "roleRef" in document)

    def _assign_to_listed(self, person: Person) -> PersonObjects:
        agent = f"{self._roster.agent}-{person.name}"
        reviewers = self._list_reviewer_names(person)
        wanted = self._build_manifests(person, agent, reviewers[0])
        # An AgentIdentity may also list its sponsor by the name of their Reviewer.
        conflict = self._find_conflict(self._agents.get(agent), [*person.usernames, *reviewers])
        for name in reviewers:
            conflict = conflict or self._find_conflict(self._reviewers.get(name), person.usernames)
        agents = [agent]
        if conflict:
            agents = [name for name in self._select_labelled(self._agents) if name == agent]
            reviewers = [
                name for name in self._select_labelled(self._reviewers) if name in reviewers
            ]
        return PersonObjects(person.name, wanted, self._take(agents, reviewers), agents, conflict)

    def _list_reviewer_names(self, person: Person) -> list[str]:
        """Returns the name of the person's Reviewer, and then any others that have their usernames.

        As with `add reviewer`, a Reviewer keeps its name, because a new one would need approval.
        """
        usernames = map(casefold_username, person.usernames)
        found = {self._reviewer_by_username.get(username, "") for username in usernames}
        others = sorted(name for name in found if name and name not in self._listed)
        if others and person.name not in self._reviewers:
            return [*others, person.name]
        return [person.name, *others]

    def _build_manifests(self, person: Person, agent: str, reviewer: str) -> list[JsonObject]:
        teams = [team for team in self._roster.teams if person.name in team.people]
        namespaces = {namespace for team in teams for namespace in team.namespaces}
        with_helm = {namespace for team in teams if team.uses_helm for namespace in team.namespaces}
        with_helm -= self.namespaces_without_helm
        agent_manifests = build_agent_manifests(
            agent,
            person.usernames,
            allowed_namespaces=sorted(namespaces & self.active_namespaces),
            helm_namespaces=sorted(with_helm & self.active_namespaces),
            users_who_may_run=person.usernames,
        )
        # Without a namespace, these manifests mean the whole cluster. A roster means none.
        manifests: list[JsonObject] = [*omit_cluster_wide_grants(agent_manifests)]
        if person.keys:
            spec = {"usernames": person.usernames, "teams": [team.name for team in teams]}
            manifests.append(build_reviewer_manifest(reviewer, **spec, **person.keys))
            manifests.append(build_reviewer_binding(reviewer, person.usernames))
        return manifests

    def _find_conflict(self, document: JsonObject | None, aliases: Sequence[str]) -> str:
        """Says why a Reviewer or AgentIdentity is not that of the person with these names, or ""."""
        if document is None or get_roster_name(document) == self._roster.name:
            return ""
        if other := get_roster_name(document):
            return f"{format_object(document)} belongs to the roster {other}. List each person in one roster only, or change its label {LABEL_ROSTER}."
        owners = get_list(document, "spec", "usernames") or get_list(document, "spec", "sponsors")
        if set(map(casefold_username, owners)).isdisjoint(map(casefold_username, aliases)):
            return f"{format_object(document)} belongs to other usernames. Choose another name in the roster."
        return ""

    def _select_labelled(self, documents: dict[str, JsonObject]) -> list[str]:
        ours = self._roster.name
        return [name for name, document in documents.items() if get_roster_name(document) == ours]

    def _take(self, agents: Iterable[str], reviewers: Iterable[str]) -> list[JsonObject]:
        """Returns the unassigned objects that `add` may have made for these agents and reviewers."""
        possible = []
        for agent in agents:
            possible += build_possible_agent_manifests(agent, ())
        for reviewer in reviewers:
            possible += [build_reviewer_manifest(reviewer), build_reviewer_binding(reviewer, [])]
        taken = []
        for manifest in possible:
            taken += self._unassigned.pop(_identify_in_any_namespace(manifest), [])
        return taken


def _identify_in_any_namespace(document: JsonObject) -> tuple[str, ...]:
    """`add agent` may bind a ClusterRole in any namespace, so such a binding's namespace is ignored."""
    binds_cluster_role = get_string(document, "roleRef", "kind") == "ClusterRole"
    namespace = "" if binds_cluster_role else get_namespace(document)
    return document["kind"], namespace, get_name(document), get_string(document, "roleRef", "name")
