"""Rates how severe a change request is.

The severity decides its place in a list, and whether a reviewer must type the name of its target.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Final

from countersign.api.outcomes import UsageState
from countersign.presentation.contents import may_lose_unseen_secrets
from countersign.presentation.production import find_signs_of_production, may_be_production
from countersign.presentation.recoverability import assess_recoverability
from countersign.presentation.request_view import RequestView
from countersign.presentation.warnings import list_warnings

_USE_ORDER: Final = {use: place for place, use in enumerate(UsageState)}
_DATA_RESOURCES: Final = ("namespaces", "persistentvolumeclaims", "persistentvolumes")


def get_usage_state(request: RequestView) -> UsageState | None:
    """Returns whether the target is in use, or None unless it is deleted or scaled to zero."""
    return request.review.use if request.is_deletion or request.is_scale_to_zero else None


def must_reviewer_type_target_name(
    change_request: RequestView, now: datetime, *, in_batch: bool = False
) -> bool:
    """Returns whether a reviewer must type the target's name to approve the request.

    That is so if the target is protected from people, looks like production, was relabelled by an
    agent, is in use, owns workloads, or cannot be restored. What is unknown counts as yes.

    In a batch, being in use counts only for a target that holds data. All of an application's
    workloads and Services are in use, and whoever types dozens of names stops reading them.
    """
    is_in_use = get_usage_state(change_request) not in (None, UsageState.UNUSED)
    does_use_count = not in_batch or _holds_data(change_request)
    recoverability = assess_recoverability(change_request, now)
    return (
        change_request.review.is_protected_from_people
        or bool(find_signs_of_production(change_request))
        or bool(change_request.review.label_changes)
        or (is_in_use and does_use_count)
        or bool(change_request.dependents.besides_pvcs)
        or bool(recoverability and recoverability.is_irreversible)
    )


def must_reviewer_name_row(request: RequestView, release_requests: Sequence[RequestView]) -> bool:
    """Whether typing the name of a Helm release does not cover this request of it.

    The agent decides what a release contains, so it could hide any object there. What the operator
    has not read yet counts as yes.
    """
    assert request.uninstallation is not None
    is_elsewhere = request.target.namespace != request.uninstallation.namespace
    is_all_production = all(map(find_signs_of_production, release_requests))
    stands_out = may_be_production(request) and not is_all_production
    return _holds_data(request) or is_elsewhere or stands_out or request.review.at is None


def _holds_data(request: RequestView) -> bool:
    return request.target.resource in _DATA_RESOURCES or request.volumes > 0


def is_low_risk(change_request: RequestView, now: datetime) -> bool:
    """Whether nothing about the request is shown in red."""
    return not (
        must_reviewer_type_target_name(change_request, now)
        or list_warnings(change_request, now)
        or may_lose_unseen_secrets(change_request)
        or change_request.also_tried
    )


def list_names_accepted_as_confirmation(change_request: RequestView) -> tuple[str, str]:
    return change_request.target.name, change_request.target.full_name


def rank_severity(change_request: RequestView, now: datetime) -> tuple[int, ...]:
    """The most severe request has the smallest rank."""
    return (
        not change_request.review.is_protected_from_people,
        not find_signs_of_production(change_request),
        _USE_ORDER[get_usage_state(change_request) or UsageState.UNUSED],
        not (
            list_warnings(change_request, now)
            or must_reviewer_type_target_name(change_request, now)
        ),
        is_low_risk(change_request, now),
        -change_request.volumes - change_request.load_balancers,
    )


def sort_by_severity(requests: Iterable[RequestView], now: datetime) -> list[RequestView]:
    return sorted(requests, key=lambda request: rank_severity(request, now))
