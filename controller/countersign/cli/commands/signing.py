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
from countersign.api.views import read_reviewer
from countersign.cli.commands.show import number_row, print_batch, print_request
from countersign.cli.kubectl import Cluster, KubectlError, at_once
from countersign.cli.layout import print_facts, print_text
from countersign.cli.program_name import program
from countersign.cli.request_names import (
    CHANGE_REQUESTS,
    NoKeyError,
    each_by_itself,
    format_command,
)
from countersign.cli.ssh import OwnKeys, sign
from countersign.cli.terminal import NoTerminalError, Terminal, complain, yellow
from countersign.kube.document import JsonObject, items, name_of, text
from countersign.kube.errors import CountersignError
from countersign.presentation.approvals import (
    approval_of,
    statement_of,
    under_another_name,
    why_refused,
)
from countersign.presentation.batches import describe_batch, is_batchable
from countersign.presentation.change_requests import in_short
from countersign.presentation.details import format_status_message
from countersign.presentation.production import find_production_signs
from countersign.presentation.request_view import RequestView, read_request
from countersign.presentation.severity import (
    list_accepted_names,
    rank_severity,
    requires_typed_name,
)
from countersign.presentation.text import Success

_POLL_SECONDS: Final = 0.2
_AT_ONCE: Final = 8  # each takes a kubectl of its own
_DONE: Final = {
    ReviewerVerdict.APPROVE: (Outcome.APPROVED, Outcome.EXECUTED),
    ReviewerVerdict.REJECT: (Outcome.REJECTED,),
    ReviewerVerdict.CONFIRM: (Outcome.APPROVED, Outcome.EXECUTED),
}
"""For each verdict, the outcomes after which nobody needs to sign it any more."""
_PARTICIPLES: Final = {
    ReviewerVerdict.APPROVE: "approved",
    ReviewerVerdict.REJECT: "rejected",
    ReviewerVerdict.CONFIRM: "confirmed",
}


