"""Escapes untrusted text for notifications, so that no service renders it as markup."""

import re
from typing import Final

_LONGEST: Final = 500  # The maximum length of a requester's reason (policies/resource_writers.py)
# ASCII characters that are markup in any service, and ':' and '.' within a word, which make links
# and emojis.
_ACTIVE: Final = re.compile(r"[#$&*<=>@\[\\\]^_`{|}~]|:(?=[^\s\d])|\.(?=[^\W\d])")
# The offset from an ASCII character to its full-width form, which looks the same but is not markup.
_WIDE: Final = 0xFEE0


def escape_markup(untrusted: str) -> str:
    """The text on one line, with links, mentions and markup disabled."""
    line = " ".join("".join(char if char.isprintable() else " " for char in untrusted).split())
    return _ACTIVE.sub(lambda match: chr(ord(match[0]) + _WIDE), line[:_LONGEST])
