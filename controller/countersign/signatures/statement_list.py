"""Builds the text that a reviewer signs to approve several change requests at once.

docs/reference/signature-format.md describes the format. Existing signatures cannot be migrated, so
never change what this module computes for a given input.
"""

import hashlib
from collections.abc import Iterable
from typing import Final

from countersign.api.names import SIGNED_API_VERSION

_FIRST_LINE: Final = f"{SIGNED_API_VERSION}/list"
"""The first line of a list.

A single statement begins with a different line, so a signature for one can never be mistaken for a
signature for a list.
"""


def format_checksum_line(request_name: str, text_to_sign: bytes) -> str:
    """Returns the line of the list for one change request.

    It is what `sha256sum NAME` prints for a file NAME that contains the change request's statement,
    so reviewers can check the line themselves.
    """
    return f"{hashlib.sha256(text_to_sign).hexdigest()}  {request_name}"


def render_checksum_list_to_sign(checksum_lines: Iterable[str]) -> str:
    """Renders the list that reviewers sign.

    Neither the order of the lines nor duplicates affect the result.
    """
    return "\n".join([_FIRST_LINE, *sorted(set(checksum_lines))]) + "\n"
