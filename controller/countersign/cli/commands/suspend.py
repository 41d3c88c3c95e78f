"""`kubectl countersign suspend`: makes the API server deny an agent's writes.

The command writes the suspension into the AgentIdentity's status. The operator compiles it into an
admission policy, and a dry run proves that the API server has loaded that policy.
"""

import secrets
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property, partial
from json import dumps
from typing import Final

from countersign.api import sentences
from countersign.api.names import MANUAL
from countersign.api.suspension import MAX_REASON, describe_suspension, is_suspended
from countersign.api.types import Suspension
from countersign.cli.arguments import build_command_parser, build_kubectl, parse_text_argument
from countersign.cli.cluster.kubectl import (
    KubectlClient,
    KubectlError,
    fetch_username,
    run_concurrently,
)
from countersign.cli.commands.suspend_access import (
    AgentPermissions,
    find_operator_namespace,
    read_operator_heartbeat,
)
from countersign.cli.commands.suspended_agents import (
    IDENTITIES,
    add_agent_arguments,
    build_unknown_agent_error,
    list_identities,
    parse_agent_names,
    parse_suspension,
)
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal, print_error
from countersign.kube.api import Clock
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject
from countersign.kube.errors import CountersignError
from countersign.kube.times import render_time
from countersign.kube.words import format_truncated_list
from countersign.presentation.text import Alert

_EXAMPLES: Final = """\
  {program} suspend kiro --reason "deletes ConfigMaps in shop"
  {program} suspend --all       suspend every agent that is currently registered"""
_POLL_SECONDS: Final = 0.1
_EXPECTED_SECONDS: Final = 1.5
"""How long a suspension usually takes.

The API server reloads admission policies about once a second.
"""
_LEASE_RENEWAL_SECONDS: Final = 5.0
"""A running operator renews its Lease within this time, since it does so every two seconds."""
_TIMEOUT_SECONDS: Final = 30.0
"""How many seconds to wait for the suspension while the operator is running."""
_MAX_KUBECTL_PROCESSES: Final = 8
_MAX_NAMES_LISTED: Final = 10
_NO_PERMISSION: Final = "You do not have permission to suspend agents. Ask a cluster administrator, or somebody with the ClusterRole countersign-suspend."
_DELETED: Final = (
    "Somebody has just deleted the AgentIdentity, and only a registered agent can be suspended."
)
_NO_OPERATOR: Final = "No operator is running, so the suspension takes effect only when the operator starts. Until then the agent can still write. Find out why Countersign's operator is down with: kubectl countersign doctor"


def suspend_command(arguments: Sequence[str]) -> int:
    """Exit status 0: the agents are suspended. 1: one of them is unknown or may still write."""
    parser = build_command_parser(
        "suspend",
        "Stop an agent: the API server denies its writes, exec, attach and port-forward. It can still read.",
        _EXAMPLES,
    )
    add_agent_arguments(parser, "suspend all registered agents")
    parser.add_argument(
        "--reason",
        type=parse_text_argument,
        default="",
        metavar="TEXT",
        help="why the agent is suspended; it sees this text in each denial",
    )
    options = parser.parse_args(arguments)
    names = parse_agent_names(parser, options)
    # Sanitize the user's `--reason` text, so that one that is too long or not UTF-8 cannot delay
    # suspending the agent.
    reason = options.reason.encode(errors="replace").decode()
    reason = reason if len(reason) <= MAX_REASON else f"{reason[: MAX_REASON - 1]}…"
    return suspend_agents(build_kubectl(options), Terminal(), SystemClock(), names, reason)


def suspend_agents(
    cluster: KubectlClient,
    terminal: Terminal,
    clock: Clock,
    names: Sequence[str],
    reason: str = "",
    pause: Callable[[float], None] = time.sleep,
) -> int:
    """Suspends the agents, waits for proof of that, and prints what the user still has to do.

    An empty `names` suspends all agents. Returns 1 if a name is unknown, if a suspension is not
    proven, or if an agent may be able to bypass it, and otherwise 0. Raises CountersignError.
    """
    username, known = run_concurrently(
        partial(fetch_username, cluster), partial(list_identities, cluster)
    )
    agents = _select_agents(names, known)
    if not agents:
        return 1
    new = Suspension(secrets.token_hex(4), username, clock.now(), reason)
    stored = _write_suspensions(cluster, agents, new)
    with ThreadPoolExecutor(1) as pool:  # It reads the agents' permissions during the wait.
        reading = pool.submit(AgentPermissions.from_cluster, cluster, list(agents.values()))
        outcome = _wait_until_suspended(cluster, terminal, clock, stored, pause)
        _print_suspended_agents(terminal, {name: stored[name] for name in outcome.proven}, new)
        unproven = [name for name in agents if name not in outcome.proven]
        if unproven:
            _print_unproven_agents(cluster, terminal, unproven, stored, outcome.fault)
        permissions = reading.result()
    permissions.print_bindings_to_remove(terminal, unproven)
    has_no_bypass = permissions.print_ways_to_bypass_suspension(terminal, outcome.proven)
    if outcome.proven:
        _print_next_steps(terminal, outcome.proven)
    are_all_known = all(name in known for name in names)
    return 0 if are_all_known and not unproven and has_no_bypass else 1


