"""`kubectl countersign protect` sets the approval rules of namespaces.

The rules apply to one namespace, or to all namespaces with a label.
"""

import argparse
import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from itertools import chain
from typing import Final

from countersign.api.names import API_VERSION, DEFAULT_ENVIRONMENT, GROUP, MANUAL
from countersign.api.types import AgentWrites, ProtectFrom, RecordDeletions, RetainVolumes
from countersign.api.views import read_environment, read_reviewer
from countersign.cli.arguments import build_command_parser, build_kubectl
from countersign.cli.cluster.kubectl import (
    KubectlClient,
    KubectlError,
    list_if_allowed,
    list_objects,
)
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.cli.registering.apply import (
    add_apply_flags,
    apply_or_print_manifests,
    get_existing_object,
    is_dry_run,
    merge_key_lists,
    wait_until_enforced,
)
from countersign.cli.registering.ci_users import (
    check_users_are_not_people,
    parse_user_argument,
    warn_of_likely_mistakes,
)
from countersign.cli.registering.resource_names import validate_namespace_name
from countersign.cli.reviewing.request_names import REVIEWERS
from countersign.decision.identify import ActorDirectory, Agent
from countersign.kube.document import Json, JsonObject, get_list, get_mapping, get_name
from countersign.kube.errors import CountersignError
from countersign.kube.words import format_truncated_list
from countersign.presentation.production import looks_like_production
from countersign.presentation.text import Caution

_DEFAULT_REQUIRED: Final = 2
_DEFAULT_OWN_WORK: Final = "24h"
_MAX_NAMES_LISTED: Final = 20
_NAME_LABEL: Final = "kubernetes.io/metadata.name"
_RESERVED_NAMES: Final = re.compile(f"(namespace-)*{DEFAULT_ENVIRONMENT}")
"""Namespace names that their environment cannot take, because another environment has that name.

The namespace `default` gets the environment `namespace-default`. So a namespace of that name gets
`namespace-namespace-default`, and so on.
"""

_EXAMPLES: Final = """\
  {program} protect payments --required 2 --team sre
  {program} protect payments --required 3                change only the number of approvals
  {program} protect payments --required 1 --retain-volumes Always    keep its disks for undo, whoever deletes them
  {program} protect payments --required 1 --record-deletions Always  likewise, copy its objects and Secrets
  {program} protect payments --required 1 --agent-writes OnApproval  agents need approval before they write there
  {program} protect vault --required 1 --from People     people need approval too
  {program} protect vault --exempt deploy@example.com    except for this pipeline
  {program} protect shop --people-confirm                people confirm their own deletions with a security key
  {program} protect production --selector tier=production --required 1 --from People    protect all namespaces with this label
  {program} protect payments --required 2 --dry-run=client -o yaml > payments.yaml"""


