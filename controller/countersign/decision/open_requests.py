"""Finds out whether an open change request still needs approval, and from which environments.

This module sees only the change request, which lacks the requester's groups and the target object,
and it assumes the standard profile. So its answers can differ from the webhook's decision.

The operator shows a pending request that no longer needs approval as expired. That allows nothing.
If it needs approval again before its expiry time, the operator shows it as pending again.
"""

from collections.abc import Iterable

from countersign.api.protected_kinds import (
    ENVIRONMENTS,
    IDENTITIES,
    NAMESPACES,
    REVIEWERS,
    get_affected_namespace,
)
from countersign.api.types import ChangeRequest, Mode, ProtectedEnvironment
from countersign.decision.classify import Deletion
from countersign.decision.coverage import (
    Environments,
    find_environments_for_access,
    find_environments_for_deletion,
    find_environments_for_write_access,
    select_applicable_environments,
)
from countersign.decision.emergency import get_active_lockdown
from countersign.decision.identify import Actor, Agent
from countersign.decision.request import Operation, UserInfo
from countersign.decision.snapshot import Snapshot


def explain_why_approval_is_no_longer_needed(request: ChangeRequest, snapshot: Snapshot) -> str:
    """Why the change no longer needs approval; "" if it may still need it.

    Either it has been made in another way, its namespace is gone, or no environment in Enforce mode
    applies to this requester there.
    """
    target = request.target
    config = {
        REVIEWERS: snapshot.reviewers,
        IDENTITIES: snapshot.identities,
        ENVIRONMENTS: snapshot.environments,
    }
    if request.operation == Operation.CREATE and target.name in config.get(target.kind, ()):
        return f"{target.name} exists now"
    namespace = snapshot.namespaces.get(target.namespace)
    is_recreated = target.is_write_access and namespace and namespace.meta.uid != target.uid
    if is_recreated or (target.namespace and namespace is None):
        return f"the namespace {target.namespace} was deleted"
    if target.kind == REVIEWERS or (target.kind == ENVIRONMENTS and get_active_lockdown(snapshot)):
        # Registering a reviewer and lifting a lockdown can require approval whatever `protectFrom`
        # says, so the check below would be wrong for them.
        return ""
    who = identify_requester(request, snapshot)
    user = UserInfo(who.username)
    candidates: Iterable[ProtectedEnvironment] = snapshot.environments.values()
    if target.is_write_access:
        candidates = find_environments_for_write_access(target.namespace, who, snapshot)
    # Stop at the first matching environment, because thousands of requests may be pending.
    for each in candidates:
        if (
            each.mode is Mode.ENFORCE
            and _may_contain_target(each, request, snapshot)
            and select_applicable_environments((each,), who, user).environments
        ):
            return ""
    return f"no ProtectedEnvironment restricts this change for {who.username} any more"


def identify_requester(request: ChangeRequest, snapshot: Snapshot) -> Actor:
    """Identifies the change request's requester.

    They count as an agent if the request says so and the AgentIdentity still exists, because it may
    have matched by a group, which the username does not show.
    """
    requester = request.requester
    if any(name in snapshot.identities for name in requester.agents):
        return Agent(requester.username, requester.agents, requester.sponsors, requester.key)
    return snapshot.identify(UserInfo(requester.username))


def find_current_environments(
    request: ChangeRequest, snapshot: Snapshot
) -> tuple[ProtectedEnvironment, ...]:
    """The environments in Enforce mode that would require approval if the change were sent now.

    The result can be incomplete, as for a PersistentVolume or a change to an environment, because
    the change request has too little information. The caller adds the environments that the change
    request names (`find_approvers`).
    """
    # For a change to a Reviewer, the change request already names the environments of that
    # Reviewer's teams, so look only for environments without teams.
    if request.target.kind == REVIEWERS:
        return tuple(
            each
            for each in snapshot.environments.values()
            if each.mode is Mode.ENFORCE and not each.approvals.teams
        )
    who = identify_requester(request, snapshot)
    affected = _find_affected_environments(request, who, snapshot)
    applicable = select_applicable_environments(affected, who, UserInfo(who.username))
    return tuple(each for each in applicable.environments if each.mode is Mode.ENFORCE)


def _find_affected_environments(
    request: ChangeRequest, who: Actor, snapshot: Snapshot
) -> Environments:
    """The environments that the change would affect now.

    An update that does not scale to zero is a namespace relabel. Any other change to a stored
    object, except to our custom resources, is treated as its deletion.
    """
    target = request.target
    if target.kind == ENVIRONMENTS:
        return ()
    if target.kind == IDENTITIES:
        return tuple(snapshot.environments.values())
    name = get_affected_namespace(target)
    if name and name not in snapshot.namespaces:
        return ()
    if target.is_write_access:
        return find_environments_for_write_access(target.namespace, who, snapshot)
    if target.is_access:
        return find_environments_for_access(target.namespace, snapshot)
    # Of a target's own labels, the snapshot has only those of namespaces.
    labels = snapshot.namespaces[name].labels if target.kind == NAMESPACES else {}
    # A change request to relabel a namespace does not contain the new labels. It already names the
    # environments that the namespace was leaving when the request was opened, so add only
    # environments created later.
    if request.operation == Operation.UPDATE and not request.is_scale_to_zero:
        return tuple(
            each
            for each in snapshot.covering.find_for_namespace(target.name, labels)
            if not each.selector.is_empty and _is_created_after_request(each, request)
        )
    deletion = Deletion(target, request.change, labels, {}, target.namespace)
    losses = None if request.is_scale_to_zero else request.losses
    return find_environments_for_deletion(deletion, snapshot, who, losses=losses)


def _is_created_after_request(environment: ProtectedEnvironment, request: ChangeRequest) -> bool:
    if environment.meta.created is None or request.meta.created is None:
        return True
    return environment.meta.created >= request.meta.created


def _may_contain_target(
    environment: ProtectedEnvironment, request: ChangeRequest, snapshot: Snapshot
) -> bool:
    """Whether the target may be in the environment.

    An object without a known namespace may be in every environment. So may the use of a
    ServiceAccount, to which other environments than its namespace's can apply (coverage.py).
    """
    # The ConfigMaps that `discard` deletes belong to the environments of the data that they retain.
    if request.target.resource == "configmaps" and environment.meta.name in request.environments:
        return True
    name = get_affected_namespace(request.target)
    namespace = snapshot.namespaces.get(name)
    return (
        namespace is None
        or request.target.is_access
        or environment.covers_namespace(name, namespace.labels)
    )
