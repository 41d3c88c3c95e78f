"""How severe a change request is: its place in a list, and whether a reviewer must type the name of
its target.
"""

from collections.abc import Iterable
from datetime import datetime
from typing import Final

from countersign.api.outcomes import UsageState
from countersign.presentation.contents import may_hold_only_secrets
from countersign.presentation.production import find_production_signs
from countersign.presentation.recoverability import assess_recoverability
from countersign.presentation.request_view import RequestView
from countersign.presentation.warnings import list_warnings

_USE_ORDER: Final = {use: place for place, use in enumerate(UsageState)}


def get_usage_state(request: RequestView) -> UsageState | None:
    """None unless the request deletes its target or scales it to zero."""
    return request.review.use if request.is_deletion or request.is_scale_to_zero else None


def requires_typed_name(request: RequestView, now: datetime) -> bool:
    """Whether the target is protected from people, looks like production, was relabelled by an
    agent, is in use, or cannot be restored. What is unknown counts as yes.
    """
    recoverability = assess_recoverability(request, now)
    return (
        request.review.is_protected_from_people
        or bool(find_production_signs(request))
        or bool(request.review.label_changes)
        or get_usage_state(request) not in (None, UsageState.UNUSED)
        or bool(recoverability and recoverability.is_irreversible)
    )


def is_routine(request: RequestView, now: datetime) -> bool:
    """Whether nothing about the request is shown in red."""
    return not (
        requires_typed_name(request, now)
        or list_warnings(request, now)
        or may_hold_only_secrets(request)
        or request.also_tried
    )


def list_accepted_names(request: RequestView) -> tuple[str, str]:
    return request.target.name, request.target.full_name


def rank_severity(request: RequestView, now: datetime) -> tuple[int, ...]:
    """The most severe request has the smallest rank."""
    return (
        not request.review.is_protected_from_people,
        not find_production_signs(request),
        _USE_ORDER[get_usage_state(request) or UsageState.UNUSED],
        not (list_warnings(request, now) or requires_typed_name(request, now)),
        is_routine(request, now),
        -request.volumes - request.load_balancers,
    )


def sort_by_severity(requests: Iterable[RequestView], now: datetime) -> list[RequestView]:
    return sorted(requests, key=lambda request: rank_severity(request, now))
