"""`kubectl countersign suspend`: makes the API server deny an agent's writes.

The command writes the suspension into the identity's status. The operator compiles it into an
admission policy, and a dry run proves that the API server has loaded that.
"""

import secrets
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import cached_property, partial
from json import dumps
from typing import Final

from countersign.api import sentences
from countersign.api.names import MANUAL
from countersign.api.suspension import MAX_REASON, describe, is_suspended
from countersign.api.types import Suspension
from countersign.cli.arguments import command_parser, kubectl_of
from countersign.cli.commands.suspend_access import (
    AgentAccess,
    operator_heartbeat,
    operator_namespace,
)
from countersign.cli.kubectl import Cluster, KubectlError, at_once, username_of
from countersign.cli.program_name import program
from countersign.cli.suspended_agents import (
    IDENTITIES,
    add_agent_arguments,
    agent_names,
    list_identities,
    suspension_of,
    unknown_agent,
)
from countersign.cli.terminal import Terminal, complain, red
from countersign.kube.api import Clock
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject
from countersign.kube.errors import CountersignError
from countersign.kube.times import render_time
from countersign.kube.words import listed

_EXAMPLES: Final = """\
  {program} suspend kiro --reason "deletes ConfigMaps in shop"
  {program} suspend --all       suspend every agent that is currently registered"""
_POLL: Final = 0.1
_USUAL: Final = 1.5
"""Seconds. The API server loads policies about once a second."""
_RENEWED_WITHIN: Final = 5.0
"""Seconds. The operator renews its Lease every two."""
_PATIENCE: Final = 30.0
"""Seconds to wait for an operator that runs."""
_PROCESSES: Final = 8
_NAMED: Final = 10
_NO_PERMISSION: Final = "You do not have permission to suspend agents. Ask a cluster administrator, or somebody with the ClusterRole countersign-undo."
_OLDER: Final = "This cluster's version of Countersign cannot suspend agents. Upgrade it."
_NO_OPERATOR: Final = (
    "No operator is running, so the suspension takes effect only when the operator starts."
)


def suspend_command(arguments: Sequence[str]) -> int:
    """Exit status 0: the agents are stopped. 1: one of them may still write."""
    parser = command_parser(
        "suspend",
        "Stop an agent: the API server denies its writes, exec, attach and port-forward. It can still read.",
        _EXAMPLES,
    )
    add_agent_arguments(parser, "suspend all registered agents")
    parser.add_argument(
        "--reason",
        default="",
        metavar="TEXT",
        help="why the agent is suspended; it sees this text in each denial",
    )
    options = parser.parse_args(arguments)
    names = agent_names(parser, options)
    # A reason that is too long or not UTF-8 must not delay the suspension.
    reason = options.reason.encode(errors="replace").decode()
    reason = reason if len(reason) <= MAX_REASON else f"{reason[: MAX_REASON - 1]}…"
    return suspend(kubectl_of(options), Terminal(), SystemClock(), names, reason)


def suspend(
    cluster: Cluster,
    terminal: Terminal,
    clock: Clock,
    names: Sequence[str],
    reason: str = "",
    pause: Callable[[float], None] = time.sleep,
) -> int:
    """`names`: empty for all agents. Raises CountersignError."""
    username, known = at_once(partial(username_of, cluster), partial(list_identities, cluster))
    if not names and not known:
        raise CountersignError(
            "No agent is registered, so none was suspended. Check that this is the right context: kubectl config current-context"
        )
    # A misspelt name must not keep the other agents running.
    unknown = [name for name in names if name not in known]
    for name in unknown:
        complain(unknown_agent(name, list(known)))
    agents = {name: known[name] for name in names or known if name in known}
    if not agents:
        return 1
    new = Suspension(secrets.token_hex(4), username, clock.now(), reason)
    stored = _store(cluster, agents, new)
    with ThreadPoolExecutor(1) as pool:
        reading = pool.submit(AgentAccess.read, cluster, list(agents.values()))
        outcome = _wait(cluster, terminal, clock, stored, pause)
        _show_proven(terminal, {name: stored[name] for name in outcome.proven}, new)
        unproven = [name for name in agents if name not in outcome.proven]
        if unproven:
            fault = outcome.fault if stored.keys() >= set(unproven) else _OLDER
            terminal.say(red(f"NOT IN FORCE: {listed(unproven, _NAMED)} can still write. "), fault)
        access = reading.result()
    access.show_bindings(terminal, unproven)
    is_closed = access.show_gaps(terminal, outcome.proven)
    if outcome.proven:
        _show_next_steps(terminal, outcome.proven)
    return 0 if is_closed and not unproven and not unknown else 1


def _patch(
    cluster: Cluster, names: Sequence[str], body: JsonObject, *flags: str
) -> list[KubectlError]:
    """Patch the status of each identity. Returns the errors; each may be about several."""

    def patch(part: Sequence[str]) -> KubectlError | None:
        try:
            cluster.text(
                "patch",
                IDENTITIES,
                *part,
                "--subresource=status",
                "--type=merge",
                f"--patch={dumps(body)}",
                *flags,
            )
        except KubectlError as error:
            return error
        return None

    parts = [names[start::_PROCESSES] for start in range(min(len(names), _PROCESSES))]
    return list(filter(None, at_once(*(partial(patch, part) for part in parts))))


