"""Escapes untrusted text for notifications, so that no service renders it as markup.

apprise sends the same text to services that parse it in different ways, and escapes it only for
some. So each character that is markup anywhere becomes its full-width form, except in the few
shapes that are markup nowhere. People search for those, such as an address or a label.
"""

import re
from typing import Final

from countersign.api.names import MAX_REQUEST_REASON
from countersign.presentation.text import truncate

_TOKENS: Final = re.compile(
    r"""
    (?P<inert>
        # An email address that is no part of a URL.
        (?<![\w.+@/-]) (?![\w.+@-]*www\.)
        [a-z0-9]+ (?:[._+-][a-z0-9]+)* @
        # Discord and Matrix find these mentions inside a word, and apprise takes digits for a user.
        (?!everyone|here|room\b|[0-9])
        [a-z0-9-]+ (?:\.[a-z0-9-]+)+
        (?= ["'] | [.,;:)]* (?:\ |$) )
      | (?<=[a-z0-9]) = (?=[a-z0-9])      # tier=production
      | (?<=\ -) > (?=\ )                 # old -> new
      | \[ (?=") | (?<=") \] (?![(\[:])   # a list of strings, but no [text](link)
    )
    | [#$&*<=>@\[\\\]^_`{|}~]
    # Within a word, these two make links and emojis.
    | :(?=[^\s\d]) | \.(?=(?u:[^\W\d]))
    """,
    re.VERBOSE | re.IGNORECASE | re.ASCII,
)
# The offset from an ASCII character to its full-width form, which looks the same but is not markup.
_WIDE: Final = 0xFEE0


def escape_markup(untrusted: str) -> str:
    """The text on one line, with links, mentions and markup disabled."""
    line = " ".join("".join(char if char.isprintable() else " " for char in untrusted).split())
    return _TOKENS.sub(_escape_token, truncate(line, MAX_REQUEST_REASON))


def _escape_token(token: re.Match[str]) -> str:
    return token["inert"] or chr(ord(token[0]) + _WIDE)
