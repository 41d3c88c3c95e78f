"""Scaling to zero is approved as its own act, and a changed replica count does not invalidate an
approval (docs/rules.md, Scaling to zero).

A deletion's digest covers the whole spec, and its format can never change. So the change request
records the replica count, which is substituted back before digests are compared. The recorded count
is not signed, and need not be: with a wrong count, the signed digest does not match.
"""

from dataclasses import replace
from datetime import datetime
from typing import Final

from countersign.api.digests import compute_deletion_digest, hash_canonical_json
from countersign.api.protected_kinds import CONFIG_KINDS, SCALABLE_KINDS
from countersign.api.types import Change, ChangeRequest
from countersign.decision.classify import Deletion, is_only_scale_to_zero
from countersign.decision.queues import build_requester_queue_key
from countersign.decision.request import Operation, Request
from countersign.decision.snapshot import Snapshot
from countersign.decision.votes import ApprovalFault, ApprovalRefused
from countersign.kube.document import JsonObject, get_mapping, get_uid

_ZERO_REPLICAS_DIGEST: Final = f"sha256:{hash_canonical_json({'spec': {'replicas': 0}})}"


def match_earlier_workload_deletion_request(
    deletion: Deletion, request: Request, requester_key: str, snapshot: Snapshot, now: datetime
) -> Deletion:
    """The workload's deletion as this requester requested it earlier, regardless of the current
    replica count. If the request scales to zero, the result includes that change.
    """
    live = request.old_object
    if live is None or deletion.kind not in SCALABLE_KINDS or deletion.is_triggered:
        return deletion
    earlier = (
        replace(each.change, lines=())
        for each in reversed(
            snapshot.queues.list_unexpired(build_requester_queue_key(requester_key), now)
        )
        if each.operation == Operation.DELETE
        and not each.is_triggered_deletion
        and each.target.uid == deletion.target.uid
        and matches_live_target(each, live)
    )
    count = get_replica_count(live)
    stop = (
        Change(
            _compute_deletion_digest_with_replicas(live, 0),
            _ZERO_REPLICAS_DIGEST,
            (f"spec.replicas: {count} -> 0",),
        )
        if is_only_scale_to_zero(request)
        else None
    )
    return replace(
        deletion,
        change=next(earlier, Change(compute_deletion_digest(live), replicas=count)),
        scale_to_zero=stop,
    )


def matches_live_target(request: ChangeRequest, live_object: JsonObject) -> bool:
    """Whether the live object is still what the change request asked to delete or scale to zero.

    A workload that had zero replicas then, and is running now, does not match.
    """
    if request.is_scale_to_zero:
        return request.change.old == _compute_deletion_digest_with_replicas(live_object, 0)
    noted = request.change.replicas if request.target.kind in SCALABLE_KINDS else None
    return request.change.old == compute_deletion_digest(live_object) or (
        noted is not None
        and noted > 0
        and request.change.old == _compute_deletion_digest_with_replicas(live_object, noted)
    )


def is_request_outdated(request: ChangeRequest, live_object: JsonObject | None) -> bool:
    """Whether the target of a deletion or a scale to zero still exists, but has changed."""
    ends = (
        request.operation == Operation.DELETE or request.is_scale_to_zero
    ) and request.target.kind not in CONFIG_KINDS
    return (
        ends
        and get_uid(live_object) == request.target.uid
        and not matches_live_target(request, live_object or {})
    )


def check_target_unchanged(request: ChangeRequest, live_object: JsonObject | None) -> None:
    """Raises ApprovalRefused if an approval would be useless, because the live target has changed
    since its deletion was requested.
    """
    if is_request_outdated(request, live_object):
        raise ApprovalRefused(
            ApprovalFault.ENDED,
            f"The change request {request.meta.name} has ended: "
            f"{request.target.name} was changed after the request to {'stop' if request.is_scale_to_zero else 'delete'} it. "
            "The requester must run the same command again, which creates a new change request.",
        )


def get_replica_count(live_object: JsonObject) -> int:
    count = get_mapping(live_object, "spec").get("replicas")
    return count if isinstance(count, int) else 1


def _compute_deletion_digest_with_replicas(live_object: JsonObject, replicas: int) -> str:
    return compute_deletion_digest(
        {**live_object, "spec": {**get_mapping(live_object, "spec"), "replicas": replicas}}
    )
