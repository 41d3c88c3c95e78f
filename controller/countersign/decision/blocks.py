"""Finds out what blocks an agent in a namespace, how widely, and until when.

An agent's change request blocks it while it is pending, and for some time after it was rejected or
withdrawn (docs/reference/decision-rules.md, Follow-up denials). Most blocks only keep it from
destroying what others created (follow_up.py). A *stop* denies all its writes there. That is the
block of a request to delete the namespace, and of any rejection. A request to uninstall a Helm
release stops only the writes to that release.

Blocks guide well-behaved agents, and are no security boundary. They are therefore decided from the
cache, and nothing here ever allows a protected change.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from countersign.api.helm import Uninstallation, get_release_namespace
from countersign.api.protected_kinds import NAMESPACES, get_affected_namespace
from countersign.api.types import ChangeRequest, GroupResource
from countersign.decision import helm
from countersign.decision.identify import Agent
from countersign.decision.open_requests import (
    explain_why_approval_is_no_longer_needed,
    find_current_environments,
)
from countersign.decision.queues import build_requester_queue_key
from countersign.decision.quorum import (
    RequestPhase,
    RequestState,
    evaluate_change_request,
    find_later_round,
    get_own_rejection,
)
from countersign.decision.rejections import is_withdrawn_by_sponsor
from countersign.decision.request import Operation, Request
from countersign.decision.snapshot import Snapshot
from countersign.decision.write_access import is_write_in_namespace

_BLOCK_DURATION: Final = timedelta(hours=1)

type _ObjectName = tuple[GroupResource, str, str]
"""A kind, a namespace and a name. Unlike a UID, that also names a recreated object."""


@dataclass(frozen=True, slots=True)
class Block:
    request: ChangeRequest
    namespace: str
    is_stop: bool = False
    until: datetime | None = None
    """None while the request is pending."""
    rejected: bool = False

    @property
    def only_release(self) -> str:
        """The Helm release to which the stop is limited, or "" if it covers the whole namespace."""
        mark = self.request.uninstallation
        if mark is None or self.rejected or self.request.deletes_namespace:
            return ""
        return mark.release


def list_blocks(
    agent: Agent,
    snapshot: Snapshot,
    now: datetime,
    *,
    only_namespace: str = "",
    only_stops: bool = False,
) -> Iterator[Block]:
    """The agent's blocks, in the order in which their requests expire.

    Each write of an agent asks for its stops, so those are found without evaluating other requests.
    """
    for request in _list_recent_requests(agent, snapshot, now):
        may_be_rejected = request.meta.name in snapshot.rejections
        for namespace, stops_while_pending in _list_namespaces_of_request(request).items():
            if request.executed or only_namespace not in ("", namespace):
                continue
            if only_stops and not (stops_while_pending or may_be_rejected):
                continue
            if not _is_still_relevant(request, namespace, snapshot):
                continue
            state = _evaluate(request, snapshot, now)
            rejected = get_own_rejection(request, state) is not None
            is_stop = stops_while_pending or rejected
            is_pending = state.phase is RequestPhase.PENDING and not request.expiry_reason
            until = None if is_pending else _find_end_of_block(request, state, snapshot, now)
            if (until is None or now < until) and (is_stop or not only_stops):
                yield Block(request, namespace, is_stop, until, rejected)


def _list_namespaces_of_request(request: ChangeRequest) -> Mapping[str, bool]:
    """Where the request blocks, and whether it stops the agent there while it is pending."""
    namespaces = {get_affected_namespace(request.target): request.deletes_namespace}
    if request.uninstallation:
        namespaces[request.uninstallation.namespace] = True
    return namespaces


def _find_end_of_block(
    request: ChangeRequest, state: RequestState, snapshot: Snapshot, now: datetime
) -> datetime:
    """Until when a request blocks that is no longer pending. That is `now` if it does not.

    A rejection and the agent's own withdrawal block for `_BLOCK_DURATION`, unless a sponsor
    withdraws the request. The act's next round replaces a withdrawal at once, but a rejection only
    when it is approved. A request that has ended with another one does not block.
    """
    if is_withdrawn_by_sponsor(request, snapshot):
        return now
    later = find_later_round(request, snapshot)
    if rejection := get_own_rejection(request, state):
        if later and _was_approved(_evaluate(later, snapshot, now)):
            return now
        return (rejection.meta.created or now) + _BLOCK_DURATION
    if request.withdrawn_by and not later:
        # `expired_at` is None until the operator has written the status.
        return (request.expired_at or now) + _BLOCK_DURATION
    return now


def _was_approved(state: RequestState) -> bool:
    return state.tally.quorum_at is not None and state.tally.rejection is None


def find_stop(
    write: Request, agent: Agent, snapshot: Snapshot, now: datetime, *, begun_release: str = ""
) -> Block | None:
    """The stop that denies this write, if any."""
    for namespace in _list_namespaces_of_write(write):
        stops = list_blocks(agent, snapshot, now, only_namespace=namespace, only_stops=True)
        stop = next((each for each in stops if _denies(each, write, begun_release)), None)
        if stop and not _is_freed_by_approval(write, namespace, agent, snapshot, now):
            return stop
    return None


def find_blocks_by_namespace(
    write: Request,
    agent: Agent,
    snapshot: Snapshot,
    now: datetime,
    *,
    only_namespace: str,
    begun_release: str = "",
) -> Mapping[str, Block]:
    """For each namespace, the first block that denies this write if it destroys something there."""
    blocks: dict[str, Block] = {}
    for block in list_blocks(agent, snapshot, now, only_namespace=only_namespace):
        if not _spares(block, begun_release):
            blocks.setdefault(block.namespace, block)
    return {
        namespace: block
        for namespace, block in blocks.items()
        if not _is_freed_by_approval(write, namespace, agent, snapshot, now)
    }


def _list_namespaces_of_write(write: Request) -> Iterator[str]:
    """The namespaces whose stop applies. A release's objects may be anywhere."""
    if helm.is_record_update(write) and not helm.is_uninstallation(write):
        return  # Helm records how its command has ended. A denial would block later upgrades.
    if is_write_in_namespace(write):
        yield write.namespace
    if write.operation is Operation.DELETE and not write.dry_run:
        home = get_release_namespace(helm.find_release(write))
        if home and home != write.namespace:
            yield home


