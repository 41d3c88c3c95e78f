"""Fuzzes decoding, deciding and answering a SubjectAccessReview.

No answer may allow anything, and an agent's impersonation must always be denied.
"""

import json
from typing import Final

from countersign.features.authorizer.access_review import (
    decode_subject_access_review,
    encode_subject_access_review_response,
)
from countersign.http.admission_review import InvalidReviewError
from tests.fuzz.readers import Finding
from tests.support.objects import KIRO
from tests.support.replicas import WebhookScenario

_STORY: Final = WebhookScenario()
_STORY.world.create(
    "agentidentities",
    "bots",
    spec={
        "sponsors": ["alice"],
        "subjects": [{"kind": "User", "name": "bot-*"}, {"kind": "Group", "name": "bots"}],
    },
)


def one(data: bytes) -> str:
    before = len(_STORY.main.log.lines)
    try:
        user, access = decode_subject_access_review(data)
    except InvalidReviewError as refused:
        if refused.status not in (400, 413, 415):
            raise Finding(f"status {refused.status}") from refused
        return f"refused {refused}"
    opinion = _STORY.main.authorizing.authorize(user, access)
    answer = json.loads(encode_subject_access_review_response(opinion))
    status = answer["status"]
    if status["allowed"] is not False:
        raise Finding(f"an allow: {status}")
    denied = status.get("denied", False)
    # Usernames match an agent case-insensitively, but a ServiceAccount's name must match exactly.
    is_agent = (
        user.username == KIRO
        or user.username.casefold().startswith("bot-")
        or "bots" in user.groups
    )
    recorded = len(_STORY.main.log.lines) - before
    if denied and (not is_agent or recorded != 1):
        raise Finding(
            f"a denial of {user.username!a} (an agent: {is_agent}), recorded {recorded} times"
        )
    asked = json.loads(data)["spec"].get("resourceAttributes") or {}
    if is_agent and str(asked.get("verb", "")).startswith("impersonate") and not denied:
        raise Finding(f"an agent may impersonate: {asked}")
    return f"{'denied' if denied else 'no opinion'} {opinion.ground.value}"
