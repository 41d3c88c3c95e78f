"""Finds in a log what agents were allowed to delete, and who removed protection.

One object can have several records: an agent may repeat its request, the API server may ask twice,
and another webhook may deny what we have allowed. The log does not say which request deleted the
object. So only records that tell the same story are merged, and no record hides a different one.
"""

from collections.abc import Hashable
from datetime import datetime
from sys import intern
from typing import Final, NamedTuple

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.protected_kinds import ENVIRONMENTS, IDENTITIES, NAMESPACES
from countersign.api.types import Target
from countersign.decision.response import Reason
from countersign.decision_log.collector_formats import parse_timestamp
from countersign.decision_log.filters import RecordFilter
from countersign.decision_log.periods import EARLIEST_TIME
from countersign.decision_log.proofs.audit import LoggedVote, SignedStatement, VoteAudit
from countersign.decision_log.targets import identify_object, parse_logged_target
from countersign.kube.document import JsonObject, get_list, get_string

UNAPPROVED_REASONS: Final[dict[str, str]] = {
    Reason.OWN_WORK: "own work",
    Reason.AUDIT: "Audit mode",
    Reason.NOT_HELD: "no environment protects it",
}
"""The reasons for which an agent may delete a protected object without approval, in plain words."""

# `HasAccess` is not among these: it is about write access, and another check may deny the deletion.
_DELETION_REASONS: Final = frozenset({Reason.APPROVED, Reason.COVERED, *UNAPPROVED_REASONS})
_PROTECTION_CHANGES: Final = (
    ("DELETE", IDENTITIES),
    ("UPDATE", IDENTITIES),
    ("DELETE", ENVIRONMENTS),
    ("UPDATE", ENVIRONMENTS),
)


class AllowedRequest(NamedTuple):
    """What an auditor needs of a record. A long log has too many to keep them whole."""

    time: str
    user: str
    agents: tuple[str, ...]
    sponsors: tuple[str, ...]
    operation: str
    target: Target
    reason: str
    change_request: str
    reviewers: tuple[str, ...]

    @property
    def moment(self) -> datetime:
        """A record whose time cannot be read counts as the oldest."""
        return parse_timestamp(self.time) or EARLIEST_TIME


class DeletionCollector:
    """Takes all records of a log, in any order. `record_filter` selects among the deletions."""

    def __init__(self, record_filter: RecordFilter) -> None:
        self._filter = record_filter
        self._deletions: dict[Hashable, AllowedRequest] = {}
        self._repeated_deletions: set[Hashable] = set()
        self._protection_changes: list[AllowedRequest] = []

    def add_record(self, record: JsonObject) -> None:
        if record.get("decision") != "Allow" or record.get("dryRun"):
            return
        request = _parse_request(record)
        if (request.operation, request.target.kind) in _PROTECTION_CHANGES:
            self._protection_changes.append(request)
        is_deletion = request.operation == "DELETE" and request.reason in _DELETION_REASONS
        if not (is_deletion and record.get("kind") == "Agent" and self._filter.matches(record)):
            return
        requester = (request.user, request.agents)
        key = (identify_object(request.target), requester, request.reason, request.change_request)
        known = self._deletions.get(key)
        if record.get("terminating") is True:
            self._repeated_deletions.add(key)
        elif known is None or request.moment > known.moment:
            self._deletions[key] = request

    def list_deletions(self) -> list[AllowedRequest]:
        """The latest record of each selected deletion by an agent, oldest first."""
        return sorted(self._deletions.values(), key=lambda deletion: deletion.moment)

    def count_repeated_deletions(self) -> int:
        """The selected deletions that are not listed, because the object was already terminating."""
        return len(self._repeated_deletions)

    def list_protection_changes(self) -> list[AllowedRequest]:
        """All removals and changes of agents and environments, oldest first.

        The filters do not apply, since such a change can hide any later deletion.
        """
        return sorted(self._protection_changes, key=lambda change: change.moment)


def _parse_request(record: JsonObject) -> AllowedRequest:
    return AllowedRequest(
        time=get_string(record, "time"),
        user=intern(get_string(record, "user")),
        agents=_parse_names(record, "agents"),
        sponsors=_parse_names(record, "sponsors"),
        operation=intern(get_string(record, "operation")),
        target=parse_logged_target(record),
        reason=intern(get_string(record, "reason")),
        change_request=get_string(record, "changeRequest"),
        reviewers=_parse_names(record, "reviewers"),
    )


def _parse_names(record: JsonObject, field: str) -> tuple[str, ...]:
    return tuple(intern(str(name)) for name in get_list(record, field))


class Signatures(NamedTuple):
    """The reviewers that a deletion's record names, by whether the log proves their approval."""

    signed_by: list[str]
    unproven: list[str]

    @property
    def are_complete(self) -> bool:
        return bool(self.signed_by) and not self.unproven


def check_signatures(deletion: AllowedRequest, audit: VoteAudit) -> Signatures:
    """Nobody counts as proven unless as many have signed as their statement requires."""
    signatures = Signatures([], [])
    if deletion.reason in UNAPPROVED_REASONS:
        return signatures
    keys: set[str] = set()
    required = 0
    for reviewer in deletion.reviewers:
        vote = LoggedVote(deletion.change_request, reviewer, ReviewerVerdict.APPROVE)
        statement = audit.statements_by_vote.get(vote)
        if statement is not None and _covers_deletion(statement, deletion):
            signatures.signed_by.append(reviewer)
            keys.update(audit.keys_by_vote[vote])
            required = max(required, statement.required)
        else:
            signatures.unproven.append(reviewer)
    # A statement does not name its signer, so a forger could copy one proof under another name.
    if min(len(set(signatures.signed_by)), len(keys)) < required:
        return Signatures([], list(deletion.reviewers))
    return signatures


def _covers_deletion(statement: SignedStatement, deletion: AllowedRequest) -> bool:
    """Whether the statement lets this agent delete this object or, if the record says so, its namespace.

    Usernames are not compared, since an agent may have another one in each session.
    """
    act = statement.act
    if act.operation != "DELETE" or statement.agents.isdisjoint(deletion.agents):
        return False
    if deletion.reason == Reason.COVERED:  # The record does not have the namespace's UID.
        return act.target.kind == NAMESPACES and act.target.name == deletion.target.namespace
    return identify_object(act.target) == identify_object(deletion.target)