class _Asked(NamedTuple):
    """A change request that this person can sign, and its statement."""

    request: RequestView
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

    @property
    def _participle(self) -> str:
        return _PARTICIPLES[self.verdict]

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
        asked.sort(key=lambda each: rank_severity(each.request, self.now))
        return max(worst, each_by_itself(_pieces(asked), self._sign))

    def _open(self, document: JsonObject) -> _Asked | int:
        """1. It is open.  2. This person can sign it.  3. The statement says what the fields say.

        An exit status if nobody has to sign it.
        """
        request, me = read_request(document), name_of(self.reviewer)
        name, outcome, message = request.name, request.outcome, request.message
        if self.verdict is ReviewerVerdict.APPROVE and me in request.approvers:  # 1
            self._tell([name], [request])
            return 0
        if outcome in _DONE[self.verdict]:
            print_text(self.terminal, f"{name} no longer needs your review. {message}")
            return 0
        if outcome not in (Outcome.PENDING, Outcome.APPROVED):
            print_text(
                self.terminal,
                f"{name} can no longer be {self._participle}: its state is {request.state}. {message}",
            )
            return 1
        self._check_person(request)  # 2
        return _Asked(request, statement_of(document))  # 3

    def _sign(self, shown: Sequence[_Asked]) -> int:
        """1. The person has read it, and agrees.  2. They sign once.  3. Each request gets its
        Approval.  4. They count.
        """
        requests = [each.request for each in shown]
        if len(shown) == 1:
            print_request(requests[0], self.terminal, self.now)
        else:
            print_batch(requests, self.terminal, self.now)
        # 1.
        names = [
            each.name
            for each in (
                self._agreed(requests) if self.verdict is ReviewerVerdict.APPROVE else requests
            )
        ]
        if not names:
            self.terminal.say("Nothing was approved.")
            return 1
        asked = [each for each in shown if each.request.name in names]
        comment = self.comment
        if self.verdict is ReviewerVerdict.REJECT and not comment:
            try:
                comment = self.terminal.ask("Why do you reject it? The agent reads it: ")
            except NoTerminalError as error:
                raise NoTerminalError(
                    f"{error}\nIn a script, give the reason with --comment TEXT."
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
                line_of(request.name, statement.encode("ascii")) for request, statement in asked
            ]
            signature = sign(render_list(lines), f"{verdict}-list@{GROUP}", key)  # 2
        taken = self._send_all(names, comment, signature, lines)  # 3
        if len(taken) < len(shown):
            self.terminal.say(f"You {self._participle} {len(taken)} of {len(shown)} requests.")
        self._tell(taken, self._counted(taken))  # 4
        return int(len(taken) < len(shown))

    def _check_person(self, request: RequestView) -> None:
        """Raises CountersignError early, before anybody types anything.

        The webhook checks all of it again.
        """
        me, eligible = name_of(self.reviewer), request.eligible_reviewers
        if self.verdict is ReviewerVerdict.CONFIRM:
            check_own(me, request)
        elif eligible is not None and not request.is_eligible(me):
            raise CountersignError(
                f"{me} cannot {self.verdict.lower()} {request.name}. Ask an eligible reviewer: {in_short(eligible) or 'none is registered yet'}.\n"
                "The requester and the agent's sponsors are never eligible, and an environment may require a team."
            )
        if not self.own.keys:
            raise NoKeyError(
                f"No key on this machine is registered for Reviewer {me}. Registered keys: {listed(self.reviewer, self.verdict)}.\n"
                "Choose a key with --key FILE, or set SSH_AUTH_SOCK to the ssh-agent that has it. A platform engineer can register another."
                + "".join(f"\n{fault}" for fault in self.own.unread)
                + (
                    f"\nOr ask another reviewer to run: {format_command([request])}"
                    if self.verdict is ReviewerVerdict.CONFIRM
                    else ""
                )
            )

    def _agreed(self, requests: Sequence[RequestView]) -> Sequence[RequestView]:
        """Those that the person wants to sign.

        Among several, each grave one asks for its name as it would alone.
        """
        if len(requests) == 1:
            if requires_typed_name(requests[0], self.now):
                return requests if self._types_name(requests[0], "To approve") else ()
            return (
                requests
                if self.terminal.ask("Approve it? [y/N] ").lower()
                in ("y", "yes", *list_accepted_names(requests[0]))
                else ()
            )
        named, rest = [], []
        for place, row in enumerate(describe_batch(requests, self.now).rows, 1):
            if not requires_typed_name(row.request, self.now):
                rest.append(row.request)
                continue
            self.terminal.say()
            # The list may have left the screen.
            print_facts(self.terminal, [number_row(place, row)])
            if self._types_name(row.request, "Press Enter to skip it. To approve"):
                named.append(row.request)
        if not rest:
            return named
        chosen = [*named, *rest]
        which = (
            f"all {len(chosen)} requests"
            if len(chosen) == len(requests)
            else f"the {len(chosen)} that you did not skip"
        )
        return (
            chosen
            if self.terminal.ask(f"Approve {which}? [y/N] ").lower()
            in ("y", "yes", str(len(chosen)))
            else ()
        )

    def _types_name(self, request: RequestView, beginning: str) -> bool:
        typed = self.terminal.ask(f"{beginning}, type the name of the target: ")
        if typed and typed not in list_accepted_names(request):
            self.terminal.say(
                yellow("That is not the target's name. Check that this is the target you mean.")
            )
        return typed in list_accepted_names(request)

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

    def _counted(self, names: Sequence[str]) -> Sequence[RequestView]:
        """The change requests for which the operator has counted the signature.

        Waits for all of them, but at most `patience` seconds.
        """
        end = time.monotonic() + self.patience
        while True:
            found: JsonObject = self.cluster.read("get", CHANGE_REQUESTS, *names)
            counted = [
                request
                for request in map(
                    read_request, items(found, "items") if len(names) > 1 else [found]
                )
                if request.outcome in _DONE[self.verdict]
                or name_of(self.reviewer) in request.approvers
            ]
            if len(counted) == len(names) or time.monotonic() >= end:
                return counted
            time.sleep(_POLL_SECONDS)

    def _tell(self, names: Sequence[str], counted: Sequence[RequestView]) -> None:
        """Say what the signature has changed. `names`: all requests that were signed."""
        recorded = Success(f"You {self._participle} {'it' if len(names) == 1 else 'them'}.")
        waiting = [request for request in counted if request.outcome == Outcome.PENDING]
        decided = {request.outcome: request for request in counted if request not in waiting}
        for request in decided.values():  # of those with one outcome the messages differ in seconds
            print_text(self.terminal, Success(request.message))
        if waiting:
            others = (
                in_short(waiting[0].remaining_reviewers, between=" or ")
                or "another reviewer (none is registered yet)"
            )
            print_text(self.terminal, recorded, f" {format_status_message(waiting[0])}")
            print_text(self.terminal, f"Ask {others} to run:")
            self.terminal.say(f"  {format_command(waiting)}")
        if len(counted) < len(names):
            rest = "it" if len(names) == 1 else f"{len(names) - len(counted)} of {len(names)}"
            print_text(
                self.terminal,
                recorded,
                f" The operator has not counted {rest} yet. Check again with: {program()}",
            )