def _store(
    cluster: Cluster, agents: Mapping[str, JsonObject], new: Suspension
) -> dict[str, Suspension]:
    """Suspend those that are not suspended yet. Returns each agent's suspension, as it is stored.

    An agent is missing if the cluster's version has no suspensions. Raises CountersignError.
    """
    active = [name for name, each in agents.items() if not is_suspended(each)]
    written = {"id": new.id, "by": new.by, "since": render_time(new.since), "reason": new.reason}
    errors = _patch(cluster, active, {"status": {"suspension": written}}) if active else []
    if not errors:
        return {name: new if name in active else suspension_of(agents[name]) for name in agents}
    # Somebody else may have suspended or deleted one of them at the same moment.
    agents = {name: each for name, each in list_identities(cluster).items() if name in agents}
    stored = {name: suspension_of(each) for name, each in agents.items() if is_suspended(each)}
    for error in errors if len(stored) < len(agents) else ():
        if error.not_permitted:
            raise CountersignError(_NO_PERMISSION) from error
        if sentences.OPERATOR_OWNS_STATUS not in error.answer:
            raise error
    return stored


@dataclass(frozen=True, slots=True)
class _Outcome:
    proven: Sequence[str]
    fault: str = ""
    """Why the others are not."""


def _wait(
    cluster: Cluster,
    terminal: Terminal,
    clock: Clock,
    stored: Mapping[str, Suspension],
    pause: Callable[[float], None],
) -> _Outcome:
    """Repeat the dry run until it proves each suspension. Raises CountersignError."""
    began, waiting, fault = clock.monotonic(), list(stored), ""
    operator = _Operator(cluster, terminal, clock)
    while waiting and not fault:
        errors = _patch(cluster, waiting, {}, "--dry-run=server")
        if any(error.not_permitted for error in errors):
            raise CountersignError(_NO_PERMISSION)
        proofs = sentences.parse_suspension_proofs("\n".join(error.answer for error in errors))
        waiting = [name for name in waiting if proofs.get(name) != stored[name].id]
        if not waiting:
            break
        waited = clock.monotonic() - began
        if waited >= _PATIENCE:
            said = next(
                (
                    f"{each}\n"
                    for each in errors
                    if not sentences.parse_suspension_proofs(each.answer)
                ),
                "",
            )
            fault = (
                f"The suspension is stored, but a dry run could not verify it within {_PATIENCE:.0f} s.\n"
                f"{said}To see why, run: kubectl -n {operator.namespace} logs deployment/countersign-operator"
            )
        elif waited >= _USUAL and operator.is_down():
            fault = f"{_NO_OPERATOR} To see why, run: kubectl -n {operator.namespace} get pods"
        pause(_POLL)
    return _Outcome([name for name in stored if name not in waiting], fault)


class _Operator:
    """Compares two reads of the operator's Lease, so that this machine's clock does not count."""

    def __init__(self, cluster: Cluster, terminal: Terminal, clock: Clock) -> None:
        self._cluster = cluster
        self._terminal = terminal
        self._clock = clock
        self._last: tuple[str | None, float] | None = None
        """The latest heartbeat, and when to read the next one."""

    @cached_property
    def namespace(self) -> str:
        return operator_namespace(self._cluster)

    def is_down(self) -> bool:
        """False until that is certain."""
        if self._last is None:
            self._terminal.say("Waiting for the operator to write the admission policy…")
        elif self._clock.monotonic() < self._last[1]:
            return False
        heartbeat = operator_heartbeat(self._cluster, self.namespace)
        if self._last is not None and heartbeat is not None and heartbeat == self._last[0]:
            return True
        self._last = (heartbeat, self._clock.monotonic() + _RENEWED_WITHIN)
        return False


def _show_proven(terminal: Terminal, proven: Mapping[str, Suspension], new: Suspension) -> None:
    if not proven:
        return
    if now := [name for name, each in proven.items() if each.id == new.id]:
        terminal.say(f"Suspended: {listed(now, _NAMED)}.")
    earlier: dict[Suspension, list[str]] = {}
    for name, each in proven.items():
        if each.id != new.id:
            earlier.setdefault(each, []).append(name)
    for each, names in earlier.items():
        terminal.say(f"Already suspended: {listed(names, _NAMED)}, {describe(each)}.")
    terminal.say(
        "The API server denies writes, exec, attach and port-forward (verified by a dry run). Reading still works.\n"
        f"Sessions that are already open continue, and so do running pods and Jobs: {MANUAL}suspend.md#limits"
    )


def _show_next_steps(terminal: Terminal, names: Sequence[str]) -> None:
    one = names[0] if len(names) == 1 else "AGENT"
    terminal.say(f"To list its changes:  {program()} changes --by {one}")
    terminal.say(f"To resume it:         {program()} resume {one}")
