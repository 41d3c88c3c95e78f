"""Parses real command output for the demo. This module does no I/O."""

import re

from tests.demo.stage import UnexpectedResultError

_NAME = re.compile(r"changerequests\.kube-countersign\.dev[ /]([a-z0-9][-a-z0-9]*)")


def parse_change_request_name(text: str) -> str:
    """Returns the change request name from a denial.

    Raises: UnexpectedResultError
    """
    found = _NAME.search(text)
    if found is None:
        raise UnexpectedResultError(
            f"the refusal names no change request; it said:\n{text.strip()}"
        )
    return found.group(1)