def protect_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "protect",
        "Create or update a ProtectedEnvironment, which sets how many reviewers must approve the deletion of a namespace, or of its volumes, workloads and Services.",
        _EXAMPLES,
    )
    parser.add_argument(
        "namespace",
        metavar="NAMESPACE",
        type=validate_namespace_name,
        help="the namespace to protect, or an existing environment; with --selector, a name for the ProtectedEnvironment",
    )
    parser.add_argument(
        "-l",
        "--selector",
        type=parse_label_selector,
        metavar="LABEL=VALUE",
        help="protect all namespaces with this label, including those created later",
    )
    parser.add_argument(
        "--required",
        type=int,
        metavar="NUMBER",
        help=f"how many reviewers must approve (default for a new environment: {_DEFAULT_REQUIRED}, or 1 with --people-confirm; the chart and the CRD default to 1)",
    )
    parser.add_argument(
        "--team",
        action="append",
        default=[],
        metavar="NAME",
        help="count only approvals by members of this team (repeatable)",
    )
    levels = [level.value for level in ProtectFrom]
    parser.add_argument(
        "--from",
        dest="protect_from",
        choices=levels,
        help=f"who needs approval (default for a new environment: {levels[0]})",
    )
    parser.add_argument(
        "--exempt",
        type=parse_user_argument,
        action="append",
        default=[],
        metavar="USER",
        help="a pipeline's username that needs no approval from this environment; * may stand for an IAM role's session name (repeatable)",
    )
    parser.add_argument(
        "--people-confirm",
        action="store_true",
        help="let people confirm their own changes by touching a security key, instead of waiting for approval",
    )
    parser.add_argument(
        "--retain-volumes",
        choices=[each.value for each in RetainVolumes],
        help="with Always, the disks of deleted PVCs stay for undo, whoever deletes them (default for a new environment: OnApproval)",
    )
    parser.add_argument(
        "--record-deletions",
        choices=[each.value for each in RecordDeletions],
        help="with Always, deleted objects and Secrets are copied for undo, whoever deletes them (default for a new environment: OnApproval)",
    )
    parser.add_argument(
        "--agent-writes",
        choices=[each.value for each in AgentWrites],
        help="an agent can write or exec there only after reviewers have approved its access, for up to an hour (default for a new environment: ordinary writes need no approval)",
    )
    add_apply_flags(parser)
    options = parser.parse_args(arguments)
    if options.people_confirm and options.protect_from == ProtectFrom.AGENTS:
        parser.error(
            "--people-confirm has no effect with --from Agents: use --from People or --from Everyone"
        )
    name, labels = options.namespace, options.selector
    if is_dry_run(options):
        _print_notes_on_pipelines(options)
        return apply_or_print_manifests(
            options,
            [
                build_environment_manifest(
                    name,
                    options.required,
                    options.team,
                    options.protect_from,
                    labels=labels,
                    allow_self_confirmation=options.people_confirm,
                    retain_volumes=options.retain_volumes,
                    record_deletions=options.record_deletions,
                    agent_writes=options.agent_writes,
                    exempt=options.exempt,
                )
            ],
        )
    cluster = build_kubectl(options)
    old = _get_environment_to_change(cluster, name, labels)
    document = build_environment_manifest(
        name,
        options.required,
        options.team,
        options.protect_from,
        old,
        labels,
        allow_self_confirmation=options.people_confirm,
        retain_volumes=options.retain_volumes,
        record_deletions=options.record_deletions,
        agent_writes=options.agent_writes,
        exempt=options.exempt,
    )
    check_enough_reviewers(cluster, document)
    if options.exempt:
        check_users_are_not_people(cluster, options.exempt)
        _check_users_are_not_agents(cluster, options.exempt)
    _print_notes_on_pipelines(options)
    if labels:
        for line in describe_covered_namespaces(cluster, document, labels):
            Terminal().print_line(line)
    if not old and options.required is None and not options.people_confirm:
        Terminal().print_line(
            f"This environment will require {_DEFAULT_REQUIRED} approvals, the default of `protect`. To change that, add --required NUMBER."
        )
    status = apply_or_print_manifests(options, [document], replace=True)
    # Also if nothing has changed: an earlier run may have failed after it stored the environment.
    wait_until_enforced(cluster, document)
    from countersign.cli.commands import protect_summary  # noqa: PLC0415  # Imported lazily: `--help` does not need the schemas

    for line in chain(
        protect_summary.describe_settings_in_force(cluster, get_name(document), options.exempt),
        protect_summary.describe_write_access(cluster, document),
    ):
        Terminal().print_line(line)
    return status


def _print_notes_on_pipelines(options: argparse.Namespace) -> None:
    """Prints notes on exempting pipelines.

    The user must see them before confirming, because adding an exemption later requires approval.
    """
    notes = []
    if options.people_confirm or options.protect_from not in (None, ProtectFrom.AGENTS):
        notes.append(
            f"Cloud identities, such as IAM roles and Google service accounts, count as people. To let such a pipeline delete without approval, use --exempt USER: {MANUAL}agents/ci.md#exempt-a-pipeline"
        )
    for user in options.exempt:
        notes += warn_of_likely_mistakes(user)
        notes.append(
            f"Once {user} is exempt, whoever can assume that role or use its credentials needs no approval from this environment."
        )
    if options.exempt and is_dry_run(options):
        notes.append("The cluster was not read, so check that --exempt matches no reviewer.")
    for note in notes:
        Terminal(sys.stderr).print_line(Caution(note))


