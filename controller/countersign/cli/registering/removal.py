"""Plans the removal of a reviewer or an agent: credentials first, and protection last.

`add` does not label its objects. So an object counts as created by `add` only if it has both the
name and the rules or role that `add` gives it. Subjects that others have added to a binding stay.

Each plan follows from what is still there, so an interrupted removal can be repeated.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from typing import NamedTuple

from countersign.api.names import GROUP, MANUAL
from countersign.api.types import Subject, SubjectKind
from countersign.api.usernames import casefold_username
from countersign.api.v1alpha1 import parse_agent_identity
from countersign.api.views import read_agent, read_reviewer
from countersign.cli.cluster.access import (
    RbacObjects,
    allows_changes,
    find_unreachable_quorums,
    list_agent_grants,
    resolve_people,
)
from countersign.cli.commands.add import build_reviewer_binding
from countersign.cli.registering.agent_setup import (
    AGENTS_NAMESPACE,
    build_agent_manifests,
    build_change_request_role_binding,
    build_existing_account_manifests,
    build_possible_agent_manifests,
    build_sponsor_bindings,
)
from countersign.decision.config_validation import list_available_approvers
from countersign.decision.identify import format_subject, get_exact_username
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import JsonObject, get_list, get_name, get_namespace
from countersign.kube.errors import CountersignError
from countersign.rbac.objects import parse_binding, parse_role


class Step(NamedTuple):
    """Deletes an object, or only removes `subjects` from a binding."""

    document: JsonObject
    subjects: Sequence[JsonObject] = ()

    @property
    def remaining_subjects(self) -> list[JsonObject]:
        return [each for each in get_list(self.document, "subjects") if each not in self.subjects]


class RemovalPlan(NamedTuple):
    steps: Sequence[Step]
    warnings: Sequence[str]


def plan_reviewer_removal(
    name: str, reviewer: JsonObject, rbac: RbacObjects, snapshot: Snapshot, now: datetime
) -> RemovalPlan:
    """Plans to remove the person from the bindings that `add` created, and then their Reviewer.

    `name` is what the user typed. `reviewer` is empty if the person has no Reviewer, which is
    normal for a sponsor.
    """
    name = get_name(reviewer) or name
    own = _select_added(rbac.bindings, [build_reviewer_binding(name, [])])
    usernames = set(map(casefold_username, read_reviewer(reviewer).usernames or [name]))
    if (
        not reviewer
        and len(bound := [one for each in own for one in parse_binding(each).users]) == 1
    ):
        usernames.add(casefold_username(bound[0]))  # Somebody has deleted only the Reviewer.

    running = [each for agent in snapshot.identities for each in _find_run_bindings(agent, rbac)]
    steps = [step for each in running for step in _unbind(each, _select_users(each, usernames))]
    warnings = []
    if steps:
        warnings.append(
            "Agents' tokens that this person already has stay valid until they expire. To stop such an agent now, suspend or remove it."
        )
    own += _find_sponsor_bindings(snapshot.identities, rbac)
    steps += [step for each in own for step in _unbind(each, _select_users(each, usernames))]
    if reviewer:
        steps.append(Step(reviewer))
        warnings += _describe_lost_quorums(name, rbac, snapshot, now)
    warnings += _describe_remaining_registrations(name, usernames, snapshot)
    warnings += _describe_remaining_bindings(usernames, _apply_steps(steps, rbac))
    return RemovalPlan(steps, warnings)


def plan_agent_removal(
    name: str, identity: JsonObject, account: JsonObject, rbac: RbacObjects
) -> RemovalPlan:
    """Plans to remove the agent's ServiceAccount, bindings and roles, and then its AgentIdentity.

    `account` is the ServiceAccount of this name in the namespace `agents`. It and `identity` are
    empty if they do not exist. Raises CountersignError if the agent would keep permissions.
    """
    generated = Subject(SubjectKind.SERVICE_ACCOUNT, name, AGENTS_NAMESPACE)
    manifests = _build_possible_manifests(name, rbac)
    bindings = _select_added(rbac.bindings, manifests)
    requests = _select_added(bindings, [build_change_request_role_binding(name, {})])
    subject = {"kind": "ServiceAccount", "namespace": AGENTS_NAMESPACE, "name": name}

    steps = [step for each in bindings if each not in requests for step in _unbind(each, [subject])]
    # `add agent --account` creates neither those bindings nor the ServiceAccount.
    keeps_account = bool(account) and not steps
    if account and steps:
        steps.insert(0, Step(account))
    for binding in requests:
        steps += _unbind(binding, [subject, *_list_bound_subjects(identity, binding)])
    steps += map(Step, _find_run_bindings(name, rbac) + _find_sponsor_bindings([name], rbac))

    remaining = _apply_steps(steps, rbac)
    used = {parse_binding(each).role for each in remaining.bindings}
    roles = _select_added(rbac.roles, manifests)
    steps += [Step(each) for each in roles if parse_role(each)[0] not in used]
    if identity:
        _check_no_permissions_remain(identity, remaining, None if keeps_account else generated)
        steps.append(Step(identity))
    warnings = _describe_remaining_bindings({get_exact_username(generated)}, remaining)
    return RemovalPlan(steps, list(warnings))


def _build_possible_manifests(agent: str, rbac: RbacObjects) -> Sequence[JsonObject]:
    """Returns all manifests that `add agent` may have created, whatever its flags.

    The agent's namespaces are taken from RBAC objects, because one may have been deleted since.
    """
    namespaces = {get_namespace(each) for each in rbac.bindings} - {""}
    for role in rbac.roles:
        for rule in parse_role(role)[1]:
            if "namespaces" in rule.resources:
                namespaces |= rule.names
    return build_possible_agent_manifests(agent, namespaces)


def _list_bound_subjects(identity: JsonObject, requests: JsonObject) -> Iterator[JsonObject]:
    """The subjects that `add agent --account` or `--user` has given access to change requests.

    An agent of `--user` is unregistered by hand first, so only the binding `requests` names them.
    """
    if not identity:
        for subject in get_list(requests, "subjects"):
            if subject["kind"] != "ServiceAccount":
                yield subject
    for each in read_agent(identity).service_accounts:
        _, binding = build_existing_account_manifests("", [], f"{each.namespace}/{each.name}")
        yield from binding["subjects"]


def _find_run_bindings(agent: str, rbac: RbacObjects) -> list[JsonObject]:
    """The bindings that let people start the agent."""
    manifests = build_agent_manifests(agent, [], users_who_may_run=["anybody"])
    roles = {parse_role(each)[0] for each in _select_added(rbac.roles, manifests)}
    bindings = _select_added(rbac.bindings, manifests)
    return [each for each in bindings if parse_binding(each).role in roles]


def _find_sponsor_bindings(agents: Iterable[str], rbac: RbacObjects) -> list[JsonObject]:
    manifests = [each for agent in agents for each in build_sponsor_bindings(agent, ["anybody"])]
    return _select_added(rbac.bindings, manifests)


def _select_added(live: Iterable[JsonObject], manifests: Iterable[JsonObject]) -> list[JsonObject]:
    """The live objects that count as created by `add`, as this module's docstring defines it."""
    by_key = {get_object_key(each): each for each in manifests}
    return [
        each
        for each in live
        if (manifest := by_key.get(get_object_key(each)))
        and each.get("roleRef") == manifest.get("roleRef")
        and all(rule in get_list(manifest, "rules") for rule in get_list(each, "rules"))
    ]


