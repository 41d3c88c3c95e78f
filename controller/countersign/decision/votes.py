"""Checks who may approve a change request, and whether a signature is theirs (docs/signed-text.md).

`quorum.py` counts the valid approvals.

The current keys, reviewers and sponsors apply.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from functools import lru_cache
from hashlib import sha256
from typing import Final

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Approval, ChangeRequest, Requester, Reviewer, ReviewerKey
from countersign.api.usernames import casefold_username
from countersign.decision.identify import Agent, Human, Machine, is_machine_username
from countersign.decision.passkeys import WebUiConfig, check_passkey_host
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

    The value appears as a cause in the denial, and in the status.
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
    """An approval is denied or does not count. `signature` is a `SignatureFault` if the signature
    is the reason, otherwise "".
    """

    def __init__(self, fault: ApprovalFault, sentence: str, *, signature: str = "") -> None:
        super().__init__(sentence)
        self.fault = fault
        self.signature = signature


@dataclass(frozen=True, slots=True)
class Vote:
    """One person's valid approval.

    `at` is the API server's creationTimestamp of the Approval.
    """

    approval: str
    reviewer: str
    key: str
    hardware: bool
    at: datetime
    comment: str = ""
    """The signature does not cover it."""


def rebuild_request_text_to_verify(request: ChangeRequest, cluster_state: Snapshot) -> bytes:
    """Rebuilds the statement from the change request's fields, and returns the bytes that
    signatures are verified against. Raises ApprovalRefused.
    """
    if request.cluster.uid != cluster_state.cluster.uid:
        raise ApprovalRefused(
            ApprovalFault.OTHER_CLUSTER,
            f"The change request {request.meta.name} belongs to another cluster ({request.cluster.uid}). Do not approve it here. Check your context, and tell your platform team if it is the right one.",
        )
    rebuilt = render_text_to_sign(request)
    if request.statement not in (None, rebuilt):
        raise ApprovalRefused(
            ApprovalFault.TAMPERED,
            f"The statement in {request.meta.name} contradicts its other fields. Do not approve it, and tell your platform team.",
        )
    return rebuilt.encode("ascii")


def check_approval_creator(approval: Approval, creator: UserInfo, cluster_state: Snapshot) -> None:
    """An Approval must be created by its reviewer, or by the web UI, which may send only what a
    passkey has signed (`quorum.validate_new_approval`).
    """
    match cluster_state.directory.identify_user(creator):
        case Agent():
            raise ApprovalRefused(
                ApprovalFault.AGENT,
                "Agents cannot create Approvals, even with a valid signature. The reviewer has to create the Approval.",
            )
        case Machine() if is_web_ui_account(creator, cluster_state):
            return
        case Machine():
            raise ApprovalRefused(
                ApprovalFault.SERVICE_ACCOUNT,
                f"{creator.username} is not a person. The reviewer has to create the Approval, with their own credentials.",
            )
        case Human(username=username, reviewer=""):
            known = next(
                (
                    name
                    for name, each in cluster_state.reviewers.items()
                    if casefold_username(username) in each.known_as
                ),
                "",
            )
            where = (
                f"in the Reviewer {known}, which has it with other upper and lower case letters"
                if known
                else "in a Reviewer"
            )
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


def compute_rejection_digest(rejection: Approval) -> str:
    """Identifies a rejection before the API server has stored it, when it has no UID yet."""
    return sha256(f"{rejection.reviewer}\n{rejection.signature}".encode()).hexdigest()


def is_web_ui_account(creator: UserInfo, cluster_state: Snapshot) -> bool:
    return cluster_state.page is not None and creator.username == cluster_state.page.username


def check_reviewer_may_approve(
    reviewer_name: str,
    reviewer: Reviewer | None,
    request: ChangeRequest,
    cluster_state: Snapshot,
    ineligible_approvers: frozenset[str],
) -> None:
    """The approver must be a second person, not just a second username (invariant 3).

    `ineligible_approvers` holds normalized usernames and names of Reviewers.
    """
    if reviewer is None:
        raise ApprovalRefused(
            ApprovalFault.NO_REVIEWER,
            f"There is no Reviewer {reviewer_name!r}. Find your Reviewer's name with: kubectl get reviewers",
        )
    if casefold_username(request.requester.username) in reviewer.known_as:
        raise ApprovalRefused(
            ApprovalFault.REQUESTER,
            f"{reviewer_name} requested this change, and so cannot approve it. Ask another reviewer.",
        )
    if reviewer_name in ineligible_approvers or reviewer.known_as & ineligible_approvers:
        raise ApprovalRefused(
            ApprovalFault.SPONSOR,
            f"{reviewer_name} is a sponsor of the requesting agent ({request.requester.username}), and so cannot approve its changes. Ask another reviewer. A sponsor is a person who runs the agent.",
        )
    for username in reviewer.usernames:
        if isinstance(cluster_state.directory.identify_username(username), Agent):
            raise ApprovalRefused(
                ApprovalFault.AGENT,
                f"{reviewer_name} has the username {username}, which belongs to an agent. Agents cannot be reviewers: use a person's username.",
            )
        if is_machine_username(username) or is_machine_username(casefold_username(username)):
            raise ApprovalRefused(
                ApprovalFault.SERVICE_ACCOUNT,
                f"{reviewer_name} has the username {username}, which does not belong to a person. Remove it from that Reviewer.",
            )


def verify_approval_signature(
    approval: Approval,
    reviewer: Reviewer,
    request_text: bytes,
    now: datetime,
    web_ui_config: WebUiConfig | None,
) -> tuple[ReviewerKey, PublicKey]:
    """Verifies the signature against the statement from `rebuild_request_text_to_verify`, and returns the
    registered key that made it.

    Raises ApprovalRefused.
    """
    try:
        signature = parse_signature(approval.signature)
    except InvalidSshSignatureError as refusal:
        raise ApprovalRefused(
            ApprovalFault.SIGNATURE, str(refusal), signature=refusal.reason
        ) from refusal
    confirms = approval.verdict is ReviewerVerdict.CONFIRM
    key, public = _find_registered_key(
        signature.key, reviewer, reviewer.confirming_keys if confirms else reviewer.keys
    )
    if key.not_after is not None and now >= key.not_after:
        raise ApprovalRefused(
            ApprovalFault.EXPIRED_KEY,
            f"The key {key.name} of {reviewer.meta.name} expired at {format_time(key.not_after)}; register a new one. An administrator adds it with `kubectl countersign add reviewer NAME --keys FILE`.",
        )
    if fault := check_passkey_host(public, web_ui_config):
        raise ApprovalRefused(
            ApprovalFault.FOREIGN_PASSKEY,
            f"The key {key.name} of {reviewer.meta.name} does not count: {fault}",
        )
    if signature.namespace in (APPROVE_LIST, REJECT_LIST, CONFIRM_LIST) and not approval.statements:
        raise ApprovalRefused(
            ApprovalFault.SIGNATURE,
            "The signature covers a list of change requests. Write the lines of that list into spec.statements.",
            signature=SignatureFault.WRONG_NAMESPACE,
        )
    try:
        verify_signature(signature, *_build_signed_text(approval, request_text))
    except InvalidSshSignatureError as refusal:
        raise ApprovalRefused(
            ApprovalFault.SIGNATURE, str(refusal), signature=refusal.reason
        ) from refusal
    return key, public


_SIGNATURE_NAMESPACES: Final = {
    ReviewerVerdict.APPROVE: (APPROVE, APPROVE_LIST),
    ReviewerVerdict.REJECT: (REJECT, REJECT_LIST),
    ReviewerVerdict.CONFIRM: (CONFIRM, CONFIRM_LIST),
}
"""For each verdict, the SSH signature namespaces for a single change request and for a list."""


def get_ssh_signature_namespace(verdict: ReviewerVerdict, *, covers_several_requests: bool) -> str:
    """`covers_several_requests` means that one signature covers a list of change requests."""
    return _SIGNATURE_NAMESPACES[verdict][covers_several_requests]


def _build_signed_text(approval: Approval, request_text: bytes) -> tuple[bytes, str]:
    """The text that the reviewer had to sign, and the signature namespace.

    A list always contains this request's line, even if the Approval leaves it out.
    """
    namespace = get_ssh_signature_namespace(
        approval.verdict, covers_several_requests=bool(approval.statements)
    )
    if not approval.statements:
        return request_text, namespace
    together = render_checksum_list_to_sign(
        [format_checksum_line(approval.change_request, request_text), *approval.statements]
    )
    return together.encode("ascii"), namespace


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
    """Returns None for an invalid key. Cached, because each signature is checked against every key
    of its reviewer.
    """
    try:
        return parse_public_key(line)
    except InvalidKeyError:
        return None


def find_current_sponsors(request: ChangeRequest, cluster_state: Snapshot) -> frozenset[str]:
    """The current sponsors of every AgentIdentity that the request names or that its username
    matches.
    """
    sponsors: set[str] = set()
    for name in request.requester.agents:
        if identity := cluster_state.identities.get(name):
            sponsors.update(identity.sponsors)
    match cluster_state.directory.identify_username(request.requester.username):
        case Agent(sponsors=more):
            sponsors.update(more)
        case Human() | Machine():
            pass
    return frozenset(sponsors)


def uses_unregistered_human_username(requester: Requester, cluster_state: Snapshot) -> bool:
    """Whether an agent makes requests under its sponsor's username, and no Reviewer has that
    username.

    The account might then belong to an approver, just as if that human had made the request.
    """
    name = requester.username
    return name in requester.sponsors and not any(
        name in reviewer.usernames for reviewer in cluster_state.reviewers.values()
    )
