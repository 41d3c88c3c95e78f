"""Tells the reviewers of a pending request what others have just rejected."""

from datetime import datetime, timedelta
from typing import Final

from countersign.api.protected_kinds import get_affected_namespace
from countersign.api.types import ChangeRequest
from countersign.api.v1alpha1 import render_change_request
from countersign.decision.rejections import list_rejections
from countersign.decision.snapshot import Snapshot
from countersign.operator.change_request.status import quote_comment
from countersign.presentation.request_view import parse_change_request_view
from countersign.presentation.titles import format_job_title

_PERIOD: Final = timedelta(days=1)
_MAX_LISTED: Final = 3
"""More than one, so that a trivial rejection does not hide the one that matters."""


def describe_recent_rejections(
    request: ChangeRequest, snapshot: Snapshot, now: datetime
) -> list[str]:
    """The field `rejections`: the requester's latest in the same namespace, as sentences."""
    namespaces = _list_namespaces(request)
    sentences: list[str] = []
    for rejected, approval, _ in list_rejections(
        request.requester.key, now - _PERIOD, snapshot, now
    ):
        # Reviewers also end write access with a rejection, which says nothing against a change.
        if rejected.target.is_write_access or namespaces.isdisjoint(_list_namespaces(rejected)):
            continue
        title = format_job_title(parse_change_request_view(render_change_request(rejected)))
        comment = quote_comment(approval.comment) or "no comment"
        sentence = f'{approval.reviewer} rejected "{title}": {comment}'
        if sentence not in sentences:
            sentences.append(sentence)
        if len(sentences) == _MAX_LISTED:
            break
    return sentences


def _list_namespaces(request: ChangeRequest) -> set[str]:
    namespaces = {get_affected_namespace(request.target)}
    if request.uninstallation:
        namespaces.add(request.uninstallation.namespace)
    return namespaces
