"""`kubectl countersign add agent`: registers an agent, the people who run it, and its rights.

It can also register an agent for each person in a file, or for all logins with a group.
"""

import argparse
import re
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from countersign.api.views import read_agent, read_reviewer
from countersign.cli.agent_setup import (
    AGENT_ROLE,
    agent_documents,
    limited_binding,
    marked_agents,
    personal_agent,
)
from countersign.cli.apply import add_flags, existing, is_dry_run, submit
from countersign.cli.arguments import command_parser, kubectl_of
from countersign.cli.kubectl import Cluster, list_all, username_of
from countersign.cli.program_name import program
from countersign.cli.request_names import REVIEWERS
from countersign.cli.resource_names import agent_name, namespace_name
from countersign.cli.saved_keys import key_lines
from countersign.cli.terminal import Terminal
from countersign.kube.document import JsonObject
from countersign.kube.errors import CountersignError

_EXAMPLES: Final = """\
  {program} add agent kiro                               create a ServiceAccount, an AgentIdentity and cluster-wide permissions
  {program} add agent kiro -n payments                   the same, with permissions in one namespace only
  {program} add agent kiro --sponsor frank@example.com   make Frank its sponsor, who can start it with `run`
  {program} add agent claude --each people.txt           create one agent per person in a file: claude-frank, claude-erin
  {program} add agent assisted --group via-agent         treat users in this group as agents; they keep their permissions
  {program} add agent bot --account ci/bot --sponsor bob register an existing ServiceAccount; it keeps its permissions"""

_PEOPLE: Final = "one username per line, as `kubectl auth whoami` shows it to that person"
_NO_USERNAME: Final = re.compile('[,;<>"\\t\N{REPLACEMENT CHARACTER}]|@\\S+ ')
"""Characters that no username has.

A table, an address book or a file in another encoding has them.
"""
_HEADER: Final = re.compile(
    r"((primary|work|user)[-_ ]?)?(e-?mail|mail|user|(principal[-_ ]?)?name|login|upn|id|people|person|member|sponsor)"
    r"([-_ ]?address(es)?|s)?:?",
    re.IGNORECASE,
)
"""What spreadsheets and directories call such a column."""


def agent_command(arguments: Sequence[str]) -> int:
    parser = command_parser(
        "add agent",
        "Register an agent: its ServiceAccount, its sponsors (the people who run it), and its RBAC permissions. Without -n, the agent gets write access in all namespaces.",
        _EXAMPLES,
    )
    parser.add_argument("name", metavar="NAME", type=agent_name, help="the name of the agent")
    parser.add_argument(
        "--sponsor",
        action="append",
        default=[],
        metavar="NAME",
        help="the username or Reviewer name of a person who runs the agent, and so may not approve its requests (default: you)",
    )
    parser.add_argument(
        "-n",
        "--namespace",
        action="append",
        default=[],
        metavar="NAME",
        type=namespace_name,
        help="grant permissions only in this namespace (repeatable; default: all namespaces)",
    )
    others = parser.add_mutually_exclusive_group()
    others.add_argument(
        "--each",
        metavar="FILE",
        help="create one agent for each person in this file, which has one username per line",
    )
    others.add_argument(
        "--group",
        metavar="NAME",
        help="treat every user in this group as an agent, with that person's username and permissions",
    )
    others.add_argument(
        "--account",
        metavar="NAMESPACE/NAME",
        help="use this existing ServiceAccount, which keeps its permissions",
    )
    add_flags(parser)
    options = parser.parse_args(arguments)
    if (options.account or options.group) and options.namespace:
        parser.error("--account and --group do not change permissions: remove --namespace")
    if (options.each or options.group) and options.sponsor:
        parser.error(
            "with --each and --group, each person is the sponsor of their own agent: remove --sponsor"
        )
    namespace, _, account = (options.account or "").partition("/")
    if options.account and not (namespace and account):
        parser.error(
            f"--account {options.account}: use the form NAMESPACE/NAME, such as ci/{options.account.strip('/') or 'bot'}"
        )
    if options.group:
        return submit(options, marked_agents(options.name, options.group))
    if options.each:
        return submit(options, agents_for(options.name, people_in(options.each), options.namespace))
    sponsors = options.sponsor or [username_of(kubectl_of(options))]
    if not is_dry_run(options):
        sponsors = new_sponsors(kubectl_of(options), options.name, sponsors)
    if options.account:
        documents = [
            each
            for each in agent_documents(options.name, sponsors)
            if each["kind"] == "AgentIdentity"
        ]
        documents[0]["spec"]["subjects"] = [
            {"kind": "ServiceAccount", "namespace": namespace, "name": account}
        ]
        return submit(options, documents)
    return submit(options, _one_agent(options, sponsors))


