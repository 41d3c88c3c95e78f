"""`kubectl countersign run` and `kubeconfig`: start an agent under its own identity, not under the
person's.
"""

import argparse
import json
import os
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from countersign.api.names import GROUP
from countersign.api.usernames import folded
from countersign.api.views import read_agent, read_reviewer
from countersign.cli import child_process
from countersign.cli.agent_kubeconfig import Login, kubeconfig_with_token, private_folder
from countersign.cli.agent_setup import agent_documents
from countersign.cli.agent_token import LIFETIME, account_in, identity_of, not_yours
from countersign.cli.apply import add, existing
from countersign.cli.arguments import (
    ask_for_dashes,
    command_parser,
    contexts_of,
    divided,
    kubectl_of,
)
from countersign.cli.impersonation import why_not_held
from countersign.cli.kubectl import Cluster, KubectlError, list_all, username_of
from countersign.cli.program_name import program
from countersign.cli.request_names import REVIEWERS
from countersign.cli.resource_names import agent_name
from countersign.cli.terminal import Part, Terminal, bold, dim, yellow
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject
from countersign.kube.errors import CountersignError
from countersign.presentation.change_requests import reviewer_of

_UNUSABLE: Final = 2

_RUN_EXAMPLES: Final = """\
  {program} run kiro -- claude                      start Claude Code as the agent kiro
  {program} run --new kiro -- claude                create the agent first (asks for confirmation)
  {program} run --new kiro -n payments -- claude    the same, with permissions in one namespace only
  {program} run --keep GH_TOKEN kiro -- codex       pass one of your own credentials to it
  {program} run --context a --context b kiro -- claude    use two clusters; context a is the default
  {program} run --context my-agent assisted -- claude     use credentials that identify it as an agent but have your permissions
"""
_KUBECONFIG_EXAMPLES: Final = """\
  (umask 077; {program} kubeconfig kiro > kiro.kubeconfig)
                                   write a private kubeconfig file for a program that you do not start yourself
  {program} kubeconfig kiro --duration 8h
"""


def run_command(arguments: Sequence[str], overrides_kubeconfig: Callable[[str], bool]) -> int:
    """The exit status is the child's.

    `overrides_kubeconfig`: whether a program's own settings replace the KUBECONFIG that it gets.
    """
    own, command = divided(arguments)
    parser = command_parser(
        "run",
        "Start a program, such as a coding agent, under an agent's own identity. It gets a short-lived token of the agent's ServiceAccount, and none of "
        "your credentials in its environment. An agent without a ServiceAccount uses the credentials of the context, which must match its AgentIdentity.",
        _RUN_EXAMPLES,
    )
    parser.usage = (
        f"{parser.prog} [--new] [--context NAME]... [-n NAMESPACE] [--keep NAME] AGENT -- COMMAND"
    )
    parser.add_argument(
        "agent",
        metavar="AGENT",
        type=agent_name,
        help=f"name of an AgentIdentity (kubectl get agentidentities.{GROUP})",
    )
    parser.add_argument(
        "--new",
        action="store_true",
        help="first create the agent's ServiceAccount, AgentIdentity and RBAC bindings, if they are missing",
    )
    _add_namespace(parser, "; with --new, the only one in which it gets permissions")
    parser.add_argument(
        "--keep",
        action="append",
        default=[],
        metavar="NAME",
        help="pass this environment variable to the program although it holds a credential (repeatable)",
    )
    options, rest = parser.parse_known_args(own)
    if rest and not rest[0].startswith("-"):
        ask_for_dashes(parser, own, rest[0])
    parser.parse_args(own)  # refuses the rest
    if not command:
        Terminal(sys.stderr).say(
            f"Specify the command to start after --, for example: {program()} run {options.agent} -- claude"
        )
        return _UNUSABLE
    child_process.end_in_order()
    return run_agent(
        contexts_of(options),
        options.agent,
        command,
        terminal=Terminal(sys.stderr),
        new=options.new,
        namespace=options.namespace,
        keep=options.keep,
        overrides_kubeconfig=overrides_kubeconfig,
    )


def kubeconfig_command(arguments: Sequence[str]) -> int:
    parser = command_parser(
        "kubeconfig",
        "Print a kubeconfig with a short-lived token of an agent's ServiceAccount. Anyone who can read it can act as that agent until the token expires. "
        "If you start the agent yourself, use `run` instead, which renews the token and deletes it afterwards.",
        _KUBECONFIG_EXAMPLES,
    )
    parser.add_argument(
        "agent",
        metavar="AGENT",
        type=agent_name,
        help=f"name of an AgentIdentity (kubectl get agentidentities.{GROUP})",
    )
    parser.add_argument(
        "--duration",
        default=LIFETIME,
        metavar="TIME",
        help="how long the token is valid (default: %(default)s)",
    )
    _add_namespace(parser, "")
    options = parser.parse_args(arguments)
    child_process.end_in_order()
    made, ends = kubeconfig_with_token(
        kubectl_of(options), options.agent, options.duration, options.namespace
    )
    Terminal().say(json.dumps(made, indent=2))
    Terminal(sys.stderr).say(f"The token expires at {ends}.")
    return 0


