"""Plans a run of `sync`: everybody's steps, less those that would end a quorum or a protection.

Each plan follows from what is in the cluster, so an interrupted run can be repeated.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import NamedTuple

from countersign.api.names import GROUP, MANUAL
from countersign.api.suspension import is_suspended
from countersign.cli.cluster.access import RbacObjects, build_snapshot
from countersign.cli.console.program_name import get_program_name
from countersign.cli.registering.agent_setup import AGENTS_NAMESPACE, build_agent_manifests
from countersign.cli.registering.removal import get_object_key, list_lost_quorums
from countersign.cli.registering.roster_file import Roster
from countersign.cli.registering.roster_objects import RosterObjects
from countersign.cli.registering.roster_steps import Phase, Step, list_steps
from countersign.decision.config_validation import list_available_approvers
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import JsonObject, get_list, get_mapping, get_name
from countersign.kube.errors import CountersignError


class Plan(NamedTuple):
    steps: list[Step]
    warnings: list[str]
    errors: list[str]
    """Why the cluster will not match the roster, even if every step succeeds."""


def plan_sync(roster: Roster, live: Sequence[JsonObject], now: datetime) -> Plan:
    """Raises CountersignError if the roster would remove the cluster's last key."""
    plan = Plan([], [], [])
    objects = RosterObjects(roster, live)
    for person in objects.assign():
        plan.steps.extend(list_steps(person, roster.name))
        if person.conflict:
            plan.errors.append(f"{person.name} is skipped: {person.conflict}")
    listed = {namespace for team in roster.teams for namespace in team.namespaces}
    for name in sorted(listed - objects.active_namespaces):
        plan.errors.append(
            f"There is no namespace {name}. Create it, or remove it from the roster."
        )
    if AGENTS_NAMESPACE not in objects.active_namespaces:
        home, *_ = build_agent_manifests("", [], create_namespace=True)
        description = f"Create Namespace {AGENTS_NAMESPACE}"
        plan.steps.append(Step(Phase.CREATE_NAMESPACE, "", "create", home, description, home))
    plan.steps.sort(key=lambda step: step.phase)
    _keep_needed_identities(plan)
    if any(step.takes_away and step.target["kind"] == "Reviewer" for step in plan.steps):
        _keep_needed_teams(plan, live, now)
        _check_remaining_reviewers(plan, live, now)
    return plan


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
