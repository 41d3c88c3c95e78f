"""Finds the destructive requests that an agent may try after a denial.

Once an agent is denied in a namespace, it cannot delete, suspend or scale to zero anything there
that it did not create (docs/reference/decision-rules.md, Follow-up denials). Some denials stop all
its writes there (stop.py).

This guides well-behaved agents, and is not a security boundary. It is therefore decided from the
cache, and nothing here ever allows a protected change.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from countersign.api.helm import HOOK_ANNOTATION
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.types import ChangeRequest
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
)
from countersign.decision.request import Operation, Request
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import JsonObject, get_list, get_mapping, get_string, get_string_map

_BLOCK_DURATION: Final = timedelta(hours=1)
_POD_REPLACING_KINDS: Final = (
    "DaemonSet",
    "Node",
    "ReplicaSet",
    "ReplicationController",
    "StatefulSet",
)
"""The controllers that are known to replace a pod. A Node stands for its static pods."""


@dataclass(frozen=True, slots=True)
class FollowUpBlock:
    """The change request that blocks an agent's destructive requests in a namespace.

    `until` is None while that request is pending.
    """

    request: ChangeRequest
    until: datetime | None = None
    rejected: bool = False


def find_namespaces_blocked_after_denial(
    agent: Agent, snapshot: Snapshot, now: datetime, only_namespace: str = ""
) -> Mapping[str, FollowUpBlock]:
    """The agent's follow-up blocks by namespace, for all namespaces or just `only_namespace`.

    If several change requests block a namespace, the one that expires first is returned. An
    approved deletion of a namespace covers everything in it, so it lifts the block.
    """
    blocks: dict[str, FollowUpBlock] = {}
    approved_for_deletion: set[str] = set()
    for request in list_recent_requests(agent, snapshot, now):
        targets_namespace = request.target.kind == NAMESPACES
        namespace = request.target.name if targets_namespace else request.target.namespace
        if only_namespace and namespace != only_namespace:
            continue
        if namespace in blocks and not targets_namespace:
            continue  # Only a request for the namespace itself could lift the block.
        if not is_request_still_relevant(namespace, request, snapshot):
            continue

        state = evaluate_now(request, snapshot, now)
        deletes_namespace = targets_namespace and request.operation == Operation.DELETE
        if deletes_namespace and state.phase is RequestPhase.USABLE:
            approved_for_deletion.add(namespace)
        elif block := find_block(request, state, snapshot, now):
            blocks.setdefault(namespace, block)

    for namespace in approved_for_deletion:
        blocks.pop(namespace, None)
    return blocks


def list_recent_requests(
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


def evaluate_now(request: ChangeRequest, snapshot: Snapshot, now: datetime) -> RequestState:
    """The request's state in the environments that would apply to its change now."""
    environments = find_current_environments(request, snapshot)
    return evaluate_change_request(request, snapshot, now, environments=environments)


def find_block(
    request: ChangeRequest, state: RequestState, snapshot: Snapshot, now: datetime
) -> FollowUpBlock | None:
    """The block that an agent's change request causes now, if any.

    A request blocks while it is pending. If a reviewer rejects it or the agent withdraws it, it
    blocks for `_BLOCK_DURATION` more, unless the same act has a newer round. A sponsor's withdrawal
    ends the block at once.
    """
    if state.phase is RequestPhase.PENDING and not request.expiry_reason:
        return FollowUpBlock(request)

    for each in (request, *snapshot.queues.list_companions(request)):
        if each.withdrawn_by not in ("", each.requester.username):
            return None

    rejection = state.tally.rejection
    if rejection is not None:
        ended_at = rejection.meta.created
    elif request.withdrawn_by == request.requester.username:
        ended_at = request.expired_at  # None until the operator has written the status
    else:
        return None
    until = (ended_at or now) + _BLOCK_DURATION
    if now >= until or find_later_round(request, snapshot):
        return None
    return FollowUpBlock(request, until, rejected=rejection is not None)


def is_request_still_relevant(
    namespace_name: str, request: ChangeRequest, snapshot: Snapshot
) -> bool:
    """Whether the request concerns the current namespace, and still requires approval.

    An earlier namespace of the same name does not count.
    """
    namespace = snapshot.namespaces.get(namespace_name)
    if namespace is None or (
        request.target.kind == NAMESPACES and request.target.uid != namespace.meta.uid
    ):
        return False
    made, asked = namespace.meta.created, request.meta.created
    return not (made and asked and asked < made) and not explain_why_approval_is_no_longer_needed(
        request, snapshot
    )


def get_destructive_verb(request: Request) -> str:
    """Returns a verb for how the request destroys its object or stops what runs on it.

    Examples are "delete" and "cordon". Returns "" for ordinary rollouts and fixes.
    """
    old = request.old_object
    if old is None or _is_helm_release_record_or_hook(old):
        return ""
    if get_string(old, "metadata", "deletionTimestamp"):
        return ""  # The object is being deleted already.
    if request.operation is Operation.DELETE:
        return "delete"

    old_spec = get_mapping(old, "spec")
    new_spec = get_mapping(request.object, "spec")
    match str(request.kind):
        case "nodes":
            return "cordon" if _turns_on("unschedulable", old_spec, new_spec) else ""
        case "resourcequotas":
            zero_before = _list_resources_with_zero_quota(old_spec)
            zero_after = _list_resources_with_zero_quota(new_spec)
            return "set to zero" if zero_after - zero_before else ""
        case "jobs.batch" | "cronjobs.batch":
            return "suspend" if _turns_on("suspend", old_spec, new_spec) else ""
        case _:
            # A Scale object omits `replicas` when it is zero. In a workload, the default is one.
            default_replicas = 0 if request.subresource else 1
            new_replicas = new_spec.get("replicas", default_replicas)
            return "stop" if old_spec.get("replicas") and new_replicas == 0 else ""


def _turns_on(flag: str, old_spec: JsonObject, new_spec: JsonObject) -> bool:
    return bool(new_spec.get(flag)) and not old_spec.get(flag)


def will_controller_not_recreate_object(request: Request) -> bool:
    """Whether the object has a controller that will not recreate it.

    That is so for unfinished work such as a running Job, and for a rollout's revision history.
    """
    old = request.old_object
    if not (controller := get_controller_reference(old)):
        return False
    match str(request.kind):
        case "pods":
            has_ended = get_string(old, "status", "phase") in ("Succeeded", "Failed")
            return not has_ended and get_string(controller, "kind") not in _POD_REPLACING_KINDS
        case "jobs.batch":
            return not any(
                get_string(each, "type") in ("Complete", "Failed")
                and get_string(each, "status") == "True"
                for each in get_list(old, "status", "conditions")
            )
        case "replicasets.apps":
            return not get_mapping(old, "spec").get("replicas")
        case kind:
            return kind == "controllerrevisions.apps"


def get_controller_reference(document: JsonObject | None) -> JsonObject:
    """The ownerReference of the object's controller; empty if it has none."""
    owners = get_list(document, "metadata", "ownerReferences")
    return next((each for each in owners if each.get("controller")), {})


def _list_resources_with_zero_quota(quota: JsonObject) -> set[str]:
    return {name for name, amount in get_string_map(quota, "hard").items() if amount == "0"}


def _is_helm_release_record_or_hook(document: JsonObject) -> bool:
    """Deleting these is ordinary work: each Helm upgrade deletes old release records and hooks."""
    return get_string(
        document, "metadata", "labels", "owner"
    ) == "helm" or HOOK_ANNOTATION in get_string_map(document, "metadata", "annotations")
