"""Complete admission reviews in which a username is written in two letter cases. Restrictions apply
to both spellings, but approvals and exemptions only to the exact one.
"""

from countersign.decision.response import Reason
from tests.support.objects import build_user_info
from tests.support.replicas import get_change_request_name


def test_agent_is_recognised_in_any_letter_case_but_approvals_need_the_exact_name(story):
    story.add_agent("cursor", subjects=[{"kind": "User", "name": "Cursor.Bot@Example.com"}])
    registered, other = (
        build_user_info("Cursor.Bot@Example.com"),
        build_user_info("cursor.bot@example.com"),
    )
    first, second = (
        get_change_request_name(story.delete(by=login)) for login in (registered, other)
    )
    assert first != second, "what people sign holds for the username as it is written there"
    assert story.sign(first).allowed
    assert story.delete(by=registered).reason is Reason.APPROVED
    assert story.delete(by=other).reason is Reason.PENDING
