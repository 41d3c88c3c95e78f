"""Makes HTML of what the page knows.

All text is escaped, and text from strangers cannot reverse or hide other text.
"""

import hashlib
from base64 import b64encode
from collections import Counter
from collections.abc import Iterable, Sequence
from datetime import datetime
from functools import cache, partial
from importlib.resources import files
from itertools import islice
from typing import Annotated, Any, Final
from urllib.parse import urlencode

from fastapi.responses import HTMLResponse, Response
from jinja2 import Environment, PackageLoader, StrictUndefined
from markupsafe import Markup
from pydantic import BaseModel, Field

from countersign.api.outcomes import Outcome, ReviewerVerdict
from countersign.features.web_ui.cache import Book, Filter
from countersign.features.web_ui.signing import challenge, to_sign
from countersign.kube.api import Clock
from countersign.kube.document import JsonObject, items, name_of, text
from countersign.presentation.change_requests import (
    asker_of,
    can_confirm,
    can_sign,
    change_of,
    ends,
    in_short,
    message_of,
    missing_of,
    outcome_of,
    signed_of,
    signers_of,
    time_left,
    together,
)
from countersign.presentation.facts import (
    Fact,
    about_the_fate,
    about_the_target,
    asked_by,
    deciding,
    details,
    facts_of_all,
    lost_with_each,
    reason_of,
    rows_of,
    title_of,
    title_of_all,
)
from countersign.presentation.printable import printable
from countersign.presentation.recoverability import Fate, back_until, fate_of
from countersign.presentation.severity import gravest_first, names_to_type, needs_name, rank

_MOST_SHOWN: Final = 100
_ON_A_CARD: Final = 5


class Wanted(BaseModel):
    """What somebody looks for among ended requests: the query of /happened."""

    agent: Annotated[str, Field(max_length=1024)] = ""
    person: Annotated[str, Field(max_length=1024)] = ""
    namespace: Annotated[str, Field(max_length=63)] = ""
    day: Annotated[str, Field(max_length=10)] = ""
    skip: Annotated[int, Field(ge=0, le=1_000_000)] = 0


