"""What a command says that it will do to a cloud.

Of a plan, only actions and addresses leave this module: its values hold secrets.
"""

import hashlib
import json
import re
import shlex
import subprocess
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import pairwise
from pathlib import Path
from typing import Final

from countersign.api.digests import sha256
from countersign.api.intent import ACTIONS, LONGEST, MOST_LISTED, Intent, Plan, is_line
from countersign.api.names import MANUAL
from countersign.features.cloud.plan_file import is_saved_plan, state_in_folder, state_in_plan
from countersign.kube.document import JsonObject, items, mapping, text
from countersign.kube.errors import CountersignError

_TERRAFORM: Final = re.compile(r"(terraform|(open)?tofu)([-_]?v?[0-9.]+)?(\.exe)?", re.IGNORECASE)
_WITH_VALUE: Final = re.compile(
    "--?(backup|deprecation|exclude(-file)?|invoke|json-into|lock-timeout|parallelism|replace|state(-out)?|target(-file)?|var(-file)?)"
)
"""Options of `apply` whose value may be the next word."""
_HOLDS_DATA: Final = re.compile(
    "_(backup|bucket|cluster|database|db|disk|dynamodb|file_system|kms|rds|snapshot|vault|volume|zone)(_|$)"
)
_SECRET: Final = re.compile(
    "passw|passphrase|secret(?!-id|smanager)|token|credential|(private|api|access).?key|^--?(var|value)$",
    re.IGNORECASE,
)
_SELECTING: Final = (
    *("AWS_REGION", "GOOGLE_PROJECT", "GOOGLE_CLOUD_PROJECT", "CLOUDSDK_CORE_PROJECT"),
    *("ARM_SUBSCRIPTION_ID", "AZURE_SUBSCRIPTION_ID"),
)
"""Variables that send the same command to other resources."""


class UnreadablePlanError(CountersignError):
    """`show` failed on a file that exists. With credentials for its encryption key, it may work."""


def intent_of(command: Sequence[str], environment: Mapping[str, str]) -> Intent:
    """Raises CountersignError if the command applies a plan that cannot be read."""
    folder = _working_folder(command)
    settings = " ".join(f"{name}={environment[name]}" for name in _SELECTING if name in environment)
    scope = {
        "folder": str(folder),
        **state_in_folder(folder, environment),
        **({"settings": settings} if settings else {}),
    }
    showing = _showing(command)
    if not showing:
        if not _TERRAFORM.fullmatch(Path(command[0]).name):
            for key in scope.keys() & {"workspace", "backend"}:
                scope[key] += " (selected in the folder; the command may select another)"
        if files := _plan_files(command, folder):
            scope["plan files"] = ", ".join(files)
        line = shlex.join([Path(command[0]).name, *_without_secrets(command[1:])])
        return Intent(command=_line(line), scope=_lines(scope))
    file = folder / showing[-1]
    document = _show(showing, _variables(command), environment, file)
    if (
        not text(document, "format_version").startswith("1.")
        or "planned_values" not in document
        or document.get("errored")
    ):
        raise CountersignError(
            f"{showing[-1]} is not a complete plan in JSON format version 1. Save one with `plan -out=FILE`."
        )
    if state := state_in_plan(file):
        scope |= state
    else:
        selected = scope.get("workspace", "default")
        scope["workspace"] = f"{selected} (selected in the folder; the plan's own cannot be read)"
    plan = plan_of(document)
    # A webhook from before `scope` ignores that field, but binds the plan's digest.
    return Intent(replace(plan, digest=sha256([plan.digest, scope])), scope=_lines(scope))


def _show(
    showing: Sequence[str], variables: Sequence[str], environment: Mapping[str, str], file: Path
) -> JsonObject:
    """OpenTofu needs the variables for an encryption key; other programs may reject them."""
    attempts = [showing, *([[*showing[:-1], *variables, showing[-1]]] if variables else [])]
    why = ""
    for attempt in attempts:
        try:
            done = subprocess.run(  # noqa: S603  # the program that we are to run
                attempt, env=environment, stdin=subprocess.DEVNULL, capture_output=True, check=True
            )
            return mapping(json.loads(done.stdout))
        except subprocess.CalledProcessError as error:
            said = re.sub(r"\x1b\[[0-9;]*m|[│╷╵]", "", error.stderr.decode(errors="replace"))
            why = " ".join(said[max(said.find("Error:"), 0) :].split())[:LONGEST]
        except (OSError, ValueError) as error:
            why = str(error)
    if not file.exists():
        raise CountersignError(
            f"The plan {showing[-1]} cannot be read: there is no {file}. Save one with `plan -out=FILE`."
        )
    raise UnreadablePlanError(
        f"The plan {showing[-1]} cannot be read: {why}\n"
        "It is read before the approval, without your cloud credentials. If its encryption key is in a cloud, "
        f"an account that needs no approval must be allowed to use that key: {MANUAL}cloud.md#encrypted-plans"
    )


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


def _variables(command: Sequence[str]) -> list[str]:
    return [
        word
        for before, word in pairwise(command)
        if re.match("--?var(-file)?(=|$)", word) or re.fullmatch("--?var(-file)?", before)
    ]


def _words(command: Sequence[str]) -> list[str]:
    """The arguments, and the words inside them, as in `sh -c 'terraform apply plan.out'`."""
    inner = (each for word in command[1:] for each in re.split(r"""[\s;&|'"]+""", word))
    return list(dict.fromkeys([*command[1:], *inner]))


def _working_folder(command: Sequence[str]) -> Path:
    is_terraform = _TERRAFORM.fullmatch(Path(command[0]).name)
    words = command[1:] if is_terraform else _words(command)
    named = (word.removeprefix("-chdir=") for word in words if word.startswith("-chdir="))
    return Path(next(named, "")).resolve()


def _plan_files(command: Sequence[str], folder: Path) -> list[str]:
    """The saved plans that a wrapper's arguments name, each with its checksum."""
    names = dict.fromkeys(each for word in _words(command) for each in (word, word.split("=")[-1]))
    return [
        f"{name} (sha256:{hashlib.sha256((folder / name).read_bytes()).hexdigest()})"
        for name in names
        if is_saved_plan(folder / name)
    ]


def _lines(scope: Mapping[str, str]) -> dict[str, str]:
    return {key: _line(value) for key, value in scope.items()}


def plan_of(document: JsonObject) -> Plan:
    """From the output of `show -json`.

    Within one action, types that usually hold data come first.
    """
    changes = [
        (
            ACTIONS.index(action),
            not _HOLDS_DATA.search(text(each, "type")),
            text(each, "address") + " (deposed)" * ("deposed" in each),
        )
        for each in items(document, "resource_changes")
        if (action := _action(set(items(each, "change", "actions"))))
    ]
    invocations = [
        (ACTIONS.index("invoke"), True, text(each, "address"))
        for each in items(document, "action_invocations")
    ]
    ranked = sorted([*changes, *invocations])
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
