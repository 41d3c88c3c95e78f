"""Whole reviews where one person or agent is written in two ways: a name in other letters bars, and
never frees.
"""

from countersign.decision.response import Reason
from tests.support.objects import user
from tests.support.replicas import request_in


def test_an_agent_is_held_in_whatever_letters_it_logs_in(story):
    story.agent("cursor", subjects=[{"kind": "User", "name": "Cursor.Bot@Example.com"}])
    registered, other = user("Cursor.Bot@Example.com"), user("cursor.bot@example.com")
    first, second = (request_in(story.delete(by=login)) for login in (registered, other))
    assert first != second, "what people sign holds for the username as it is written there"
    assert story.sign(first).allowed
    assert story.delete(by=registered).reason is Reason.APPROVED
    assert story.delete(by=other).reason is Reason.PENDING
