"""The declared intent of a cloud token request: the plan or command that the token is for.

The intent distinguishes one act from another, but never removes the need for approval
(invariant "the requester's identity").
"""

import json
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any, Final

from countersign.api.names import GROUP

ANNOTATION_INTENT: Final = f"{GROUP}/intent"
"""The annotation on a TokenRequest that holds the intent."""
LISTED_ACTIONS: Final = ("destroy", "replace", "forget", "invoke", "change")
ACTIONS: Final = (*LISTED_ACTIONS, "create")
"""Plan actions, most severe first. Resources that a plan creates are counted but not listed."""
MAX_LISTED_ACTIONS: Final = 100
MAX_LINE_LENGTH: Final = 480
"""The maximum length of a resource address or command in a signed statement, encoded as JSON."""
SCOPE_KEYS: Final = ("workspace", "backend", "lineage", "folder", "settings", "plan files")
"""The keys that distinguish staging from production, in the order in which reviewers see them."""


@dataclass(frozen=True, slots=True)
class TerraformPlanSummary:
    counts: Mapping[str, int]
    listed: tuple[tuple[str, str], ...]
    """The most severe actions, each with its resource address."""
    digest: str
    """The digest of the complete list of actions."""

    @property
    def unlisted_action_counts(self) -> Counter[str]:
        return Counter({action: self.counts.get(action, 0) for action in LISTED_ACTIONS}) - Counter(
            action for action, _ in self.listed
        )


@dataclass(frozen=True, slots=True)
class Intent:
    plan: TerraformPlanSummary | None = None
    command: str = ""
    scope: Mapping[str, str] = field(default_factory=dict)
    """Where the plan or command applies, keyed by SCOPE_KEYS.

    Empty if the annotation has no key `scope`, as sent by plugins from before that key existed.
    """

    @property
    def annotation(self) -> str:
        what = {"plan": asdict(self.plan)} if self.plan else {"command": self.command}
        return json.dumps({**what, **({"scope": dict(self.scope)} if self.scope else {})})


def parse_cloud_intent_annotation(annotation: str) -> Intent | None:
    """Parse the intent annotation.

    Return None if it is malformed, or if a plan does not list its most severe actions. An empty
    annotation is an intent with neither a plan nor a command.
    """
    try:
        document = json.loads(annotation) if annotation else {"command": ""}
    except ValueError, RecursionError:
        return None
    if not isinstance(document, dict):
        return None
    scope = document.get("scope", {})
    if not _is_valid_scope(scope):
        return None

    match document:
        case {"plan": {"counts": dict(counts), "listed": list(listed), "digest": str(digest)}}:
            if not _is_valid_terraform_plan(counts, listed, digest):
                return None
            plan = TerraformPlanSummary(counts, tuple(map(tuple, listed)), digest)
            return Intent(plan, scope=scope)
        case {"command": str(command)} if is_short_printable_line(command):
            return Intent(command=command, scope=scope)
        case _:
            return None


def _is_valid_scope(scope: object) -> bool:
    if not isinstance(scope, dict):
        return False
    return all(
        key in SCOPE_KEYS and isinstance(value, str) and is_short_printable_line(value)
        for key, value in scope.items()
    )


def _is_valid_terraform_plan(
    counts: Mapping[str, Any], listed: Sequence[object], digest: str
) -> bool:
    """Whether a plan is well-formed, and `listed` has exactly the actions that `counts` calls for.

    Those are the first MAX_LISTED_ACTIONS, the most severe first. For example, the counts
    `{"change": 2, "destroy": 1, "create": 5}` call for one `destroy` and then two `change`.
    """
    for action, count in counts.items():
        # `isinstance` would accept a boolean as a count.
        if action not in ACTIONS or type(count) is not int or not 0 <= count < 1 << 31:
            return False

    expected_actions: list[str] = []
    for action in LISTED_ACTIONS:
        free_lines = MAX_LISTED_ACTIONS - len(expected_actions)
        expected_actions += [action] * min(counts.get(action, 0), free_lines)
    if len(listed) != len(expected_actions):
        return False
    if not all(map(_is_valid_terraform_plan_entry, listed, expected_actions, strict=True)):
        return False
    return re.fullmatch("[0-9a-f]{64}", digest) is not None


def _is_valid_terraform_plan_entry(entry: object, action: str) -> bool:
    match entry:
        case [entry_action, str(address)]:
            return entry_action == action and is_short_printable_line(address)
        case _:
            return False


def is_short_printable_line(value: str) -> bool:
    return value.isprintable() and len(json.dumps(value)) <= MAX_LINE_LENGTH
