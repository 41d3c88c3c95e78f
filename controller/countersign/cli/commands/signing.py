"""Lets a reviewer read change requests in a terminal, and sign a verdict on them.

1. Leave out the requests that need no signature from this reviewer, or that they cannot sign.
2. Divide the others into reviews, which the reviewer reads at once.
3. For each review: show it, ask (reviewing/questions.py), and submit (reviewing/submission.py).
4. Say what the operator has counted.
"""

from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from itertools import batched
from typing import Final

from countersign.api.names import MAX_REQUESTS_PER_SIGNATURE
from countersign.api.outcomes import Outcome, ReviewerVerdict
from countersign.api.status_types import Cause
from countersign.api.views import read_reviewer
from countersign.cli.cluster.kubectl import KubectlClient
from countersign.cli.commands.show import print_request, print_request_batch
from countersign.cli.console.layout import print_text
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import NoTerminalError, Terminal
from countersign.cli.reviewing.questions import ask_which_to_approve
from countersign.cli.reviewing.request_names import (
    NoKeyError,
    collect_documents,
    fetch_open_requests,
    format_review_command,
    process_each_request,
)
from countersign.cli.reviewing.ssh import LocalSshKeys
from countersign.cli.reviewing.submission import (
    Ballot,
    create_approvals,
    sign_approvals,
    wait_until_counted,
)
from countersign.kube.document import JsonObject, get_name, get_string
from countersign.kube.errors import CountersignError
from countersign.kube.times import format_stored_time
from countersign.kube.words import format_truncated_list
from countersign.presentation.approvals import render_verified_text_to_sign
from countersign.presentation.batches import can_be_approved_in_batch
from countersign.presentation.change_requests import group_into_jobs
from countersign.presentation.details import format_status_message
from countersign.presentation.production import find_signs_of_production
from countersign.presentation.rejections import describe_rejection
from countersign.presentation.request_view import RequestView, parse_change_request_view
from countersign.presentation.severity import sort_by_severity
from countersign.presentation.text import Caution, Success

_WANTED_OUTCOMES: Final = {
    ReviewerVerdict.APPROVE: (Outcome.APPROVED, Outcome.EXECUTED),
    ReviewerVerdict.REJECT: (Outcome.REJECTED,),
    ReviewerVerdict.CONFIRM: (Outcome.APPROVED, Outcome.EXECUTED),
}
"""For each verdict, the outcomes in which that verdict is no longer needed."""
_PARTICIPLES: Final = {
    ReviewerVerdict.APPROVE: "approved",
    ReviewerVerdict.REJECT: "rejected",
    ReviewerVerdict.CONFIRM: "confirmed",
}


