"""Edits one value in hand-written JSON, and preserves every other character.

The JSON may contain comments and trailing commas.
"""

import json
import re
from collections.abc import Sequence
from typing import Any, Final, NamedTuple

_STRING: Final = r'"(?>[^"\\]++|\\.)*+"'  # A plain `*` needs memory for each character.
# The next two patterns also match whole strings, so that a search skips over them. Otherwise the
# `//` in "https://example.com" would begin a comment. Only a real comment or comma sets group 1.
_COMMENT: Final = re.compile(rf"{_STRING}|(//[^\r\n]*|/\*.*?\*/)", re.DOTALL)
_TRAILING_COMMA: Final = re.compile(rf"{_STRING}|(,)(?=\s*[}}\]])")
# Matches from the end of the previous member to the start of a value, such as `, "env": `.
_NAME: Final = re.compile(rf"[\s,]*({_STRING})\s*:\s*")


class _JsonMember(NamedTuple):
    """An object member's name, and the offsets of its start, its value and its end."""

    name: str
    start: int
    value: int
    end: int


def parse_lenient_json(text: str) -> Any:
    """Parse JSON that may have comments and trailing commas. Raises ValueError."""
    return json.loads(_to_strict_json(text)) if text.strip() else {}


def is_strict_json(text: str) -> bool:
    return _to_strict_json(text) == text


def set_json_value(text: str, keys: Sequence[str], value: str | None) -> str:
    """Returns the text with the value at the key path set.

    `text` must be an object, and so must every existing value along the path. None removes the key,
    and any objects that become empty.
    """
    text = text if text.strip() else "{}\n"
    return _set_value_in_object(text, _to_strict_json(text).index("{"), keys, value)


def _set_value_in_object(
    text: str, brace_offset: int, keys: Sequence[str], value: str | None
) -> str:
    """Does the work of `set_json_value` in the object that opens at `brace_offset`."""
    members = _parse_members(text, brace_offset)
    # If a key appears twice, JSON parsers use the last one.
    found = next((each for each in reversed(members) if each.name == keys[0]), None)
    if found is None:
        if value is None:
            return text
        # Add the missing key, and start again. This time it is found.
        with_key = _insert_empty_member(text, brace_offset, members, keys[0])
        return _set_value_in_object(with_key, brace_offset, keys, value)
    if keys[1:]:
        # Follow the rest of the path in the nested object.
        text = _set_value_in_object(text, found.value, keys[1:], value)
        is_nested_object_empty = re.match(r"\{\s*\}", text[found.value :])
        if is_nested_object_empty:
            # Remove the nested object too.
            return _set_value_in_object(text, brace_offset, keys[:1], None)
        return text
    if value is not None:
        return text[: found.value] + json.dumps(value, ensure_ascii=False) + text[found.end :]
    return _remove_member(text, found)


def _insert_empty_member(
    text: str, brace_offset: int, members: Sequence[_JsonMember], name: str
) -> str:
    """Inserts a member whose value is an empty object.

    The member goes first, so that no existing line needs a new comma.
    """
    outer = _get_line_indent(text, brace_offset)
    first_member_indent = _get_line_indent(text, members[0].start) if members else ""
    indent = max(first_member_indent, outer, key=len)
    if indent == outer:
        # No member shows how deep to indent, so guess: twice the brace's line, or else two spaces.
        indent = outer + (outer or "  ")
    line = f"\n{indent}{json.dumps(name)}: {{}}"
    return (
        text[: brace_offset + 1]
        + line
        + ("," if members else f"\n{outer}")
        + text[brace_offset + 1 :]
    )


def _remove_member(text: str, member: _JsonMember) -> str:
    """Removes the member and one comma: the one after it, or for a last member the one before it.

    Comments are blanked for the search only, so they stay, and a comma inside one does not count.
    """
    before, after = text[: member.start], text[member.end :]
    if comma := re.match(r"\s*,", _replace_matches_with_spaces(_COMMENT, after)):
        after = after[: comma.end() - 1] + after[comma.end() :]
    elif (earlier := _replace_matches_with_spaces(_COMMENT, before).rstrip()).endswith(","):
        before = before[: len(earlier) - 1] + before[len(earlier) :]
    # If the member ended its line, also remove the whitespace before it, to leave no empty line.
    return (before.rstrip() if after.startswith("\n") else before) + after


def _parse_members(text: str, brace_offset: int) -> list[_JsonMember]:
    plain, at, members = _to_strict_json(text), brace_offset + 1, []
    while name := _NAME.match(plain, at):
        _, at = json.JSONDecoder().raw_decode(plain, name.end())
        members.append(_JsonMember(json.loads(name[1]), name.start(1), name.end(), at))
    return members


def _get_line_indent(text: str, offset: int) -> str:
    line = text[:offset].rpartition("\n")[2]
    return line.removesuffix(line.lstrip())


def _to_strict_json(text: str) -> str:
    """Replaces comments and trailing commas with spaces, so that every value keeps its offset."""
    return _replace_matches_with_spaces(
        _TRAILING_COMMA, _replace_matches_with_spaces(_COMMENT, text)
    )


def _replace_matches_with_spaces(pattern: re.Pattern[str], text: str) -> str:
    """Blanks each match that sets group 1. The other matches are strings, which stay unchanged."""
    return pattern.sub(lambda found: re.sub(".", " ", found[0]) if found[1] else found[0], text)
