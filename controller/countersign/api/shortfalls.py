"""The approvals that each environment of a change request still lacks: `status.shortfalls`."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from countersign.kube.document import Json, JsonObject, get_list, get_string
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 5


class Shortfall(NamedTuple):
    environment: str
    missing: int
    teams: tuple[str, ...]
    """Empty if the environment accepts every reviewer."""
    hardware_keys_only: bool


def render_shortfall(shortfall: Shortfall) -> Json:
    return {
        "environment": shortfall.environment,
        "missing": shortfall.missing,
        "teams": list(shortfall.teams),
        "hardwareKeysOnly": shortfall.hardware_keys_only,
    }


def read_shortfalls(status: JsonObject) -> tuple[Shortfall, ...]:
    return tuple(
        Shortfall(
            environment=get_string(entry, "environment"),
            missing=entry.get("missing", 0),
            teams=tuple(get_list(entry, "teams")),
            hardware_keys_only=entry.get("hardwareKeysOnly") is True,
        )
        for entry in get_list(status, "shortfalls")
    )


def describe_shortfalls(shortfalls: Sequence[Shortfall]) -> list[str]:
    """One sentence for each environment that does not accept every approval.

    For the others, the request's own count ("1 of 2") already says what is missing.
    """
    restricted = [
        shortfall for shortfall in shortfalls if shortfall.teams or shortfall.hardware_keys_only
    ]
    sentences = [_describe_shortfall(shortfall) for shortfall in restricted[:_MAX_LISTED]]
    if len(restricted) > _MAX_LISTED:
        sentences.append("More environments are listed in the request's status.shortfalls.")
    return sentences


def _describe_shortfall(shortfall: Shortfall) -> str:
    needed = "1 approval" if shortfall.missing == 1 else f"{shortfall.missing} approvals"
    return f"Environment {shortfall.environment} lacks {needed}{describe_restriction(shortfall)}."


def describe_restriction(shortfall: Shortfall) -> str:
    """Words to follow "approvals", such as " from team payments"; "" if every approval counts."""
    words = ""
    teams = format_truncated_list(shortfall.teams, _MAX_LISTED)
    if len(shortfall.teams) == 1:
        words = f" from team {teams}"
    elif shortfall.teams:
        words = f" from any of the teams {teams}"
    if shortfall.hardware_keys_only:
        words += ", with a hardware key" if words else " with a hardware key"
    return words
