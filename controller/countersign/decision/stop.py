"""Finds out whether an agent is stopped in a namespace, so that it may write nothing there.

It is stopped while its request to delete the namespace, or to uninstall a Helm release there, is
pending, and after any rejection there (docs/reference/decision-rules.md, The stop). A stop lasts as
long as the request's other follow-up denials (follow_up.py), and is no security boundary either.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime

from countersign.api.helm import Uninstallation, get_release_namespace
from countersign.api.protected_kinds import get_affected_namespace
from countersign.api.types import ChangeRequest, GroupResource
from countersign.decision import helm
from countersign.decision.follow_up import (
    FollowUpBlock,
    evaluate_now,
    find_block,
    is_request_still_relevant,
    list_recent_requests,
)
from countersign.decision.identify import Agent
from countersign.decision.quorum import RequestPhase
from countersign.decision.request import Operation, Request
from countersign.decision.snapshot import Snapshot
from countersign.decision.write_access import is_write_in_namespace

type _ObjectName = tuple[GroupResource, str, str]
"""A kind, a namespace and a name. Unlike a UID, that also names a recreated object."""


@dataclass(frozen=True, slots=True)
class Stop:
    namespace: str
    block: FollowUpBlock


def find_stop(request: Request, agent: Agent, snapshot: Snapshot, now: datetime) -> Stop | None:
    """The stop that denies this write, if any."""
    for namespace in _list_namespaces_of_write(request):
        block = _find_stopping_block(namespace, agent, snapshot, now)
        if block and not is_freed_by_approval(request, namespace, agent, snapshot, now):
            return Stop(namespace, block)
    return None


def _list_namespaces_of_write(request: Request) -> Iterator[str]:
    """The namespaces whose stop applies. A release's objects may be anywhere."""
    if helm.is_record_update(request) and not helm.is_uninstallation(request):
        return  # Helm records how its command has ended. A denial would block later upgrades.
    if is_write_in_namespace(request):
        yield request.namespace
    if request.operation is Operation.DELETE and not request.dry_run:
        home = get_release_namespace(helm.find_release(request))
        if home and home != request.namespace:
            yield home


def _find_stopping_block(
    namespace: str, agent: Agent, snapshot: Snapshot, now: datetime
) -> FollowUpBlock | None:
    """Each write of an agent comes here, so it evaluates only the requests that may stop it."""
    for request in list_recent_requests(agent, snapshot, now):
        uninstalls_here = _uninstalls_in(request, namespace)
        is_here = uninstalls_here or get_affected_namespace(request.target) == namespace
        if request.executed or not is_here:
            continue
        stops_while_pending = request.deletes_namespace or uninstalls_here
        may_be_rejected = request.meta.name in snapshot.approvals
        if not (stops_while_pending or may_be_rejected):
            continue
        if not is_request_still_relevant(namespace, request, snapshot):
            continue
        block = find_block(request, evaluate_now(request, snapshot, now), snapshot, now)
        if block and (stops_while_pending or block.rejected):
            return block
    return None


def _uninstalls_in(request: ChangeRequest, namespace: str) -> bool:
    return request.uninstallation is not None and request.uninstallation.namespace == namespace


def is_freed_by_approval(
    request: Request, namespace: str, agent: Agent, snapshot: Snapshot, now: datetime
) -> bool:
    """Whether an approval lifts this namespace's stop and follow-up denials for the write.

    An approval frees its own object, release or namespace, also for creating it again. It does not
    while another request for the same object or release blocks the agent.
    """
    approved: list[ChangeRequest] = []
    blocked: set[_ObjectName | str] = set()
    for each in list_recent_requests(agent, snapshot, now):
        if not _would_free(each, request, namespace):
            continue
        if each.deletes_namespace and not is_request_still_relevant(namespace, each, snapshot):
            continue
        state = evaluate_now(each, snapshot, now)
        if state.phase is RequestPhase.USABLE:
            approved.append(each)
        elif find_block(each, state, snapshot, now):
            blocked |= _list_subjects(each)
    return any(blocked.isdisjoint(_list_subjects(each)) for each in approved)


def _would_free(change_request: ChangeRequest, request: Request, namespace: str) -> bool:
    if change_request.deletes_namespace and change_request.target.name == namespace:
        return True
    # A hook does not name its release, so it counts for each release in the namespace.
    if helm.get_hook_events(request) and _uninstalls_in(change_request, namespace):
        return True
    written = {(request.kind, request.namespace, request.target_name), helm.find_release(request)}
    return not written.isdisjoint(_list_subjects(change_request))


def _list_subjects(request: ChangeRequest) -> set[_ObjectName | str]:
    """The request's object, and its release. For access such as `pods/exec`, that is the pod."""
    target = request.target
    kind = GroupResource(target.group, target.resource.partition("/")[0])
    subjects: set[_ObjectName | str] = {(kind, get_affected_namespace(target), target.name)}
    if request.uninstallation:
        subjects.add(request.uninstallation.release)
    return subjects


def find_open_uninstallation(
    release: str, agent: Agent, snapshot: Snapshot, now: datetime
) -> Uninstallation | None:
    """The agent's uninstallation of this release, if a request of it is pending, or still unused."""
    for request in list_recent_requests(agent, snapshot, now):
        uninstallation = request.uninstallation
        if uninstallation is None or uninstallation.release != release or request.executed:
            continue
        phase = evaluate_now(request, snapshot, now).phase
        if phase in (RequestPhase.PENDING, RequestPhase.USABLE):
            return uninstallation
    return None