class ReviewSession:
    """One reviewer at their terminal, giving one verdict on one or more change requests."""

    def __init__(
        self,
        verdict: ReviewerVerdict,
        cluster: KubectlClient,
        terminal: Terminal,
        now: datetime,
        reviewer: JsonObject,
        own_keys: LocalSshKeys,
        comment: str,
        timeout_seconds: float,
    ) -> None:
        self._verdict = verdict
        self._cluster = cluster
        self._terminal = terminal
        self._now = now
        self._reviewer = reviewer
        self._me = get_name(reviewer)
        self._own_keys = own_keys
        self._comment = comment
        self._timeout_seconds = timeout_seconds
        self._documents: dict[str, JsonObject] = {}
        self._statements: dict[str, str] = {}
        """The text to sign for each request that this reviewer can sign."""

    def review_and_sign(self, found: Iterable[JsonObject | CountersignError]) -> int:
        """Returns the exit status, which is 0 if all requests now have the verdict."""
        documents, lookup_status = collect_documents(found)
        self._documents = {get_name(document): document for document in documents}
        jobs = group_into_jobs(map(parse_change_request_view, documents))
        check_status = process_each_request(jobs, self._check_job)

        signable = [job for job in jobs if any(each.name in self._statements for each in job)]
        requests = sort_by_severity((each for job in signable for each in job), self._now)
        review_status = process_each_request(_divide_into_reviews(requests), self._review)
        return max(lookup_status, check_status, review_status)

    def _check_job(self, job: Sequence[RequestView]) -> int:
        """Step 1. Notes the statements to sign, and returns an exit status."""
        unsigned = [request for request in job if self._needs_signature(request)]
        if not unsigned:
            return self._explain_why_nothing_is_signed(job)
        if self._verdict is ReviewerVerdict.REJECT:  # One rejection ends the whole job.
            unsigned = [max(unsigned, key=lambda request: request.is_eligible(self._me))]
        return process_each_request(unsigned, self._note_statement)

    def _needs_signature(self, request: RequestView) -> bool:
        if not request.is_open or request.outcome in _WANTED_OUTCOMES[self._verdict]:
            return False
        return not self._has_approved(request)

    def _has_approved(self, request: RequestView) -> bool:
        return self._verdict is ReviewerVerdict.APPROVE and self._me in request.approvers

    def _explain_why_nothing_is_signed(self, job: Sequence[RequestView]) -> int:
        request = max(job, key=lambda each: each.is_pending)
        if not (request.is_open or request.outcome in _WANTED_OUTCOMES[self._verdict]):
            print_text(
                self._terminal,
                f"{request.name} can no longer be {_PARTICIPLES[self._verdict]}: its state is {request.state}. {request.message}",
            )
            return 1
        if self._has_approved(request):
            self._print_result([request.name], [request])
        else:
            print_text(
                self._terminal, f"{request.name} no longer needs your review. {request.message}"
            )
        return 0

    def _note_statement(self, request: RequestView) -> int:
        """Raises CountersignError before the reviewer types anything. The webhook checks again."""
        if self._verdict is ReviewerVerdict.CONFIRM:
            check_reviewer_can_confirm_own_request(self._me, request)
        else:
            self._check_is_eligible(request)
        self._check_has_key(request)
        self._statements[request.name] = render_verified_text_to_sign(self._documents[request.name])
        return 0

    def _check_is_eligible(self, request: RequestView) -> None:
        if request.eligible_reviewers is None or request.is_eligible(self._me):
            return
        able = request.remaining_reviewers
        instead = ""
        if self._verdict is ReviewerVerdict.REJECT:
            able = request.eligible_reviewers
            instead = f"\nAs the requester or a sponsor, withdraw it instead: {get_program_name()} withdraw {request.name}"
        raise CountersignError(
            f"{self._me} cannot {self._verdict.lower()} {request.name}. Ask an eligible reviewer: {format_truncated_list(able) or 'none is registered yet'}.\n"
            f"The requester and the agent's sponsors are never eligible, and an environment may require a team.{instead}"
        )

    def _check_has_key(self, request: RequestView) -> None:
        if self._own_keys.keys:
            return
        registered = format_registered_keys(self._reviewer, self._verdict)
        lines = [
            f"No key on this machine is registered for Reviewer {self._me}. Registered keys: {registered}.",
            "Choose a key with --key FILE, or set SSH_AUTH_SOCK to the ssh-agent that has it. A platform engineer can register another.",
            *self._own_keys.unread,
        ]
        if self._verdict is ReviewerVerdict.CONFIRM:
            lines.append(f"Or ask another reviewer to run: {format_review_command([request])}")
        raise NoKeyError("\n".join(lines))

    def _review(self, requests: Sequence[RequestView]) -> int:
        """Steps 3 and 4. A release is shown whole, even if only some of it needs a signature."""
        if len(requests) > 1 or requests[0].uninstallation:
            print_request_batch(requests, self._terminal, self._now)
        else:
            print_request(requests[0], self._terminal, self._now)

        chosen = requests
        comment = self._comment
        if self._verdict is ReviewerVerdict.APPROVE:
            chosen = ask_which_to_approve(requests, self._terminal, self._now)
        elif self._verdict is ReviewerVerdict.REJECT:
            self._print_consequences_of_rejection(requests)
            comment = comment or self._ask_for_reason_to_reject()
        if not chosen:
            self._terminal.print_line("Nothing was approved.")
            return 1

        ballot = Ballot(self._me, self._verdict, comment)
        voted = self._submit(
            ballot, [each.name for each in chosen if each.name in self._statements]
        )
        expected = sum(request.name in self._statements for request in requests)
        if len(voted) < expected:
            self._terminal.print_line(
                f"You {_PARTICIPLES[self._verdict]} {len(voted)} of {expected} requests."
            )
        self._print_result(
            voted, wait_until_counted(self._cluster, ballot, voted, self._timeout_seconds)
        )
        return 1 if len(voted) < expected else 0

    def _print_consequences_of_rejection(self, requests: Sequence[RequestView]) -> None:
        open_requests = list(map(parse_change_request_view, fetch_open_requests(self._cluster)))
        for sentence in describe_rejection(requests, open_requests):
            print_text(self._terminal, Caution(sentence))

    def _ask_for_reason_to_reject(self) -> str:
        try:
            return self._terminal.prompt("Why do you reject it? The agent reads it: ")
        except NoTerminalError as error:
            raise NoTerminalError(
                f"{error}\nIn a script, give the reason with --comment TEXT."
            ) from None

    def _submit(self, ballot: Ballot, names: Sequence[str]) -> list[str]:
        """Returns the requests that have got an Approval. Only a huge release needs two signatures."""
        key = self._own_keys.keys[0]
        voted = []
        for some in batched(names, MAX_REQUESTS_PER_SIGNATURE, strict=False):
            if key.is_hardware:
                self._terminal.print_line("Touch your hardware key when it blinks.")
            approvals = sign_approvals(ballot, {name: self._statements[name] for name in some}, key)
            voted += create_approvals(self._cluster, approvals)
        return voted

    def _print_result(self, voted: Sequence[str], counted: Sequence[RequestView]) -> None:
        """Step 4. `counted` are those of the requests in `voted` whose status shows the vote."""
        pronoun = "it" if len(voted) == 1 else "them"
        recorded = Success(f"You {_PARTICIPLES[self._verdict]} {pronoun}.")

        # The messages of requests with the same outcome differ only by seconds, so one is enough.
        decided = {request.outcome: request for request in counted if not request.is_pending}
        for request in decided.values():
            is_wanted = request.outcome in _WANTED_OUTCOMES[self._verdict]
            print_text(self._terminal, Success(request.message) if is_wanted else request.message)

        waiting: dict[tuple[str, ...], list[RequestView]] = {}
        for request in counted:
            if request.is_pending:
                waiting.setdefault(request.remaining_reviewers, []).append(request)
        for reviewers, requests in waiting.items():
            print_text(self._terminal, recorded, f" {format_status_message(requests[0])}")
            self._print_whom_to_ask(reviewers, requests)

        if uncounted := len(voted) - len(counted):
            rest = "it" if len(voted) == 1 else f"{uncounted} of {len(voted)}"
            advice = (
                f" The operator has not counted {rest} yet. Check again with: {get_program_name()}"
            )
            print_text(self._terminal, recorded, advice)

    def _print_whom_to_ask(self, reviewers: Sequence[str], requests: Sequence[RequestView]) -> None:
        # A request that has its quorum stays pending until its data is retained.
        lacking = [request for request in requests if request.cause is not Cause.RETENTION_FAILED]
        if not lacking:
            return
        others = format_truncated_list(reviewers, separator=" or ")
        print_text(
            self._terminal, f"Ask {others or 'another reviewer (none is registered yet)'} to run:"
        )
        self._terminal.print_line(f"  {format_review_command(lacking)}")


def _divide_into_reviews(requests: Sequence[RequestView]) -> Iterator[Sequence[RequestView]]:
    """Step 2. Production comes first, and each Helm release is a review of its own."""
    together = []
    alone = []
    for job in group_into_jobs(requests):
        if can_be_approved_in_batch(job[0]):
            together += job
        elif find_signs_of_production(job[0]):
            yield job
        else:
            alone.append(job)
    yield from batched(together, MAX_REQUESTS_PER_SIGNATURE, strict=False)
    yield from alone


def check_reviewer_can_confirm_own_request(reviewer_name: str, request: RequestView) -> None:
    """Raises CountersignError if the request's status shows that the reviewer cannot confirm it."""
    if request.eligible_reviewers is not None and not request.awaits_self_confirmation_by(
        reviewer_name
    ):
        able = format_truncated_list(request.remaining_reviewers)
        raise CountersignError(
            f"You cannot confirm {request.name} yourself. Ask a reviewer to approve it: {able or 'none is registered yet'}."
        )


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