def _one_agent(options: argparse.Namespace, sponsors: Sequence[str]) -> list[JsonObject]:
    """The objects of one agent with its own account. Raises KubectlError."""
    is_live = not is_dry_run(options)
    starters = logins_of(kubectl_of(options), options.sponsor) if is_live else options.sponsor
    documents = agent_documents(
        options.name, sponsors, new_namespace=True, only_in=options.namespace, starters=starters
    )
    if (
        is_live
        and not options.namespace
        and existing(kubectl_of(options), limited_binding(options.name, {}))
    ):
        return [
            each for each in documents if each.get("roleRef", {}).get("name") != AGENT_ROLE
        ]  # the agent already has rights in some namespaces only
    return list(documents)


def new_sponsors(cluster: Cluster, agent: str, sponsors: Sequence[str]) -> list[str]:
    """Those who are not the agent's sponsors yet, by their username or their Reviewer.

    Raises KubectlError.
    """
    [identity] = (
        each for each in agent_documents(agent, sponsors) if each["kind"] == "AgentIdentity"
    )
    known = logins_of(cluster, read_agent(existing(cluster, identity)).sponsors)
    return [each for each in sponsors if not known or not {*logins_of(cluster, [each])} <= {*known}]


def logins_of(cluster: Cluster, sponsors: Sequence[str]) -> list[str]:
    """The usernames of the sponsors, since RBAC does not know Reviewers. Raises KubectlError."""
    if not sponsors:
        return []
    known = {each.name: each.usernames for each in map(read_reviewer, list_all(cluster, REVIEWERS))}
    return [username for sponsor in sponsors for username in known.get(sponsor) or [sponsor]]


def agents_for(name: str, people: Sequence[str], only_in: Sequence[str]) -> list[JsonObject]:
    """The objects of one agent for each of these usernames.

    Raises CountersignError if two people would get the same agent.
    """
    owners: dict[str, str] = {}
    for person in people:
        agent = personal_agent(name, person)
        if owners.setdefault(agent, person) != person:
            raise CountersignError(
                f"{owners[agent]} and {person} would both get the agent {agent}. Remove the second from the file, and register their agent separately: "
                f"{program()} add agent OTHER --sponsor {person}"
            )
    documents: list[JsonObject] = []
    for agent, person in owners.items():
        documents += agent_documents(
            agent, [person], new_namespace=not documents, only_in=only_in, starters=[person]
        )
    return documents


def people_in(file: str) -> list[str]:
    """The usernames in a file, one a line. Raises CountersignError."""
    try:
        # People save names with the same editors as keys.
        lines = key_lines(Path(file).expanduser().read_bytes())
    except (OSError, RuntimeError) as error:
        raise CountersignError(
            f"{file} cannot be read: {getattr(error, 'strerror', None) or error}. Check the path and its permissions."
        ) from None
    lines = [_first_cell(line) for line in lines]
    if lines and _HEADER.fullmatch(lines[0]):
        Terminal(sys.stderr).say(
            f"{file}: the first line, {lines.pop(0)!a}, was skipped as a header."
        )
    for line in lines:
        if (
            _NO_USERNAME.search(line)
            or not line.replace("\u200c", "").replace("\u200d", "").isprintable()
        ):
            raise CountersignError(
                f"{file}: {line!a} is not a username. Write {_PEOPLE}, and save the file as UTF-8."
            )
    if not any(lines):
        raise CountersignError(f"{file} contains no usernames. Write {_PEOPLE}.")
    first, *others = people = list(filter(None, lines))
    if "@" not in first and " " in first and others and all("@" in each for each in others):
        raise CountersignError(
            f"{file}: the first line, {first!a}, looks like a header. Remove it; if it is a username, move it down."
        )
    return people


def _first_cell(line: str) -> str:
    """Without a list's bullet, a trailing comment, empty cells and quotes.

    A `#` inside a word stays, as in the username https://issuer#frank.
    """
    cell = re.sub(r"^[-*]\s+|\s+(#|//).*", "", line).rstrip(",; \t")
    quoted = re.fullmatch("[\"'\u2018\u201c\u201e](.*)[\"'\u2019\u201c\u201d]", cell)
    return quoted[1].strip() if quoted else cell
