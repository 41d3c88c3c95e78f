"""Escapes untrusted text for notifications, so that no service renders it as markup."""

import re
from typing import Final

_LONGEST: Final = 500  # the longest reason (policies/resource_writers.py)
# ASCII characters that are markup in any service, and ':' and '.' within a word, which make links
# and emojis.
_ACTIVE: Final = re.compile(r"[#$&*<=>@\[\\\]^_`{|}~]|:(?=[^\s\d])|\.(?=[^\W\d])")
# From an ASCII character to its full-width form, which reads the same and does nothing.
_WIDE: Final = 0xFEE0


def harmless(words: str) -> str:
    """The text in one line, without links, mentions and markup."""
    line = " ".join("".join(char if char.isprintable() else " " for char in words).split())
    return _ACTIVE.sub(lambda match: chr(ord(match[0]) + _WIDE), line[:_LONGEST])
