"""What a change request says to people, at a terminal and on the page.

It reads plain JSON, since loading our schemas takes longer than most commands.
"""

import re
from collections.abc import Mapping, Sequence
from datetime import date, datetime, timedelta
from typing import Final

from countersign.api.names import GROUP, MOST_AT_ONCE
from countersign.api.outcomes import Outcome
from countersign.kube.document import JsonObject, canonical, items, mapping, text
from countersign.kube.times import parse_time

LEFT_OUT: Final = re.compile(r" \(cut, [0-9a-f]{8}\)$|^and \d+ more lines$")
"""Matches a line of a change that was cut, and the line that stands for lines that were left out
(signatures/statement.py).
"""

_CONFIRMING: Final = re.compile(
    r'spec\.(confirmingKeys\.[-\w.]+|usernames): absent -> ("SHA256:[\w+/]+"|SHA256:[\w+/]+|\[[^]]*\])( until .*)?'
)
"""Matches the lines of a change that registers a person, or a key, for that person's own changes
alone.
"""

_VERBS: Final = {
    "UPDATE": "Change",
    "erase": "Delete or empty",
    "exec": "Enter",
    "token": "Get a token of",
    "login": "Log in to a cloud as",
}
_OTHER_KINDS: Final = {
    "pods": "pod",
    "serviceaccounts": "ServiceAccount",
    "secrets": "Secret",
    "jobs.batch": "Job",
    "replicasets.apps": "ReplicaSet",
}
_FAILED: Final = ", and that failed: "
_HALF_A_YEAR: Final = 182
_TOGETHER: Final = timedelta(minutes=5)
"""The longest time between two requests that belong to the same work."""


def latest_rounds(requests: Sequence[JsonObject]) -> dict[str, JsonObject]:
    """The latest request for each act.

    If a deletion would now destroy more than its request says, there is a new request, and only
    that can be signed.
    """
    return {act_of(each): each for each in sorted(requests, key=round_of)}


def act_of(request: JsonObject) -> str:
    """A text that identifies the act of a request in this cluster.

    `Act` has the same fields, but takes long to load.
    """
    spec = mapping(request, "spec")
    change, target = mapping(spec, "change"), {**mapping(spec, "target"), "version": ""}
    return canonical(
        [
            spec.get("operation"),
            target,
            change.get("old"),
            change.get("new"),
            text(spec, "requester", "key"),
        ]
    )


def round_of(request: JsonObject) -> int:
    return int(mapping(request, "spec").get("round", 1))


def change_of(request: JsonObject) -> str:
    """Such as "Delete claim shop/data", or "Enter pod shop/db-0"."""
    if is_stop(request):
        count = (
            "".join(items(request, "spec", "change", "lines"))
            .removeprefix("spec.replicas: ")
            .removesuffix(" -> 0")
        )
        return f"Stop {target_of(request)} ({count} {'replica' if count == '1' else 'replicas'})"
    doing = text(request, "spec", "target", "resource").partition("/")[2] or text(
        request, "spec", "operation"
    )
    return f"{_VERBS.get(doing, doing.capitalize())} {target_of(request)}"


def target_of(request: JsonObject) -> str:
    from countersign.api.protected_kinds import KINDS  # noqa: PLC0415  # its dataclasses take 50 ms to load
    from countersign.api.types import GroupResource  # noqa: PLC0415  # the same

    target = mapping(request, "spec", "target")
    resource = text(target, "resource").partition("/")[0]
    kind = GroupResource(text(target, "group"), resource)
    words = KINDS[kind].words if kind in KINDS else _OTHER_KINDS.get(str(kind), resource)
    return f"{words} {called(request)}"


def is_access(request: JsonObject) -> bool:
    """As `Target.is_access`. The first line of such a change says what the agent could do."""
    return "/" in text(request, "spec", "target", "resource")


def called(request: JsonObject) -> str:
    """The target's name, after its namespace."""
    target = mapping(request, "spec", "target")
    name = " ".join(text(target, "name").split())  # some kinds take any characters
    return "/".join(filter(None, (text(target, "namespace"), name)))


def is_namespace(request: JsonObject) -> bool:
    target = mapping(request, "spec", "target")
    return (text(target, "group"), text(target, "resource")) == ("", "namespaces")


def deletes(request: JsonObject) -> bool:
    """Whether it deletes something that runs or holds data.

    People read the deletion of one of our settings as a change, by its lines.
    """
    return (
        text(request, "spec", "operation") == "DELETE"
        and text(request, "spec", "target", "group") != GROUP
    )


def is_stop(request: JsonObject) -> bool:
    """Whether it scales a workload to zero.

    Its one line has the number of replicas (decision/scale_to_zero.py).
    """
    return (
        text(request, "spec", "operation") == "UPDATE"
        and text(request, "spec", "target", "group") == "apps"
    )


def outcome_of(request: JsonObject) -> str:
    return text(request, "status", "outcome") or Outcome.PENDING.value


def message_of(request: JsonObject) -> str:
    """The state in a sentence, without the API server's error: that is for the platform team."""
    message = text(request, "status", "message")
    if outcome_of(request) == Outcome.PENDING and _FAILED in message:
        return f"{message.partition(_FAILED)[0]}, and that failed. It tries again. If this persists, tell your platform team."
    return message


