"""The `doctor` checks of who can approve for each agent, and who can run it."""

from collections.abc import Iterator, Sequence
from datetime import datetime

from countersign.api.names import GROUP, MANUAL
from countersign.api.types import Subject, SubjectKind
from countersign.api.usernames import casefold_username
from countersign.api.views import read_agent, read_reviewer
from countersign.cache.store import parse_or_substitute
from countersign.cli.cluster.access import (
    RbacObjects,
    build_snapshot,
    find_unreachable_quorums,
    resolve_people,
)
from countersign.cli.cluster.kubectl import KubectlClient, fetch_username, list_if_allowed
from countersign.cli.commands.doctor.keys import check_expiring_keys
from countersign.cli.commands.doctor.setup import ClusterObjects, Finding, FindingState
from countersign.cli.console.printed_commands import format_kubectl
from countersign.cli.registering.agent_setup import build_sponsor_bindings
from countersign.cli.registering.sponsors import build_sponsor_patches
from countersign.cli.reviewing.request_names import REVIEWERS
from countersign.decision.config_validation import list_available_approvers
from countersign.decision.identify import is_machine_username
from countersign.decision.registration import do_new_reviewers_need_approval
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import JsonObject, get_name
from countersign.rbac.evaluate import PermissionScope, Rbac, RoleRef, find_permission_scopes
from countersign.rbac.objects import parse_binding


def check_people(
    cluster: KubectlClient, objects: ClusterObjects, rbac: RbacObjects | None, now: datetime
) -> Iterator[Finding]:
    """Checks who can approve for each agent, and who can run it. Raises CountersignError."""
    reviewers = list_if_allowed(cluster, REVIEWERS)
    if rbac is None or reviewers is None:
        yield Finding(
            FindingState.CHECK,
            "You may not list roles, bindings and Reviewers, so the agents' reviewers and sponsors were not checked.",
            "run doctor as a cluster administrator",
        )
        return
    snapshot = build_snapshot(
        objects.identities, reviewers, objects.environments, objects.namespaces
    )
    for reviewer in reviewers:
        if error := parse_or_substitute("reviewers", reviewer)[1]:
            yield Finding(FindingState.CHECK, f"doctor cannot count a reviewer: {error}.")
    yield from _check_registration(snapshot, now)
    yield from _check_quorums(snapshot, rbac.parse(), now)
    yield from check_expiring_keys(snapshot, now)
    yield from _check_who_may_run_agents(snapshot, rbac)
    yield from _check_sponsors_usernames(objects.identities, reviewers)
    if any(each.requires_write_access for each in snapshot.environments.values()):
        yield from _check_sponsors_may_withdraw(snapshot, rbac, fetch_username(cluster))


def _check_sponsors_usernames(
    identities: Sequence[JsonObject], reviewers: Sequence[JsonObject]
) -> Iterator[Finding]:
    people = list(map(read_reviewer, reviewers))
    if commands := tuple(build_sponsor_patches(map(read_agent, identities), people)):
        yield Finding(
            FindingState.CHECK,
            "Some agents do not list their sponsors' usernames. A sponsor who is removed as a reviewer, and added under another name, could then approve their own agent's requests. These commands add the usernames:",
            "run the commands above, or make the same change in Git",
            commands,
        )


def _check_sponsors_may_withdraw(
    snapshot: Snapshot, rbac: RbacObjects, administrator: str
) -> Iterator[Finding]:
    parsed = rbac.parse()

    def needs_binding(username: str) -> bool:
        if username == administrator or is_machine_username(username):
            return False
        grants = parsed.list_grants([username], ["system:authenticated"])
        scopes = find_permission_scopes(grants, "patch", GROUP, "changerequests")
        return all(scope.namespace or scope.names for scope in scopes)

    bindings = map(parse_binding, rbac.bindings)
    existing = {(each.name, each.role.name) for each in bindings if not each.namespace}
    commands = []
    for name, identity in snapshot.identities.items():
        usernames: set[str] = set()
        for sponsor in identity.sponsors:
            reviewer = snapshot.reviewers.get(sponsor)
            usernames.update(reviewer.usernames if reviewer else [sponsor])
        for binding in build_sponsor_bindings(name, sorted(filter(needs_binding, usernames))):
            role = binding["roleRef"]["name"]
            words = ["clusterrolebinding", get_name(binding)]
            words += [f"--user={subject['name']}" for subject in binding["subjects"]]
            if (get_name(binding), role) in existing:
                commands.append(format_kubectl("set", "subject", *words))
            else:
                commands.append(format_kubectl("create", *words, f"--clusterrole={role}"))
    if commands:
        yield Finding(
            FindingState.CHECK,
            "Some sponsors cannot end their agents' write access, unless one of their groups may patch change requests. These commands allow it:",
            "run the commands above, or make the same change in Git",
            tuple(commands),
        )


