"""What a reviewer must know before a rejection: what it ends, whom it stops, and what it leaves."""

from collections.abc import Sequence
from typing import Final

from countersign.api.outcomes import Outcome
from countersign.api.overlap import find_reach, merge_reaches
from countersign.kube.words import format_truncated_list
from countersign.presentation.change_requests import group_into_jobs
from countersign.presentation.request_view import RequestView, TargetView
from countersign.presentation.titles import format_job_title

_MAX_TITLES: Final = 10
_RESTORES_NOTHING: Final = "A rejection does not restore what is already deleted. An administrator can do that with: kubectl countersign undo"


def describe_rejection(
    requests: Sequence[RequestView], open_requests: Sequence[RequestView]
) -> list[str]:
    """The consequences of rejecting `requests`, as sentences."""
    sentences = [_describe_stop(request) for request in requests]
    if ended := _find_ended_jobs(requests, open_requests):
        titles = [format_job_title(job[0]) for job in ended]
        sentences.append(f"A rejection also ends: {format_truncated_list(titles, _MAX_TITLES)}.")
    if any(request.review.already_deleted for request in requests):
        sentences.append(_RESTORES_NOTHING)
    return list(dict.fromkeys(filter(None, sentences)))


def _describe_stop(request: RequestView) -> str:
    requester = request.requester
    mark = request.uninstallation
    namespace = mark.namespace if mark else request.target.affected_namespace
    if not (requester.agents and namespace) or request.is_write_access:
        return ""
    for_whom = ", for everybody who uses it" if request.is_from_shared_agent else ""
    return (
        f"A rejection stops the agent {requester.short_name} in the namespace {namespace}{for_whom}. "
        "It can change nothing there for an hour, unless its sponsor withdraws the request."
    )


def _find_ended_jobs(
    rejected: Sequence[RequestView], open_requests: Sequence[RequestView]
) -> list[list[RequestView]]:
    """The other jobs that the rejection ends, as decision/rejections.py will find them."""
    names = {request.name for request in rejected}
    ended = []
    for job in group_into_jobs(open_requests):
        key = job[0].requester.key
        rejected_reach = merge_reaches(each.reach for each in rejected if each.requester.key == key)
        is_other = names.isdisjoint(each.name for each in job)
        if is_other and rejected_reach.overlaps(merge_reaches(each.reach for each in job)):
            ended.append(job)
    return ended


def find_covering_deletions(
    request: RequestView, others: Sequence[RequestView]
) -> list[RequestView]:
    """The approved requests that would delete this request's target, and that outlast its rejection.

    They are those of other requesters, and those for the PVC of a PersistentVolume.
    """
    reach = request.reach
    if request.volume_pvc:
        namespace, _, name = request.volume_pvc.partition("/")
        pvc = TargetView("", "persistentvolumeclaims", "", namespace, name)
        reach = merge_reaches((reach, find_reach("DELETE", pvc)))
    covering = []
    for other in others:
        if other.outcome != Outcome.APPROVED or not other.is_deletion:
            continue
        ends_too = other.requester.key == request.requester.key and other.reach.overlaps(
            request.reach
        )
        if other.reach.contains(reach) and not ends_too:
            covering.append(other)
    return covering
