"""Who may sign a change request, and whether a signature is theirs (docs/signed-text.md).

`quorum.py` counts them.

Today's keys, reviewers and sponsors apply.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from functools import lru_cache
from typing import Final

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Approval, ChangeRequest, Requester, Reviewer, ReviewerKey
from countersign.api.usernames import folded
from countersign.decision.identify import Agent, Human, Machine, names_a_machine
from countersign.decision.passkeys import Page, site_fault
from countersign.decision.request import UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.kube.errors import CountersignError
from countersign.signatures.ssh_key import KeyRefused, PublicKey, parse_public_key
from countersign.signatures.ssh_signature import (
    APPROVE,
    APPROVE_LIST,
    CONFIRM,
    CONFIRM_LIST,
    REJECT,
    REJECT_LIST,
    SignatureFault,
    SignatureRefused,
    parse_signature,
    verify,
)
from countersign.signatures.statement import render, timestamp
from countersign.signatures.statement_list import line_of, render_list


class Fault(StrEnum):
    """Why an approval is refused or does not count.

    The refusal has it as a cause, and the status as a word.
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
    """`signature` says what is wrong with the signature (a `SignatureFault`); "" if the signature
    is not the reason.
    """

    def __init__(self, fault: Fault, sentence: str, *, signature: str = "") -> None:
        super().__init__(sentence)
        self.fault = fault
        self.signature = signature


@dataclass(frozen=True, slots=True)
class Vote:
    """One person's signature that counts.

    `at` is the API server's creationTimestamp of the Approval.
    """

    approval: str
    reviewer: str
    key: str
    hardware: bool
    at: datetime


def check_request(request: ChangeRequest, snapshot: Snapshot) -> bytes:
    """The statement, rebuilt: the bytes to verify signatures over. Raises ApprovalRefused."""
    if request.cluster.uid != snapshot.cluster.uid:
        raise ApprovalRefused(
            Fault.OTHER_CLUSTER,
            f"The change request {request.meta.name} belongs to another cluster ({request.cluster.uid}). Do not approve it here.",
        )
    rebuilt = render(request)
    if request.statement not in (None, rebuilt):
        raise ApprovalRefused(
            Fault.TAMPERED,
            f"The statement in {request.meta.name} contradicts its other fields. Do not approve it, and tell your platform team.",
        )
    return rebuilt.encode("ascii")


def check_creator(approval: Approval, creator: UserInfo, snapshot: Snapshot) -> None:
    """The reviewer in person, or the page, which can send only what a passkey has signed
    (`quorum.check`).
    """
    match snapshot.directory.identify(creator):
        case Agent():
            raise ApprovalRefused(
                Fault.AGENT,
                "Agents cannot create Approvals, even with a valid signature. The reviewer has to create the Approval.",
            )
        case Machine() if is_page(creator, snapshot):
            return
        case Machine():
            raise ApprovalRefused(
                Fault.SERVICE_ACCOUNT,
                f"{creator.username} is not a person. The reviewer has to create the Approval, with their own credentials.",
            )
        case Human(username=username, reviewer=""):
            known = next(
                (
                    name
                    for name, each in snapshot.reviewers.items()
                    if folded(username) in each.known_as
                ),
                "",
            )
            where = (
                f"in the Reviewer {known}, which has it with other upper and lower case letters"
                if known
                else "in a Reviewer"
            )
            raise ApprovalRefused(
                Fault.STRANGER,
                f"{username} is not a username of any Reviewer. Ask your platform team to register it {where}.",
            )
        case Human(reviewer=reviewer) if reviewer != approval.reviewer:
            raise ApprovalRefused(
                Fault.NOT_THIS_REVIEWER,
                f"You are {reviewer}, but the Approval names {approval.reviewer}. Write `reviewer: {reviewer}`, and sign with your own key.",
            )
        case Human():
            return


def is_page(creator: UserInfo, snapshot: Snapshot) -> bool:
    return snapshot.page is not None and creator.username == snapshot.page.username


def check_bearer(
    name: str,
    reviewer: Reviewer | None,
    request: ChangeRequest,
    snapshot: Snapshot,
    barred_people: frozenset[str],
) -> None:
    """Two people, not two usernames (invariant 3).

    `barred_people`: folded usernames, and names of Reviewers.
    """
    if reviewer is None:
        raise ApprovalRefused(
            Fault.NO_REVIEWER,
            f"There is no Reviewer {name!r}. Find your Reviewer's name with: kubectl get reviewers",
        )
    if folded(request.requester.username) in reviewer.known_as:
        raise ApprovalRefused(
            Fault.REQUESTER,
            f"{name} requested this change, and so cannot approve it. Ask another reviewer.",
        )
    if name in barred_people or reviewer.known_as & barred_people:
        raise ApprovalRefused(
            Fault.SPONSOR,
            f"{name} is a sponsor of the requesting agent ({request.requester.username}), and so cannot approve its changes. Ask another reviewer.",
        )
    for username in reviewer.usernames:
        if isinstance(snapshot.directory.named(username), Agent):
            raise ApprovalRefused(
                Fault.AGENT,
                f"{name} has the username {username}, which belongs to an agent. Agents cannot be reviewers: use a person's username.",
            )
        if names_a_machine(username) or names_a_machine(folded(username)):
            raise ApprovalRefused(
                Fault.SERVICE_ACCOUNT,
                f"{name} has the username {username}, which does not belong to a person. Remove it from that Reviewer.",
            )


