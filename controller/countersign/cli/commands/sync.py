"""`kubectl countersign sync`: makes the cluster's agents and reviewers match a roster.

It sends ordinary requests, and so needs the same approvals as kubectl.
cli/registering/roster_plan.py plans them.
"""

import sys
from collections import defaultdict
from collections.abc import Sequence
from functools import partial
from typing import Final

from countersign.api.names import GROUP, RBAC
from countersign.api.sentences import AWAITS_APPROVAL, parse_pending_request_name
from countersign.cli.arguments import build_command_parser, build_kubectl
from countersign.cli.cluster.kubectl import (
    Kubectl,
    KubectlClient,
    KubectlError,
    list_objects,
    run_concurrently,
)
from countersign.cli.console.confirmation import require_confirmation
from countersign.cli.console.manifest_lines import format_object
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.cli.registering.agent_setup import AGENTS_NAMESPACE
from countersign.cli.registering.apply import (
    derive_resource_name,
    get_context_name,
    wait_until_enforced,
)
from countersign.cli.registering.roster_file import Roster, read_roster
from countersign.cli.registering.roster_plan import Plan, plan_sync
from countersign.cli.registering.roster_steps import Change, Phase, Step
from countersign.kube.clock import SystemClock
from countersign.kube.document import get_name, get_namespace
from countersign.kube.errors import CountersignError
from countersign.presentation.text import Caution, Success
from countersign.rbac.objects import COLLECTIONS

EXIT_AWAITS_APPROVAL: Final = 75
_EXAMPLES: Final = """\
  {program} sync roster.yaml                    show the plan, ask, and apply it
  {program} sync roster.yaml --dry-run=client   check a pull request"""


def sync_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "sync",
        "Make the agents and reviewers match a roster. It first takes away, and then adds. "
        f"It exits with {EXIT_AWAITS_APPROVAL} if only approvals are missing.",
        _EXAMPLES,
    )
    parser.add_argument("file", metavar="FILE", help="the roster")
    parser.add_argument(
        "-y", "--yes", action="store_true", help="apply the plan without asking for confirmation"
    )
    parser.add_argument("--dry-run", choices=("client",), help="show the plan and change nothing")
    options = parser.parse_args(arguments)
    roster = read_roster(options.file)
    cluster = build_kubectl(options, retry=True)
    terminal = Terminal()

    plan = _fetch_plan(cluster, roster)
    _show_plan(terminal, plan)
    status = 0
    if plan.steps and not options.dry_run:
        if not options.yes:
            for error in plan.errors:
                terminal.print_line(Caution(error))
            require_confirmation(terminal, f"Apply this to {get_context_name(cluster)}?", "--yes")
        status = _run_steps(cluster, plan.steps)
    if plan.errors:
        raise CountersignError("\n".join(plan.errors))
    if status == EXIT_AWAITS_APPROVAL:
        terminal.print_line(
            f"Only approvals are missing. Ask reviewers to run `{get_program_name()} approve NAME`, and then repeat this command."
        )
    if status or (options.dry_run and plan.steps):
        return status
    if plan.steps and _fetch_plan(cluster, roster).steps:
        raise CountersignError("The cluster has changed meanwhile. Run the command again.")
    terminal.print_line(Success("The cluster matches the roster."))
    return 0


def _fetch_plan(cluster: KubectlClient, roster: Roster) -> Plan:
    """Reads each kind in one request, however many people there are."""
    ours = [f"{kind}.{GROUP}" for kind in ("reviewers", "agentidentities", "protectedenvironments")]
    kinds = ",".join(["namespaces", *ours, *(f"{kind}.{RBAC}" for kind in COLLECTIONS)])
    progress = Terminal(sys.stderr)
    with progress.show_progress():
        progress.set_progress("Comparing the roster with the cluster")
        objects, accounts = run_concurrently(
            partial(list_objects, cluster, kinds, "--all-namespaces", "--chunk-size=0"),
            partial(
                list_objects, cluster, "serviceaccounts", f"-n={AGENTS_NAMESPACE}", "--chunk-size=0"
            ),
        )
        return plan_sync(roster, [*objects, *accounts], SystemClock().now())


def _show_plan(terminal: Terminal, plan: Plan) -> None:
    changes: dict[str, list[Change]] = defaultdict(list)
    for step in plan.steps:
        changes[step.person] += step.changes
    for person in sorted(changes):
        summary = _summarize_changes(changes[person]) or "update roles and bindings"
        terminal.print_line(f"{person}: {summary}" if person else summary)
    for warning in plan.warnings:
        terminal.print_line(Caution(warning))


def _summarize_changes(changes: Sequence[Change]) -> str:
    """Returns a text such as "remove keys old; add permissions in search, shop"."""
    items: dict[str, list[str]] = defaultdict(list)
    for action, item in dict.fromkeys(changes):
        items[action].append(item)
    return "; ".join(f"{action} {', '.join(names)}" for action, names in items.items())


def _run_steps(cluster: Kubectl, steps: Sequence[Step]) -> int:
    """Runs one phase after another, prints the errors, and returns the exit status.

    A failure stops only the later steps of the same person. Registrations are sent in any case,
    because they grant no permission, and one run should open all change requests.
    """
    terminal = Terminal(sys.stderr)
    stopped_people = set()
    status = 0
    with cluster.share_login(), terminal.show_progress():
        for phase in Phase:
            due = [step for step in steps if step.phase is phase]
            if phase is not Phase.REGISTER:
                due = [step for step in due if step.person not in stopped_people]
            errors = run_concurrently(
                *(partial(_try_step, cluster, terminal, step) for step in due)
            )
            for step, error in zip(due, errors, strict=True):
                if not error:
                    continue
                stopped_people.add(step.person)
                # The rest of such a denial is advice for somebody who makes the change by hand.
                request = parse_pending_request_name(error)
                reason = f"{AWAITS_APPROVAL}: {request}" if request else error
                terminal.print_lines(Caution(f"{format_object(step.target)}: "), reason)
                # Pipelines may accept 75, so it must not hide access that somebody has kept.
                if phase is Phase.REVOKE or not request:
                    status = 1
                elif status == 0:
                    status = EXIT_AWAITS_APPROVAL
    return status


def _try_step(cluster: KubectlClient, terminal: Terminal, step: Step) -> str:
    """Returns the error, or "" if the step has succeeded."""
    terminal.set_progress(f"Applying the plan: {format_object(step.target)}")
    try:
        if step.verb == "wait":
            wait_until_enforced(cluster, step.target)
        else:
            cluster.send_raw_request(step.verb, _build_path(step), step.body)
    except CountersignError as error:
        is_gone = step.verb == "delete" and isinstance(error, KubectlError) and error.is_not_found
        return "" if is_gone else str(error)
    return ""


def _build_path(step: Step) -> str:
    version = step.target["apiVersion"]
    parts = ["/api" if version == "v1" else "/apis", version]
    if namespace := get_namespace(step.target):
        parts += ["namespaces", namespace]
    parts.append(derive_resource_name(step.target).partition(".")[0])
    if step.verb != "create":
        parts.append(get_name(step.target))
    return "/".join(parts)
