"""Lets a reviewer read change requests in a terminal, and sign a verdict on them.

Afterwards it shows whether the operator has counted the Approvals.
"""

import time
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from functools import partial
from typing import Final, NamedTuple

from countersign.api.names import GROUP, MAX_REQUESTS_PER_SIGNATURE
from countersign.api.outcomes import Outcome, ReviewerVerdict
from countersign.api.status_types import Cause
from countersign.api.views import read_reviewer
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.cli.commands.show import (
    add_number_to_table_row,
    print_request,
    print_request_batch,
)
from countersign.cli.console.layout import print_labelled_values, print_text
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import NoTerminalError, Terminal, print_error
from countersign.cli.reviewing.request_names import (
    CHANGE_REQUESTS,
    NoKeyError,
    format_review_command,
    process_each_request,
)
from countersign.cli.reviewing.ssh import LocalSshKeys, sign_request_text
from countersign.kube.document import JsonObject, get_list, get_name, get_string
from countersign.kube.errors import CountersignError
from countersign.kube.times import format_stored_time
from countersign.kube.words import format_truncated_list
from countersign.presentation.approvals import (
    add_name_suffix,
    build_approval,
    explain_approval_denial,
    render_verified_text_to_sign,
)
from countersign.presentation.batches import can_be_approved_in_batch, describe_batch
from countersign.presentation.details import format_status_message
from countersign.presentation.facts import describe_stop_after_rejection
from countersign.presentation.production import find_signs_of_production
from countersign.presentation.request_view import RequestView, parse_change_request_view
from countersign.presentation.severity import (
    list_names_accepted_as_confirmation,
    must_reviewer_type_target_name,
    rank_severity,
)
from countersign.presentation.text import Caution, Success

_POLL_SECONDS: Final = 0.2
_MAX_PARALLEL_SENDS: Final = 8  # Limited, because each Approval starts a kubectl process
_FINAL_OUTCOMES: Final = {
    ReviewerVerdict.APPROVE: (Outcome.APPROVED, Outcome.EXECUTED),
    ReviewerVerdict.REJECT: (Outcome.REJECTED,),
    ReviewerVerdict.CONFIRM: (Outcome.APPROVED, Outcome.EXECUTED),
}
"""For each verdict, the outcomes in which that verdict is no longer needed."""
_ENDED_OUTCOMES: Final = (Outcome.EXECUTED, Outcome.EXPIRED, Outcome.REJECTED)
_PARTICIPLES: Final = {
    ReviewerVerdict.APPROVE: "approved",
    ReviewerVerdict.REJECT: "rejected",
    ReviewerVerdict.CONFIRM: "confirmed",
}


class _SignableRequest(NamedTuple):
    """A change request that this reviewer can sign, and the statement to sign."""

    request: RequestView
    statement: str