def prove(
    approval: Approval, reviewer: Reviewer, statement: bytes, now: datetime, page: Page | None
) -> tuple[ReviewerKey, PublicKey]:
    """The registered key that signed, verified over the statement as `check_request` rebuilt it.

    Raises ApprovalRefused.
    """
    try:
        signature = parse_signature(approval.signature)
    except SignatureRefused as refusal:
        raise ApprovalRefused(Fault.SIGNATURE, str(refusal), signature=refusal.reason) from refusal
    confirms = approval.verdict is ReviewerVerdict.CONFIRM
    key, public = _registered(
        signature.key, reviewer, reviewer.confirming_keys if confirms else reviewer.keys
    )
    if key.not_after is not None and now >= key.not_after:
        raise ApprovalRefused(
            Fault.EXPIRED_KEY,
            f"The key {key.name} of {reviewer.meta.name} expired at {timestamp(key.not_after)}; register a new one.",
        )
    if fault := site_fault(public, page):
        raise ApprovalRefused(
            Fault.FOREIGN_PASSKEY,
            f"The key {key.name} of {reviewer.meta.name} does not count: {fault}",
        )
    if signature.namespace in (APPROVE_LIST, REJECT_LIST, CONFIRM_LIST) and not approval.statements:
        raise ApprovalRefused(
            Fault.SIGNATURE,
            "The signature covers a list of change requests. Write the lines of that list into spec.statements.",
            signature=SignatureFault.WRONG_NAMESPACE,
        )
    try:
        verify(signature, *_signed_text(approval, statement))
    except SignatureRefused as refusal:
        raise ApprovalRefused(Fault.SIGNATURE, str(refusal), signature=refusal.reason) from refusal
    return key, public


_NAMESPACES: Final = {
    ReviewerVerdict.APPROVE: (APPROVE, APPROVE_LIST),
    ReviewerVerdict.REJECT: (REJECT, REJECT_LIST),
    ReviewerVerdict.CONFIRM: (CONFIRM, CONFIRM_LIST),
}
"""Of one change request, and of a list."""


def signature_namespace(verdict: ReviewerVerdict, *, together: bool) -> str:
    """`together`: one signature covers a list of change requests."""
    return _NAMESPACES[verdict][together]


def _signed_text(approval: Approval, statement: bytes) -> tuple[bytes, str]:
    """The text that the reviewer had to sign, and the signature namespace.

    A list always contains this request's line, even if the Approval leaves it out.
    """
    namespace = signature_namespace(approval.verdict, together=bool(approval.statements))
    if not approval.statements:
        return statement, namespace
    together = render_list([line_of(approval.change_request, statement), *approval.statements])
    return together.encode("ascii"), namespace


def _registered(
    signed_by: PublicKey, reviewer: Reviewer, keys: Iterable[ReviewerKey]
) -> tuple[ReviewerKey, PublicKey]:
    for key in keys:
        public = readable(key.public_key)
        if public is not None and public.blob == signed_by.blob:
            return key, public
    raise ApprovalRefused(
        Fault.UNKNOWN_KEY,
        f"The key {signed_by.fingerprint} made this signature, but is not registered for {reviewer.meta.name}. Sign with a registered key.",
    )


@lru_cache(maxsize=4096)
def readable(line: str) -> PublicKey | None:
    """Cached, since each signature is checked against every key of its reviewer."""
    try:
        return parse_public_key(line)
    except KeyRefused:
        return None


def sponsors_now(request: ChangeRequest, snapshot: Snapshot) -> frozenset[str]:
    """The sponsors, as of now, of every identity that the request names or that its username
    matches.
    """
    sponsors: set[str] = set()
    for name in request.requester.agents:
        if identity := snapshot.identities.get(name):
            sponsors.update(identity.sponsors)
    match snapshot.directory.named(request.requester.username):
        case Agent(sponsors=more):
            sponsors.update(more)
        case Human() | Machine():
            pass
    return frozenset(sponsors)


def borrows_unregistered_login(requester: Requester, snapshot: Snapshot) -> bool:
    """Whether an agent asks under its human's username, and no Reviewer has that.

    The account may be a signer's, as if that human asked.
    """
    name = requester.username
    return name in requester.sponsors and not any(
        name in reviewer.usernames for reviewer in snapshot.reviewers.values()
    )
