"""Plans a run of `sync`: everybody's steps, less those that would end a quorum or a protection.

Each plan follows from what is in the cluster, so an interrupted run can be repeated.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Final, NamedTuple

from countersign.api.names import GROUP, MANUAL
from countersign.api.suspension import is_suspended
from countersign.cli.cluster.access import RbacObjects, build_snapshot
from countersign.cli.console.program_name import get_program_name
from countersign.cli.registering.agent_setup import (
    AGENT_ROLE,
    AGENTS_NAMESPACE,
    SECRETS_ROLE,
    build_agent_manifests,
)
from countersign.cli.registering.helm_access import describe_helm_access, describe_helm_denial
from countersign.cli.registering.removal import get_object_key, list_lost_quorums
from countersign.cli.registering.roster_file import Roster
from countersign.cli.registering.roster_objects import PersonObjects, RosterObjects
from countersign.cli.registering.roster_steps import Change, Phase, Step, list_steps
from countersign.decision.config_validation import list_available_approvers
from countersign.decision.identify import SERVICE_ACCOUNT_PREFIX
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_namespace,
    get_string,
)
from countersign.kube.errors import CountersignError
from countersign.rbac.evaluate import RoleRef
from countersign.rbac.objects import parse_binding

# The chart's roles for agents, except that for change requests, which belong to no namespace.
_AGENT_ROLES: Final = frozenset(
    RoleRef("", name) for name in (AGENT_ROLE, f"{AGENT_ROLE}-builtin", SECRETS_ROLE)
)


class Plan(NamedTuple):
    steps: list[Step]
    warnings: list[str]
    errors: list[str]
    """Why the cluster will not match the roster, even if every step succeeds."""


def plan_sync(roster: Roster, live: Sequence[JsonObject], now: datetime) -> Plan:
    """Raises CountersignError if the roster would remove the cluster's last key."""
    plan = Plan([], [], [])
    objects = RosterObjects(roster, live)
    people = list(objects.assign())
    for person in people:
        plan.steps.extend(list_steps(person, roster.name))
        if person.conflict:
            plan.errors.append(f"{person.name} is skipped: {person.conflict}")
    _plan_hand_made_bindings(plan, people, objects.list_unassigned_bindings())
    listed = {namespace for team in roster.teams for namespace in team.namespaces}
    for name in sorted(listed - objects.active_namespaces):
        plan.errors.append(
            f"There is no namespace {name}. Create it, or remove it from the roster."
        )
    with_helm = {name for team in roster.teams if team.uses_helm for name in team.namespaces}
    for name in sorted(with_helm & objects.namespaces_without_helm):
        plan.errors.append(f"{describe_helm_denial(name)} Move it to a team without `helm: true`.")
    if AGENTS_NAMESPACE not in objects.active_namespaces:
        home, *_ = build_agent_manifests("", [], create_namespace=True)
        changes = [Change("Create Namespace", AGENTS_NAMESPACE)]
        plan.steps.append(Step(Phase.CREATE_NAMESPACE, "", "create", home, changes, home))
    plan.steps.sort(key=lambda step: step.phase)
    _keep_needed_identities(plan)
    if any(step.takes_away and step.target["kind"] == "Reviewer" for step in plan.steps):
        _keep_needed_teams(plan, live, now)
        _check_remaining_reviewers(plan, live, now)
    added = [step.target for step in plan.steps if not step.takes_away]
    if namespaces := _list_bound_namespaces(added, SECRETS_ROLE):
        plan.warnings.append(describe_helm_access(namespaces))
    return plan


def _plan_hand_made_bindings(
    plan: Plan, people: Sequence[PersonObjects], bindings: Iterable[JsonObject]
) -> None:
    """Deletes those that give only one agent our roles outside its namespaces, and names the rest."""
    prefix = f"{SERVICE_ACCOUNT_PREFIX}{AGENTS_NAMESPACE}:"
    sponsors = {prefix + agent: person for person in people for agent in person.agents}
    for document in bindings:
        binding = parse_binding(document)
        for username in sorted(sponsors.keys() & binding.users):
            person = sponsors[username]
            is_alone = {*binding.users, *binding.groups} == {username}
            is_outside = binding.namespace not in _list_bound_namespaces(person.wanted, AGENT_ROLE)
            if binding.role in _AGENT_ROLES and is_alone and is_outside:
                changes = [Change("delete the hand-made", str(binding))]
                plan.steps.append(Step(Phase.REVOKE, person.name, "delete", document, changes))
            else:
                agent = username.removeprefix(prefix)
                plan.warnings.append(
                    f"This binding of {agent} stays, so check whether it is still needed: {binding}"
                )