class ReviewSession(NamedTuple):  # A NamedTuple, because importing dataclasses takes 20 ms
    """One reviewer at their terminal, giving one verdict on one or more change requests."""

    verdict: ReviewerVerdict
    cluster: KubectlClient
    terminal: Terminal
    now: datetime
    reviewer: JsonObject
    own_keys: LocalSshKeys
    comment: str
    timeout_seconds: float

    @property
    def _verdict_in_past_tense(self) -> str:
        return _PARTICIPLES[self.verdict]

    def review_and_sign(self, requests: Iterable[JsonObject | CountersignError]) -> int:
        """First reports the requests that this reviewer cannot sign.

        Then shows and signs the others: as one list if possible, otherwise one by one.
        """
        asked: list[_SignableRequest] = []

        def add_if_signable(request: JsonObject) -> int:
            chosen = self._check_request_is_signable(request)
            if isinstance(chosen, int):
                return chosen
            asked.append(chosen)
            return 0

        worst = process_each_request(requests, add_if_signable)
        asked.sort(key=lambda each: rank_severity(each.request, self.now))
        return max(worst, process_each_request(_split_into_batches(asked), self._sign_batch))

    def _check_request_is_signable(self, document: JsonObject) -> _SignableRequest | int:
        """Checks that the request is open, and that this reviewer can sign it.

        It also checks that the request's statement matches its fields. Returns an exit status
        instead of the request if it needs no signature from this reviewer.
        """
        request, me = parse_change_request_view(document), get_name(self.reviewer)
        name, outcome, message = request.name, request.outcome, request.message
        if outcome not in (Outcome.PENDING, Outcome.APPROVED, *_FINAL_OUTCOMES[self.verdict]):
            print_text(
                self.terminal,
                f"{name} can no longer be {self._verdict_in_past_tense}: its state is {request.state}. {message}",
            )
            return 1
        if self.verdict is ReviewerVerdict.APPROVE and me in request.approvers:
            self._print_signing_result([name], [request])
            return 0
        if outcome in _FINAL_OUTCOMES[self.verdict]:
            print_text(self.terminal, f"{name} no longer needs your review. {message}")
            return 0
        self._check_reviewer_can_sign(request)
        return _SignableRequest(request, render_verified_text_to_sign(document))

    def _sign_batch(self, batch: Sequence[_SignableRequest]) -> int:
        """Shows the requests, signs them with one signature, and creates an Approval for each.

        To approve, the reviewer must first answer a prompt. At the end, this method waits until the
        operator has counted the Approvals.
        """
        requests = [each.request for each in batch]
        if len(batch) == 1:
            print_request(requests[0], self.terminal, self.now)
        else:
            print_request_batch(requests, self.terminal, self.now)
        # Only an approval needs the reviewer's confirmation.
        if self.verdict is ReviewerVerdict.APPROVE:
            chosen = self._ask_which_to_approve(requests)
        else:
            chosen = requests
        if self.verdict is ReviewerVerdict.REJECT:
            for sentence in describe_stop_after_rejection(requests):
                print_text(self.terminal, Caution(sentence))
        names = [request.name for request in chosen]
        if not names:
            self.terminal.print_line("Nothing was approved.")
            return 1
        asked = [each for each in batch if each.request.name in names]
        comment = self.comment
        if self.verdict is ReviewerVerdict.REJECT and not comment:
            comment = self._ask_for_reason_to_reject()
        key = self.own_keys.keys[0]
        if key.is_hardware:
            self.terminal.print_line("Touch your hardware key when it blinks.")
        verdict = self.verdict.lower()
        lines: Sequence[str] = ()
        if len(asked) == 1:
            signature = sign_request_text(asked[0].statement, f"{verdict}@{GROUP}", key)
        else:
            from countersign.signatures.statement_list import (  # noqa: PLC0415  # Imported lazily for a fast start; already loaded at this point
                format_checksum_line,
                render_checksum_list_to_sign,
            )

            lines = [
                format_checksum_line(request.name, statement.encode("ascii"))
                for request, statement in asked
            ]
            # Several requests: one signature covers the list
            signature = sign_request_text(
                render_checksum_list_to_sign(lines), f"{verdict}-list@{GROUP}", key
            )
        # Create one Approval per request
        taken = self._create_approvals(names, comment, signature, lines)
        if len(taken) < len(batch):
            self.terminal.print_line(
                f"You {self._verdict_in_past_tense} {len(taken)} of {len(batch)} requests."
            )
        # Wait until the operator has counted the new Approvals, then print the result.
        self._print_signing_result(taken, self._wait_until_approvals_are_counted(taken))
        return 1 if len(taken) < len(batch) else 0

    def _ask_for_reason_to_reject(self) -> str:
        try:
            return self.terminal.prompt("Why do you reject it? The agent reads it: ")
        except NoTerminalError as error:
            raise NoTerminalError(
                f"{error}\nIn a script, give the reason with --comment TEXT."
            ) from None

    def _check_reviewer_can_sign(self, request: RequestView) -> None:
        """Raises CountersignError early, before the reviewer types anything.

        The webhook checks all of it again.
        """
        me, eligible = get_name(self.reviewer), request.eligible_reviewers
        if self.verdict is ReviewerVerdict.CONFIRM:
            check_reviewer_can_confirm_own_request(me, request)
        elif eligible is not None and not request.is_eligible(me):
            able = request.remaining_reviewers
            instead = ""
            if self.verdict is ReviewerVerdict.REJECT:
                able = eligible
                instead = f"\nAs the requester or a sponsor, withdraw it instead: {get_program_name()} withdraw {request.name}"
            raise CountersignError(
                f"{me} cannot {self.verdict.lower()} {request.name}. Ask an eligible reviewer: {format_truncated_list(able) or 'none is registered yet'}.\n"
                f"The requester and the agent's sponsors are never eligible, and an environment may require a team.{instead}"
            )
        if not self.own_keys.keys:
            raise NoKeyError(
                f"No key on this machine is registered for Reviewer {me}. Registered keys: {format_registered_keys(self.reviewer, self.verdict)}.\n"
                "Choose a key with --key FILE, or set SSH_AUTH_SOCK to the ssh-agent that has it. A platform engineer can register another."
                + "".join(f"\n{fault}" for fault in self.own_keys.unread)
                + (
                    f"\nOr ask another reviewer to run: {format_review_command([request])}"
                    if self.verdict is ReviewerVerdict.CONFIRM
                    else ""
                )
            )

    def _ask_which_to_approve(self, requests: Sequence[RequestView]) -> Sequence[RequestView]:
        """The requests that the reviewer confirms they want to approve.

        One answer confirms a list, but its most severe requests still require their targets' names.
        """
        if len(requests) == 1:
            if must_reviewer_type_target_name(requests[0], self.now):
                return requests if self._confirm_target_name(requests[0], "To approve") else ()
            return (
                requests
                if self.terminal.prompt("Approve it? [y/N] ").lower()
                in ("y", "yes", *list_names_accepted_as_confirmation(requests[0]))
                else ()
            )
        named, rest = [], []
        for place, row in enumerate(describe_batch(requests, self.now).rows, 1):
            if not must_reviewer_type_target_name(row.request, self.now, in_batch=True):
                rest.append(row.request)
                continue
            self.terminal.print_line()
            # Print this request's line again, because the list of requests may have scrolled off
            # the screen.
            print_labelled_values(self.terminal, [add_number_to_table_row(place, row)])
            if self._confirm_target_name(row.request, "Press Enter to skip it. To approve"):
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
            if self.terminal.prompt(f"Approve {which}? [y/N] ").lower()
            in ("y", "yes", str(len(chosen)))
            else ()
        )

    def _confirm_target_name(self, request: RequestView, prompt_prefix: str) -> bool:
        typed = self.terminal.prompt(f"{prompt_prefix}, type the name of the target: ")
        if typed and typed not in list_names_accepted_as_confirmation(request):
            self.terminal.print_line(
                Caution("That is not the target's name. Check that this is the target you mean.")
            )
        return typed in list_names_accepted_as_confirmation(request)

    def _create_approvals(
        self,
        request_names: Sequence[str],
        comment: str,
        signature: str,
        signed_list_lines: Sequence[str],
    ) -> Sequence[str]:
        """Creates the Approvals, and returns the names of the requests whose Approval was accepted.

        Raises CountersignError if none was.
        """
        failed: dict[str, CountersignError] = {}

        def try_create_approval(name: str) -> None:
            try:
                self._create_approval(name, comment, signature, signed_list_lines)
            except KubectlError as error:
                failed[name] = _explain_approval_error(error)

        for start in range(0, len(request_names), _MAX_PARALLEL_SENDS):
            run_concurrently(
                *(
                    partial(try_create_approval, name)
                    for name in request_names[start : start + _MAX_PARALLEL_SENDS]
                )
            )
        if len(failed) == len(request_names):
            raise failed[request_names[0]]
        for name, error in failed.items():
            print_error(CountersignError(f"{name}: {error}"))
        return [name for name in request_names if name not in failed]

    def _create_approval(
        self, request_name: str, comment: str, signature: str, signed_list_lines: Sequence[str]
    ) -> None:
        """Creates the Approval under its default name.

        If another Approval has this name, it uses a longer one.
        """
        approval = build_approval(
            request_name,
            get_name(self.reviewer),
            self.verdict,
            comment,
            signature,
            signed_list_lines,
        )
        try:
            self.cluster.send_manifest("create", approval)
        except KubectlError as error:
            if not error.is_conflict:
                raise
            self.cluster.send_manifest("create", add_name_suffix(approval))

    def _wait_until_approvals_are_counted(
        self, request_names: Sequence[str]
    ) -> Sequence[RequestView]:
        """The change requests for which the operator has counted the signature.

        Waits for all of them, but at most `timeout_seconds`.
        """
        end = time.monotonic() + self.timeout_seconds
        # A reviewer who rejects may be among the approvers already, as when they end write access.
        is_rejection = self.verdict is ReviewerVerdict.REJECT
        while True:
            found: JsonObject = self.cluster.run_json("get", CHANGE_REQUESTS, *request_names)
            counted = [
                request
                for request in map(
                    parse_change_request_view,
                    get_list(found, "items") if len(request_names) > 1 else [found],
                )
                if request.outcome in (*_FINAL_OUTCOMES[self.verdict], *_ENDED_OUTCOMES)
                or (get_name(self.reviewer) in request.approvers and not is_rejection)
            ]
            if len(counted) == len(request_names) or time.monotonic() >= end:
                return counted
            time.sleep(_POLL_SECONDS)

    def _print_signing_result(
        self, request_names: Sequence[str], counted_requests: Sequence[RequestView]
    ) -> None:
        """Prints what the signature has changed. `request_names` are all the signed requests."""
        recorded = Success(
            f"You {self._verdict_in_past_tense} {'it' if len(request_names) == 1 else 'them'}."
        )
        waiting = [request for request in counted_requests if request.outcome == Outcome.PENDING]
        decided = {
            request.outcome: request for request in counted_requests if request not in waiting
        }
        # Print one message per outcome, because the messages of requests with the same outcome
        # differ only by seconds in their times.
        for request in decided.values():
            is_as_wanted = request.outcome in _FINAL_OUTCOMES[self.verdict]
            print_text(self.terminal, Success(request.message) if is_as_wanted else request.message)
        by_reviewers: dict[tuple[str, ...], list[RequestView]] = {}
        for request in waiting:
            by_reviewers.setdefault(request.remaining_reviewers, []).append(request)
        for reviewers, alike in by_reviewers.items():
            others = (
                format_truncated_list(reviewers, separator=" or ")
                or "another reviewer (none is registered yet)"
            )
            print_text(self.terminal, recorded, f" {format_status_message(alike[0])}")
            # A request that has its quorum stays pending until its data is retained.
            if lacking := [each for each in alike if each.cause is not Cause.RETENTION_FAILED]:
                print_text(self.terminal, f"Ask {others} to run:")
                self.terminal.print_line(f"  {format_review_command(lacking)}")
        if len(counted_requests) < len(request_names):
            rest = (
                "it"
                if len(request_names) == 1
                else f"{len(request_names) - len(counted_requests)} of {len(request_names)}"
            )
            print_text(
                self.terminal,
                recorded,
                f" The operator has not counted {rest} yet. Check again with: {get_program_name()}",
            )


