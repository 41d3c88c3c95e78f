"""Finds the agents that `suspend` and `resume` name, and says for other commands who is
suspended.
"""

import argparse
from collections.abc import Iterator, Sequence
from difflib import get_close_matches
from typing import Final

from countersign.api.names import API_ROOT, GROUP, MANUAL
from countersign.api.suspension import describe, is_suspended, is_suspension_enforced
from countersign.api.types import Suspension
from countersign.api.views import read_agent
from countersign.cli.commands.doctor_setup import NAMED, Finding, State
from countersign.cli.kubectl import NOT_INSTALLED, Cluster, KubectlError
from countersign.cli.program_name import program
from countersign.kube.document import JsonObject, items, mapping, name_of
from countersign.kube.errors import CountersignError
from countersign.kube.times import parse_time
from countersign.kube.words import listed

IDENTITIES: Final = f"agentidentities.{GROUP}"


def add_agent_arguments(parser: argparse.ArgumentParser, every: str) -> None:
    parser.add_argument("agents", nargs="*", metavar="AGENT", help="the name of an AgentIdentity")
    parser.add_argument("--all", action="store_true", help=every)


def agent_names(parser: argparse.ArgumentParser, options: argparse.Namespace) -> list[str]:
    """Empty for --all."""
    if bool(options.agents) == options.all:
        parser.error("specify at least one agent or --all, but not both")
    return list(dict.fromkeys(name.rpartition("/")[2] for name in options.agents))


def list_identities(cluster: Cluster) -> dict[str, JsonObject]:
    """By name. Raises KubectlError."""
    try:
        found = items(cluster.raw("get", f"{API_ROOT}/agentidentities"), "items")
    except KubectlError as error:
        if error.not_found:
            raise KubectlError(NOT_INSTALLED, error.answer) from None
        raise
    return {name_of(each): each for each in found}


def unknown_agent(name: str, known: Sequence[str]) -> CountersignError:
    meant = "".join(f" Did you mean {each}?" for each in get_close_matches(name, known, 1))
    return CountersignError(
        f"There is no agent {name!a}.{meant} List them with: kubectl get {IDENTITIES}\n"
        f"An agent that uses a person's own credentials cannot be distinguished from that person, so it cannot be suspended: {MANUAL}suspend.md#limits"
    )


def suspension_of(identity: JsonObject) -> Suspension:
    """Of an identity that has one in its status."""
    number, by, since, reason = read_agent(identity).suspension
    return Suspension(number, by, parse_time(since), reason)


def _is_in_force(identity: JsonObject) -> bool:
    """By the operator's latest dry run."""
    return is_suspended(identity) and is_suspension_enforced(
        mapping(identity, "status"), suspension_of(identity)
    )


def check_suspensions(identities: Sequence[JsonObject]) -> Iterator[Finding]:
    """For `doctor`. Agents that one command has suspended share a finding."""
    groups: dict[tuple[Suspension, bool], list[str]] = {}
    for each in filter(is_suspended, identities):
        groups.setdefault((suspension_of(each), _is_in_force(each)), []).append(name_of(each))
    for (suspension, in_force), names in groups.items():
        said = f"agent {listed(names, NAMED)}: Suspended {describe(suspension)}."
        if in_force:
            remedy = f"to allow it to write again, run: {program()} resume {names[0]}"
            yield Finding(State.CHECK, said, remedy)
        else:
            remedy = f"to see why, and which role bindings to delete, run: {program()} suspend {names[0]}"
            yield Finding(State.FAILED, f"{said} NOT IN FORCE: it may still write.", remedy)


def active_agent_hints(cluster: Cluster, by: str) -> list[str]:
    """For `undo --by`: a warning for each agent that could repeat what is reverted.

    `by`: an agent's name or username. Raises KubectlError.
    """
    try:
        identities = list_identities(cluster)
    except KubectlError as error:
        if error.forbidden:
            return []
        raise
    return [
        f"The agent {name} is still active, and may repeat its changes. To stop it: {program()} suspend {name}"
        for name, each in identities.items()
        if by.casefold() in (name, *_usernames(each)) and not is_suspended(each)
    ]


def _usernames(identity: JsonObject) -> Iterator[str]:
    for kind, namespace, name in read_agent(identity).subjects:
        if namespace:
            yield f"system:serviceaccount:{namespace}:{name}"
        elif kind == "User":
            yield name.casefold()
