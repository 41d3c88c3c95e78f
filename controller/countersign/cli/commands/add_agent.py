"""`kubectl countersign add agent`: registers an agent, its sponsors, and its RBAC permissions.

It can also register one agent for each person in a file, or treat all users with a given group as
agents.
"""

import argparse
import sys
from collections.abc import Sequence
from typing import Final

from countersign.api.deployers import identify_gitops_tool
from countersign.api.names import MANUAL
from countersign.api.views import read_agent, read_reviewer
from countersign.cli.agent_setup import (
    AGENT_ROLE,
    AGENTS_NAMESPACE,
    build_agent_manifests,
    build_change_request_role_binding,
    build_existing_account_manifests,
    build_group_agent_manifests,
    derive_personal_agent_name,
)
from countersign.cli.apply import (
    add_apply_flags,
    apply_or_print_manifests,
    get_existing_object,
    is_dry_run,
)
from countersign.cli.arguments import build_command_parser, build_kubectl, parse_text_argument
from countersign.cli.existing_account import list_registration_warnings, may_apply_binding
from countersign.cli.kubectl import KubectlClient, fetch_username, list_objects
from countersign.cli.people_file import read_usernames
from countersign.cli.program_name import get_program_name
from countersign.cli.request_names import REVIEWERS
from countersign.cli.resource_names import derive_agent_name, validate_namespace_name
from countersign.cli.sponsors import list_missing_usernames
from countersign.cli.terminal import Terminal, style_yellow
from countersign.kube.document import JsonObject
from countersign.kube.errors import CountersignError

_EXAMPLES: Final = """\
  {program} add agent kiro                               create a ServiceAccount, an AgentIdentity and cluster-wide permissions
  {program} add agent kiro -n payments                   the same, with permissions in one namespace only
  {program} add agent kiro --sponsor frank@example.com   make Frank its sponsor, who can start it with `run`
  {program} add agent claude --each people.txt           create one agent per person in a file: claude-frank, claude-erin
  {program} add agent assisted --group via-agent         treat users in this group as agents; they keep their permissions
  {program} add agent bot --account ci/bot --sponsor bob register an existing ServiceAccount; it keeps its permissions
  {program} add agent mcp --account mcp/server --shared  register an agent that a whole team can prompt"""


def agent_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "add agent",
        "Register an agent: its ServiceAccount, its sponsors (the people who run it), and its RBAC permissions. Without -n, the agent gets write access in all namespaces.",
        _EXAMPLES,
    )
    parser.add_argument(
        "name", metavar="NAME", type=derive_agent_name, help="the name of the agent"
    )
    parser.add_argument(
        "--sponsor",
        type=parse_text_argument,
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
        type=validate_namespace_name,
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
        type=parse_text_argument,
        metavar="NAME",
        help="treat every user in this group as an agent, with that person's username and permissions",
    )
    others.add_argument(
        "--account",
        metavar="NAMESPACE/NAME",
        help="use this existing ServiceAccount, which keeps its permissions and gets access to change requests",
    )
    parser.add_argument(
        "--shared",
        action="store_true",
        help="people other than its sponsors can prompt it: its requests need one extra approval, and it has no own work",
    )
    add_apply_flags(parser)
    options = parser.parse_args(arguments)
    if (options.account or options.group) and options.namespace:
        parser.error("--account and --group do not change permissions: remove --namespace")
    if (options.each or options.group) and options.sponsor:
        parser.error(
            "with --each and --group, each person is the sponsor of their own agent: remove --sponsor"
        )
    if (options.each or options.group) and options.shared:
        parser.error("with --each and --group, each person has their own agent: remove --shared")
    namespace, _, account = (options.account or "").partition("/")
    if options.account and not (namespace and account):
        parser.error(
            f"--account {options.account}: use the form NAMESPACE/NAME, such as ci/{options.account.strip('/') or 'bot'}"
        )
    if options.group:
        return apply_or_print_manifests(
            options, build_group_agent_manifests(options.name, options.group)
        )
    if options.each:
        people = read_usernames(options.each, Terminal(sys.stderr))
        return _apply_or_print_with_namespace(
            options, build_one_agent_per_user_manifests(options.name, people, options.namespace)
        )
    sponsors = options.sponsor or [fetch_username(build_kubectl(options))]
    if not is_dry_run(options):
        cluster = build_kubectl(options)
        sponsors = select_new_sponsors(cluster, options.name, sponsors)
        reviewers = map(read_reviewer, list_objects(cluster, REVIEWERS))
        sponsors += list_missing_usernames(sponsors, reviewers)
    if options.account:
        return _register_existing_account(options, sponsors)
    return _apply_or_print_with_namespace(options, _build_single_agent_manifests(options, sponsors))


