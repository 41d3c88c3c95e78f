"""Splits the signed lines of a change into removed and added values, for coloured display."""

import json
import re
from typing import Final, NamedTuple

# `_PATH` splits a line such as `metadata.labels."a.b/c": "x" -> "y"` into its path and the rest.
_KEY: Final = r'(?:[\w-]+|"(?:[^"\\]|\\.)*")'
_PATH: Final = re.compile(rf"({_KEY}(?:\.{_KEY})*): (.*)", re.DOTALL)
_ABSENT: Final = "absent"
_ARROW: Final = " -> "


class DiffEntry(NamedTuple):
    """A line that cannot be split safely has only `path`, which then is the whole line."""

    path: str
    removed: str = ""
    added: str = ""


def split_diff_line(line: str) -> DiffEntry:
    """Splits `PATH: OLD -> NEW`, `PATH: added NEW` or `PATH: removed OLD` into its parts.

    OLD is parsed to find its end, so that an arrow inside it is not mistaken for the separator.
    """
    found = _PATH.fullmatch(line)
    if found is None:
        return DiffEntry(line)
    path, rest = found.groups()
    for verb in ("added", "removed"):
        value = rest.removeprefix(f"{verb} ")
        if value != rest and _measure_leading_json_value(value) == len(value):
            return DiffEntry(path, **{verb: value})
    # Two old values are not JSON: the word `absent`, and a key's fingerprint with its expiry.
    is_word = re.match(rf'{_ABSENT}|SHA256:[\w+/]+( until "[^"]*")?', rest)
    end = is_word.end() if is_word else _measure_leading_json_value(rest)
    if not end or not rest.startswith(_ARROW, end):
        return DiffEntry(line)
    old, new = rest[:end], rest[end + len(_ARROW) :]
    return DiffEntry(path, "" if old == _ABSENT else old, "" if new == _ABSENT else new)


def _measure_leading_json_value(text: str) -> int:
    """The length of the JSON value with which the text begins; 0 if there is none."""
    try:
        return json.JSONDecoder().raw_decode(text)[1]
    except ValueError, RecursionError:
        return 0
