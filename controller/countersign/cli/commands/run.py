"""`kubectl countersign run` and `kubeconfig` give an agent its own identity instead of the user's.

`run` starts the agent. `kubeconfig` only prints its credentials.
"""

import argparse
import json
import os
import shlex
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from countersign.api.names import GROUP
from countersign.api.usernames import casefold_username, omit_short_names
from countersign.api.views import read_agent, read_reviewer
from countersign.cli.arguments import (
    build_command_parser,
    build_kubectl,
    build_kubectl_per_context,
    fail_for_missing_double_dash,
    reject_empty_value,
    split_at_double_dash,
)
from countersign.cli.cluster.kubectl import (
    KubectlClient,
    KubectlError,
    fetch_username,
    list_objects,
)
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.cli.registering.agent_setup import build_agent_manifests, omit_cluster_wide_grants
from countersign.cli.registering.apply import apply_manifests, get_existing_object
from countersign.cli.registering.resource_names import derive_agent_name
from countersign.cli.reviewing.request_names import REVIEWERS
from countersign.cli.running import child_process
from countersign.cli.running.agent_kubeconfig import (
    AgentCredentialFiles,
    build_token_kubeconfig,
    create_private_temp_dir,
)
from countersign.cli.running.agent_token import (
    TOKEN_DURATION,
    build_not_sponsor_error,
    fetch_agent_identity,
    find_agent_service_account,
)
from countersign.cli.running.impersonation import describe_how_agent_can_bypass
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject
from countersign.kube.errors import CountersignError
from countersign.kube.times import format_stored_time
from countersign.presentation.change_requests import find_reviewer
from countersign.presentation.text import Caution, Muted, Strong

_EXIT_USAGE_ERROR: Final = 2