def _check_registration(snapshot: Snapshot, now: datetime) -> Iterator[Finding]:
    """Fails if nobody could approve a new reviewer, as after a rebuild with closed registration."""
    default = snapshot.default_environment
    if default is None or not do_new_reviewers_need_approval(snapshot, now):
        return
    eligible = len(list_available_approvers(default, snapshot, now))
    if eligible < default.approvals.required:
        yield Finding(
            FindingState.FAILED,
            f"Registration is closed, and too few reviewers can approve a new one. Reviewers needed: {default.approvals.required}. Eligible: {eligible}.",
            f"on a rebuilt cluster, restore before you close registration: {MANUAL}operations/back-up.md#restore. Otherwise, break glass: {MANUAL}operations/break-glass.md",
        )


def _check_quorums(snapshot: Snapshot, rbac: Rbac, now: datetime) -> Iterator[Finding]:
    """Reports the agents whose requests too few reviewers can approve.

    A new installation has too few at first, so this is a warning. It is a failure once registering
    another reviewer requires approval.
    """
    unreachable = tuple(map(str, find_unreachable_quorums(snapshot, rbac, now)))
    if not unreachable:
        return
    state = FindingState.CHECK
    if do_new_reviewers_need_approval(snapshot, now):
        state = FindingState.FAILED
    yield Finding(
        state,
        "Too few reviewers can approve the requests of these agents. Sponsors cannot approve, and a shared agent needs one extra approval:",
        f"register more reviewers who are not sponsors: {MANUAL}administration/manage-reviewers.md#add-a-reviewer",
        unreachable,
    )


def _check_who_may_run_agents(snapshot: Snapshot, rbac: RbacObjects) -> Iterator[Finding]:
    scopes = _find_token_permissions(rbac)
    lines = set()
    for name, identity in snapshot.identities.items():
        sponsors = resolve_people(identity.sponsors, snapshot)
        for scope in scopes:
            if not any(_includes_account(scope, each) for each in identity.subjects):
                continue
            people = [each for each in scope.binding.users if not is_machine_username(each)]
            others = [each for each in people if casefold_username(each) not in sponsors]
            others += [f"group {each}" for each in scope.binding.groups if each != "system:nodes"]
            if others:
                lines.add(f"agent {name}: {', '.join(others)}, by {scope.binding}")
    if lines:
        yield Finding(
            FindingState.CHECK,
            "Besides cluster administrators, these people have permission to run an agent that they do not sponsor:",
            "remove them from these bindings, or make them sponsors. For somebody who has left, run: kubectl countersign remove reviewer USERNAME",
            tuple(sorted(lines)),
        )


def _find_token_permissions(rbac: RbacObjects) -> list[PermissionScope]:
    """The permissions to request tokens, except those of cluster administrators."""
    parsed = rbac.parse()
    groups = {group for each in rbac.bindings for group in parse_binding(each).groups}
    grants = parsed.list_grants(parsed.bound_usernames, groups)
    scopes = find_permission_scopes(grants, "create", "", "serviceaccounts/token")
    admin = RoleRef("", "cluster-admin")
    return [each for each in scopes if each.namespace or each.binding.role != admin]


def _includes_account(scope: PermissionScope, subject: Subject) -> bool:
    return (
        subject.kind is SubjectKind.SERVICE_ACCOUNT
        and scope.namespace in ("", subject.namespace)
        and (not scope.names or subject.name in {"*", *scope.names})
    )