def _for_people(error: KubectlError) -> CountersignError:
    """Why an Approval was not taken, without the API server's words.

    Where kubectl did not reach it, the error has a remedy already.
    """
    if 'unknown field "spec.statements"' in error.answer:
        return CountersignError(
            "This cluster has an older Countersign, which does not accept one signature for several requests. Review each request separately."
        )
    if error.not_permitted:
        return CountersignError(
            "You do not have permission to create Approvals. Ask your platform team for the ClusterRole countersign-reviewer."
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


def check_own(me: str, request: RequestView) -> None:
    """Raises CountersignError if this person cannot confirm it, as far as the status says."""
    if request.eligible_reviewers is not None and not request.awaits_confirmation_by(me):
        able = in_short(request.eligible_reviewers)
        raise CountersignError(
            f"You cannot confirm {request.name} yourself. Ask a reviewer to approve it: {able or 'none is registered yet'}."
        )


def _pieces(asked: Sequence[_Asked]) -> Iterator[Sequence[_Asked]]:
    """The groups of requests that the person reads and signs at once. Production comes first."""
    yield from ([each] for each in asked if find_production_signs(each.request))
    rest = [each for each in asked if not find_production_signs(each.request)]
    together = [each for each in rest if is_batchable(each.request)]
    for start in range(0, len(together), MOST_AT_ONCE):
        yield together[start : start + MOST_AT_ONCE]
    yield from ([each] for each in rest if not is_batchable(each.request))


def keys_for(verdict: ReviewerVerdict, reviewer: JsonObject) -> Sequence[JsonObject]:
    """The registered keys that sign this verdict."""
    view = read_reviewer(reviewer)
    return view.confirming_keys if verdict is ReviewerVerdict.CONFIRM else view.keys


def listed(reviewer: JsonObject, verdict: ReviewerVerdict) -> str:
    """These keys by name, fingerprint as `ssh-keygen -l` shows it, and end."""
    from countersign.signatures.ssh_key import parse_public_key  # noqa: PLC0415  # loaded by now

    def one(key: JsonObject) -> str:
        end = f" until {text(key, 'notAfter')}" if text(key, "notAfter") else ""
        return f"{text(key, 'name')} ({parse_public_key(text(key, 'publicKey')).fingerprint}){end}"

    return ", ".join(map(one, keys_for(verdict, reviewer))) or "none"