def _explain_approval_error(error: KubectlError) -> CountersignError:
    """Explains why an Approval was rejected, without the API server's raw message.

    If kubectl could not reach the API server, the error already names a remedy.
    """
    if error.is_rbac_denial:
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
    return CountersignError(explain_approval_denial(error.answer)) if is_raw else error


def check_reviewer_can_confirm_own_request(reviewer_name: str, request: RequestView) -> None:
    """Raises CountersignError if the request's status shows that the reviewer cannot confirm it."""
    if request.eligible_reviewers is not None and not request.awaits_self_confirmation_by(
        reviewer_name
    ):
        able = format_truncated_list(request.remaining_reviewers)
        raise CountersignError(
            f"You cannot confirm {request.name} yourself. Ask a reviewer to approve it: {able or 'none is registered yet'}."
        )


def _split_into_batches(
    signable_requests: Sequence[_SignableRequest],
) -> Iterator[Sequence[_SignableRequest]]:
    """The groups of requests that the person reads and signs at once. Production comes first."""
    yield from ([each] for each in signable_requests if find_signs_of_production(each.request))
    rest = [each for each in signable_requests if not find_signs_of_production(each.request)]
    together = [each for each in rest if can_be_approved_in_batch(each.request)]
    for start in range(0, len(together), MAX_REQUESTS_PER_SIGNATURE):
        yield together[start : start + MAX_REQUESTS_PER_SIGNATURE]
    yield from ([each] for each in rest if not can_be_approved_in_batch(each.request))


def get_keys_for_verdict(verdict: ReviewerVerdict, reviewer: JsonObject) -> Sequence[JsonObject]:
    """The keys that the reviewer has registered for this verdict, including expired ones."""
    view = read_reviewer(reviewer)
    return view.confirming_keys if verdict is ReviewerVerdict.CONFIRM else view.keys


def format_registered_keys(reviewer: JsonObject, verdict: ReviewerVerdict) -> str:
    """Lists the keys that are registered for this verdict, with name, fingerprint and expiry.

    The fingerprint is the one that `ssh-keygen -l` shows.
    """
    from countersign.signatures.ssh_key import parse_public_key  # noqa: PLC0415  # Imported lazily for a fast start; already loaded at this point

    def format_key(key: JsonObject) -> str:
        not_after = format_stored_time(get_string(key, "notAfter"))
        end = f" until {not_after}" if not_after else ""
        return f"{get_string(key, 'name')} ({parse_public_key(get_string(key, 'publicKey')).fingerprint}){end}"

    return ", ".join(map(format_key, get_keys_for_verdict(verdict, reviewer))) or "none"
