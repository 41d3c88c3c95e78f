"""`kubectl countersign add agent`: registers an agent, its sponsors, and its RBAC permissions.

It can also register one agent for each person in a file, treat all users with a given group as
agents, or register an identity that exists already.
"""

import argparse
import sys
from collections.abc import Iterable, Sequence
from functools import partial
from itertools import product
from typing import Final

from countersign.api.deployers import identify_gitops_tool
from countersign.api.names import GROUP, MANUAL, RBAC
from countersign.api.views import read_agent, read_reviewer
from countersign.cli.arguments import build_command_parser, build_kubectl, parse_text_argument
from countersign.cli.cluster.kubectl import (
    KubectlClient,
    fetch_username,
    list_objects,
    run_concurrently,
)
from countersign.cli.console.manifest_lines import format_subjects
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.cli.registering.agent_setup import (
    AGENTS_NAMESPACE,
    build_agent_manifests,
    build_existing_account_manifests,
    build_group_agent_manifests,
    build_sponsor_bindings,
    build_user_agent_manifests,
    derive_personal_agent_name,
    omit_cluster_wide_grants,
)
from countersign.cli.registering.apply import (
    add_apply_flags,
    apply_or_print_manifests,
    get_existing_object,
    is_dry_run,
)
from countersign.cli.registering.ci_users import (
    check_users_are_not_people,
    parse_user_argument,
    warn_of_likely_mistakes,
    warn_of_other_github_subjects,
)
from countersign.cli.registering.existing_account import (
    list_registration_warnings,
    may_apply_binding,
)
from countersign.cli.registering.helm_access import (
    describe_helm_access,
    describe_helm_denial,
    list_namespaces_without_helm,
)
from countersign.cli.registering.people_file import read_usernames
from countersign.cli.registering.resource_names import derive_agent_name, validate_namespace_name
from countersign.cli.registering.sponsors import list_missing_usernames
from countersign.cli.reviewing.request_names import REVIEWERS
from countersign.decision.identify import is_glob, matches_username_pattern
from countersign.kube.document import JsonObject, get_name
from countersign.kube.errors import CountersignError
from countersign.kube.owner import OWNER_CLUSTER_ROLE, get_operator_namespace
from countersign.presentation.text import Caution

_EXAMPLES: Final = """\
  {program} add agent kiro -n payments                   create a ServiceAccount, an AgentIdentity and permissions in one namespace
  {program} add agent kiro -n previews --read payments   work in previews, and only read in payments
  {program} add agent kiro -n shop --sponsor bob         make Bob its sponsor, who can start it with `run`
  {program} add agent claude -n shop --each people.txt   create one agent per person in a file: claude-frank, claude-erin
  {program} add agent assisted --group via-agent         treat users in this group as agents; they keep their permissions
  {program} add agent bot --account ci/bot --sponsor bob register an existing ServiceAccount; it keeps its permissions
  {program} add agent ci --user ci@example.com           register a user of hosted CI; it keeps its permissions
  {program} add agent mcp --account mcp/server --shared  register an agent that a whole team can prompt"""


def agent_command(arguments: Sequence[str]) -> int:
    parser = _build_parser()
    options = parser.parse_args(arguments)
    _check_flags(parser, options)
    _check_user_flags(parser, options)
    options.read = list(dict.fromkeys(options.read))
    options.user = list(dict.fromkeys(options.user))
    options.namespace = list(dict.fromkeys(options.namespace))
    if options.group:
        if "," in options.group:
            _print_notes(
                [
                    f"Warning: {options.group} is read as one group. To name several, repeat the command."
                ]
            )
        return apply_or_print_manifests(
            options, build_group_agent_manifests(options.name, options.group)
        )
    if options.each:
        people = read_usernames(options.each, Terminal(sys.stderr))
        documents = build_one_agent_per_user_manifests(
            options.name, people, options.namespace, options.read, helm=options.helm
        )
        return _register_new_accounts(options, documents)
    sponsors = options.sponsor or [fetch_username(build_kubectl(options))]
    if not is_dry_run(options):
        cluster = build_kubectl(options)
        _check_kind_of_existing_agent(cluster, options)
        sponsors = select_new_sponsors(cluster, options.name, sponsors)
        reviewers = map(read_reviewer, list_objects(cluster, REVIEWERS))
        sponsors += list_missing_usernames(sponsors, reviewers)
    if options.user:
        return _register_user(options, sponsors)
    if options.account:
        _warn_of_gitops_account(options.account)
        identity, binding = build_existing_account_manifests(
            options.name, sponsors, options.account, shared=options.shared
        )
        return _register_existing_identity(options, identity, binding)
    return _register_new_accounts(options, _build_single_agent_manifests(options, sponsors))


