"""Text from strangers, made safe to show: it cannot hide, reverse or overwrite other text."""

import unicodedata
from typing import Final

_UNSEEN: Final = frozenset({"Cc", "Cf", "Cs", "Co", "Cn", "Zl", "Zp"})


def printable(text: str) -> str:
    """The text without control characters, escapes and changes of direction, which a terminal would
    execute. Line feeds stay.
    """
    if text.isprintable():  # much faster
        return text
    return "".join(
        character
        if character == "\n" or unicodedata.category(character) not in _UNSEEN
        else "\N{REPLACEMENT CHARACTER}"
        for character in text
    )