def run_agent(
    clusters: Sequence[Cluster],
    agent: str,
    command: Sequence[str],
    *,
    terminal: Terminal,
    new: bool = False,
    namespace: str = "",
    keep: Sequence[str] = (),
    overrides_kubeconfig: Callable[[str], bool] = lambda _: False,
) -> int:
    """Raises CountersignError before the child is started, never after."""
    path = child_process.program(command[0])
    left_out = [name for name in child_process.credentials_in(os.environ) if name not in keep]
    with private_folder() as folder:
        own = Login(agent, Path(folder), left_out)
        told: dict[Part, None] = {}  # each sentence once, if several clusters give the same
        for cluster in clusters:
            if new:
                try:
                    make_agent(cluster, agent, namespace, terminal)
                except KubectlError as error:
                    raise (
                        not_yours(cluster, agent, error) if error.not_permitted else error
                    ) from None
            told |= dict.fromkeys(log_in(own, cluster, agent, namespace))
        if child_process.starts_elsewhere(command[0]):
            said = f"{command[0]} may hand its work to a process that is already running, or runs elsewhere. That process may act as you, not as {agent}."
            terminal.say(
                yellow(said),
                f" Start {command[0]} first, and run this in its terminal: {program()} run {agent} -- COMMAND",
            )
        elif overrides_kubeconfig(command[0]):
            terminal.say(
                yellow(
                    f"{command[0]} is configured by autorun, which takes precedence: its commands use the agent and contexts that autorun set, not those given here. To change them, run autorun again."
                )
            )
        else:
            for sentence in told:
                terminal.say(sentence)
        _tell_what_it_reaches(terminal, agent, left_out)

        # Tokens that could not be renewed: the person reads this only once for each.
        late = set[str]()

        def renew() -> float:
            for token in own.tokens:
                try:
                    token.renew()
                except (CountersignError, OSError) as error:
                    if token.ends not in late:
                        late.add(token.ends)
                        # The terminal may be closed while the agent goes on.
                        with suppress(OSError):
                            terminal.say(
                                f"The token of {agent} could not be renewed, and expires at {token.ends}. The renewal is retried automatically; if your own session has expired, log in again. Error: {error}"
                            )
            return own.due(SystemClock().now())

        environment = {name: value for name, value in os.environ.items() if name not in left_out}
        return child_process.run(
            [path, *command[1:]],
            {**environment, "KUBECONFIG": str(own.kubeconfig)},
            renew,
            own.due(SystemClock().now()),
        )


def log_in(own: Login, cluster: Cluster, agent: str, namespace: str) -> Iterator[Part]:
    """Log the agent in to a cluster.

    Yields sentences that the person should read. Raises CountersignError.
    """
    identity = identity_of(cluster, agent)
    username = own.add(cluster, identity, namespace)
    how = (
        "not as you"
        if account_in(identity)
        else "identified as an agent, with the permissions of those credentials"
    )
    yield bold(f"{agent} runs as {username}, {how}.")
    if warning := why_not_held(cluster, identity, namespace):
        yield yellow(warning)
    if not _is_sponsor(cluster, identity):
        yield yellow(
            f"Its sponsor is {' and '.join(read_agent(identity).sponsors)}, not you, so Countersign attributes its requests to them. To become a sponsor, ask a cluster administrator to run: {program()} add agent {agent} --sponsor YOUR_USERNAME"
        )


def _tell_what_it_reaches(terminal: Terminal, agent: str, left_out: Sequence[str]) -> None:
    if handed := [name for name in left_out if name != "KUBECONFIG"]:
        terminal.say(
            dim(
                f"Credentials removed from the agent's environment: {', '.join(handed)}. To pass one on, add --keep NAME."
            )
        )
    if logins := child_process.logins_in_reach(Path.home(), os.environ.get("KUBECONFIG", "")):
        terminal.say(
            yellow(f"The agent can still read other cluster credentials: {', '.join(logins)}."),
            f" With those, it would not be identified as {agent}.",
        )
    if files := child_process.files_in_reach(Path.home()):
        terminal.say(dim(f"The agent can still read your files, including {', '.join(files)}."))
    if logins or files:
        terminal.say(dim("To prevent this, run the agent in a container or as another user."))


def _is_sponsor(cluster: Cluster, identity: JsonObject) -> bool:
    """Whether the person is a sponsor of this agent, under any of their usernames.

    True if they have no right to find out.
    """
    sponsors = set(map(folded, read_agent(identity).sponsors))
    try:
        username = username_of(cluster)
        if not sponsors or folded(username) in sponsors:
            return True
        person = reviewer_of(username, list_all(cluster, REVIEWERS))
    except KubectlError as error:
        if error.forbidden:
            return True
        raise
    return not sponsors.isdisjoint(map(folded, read_reviewer(person).aliases))


def make_agent(
    cluster: Cluster, agent: str, only_in: str, terminal: Terminal, *, yes: bool = False
) -> None:
    """Create the missing objects of the agent, after the person has agreed.

    Raises CountersignError if another agent has the name.
    """
    documents = agent_documents(
        agent, [username_of(cluster)], new_namespace=True, only_in=[only_in] if only_in else []
    )
    identity = next(each for each in documents if each["kind"] == "AgentIdentity")
    if live := existing(cluster, identity):
        if account_in(live) != account_in(identity):
            raise CountersignError(
                f"Agent {agent!a} already exists with another ServiceAccount. Remove --new to use it, or choose another name."
            )
        identity["spec"] = live["spec"]  # its sponsors stay
    add(cluster, terminal, documents, yes=yes)


def _add_namespace(parser: argparse.ArgumentParser, more: str) -> None:
    parser.add_argument(
        "-n",
        "--namespace",
        default="",
        metavar="NAME",
        help=f"the default namespace for the agent's commands, instead of your current one{more}",
    )
