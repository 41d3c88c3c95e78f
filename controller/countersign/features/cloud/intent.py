"""Derives a command's intent: what it is going to change in a cloud.

From a Terraform plan, only actions and resource addresses leave this module, since its values
contain secrets.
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

from countersign.api.digests import hash_canonical_json
from countersign.api.intent import (
    ACTIONS,
    MAX_LINE_LENGTH,
    MAX_LISTED_ACTIONS,
    Intent,
    TerraformPlanSummary,
    is_short_printable_line,
)
from countersign.api.names import MANUAL
from countersign.features.cloud.plan_file import (
    is_saved_plan,
    read_state_location_from_dir,
    read_state_location_from_plan,
)
from countersign.kube.document import JsonObject, get_list, get_mapping, get_string
from countersign.kube.errors import CountersignError

# Matches program names such as `terraform`, `tofu`, `terraform_1.9.5` and `opentofu.exe`.
_TERRAFORM: Final = re.compile(r"(terraform|(open)?tofu)([-_]?v?[0-9.]+)?(\.exe)?", re.IGNORECASE)
_OPTIONS_WITH_VALUE: Final = re.compile(
    "--?(backup|deprecation|exclude(-file)?|invoke|json-into|lock-timeout|parallelism|replace|state(-out)?|target(-file)?|var(-file)?)"
)
"""Options of `terraform apply` whose value may be the next argument."""
_STATEFUL_RESOURCE_TYPE: Final = re.compile(
    "_(backup|bucket|cluster|database|db|disk|dynamodb|file_system|kms|rds|snapshot|vault|volume|zone)(_|$)"
)
# Matches names such as `--password`, `API_KEY` and `-var`, but not `--secret-id`.
_SECRET_ARGUMENT: Final = re.compile(
    "passw|passphrase|secret(?!-id|smanager)|token|credential|(private|api|access).?key|^--?(var|value)$",
    re.IGNORECASE,
)
_TARGET_VARIABLES: Final = (
    *("AWS_REGION", "GOOGLE_PROJECT", "GOOGLE_CLOUD_PROJECT", "CLOUDSDK_CORE_PROJECT"),
    *("ARM_SUBSCRIPTION_ID", "AZURE_SUBSCRIPTION_ID"),
)
"""Environment variables that point the same command at different cloud resources."""


class UnreadablePlanError(CountersignError):
    """`terraform show` failed on a plan file that exists.

    It may succeed with credentials for the plan's encryption key.
    """


def derive_what_command_will_do(command: Sequence[str], environment: Mapping[str, str]) -> Intent:
    """Returns a summary of the saved plan that the command applies, or else its command line.

    Both come with the *scope*: the folder, Terraform state and variables that select the resources
    that the command acts on. Raises CountersignError if the plan cannot be read.
    """
    folder = _resolve_working_dir(command)
    settings = " ".join(
        f"{name}={environment[name]}" for name in _TARGET_VARIABLES if name in environment
    )
    scope = {
        "folder": str(folder),
        **read_state_location_from_dir(folder, environment),
        **({"settings": settings} if settings else {}),
    }
    showing = _build_terraform_show_command(command)
    if not showing:
        if not _TERRAFORM.fullmatch(Path(command[0]).name):
            for key in scope.keys() & {"workspace", "backend"}:
                scope[key] += " (selected in the folder; the command may select another)"
        if files := _list_saved_plan_files(command, folder):
            scope["plan files"] = ", ".join(files)
        line = shlex.join([Path(command[0]).name, *_redact_secret_arguments(command[1:])])
        return Intent(
            command=_to_single_line_for_signing(line), scope=_sanitize_values_for_signing(scope)
        )
    file = folder / showing[-1]
    document = _read_plan_json(showing, _extract_var_options(command), environment, file)
    if (
        not get_string(document, "format_version").startswith("1.")
        or "planned_values" not in document
        or document.get("errored")
    ):
        raise CountersignError(
            f"{showing[-1]} is not a complete plan in JSON format version 1. Save one with `plan -out=FILE`."
        )
    if state := read_state_location_from_plan(file):
        scope |= state
    else:
        selected = scope.get("workspace", "default")
        scope["workspace"] = f"{selected} (selected in the folder; the plan's own cannot be read)"
    plan = summarize_plan(document)
    # Hash the command's scope (such as the Terraform workspace) into the plan's digest. The webhook
    # may be of a release whose intents have no `scope` field. It ignores that field, but the
    # approval still covers the digest.
    return Intent(
        replace(plan, digest=hash_canonical_json([plan.digest, scope])),
        scope=_sanitize_values_for_signing(scope),
    )


def _read_plan_json(
    show_command: Sequence[str],
    variables: Sequence[str],
    environment: Mapping[str, str],
    file: Path,
) -> JsonObject:
    """Runs `show`, and retries with the -var options if it fails.

    OpenTofu needs them for an encryption key, but other programs may reject them.
    """
    attempts = [
        show_command,
        *([[*show_command[:-1], *variables, show_command[-1]]] if variables else []),
    ]
    why = ""
    for attempt in attempts:
        try:
            done = subprocess.run(  # noqa: S603  # the subprocess is the program that the user asked to run
                attempt, env=environment, stdin=subprocess.DEVNULL, capture_output=True, check=True
            )
            return get_mapping(json.loads(done.stdout))
        except subprocess.CalledProcessError as error:
            stderr = re.sub(r"\x1b\[[0-9;]*m|[│╷╵]", "", error.stderr.decode(errors="replace"))
            why = " ".join(stderr[max(stderr.find("Error:"), 0) :].split())[:MAX_LINE_LENGTH]
        except (OSError, ValueError) as error:
            why = str(error)
    if not file.exists():
        raise CountersignError(
            f"The plan {show_command[-1]} cannot be read: there is no {file}. Save one with `plan -out=FILE`."
        )
    raise UnreadablePlanError(
        f"The plan {show_command[-1]} cannot be read: {why}\n"
        "It is read before the approval, without your cloud credentials. If its encryption key is in a cloud, "
        f"an account that needs no approval must be allowed to use that key: {MANUAL}agents/cloud-access.md#encrypted-plans"
    )


def _build_terraform_show_command(command: Sequence[str]) -> list[str]:
    """Returns the command that prints the saved plan as JSON, or [] if no saved plan is applied."""
    program, *words = command
    at = next((place for place, word in enumerate(words) if not word.startswith("-")), 0)
    if not _TERRAFORM.fullmatch(Path(program).name) or words[at : at + 1] != ["apply"]:
        return []
    files = [
        word
        for before, word in pairwise(words[at:])
        if not word.startswith("-") and not _OPTIONS_WITH_VALUE.fullmatch(before)
    ]
    return [program, *words[:at], "show", "-json", files[-1]] if files else []


def _extract_var_options(command: Sequence[str]) -> list[str]:
    return [
        word
        for before, word in pairwise(command)
        if re.match("--?var(-file)?(=|$)", word) or re.fullmatch("--?var(-file)?", before)
    ]


def _split_nested_arguments(command: Sequence[str]) -> list[str]:
    """The arguments, and the words inside them, as in `sh -c 'terraform apply plan.out'`."""
    inner = (each for word in command[1:] for each in re.split(r"""[\s;&|'"]+""", word))
    return list(dict.fromkeys([*command[1:], *inner]))


def _resolve_working_dir(command: Sequence[str]) -> Path:
    is_terraform = _TERRAFORM.fullmatch(Path(command[0]).name)
    words = command[1:] if is_terraform else _split_nested_arguments(command)
    named = (word.removeprefix("-chdir=") for word in words if word.startswith("-chdir="))
    return Path(next(named, "")).resolve()


def _list_saved_plan_files(command: Sequence[str], folder: Path) -> list[str]:
    """Return the saved plans that a wrapper script's arguments name, each with its checksum."""
    names = dict.fromkeys(
        each for word in _split_nested_arguments(command) for each in (word, word.split("=")[-1])
    )
    return [
        f"{name} (sha256:{hashlib.sha256((folder / name).read_bytes()).hexdigest()})"
        for name in names
        if is_saved_plan(folder / name)
    ]


def _sanitize_values_for_signing(command_scope: Mapping[str, str]) -> dict[str, str]:
    return {key: _to_single_line_for_signing(value) for key, value in command_scope.items()}


def summarize_plan(document: JsonObject) -> TerraformPlanSummary:
    """Summarize the output of `terraform show -json`.

    Within each action, resource types that usually hold data come first.
    """
    changes = []
    for resource in get_list(document, "resource_changes"):
        action = _classify_plan_action(set(get_list(resource, "change", "actions")))
        if action is None:
            continue
        is_stateless = not _STATEFUL_RESOURCE_TYPE.search(get_string(resource, "type"))
        address = get_string(resource, "address")
        if "deposed" in resource:
            address += " (deposed)"
        changes.append((ACTIONS.index(action), is_stateless, address))
    invocations = [
        (ACTIONS.index("invoke"), True, get_string(each, "address"))
        for each in get_list(document, "action_invocations")
    ]
    ranked = sorted([*changes, *invocations])
    whole = [(ACTIONS[rank], address) for rank, _, address in ranked if ACTIONS[rank] != "create"]
    listed = tuple(
        (action, _to_single_line_for_signing(address))
        for action, address in whole[:MAX_LISTED_ACTIONS]
    )
    return TerraformPlanSummary(
        counts=dict(Counter(ACTIONS[rank] for rank, _, _ in ranked)),
        listed=listed,
        digest=hash_canonical_json(whole),
    )


def _classify_plan_action(terraform_actions: set[str]) -> str | None:
    """Maps Terraform's actions for one resource to a single action, or to None if nothing changes.

    An action that a later Terraform version adds counts as a change.
    """
    if "delete" in terraform_actions:
        return "replace" if "create" in terraform_actions else "destroy"
    if "forget" in terraform_actions:
        return "forget"
    if terraform_actions in ({"no-op"}, {"read"}):
        return None
    return "create" if terraform_actions == {"create"} else "change"


def _redact_secret_arguments(arguments: Sequence[str]) -> Iterator[str]:
    """For example, yields `--password HIDDEN` for `--password x`, `TOKEN=HIDDEN` for `TOKEN=x`."""
    for before, word in pairwise(["", *arguments]):
        name, equals, _ = word.partition("=")
        if (
            before.startswith("-")
            and "=" not in before
            and _SECRET_ARGUMENT.search(before)
            and not word.startswith("--")
        ):
            yield "HIDDEN"
        else:
            yield (
                f"{name}=HIDDEN"
                if equals and _SECRET_ARGUMENT.search(name) and " " not in name
                else word
            )


def _to_single_line_for_signing(value: str) -> str:
    """Return one printable line that fits into a signed statement.

    Truncation is marked as in signatures/change_lines.py.
    """
    whole = "".join(char if char.isprintable() else ascii(char)[1:-1] for char in value)
    if is_short_printable_line(whole):
        return whole
    prefix, mark = whole[:MAX_LINE_LENGTH], f"... (cut, {hash_canonical_json(whole)[:8]})"
    while not is_short_printable_line(prefix + mark):
        prefix = prefix[:-1]
    return prefix + mark