def _select_agents(names: Sequence[str], known: Mapping[str, JsonObject]) -> dict[str, JsonObject]:
    """Returns the AgentIdentities with these names, or all of them if `names` is empty.

    For an unknown name it only prints an error, because a misspelt name must not prevent suspending
    the other agents. Raises CountersignError if `names` is empty and no agent is registered.
    """
    if not names and not known:
        raise CountersignError(
            "No agent is registered, so none was suspended. Check that this is the right context: kubectl config current-context"
        )
    agents = {}
    for name in names or known:
        if name in known:
            agents[name] = known[name]
        else:
            print_error(build_unknown_agent_error(name, list(known)))
    return agents


def _patch_identity_statuses(
    cluster: KubectlClient, names: Sequence[str], body: JsonObject, *flags: str
) -> list[KubectlError]:
    """Patches the status of each AgentIdentity, and returns the errors.

    One error may concern several identities.
    """

    def patch_batch(batch: Sequence[str]) -> KubectlError | None:
        try:
            cluster.run_text(
                "patch",
                IDENTITIES,
                *batch,
                "--subresource=status",
                "--type=merge",
                f"--patch={dumps(body)}",
                *flags,
            )
        except KubectlError as error:
            return error
        return None

    # Distribute the names evenly over the kubectl processes.
    parts = [
        names[start::_MAX_KUBECTL_PROCESSES]
        for start in range(min(len(names), _MAX_KUBECTL_PROCESSES))
    ]
    return list(filter(None, run_concurrently(*(partial(patch_batch, part) for part in parts))))


def _write_suspensions(
    cluster: KubectlClient, agents: Mapping[str, JsonObject], new_suspension: Suspension
) -> dict[str, Suspension]:
    """Suspends the agents that are not suspended yet. Returns each agent's stored suspension.

    An agent is omitted if it was deleted. Raises CountersignError.
    """
    active = [name for name, each in agents.items() if not is_suspended(each)]
    written = {
        "id": new_suspension.id,
        "by": new_suspension.by,
        "since": render_time(new_suspension.since),
        "reason": new_suspension.reason,
    }
    errors = (
        _patch_identity_statuses(cluster, active, {"status": {"suspension": written}})
        if active
        else []
    )
    if not errors:
        return {
            name: new_suspension if name in active else parse_suspension(agents[name])
            for name in agents
        }
    # Somebody else may have suspended or deleted one of the agents concurrently.
    agents = {name: each for name, each in list_identities(cluster).items() if name in agents}
    stored = {name: parse_suspension(each) for name, each in agents.items() if is_suspended(each)}
    if len(stored) == len(agents):
        return stored
    if errors[0].is_rbac_denial:
        raise CountersignError(_NO_PERMISSION) from errors[0]
    raise errors[0]


@dataclass(frozen=True, slots=True)
class _SuspensionResult:
    proven: Sequence[str]
    fault: str = ""
    """Why the other agents' suspensions are not proven to be in force."""


def _wait_until_suspended(
    cluster: KubectlClient,
    terminal: Terminal,
    clock: Clock,
    stored_suspensions: Mapping[str, Suspension],
    sleep: Callable[[float], None],
) -> _SuspensionResult:
    """Repeats a dry run until it proves that each suspension is in force.

    The dry run is an empty patch of the AgentIdentity's status. Once the API server enforces a
    suspension, it denies that dry run with a message that contains the suspension's ID.

    It gives up after `_TIMEOUT_SECONDS`, or if no operator is running. Raises CountersignError.
    """
    began = clock.monotonic()
    waiting = list(stored_suspensions)
    fault = ""
    operator = _OperatorLivenessCheck(cluster, terminal, clock)
    while waiting and not fault:
        errors = _patch_identity_statuses(cluster, waiting, {}, "--dry-run=server")
        if any(error.is_rbac_denial for error in errors):
            raise CountersignError(_NO_PERMISSION)
        denials = "\n".join(error.answer for error in errors)
        enforced_ids = sentences.parse_suspension_ids_from_denials(denials)
        waiting = [
            name for name in waiting if enforced_ids.get(name) != stored_suspensions[name].id
        ]
        if not waiting:
            break
        waited = clock.monotonic() - began
        if waited >= _TIMEOUT_SECONDS:
            fault = _describe_timeout(errors, operator.namespace)
        elif waited >= _EXPECTED_SECONDS and operator.is_down():
            fault = f"{_NO_OPERATOR} To see why, run: kubectl -n {operator.namespace} get pods"
        sleep(_POLL_SECONDS)
    return _SuspensionResult([name for name in stored_suspensions if name not in waiting], fault)


