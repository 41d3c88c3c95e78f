"""Checks who created an Approval, and whether its signature is its reviewer's.

The keys that are registered now apply (docs/reference/signature-format.md). `approvers.py` checks
who may approve, and `quorum.py` counts the votes.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from functools import lru_cache
from hashlib import sha256
from typing import Final

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Approval, ChangeRequest, Reviewer, ReviewerKey
from countersign.api.usernames import casefold_username
from countersign.decision.identify import Agent, Human, Machine
from countersign.decision.passkeys import WebUiConfig, explain_foreign_passkey
from countersign.decision.request import UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.kube.errors import CountersignError
from countersign.kube.times import format_time
from countersign.signatures.ssh_key import InvalidKeyError, PublicKey, parse_public_key
from countersign.signatures.ssh_signature import (
    APPROVE,
    APPROVE_LIST,
    CONFIRM,
    CONFIRM_LIST,
    REJECT,
    REJECT_LIST,
    InvalidSshSignatureError,
    SignatureFault,
    parse_signature,
    verify_signature,
)
from countersign.signatures.statement import render_text_to_sign
from countersign.signatures.statement_list import format_checksum_line, render_checksum_list_to_sign


class ApprovalFault(StrEnum):
    """Why an approval is denied or does not count.

    If the webhook denies a new Approval, the value appears in the denial's causes and in the logs.
    """

    NO_REQUEST = "NoSuchChangeRequest"
    TAMPERED = "StatementDiffers"
    OTHER_CLUSTER = "OtherCluster"
    ENDED = "RequestEnded"
    AGENT = "ByAnAgent"
    SERVICE_ACCOUNT = "ByAServiceAccount"
    STRANGER = "NotRegistered"
    NOT_THIS_REVIEWER = "NotThisReviewer"
    REQUESTER = "IsTheRequester"
    SPONSOR = "IsASponsor"
    NO_REVIEWER = "NoSuchReviewer"
    WRONG_TEAM = "WrongTeam"
    SOFTWARE_KEY = "HardwareKeyNeeded"
    UNKNOWN_KEY = "KeyNotRegistered"
    FOREIGN_PASSKEY = "PasskeyOfAnotherSite"
    EXPIRED_KEY = "KeyExpired"
    SIGNATURE = "SignatureRefused"
    LATE = "TooLate"
    AGAIN = "SignedAlready"
    CROWDED = "TooManyApprovals"
    NOT_OWN = "NotYourOwnRequest"


class ApprovalRefused(CountersignError):
    """An approval is denied or does not count.

    `signature` is a `SignatureFault` if the signature is the reason, otherwise "".
    """

    def __init__(self, fault: ApprovalFault, sentence: str, *, signature: str = "") -> None:
        super().__init__(sentence)
        self.fault = fault
        self.signature = signature


@dataclass(frozen=True, slots=True)
class Vote:
    """One person's valid approval, rejection or confirmation.

    `approval`, `reviewer` and `key` are names. `at` is the Approval's creationTimestamp, or the
    current time if it is not stored yet.
    """

    approval: str
    reviewer: str
    key: str
    hardware: bool
    at: datetime
    comment: str = ""
    """The signature does not cover it."""


def rebuild_statement(request: ChangeRequest, snapshot: Snapshot) -> bytes:
    """The bytes that signatures are verified against, rendered from the change request's fields.

    The stored statement is never trusted. Raises ApprovalRefused if it differs, or if the change
    request belongs to another cluster.
    """
    if request.cluster.uid != snapshot.cluster.uid:
        raise ApprovalRefused(
            ApprovalFault.OTHER_CLUSTER,
            f"The change request {request.meta.name} belongs to another cluster ({request.cluster.uid}). Do not approve it here. Check your context, and tell your platform team if it is the right one.",
        )
    rebuilt = render_text_to_sign(request)
    # None means that the cache has compared the stored statement, and dropped it as equal.
    if request.statement not in (None, rebuilt):
        raise ApprovalRefused(
            ApprovalFault.TAMPERED,
            f"The statement in {request.meta.name} contradicts its other fields. Do not approve it, and tell your platform team.",
        )
    return rebuilt.encode("ascii")


def check_approval_creator(approval: Approval, creator: UserInfo, snapshot: Snapshot) -> None:
    """Raises ApprovalRefused unless the creator is the Approval's reviewer, or the web UI.

    The web UI may send only what a passkey has signed, which `new_approval.py` checks. Neither
    check runs for a rejection that is stored without the webhook (policies/revocations.py).
    """
    match snapshot.directory.identify_user(creator):
        case Agent():
            raise ApprovalRefused(
                ApprovalFault.AGENT,
                "Agents cannot create Approvals, even with a valid signature. The reviewer has to create the Approval.",
            )
        case Machine() if is_web_ui_account(creator, snapshot):
            return
        case Machine():
            raise ApprovalRefused(
                ApprovalFault.SERVICE_ACCOUNT,
                f"{creator.username} is not a person. The reviewer has to create the Approval, with their own credentials.",
            )
        case Human(username=username, reviewer=""):
            where = "in a Reviewer"
            if similar := _find_reviewer_ignoring_case(username, snapshot):
                where = f"in the Reviewer {similar}, which has it with other upper and lower case letters"
            raise ApprovalRefused(
                ApprovalFault.STRANGER,
                f"{username} is not a username of any Reviewer. Ask your platform team to register it {where}.",
            )
        case Human(reviewer=reviewer) if reviewer != approval.reviewer:
            raise ApprovalRefused(
                ApprovalFault.NOT_THIS_REVIEWER,
                f"You are {reviewer}, but the Approval names {approval.reviewer}. Write `reviewer: {reviewer}`, and sign with your own key.",
            )
        case Human():
            return


def _find_reviewer_ignoring_case(username: str, snapshot: Snapshot) -> str:
    for name, reviewer in snapshot.reviewers.items():
        if casefold_username(username) in reviewer.known_as:
            return name
    return ""


def compute_rejection_digest(rejection: Approval) -> str:
    """Identifies a rejection. The webhook notes this on the change request after verifying it."""
    return sha256(f"{rejection.reviewer}\n{rejection.signature}".encode()).hexdigest()


def is_web_ui_account(creator: UserInfo, snapshot: Snapshot) -> bool:
    return snapshot.web_ui is not None and creator.username == snapshot.web_ui.username


def verify_approval_signature(
    approval: Approval,
    reviewer: Reviewer,
    statement: bytes,
    now: datetime,
    web_ui: WebUiConfig | None,
) -> tuple[ReviewerKey, PublicKey]:
    """Verify that the reviewer signed the statement, and return the registered key that they used.

    `statement` must come from `rebuild_statement`. Raises ApprovalRefused.
    """
    # 1. The signature must be well-formed.
    try:
        signature = parse_signature(approval.signature)
    except InvalidSshSignatureError as error:
        raise ApprovalRefused(
            ApprovalFault.SIGNATURE, str(error), signature=error.reason
        ) from error

    # 2. Its key must be registered for this purpose, unexpired, and valid in this cluster.
    confirms = approval.verdict is ReviewerVerdict.CONFIRM
    registered = reviewer.confirming_keys if confirms else reviewer.keys
    key, public = _find_registered_key(signature.key, reviewer, registered)
    if key.not_after is not None and now >= key.not_after:
        raise ApprovalRefused(
            ApprovalFault.EXPIRED_KEY,
            f"The key {key.name} of {reviewer.meta.name} expired at {format_time(key.not_after)}; register a new one. An administrator adds it with `kubectl countersign add reviewer NAME --keys FILE`.",
        )
    if fault := explain_foreign_passkey(public, web_ui):
        raise ApprovalRefused(
            ApprovalFault.FOREIGN_PASSKEY,
            f"The key {key.name} of {reviewer.meta.name} does not count: {fault}",
        )

    # 3. The signature must be valid for this statement and this verdict.
    if signature.namespace in (APPROVE_LIST, REJECT_LIST, CONFIRM_LIST) and not approval.statements:
        raise ApprovalRefused(
            ApprovalFault.SIGNATURE,
            "The signature covers a list of change requests. Write the lines of that list into spec.statements.",
            signature=SignatureFault.WRONG_NAMESPACE,
        )
    text = build_signed_text(approval, statement)
    namespace = get_ssh_signature_namespace(
        approval.verdict, covers_several_requests=bool(approval.statements)
    )
    try:
        verify_signature(signature, text, namespace)
    except InvalidSshSignatureError as error:
        raise ApprovalRefused(
            ApprovalFault.SIGNATURE, str(error), signature=error.reason
        ) from error
    return key, public


_SIGNATURE_NAMESPACES: Final = {
    ReviewerVerdict.APPROVE: (APPROVE, APPROVE_LIST),
    ReviewerVerdict.REJECT: (REJECT, REJECT_LIST),
    ReviewerVerdict.CONFIRM: (CONFIRM, CONFIRM_LIST),
}
"""For each verdict, the SSH signature namespaces for a single change request and for a list."""


def get_ssh_signature_namespace(verdict: ReviewerVerdict, *, covers_several_requests: bool) -> str:
    """Returns the SSH signature namespace in which this verdict is signed.

    `covers_several_requests` means that one signature covers a list of change requests.
    """
    for_one, for_list = _SIGNATURE_NAMESPACES[verdict]
    return for_list if covers_several_requests else for_one


def build_signed_text(approval: Approval, statement: bytes) -> bytes:
    """The text that the reviewer had to sign: the statement, or a list of statements' checksums.

    This request's line is added to the Approval's lines, which are then sorted and deduplicated. So
    a signature over a list without that line does not verify.
    """
    if not approval.statements:
        return statement
    own_line = format_checksum_line(approval.change_request, statement)
    return render_checksum_list_to_sign([own_line, *approval.statements]).encode("ascii")


def _find_registered_key(
    signing_key: PublicKey, reviewer: Reviewer, registered_keys: Iterable[ReviewerKey]
) -> tuple[ReviewerKey, PublicKey]:
    for key in registered_keys:
        public = try_parse_public_key(key.public_key)
        if public is not None and public.blob == signing_key.blob:
            return key, public
    raise ApprovalRefused(
        ApprovalFault.UNKNOWN_KEY,
        f"The key {signing_key.fingerprint} made this signature, but is not registered for {reviewer.meta.name}. Sign with a registered key.",
    )


@lru_cache(maxsize=4096)
def try_parse_public_key(line: str) -> PublicKey | None:
    """Returns None for an invalid key.

    Cached, because each check of a signature searches its reviewer's keys again.
    """
    try:
        return parse_public_key(line)
    except InvalidKeyError:
        return None


def get_creation_order(approval: Approval) -> tuple[float, str]:
    """A sort key. An Approval that is not stored yet comes last."""
    if approval.meta.created is None:
        return float("inf"), approval.meta.name
    return approval.meta.created.timestamp(), approval.meta.name
