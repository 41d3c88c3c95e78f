"""Lets one person read change requests in a terminal and sign them, and shows whether the signature
counts.
"""

import time
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from functools import partial
from typing import Final, NamedTuple

from countersign.api.names import GROUP, MOST_AT_ONCE
from countersign.api.outcomes import Outcome, ReviewerVerdict
from countersign.cli.commands.show import describe, describe_all
from countersign.cli.kubectl import Cluster, KubectlError, at_once
from countersign.cli.program_name import program
from countersign.cli.request_names import CHANGE_REQUESTS, NoKeyError, approving, each_by_itself
from countersign.cli.ssh import OwnKeys, sign
from countersign.cli.terminal import NoTerminalError, Terminal, complain, green, red, yellow
from countersign.kube.document import JsonObject, items, mapping, name_of, text
from countersign.kube.errors import CountersignError
from countersign.presentation.approvals import (
    approval_of,
    statement_of,
    under_another_name,
    why_refused,
)
from countersign.presentation.change_requests import (
    can_confirm,
    can_sign,
    fits_a_list,
    in_short,
    message_of,
    missing_of,
    signers_of,
)
from countersign.presentation.facts import rows_of
from countersign.presentation.severity import names_to_type, needs_name, rank

_POLL_SECONDS: Final = 0.2
_AT_ONCE: Final = 8  # each takes a kubectl of its own
_DONE: Final = {
    ReviewerVerdict.APPROVE: (Outcome.APPROVED, Outcome.EXECUTED),
    ReviewerVerdict.REJECT: (Outcome.REJECTED,),
    ReviewerVerdict.CONFIRM: (Outcome.APPROVED, Outcome.EXECUTED),
}
"""For each verdict, the outcomes after which nobody needs to sign it any more."""


class _Asked(NamedTuple):
    """A change request that this person can sign, and its statement."""

    request: JsonObject
    statement: str


