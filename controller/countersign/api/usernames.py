"""Compares usernames case-insensitively.

The API server compares bytes, but Dana@Example.com and dana@example.com are usually one person.

Names are only compared this way where a match restricts somebody: for requesters, sponsors, agents,
and several Reviewers of one person. Where a match allows something (`except`, own work, a
reviewer's identity), and in signed statements, names must match byte for byte.
"""

import unicodedata


def casefold_username(username: str) -> str:
    """Return the same string for all case and Unicode variants of a username.

    This is Unicode's canonical caseless matching (definition D145).
    """
    return unicodedata.normalize("NFC", unicodedata.normalize("NFD", username).casefold())