def _build_parser() -> argparse.ArgumentParser:
    parser = build_command_parser(
        "add agent",
        "Register an agent: its ServiceAccount, its sponsors (the people who run it), and its RBAC permissions. A new ServiceAccount needs -n, --read or --all-namespaces.",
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
        help="grant permissions only in this namespace (repeatable)",
    )
    parser.add_argument(
        "--helm",
        action="store_true",
        help="also allow reading and writing all Secrets in the namespaces of -n, which Helm needs",
    )
    parser.add_argument(
        "--read",
        action="append",
        default=[],
        metavar="NAMESPACE",
        type=validate_namespace_name,
        help="bind the role view in this namespace (repeatable); write access is then granted only by -n",
    )
    parser.add_argument(
        "--all-namespaces",
        action="store_true",
        help="grant permissions in the whole cluster, also on Nodes, CRDs and ClusterRoleBindings",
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
    others.add_argument(
        "--user",
        type=parse_user_argument,
        action="append",
        default=[],
        metavar="USER",
        help="use this username of hosted CI, which keeps its permissions (repeatable); * may stand for an IAM role's session name. The agent is shared, unless --sponsor names everybody who can trigger it",
    )
    parser.add_argument(
        "--bind-group",
        type=parse_text_argument,
        metavar="NAME",
        help="with * in --user: give this group, which the role's sessions have, access to change requests",
    )
    parser.add_argument(
        "--shared",
        action="store_true",
        help="people other than its sponsors can prompt it: its requests need one extra approval, and it needs approval even to delete a workload or PVC that it created",
    )
    add_apply_flags(parser)
    return parser


def _check_flags(parser: argparse.ArgumentParser, options: argparse.Namespace) -> None:
    """Exits with a usage error if flags contradict each other, or if --account is malformed."""
    # An unset shell variable would otherwise create a new ServiceAccount.
    if "" in (options.account, options.group, options.each):
        parser.error("--account, --group and --each cannot be empty: give a name")
    keeps_permissions = options.account or options.group or options.user
    is_one_agent_per_person = options.each or options.group
    if keeps_permissions and (options.namespace or options.read):
        parser.error(
            "--account, --group and --user do not change permissions: remove --namespace and --read"
        )
    if options.all_namespaces and (keeps_permissions or options.namespace or options.read):
        parser.error(
            "--all-namespaces cannot be combined with -n, --read, --account, --group or --user"
        )
    if options.helm and not options.namespace:
        parser.error(
            "--helm needs -n, and does not work with --all-namespaces or an existing identity"
        )
    for name in options.read:
        if name in options.namespace:
            parser.error(f"-n {name} lets the agent write there: remove it, or --read {name}")
    if is_one_agent_per_person and options.sponsor:
        parser.error(
            "with --each and --group, each person is the sponsor of their own agent: remove --sponsor"
        )
    if is_one_agent_per_person and options.shared:
        parser.error("with --each and --group, each person has their own agent: remove --shared")
    if options.account:
        namespace, _, account = options.account.partition("/")
        if not namespace or not account:
            example = options.account.strip("/") or "bot"
            parser.error(
                f"--account {options.account}: use the form NAMESPACE/NAME, such as ci/{example}"
            )


def _check_user_flags(parser: argparse.ArgumentParser, options: argparse.Namespace) -> None:
    for user in options.user:
        if user.startswith("system:"):
            parser.error(f"--user {user}: for a ServiceAccount, use --account NAMESPACE/NAME")
    group = options.bind_group
    if group is None:
        return
    if not any(map(is_glob, options.user)):
        parser.error("--bind-group is only for a --user that ends in *: remove --bind-group")
    if not group.strip() or is_glob(group) or group.startswith("system:"):
        parser.error(f"--bind-group {group!a}: name a group that only the role's sessions have")


def _check_kind_of_existing_agent(cluster: KubectlClient, options: argparse.Namespace) -> None:
    """Raises CountersignError if an existing agent would get a User and another kind of subject.

    An example is --user for an agent that has a ServiceAccount, or the reverse. The two subjects'
    permissions would be mistaken for each other's, and `remove agent` could remove neither.
    """
    identity, _ = build_user_agent_manifests(options.name, [], [])
    existing = read_agent(get_existing_object(cluster, identity))
    kinds = {subject.kind for subject in existing.subjects}
    wanted = "User" if options.user else "ServiceAccount"
    if kinds and wanted not in kinds and "User" in {wanted, *kinds}:
        first = existing.subjects[0]
        raise CountersignError(
            f"Agent {options.name} already exists as the {first.kind} {first.name}. Nothing was changed. Choose another name, or repeat the flag with which it was added."
        )


def _register_user(options: argparse.Namespace, sponsors: Sequence[str]) -> int:
    if not is_dry_run(options):
        check_users_are_not_people(build_kubectl(options), options.user)
    for user, sponsor in product(options.user, (*options.sponsor, *sponsors)):
        if matches_username_pattern(user, sponsor):
            raise CountersignError(
                f"{user} matches its sponsor {sponsor}. Nothing was changed. Give the job a role or account that no person uses."
            )
    is_shared = options.shared or not options.sponsor
    identity, binding = build_user_agent_manifests(
        options.name, sponsors, options.user, bind_group=options.bind_group or "", shared=is_shared
    )
    notes = list(warn_of_other_github_subjects(options.user))
    for user in options.user:
        notes += warn_of_likely_mistakes(user)
    if any(map(is_glob, options.user)) and not options.bind_group:
        notes.append(
            "RBAC has no wildcards. Unless the role's sessions can read change requests already, `wait` needs --bind-group with a group that they have."
        )
    if not options.sponsor:
        notes.append(
            f"Without --sponsor, the agent is shared, so its requests need one extra approval: {MANUAL}agents/ci.md"
        )
    if not (is_shared or is_dry_run(options)):
        existing = read_agent(get_existing_object(build_kubectl(options), identity))
        if existing.is_shared:
            notes.append(
                f"The agent stays shared. To change that, remove spec.shared: kubectl edit agentidentities.{GROUP} {options.name}"
            )
    _print_notes(notes)
    return _register_existing_identity(options, identity, binding)


def _register_existing_identity(
    options: argparse.Namespace, identity: JsonObject, binding: JsonObject | None
) -> int:
    bindings = [binding] if binding else []
    bindings += build_sponsor_bindings(options.name, _list_named_sponsors(options))
    documents = [identity, *bindings]
    if is_dry_run(options):
        return apply_or_print_manifests(options, documents)
    cluster = build_kubectl(options)
    warnings = []
    if denied := [each for each in bindings if not may_apply_binding(cluster, each)]:
        documents = [each for each in documents if each not in denied]
        subjects = format_subjects([subject for each in denied for subject in each["subjects"]])
        warnings.append(
            f"You may not bind roles. For reading and withdrawing the agent's change requests, ask a cluster administrator to bind the ClusterRole countersign-agent-requests to {subjects}."
        )
    status = apply_or_print_manifests(options, documents)
    _print_notes([*warnings, *list_registration_warnings(cluster, identity)])
    return status


def _print_notes(lines: Iterable[str]) -> None:
    for line in lines:
        Terminal(sys.stderr).print_line(Caution(line))


def _register_new_accounts(options: argparse.Namespace, documents: Sequence[JsonObject]) -> int:
    """Applies the manifests, or prints them with a note that Git needs their Namespace only once.

    Every agent's manifests contain the same Namespace. Leaving it out is the user's choice, because
    a GitOps tool prunes a Namespace that no file contains any more.
    """
    if options.helm:
        _check_and_describe_helm(options)
    if options.read:
        _check_and_describe_reading(options, documents)
    elif not (options.namespace or options.all_namespaces):
        _check_agents_exist(options, documents)
        documents = omit_cluster_wide_grants(documents)
    status = apply_or_print_manifests(options, documents)
    if is_dry_run(options):
        Terminal(sys.stderr).print_line(
            f"# In Git, keep the Namespace {AGENTS_NAMESPACE} in exactly one file: Argo CD warns of a repeated object, and Kustomize rejects it."
        )
    return status


def _check_and_describe_helm(options: argparse.Namespace) -> None:
    binding = None
    if not is_dry_run(options):
        binding = build_kubectl(options).run_json(
            "get", f"clusterrolebindings.{RBAC}", OWNER_CLUSTER_ROLE
        )
    own_namespace = get_operator_namespace(binding)
    if denied := list_namespaces_without_helm(own_namespace).intersection(options.namespace):
        name = min(denied)
        raise CountersignError(f"{describe_helm_denial(name)} Remove --helm, or -n {name}.")
    _print_notes([describe_helm_access(options.namespace)])


def _check_and_describe_reading(
    options: argparse.Namespace, documents: Sequence[JsonObject]
) -> None:
    from countersign.cli.registering import read_access  # noqa: PLC0415  # Imported lazily: `--help` does not need the schemas

    if is_dry_run(options):
        read_access.check_namespaces_are_not_ours(options.read)
    else:
        read_access.check_agents_would_only_read(build_kubectl(options), documents, options.read)
    note = f"In {', '.join(options.read)}, the role view shows pods' logs, ConfigMaps and workloads, with any passwords in them. It does not show Secrets."
    _print_notes([note])


def _check_agents_exist(options: argparse.Namespace, documents: Sequence[JsonObject]) -> None:
    """Raises CountersignError if an agent is new. A dry run reads no cluster, so all are new."""
    identities = [document for document in documents if document["kind"] == "AgentIdentity"]
    new = identities
    if not is_dry_run(options):
        read = partial(get_existing_object, build_kubectl(options))
        found = run_concurrently(*(partial(read, identity) for identity in identities))
        new = [identity for identity, live in zip(identities, found, strict=True) if not live]
    if new:
        raise CountersignError(
            f"Say where the agent {get_name(new[0])} may work: -n NAMESPACE to write there, --read NAMESPACE to only read there, or --all-namespaces to write in the whole cluster. Nothing was changed."
        )


def _warn_of_gitops_account(account: str) -> None:
    if tool := identify_gitops_tool(account):
        Terminal(sys.stderr).print_line(
            Caution(
                f"Warning: {account} belongs to {tool}, which acts for everybody. If it is an agent, Countersign also denies some of people's syncs and changes, "
                f"and nobody can approve those. To require approval for what {tool} deletes, set protectFrom: Everyone instead: {MANUAL}installation/flux-or-argo-cd.md#agents-with-an-argo-cd-token"
            )
        )


def _build_single_agent_manifests(
    options: argparse.Namespace, sponsors: Sequence[str]
) -> list[JsonObject]:
    """The manifests for one agent with its own ServiceAccount. Raises KubectlError."""
    documents = build_agent_manifests(
        options.name,
        sponsors,
        create_namespace=True,
        allowed_namespaces=options.namespace,
        read_namespaces=options.read,
        helm_namespaces=options.namespace if options.helm else (),
        users_who_may_run=_list_named_sponsors(options),
        shared=options.shared,
    )
    return list(documents)


def _list_named_sponsors(options: argparse.Namespace) -> list[str]:
    """The usernames of those whom --sponsor names. Raises KubectlError."""
    if is_dry_run(options):
        return list(options.sponsor)
    return resolve_sponsor_usernames(build_kubectl(options), options.sponsor)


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
    name: str,
    usernames: Sequence[str],
    namespaces: Sequence[str],
    read_namespaces: Sequence[str],
    *,
    helm: bool,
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
                f"{get_program_name()} add agent OTHER --sponsor {person} -n NAMESPACE"
            )
    documents: list[JsonObject] = []
    for agent, person in owners.items():
        documents += build_agent_manifests(
            agent,
            [person],
            create_namespace=not documents,
            allowed_namespaces=namespaces,
            read_namespaces=read_namespaces,
            helm_namespaces=namespaces if helm else (),
            users_who_may_run=[person],
        )
    return documents
