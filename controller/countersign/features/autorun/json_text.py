"""Changes one value in JSON that people have written, and leaves every other character.

Comments and last commas may be there.
"""

import json
import re
from collections.abc import Sequence
from typing import Any, Final, NamedTuple

_STRING: Final = r'"(?:[^"\\]|\\.)*"'
_COMMENT: Final = re.compile(rf"{_STRING}|(//[^\r\n]*|/\*.*?\*/)", re.DOTALL)
_LAST_COMMA: Final = re.compile(rf"{_STRING}|(,)(?=\s*[}}\]])")
_NAME: Final = re.compile(rf"[\s,]*({_STRING})\s*:\s*")


class _Member(NamedTuple):
    """Its name, and where it begins, where its value begins, and where it ends."""

    name: str
    start: int
    value: int
    end: int


def parse(text: str) -> Any:
    """Raises ValueError."""
    return json.loads(_plain(text)) if text.strip() else {}


def is_plain(text: str) -> bool:
    return _plain(text) == text


def put(text: str, keys: Sequence[str], value: str | None) -> str:
    """`text` is an object, and so is all that it has on the way to the last key.

    None takes the key out, and objects that become empty.
    """
    text = text if text.strip() else "{}\n"
    return _put(text, _plain(text).index("{"), keys, value)


def _put(text: str, brace: int, keys: Sequence[str], value: str | None) -> str:
    members = _members(text, brace)
    # Of two, parsers take the last.
    found = next((each for each in reversed(members) if each.name == keys[0]), None)
    if found is None:
        return (
            text
            if value is None
            else _put(_with(text, brace, members, keys[0]), brace, keys, value)
        )
    if keys[1:]:
        text = _put(text, found.value, keys[1:], value)
        return (
            _put(text, brace, keys[:1], None) if re.match(r"\{\s*\}", text[found.value :]) else text
        )
    if value is not None:
        return text[: found.value] + json.dumps(value, ensure_ascii=False) + text[found.end :]
    return _without(text, found)


def _with(text: str, brace: int, members: Sequence[_Member], name: str) -> str:
    """With an empty object as the first member: there, no other line needs a new comma."""
    outer = _indent(text, brace)
    inner = max(_indent(text, members[0].start) if members else "", outer, key=len)
    line = f"\n{inner if inner != outer else outer + (outer or '  ')}{json.dumps(name)}: {{}}"
    return text[: brace + 1] + line + ("," if members else f"\n{outer}") + text[brace + 1 :]


def _without(text: str, member: _Member) -> str:
    before, after = text[: member.start], text[member.end :]
    if comma := re.match(r"\s*,", _blank(_COMMENT, after)):
        after = after[: comma.end() - 1] + after[comma.end() :]
    elif (earlier := _blank(_COMMENT, before).rstrip()).endswith(","):
        before = before[: len(earlier) - 1] + before[len(earlier) :]
    return (before.rstrip() if after.startswith("\n") else before) + after


def _members(text: str, brace: int) -> list[_Member]:
    plain, at, members = _plain(text), brace + 1, []
    while name := _NAME.match(plain, at):
        _, at = json.JSONDecoder().raw_decode(plain, name.end())
        members.append(_Member(json.loads(name[1]), name.start(1), name.end(), at))
    return members


def _indent(text: str, at: int) -> str:
    line = text[:at].rpartition("\n")[2]
    return line.removesuffix(line.lstrip())


def _plain(text: str) -> str:
    """Strict JSON in which every value has the same place."""
    return _blank(_LAST_COMMA, _blank(_COMMENT, text))


def _blank(pattern: re.Pattern[str], text: str) -> str:
    return pattern.sub(lambda found: re.sub(".", " ", found[0]) if found[1] else found[0], text)