def _denies(stop: Block, write: Request, begun_release: str) -> bool:
    if _spares(stop, begun_release):
        return False
    release = stop.only_release
    if not release or helm.find_release(write) == release:
        return True
    # A hook does not name its release, so it counts for each release in the namespace.
    return helm.creates_delete_hook(write) and not helm.recreates_hook_in_use(write, release)


def _spares(block: Block, begun_release: str) -> bool:
    """Whether the block lets an allowed uninstallation finish, which would otherwise break a release.

    `begun_release` is that of the uninstallation to which the write belongs, or "". This replica's
    cache may still show its requests as pending.
    """
    if not begun_release:
        return False
    mark = block.request.uninstallation
    is_own_request = mark is not None and mark.release == begun_release
    return is_own_request or block.namespace == get_release_namespace(begun_release)


def _is_freed_by_approval(
    write: Request, namespace: str, agent: Agent, snapshot: Snapshot, now: datetime
) -> bool:
    """Whether an approval lifts this namespace's blocks for the write.

    An approval frees its own object, release or namespace, also for creating it again. It does not
    while another request for the same object or release blocks the agent.
    """
    approved = [
        each
        for each in _list_recent_requests(agent, snapshot, now)
        if _would_free(each, write, namespace)
        and (not each.deletes_namespace or _is_still_relevant(each, namespace, snapshot))
        and _evaluate(each, snapshot, now).phase is RequestPhase.USABLE
    ]
    if not approved:
        return False
    blocked = {
        subject
        for block in list_blocks(agent, snapshot, now)
        if _would_free(block.request, write, namespace)
        for subject in _list_subjects(block.request)
    }
    return any(blocked.isdisjoint(_list_subjects(each)) for each in approved)


def _would_free(request: ChangeRequest, write: Request, namespace: str) -> bool:
    if request.deletes_namespace and request.target.name == namespace:
        return True
    # A hook does not name its release, so it counts for each release in the namespace.
    mark = request.uninstallation
    if helm.get_hook_events(write) and mark and mark.namespace == namespace:
        return True
    written = {(write.kind, write.namespace, write.target_name), helm.find_release(write)}
    return not written.isdisjoint(_list_subjects(request))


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
    for request in _list_recent_requests(agent, snapshot, now):
        uninstallation = request.uninstallation
        if uninstallation is None or uninstallation.release != release or request.executed:
            continue
        if _evaluate(request, snapshot, now).phase in (RequestPhase.PENDING, RequestPhase.USABLE):
            return uninstallation
    return None


def _list_recent_requests(
    agent: Agent, snapshot: Snapshot, now: datetime
) -> Iterator[ChangeRequest]:
    """The agent's change requests that may cause or lift a block. Those for write access do not.

    A block can outlast its change request, so they include those that have recently expired.
    """
    queue = build_requester_queue_key(agent.key)
    for request in snapshot.queues.list_unexpired(queue, now - _BLOCK_DURATION):
        # All usernames that one glob matches can share a key, and a person can share a username.
        is_own = request.requester.agents and request.requester.username == agent.username
        if is_own and not request.target.is_write_access:
            yield request


def _evaluate(request: ChangeRequest, snapshot: Snapshot, now: datetime) -> RequestState:
    """The request's state in the environments that would apply to its change now."""
    environments = find_current_environments(request, snapshot)
    return evaluate_change_request(request, snapshot, now, environments=environments)


def _is_still_relevant(request: ChangeRequest, namespace_name: str, snapshot: Snapshot) -> bool:
    """Whether the request concerns the current namespace, and still requires approval.

    An earlier namespace of the same name does not count.
    """
    namespace = snapshot.namespaces.get(namespace_name)
    if namespace is None:
        return False
    is_target = request.target.kind == NAMESPACES and request.target.name == namespace_name
    if is_target and request.target.uid != namespace.meta.uid:
        return False
    made, asked = namespace.meta.created, request.meta.created
    if made and asked and asked < made:
        return False
    return not explain_why_approval_is_no_longer_needed(request, snapshot)