def get_object_key(document: JsonObject) -> tuple[str, str, str]:
    return document["kind"], get_namespace(document), get_name(document)


def _select_users(binding: JsonObject, usernames: set[str]) -> list[JsonObject]:
    users = [each for each in get_list(binding, "subjects") if each["kind"] == "User"]
    return [each for each in users if casefold_username(each["name"]) in usernames]


def _unbind(binding: JsonObject, subjects: Sequence[JsonObject]) -> list[Step]:
    """Returns the step that removes the subjects from the binding, if it has any of them.

    If no subject would remain, the step deletes the binding.
    """
    step = Step(binding, [each for each in get_list(binding, "subjects") if each in subjects])
    if not step.subjects:
        return []
    if step.remaining_subjects:
        return [step]
    return [Step(binding)]


def _apply_steps(steps: Sequence[Step], rbac: RbacObjects) -> RbacObjects:
    """RBAC with the bindings as these steps would leave them."""
    changed = {get_object_key(step.document) for step in steps}
    bindings = [each for each in rbac.bindings if get_object_key(each) not in changed]
    narrowed = [step for step in steps if step.subjects]
    bindings += [{**step.document, "subjects": step.remaining_subjects} for step in narrowed]
    return RbacObjects(rbac.roles, bindings)


def _check_no_permissions_remain(
    document: JsonObject, rbac: RbacObjects, deleted_account: Subject | None
) -> None:
    """Raises CountersignError if the agent could go on working, and without approval."""
    identity = parse_agent_identity(document)
    name = identity.meta.name
    subjects = tuple(each for each in identity.subjects if each != deleted_account)
    if not subjects:
        return
    problem = f"Agent {name} would keep its permissions, and no longer need approval. Nothing was changed."
    for subject in subjects:
        if subject.kind is not SubjectKind.SERVICE_ACCOUNT:
            raise CountersignError(
                f"{problem} The credentials of {format_subject(subject)} come from outside the cluster. "
                f"Revoke them, run `kubectl delete agentidentities.{GROUP} {name}`, and repeat this command."
            )
    grants = list_agent_grants(replace(identity, subjects=subjects), rbac.parse())
    # Every ServiceAccount has some harmless permissions through its groups.
    kept = {str(each.binding) for each in grants if allows_changes(each) or not each.binding.groups}
    if kept:
        remedy = "Remove it from these bindings, and repeat this command:"
        raise CountersignError("\n  ".join([f"{problem} {remedy}", *sorted(kept)]))