def _list_bound_namespaces(documents: Iterable[JsonObject], role: str) -> set[str]:
    return {
        get_namespace(each) for each in documents if get_string(each, "roleRef", "name") == role
    }


def _keep_needed_identities(plan: Plan) -> None:
    """Keeps a leaver's AgentIdentity if that still restricts somebody."""
    for step in list(plan.steps):
        if step.verb != "delete" or step.target["kind"] != "AgentIdentity":
            continue
        name = get_name(step.target)
        _, usual, *_ = build_agent_manifests(name, [])
        has_other_subjects = step.target["spec"]["subjects"] != usual["spec"]["subjects"]
        if has_other_subjects or is_suspended(step.target):
            plan.steps.remove(step)
            plan.warnings.append(
                f"AgentIdentity {name} stays, because it is suspended or has further subjects. When it is no longer needed, resume it, and run: kubectl delete agentidentities.{GROUP} {name}"
            )


def _keep_needed_teams(plan: Plan, live: Sequence[JsonObject], now: datetime) -> None:
    """Leaves people in their teams if a quorum depends on that, since a name may be misspelt."""
    moves = [step for step in plan.steps if _removes_teams(step)]
    other_steps = [step for step in plan.steps if not _removes_teams(step)]
    with_old_teams = _build_snapshot(_predict_objects(live, other_steps))
    with_new_teams = _build_snapshot(_predict_objects(live, plan.steps))
    needed: set[str] = set()
    for name, environment in with_old_teams.environments.items():
        before = set(list_available_approvers(environment, with_old_teams, now))
        after = set(list_available_approvers(environment, with_new_teams, now))
        if len(after) < environment.approvals.required <= len(before):
            needed |= before - after
            plan.errors.append(
                f"The teams of {', '.join(sorted(before - after))} stay as they are, or too few reviewers would be left in the environment {name}. "
                f"It accepts the teams {', '.join(environment.approvals.teams)}. Check their spelling in the roster, or repeat this command once successors have joined."
            )
    staying = {step.person for step in moves if get_name(step.target) in needed}
    for step in list(plan.steps):
        if step.person in staying and (_removes_teams(step) or not step.takes_away):
            plan.steps.remove(step)


def _check_remaining_reviewers(plan: Plan, live: Sequence[JsonObject], now: datetime) -> None:
    """Warns of the quorums that end. Raises CountersignError if no key would be left."""
    remaining = _predict_objects(live, plan.steps)
    if _has_keys(live) and not _has_keys(remaining):
        raise CountersignError(
            "This roster would leave no key at all, so nobody could approve new ones. Nothing was changed. "
            f"Add the new keys first. If the old ones must go at once, run: {get_program_name()} remove reviewer NAME"
        )
    roles = _select(remaining, "Role", "ClusterRole")
    rbac = RbacObjects(roles, _select(remaining, "RoleBinding", "ClusterRoleBinding"))
    if lost := list_lost_quorums(_build_snapshot(live), _build_snapshot(remaining), rbac, now):
        plan.warnings.append(
            f"After these removals, these quorums cannot be reached: {MANUAL}administration/manage-reviewers.md#somebody-leaves"
        )
        plan.warnings.extend(f"  {quorum}" for quorum in lost)


def _removes_teams(step: Step) -> bool:
    return step.takes_away and "teams" in get_mapping(step.body, "spec")


def _predict_objects(live: Sequence[JsonObject], steps: Iterable[Step]) -> list[JsonObject]:
    """Returns the objects after the deletions, and the removals from specs, among these steps.

    Additions do not count, because the reviewers who are left must approve them.
    """
    objects = {get_object_key(document): document for document in live}
    for step in steps:
        key = get_object_key(step.target)
        if step.verb == "delete":
            del objects[key]
        elif step.takes_away and (changes := get_mapping(step.body, "spec")):
            objects[key] = {**objects[key], "spec": {**objects[key]["spec"], **changes}}
    return list(objects.values())


def _build_snapshot(objects: Sequence[JsonObject]) -> Snapshot:
    kinds = ("AgentIdentity", "Reviewer", "ProtectedEnvironment", "Namespace")
    return build_snapshot(*(_select(objects, kind) for kind in kinds))


def _has_keys(objects: Sequence[JsonObject]) -> bool:
    return any(get_list(reviewer, "spec", "keys") for reviewer in _select(objects, "Reviewer"))


def _select(objects: Sequence[JsonObject], *kinds: str) -> list[JsonObject]:
    return [document for document in objects if document["kind"] in kinds]
