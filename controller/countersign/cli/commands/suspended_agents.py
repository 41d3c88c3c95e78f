"""Looks up the agents for `suspend` and `resume`, and reports suspensions for other commands."""

import argparse
from collections.abc import Iterator, Sequence
from difflib import get_close_matches
from typing import Final

from countersign.api.names import API_ROOT, GROUP, MANUAL
from countersign.api.suspension import describe_suspension, is_suspended, is_suspension_enforced
from countersign.api.types import Suspension
from countersign.api.views import read_agent
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.cli.cluster.remedies import NOT_INSTALLED
from countersign.cli.commands.doctor.setup import MAX_NAMES_LISTED, Finding, FindingState
from countersign.cli.console.printed_commands import format_command
from countersign.cli.console.program_name import get_program_name
from countersign.kube.document import JsonObject, get_list, get_mapping, get_name
from countersign.kube.errors import CountersignError
from countersign.kube.times import parse_time
from countersign.kube.words import format_truncated_list

IDENTITIES: Final = f"agentidentities.{GROUP}"


def add_agent_arguments(parser: argparse.ArgumentParser, all_flag_help: str) -> None:
    parser.add_argument("agents", nargs="*", metavar="AGENT", help="the name of an AgentIdentity")
    parser.add_argument("--all", action="store_true", help=all_flag_help)


def parse_agent_names(parser: argparse.ArgumentParser, options: argparse.Namespace) -> list[str]:
    """The agent names on the command line; empty for --all."""
    if bool(options.agents) == options.all:
        parser.error("specify at least one agent or --all, but not both")
    return list(dict.fromkeys(name.rpartition("/")[2] for name in options.agents))


def list_identities(cluster: KubectlClient) -> dict[str, JsonObject]:
    """All AgentIdentities, by name. Raises KubectlError."""
    try:
        found = get_list(cluster.send_raw_request("get", f"{API_ROOT}/agentidentities"), "items")
    except KubectlError as error:
        if error.is_not_found:
            raise KubectlError(NOT_INSTALLED, error.answer) from None
        raise
    return {get_name(each): each for each in found}


def build_unknown_agent_error(name: str, known_agent_names: Sequence[str]) -> CountersignError:
    meant = "".join(
        f" Did you mean {each}?" for each in get_close_matches(name, known_agent_names, 1)
    )
    return CountersignError(
        f"There is no agent {name!a}.{meant} List them with: kubectl get {IDENTITIES}\n"
        f"An agent that uses a person's own credentials cannot be distinguished from that person, so it cannot be suspended: {MANUAL}operations/suspend-an-agent.md#limits"
    )


def parse_suspension(identity: JsonObject) -> Suspension:
    """The identity must have a suspension in its status."""
    number, by, since, reason = read_agent(identity).suspension
    return Suspension(number, by, parse_time(since), reason)


def _is_suspension_confirmed_by_operator(identity: JsonObject) -> bool:
    """Whether the operator's latest dry run has proven the identity's suspension."""
    return is_suspended(identity) and is_suspension_enforced(
        get_mapping(identity, "status"), parse_suspension(identity)
    )


def check_suspensions(identities: Sequence[JsonObject]) -> Iterator[Finding]:
    """Yields the `doctor` findings for suspended agents.

    Agents that were suspended by the same command share a finding.
    """
    groups: dict[tuple[Suspension, bool], list[str]] = {}
    for each in filter(is_suspended, identities):
        groups.setdefault(
            (parse_suspension(each), _is_suspension_confirmed_by_operator(each)), []
        ).append(get_name(each))
    for (suspension, in_force), names in groups.items():
        message = f"agent {format_truncated_list(names, MAX_NAMES_LISTED)}: Suspended {describe_suspension(suspension)}."
        if in_force:
            remedy = f"to allow it to write again, run: {get_program_name()} resume {names[0]}"
            yield Finding(FindingState.CHECK, message, remedy)
        else:
            remedy = f"to see why, and which role bindings to delete, run: {get_program_name()} suspend {names[0]}"
            yield Finding(
                FindingState.FAILED, f"{message} NOT IN FORCE: it may still write.", remedy
            )


def build_unsuspended_agent_warnings(cluster: KubectlClient, author_name: str) -> list[str]:
    """Returns a warning for each agent that matches `author_name` and is not suspended.

    `undo --by` shows these, because such an agent could repeat the reverted changes. `author_name`
    is an agent's name or username. Raises KubectlError.
    """
    try:
        identities = list_identities(cluster)
    except KubectlError as error:
        if error.is_forbidden:
            return []
        raise
    return [
        f"The agent {name} is still active, and may repeat its changes. To stop it: {format_command('suspend', name)}"
        for name, each in identities.items()
        if author_name.casefold() in (name, *_list_subject_usernames(each))
        and not is_suspended(each)
    ]


def _list_subject_usernames(identity: JsonObject) -> Iterator[str]:
    for kind, namespace, name in read_agent(identity).subjects:
        if namespace:
            yield f"system:serviceaccount:{namespace}:{name}"
        elif kind == "User":
            yield name.casefold()
