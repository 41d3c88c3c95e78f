"""Tells the kinds of change request apart, so that each has its own title and warnings.

Only the signed fields decide the kind. A kind that names one change applies only if the request
makes no other, so that a requester cannot get a harmless title for a harmful change.
"""

from enum import Enum, auto
from typing import Final

from countersign.api.names import AccessAction
from countersign.api.sentences import TURNS_ON_PRUNING
from countersign.api.suspension import find_resumed_suspension_id
from countersign.presentation.change_requests import adds_only_self_confirmation_keys
from countersign.presentation.diff import split_diff_line
from countersign.presentation.request_view import RequestView


class RequestKind(Enum):
    DELETE = auto()
    TRIGGER_DELETION = auto()
    SCALE_TO_ZERO = auto()
    RELABEL_NAMESPACE = auto()

    CREATE_ENVIRONMENT = auto()
    UPDATE_ENVIRONMENT = auto()
    DELETE_ENVIRONMENT = auto()
    END_LOCKDOWN = auto()
    UPDATE_AGENT = auto()
    DELETE_AGENT = auto()
    RESUME_AGENT = auto()
    CREATE_REVIEWER = auto()
    UPDATE_REVIEWER = auto()
    ADD_CONFIRMING_KEY = auto()

    WRITE_ACCESS = auto()
    EXEC = auto()
    GET_TOKEN = auto()
    RUN_WORKLOAD = auto()
    ERASE_SECRET = auto()
    CHANGE_POD_SECURITY = auto()
    CHANGE_SOURCE = auto()
    RESUME_SYNC = auto()
    TURN_ON_PRUNING = auto()
    CLOUD_LOGIN = auto()
    ANNOTATE_CLOUD_ACCOUNT = auto()

    UNKNOWN = auto()
    """An operation or action that this release does not know. A later one opened the request."""


_ACTIONS: Final[dict[AccessAction, RequestKind]] = {
    "exec": RequestKind.EXEC,
    "token": RequestKind.GET_TOKEN,
    "run": RequestKind.RUN_WORKLOAD,
    "erase": RequestKind.ERASE_SECRET,
    "relabel": RequestKind.CHANGE_POD_SECURITY,
    "change": RequestKind.CHANGE_SOURCE,
    "resume": RequestKind.RESUME_SYNC,
    "login": RequestKind.CLOUD_LOGIN,
    "annotate": RequestKind.ANNOTATE_CLOUD_ACCOUNT,
}
_CONFIG_WRITES: Final = {
    ("CREATE", "protectedenvironments"): RequestKind.CREATE_ENVIRONMENT,
    ("UPDATE", "protectedenvironments"): RequestKind.UPDATE_ENVIRONMENT,
    ("DELETE", "protectedenvironments"): RequestKind.DELETE_ENVIRONMENT,
    ("UPDATE", "agentidentities"): RequestKind.UPDATE_AGENT,
    ("DELETE", "agentidentities"): RequestKind.DELETE_AGENT,
    ("CREATE", "reviewers"): RequestKind.CREATE_REVIEWER,
    ("UPDATE", "reviewers"): RequestKind.UPDATE_REVIEWER,
}


def find_kind(request: RequestView) -> RequestKind:
    if request.target.is_countersign_resource:
        return _find_config_kind(request)
    if request.is_subresource_access:
        return _find_access_kind(request)
    if request.is_triggered_deletion:
        return RequestKind.TRIGGER_DELETION
    if request.is_deletion:
        return RequestKind.DELETE
    if request.is_scale_to_zero:
        return RequestKind.SCALE_TO_ZERO
    if request.operation == "UPDATE" and request.target.is_namespace:
        return RequestKind.RELABEL_NAMESPACE
    return RequestKind.UNKNOWN


def ends_lockdown(line: str) -> bool:
    entry = split_diff_line(line)
    return entry.path == "spec.lockdownLifted" and entry.added not in ("", '""')


def _find_config_kind(request: RequestView) -> RequestKind:
    kind = _CONFIG_WRITES.get((request.operation, request.target.resource), RequestKind.UNKNOWN)
    lines = request.change_lines
    if kind is RequestKind.UPDATE_AGENT and len(lines) == 1 and find_resumed_suspension_id(lines):
        return RequestKind.RESUME_AGENT
    if kind is RequestKind.UPDATE_ENVIRONMENT and len(lines) == 1 and ends_lockdown(lines[0]):
        return RequestKind.END_LOCKDOWN
    if request.target.resource == "reviewers" and adds_only_self_confirmation_keys(request):
        return RequestKind.ADD_CONFIRMING_KEY
    return kind


def _find_access_kind(request: RequestView) -> RequestKind:
    if request.is_write_access:
        return RequestKind.WRITE_ACCESS
    # Both ways of resuming a sync are the same action, so only the signed line tells them apart.
    if request.change_lines[:1] == (TURNS_ON_PRUNING,):
        return RequestKind.TURN_ON_PRUNING
    for action, kind in _ACTIONS.items():
        if action == request.target.subresource:
            return kind
    return RequestKind.UNKNOWN