def list_lost_quorums(
    before: Snapshot, after: Snapshot, rbac: RbacObjects, now: datetime
) -> list[str]:
    """Describes each environment, and each agent, for which too few reviewers would be left."""
    lost = []
    for key, environment in before.environments.items():
        left = len(list_available_approvers(environment, after, now))
        required = environment.approvals.required
        if left < required <= len(list_available_approvers(environment, before, now)):
            lost.append(f"environment {key}. Reviewers needed: {required}. Left: {left}.")
    known = set(find_unreachable_quorums(before, rbac.parse(), now))
    unreachable = find_unreachable_quorums(after, rbac.parse(), now)
    return lost + [str(each) for each in unreachable if each not in known]


def _describe_lost_quorums(
    name: str, rbac: RbacObjects, before: Snapshot, now: datetime
) -> Iterator[str]:
    others = {key: each for key, each in before.reviewers.items() if key != name}
    if lost := list_lost_quorums(before, replace(before, reviewers=others), rbac, now):
        yield f"Without {name}, these quorums cannot be reached. If you can, register a successor first: {MANUAL}administration/manage-reviewers.md#add-a-reviewer"
        yield from (f"  {each}" for each in lost)


def _describe_remaining_registrations(
    name: str, usernames: set[str], snapshot: Snapshot
) -> Iterator[str]:
    """Yields a warning for each agent or other Reviewer that still names the person.

    The plan changes no sponsors: that can require approval, and removing a key must never wait.
    """
    for agent, identity in snapshot.identities.items():
        if resolve_people(identity.sponsors, snapshot) & usernames:
            yield f"{name} stays listed as a sponsor of {agent}. Remove that agent, or change its sponsors: kubectl edit agentidentities.{GROUP} {agent}"
    for other, reviewer in snapshot.reviewers.items():
        if other != name and reviewer.known_as & usernames:
            yield f"This person can still approve as the Reviewer {other}. Remove that too."


def _describe_remaining_bindings(usernames: set[str], rbac: RbacObjects) -> Iterator[str]:
    for binding in map(parse_binding, rbac.bindings):
        if not usernames.isdisjoint(map(casefold_username, binding.users)):
            yield f"This binding stays, so check whether it is still needed: {binding}"