def _check_users_are_not_agents(cluster: KubectlClient, users: Sequence[str]) -> None:
    """Raises CountersignError, because an exemption has no effect on an agent."""
    from countersign.api.v1alpha1 import parse_agent_identity  # noqa: PLC0415  # Imported lazily: `--help` does not need the schemas

    identities = list_if_allowed(cluster, f"agentidentities.{GROUP}") or ()
    directory = ActorDirectory(map(parse_agent_identity, identities), ())
    for who in map(directory.identify_username, users):
        if isinstance(who, Agent):
            raise CountersignError(
                f"{who.username} is the agent {who.identities[0]}, and agents cannot be exempted. Nothing was changed. Give the pipeline a role or account of its own."
            )


def parse_label_selector(selector: str) -> Mapping[str, str]:
    """Parses LABEL=VALUE[,LABEL=VALUE], as kubectl does. Raises CountersignError."""
    pairs = [
        re.fullmatch(r"\s*([^\s=!]+)\s*==?\s*([^\s=]*)\s*", part) for part in selector.split(",")
    ]
    found = {pair[1]: pair[2] for pair in pairs if pair}
    if len(found) < len(pairs):
        raise CountersignError(
            f"The selector {selector!a} is not supported. Use LABEL=VALUE, such as tier=production. For several values of one label, run protect once for each."
        )
    return found


def build_environment_manifest(
    namespace: str,
    required: int | None = None,
    teams: Sequence[str] = (),
    protect_from: str | None = None,
    old: JsonObject | None = None,
    labels: Mapping[str, str] | None = None,
    *,
    allow_self_confirmation: bool = False,
    retain_volumes: str | None = None,
    record_deletions: str | None = None,
    agent_writes: str | None = None,
    exempt: Sequence[str] = (),
) -> Json:
    """Builds the ProtectedEnvironment to apply.

    Fields that are not given keep their values and order from `old`, the existing environment.
    The users in `exempt` are added to its exemptions.

    The environment is named after the namespace, except for the namespace `default`, because the
    environment `default` protects the whole cluster. With `labels`, it covers all namespaces with
    these labels, and `namespace` is the name of the environment. Raises CountersignError.
    """
    if labels and namespace == DEFAULT_ENVIRONMENT:
        raise CountersignError(
            f"The name {namespace} is reserved for the ProtectedEnvironment that covers the whole cluster. Choose another name, such as production."
        )
    if allow_self_confirmation and not protect_from:
        # Confirmation by people has no effect in an environment that applies only to agents.
        applies_to_people = read_environment(old).protect_from not in ("", ProtectFrom.AGENTS)
        if not applies_to_people:
            protect_from = ProtectFrom.PEOPLE.value

    spec = dict(get_mapping(old, "spec") or _build_default_spec(namespace, labels, protect_from))
    if protect_from:
        spec["protectFrom"] = protect_from
    if allow_self_confirmation:
        spec["peopleConfirm"] = True
    if retain_volumes:
        spec["retainVolumes"] = retain_volumes
    if record_deletions:
        spec["recordDeletions"] = record_deletions
    if agent_writes:
        spec["agentWrites"] = agent_writes
    if exempt:
        users = [{"kind": "User", "name": user} for user in dict.fromkeys(exempt)]
        spec["except"] = merge_key_lists(get_list(old, "spec", "except"), users)

    approvals = dict(get_mapping(old, "spec", "approvals"))
    if not approvals:
        approvals["required"] = 1 if allow_self_confirmation else _DEFAULT_REQUIRED
    if required is not None:
        approvals["required"] = required
    if teams:
        approvals["teams"] = list(teams)
    spec["approvals"] = approvals

    name = f"namespace-{namespace}" if _RESERVED_NAMES.fullmatch(namespace) else namespace
    return {
        "apiVersion": API_VERSION,
        "kind": "ProtectedEnvironment",
        "metadata": {"name": name},
        "spec": spec,
    }