def _register_existing_account(options: argparse.Namespace, sponsors: Sequence[str]) -> int:
    _warn_of_gitops_account(options.account)
    identity, binding = build_existing_account_manifests(
        options.name, sponsors, options.account, shared=options.shared
    )
    documents = [identity, binding]
    if is_dry_run(options):
        return apply_or_print_manifests(options, documents)
    cluster = build_kubectl(options)
    warnings = []
    if not may_apply_binding(cluster, binding):
        documents.remove(binding)
        warnings.append(
            f"You may not bind roles. So that the agent can read its change requests, ask a cluster administrator to bind the ClusterRole countersign-agent-requests to {options.account}."
        )
    status = apply_or_print_manifests(options, documents)
    warnings += list_registration_warnings(cluster, identity)
    for line in warnings:
        Terminal(sys.stderr).print_line(style_yellow(line))
    return status


def _apply_or_print_with_namespace(
    options: argparse.Namespace, documents: Sequence[JsonObject]
) -> int:
    """Applies the manifests, or prints them with a note that Git needs their Namespace only once.

    Every agent's manifests contain the same Namespace. Leaving it out is the user's choice, because
    a GitOps tool prunes a Namespace that no file contains any more.
    """
    status = apply_or_print_manifests(options, documents)
    if is_dry_run(options):
        Terminal(sys.stderr).print_line(
            f"# In Git, keep the Namespace {AGENTS_NAMESPACE} in exactly one file: Argo CD warns of a repeated object, and Kustomize rejects it."
        )
    return status


def _warn_of_gitops_account(account: str) -> None:
    if tool := identify_gitops_tool(account):
        Terminal(sys.stderr).print_line(
            style_yellow(
                f"Warning: {account} belongs to {tool}, which acts for everybody. If it is an agent, Countersign also denies some of people's syncs and changes, "
                f"and nobody can approve those. To require approval for what {tool} deletes, set protectFrom: Everyone instead: {MANUAL}installation/flux-or-argo-cd.md#agents-with-an-argo-cd-token"
            )
        )


def _build_single_agent_manifests(
    options: argparse.Namespace, sponsors: Sequence[str]
) -> list[JsonObject]:
    """The manifests for one agent with its own ServiceAccount. Raises KubectlError."""
    is_live = not is_dry_run(options)
    starters = (
        resolve_sponsor_usernames(build_kubectl(options), options.sponsor)
        if is_live
        else options.sponsor
    )
    documents = build_agent_manifests(
        options.name,
        sponsors,
        create_namespace=True,
        allowed_namespaces=options.namespace,
        users_who_may_run=starters,
        shared=options.shared,
    )
    if (
        is_live
        and not options.namespace
        and get_existing_object(
            build_kubectl(options), build_change_request_role_binding(options.name, {})
        )
    ):
        return [
            each for each in documents if each.get("roleRef", {}).get("name") != AGENT_ROLE
        ]  # Omit the cluster-wide binding for an agent that is already limited to some namespaces
    return list(documents)


def select_new_sponsors(cluster: KubectlClient, agent: str, sponsors: Sequence[str]) -> list[str]:
    """The given sponsors that the agent does not have yet, compared by username or by Reviewer.

    Raises KubectlError.
    """
    [identity] = (
        each for each in build_agent_manifests(agent, sponsors) if each["kind"] == "AgentIdentity"
    )
    known = resolve_sponsor_usernames(
        cluster, read_agent(get_existing_object(cluster, identity)).sponsors
    )
    return [
        each
        for each in sponsors
        if not known or not {*resolve_sponsor_usernames(cluster, [each])} <= {*known}
    ]


def resolve_sponsor_usernames(cluster: KubectlClient, sponsors: Sequence[str]) -> list[str]:
    """The usernames of the sponsors, since RBAC does not know Reviewers. Raises KubectlError."""
    if not sponsors:
        return []
    known = {
        each.name: each.usernames for each in map(read_reviewer, list_objects(cluster, REVIEWERS))
    }
    return [username for sponsor in sponsors for username in known.get(sponsor) or [sponsor]]


def build_one_agent_per_user_manifests(
    name: str, usernames: Sequence[str], namespaces: Sequence[str]
) -> list[JsonObject]:
    """The manifests for one agent per username.

    Raises CountersignError if two people would get the same agent.
    """
    owners: dict[str, str] = {}
    for person in usernames:
        agent = derive_personal_agent_name(name, person)
        if owners.setdefault(agent, person) != person:
            raise CountersignError(
                f"{owners[agent]} and {person} would both get the agent {agent}. Remove the second from the file, and register their agent separately: "
                f"{get_program_name()} add agent OTHER --sponsor {person}"
            )
    documents: list[JsonObject] = []
    for agent, person in owners.items():
        documents += build_agent_manifests(
            agent,
            [person],
            create_namespace=not documents,
            allowed_namespaces=namespaces,
            users_who_may_run=[person],
        )
    return documents
