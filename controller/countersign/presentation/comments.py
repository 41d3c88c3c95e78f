"""The comments of the approvals that count.

A signature does not cover its comment, and each one says so.
"""

from collections.abc import Iterable
from typing import Final

from countersign.presentation.request_view import ApprovalView
from countersign.presentation.text import Fact, Line, Muted

COMMENTS: Final = "Comments"


def quote_comment(approval: ApprovalView) -> Line:
    """Returns the comment in double quotes, or an empty line if there is no comment.

    Double quotes inside it become single ones, so that no part of it appears outside the quotes.
    """
    if not approval.comment:
        return ()
    text = approval.comment.replace('"', "'")
    return (f'"{text}"', Muted(" (the signature does not cover this comment)"))


def list_comments(approvals: Iterable[ApprovalView]) -> list[Line]:
    return [
        (f"{each.reviewer} approved: ", *quote_comment(each)) for each in approvals if each.comment
    ]


def describe_comments(approvals: Iterable[ApprovalView]) -> Fact:
    return Fact(COMMENTS, list_comments(approvals))
