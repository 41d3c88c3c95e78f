"""Signs a reviewer's vote, creates its Approvals, and waits until the operator has counted them."""

import time
from collections.abc import Mapping, Sequence
from functools import partial
from itertools import batched
from typing import Final, NamedTuple

from countersign.api.names import GROUP
from countersign.api.outcomes import Outcome, ReviewerVerdict
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.cli.console.terminal import print_error
from countersign.cli.reviewing.request_names import fetch_change_requests
from countersign.cli.reviewing.ssh import LocalSshKey, sign_request_text
from countersign.kube.document import Json
from countersign.kube.errors import CountersignError
from countersign.presentation.approvals import (
    add_name_suffix,
    build_approval,
    explain_approval_denial,
)
from countersign.presentation.request_view import RequestView

_POLL_SECONDS: Final = 0.2
_MAX_PARALLEL_SENDS: Final = 8  # Limited, because each Approval starts a kubectl process
_SIGNS_OF_RAW_ERROR: Final = (
    "(InternalError)",
    "(ServiceUnavailable)",
    "failed calling webhook",
    "denied the request",
    "denied request",
)


class Ballot(NamedTuple):
    """What a reviewer says about one or more change requests."""

    reviewer: str
    verdict: ReviewerVerdict
    comment: str


def sign_approvals(
    ballot: Ballot, statements: Mapping[str, str], key: LocalSshKey
) -> dict[str, Json]:
    """An Approval for each change request, with one signature for all.

    `statements` and the result are keyed by the change request's name.
    """
    from countersign.signatures import statement_list  # noqa: PLC0415  # Imported lazily for a fast start; already loaded at this point

    purpose = ballot.verdict.lower()
    lines = []
    if len(statements) == 1:
        [text] = statements.values()
    else:
        purpose += "-list"
        for name, statement in statements.items():
            lines.append(statement_list.format_checksum_line(name, statement.encode("ascii")))
        text = statement_list.render_checksum_list_to_sign(lines)
    signature = sign_request_text(text, f"{purpose}@{GROUP}", key)
    return {
        name: build_approval(
            name, ballot.reviewer, ballot.verdict, ballot.comment, signature, lines
        )
        for name in statements
    }


def create_approvals(cluster: KubectlClient, approvals: Mapping[str, Json]) -> list[str]:
    """Returns the change requests whose Approval was created, and prints the others' errors.

    Raises CountersignError if none was created.
    """
    errors: dict[str, CountersignError] = {}

    def create_or_note_error(name: str) -> None:
        try:
            _create_approval(cluster, approvals[name])
        except KubectlError as error:
            errors[name] = _explain_error(error)

    for names in batched(approvals, _MAX_PARALLEL_SENDS, strict=False):
        run_concurrently(*(partial(create_or_note_error, name) for name in names))
    if len(errors) == len(approvals):
        raise errors[next(iter(approvals))]
    for name, error in errors.items():
        print_error(CountersignError(f"{name}: {error}"))
    return [name for name in approvals if name not in errors]


def _create_approval(cluster: KubectlClient, approval: Json) -> None:
    """If another Approval has its name, it gets a longer one."""
    try:
        cluster.send_manifest("create", approval)
    except KubectlError as error:
        if not error.is_conflict:
            raise
        cluster.send_manifest("create", add_name_suffix(approval))


def _explain_error(error: KubectlError) -> CountersignError:
    """Explains why an Approval was denied, without the API server's raw message.

    If kubectl could not reach the API server, the error already names a remedy.
    """
    if error.is_rbac_denial:
        return CountersignError(
            "You do not have permission to create Approvals. Ask your platform team for the ClusterRole countersign-reviewer."
        )
    if any(words in error.answer for words in _SIGNS_OF_RAW_ERROR):
        return CountersignError(explain_approval_denial(error.answer))
    return error


def wait_until_counted(
    cluster: KubectlClient, ballot: Ballot, names: Sequence[str], timeout_seconds: float
) -> list[RequestView]:
    """The change requests whose status shows the vote. After the timeout, some may be missing."""
    deadline = time.monotonic() + timeout_seconds
    while True:
        requests = fetch_change_requests(cluster, names)
        counted = [request for request in requests if _is_counted(ballot, request)]
        if len(counted) == len(names) or time.monotonic() >= deadline:
            return counted
        time.sleep(_POLL_SECONDS)


def _is_counted(ballot: Ballot, request: RequestView) -> bool:
    if not request.is_open:
        return True
    if ballot.verdict is ReviewerVerdict.REJECT:  # Its reviewer may have approved it before.
        return False
    return request.outcome == Outcome.APPROVED or ballot.reviewer in request.approvers
