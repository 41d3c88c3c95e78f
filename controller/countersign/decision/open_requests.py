"""Finds open change requests that nobody has to sign any more: the change needs no signatures now,
or somebody made it in another way.

The operator shows these requests as expired. This allows nothing: if the webhook refuses the same
change again, the same request waits again.
"""

from countersign.api.protected_kinds import ENVIRONMENTS, IDENTITIES, NAMESPACES, REVIEWERS
from countersign.api.types import ChangeRequest, Mode, ProtectedEnvironment
from countersign.decision.classify import Deletion
from countersign.decision.coverage import Environments, guarding, hold, matching
from countersign.decision.emergency import lockdown_in
from countersign.decision.identify import Agent, Human, Machine
from countersign.decision.request import Operation, UserInfo
from countersign.decision.snapshot import Snapshot


def why_not_needed(request: ChangeRequest, snapshot: Snapshot) -> str:
    """Why nobody has to sign for the change now; "" if somebody has to, or if that is unclear."""
    target = request.target
    settings = {
        REVIEWERS: snapshot.reviewers,
        IDENTITIES: snapshot.identities,
        ENVIRONMENTS: snapshot.environments,
    }
    if request.operation == Operation.CREATE and target.name in settings.get(target.kind, ()):
        return f"{target.name} exists now"
    if target.namespace and target.namespace not in snapshot.namespaces:
        return f"the namespace {target.namespace} was deleted"
    if target.kind == REVIEWERS or (target.kind == ENVIRONMENTS and lockdown_in(snapshot)):
        return ""  # everybody needs signatures for these, whatever protectFrom says
    who = asker(request, snapshot)
    user = UserInfo(who.username)
    # Stop at the first one, since thousands of requests may wait.
    for each in snapshot.environments.values():
        if (
            each.mode is Mode.ENFORCE
            and _may_hold(each, request, snapshot)
            and hold((each,), who, user).environments
        ):
            return ""
    return f"no ProtectedEnvironment restricts this change for {who.username} any more"


def asker(request: ChangeRequest, snapshot: Snapshot) -> Agent | Human | Machine:
    """The requester. They count as an agent if the request says so and the AgentIdentity still
    exists: a group may have made them one, which the username does not show.
    """
    requester = request.requester
    if any(name in snapshot.identities for name in requester.agents):
        return Agent(requester.username, requester.agents, requester.sponsors, requester.key)
    return snapshot.directory.identify(UserInfo(requester.username))


def environments_now(
    request: ChangeRequest, snapshot: Snapshot
) -> tuple[ProtectedEnvironment, ...]:
    """The environments that would hold the change back if it were asked for now, besides those that
    the request names.

    Of a volume and of a changed environment, the request does not say enough to find those that
    came later.
    """
    # The request already names the environments of the Reviewer's teams.
    if request.target.kind == REVIEWERS:
        return tuple(
            each
            for each in snapshot.environments.values()
            if each.mode is Mode.ENFORCE and not each.approvals.teams
        )
    who = asker(request, snapshot)
    found = hold(_touched(request, who, snapshot), who, UserInfo(who.username)).environments
    return tuple(each for each in found if each.mode is Mode.ENFORCE)


def _touched(
    request: ChangeRequest, who: Agent | Human | Machine, snapshot: Snapshot
) -> Environments:
    """The environments that the change touches now.

    What is no relabelling counts as the deletion of its target.
    """
    target = request.target
    if target.kind == ENVIRONMENTS:
        return ()
    if target.kind == IDENTITIES:
        return tuple(snapshot.environments.values())
    namespace = snapshot.namespaces.get(target.namespace or target.name)
    if namespace is None and (target.namespace or target.kind == NAMESPACES):
        return ()
    if target.is_access:
        return guarding(target.namespace, snapshot)
    labels = namespace.labels if namespace else {}
    # The request does not say the new labels. It names the environments that they left at that
    # time.
    if request.operation == Operation.UPDATE and not request.is_stop:
        return tuple(
            e
            for e in snapshot.covering.of(target.name, labels)
            if not e.selector.is_empty and _came_after(e, request)
        )
    return matching(
        Deletion(target, request.change, labels, {}, target.namespace),
        snapshot,
        who,
        losses=None if request.is_stop else request.losses,
    )


def _came_after(environment: ProtectedEnvironment, request: ChangeRequest) -> bool:
    created, asked = environment.meta.created, request.meta.created
    return created is None or asked is None or created >= asked


def _may_hold(
    environment: ProtectedEnvironment, request: ChangeRequest, snapshot: Snapshot
) -> bool:
    """Whether the target may be in the environment.

    An object without a namespace may be in every environment.
    """
    name = request.target.name if request.target.kind == NAMESPACES else request.target.namespace
    namespace = snapshot.namespaces.get(name)
    return (
        namespace is None or request.target.is_access or environment.covers(name, namespace.labels)
    )
