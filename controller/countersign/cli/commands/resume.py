"""`kubectl countersign resume`: ends an agent's suspension.

That removes protection, so the webhook decides on it as on any such change
(invariant "removing protection").
"""

import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from json import dumps
from typing import Final

from countersign.api.names import ANNOTATION_REASON, MAX_REQUEST_REASON
from countersign.api.sentences import parse_pending_request_name
from countersign.api.suspension import ANNOTATION_RESUMED, is_suspended
from countersign.api.views import read_agent
from countersign.cli.arguments import build_command_parser, build_kubectl, parse_text_argument
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.cli.commands.suspended_agents import (
    IDENTITIES,
    add_agent_arguments,
    build_unknown_agent_error,
    list_identities,
    parse_agent_names,
)
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal, print_error
from countersign.cli.reviewing.request_names import CHANGE_REQUESTS
from countersign.kube.api import Clock
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject
from countersign.kube.errors import CountersignError
from countersign.kube.words import format_truncated_list

_EXAMPLES: Final = """\
  {program} resume kiro --reason "its prompt is fixed"
  {program} resume --all"""
_POLL_SECONDS: Final = 0.2
_TIMEOUT_SECONDS: Final = 30.0
_MAX_NAMES_LISTED: Final = 10
_NO_PERMISSION: Final = "You do not have permission to resume agents. Ask a cluster administrator, or somebody with the ClusterRole countersign-agent-owner."


def resume_command(arguments: Sequence[str]) -> int:
    """Exit status 0: the agents can write. 1: one is still suspended."""
    parser = build_command_parser(
        "resume",
        "Allow a suspended agent to write again. If that requires approval, run the command again after it is approved.",
        _EXAMPLES,
    )
    add_agent_arguments(parser, "resume all suspended agents")
    parser.add_argument(
        "--reason",
        type=parse_text_argument,
        default="",
        metavar="TEXT",
        help="why the agent may write again; reviewers see it, if resuming requires approval",
    )
    options = parser.parse_args(arguments)
    names = parse_agent_names(parser, options)
    if len(options.reason) > MAX_REQUEST_REASON:
        parser.error(f"shorten --reason to at most {MAX_REQUEST_REASON} characters")
    return resume_agents(
        build_kubectl(options), Terminal(), SystemClock(), names, reason=options.reason
    )


def resume_agents(
    cluster: KubectlClient,
    terminal: Terminal,
    clock: Clock,
    names: Sequence[str],
    pause: Callable[[float], None] = time.sleep,
    *,
    reason: str = "",
) -> int:
    """Asks to resume the agents, and waits until the operator has resumed them.

    An empty `names` resumes all agents. Returns 1 if one of the requests failed, for example
    because it requires approval, and otherwise 0. Raises CountersignError.
    """
    known = list_identities(cluster)
    agents = _select_suspended_agents(terminal, names, known)
    if not agents:
        return 0
    errors = run_concurrently(
        *(partial(_request_resume, cluster, name, known[name]) for name in agents)
    )
    ending_suspensions: dict[str, str] = {}
    for name, error in zip(agents, errors, strict=True):
        if error is None:
            ending_suspensions[name] = _get_suspension_id(known[name])
            continue
        if error.is_rbac_denial:
            raise CountersignError(_NO_PERMISSION) from error
        print_error(error)
        if request := parse_pending_request_name(error.answer):
            terminal.print_line(_give_reason(cluster, name, request, reason))
    if ending_suspensions:
        _wait_until_resumed(cluster, clock, ending_suspensions, pause)
        resumed = format_truncated_list(list(ending_suspensions), _MAX_NAMES_LISTED)
        terminal.print_line(
            f"Resumed: {resumed}. Approvals that have not expired can be used again."
        )
    return 1 if any(errors) else 0


def _select_suspended_agents(
    terminal: Terminal, names: Sequence[str], known: Mapping[str, JsonObject]
) -> list[str]:
    """Returns the suspended agents among `names`, or among all agents if `names` is empty.

    It tells the user if there is nothing to resume. Raises CountersignError for an unknown name.
    """
    for name in names:
        if name not in known:
            raise build_unknown_agent_error(name, list(known))
    suspended = [name for name in names or known if _get_suspension_id(known[name])]
    if active := [name for name in names if name not in suspended]:
        terminal.print_line(
            f"Not suspended, so there is nothing to resume: {format_truncated_list(active, _MAX_NAMES_LISTED)}."
        )
    if not names and not suspended:
        terminal.print_line("No agent is suspended.")
    return suspended


def _get_suspension_id(identity: JsonObject | None) -> str:
    return read_agent(identity).suspension.id


def _request_resume(cluster: KubectlClient, name: str, identity: JsonObject) -> KubectlError | None:
    if not is_suspended(identity):
        return None  # An earlier `resume` command has already asked to resume this agent
    patch = {"metadata": {"annotations": {ANNOTATION_RESUMED: _get_suspension_id(identity)}}}
    try:
        cluster.run_text("patch", IDENTITIES, name, "--type=merge", f"--patch={dumps(patch)}")
    except KubectlError as error:
        return error
    return None


def _give_reason(cluster: KubectlClient, agent: str, request: str, reason: str) -> str:
    """Stores the reason on the change request. Returns what to tell the user."""
    if not reason:
        return f'To give reviewers a reason, or change it: {get_program_name()} resume {agent} --reason "WHY"'
    try:
        cluster.run_text(
            "annotate", "--overwrite", CHANGE_REQUESTS, request, f"{ANNOTATION_REASON}={reason}"
        )
    except KubectlError as error:
        return f"Your reason could not be added to {request}, so tell the reviewers yourself. Error: {error}"
    return f"Reviewers see your reason in {request}."


def _wait_until_resumed(
    cluster: KubectlClient,
    clock: Clock,
    suspension_ids: Mapping[str, str],
    sleep: Callable[[float], None],
) -> None:
    """Waits until the operator removes the suspensions.

    The operator does that once a dry run shows that the API server no longer enforces them. Raises
    CountersignError.
    """
    end = clock.monotonic() + _TIMEOUT_SECONDS
    while True:
        known = list_identities(cluster)
        waiting = [name for name in suspension_ids if _get_suspension_id(known.get(name))]
        if again := [
            name for name in waiting if _get_suspension_id(known[name]) != suspension_ids[name]
        ]:
            raise CountersignError(
                f"Somebody has suspended {format_truncated_list(again, _MAX_NAMES_LISTED)} again. Before you resume it, see who and why with: kubectl countersign doctor"
            )
        if not waiting:
            return
        if clock.monotonic() >= end:
            raise CountersignError(
                f"{format_truncated_list(waiting, _MAX_NAMES_LISTED)} cannot write yet: the operator has not removed the suspension within {_TIMEOUT_SECONDS:.0f} s. "
                "The agent is resumed as soon as the operator runs. Check the operator with: kubectl countersign doctor"
            )
        sleep(_POLL_SECONDS)
