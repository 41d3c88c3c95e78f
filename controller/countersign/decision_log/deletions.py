"""Finds in a log what agents were allowed to delete, and who removed protection.

Records come in any order, and one deletion can have several: an agent may repeat its request, and
the API server may ask twice. `DeletionCollector` keeps the earliest one.
"""

from datetime import datetime
from sys import intern
from typing import Final, NamedTuple

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.protected_kinds import ENVIRONMENTS, IDENTITIES, NAMESPACES
from countersign.api.types import Target
from countersign.decision.response import Reason
from countersign.decision_log.collector_formats import parse_timestamp
from countersign.decision_log.filters import RecordFilter
from countersign.decision_log.proofs.audit import LoggedVote, VoteAudit
from countersign.decision_log.reader import EARLIEST_TIME
from countersign.decision_log.targets import identify_object, parse_logged_target
from countersign.kube.document import JsonObject, get_list, get_string
from countersign.signatures.statement import Act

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
)


class AllowedRequest(NamedTuple):
    """What an auditor needs of a record. A long log has too many to keep them whole."""

    time: str
    user: str
    agents: tuple[str, ...]
    operation: str
    target: Target
    reason: str
    change_request: str
    reviewers: tuple[str, ...]
    is_selected: bool
    """Whether the record matches the filters."""

    @property
    def moment(self) -> datetime:
        """A record whose time cannot be read counts as the oldest."""
        return parse_timestamp(self.time) or EARLIEST_TIME


class DeletionCollector:
    """Takes all records of a log. `record_filter` and `since` select among the deletions."""

    def __init__(self, record_filter: RecordFilter, since: datetime) -> None:
        self._filter = record_filter
        self._since = since
        self._deletions: dict[tuple[str, ...], AllowedRequest] = {}
        self._protection_changes: list[AllowedRequest] = []

    def add_record(self, record: JsonObject) -> None:
        if record.get("decision") != "Allow" or record.get("dryRun"):
            return
        request = self._parse_request(record)
        if (request.operation, request.target.kind) in _PROTECTION_CHANGES:
            self._protection_changes.append(request)
        is_deletion = request.operation == "DELETE" and request.reason in _DELETION_REASONS
        if is_deletion and record.get("kind") == "Agent":
            key = identify_object(request.target)
            known = self._deletions.get(key)
            if known is None or request.moment < known.moment:
                self._deletions[key] = request

    def _parse_request(self, record: JsonObject) -> AllowedRequest:
        time = get_string(record, "time")
        moment = parse_timestamp(time)
        is_recent = moment is None or moment >= self._since  # An unreadable time hides nothing.
        return AllowedRequest(
            time=time,
            user=intern(get_string(record, "user")),
            agents=tuple(intern(str(agent)) for agent in get_list(record, "agents")),
            operation=intern(get_string(record, "operation")),
            target=parse_logged_target(record),
            reason=intern(get_string(record, "reason")),
            change_request=get_string(record, "changeRequest"),
            reviewers=tuple(map(str, get_list(record, "reviewers"))),
            is_selected=is_recent and self._filter.matches(record),
        )

    def list_deletions(self) -> list[AllowedRequest]:
        """The selected deletions by agents, oldest first."""
        selected = [deletion for deletion in self._deletions.values() if deletion.is_selected]
        return sorted(selected, key=lambda deletion: deletion.moment)

    def list_protection_changes(self) -> list[AllowedRequest]:
        """All removals of agents and environments, and all changes of agents, oldest first.

        The filters do not apply, since such a change can hide any later deletion.
        """
        return sorted(self._protection_changes, key=lambda change: change.moment)


class Signatures(NamedTuple):
    """The reviewers that a deletion's record names, by whether the log proves their approval."""

    signed_by: list[str]
    unproven: list[str]

    @property
    def are_complete(self) -> bool:
        return bool(self.signed_by) and not self.unproven


def check_signatures(deletion: AllowedRequest, audit: VoteAudit) -> Signatures:
    signatures = Signatures([], [])
    if deletion.reason in UNAPPROVED_REASONS:
        return signatures
    for reviewer in deletion.reviewers:
        vote = LoggedVote(deletion.change_request, reviewer, ReviewerVerdict.APPROVE)
        act = audit.acts_by_vote.get(vote)
        if act is not None and _covers_deletion(act, deletion):
            signatures.signed_by.append(reviewer)
        else:
            signatures.unproven.append(reviewer)
    return signatures


def _covers_deletion(act: Act, deletion: AllowedRequest) -> bool:
    """Whether the signed act deletes this object or, if the record says so, its namespace."""
    if act.operation != "DELETE":
        return False
    if deletion.reason == Reason.COVERED:  # The record does not have the namespace's UID.
        return act.target.kind == NAMESPACES and act.target.name == deletion.target.namespace
    return identify_object(act.target) == identify_object(deletion.target)