def _describe_timeout(dry_run_errors: Sequence[KubectlError], operator_namespace: str) -> str:
    """The message quotes the first error that is not the proof of a suspension, if there is one."""
    lines = [
        f"The suspension is stored, but a dry run could not verify it within {_TIMEOUT_SECONDS:.0f} s."
    ]
    for error in dry_run_errors:
        if not sentences.parse_suspension_ids_from_denials(error.answer):
            lines.append(str(error))
            break
    lines.append(
        f"To see why, run: kubectl -n {operator_namespace} logs deployment/countersign-operator"
    )
    return "\n".join(lines)


class _OperatorLivenessCheck:
    """Detects a stopped operator.

    It compares two reads of the operator's Lease, so that this machine's clock does not matter.
    """

    def __init__(self, cluster: KubectlClient, terminal: Terminal, clock: Clock) -> None:
        self._cluster = cluster
        self._terminal = terminal
        self._clock = clock
        self._last: tuple[str | None, float] | None = None
        """The latest heartbeat, and when to read the next one."""

    @cached_property
    def namespace(self) -> str:
        return find_operator_namespace(self._cluster)

    def is_down(self) -> bool:
        """Returns False until two reads of the Lease have shown that the operator is down."""
        if self._last is None:
            self._terminal.print_line("Waiting for the operator to write the admission policy…")
        elif self._clock.monotonic() < self._last[1]:
            return False
        heartbeat = read_operator_heartbeat(self._cluster, self.namespace)
        if self._last is not None and heartbeat is not None and heartbeat == self._last[0]:
            return True
        self._last = (heartbeat, self._clock.monotonic() + _LEASE_RENEWAL_SECONDS)
        return False


def _print_suspended_agents(
    terminal: Terminal, enforced_suspensions: Mapping[str, Suspension], new_suspension: Suspension
) -> None:
    if not enforced_suspensions:
        return
    if now := [name for name, each in enforced_suspensions.items() if each.id == new_suspension.id]:
        terminal.print_line(f"Suspended: {format_truncated_list(now, _MAX_NAMES_LISTED)}.")
    earlier: dict[Suspension, list[str]] = {}
    for name, each in enforced_suspensions.items():
        if each.id != new_suspension.id:
            earlier.setdefault(each, []).append(name)
    for each, names in earlier.items():
        terminal.print_line(
            f"Already suspended: {format_truncated_list(names, _MAX_NAMES_LISTED)}, {describe_suspension(each)}."
        )
    terminal.print_lines(
        "The API server denies writes, exec, attach and port-forward (verified by a dry run). Reading still works.\n"
        f"Sessions that are already open continue, and so do running pods and Jobs: {MANUAL}operations/suspend-an-agent.md#limits"
    )


def _print_unproven_agents(
    cluster: KubectlClient,
    terminal: Terminal,
    names: Sequence[str],
    stored: Collection[str],
    fault: str,
) -> None:
    """Prints one line for each cause. `fault` says why the `stored` suspensions are not proven."""
    registered: Collection[str] = names
    with suppress(KubectlError):  # The user must learn in any case that the agents can write.
        registered = list_identities(cluster)
    by_cause: dict[str, list[str]] = {}
    for name in names:
        cause = fault if name in stored and name in registered else _DELETED
        by_cause.setdefault(cause, []).append(name)
    for cause, affected in by_cause.items():
        listed = format_truncated_list(affected, _MAX_NAMES_LISTED)
        terminal.print_lines(Alert(f"NOT IN FORCE: {listed} can still write. "), cause)


def _print_next_steps(terminal: Terminal, names: Sequence[str]) -> None:
    one = names[0] if len(names) == 1 else "AGENT"
    terminal.print_line(f"To list its changes:  {get_program_name()} changes --by {one}")
    terminal.print_line(f"To resume it:         {get_program_name()} resume {one}")
