"""Escapes untrusted text for notifications, so that no service renders it as markup.

apprise sends the same text to services that parse it in different ways, and escapes it only for
some. So we replace each character that any service may read as markup with its full-width form:
`@channel` becomes a text that looks the same, but mentions nobody.

A search does not find such a text, and people search for email addresses and labels. So the few
patterns that no service reads as markup stay unchanged. They are the group `inert` of `_TOKENS`.
"""

import re
from typing import Final

from countersign.api.names import MAX_REQUEST_REASON
from countersign.presentation.text import truncate

_TOKENS: Final = re.compile(
    r"""
    (?P<inert>
        # An email address. Services turn URLs into links, so it must not continue a URL, as in
        # https://a@evil.example, or contain "www.", as in www.evil.example@example.com.
        (?<![\w.+@/-]) (?![\w.+@-]*www\.)
        [a-z0-9]+ (?:[._+-][a-z0-9]+)* @
        # Even inside a word, Discord reads @everyone and @here as mentions, and Matrix @room.
        # apprise sends @12345 to Discord as a mention of the user with that ID.
        (?!everyone|here|room\b|[0-9])
        [a-z0-9-]+ (?:\.[a-z0-9-]+)+
        # It must end here: with a path or a port, as in a@evil.example/sign, it is a URL again.
        (?= ["'] | [.,;:)]* (?:\ |$) )
      | (?<=[a-z0-9]) = (?=[a-z0-9])      # tier=production
      | (?<=\ -) > (?=\ )                 # old -> new
      | \[ (?=") | (?<=") \] (?![(\[:])   # ["a"], but no Markdown link: ["a"](x), ["a"][x], ["a"]:
    )
    | [#$&*<=>@\[\\\]^_`{|}~]
    # A colon makes a link or an emoji (https://, :smile:), but not in 12:00 or before a space.
    # A dot before a letter of any alphabet makes a link (evil.example).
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
