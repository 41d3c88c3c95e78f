"""A stop is an act of its own, and the number of replicas ends no signature (docs/rules.md, Stops).

A deletion's digest binds the whole spec, and can never change. So the change request notes the
number, and it is put back before comparing. The note is not signed. It need not be: with a wrong
number, the signed digest does not fit.
"""

from dataclasses import replace
from datetime import datetime
from typing import Final

from countersign.api.digests import digest_deleted, sha256
from countersign.api.protected_kinds import SCALED, SETTINGS
from countersign.api.types import Change, ChangeRequest
from countersign.decision.classify import Deletion, stops
from countersign.decision.queues import of_requester
from countersign.decision.request import Operation, Request
from countersign.decision.snapshot import Snapshot
from countersign.decision.votes import ApprovalRefused, Fault
from countersign.kube.document import JsonObject, mapping, uid_of

_STOPPED: Final = f"sha256:{sha256({'spec': {'replicas': 0}})}"


def as_asked(
    deletion: Deletion, request: Request, key: str, snapshot: Snapshot, now: datetime
) -> Deletion:
    """The deletion of a workload as this requester asked for it before, at whatever size; with the
    stop, if the request is one.
    """
    live = request.old_object
    if live is None or deletion.kind not in SCALED:
        return deletion
    earlier = (
        replace(each.change, lines=())
        for each in reversed(snapshot.queues.open(of_requester(key), now))
        if each.operation == Operation.DELETE
        and each.target.uid == deletion.target.uid
        and fits(each, live)
    )
    count = replicas_of(live)
    stop = (
        Change(_digest_at(live, 0), _STOPPED, (f"spec.replicas: {count} -> 0",))
        if stops(request)
        else None
    )
    return replace(
        deletion, change=next(earlier, Change(digest_deleted(live), replicas=count)), stop=stop
    )


def fits(request: ChangeRequest, live: JsonObject) -> bool:
    """Whether the object is still what somebody asked to delete or stop.

    One that was stopped then, and runs now, is not.
    """
    if request.is_stop:
        return request.change.old == _digest_at(live, 0)
    noted = request.change.replicas if request.target.kind in SCALED else None
    return request.change.old == digest_deleted(live) or (
        noted is not None and noted > 0 and request.change.old == _digest_at(live, noted)
    )


def is_outdated(request: ChangeRequest, live: JsonObject | None) -> bool:
    """Whether the target of a deletion or a stop is still there, but changed."""
    ends = (
        request.operation == Operation.DELETE or request.is_stop
    ) and request.target.kind not in SETTINGS
    return ends and uid_of(live) == request.target.uid and not fits(request, live or {})


def check_target(request: ChangeRequest, live: JsonObject | None) -> None:
    """Raises ApprovalRefused if a signature would be for nothing: the live target is no longer what
    somebody asked to delete.
    """
    if is_outdated(request, live):
        raise ApprovalRefused(
            Fault.ENDED,
            f"The change request {request.meta.name} has ended: "
            f"{request.target.name} was changed after the request to {'stop' if request.is_stop else 'delete'} it. "
            "The requester must run the same command again, which creates a new change request.",
        )


def replicas_of(live: JsonObject) -> int:
    count = mapping(live, "spec").get("replicas")
    return count if isinstance(count, int) else 1


def _digest_at(live: JsonObject, replicas: int) -> str:
    return digest_deleted({**live, "spec": {**mapping(live, "spec"), "replicas": replicas}})