class Signing(NamedTuple):  # dataclasses would take 20 ms to load
    """One person at their terminal, with one verdict."""

    verdict: ReviewerVerdict
    cluster: Cluster
    terminal: Terminal
    now: datetime
    reviewer: JsonObject
    own: OwnKeys
    comment: str
    patience: float

    def all_of(self, found: Iterable[JsonObject | CountersignError]) -> int:
        """First report the requests that this person cannot sign.

        Then show and sign the others: as one list if possible, otherwise one by one.
        """
        asked: list[_Asked] = []

        def choose(request: JsonObject) -> int:
            chosen = self._open(request)
            if isinstance(chosen, int):
                return chosen
            asked.append(chosen)
            return 0

        worst = each_by_itself(found, choose)
        asked.sort(key=lambda each: rank(each.request, self.now))
        return max(worst, each_by_itself(_pieces(asked), self._sign))

    def _open(self, request: JsonObject) -> _Asked | int:
        """1. It is open.  2. This person can sign it.  3. The statement says what the fields say.

        An exit status if nobody has to sign it.
        """
        name, me = name_of(request), name_of(self.reviewer)
        outcome, message = text(request, "status", "outcome"), text(request, "status", "message")
        if self.verdict is ReviewerVerdict.APPROVE and me in signers_of(request):  # 1
            self._tell([name], [request])
            return 0
        if outcome in _DONE[self.verdict]:
            self.terminal.say(f"{name} does not need your signature any more. {message}")
            return 0
        if outcome not in ("", Outcome.PENDING, Outcome.APPROVED):
            self.terminal.say(f"{name} has ended, and cannot be signed. {message}")
            return 1
        self._check_person(request)  # 2
        return _Asked(request, statement_of(request))  # 3

    def _sign(self, shown: Sequence[_Asked]) -> int:
        """1. The person has read it, and agrees.  2. They sign once.  3. Each request gets its
        Approval.  4. They count.
        """
        requests = [each.request for each in shown]
        if len(shown) == 1:
            describe(requests[0], self.terminal, self.now)
        else:
            describe_all(requests, self.terminal, self.now)
        # 1.
        names = [
            name_of(each)
            for each in (
                self._agreed(requests) if self.verdict is ReviewerVerdict.APPROVE else requests
            )
        ]
        if not names:
            self.terminal.say("Nothing was signed.")
            return 1
        asked = [each for each in shown if name_of(each.request) in names]
        comment = self.comment
        if self.verdict is ReviewerVerdict.REJECT and not comment:
            try:
                comment = self.terminal.ask(
                    "Why, and what should happen instead? The agent reads it: "
                )
            except NoTerminalError as error:
                raise NoTerminalError(
                    f"{error}\nIn scripts, say why with --comment TEXT."
                ) from None
        key = self.own.keys[0]
        if key.is_hardware:
            self.terminal.say("Touch your hardware key when it blinks.")
        verdict = self.verdict.lower()
        lines: Sequence[str] = ()
        if len(asked) == 1:
            signature = sign(asked[0].statement, f"{verdict}@{GROUP}", key)  # 2
        else:
            from countersign.signatures.statement_list import line_of, render_list  # noqa: PLC0415  # loaded by now

            lines = [
                line_of(name_of(request), statement.encode("ascii")) for request, statement in asked
            ]
            signature = sign(render_list(lines), f"{verdict}-list@{GROUP}", key)  # 2
        taken = self._send_all(names, comment, signature, lines)  # 3
        if len(taken) < len(shown):
            self.terminal.say(f"Signed {len(taken)} of {len(shown)}.")
        self._tell(taken, self._counted(taken))  # 4
        return int(len(taken) < len(shown))

    def _check_person(self, request: JsonObject) -> None:
        """Raises CountersignError early, before anybody types anything.

        The webhook checks all of it again.
        """
        me, able = name_of(self.reviewer), items(request, "status", "eligibleReviewers")
        if self.verdict is ReviewerVerdict.CONFIRM:
            check_own(me, request)
        elif "eligibleReviewers" in mapping(request, "status") and not can_sign(me, request):
            raise CountersignError(
                f"{me} cannot sign {name_of(request)}. Who can: {in_short(able) or 'nobody yet'}.\n"
                "The person who runs the agent or asked for the change cannot sign. A second person has to."
            )
        if not self.own.keys:
            raise NoKeyError(
                f"No key on this machine counts for {me}. Registered: {listed(self.reviewer, self.verdict)}.\n"
                "Choose a key with --key FILE, or set SSH_AUTH_SOCK to the ssh-agent that has it. A platform engineer can register another."
                + "".join(f"\n{fault}" for fault in self.own.unread)
                + (
                    f"\nOr let somebody else sign: {approving([request])}"
                    if self.verdict is ReviewerVerdict.CONFIRM
                    else ""
                )
            )

    def _agreed(self, requests: Sequence[JsonObject]) -> Sequence[JsonObject]:
        """Those that the person wants to sign.

        Among several, each grave one asks for its name as it would alone.
        """
        if len(requests) == 1:
            if needs_name(requests[0], self.now):
                return requests if self._types_name(requests[0], "To sign") else ()
            return (
                requests
                if self.terminal.ask("Sign it? [y/N] ").lower()
                in ("y", "yes", *names_to_type(requests[0]))
                else ()
            )
        named, rest = [], []
        for place, row in enumerate(rows_of(requests, self.now), 1):
            if not needs_name(row.request, self.now):
                rest.append(row.request)
                continue
            self.terminal.say()
            # The list may have left the screen.
            self.terminal.facts([(f"{place}.", [row.what, *map(red, row.warnings)])])
            if self._types_name(row.request, "Enter leaves it out. To sign"):
                named.append(row.request)
        if not rest:
            return named
        chosen = [*named, *rest]
        which = (
            "all of them"
            if len(chosen) == len(requests)
            else f"the {len(chosen)} that you did not leave out"
        )
        return (
            chosen
            if self.terminal.ask(f"Sign for {which}? [y/N] ").lower()
            in ("y", "yes", str(len(chosen)))
            else ()
        )

    def _types_name(self, request: JsonObject, beginning: str) -> bool:
        typed = self.terminal.ask(f"{beginning}, type the name of the target: ")
        if typed and typed not in names_to_type(request):
            self.terminal.say(
                yellow("That is not the target's name. Is this the target that you mean?")
            )
        return typed in names_to_type(request)

    def _send_all(
        self, names: Sequence[str], comment: str, signature: str, lines: Sequence[str]
    ) -> Sequence[str]:
        """The requests whose Approval was taken. Raises CountersignError if none was."""
        failed: dict[str, CountersignError] = {}

        def send(name: str) -> None:
            try:
                self._send(name, comment, signature, lines)
            except KubectlError as error:
                failed[name] = _for_people(error)

        for start in range(0, len(names), _AT_ONCE):
            at_once(*(partial(send, name) for name in names[start : start + _AT_ONCE]))
        if len(failed) == len(names):
            raise failed[names[0]]
        for name, error in failed.items():
            complain(CountersignError(f"{name}: {error}"))
        return [name for name in names if name not in failed]

    def _send(self, request: str, comment: str, signature: str, lines: Sequence[str]) -> None:
        """Create the Approval under the usual name.

        If another Approval has this name, use a longer one.
        """
        approval = approval_of(
            request, name_of(self.reviewer), self.verdict, comment, signature, lines
        )
        try:
            self.cluster.write("create", approval)
        except KubectlError as error:
            if not error.conflict:
                raise
            self.cluster.write("create", under_another_name(approval))

    def _counted(self, names: Sequence[str]) -> Sequence[JsonObject]:
        """The change requests for which the operator has counted the signature.

        Waits for all of them, but at most `patience` seconds.
        """
        end = time.monotonic() + self.patience
        while True:
            found: JsonObject = self.cluster.read("get", CHANGE_REQUESTS, *names)
            counted = [
                request
                for request in (items(found, "items") if len(names) > 1 else [found])
                if text(request, "status", "outcome") in _DONE[self.verdict]
                or name_of(self.reviewer) in signers_of(request)
            ]
            if len(counted) == len(names) or time.monotonic() >= end:
                return counted
            time.sleep(_POLL_SECONDS)

    def _tell(self, names: Sequence[str], counted: Sequence[JsonObject]) -> None:
        """Say what the signature has changed. `names`: all requests that were signed."""
        waiting = [
            request for request in counted if text(request, "status", "outcome") == Outcome.PENDING
        ]
        decided = {
            text(request, "status", "outcome"): request
            for request in counted
            if request not in waiting
        }
        for request in decided.values():  # of those with one outcome the messages differ in seconds
            self.terminal.say(green(text(request, "status", "message")))
        if waiting:
            others = (
                in_short(missing_of(waiting[0]), between=" or ")
                or "nobody yet: register another reviewer"
            )
            self.terminal.say(
                yellow("Signed."),
                f" {message_of(waiting[0])}\nWho else can sign: {others}. Send them this line:",
            )
            self.terminal.say(f"  {approving(waiting)}")
        if len(counted) < len(names):
            rest = "it" if len(names) == 1 else f"{len(names) - len(counted)} of {len(names)}"
            self.terminal.say(
                yellow("Signed."),
                f" The operator has not counted {rest} yet. Look again with: {program()}",
            )


