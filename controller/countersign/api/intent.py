"""What a request for a cloud's token says that it will do.

It tells one act from another, and never saves a signature (invariant 5).
"""

import json
import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from typing import Final

from countersign.api.names import GROUP

ANNOTATION_INTENT: Final = f"{GROUP}/intent"
"""On a TokenRequest."""
LISTED: Final = ("destroy", "replace", "forget", "invoke", "change")
ACTIONS: Final = (*LISTED, "create")
"""The gravest first. What a plan creates is only counted."""
MOST_LISTED: Final = 100
LONGEST: Final = 480
"""Characters of an address or a command in a statement, where JSON's escapes count."""
SCOPE: Final = ("workspace", "backend", "lineage", "folder", "settings", "plan files")
"""What tells staging from production, in the order in which reviewers read it."""


@dataclass(frozen=True, slots=True)
class Plan:
    counts: Mapping[str, int]
    listed: tuple[tuple[str, str], ...]
    """The first actions, with their addresses."""
    digest: str
    """Of the whole list."""

    @property
    def unlisted(self) -> Counter[str]:
        return Counter({action: self.counts.get(action, 0) for action in LISTED}) - Counter(
            action for action, _ in self.listed
        )


@dataclass(frozen=True, slots=True)
class Intent:
    plan: Plan | None = None
    command: str = ""
    scope: Mapping[str, str] = field(default_factory=dict)
    """Where it acts, by the keys of SCOPE. Older plugins send none."""

    @property
    def annotation(self) -> str:
        what = {"plan": asdict(self.plan)} if self.plan else {"command": self.command}
        return json.dumps({**what, **({"scope": dict(self.scope)} if self.scope else {})})


def parse_intent(annotation: str) -> Intent | None:
    """None if it is malformed, or if a plan does not list the gravest of what it counts."""
    try:
        document = json.loads(annotation) if annotation else {"command": ""}
    except (ValueError, RecursionError):
        return None
    scope = document.get("scope", {}) if isinstance(document, dict) else None
    if not isinstance(scope, dict) or not all(
        key in SCOPE and isinstance(value, str) and is_line(value) for key, value in scope.items()
    ):
        return None
    match document:
        case {"plan": {"counts": dict(counts), "listed": list(listed), "digest": str(digest)}}:
            if not all(
                action in ACTIONS and type(count) is int and 0 <= count < 1 << 31
                for action, count in counts.items()
            ):
                return None
            gravest = [
                action for action in LISTED for _ in range(min(counts.get(action, 0), MOST_LISTED))
            ][:MOST_LISTED]
            is_listed = len(listed) == len(gravest) and all(map(_is_entry, listed, gravest))
            return (
                Intent(Plan(counts, tuple(map(tuple, listed)), digest), scope=scope)
                if is_listed and re.fullmatch("[0-9a-f]{64}", digest)
                else None
            )
        case {"command": str(command)} if is_line(command):
            return Intent(command=command, scope=scope)
        case _:
            return None


def _is_entry(entry: object, action: str) -> bool:
    match entry:
        case [said, str(address)]:
            return said == action and is_line(address)
        case _:
            return False


def is_line(words: str) -> bool:
    return words.isprintable() and len(json.dumps(words)) <= LONGEST
