"""Finds out from the live object what has happened to a change request's target."""

from dataclasses import dataclass
from typing import Final

from countersign.api.digests import compute_deletion_digest, compute_write_digest
from countersign.api.protected_kinds import CONFIG_KINDS, SCALABLE_KINDS, SERVICES
from countersign.api.types import ChangeRequest
from countersign.decision.scale_to_zero import (
    get_replica_count,
    is_target_gone,
    matches_live_target,
)
from countersign.kube.document import JsonObject, get_mapping, get_string, get_uid


@dataclass(frozen=True, slots=True)
class TargetObservation:
    """What was seen of a change request's target. quorum.py says whether that ends the request."""

    done: bool = False
    """The requested change has happened. It counts as executed only if it was also approved."""
    gone: bool = False
    """The target is deleted or terminating. For a deletion, `done` is then true as well."""
    changed: bool = False
    """The target has changed, so that no approval of this request would match it."""
    why_not_needed: str = ""
    """Why its change no longer needs approval (open_requests.py), or ""."""


NOTHING_SEEN: Final = TargetObservation()


def observe_target(live_object: JsonObject | None, request: ChangeRequest) -> TargetObservation:
    """`live_object` is the object that has the target's name now."""
    match request.operation:
        case "DELETE":
            if live_object is None or is_target_gone(request.target, live_object):
                return TargetObservation(done=True, gone=True)
            return TargetObservation(
                done=_was_scaled_to_zero_or_lost_address(live_object, request),
                changed=not matches_live_target(request, live_object),
            )
        case "UPDATE" if request.is_scale_to_zero:
            if live_object is None:
                return TargetObservation(gone=True)
            done = get_uid(live_object) == request.target.uid and not get_replica_count(live_object)
            return TargetObservation(
                done=done,
                gone=is_target_gone(request.target, live_object),
                changed=done or not matches_live_target(request, live_object),
            )
        case "UPDATE":
            if live_object is None or get_uid(live_object) != request.target.uid:
                return TargetObservation(gone=True)
            done = compute_write_digest(live_object) == request.change.new
            old = compute_write_digest(live_object, generation=request.target.kind in CONFIG_KINDS)
            return TargetObservation(done=done, changed=old != request.change.old)
        case _:
            return TargetObservation(
                done=live_object is not None
                and compute_write_digest(live_object) == request.change.new
            )


def _was_scaled_to_zero_or_lost_address(live_object: JsonObject, request: ChangeRequest) -> bool:
    """Returns whether an update has happened that counts as the deletion.

    Either the workload was scaled to zero, or the Service lost its load balancer
    (docs/reference/decision-rules.md).
    """
    if request.target.kind in SCALABLE_KINDS:
        # A scale to zero gets the operation UPDATE. But a stored deletion request without
        # `replicas` may stand for one too.
        stopped = (
            get_mapping(live_object, "spec").get("replicas") == 0
            and request.change.replicas is None
        )
    else:
        had_address = request.target.kind == SERVICES and bool(request.losses.load_balancers)
        stopped = had_address and get_string(live_object, "spec", "type") != "LoadBalancer"
    return stopped and compute_deletion_digest(live_object) != request.change.old
