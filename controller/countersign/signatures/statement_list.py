"""The text that a reviewer signs once for several change requests (docs/signed-text.md).

Signatures cannot be migrated: never change what this module computes for a given input.
"""

import hashlib
from collections.abc import Iterable
from typing import Final

from countersign.api.names import SIGNED_AS

_FIRST_LINE: Final = f"{SIGNED_AS}/list"
"""A statement begins with another line, so neither text can pass for the other."""


def line_of(name: str, statement: bytes) -> str:
    """What `sha256sum NAME` prints if the file NAME holds the statement of that change request: so
    the people who sign can check it.
    """
    return f"{hashlib.sha256(statement).hexdigest()}  {name}"


def render_list(lines: Iterable[str]) -> str:
    """The same text for any order of the lines, also if some are given twice."""
    return "\n".join([_FIRST_LINE, *sorted(set(lines))]) + "\n"
