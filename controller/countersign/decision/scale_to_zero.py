"""Keeps the approval to delete a Deployment or StatefulSet valid when its replica count changes.

Scaling to zero is approved as its own act (docs/reference/decision-rules.md, Scaling to zero).

A deletion's digest covers the whole spec, and its format can never change. But an autoscaler may
change the replica count while the request waits. Say that an agent asks to delete a Deployment with
3 replicas, and retries when it has 5:

1. The change request has recorded the count 3.
2. `matches_live_target` computes the digest of the live Deployment as if it had 3 replicas.
3. If that is the request's digest, `bind_workload_deletion` uses it, so the retry is the same act.

The recorded count is not signed, and need not be: with a wrong count, the digests do not match.
"""

from dataclasses import replace
from datetime import datetime
from typing import Final

from countersign.api.digests import compute_deletion_digest, hash_canonical_json
from countersign.api.protected_kinds import CONFIG_KINDS, SCALABLE_KINDS
from countersign.api.types import Change, ChangeRequest, Target
from countersign.decision.classify import Deletion, is_scale_to_zero
from countersign.decision.queues import build_requester_queue_key
from countersign.decision.request import Operation, Request
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import JsonObject, get_mapping, get_uid, is_terminating

_ZERO_REPLICAS_DIGEST: Final = f"sha256:{hash_canonical_json({'spec': {'replicas': 0}})}"


def bind_workload_deletion(
    deletion: Deletion, request: Request, requester_key: str, snapshot: Snapshot, now: datetime
) -> Deletion:
    """Return the deletion of a workload with the digests that an approval must have.

    1. If this requester has an unexpired change request for the deletion, and `matches_live_target`
       holds, it gets that request's digest. So a changed replica count does not make a new act.
    2. If the request only scales to zero, it also gets the digests of that act, in `scale_to_zero`.

    A deletion of a kind that cannot be scaled, or by another tool, is returned unchanged.
    """
    live = request.old_object
    if live is None or deletion.kind not in SCALABLE_KINDS or deletion.is_triggered:
        return deletion
    count = get_replica_count(live)
    digests = Change(compute_deletion_digest(live), replicas=count)
    queue = build_requester_queue_key(requester_key)
    for earlier in reversed(snapshot.queues.list_unexpired(queue, now)):
        if (
            earlier.operation == Operation.DELETE
            and not earlier.is_triggered_deletion
            and earlier.target.uid == deletion.target.uid
            and matches_live_target(earlier, live)
        ):
            digests = Change(earlier.change.old, replicas=earlier.change.replicas)
            break
    scale_to_zero = None
    if is_scale_to_zero(request):
        scale_to_zero = Change(
            old=_compute_deletion_digest_with_replicas(live, 0),
            new=_ZERO_REPLICAS_DIGEST,
            lines=(f"spec.replicas: {count} -> 0",),
        )
    return replace(deletion, digests=digests, scale_to_zero=scale_to_zero)


def matches_live_target(change_request: ChangeRequest, live: JsonObject) -> bool:
    """Whether the live object is still what the change request asked to delete or scale to zero.

    A workload that had zero replicas then, and is running now, does not match.
    """
    digest = change_request.change.old
    if change_request.is_scale_to_zero:
        return digest == _compute_deletion_digest_with_replicas(live, 0)
    if digest == compute_deletion_digest(
        live, generation=change_request.target.kind in CONFIG_KINDS
    ):
        return True
    recorded = change_request.change.replicas
    if change_request.target.kind not in SCALABLE_KINDS or recorded is None or recorded <= 0:
        return False
    return digest == _compute_deletion_digest_with_replicas(live, recorded)


def is_target_gone(target: Target, live: JsonObject | None) -> bool:
    """Whether the target is deleted or terminating. `live` is the object that has its name now."""
    return get_uid(live) != target.uid or is_terminating(live)


def get_replica_count(live: JsonObject) -> int:
    count = get_mapping(live, "spec").get("replicas")
    return count if isinstance(count, int) else 1


def _compute_deletion_digest_with_replicas(live: JsonObject, replicas: int) -> str:
    return compute_deletion_digest(
        {**live, "spec": {**get_mapping(live, "spec"), "replicas": replicas}}
    )
