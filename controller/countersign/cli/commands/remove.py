"""`kubectl countersign remove reviewer` and `remove agent`, the inverses of `add`.

They send ordinary requests, and so need the same approvals as kubectl.
cli/registering/removal.py plans them.
"""

import argparse
import json
from collections.abc import Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING, Final

from countersign.api.names import GROUP
from countersign.api.views import read_agent, read_reviewer
from countersign.cli.arguments import build_command_parser, build_kubectl, parse_text_argument
from countersign.cli.cluster.kubectl import KubectlClient, list_objects, run_concurrently
from countersign.cli.commands.add import find_existing_reviewer, is_reviewer_username
from countersign.cli.console.confirmation import require_confirmation
from countersign.cli.console.manifest_lines import format_object, format_subjects
from countersign.cli.console.terminal import Terminal
from countersign.cli.registering.agent_setup import build_agent_manifests
from countersign.cli.registering.apply import (
    derive_resource_name,
    get_context_name,
    get_existing_object,
)
from countersign.cli.registering.resource_names import derive_agent_name
from countersign.cli.registering.sponsors import build_sponsor_patches
from countersign.cli.reviewing.request_names import REVIEWERS
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject, get_name, get_namespace, get_string
from countersign.kube.errors import CountersignError
from countersign.presentation.text import Caution, Success

if TYPE_CHECKING:
    from countersign.cli.cluster.access import RbacObjects
    from countersign.cli.registering.removal import RemovalPlan, Step

_REVIEWER_EXAMPLES: Final = """\
  {program} remove reviewer bob                    Bob can no longer approve, or start agents
  {program} remove reviewer frank@example.com      the same for a sponsor who is no reviewer
  {program} remove reviewer bob --dry-run=client   only show the plan"""
_AGENT_EXAMPLES: Final = """\
  {program} remove agent kiro                    delete its ServiceAccount and bindings, then unregister it
  {program} remove agent kiro --dry-run=client   only show the plan"""


def reviewer_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "remove reviewer",
        "Remove a person's Reviewer, and the permissions to review and to start agents that `add` gave them.",
        _REVIEWER_EXAMPLES,
    )
    parser.add_argument(
        "name",
        type=parse_text_argument,
        metavar="NAME",
        help="the person's username, or the name of a Reviewer",
    )
    _add_flags(parser)
    options = parser.parse_args(arguments)
    from countersign.cli.cluster import access  # noqa: PLC0415  # Imported lazily: `--help` does not need the schemas
    from countersign.cli.registering import removal  # noqa: PLC0415  # Imported lazily: `--help` does not need the schemas

    cluster = build_kubectl(options)
    reviewer = find_existing_reviewer(cluster, options.name)
    if options.name != get_name(reviewer) and not is_reviewer_username(options.name, reviewer):
        reviewer = {}  # It is somebody else with a similar username.
    kinds = (f"agentidentities.{GROUP}", REVIEWERS, f"protectedenvironments.{GROUP}", "namespaces")
    identities, *others = run_concurrently(
        *(partial(list_objects, cluster, each) for each in kinds)
    )
    snapshot = access.build_snapshot(identities, *others)
    plan = removal.plan_reviewer_removal(
        options.name, reviewer, _require_rbac(cluster), snapshot, SystemClock().now()
    )
    if not plan.steps:
        raise CountersignError(
            f"There is no Reviewer {options.name}, and no agent that `add` lets this username start. To list the reviewers, run: kubectl get {REVIEWERS}"
        )
    warnings = [*plan.warnings, *_describe_sponsor_patches(reviewer, identities)]
    return _run_plan(cluster, plan._replace(warnings=warnings), options)


def _describe_sponsor_patches(
    reviewer: JsonObject, identities: Sequence[JsonObject]
) -> Iterator[str]:
    """Yields commands that add the reviewer's usernames to the agents that they sponsor.

    `remove` prints the commands and does not run them: a change of sponsors can require approval.
    """
    person = read_reviewer(reviewer)
    if commands := list(build_sponsor_patches(map(read_agent, identities), [person])):
        yield f"If {person.name} becomes a reviewer again under another name, they could approve the agents that they sponsor. To prevent that, store their usernames:"
        for command in commands:
            yield f"  {command}"


def agent_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "remove agent",
        "Delete the ServiceAccount, roles and bindings that `add agent` created, and then the AgentIdentity. It changes nothing if the agent would keep other permissions.",
        _AGENT_EXAMPLES,
    )
    parser.add_argument(
        "name", metavar="NAME", type=derive_agent_name, help="the name of the agent"
    )
    _add_flags(parser)
    options = parser.parse_args(arguments)
    from countersign.cli.registering import removal  # noqa: PLC0415  # Imported lazily: `--help` does not need the schemas

    cluster = build_kubectl(options)
    manifests = {each["kind"]: each for each in build_agent_manifests(options.name, [])}
    identity = get_existing_object(cluster, manifests["AgentIdentity"])
    account = get_existing_object(cluster, manifests["ServiceAccount"])
    plan = removal.plan_agent_removal(options.name, identity, account, _require_rbac(cluster))
    if not plan.steps:
        raise CountersignError(
            f"There is no agent {options.name}. To list the agents, run: kubectl get agentidentities.{GROUP}"
        )
    return _run_plan(cluster, plan, options)


def _add_flags(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "-y", "--yes", action="store_true", help="remove without asking for confirmation"
    )
    parser.add_argument("--dry-run", choices=("client",), help="show the plan and change nothing")


def _require_rbac(cluster: KubectlClient) -> RbacObjects:
    from countersign.cli.cluster.access import fetch_rbac  # noqa: PLC0415  # Imported lazily: `--help` does not need the schemas

    rbac = fetch_rbac(cluster)
    if rbac is None:
        raise CountersignError(
            "You may not list all roles and bindings. Nothing was changed. Ask a cluster administrator to run this command."
        )
    return rbac


def _run_plan(cluster: KubectlClient, plan: RemovalPlan, options: argparse.Namespace) -> int:
    """Shows the plan, asks for confirmation, and runs its steps.

    It stops at the first failure, so that no agent is unregistered while its credentials work.
    """
    terminal = Terminal()
    for step in plan.steps:
        terminal.print_line(_describe_step(step))
    for warning in plan.warnings:
        terminal.print_line(Caution(warning))
    if options.dry_run:
        return 0
    if not options.yes:
        require_confirmation(terminal, f"Remove this from {get_context_name(cluster)}?", "--yes")
    for done, step in enumerate(plan.steps):
        try:
            _run_step(cluster, step)
        except CountersignError:
            terminal.print_line(
                f"Stopped at {format_object(step.document)}, after {done} of {len(plan.steps)} steps. The same command continues from there."
            )
            raise
    terminal.print_line(Success("Removed."))
    return 0


def _describe_step(step: Step) -> str:
    if step.subjects:
        return f"Remove {format_subjects(step.subjects)} from {format_object(step.document)}"
    return f"Delete {format_object(step.document)}"


def _run_step(cluster: KubectlClient, step: Step) -> None:
    document = step.document
    target = [derive_resource_name(document), get_name(document)]
    if namespace := get_namespace(document):
        target.append(f"--namespace={namespace}")
    if step.subjects:
        version = get_string(document, "metadata", "resourceVersion")
        patch = {"metadata": {"resourceVersion": version}, "subjects": step.remaining_subjects}
        cluster.run_streaming("patch", *target, "--type=merge", f"--patch={json.dumps(patch)}")
    else:
        cluster.run_streaming("delete", *target, "--ignore-not-found", "--timeout=60s")