def _for_people(error: KubectlError) -> CountersignError:
    """Why an Approval was not taken, without the API server's words.

    Where kubectl did not reach it, the error has a remedy already.
    """
    if 'unknown field "spec.statements"' in error.answer:
        return CountersignError(
            "This cluster has an older Countersign, which does not accept one signature for several requests. Sign each request alone."
        )
    if error.not_permitted:
        return CountersignError(
            "Your login may not send signatures. Ask your platform team for the ClusterRole countersign-reviewer."
        )
    is_raw = any(
        words in error.answer
        for words in (
            "(InternalError)",
            "(ServiceUnavailable)",
            "failed calling webhook",
            "denied the request",
            "denied request",
        )
    )
    return CountersignError(why_refused(error.answer)) if is_raw else error


def check_own(me: str, request: JsonObject) -> None:
    """Raises CountersignError if this person cannot confirm it, as far as the status says."""
    if "eligibleReviewers" in mapping(request, "status") and not can_confirm(me, request):
        able = in_short(items(request, "status", "eligibleReviewers"))
        raise CountersignError(
            f"You cannot confirm {name_of(request)} by a touch. Other people have to sign it: {able or 'nobody yet'}."
        )


def _pieces(asked: Sequence[_Asked]) -> Iterator[Sequence[_Asked]]:
    """The groups of requests that the person reads and signs at once."""
    together = [each for each in asked if fits_a_list(each.request)]
    for start in range(0, len(together), MOST_AT_ONCE):
        yield together[start : start + MOST_AT_ONCE]
    yield from ([each] for each in asked if not fits_a_list(each.request))


def keys_for(verdict: ReviewerVerdict, reviewer: JsonObject) -> Sequence[JsonObject]:
    """The registered keys that sign this verdict."""
    return items(
        reviewer, "spec", "confirmingKeys" if verdict is ReviewerVerdict.CONFIRM else "keys"
    )


def listed(reviewer: JsonObject, verdict: ReviewerVerdict) -> str:
    """These keys by name, fingerprint as `ssh-keygen -l` shows it, and end."""
    from countersign.signatures.ssh_key import parse_public_key  # noqa: PLC0415  # loaded by now

    def one(key: JsonObject) -> str:
        end = f" until {text(key, 'notAfter')}" if text(key, "notAfter") else ""
        return f"{text(key, 'name')} ({parse_public_key(text(key, 'publicKey')).fingerprint}){end}"

    return ", ".join(map(one, keys_for(verdict, reviewer))) or "none"
