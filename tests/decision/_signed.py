"""Sample change requests, and the reviewers who approve them."""

from datetime import datetime
from typing import Any

from countersign.api.types import ChangeRequest
from countersign.decision.quorum import RequestState, evaluate_change_request
from tests.support.objects import (
    MINUTE,
    NOW,
    build_change_request,
    build_environment,
    build_person,
    build_snapshot,
)

LATER = NOW + 30 * MINUTE
TWO = build_change_request(required=2)
ONE = build_change_request()
"""ONE and TWO are named after the number of approvals that they require."""
PEOPLE = tuple(build_person(name) for name in ("alice", "bob", "carol", "dave"))


def compute_request_state(
    request: ChangeRequest, *objects: object, now: datetime = LATER, **options: Any
) -> RequestState:
    return evaluate_change_request(request, build_snapshot(request, *objects), now, **options)


BOTH = build_change_request(environments=("a", "b"), required=1)
"""A request in both of the environments SRE and WEB, whose reviewers are in TEAMS."""
SRE, WEB = build_environment("a", teams=("sre",)), build_environment("b", teams=("web",))
TEAMS = (
    build_person("bob", teams=("sre",)),
    build_person("carol", teams=("web",)),
    build_person("dave", teams=("sre", "web")),
)
