"""`kubectl countersign resume`: ends a suspension.

That removes protection, so the webhook decides on it like on any such change (invariant 10).
"""

import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from json import dumps
from typing import Final

from countersign.api.suspension import ANNOTATION_RESUMED, is_suspended
from countersign.api.views import read_agent
from countersign.cli.arguments import command_parser, kubectl_of
from countersign.cli.kubectl import Cluster, KubectlError, at_once
from countersign.cli.suspended_agents import (
    IDENTITIES,
    add_agent_arguments,
    agent_names,
    list_identities,
    unknown_agent,
)
from countersign.cli.terminal import Terminal, complain
from countersign.kube.api import Clock
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject
from countersign.kube.errors import CountersignError
from countersign.kube.words import listed

_EXAMPLES: Final = """\
  {program} resume kiro
  {program} resume --all"""
_POLL: Final = 0.2
_PATIENCE: Final = 30.0
_NAMED: Final = 10
_NO_PERMISSION: Final = "You do not have permission to resume agents. Ask a cluster administrator, or somebody with the ClusterRole countersign-agent-owner."


def resume_command(arguments: Sequence[str]) -> int:
    """Exit status 0: the agents can write. 1: one is still suspended."""
    parser = command_parser(
        "resume",
        "Allow a suspended agent to write again. If that requires approval, run the command again after it is approved.",
        _EXAMPLES,
    )
    add_agent_arguments(parser, "resume all suspended agents")
    options = parser.parse_args(arguments)
    return resume(kubectl_of(options), Terminal(), SystemClock(), agent_names(parser, options))


def resume(
    cluster: Cluster,
    terminal: Terminal,
    clock: Clock,
    names: Sequence[str],
    pause: Callable[[float], None] = time.sleep,
) -> int:
    """`names`: empty for all agents. Raises CountersignError."""
    known = list_identities(cluster)
    for name in names:
        if name not in known:
            raise unknown_agent(name, list(known))
    agents = [name for name in names or known if _id(known[name])]
    if active := [name for name in names if name not in agents]:
        terminal.say(f"Not suspended, so there is nothing to resume: {listed(active, _NAMED)}.")
    if not agents:
        if not names:
            terminal.say("No agent is suspended.")
        return 0
    errors = at_once(*(partial(_end, cluster, name, known[name]) for name in agents))
    for error in filter(None, errors):
        if error.not_permitted:
            raise CountersignError(_NO_PERMISSION) from error
        complain(error)
    ended = {
        name: _id(known[name]) for name, error in zip(agents, errors, strict=True) if not error
    }
    if ended:
        _wait(cluster, clock, ended, pause)
        terminal.say(
            f"Resumed: {listed(list(ended), _NAMED)}. Approvals that have not expired can be used again."
        )
    return 1 if any(errors) else 0


def _id(identity: JsonObject | None) -> str:
    return read_agent(identity).suspension.id


def _end(cluster: Cluster, name: str, identity: JsonObject) -> KubectlError | None:
    if not is_suspended(identity):
        return None  # an earlier run has done it
    patch = {"metadata": {"annotations": {ANNOTATION_RESUMED: _id(identity)}}}
    try:
        cluster.text("patch", IDENTITIES, name, "--type=merge", f"--patch={dumps(patch)}")
    except KubectlError as error:
        return error
    return None


def _wait(
    cluster: Cluster, clock: Clock, ended: Mapping[str, str], pause: Callable[[float], None]
) -> None:
    """The operator removes a suspension once a dry run shows that the API server has dropped it.

    Raises CountersignError.
    """
    end = clock.monotonic() + _PATIENCE
    while True:
        known = list_identities(cluster)
        waiting = [name for name in ended if _id(known.get(name))]
        if again := [name for name in waiting if _id(known[name]) != ended[name]]:
            raise CountersignError(
                f"Somebody has suspended {listed(again, _NAMED)} again. Before you resume it, see who and why with: kubectl countersign doctor"
            )
        if not waiting:
            return
        if clock.monotonic() >= end:
            raise CountersignError(
                f"{listed(waiting, _NAMED)} cannot write yet: the operator has not removed the suspension within {_PATIENCE:.0f} s. "
                "The agent is resumed as soon as the operator runs. Check the operator with: kubectl countersign doctor"
            )
        pause(_POLL)