def asker_of(request: JsonObject) -> str:
    """The agents, or the username."""
    return ", ".join(items(request, "spec", "requester", "agents")) or text(
        request, "spec", "requester", "username"
    )


def reviewer_of(username: str, reviewers: Sequence[JsonObject]) -> JsonObject:
    """The Reviewer with this username, or an empty object."""
    return next((each for each in reviewers if username in items(each, "spec", "usernames")), {})


def signers_of(request: JsonObject) -> list[str]:
    return [text(signature, "reviewer") for signature in items(request, "status", "approvals")]


def can_sign(reviewer: str, request: JsonObject) -> bool:
    """Whether this Reviewer can sign, as the status says.

    It lists 1,023 names in alphabetical order, then "and 7 more": that may include later names.
    """
    able = items(request, "status", "eligibleReviewers")
    return reviewer in able or (len(able) > 1 and " " in able[-1] and reviewer > able[-2])


def can_confirm(reviewer: str, request: JsonObject) -> bool:
    """Whether this Reviewer asked for it, and can let it through alone, by a touch."""
    return bool(reviewer) and text(request, "status", "confirmer") == reviewer


def missing_of(request: JsonObject) -> list[str]:
    """Who can sign, and has not."""
    return [
        name
        for name in items(request, "status", "eligibleReviewers")
        if name not in signers_of(request)
    ]


def in_short(names: Sequence[str], most: int = 20, between: str = ", ") -> str:
    return between.join([*names[:most], *(["and more"] if len(names) > most else [])])


def signed_of(request: JsonObject) -> str:
    """Who has signed, and how many people must sign now.

    The number may have changed since the request was created.
    """
    return text(request, "status", "signed") or f"0 of {mapping(request, 'spec').get('required')}"


def in_words(losses: Mapping[str, int]) -> str:
    """From the fields of `losses`; "" for nothing."""
    words = (("volumes", "volume"), ("loadBalancers", "load balancer"))
    return ", ".join(
        f"{losses[field]} {word}{'' if losses[field] == 1 else 's'}"
        for field, word in words
        if losses.get(field)
    )


def fits_a_list(request: JsonObject) -> bool:
    """Whether one line can describe the whole change, so that people can sign for it together with
    others.

    Changes of our settings are read alone, except those that let people confirm their own changes
    by a touch: there may be forty of them.
    """
    spec = mapping(request, "spec")
    target, lines = mapping(spec, "target"), items(spec, "change", "lines")
    if target.get("group") == GROUP:
        return any("confirmingKeys" in line for line in lines) and all(
            map(_CONFIRMING.fullmatch, lines)
        )
    small = (
        spec.get("operation") == "UPDATE"
        and not is_namespace(request)
        and len(lines) == 1
        and not LEFT_OUT.search(lines[0])
    )
    return spec.get("operation") == "DELETE" or small


def time_left(request: JsonObject, now: datetime) -> str:
    """How long signatures count."""
    return in_one_unit(parse_time(text(request, "spec", "expiresAt")) - now)


def in_one_unit(time: timedelta) -> str:
    seconds = int(time.total_seconds())
    for unit, length in (("d", 86_400), ("h", 3_600), ("m", 60)):
        if seconds >= 2 * length:
            return f"{seconds // length}{unit}"
    return f"{max(seconds, 0)}s"


def ago(time: datetime, now: datetime) -> str:
    minutes = (now - time) // timedelta(minutes=1)
    units = (("years", 525_600), ("months", 43_800), ("days", 1_440), ("hours", 60), ("minutes", 1))
    return next(
        (f"{minutes // length} {unit} ago" for unit, length in units if minutes >= 2 * length),
        "just now",
    )


def day_of(day: date, now: datetime) -> str:
    """Such as "29 December", in UTC. With the year if people could doubt it."""
    return f"{day.day} {day:%B}" + (
        f" {day.year}" if abs(day.toordinal() - now.toordinal()) > _HALF_A_YEAR else ""
    )


def together(requests: Sequence[JsonObject]) -> Sequence[Sequence[JsonObject]]:
    """Groups of requests that people can sign at once: from one requester, and in one namespace or
    within minutes.
    """
    by_requester: dict[str, list[list[JsonObject]]] = {}
    for request in sorted(filter(fits_a_list, requests), key=ends):
        pieces = by_requester.setdefault(text(request, "spec", "requester", "key"), [])
        fitting = next(
            (
                piece
                for piece in pieces
                if len(piece) < MOST_AT_ONCE and _follows(request, piece[-1])
            ),
            None,
        )
        if fitting is None:
            pieces.append([request])
        else:
            fitting.append(request)
    return [piece for pieces in by_requester.values() for piece in pieces if len(piece) > 1]


def _follows(request: JsonObject, before: JsonObject) -> bool:
    namespace = text(request, "spec", "target", "namespace")
    return (
        namespace == text(before, "spec", "target", "namespace") != ""
        or ends(request) - ends(before) <= _TOGETHER
    )


def ends(request: JsonObject) -> datetime:
    """When the request expires.

    All requests live equally long, so this also orders them by creation.
    """
    return parse_time(text(request, "spec", "expiresAt"))
