"""Compares usernames without upper and lower case.

The API server compares bytes, but Dana@Example.com and dana@example.com are usually one person.

We only compare names this way if a match forbids something: requesters, sponsors, agents, and
several Reviewers of one person. If a match allows something (`except`, own work, the login of a
reviewer), and in signed texts, each byte must be the same.
"""

import unicodedata


def folded(username: str) -> str:
    """One text for all spellings of a name, in any case and Unicode form (canonical caseless
    matching, Unicode D145).
    """
    return unicodedata.normalize("NFC", unicodedata.normalize("NFD", username).casefold())
