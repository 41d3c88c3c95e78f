"""What a reviewer needs to know before signing, in the order in which they need it.

A phone shows `deciding` without scrolling.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Final, NamedTuple

from countersign.api.names import ANNOTATION_MEANWHILE, ANNOTATION_REASON
from countersign.api.outcomes import Outcome, Use
from countersign.kube.document import JsonObject, items, mapping, name_of, text
from countersign.kube.times import parse_time
from countersign.kube.words import listed
from countersign.presentation.change_requests import (
    LEFT_OUT,
    ago,
    asker_of,
    change_of,
    day_of,
    deletes,
    in_short,
    in_words,
    is_access,
    is_namespace,
    is_stop,
    missing_of,
    outcome_of,
    round_of,
    signed_of,
    time_left,
)
from countersign.presentation.cloud import last_moment
from countersign.presentation.recoverability import BACK, LOST, Fate, fate_of
from countersign.presentation.severity import is_protected, use_of
from countersign.presentation.suspended_agent import suspension_notes

_NOTHING: Final = "nothing, if it is brought back in time"


class Fact(NamedTuple):
    """A title and its lines. Without lines there is nothing to show."""

    title: str
    lines: Sequence[str]
    grave: bool = False
    """It must catch the eye."""
    when: str = ""
    """Continues the title."""
    folds: bool = False
    """The page shows only its beginning: a long text could push the losses off the screen."""

    @property
    def heading(self) -> str:
        return f"{self.title} {self.when}".rstrip()

    @property
    def sentence(self) -> str:
        return f"{self.heading}: {'; '.join(self.lines)}"


class Row(NamedTuple):
    """One of several requests. `warnings` must catch the eye, `notes` need not."""

    request: JsonObject
    what: str
    warnings: Sequence[str]
    notes: Sequence[str]


def title_of(request: JsonObject) -> str:
    return f"{change_of(request)} on {text(request, 'spec', 'cluster', 'name')}"


def asked_by(request: JsonObject) -> str:
    requester = mapping(request, "spec", "requester")
    sponsors = items(requester, "sponsors")
    return text(requester, "username") + (f", run by {' and '.join(sponsors)}" if sponsors else "")


def reason_of(request: JsonObject) -> str:
    reason = text(request, "metadata", "annotations", ANNOTATION_REASON)
    return f'"{reason.replace(chr(34), chr(39))}" (its own words)' if reason else "none given"


def undoing(request: JsonObject, now: datetime) -> Sequence[str]:
    """Who may undo it, and the command.

    Empty unless the deletion was made, and something of it is kept.
    """
    fate = fate_of(request, now)
    if fate is None or not fate.back or outcome_of(request) != Outcome.EXECUTED:
        return ()
    who = "A cluster administrator, or in part somebody with the ClusterRole countersign-undo,"
    return f"{who} can bring it back:", f"kubectl countersign undo {name_of(request)}"


def deciding(request: JsonObject, now: datetime) -> Iterator[Fact]:
    """What decides about one request."""
    yield Fact("Undo", undoing(request, now))
    yield Fact("Suspended", suspension_notes(request), grave=True, folds=True)
    yield from about_the_target(request, now)
    yield Fact("Asked by", [asked_by(request)], folds=True)
    yield Fact("Reason", [reason_of(request)], folds=True)
    yield Fact("With", items(request, "spec", "change", "lines")[1:] if is_access(request) else [])
    yield from about_the_fate(request, now)
    yield _meanwhile([request])


def _meanwhile(requests: Sequence[JsonObject]) -> Fact:
    """What the agent was refused because these wait. It needs no signature of its own."""
    tried = [
        line
        for each in requests
        if outcome_of(each) == Outcome.PENDING
        for line in text(each, "metadata", "annotations", ANNOTATION_MEANWHILE).splitlines()
    ]
    return Fact(
        "Also tried",
        [f"{', '.join(tried)} (passes once you have signed)"] if tried else [],
        grave=True,
        folds=True,
    )


def about_the_target(request: JsonObject, now: datetime) -> Iterator[Fact]:
    """Warnings stand before the lines of a change, since an agent could hide them behind many
    lines.
    """
    yield Fact("Protected", ["also from people"] if is_protected(request) else [], grave=True)
    if not deletes(request) and not is_stop(request):
        operation, lines = (
            text(request, "spec", "operation"),
            items(request, "spec", "change", "lines"),
        )
        # Only an update that takes a namespace out of environments has a change request.
        left = (
            items(request, "spec", "environments")
            if operation == "UPDATE" and is_namespace(request)
            else ()
        )
        yield Fact(
            "Leaves",
            [f"the environment {name}, which then no longer protects it" for name in left],
            grave=True,
        )
        unseen = "a part of this change, which you cannot read here: reject it, and ask for smaller changes"
        yield Fact(
            "Left out",
            [unseen] if any(map(LEFT_OUT.search, lines)) and operation != "DELETE" else [],
            grave=True,
        )
        yield Fact("Allows", lines[:1], grave=True) if is_access(request) else Fact("Change", lines)
        yield Fact("Login ends", last_moment(request, now), grave=True)
        return
    review = mapping(request, "status", "review")
    seen = f" (seen {ago(parse_time(text(review, 'at')), now)})" if text(review, "inUse") else ""
    yield Fact(
        "In use", [f"{_in_use(request)}{seen}"], grave=use_of(request) is not Use.UNUSED, folds=True
    )
    if made := text(review, "madeAt"):
        maker = f"by {text(review, 'madeBy')}" if text(review, "madeBy") else "not known by whom"
        yield Fact("Made", [f"{ago(parse_time(made), now)}, {maker}"], folds=True)


def about_the_fate(request: JsonObject, now: datetime) -> Iterator[Fact]:
    fate = fate_of(request, now)
    if fate is not None:
        yield Fact("Kept data", [fate.since] if fate.since else [])
        yield Fact(
            LOST,
            ["; ".join(fate.lost) or _NOTHING] if fate.lost or fate.back else [],
            grave=bool(fate.lost),
        )
        yield Fact(BACK, ["; ".join(fate.back)] if fate.back else [], when=fate.when)


def use_in_a_word(request: JsonObject) -> str:
    return {Use.UNUSED: "no", Use.UNKNOWN: "not known"}.get(use_of(request), "yes")


def _in_use(request: JsonObject) -> str:
    return ", ".join(
        filter(None, (use_in_a_word(request), text(request, "status", "review", "inUse")))
    )


def details(request: JsonObject, now: datetime, before: str = "") -> Iterator[Fact]:
    """The rest about one request. `before`: the requester's other requests, in words."""
    if deletes(request):
        counts = ", ".join(
            f"{kind}: {count}" for kind, count in mapping(request, "status", "impact").items()
        )
        secrets = in_short(items(request, "status", "review", "secrets"), 5)
        yield Fact(
            "Contains",
            list(filter(None, (counts, secrets and f"Secrets that its workloads name: {secrets}"))),
        )
        yield Fact(
            "Deletes",
            items(request, "status", "losses") or items(request, "spec", "change", "lines"),
        )
    yield Fact("Asked before", [before] if before else [])
    yield Fact(
        "Round",
        [f"{round_of(request)}: an earlier request for the same change has ended"]
        if round_of(request) > 1
        else [],
    )
    yield Fact("Signed", [signed_of(request)])
    outcome = outcome_of(request)
    yield Fact(
        "Can sign",
        [in_short(missing_of(request))]
        if missing_of(request) and outcome == Outcome.PENDING
        else [],
    )
    yield Fact(
        "State",
        [f"{outcome}, {time_left(request, now)} left" if outcome == Outcome.PENDING else outcome],
    )


