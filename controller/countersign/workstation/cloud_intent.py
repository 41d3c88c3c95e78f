"""What a command says that it will do to a cloud.

Of a plan, only actions and addresses leave this module: its values hold secrets.
"""

import json
import re
import shlex
import subprocess
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Final

from countersign.kube.document import JsonObject, items, text
from countersign.kube.errors import CountersignError
from countersign.resources.digests import sha256
from countersign.resources.intent import ACTIONS, LONGEST, MOST_LISTED, Intent, Plan, is_line

_TERRAFORM: Final = re.compile(r"(terraform|(open)?tofu)([-_]?v?[0-9.]+)?(\.exe)?", re.IGNORECASE)
_WITH_VALUE: Final = re.compile(
    "--?(backup|exclude(-file)?|lock-timeout|parallelism|replace|state(-out)?|target(-file)?|var(-file)?)"
)
"""Options of `apply` whose value may be the next word."""
_HOLDS_DATA: Final = re.compile(
    "_(backup|bucket|cluster|database|db|disk|dynamodb|file_system|kms|rds|snapshot|vault|volume|zone)(_|$)"
)
_SECRET: Final = re.compile(
    "passw|passphrase|secret(?!-id|smanager)|token|credential|(private|api|access).?key|^--?(var|value)$",
    re.IGNORECASE,
)


def intent_of(command: Sequence[str], environment: Mapping[str, str]) -> Intent:
    """Raises CountersignError if the command applies a plan that cannot be read."""
    showing = _showing(command)
    if not showing:
        return Intent(
            command=_line(shlex.join([Path(command[0]).name, *_without_secrets(command[1:])]))
        )
    try:
        done = subprocess.run(  # noqa: S603  # the program that we are to run
            showing, env=environment, stdin=subprocess.DEVNULL, capture_output=True, check=True
        )
        document = json.loads(done.stdout)
    except (OSError, ValueError, subprocess.CalledProcessError):
        why = shlex.join(word for word in showing if word != "-json")
        raise CountersignError(
            f"The plan {showing[-1]} cannot be read. Save one with `plan -out=FILE`, or see why: {why}"
        ) from None
    if (
        not text(document, "format_version").startswith("1.")
        or "planned_values" not in document
        or document.get("errored")
    ):
        raise CountersignError(
            f"{showing[-1]} is no complete plan in format 1. Save one with `plan -out=FILE`."
        )
    return Intent(plan=plan_of(document))


def _showing(command: Sequence[str]) -> list[str]:
    """The command that prints the saved plan as JSON. Empty if this command applies none."""
    program, *words = command
    at = next((place for place, word in enumerate(words) if not word.startswith("-")), 0)
    if not _TERRAFORM.fullmatch(Path(program).name) or words[at : at + 1] != ["apply"]:
        return []
    files = [
        word
        for before, word in pairwise(words[at:])
        if not word.startswith("-") and not _WITH_VALUE.fullmatch(before)
    ]
    return [program, *words[:at], "show", "-json", files[-1]] if files else []


def plan_of(document: JsonObject) -> Plan:
    """From the output of `show -json`.

    Within one action, types that usually hold data come first.
    """
    ranked = sorted(
        (
            ACTIONS.index(action),
            not _HOLDS_DATA.search(text(each, "type")),
            text(each, "address") + " (deposed)" * ("deposed" in each),
        )
        for each in items(document, "resource_changes")
        if (action := _action(set(items(each, "change", "actions"))))
    )
    whole = [(ACTIONS[rank], address) for rank, _, address in ranked if ACTIONS[rank] != "create"]
    listed = tuple((action, _line(address)) for action, address in whole[:MOST_LISTED])
    return Plan(
        counts=dict(Counter(ACTIONS[rank] for rank, _, _ in ranked)),
        listed=listed,
        digest=sha256(whole),
    )


def _action(steps: set[str]) -> str | None:
    """A step that a later Terraform adds counts as a change."""
    if "delete" in steps:
        return "replace" if "create" in steps else "destroy"
    if "forget" in steps:
        return "forget"
    if steps in ({"no-op"}, {"read"}):
        return None
    return "create" if steps == {"create"} else "change"


def _without_secrets(words: Sequence[str]) -> Iterator[str]:
    for before, word in pairwise(["", *words]):
        name, equals, _ = word.partition("=")
        if (
            before.startswith("-")
            and "=" not in before
            and _SECRET.search(before)
            and not word.startswith("--")
        ):
            yield "HIDDEN"
        else:
            yield f"{name}=HIDDEN" if equals and _SECRET.search(name) and " " not in name else word


def _line(words: str) -> str:
    """One printable line that fits into a statement.

    A cut is marked as in signatures/statement.py.
    """
    whole = "".join(char if char.isprintable() else ascii(char)[1:-1] for char in words)
    if is_line(whole):
        return whole
    kept, mark = whole[:LONGEST], f"... (cut, {sha256(whole)[:8]})"
    while not is_line(kept + mark):
        kept = kept[:-1]
    return kept + mark