def _build_default_spec(
    namespace: str, labels: Mapping[str, str] | None, protect_from: str | None
) -> Json:
    """The spec of a new environment for the namespaces with `labels`, or else for `namespace`."""
    spec: Json = {
        "protectFrom": ProtectFrom.AGENTS.value,
        "namespaces": {"selector": {"matchLabels": labels or {_NAME_LABEL: namespace}}},
    }
    # Whoever rebuilds production is its creator, so own work would leave it unprotected from them.
    if labels and protect_from in (None, ProtectFrom.AGENTS):
        spec["ownWork"] = _DEFAULT_OWN_WORK
    return spec


def _get_environment_to_change(
    cluster: KubectlClient, name: str, labels: Mapping[str, str] | None
) -> JsonObject:
    """If no namespace has the name, it may be that of an environment that Helm does not manage."""
    try:
        return get_existing_environment(cluster, name, labels)
    except KubectlError as error:
        if not error.is_not_found:
            raise
        found = get_existing_object(cluster, build_environment_manifest(name))
        if not found or read_environment(found).is_from_chart:
            raise
        return found


def get_existing_environment(
    cluster: KubectlClient, namespace: str, labels: Mapping[str, str] | None = None
) -> JsonObject:
    """The existing environment of a namespace, or an empty object.

    Raises CountersignError if the namespace does not exist, or if the environment selects other
    namespaces.
    """
    if not labels:
        cluster.run_json("get", "namespaces", namespace)
    wanted = build_environment_manifest(namespace, labels=labels)
    found = get_existing_object(cluster, wanted)
    if found and read_environment(found).match_labels != read_environment(wanted).match_labels:
        name = get_name(found)
        raise CountersignError(
            f"ProtectedEnvironment {name} already exists and selects other namespaces. "
            f"{'Choose another name' if labels else 'Repeat its --selector'}, or change it: kubectl edit protectedenvironments.{GROUP} {name}"
        )
    return found


def describe_covered_namespaces(
    cluster: KubectlClient, document: JsonObject, labels: Mapping[str, str]
) -> Iterator[str]:
    """Yields a line that lists the namespaces in the environment.

    A second line lists the namespaces that look like production but are not covered, if there are
    any. Raises CountersignError.
    """
    from countersign.api.v1alpha1 import parse_environment, parse_namespace  # noqa: PLC0415  # Imported lazily: `--help` does not need the schemas

    made = parse_environment(document)
    covered, missed = [], []
    for each in map(parse_namespace, list_objects(cluster, "namespaces")):
        if made.covers_namespace(each.meta.name, each.labels):
            covered.append(each.meta.name)
        elif any(map(looks_like_production, (each.meta.name, *each.labels.values()))):
            missed.append(each.meta.name)
    selector = " ".join(f"{label}={value}" for label, value in labels.items())
    yield f"Namespaces selected by {selector}: {format_truncated_list(covered, _MAX_NAMES_LISTED) or 'none yet'}"
    if missed:
        yield f"These namespaces look like production, but are not selected: {format_truncated_list(missed, _MAX_NAMES_LISTED)}. To include one, run: kubectl label namespace NAME {selector}"


def check_enough_reviewers(cluster: KubectlClient, document: JsonObject) -> None:
    """Raises CountersignError if too few reviewers could approve."""
    wanted = read_environment(document)
    required, teams = wanted.required_approvals, wanted.teams
    people = list(map(read_reviewer, list_objects(cluster, REVIEWERS)))
    able = [
        each.name for each in people if each.keys and (not teams or set(teams) & set(each.teams))
    ]
    # If all reviewers are eligible, require one more than the quorum, because a reviewer who asks
    # to register another Reviewer cannot approve their own request.
    spare = 1 if len(able) == len(people) else 0
    if len(able) < required + spare:
        why = " One more is needed, because nobody may approve their own request." if spare else ""
        raise CountersignError(
            f"Too few reviewers. Approvals required: {required}. Eligible reviewers: {', '.join(able) or 'none'}.{why} "
            "Nothing was changed. Lower --required, or first register another reviewer:\n"
            f"  {get_program_name()} add reviewer NAME --keys FILE{f' --team {teams[0]}' if teams else ''}"
        )