class Views:
    """`me` is the Reviewer who looks, or "" for somebody who may only look."""

    def __init__(self, book: Book, clock: Clock, host: str) -> None:
        self._book, self._clock, self._host = book, clock, host
        self._waiting: Sequence[JsonObject] = ()
        self._groups: dict[str, Sequence[Sequence[JsonObject]]] = {}
        self._templates = Environment(
            loader=PackageLoader("countersign.features.web_ui"),
            autoescape=True,
            undefined=StrictUndefined,
            finalize=lambda value: (
                value if isinstance(value, Markup) or value is None else printable(str(value))
            ),
            trim_blocks=True,
            lstrip_blocks=True,
        )
        self._templates.globals.update(
            static=_address, host=host, me="", names_to_type=names_to_type, name_of=name_of
        )
        self._templates.filters.update(
            moment=lambda time: time.replace("T", " ").replace("Z", " UTC")
        )

    def show(self, template: str, status: int = 200, **parts: Any) -> Response:
        return HTMLResponse(self._templates.get_template(template).render(**parts), status)

    def groups(self, me: str, search: str = "") -> Sequence[Sequence[JsonObject]]:
        """What waits for this person: each group can be read and signed at once.

        The gravest come first.
        """
        waiting = self._book.waiting()
        if waiting is not self._waiting:
            self._waiting = waiting
            self._groups.clear()
        if me not in self._groups:
            others = [
                request
                for request in waiting
                if can_sign(me, request) and me not in signers_of(request)
            ]
            own = [request for request in waiting if can_confirm(me, request)]
            self._groups[me] = [*self._grouped(own), *self._grouped(others)]
        if not search:
            return self._groups[me]
        return self._gravest_first(
            filter(None, (_found(group, search) for group in self._groups[me]))
        )

    def _grouped(self, mine: Sequence[JsonObject]) -> Sequence[Sequence[JsonObject]]:
        grouped = together(mine)
        told = {name_of(request) for group in grouped for request in group}
        return self._gravest_first(
            [*grouped, *([request] for request in mine if name_of(request) not in told)]
        )

    def _gravest_first(
        self, groups: Iterable[Sequence[JsonObject]]
    ) -> Sequence[Sequence[JsonObject]]:
        now = self._clock.now()
        return sorted(
            (gravest_first(group, now) for group in groups),
            key=lambda group: (rank(group[0], now), ends(group[0])),
        )

    def waiting(self, me: str, search: str = "") -> Response:
        now, groups = self._clock.now(), self.groups(me, search)
        mine = {name_of(request) for group in groups for request in group}
        others = sorted(
            (
                request
                for request in _found(self._book.waiting(), search)
                if name_of(request) not in mine
            ),
            key=ends,
        )
        rows = [_card(group, search, now) for group in groups[:_MOST_SHOWN]]
        table = [
            {
                "name": name_of(request),
                "what": change_of(request),
                "fate": fate_of(request, now) or Fate(),
                "signed": signed_of(request),
                "able": in_short(missing_of(request), 5),
                "left": time_left(request, now),
            }
            for request in others[:_MOST_SHOWN]
        ]
        return self.show(
            "waiting.html",
            me=me,
            search=search,
            rows=rows,
            more=len(groups) - len(rows),
            others=table,
            more_others=len(others) - len(table),
        )

    def requests(self, me: str, found: Sequence[JsonObject]) -> Response:
        """One request, or several that one signature covers.

        Raises CountersignError if a statement is forged.
        """
        now, first = self._clock.now(), found[0]
        outcomes = set(map(outcome_of, found))
        signed = all(me in signers_of(request) for request in found)
        able = bool(me) and all(can_sign(me, request) for request in found)
        own = all(can_confirm(me, request) for request in found)
        signs = able and any(not passkey.confirms for passkey in self._book.passkeys(now, me))
        verdicts = {
            ReviewerVerdict.REJECT: signs and bool(outcomes & {Outcome.PENDING, Outcome.APPROVED}),
            ReviewerVerdict.APPROVE: signs and Outcome.PENDING in outcomes and not signed,
            ReviewerVerdict.CONFIRM: own and Outcome.PENDING in outcomes,
        }
        username = text(first, "spec", "requester", "username")
        before = Counter(
            entry.outcome for entry in self._book.asked_before(username, name_of(first))
        )
        told = ", ".join(f"{count} {outcome}" for outcome, count in before.items()) or "nothing"
        parts: dict[str, Any]
        if len(found) == 1:
            parts = {
                "title": title_of(first),
                "request": first,
                "facts": deciding(first, now),
                "details": details(first, now, told),
            }
        else:
            parts = {
                "title": title_of_all(found),
                "rows": rows_of(found, now),
                "facts": facts_of_all(found, now),
            }
            parts["lost"] = lost_with_each(found, now)
        return self.show(
            "request.html" if len(found) == 1 else "together.html",
            **parts,
            me=me,
            needs_name=partial(needs_name, now=now),
            version=text(first, "metadata", "resourceVersion"),
            names=list(map(name_of, found)),
            text=to_sign(found),
            challenges={
                verdict.value: b64encode(challenge(found, verdict)).decode("ascii")
                for verdict, may in verdicts.items()
                if may
            },
            message="" if outcomes == {Outcome.PENDING} and not signed else message_of(first),
            able=able,
            can=in_short(items(first, "status", "eligibleReviewers")),
            waits=outcomes == {Outcome.PENDING},
        )

    def states(self, me: str, names: Sequence[str]) -> JsonObject:
        """For each request that still exists: its version, its message, and whether this person can
        still sign it, and reject it.
        """
        return {
            entry.name: {
                "version": entry.version,
                "message": printable(entry.message),
                "waits": entry.outcome == Outcome.PENDING and me not in dict(entry.signed),
                "open": entry.outcome in (Outcome.PENDING, Outcome.APPROVED),
            }
            for entry in filter(None, map(self._book.entry, names))
        }

    def happened(self, me: str, wanted: Wanted) -> Response:
        found = self._book.ended(Filter(wanted.agent, wanted.person, wanted.namespace, wanted.day))
        entries = list(islice(found, wanted.skip, wanted.skip + _MOST_SHOWN + 1))
        return self.show(
            "happened.html",
            me=me,
            entries=entries[:_MOST_SHOWN],
            wanted=wanted,
            more=len(entries) > _MOST_SHOWN,
            step=_MOST_SHOWN,
            back_until=partial(back_until, now=self._clock.now()),
        )


def _card(group: Sequence[JsonObject], search: str, now: datetime) -> JsonObject:
    """One request in the list, or the first of several."""
    first, askers = group[0], Fact("Asked by", [_first(list(dict.fromkeys(map(asked_by, group))))])
    left = time_left(min(group, key=ends), now)
    if len(group) == 1:
        target = [
            fact._replace(lines=[in_short(fact.lines, 1, "; ")])
            for fact in about_the_target(first, now)
            if fact.lines
        ]
        facts = [*target, askers, *about_the_fate(first, now)]
        return {
            "address": f"/requests/{name_of(first)}",
            "title": title_of(first),
            "rows": (),
            "more": 0,
            "facts": facts,
            "left": left,
        }
    return {
        "address": f"/together/{name_of(first)}"
        + (f"?{urlencode({'search': search})}" if search else ""),
        "title": title_of_all(group),
        "rows": list(islice(rows_of(group, now), _ON_A_CARD)),
        "more": len(group[_ON_A_CARD:]),
        "facts": [
            askers,
            lost_with_each(group, now),
            *(fact for fact in facts_of_all(group, now) if fact.when),
        ],
        "left": left,
    }


def _first(names: Sequence[str]) -> str:
    return names[0] if len(names) == 1 else f"{names[0]}, and {len(names) - 1} more"


def _found(requests: Sequence[JsonObject], search: str) -> Sequence[JsonObject]:
    """Those that have each word of the search in their name, target, requester or reason."""
    words = search.casefold().split()

    def fits(request: JsonObject) -> bool:
        said = " ".join(
            say(request) for say in (name_of, change_of, asker_of, asked_by, reason_of)
        ).casefold()
        return all(word in said for word in words)

    return list(filter(fits, requests)) if words else requests


@cache
def static_file(name: str) -> bytes:
    return files("countersign.features.web_ui").joinpath("static", name).read_bytes()


def _address(name: str) -> str:
    """With a digest, so that browsers keep a file until it changes."""
    return f"/static/{name}?{hashlib.sha256(static_file(name)).hexdigest()[:12]}"
