"""Compares usernames case-insensitively.

The API server compares bytes, but Dana@Example.com and dana@example.com are usually one person.

A decision compares names this way where a match restricts somebody: for requesters, sponsors,
agents' `User` subjects, and several Reviewers of one person. For `except`, own work and a
reviewer's identity, where a match allows something, and in signed statements, names must match byte
for byte.

The API server's match conditions ignore only the case of the letters A to Z.
"""

import unicodedata
from collections.abc import Sequence


def casefold_username(username: str) -> str:
    """Return the same string for usernames that differ only in case or in Unicode composition.

    This is Unicode's canonical caseless matching (definition D145). Letters that only look alike
    stay different.
    """
    return unicodedata.normalize("NFC", unicodedata.normalize("NFD", username).casefold())


def omit_short_names(names: Sequence[str]) -> list[str]:
    """Returns the names to display, without `alice` beside `alice@example.com`.

    Those two would look like two people.
    """
    short = {name.partition("@")[0] for name in names if "@" in name}
    return [name for name in names if name not in short]