_RUN_EXAMPLES: Final = """\
  {program} run kiro -- claude                      start Claude Code as the agent kiro
  {program} run --new kiro -n payments -- claude    create the agent first, with permissions in one namespace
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
    own, command = split_at_double_dash(arguments)
    parser = build_command_parser(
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
        type=derive_agent_name,
        help=f"name of an AgentIdentity (kubectl get agentidentities.{GROUP})",
    )
    parser.add_argument(
        "--new",
        action="store_true",
        help="first create the agent's ServiceAccount, AgentIdentity and RBAC bindings, if they are missing",
    )
    _add_namespace_flag(parser, "; with --new, the only one in which it gets permissions")
    parser.add_argument(
        "--keep",
        action="append",
        default=[],
        metavar="NAME",
        help="pass this environment variable to the program although it holds a credential (repeatable)",
    )
    options, rest = parser.parse_known_args(own)
    if rest and not rest[0].startswith("-"):
        fail_for_missing_double_dash(parser, own, rest[0])
    parser.parse_args(own)  # Parse again, to fail on any unknown arguments that remain
    if options.new:
        reject_empty_value(parser, "--namespace", options.namespace)
    if not command:
        Terminal(sys.stderr).print_line(
            f"Specify the command to start after --, for example: {get_program_name()} run {options.agent} -- claude"
        )
        return _EXIT_USAGE_ERROR
    child_process.install_exit_handlers()
    return run_agent(
        build_kubectl_per_context(options),
        options.agent,
        command,
        terminal=Terminal(sys.stderr),
        new=options.new,
        namespace=options.namespace or "",
        variables_to_keep=options.keep,
        overrides_kubeconfig=overrides_kubeconfig,
    )


def kubeconfig_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "kubeconfig",
        "Print a kubeconfig with a short-lived token of an agent's ServiceAccount. Anyone who can read it can act as that agent until the token expires. "
        "If you start the agent yourself, use `run` instead, which renews the token and deletes it afterwards.",
        _KUBECONFIG_EXAMPLES,
    )
    parser.add_argument(
        "agent",
        metavar="AGENT",
        type=derive_agent_name,
        help=f"name of an AgentIdentity (kubectl get agentidentities.{GROUP})",
    )
    parser.add_argument(
        "--duration",
        default=TOKEN_DURATION,
        metavar="TIME",
        help="how long the token is valid (default: %(default)s)",
    )
    _add_namespace_flag(parser, "")
    options = parser.parse_args(arguments)
    child_process.install_exit_handlers()
    made, ends = build_token_kubeconfig(
        build_kubectl(options), options.agent, options.duration, options.namespace or ""
    )
    Terminal().print_lines(json.dumps(made, indent=2))
    Terminal(sys.stderr).print_line(f"The token expires at {format_stored_time(ends)}.")
    return 0


def run_agent(
    clusters: Sequence[KubectlClient],
    agent: str,
    command: Sequence[str],
    *,
    terminal: Terminal,
    new: bool = False,
    namespace: str = "",
    variables_to_keep: Sequence[str] = (),
    overrides_kubeconfig: Callable[[str], bool] = lambda _: False,
) -> int:
    """Runs the command with the agent's credentials, and returns its exit status.

    Raises CountersignError only before the child process starts, never after.
    """
    path = child_process.resolve_program_path(command[0])
    left_out = [
        name
        for name in child_process.find_credential_variables(os.environ)
        if name not in variables_to_keep
    ]
    with create_private_temp_dir() as folder:
        own = AgentCredentialFiles(agent, Path(folder), left_out)
        messages: dict[
            str, None
        ] = {}  # A dict as an ordered set, because several clusters may give the same message
        for cluster in clusters:
            if new:
                try:
                    create_agent(cluster, agent, namespace, terminal)
                except KubectlError as error:
                    raise (
                        build_not_sponsor_error(cluster, agent, error)
                        if error.is_rbac_denial
                        else error
                    ) from None
            messages |= dict.fromkeys(
                add_agent_credentials_for_cluster(own, cluster, agent, namespace)
            )
        if child_process.may_hand_off_to_another_process(command[0]):
            warning = f"{command[0]} may hand its work to a process that is already running, or runs elsewhere. That process may act as you, not as {agent}."
            terminal.print_line(
                Caution(warning),
                f" Start {command[0]} first, and run this in its terminal: {get_program_name()} run {agent} -- COMMAND",
            )
        elif overrides_kubeconfig(command[0]):
            terminal.print_line(
                Caution(
                    f"{command[0]} is configured by autorun, which takes precedence: its commands use the agent and contexts that autorun set, not those given here. To change them, run autorun again."
                )
            )
        else:
            for sentence in messages:
                terminal.print_line(sentence)
        _warn_of_credentials_agent_can_reach(terminal, agent, left_out)

        # The expiry times of tokens whose renewal failed, so that the user is warned only once for
        # each.
        late = set[str]()

        def renew_tokens() -> float:
            for token in own.tokens:
                try:
                    token.renew_token()
                except (CountersignError, OSError) as error:
                    if token.expires_at not in late:
                        late.add(token.expires_at)
                        # The terminal may have been closed while the agent keeps running.
                        with suppress(OSError):
                            terminal.print_lines(
                                f"The token of {agent} could not be renewed, and expires at {format_stored_time(token.expires_at)}. The renewal is retried automatically; if your own session has expired, log in again. Error: {error}"
                            )
            return own.get_seconds_until_renewal(SystemClock().now())

        environment = {name: value for name, value in os.environ.items() if name not in left_out}
        return child_process.run_child_process(
            [path, *command[1:]],
            {**environment, "KUBECONFIG": str(own.kubeconfig)},
            renew_tokens,
            own.get_seconds_until_renewal(SystemClock().now()),
        )


def add_agent_credentials_for_cluster(
    credential_files: AgentCredentialFiles, cluster: KubectlClient, agent: str, namespace: str
) -> Iterator[str]:
    """Adds the agent's credentials for one cluster to its kubeconfig.

    Yields messages for the user. Raises CountersignError.
    """
    identity = fetch_agent_identity(cluster, agent)
    username = credential_files.add_cluster(cluster, identity, namespace)
    how = (
        "not as you"
        if find_agent_service_account(identity)
        else "identified as an agent, with the permissions of those credentials"
    )
    yield Strong(f"{agent} runs as {username}, {how}.")
    if warning := describe_how_agent_can_bypass(cluster, identity, namespace):
        yield Caution(warning)
    if not _is_user_sponsor(cluster, identity):
        yield Caution(
            f"Its sponsor is {' and '.join(omit_short_names(read_agent(identity).sponsors))}, not you, so Countersign attributes its requests to them. To become a sponsor, ask a cluster administrator to run: {get_program_name()} add agent {agent} --sponsor {shlex.quote(fetch_username(cluster))}"
        )


def _warn_of_credentials_agent_can_reach(
    terminal: Terminal, agent: str, removed_variables: Sequence[str]
) -> None:
    if handed := [name for name in removed_variables if name != "KUBECONFIG"]:
        terminal.print_line(
            Muted(
                f"Credentials removed from the agent's environment: {', '.join(handed)}. To pass one on, add --keep NAME."
            )
        )
    if logins := child_process.find_cluster_credential_files(
        Path.home(), os.environ.get("KUBECONFIG", "")
    ):
        terminal.print_line(
            Caution(f"The agent can still read other cluster credentials: {', '.join(logins)}."),
            f" With those, it would not be identified as {agent}.",
        )
    if files := child_process.find_credential_files(Path.home()):
        terminal.print_line(
            Muted(f"The agent can still read your files, including {', '.join(files)}.")
        )
    if logins or files:
        terminal.print_line(
            Muted("To prevent this, run the agent in a container or as another user.")
        )


def _is_user_sponsor(cluster: KubectlClient, identity: JsonObject) -> bool:
    """Whether the current user is a sponsor of this agent, under any of their usernames.

    Also returns True if the agent lists no sponsors, or if the user lacks the permission to check.
    """
    sponsors = set(map(casefold_username, read_agent(identity).sponsors))
    try:
        username = fetch_username(cluster)
        if not sponsors or casefold_username(username) in sponsors:
            return True
        person = find_reviewer(username, list_objects(cluster, REVIEWERS))
    except KubectlError as error:
        if error.is_forbidden:
            return True
        raise
    return not sponsors.isdisjoint(map(casefold_username, read_reviewer(person).aliases))


def create_agent(
    cluster: KubectlClient, agent: str, namespace: str, terminal: Terminal, *, yes: bool = False
) -> None:
    """Creates the agent's missing objects, after the user has confirmed.

    Raises CountersignError if another agent has the name, or if a new one gets no namespace.
    """
    documents = build_agent_manifests(
        agent,
        [fetch_username(cluster)],
        create_namespace=True,
        allowed_namespaces=[namespace] if namespace else [],
    )
    identity = next(each for each in documents if each["kind"] == "AgentIdentity")
    if live := get_existing_object(cluster, identity):
        if find_agent_service_account(live) != find_agent_service_account(identity):
            raise CountersignError(
                f"Agent {agent!a} already exists with another ServiceAccount. Remove --new to use it, or choose another name."
            )
        identity["spec"] = live["spec"]  # Keep the existing identity's sponsors
    elif not namespace:
        raise CountersignError(
            f"Say where the agent {agent} may work: add -n NAMESPACE. Nothing was changed. For --read or --all-namespaces, use: {get_program_name()} add agent {agent}"
        )
    apply_manifests(cluster, terminal, omit_cluster_wide_grants(documents), yes=yes)


def _add_namespace_flag(parser: argparse.ArgumentParser, help_suffix: str) -> None:
    parser.add_argument(
        "-n",
        "--namespace",
        metavar="NAME",
        help=f"the default namespace for the agent's commands, instead of your current one{help_suffix}",
    )
