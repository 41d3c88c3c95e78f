"""Sanitizes untrusted text for display, so that it cannot hide, reverse or overwrite other text."""

import unicodedata
from typing import Final

_UNPRINTABLE_CATEGORIES: Final = frozenset({"Cc", "Cf", "Cs", "Co", "Cn", "Zl", "Zp"})


def sanitize_for_display(text: str) -> str:
    """Replaces control characters, escapes and bidirectional overrides.

    A terminal would interpret them. Line feeds are preserved.
    """
    if text.isprintable():  # fast path for ordinary text
        return text
    return "".join(
        character
        if character == "\n" or unicodedata.category(character) not in _UNPRINTABLE_CATEGORIES
        else "\N{REPLACEMENT CHARACTER}"
        for character in text
    )


def sanitize_line(text: str) -> str:
    """Replaces what `sanitize_for_display` does, and also line feeds.

    Names of roles and bindings may contain line feeds, and could otherwise start a line that looks
    like our own output.
    """
    return sanitize_for_display(text).replace("\n", "\N{REPLACEMENT CHARACTER}")