def title_of_all(requests: Sequence[JsonObject]) -> str:
    askers = list(dict.fromkeys(map(asker_of, requests)))
    return f"{len(requests)} requests by {listed(askers, 2)} on {text(requests[0], 'spec', 'cluster', 'name')}"


def rows_of(requests: Sequence[JsonObject], now: datetime) -> Iterator[Row]:
    """A row says only what is not the same for all: `lost_with_each` and `facts_of_all` say that.

    So the odd one stands out.
    """
    fates = _fates(requests, now)
    shared, times = _shared_losses(fates), Counter(map(change_of, requests))
    differing = [
        (words, say)
        for words, say in (("asked by", asked_by), ("reason:", reason_of))
        if len(set(map(say, requests))) > 1
    ]
    for request, fate in zip(requests, fates, strict=True):
        is_idle, lost = (
            use_of(request) is Use.UNUSED,
            [each for each in fate.lost if each not in shared],
        )
        warnings = [
            *suspension_notes(request),
            "Protected also from people" if is_protected(request) else "",
            "" if is_idle else f"In use: {_in_use(request)}",
            f"{LOST}: {'; '.join(lost)}" if lost else "",
        ]
        notes = [
            *(
                ["not in use"] * is_idle
                if deletes(request) or is_stop(request)
                else items(request, "spec", "change", "lines")
            ),
            in_words({"volumes": mapping(request, "spec", "losses").get("volumes", 0)})
            if fate.back
            else "",
            *(f"{words} {say(request)}" for words, say in differing),
            f"asked more than once, here as {name_of(request)}"
            if times[change_of(request)] > 1
            else "",
        ]
        yield Row(
            request, change_of(request), list(filter(None, warnings)), list(filter(None, notes))
        )


def lost_with_each(requests: Sequence[JsonObject], now: datetime) -> Fact:
    fates = _fates(requests, now)
    if shared := _shared_losses(fates):
        return Fact(LOST, ["; ".join(shared)], grave=True, when="with each")
    if losing := sum(bool(fate.lost) for fate in fates):
        return Fact(LOST, [f"see {losing} of the {len(fates)} requests"], grave=True)
    return Fact(LOST, [_NOTHING] if any(fate.back for fate in fates) else [])


def facts_of_all(requests: Sequence[JsonObject], now: datetime) -> Iterator[Fact]:
    for title, say in (("Asked by", asked_by), ("Reason", reason_of)):
        said = set(map(say, requests))
        yield Fact(title, list(said) if len(said) == 1 else [], folds=True)
    fates = _fates(requests, now)
    for when, count in Counter(fate.when for fate in fates if fate.back).items():
        which = "all" if count == len(fates) else f"{count} of the"
        yield Fact(
            BACK,
            [f"{which} {len(fates)}" + ", without what is lost" * any(fate.lost for fate in fates)],
            when=when,
        )
    seen = [
        parse_time(at)
        for each in requests
        if (deletes(each) or is_stop(each)) and (at := text(each, "status", "review", "at"))
    ]
    yield _meanwhile(requests)
    yield Fact("Use was seen", [f"{day_of(min(seen), now)}, {min(seen):%H:%M} UTC"] if seen else [])


def _fates(requests: Sequence[JsonObject], now: datetime) -> list[Fate]:
    return [fate_of(request, now) or Fate() for request in requests]


def _shared_losses(fates: Sequence[Fate]) -> list[str]:
    return [each for each in fates[0].lost if all(each in fate.lost for fate in fates)]
