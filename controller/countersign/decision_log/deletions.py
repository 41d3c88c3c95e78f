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
from countersign.api.types import Cluster, Target
from countersign.api.usernames import casefold_username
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
    cluster: Cluster | None
    """None in a record of an older version."""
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


class UnsignedText(NamedTuple):
    """What the record of a submitted Approval quotes. No signature covers it."""

    moment: datetime
    requester_reason: str
    reviewer_comment: str


class DeletionCollector:
    """Takes all records of a log, in any order. `record_filter` selects among the deletions."""

    def __init__(self, record_filter: RecordFilter) -> None:
        self._filter = record_filter
        self._deletions: dict[Hashable, AllowedRequest] = {}
        self._repeated_deletions: set[Hashable] = set()
        self._protection_changes: list[AllowedRequest] = []
        self._cluster_uids: set[str] = set()
        self._unsigned_texts: dict[LoggedVote, UnsignedText] = {}

    @property
    def has_several_clusters(self) -> bool:
        return len(self._cluster_uids) > 1

    def add_record(self, record: JsonObject) -> None:
        if record.get("decision") != "Allow" or record.get("dryRun"):
            return
        request = _parse_request(record)
        if request.cluster:
            self._cluster_uids.add(request.cluster.uid)
        if request.reason == Reason.ACCEPTED:
            self._add_unsigned_text(request, record)
        is_protection_change = (request.operation, request.target.kind) in _PROTECTION_CHANGES
        if is_protection_change and record.get("weakens") is not False:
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

    def _add_unsigned_text(self, request: AllowedRequest, record: JsonObject) -> None:
        """Keeps a vote's first text, since anybody can submit its signature again with another."""
        reviewer = ", ".join(request.reviewers)  # There is only one.
        vote = LoggedVote(request.change_request, reviewer, get_string(record, "verdict"))
        text = UnsignedText(
            request.moment,
            get_string(record, "unsigned", "requesterReason"),
            get_string(record, "unsigned", "reviewerComment"),
        )
        self._unsigned_texts[vote] = min(text, self._unsigned_texts.get(vote, text))

    def find_unsigned_texts(self, deletion: AllowedRequest) -> dict[str, UnsignedText]:
        """The text of each approval that the deletion's record names, by reviewer."""
        texts = {}
        for reviewer in deletion.reviewers:
            vote = LoggedVote(deletion.change_request, reviewer, ReviewerVerdict.APPROVE)
            if vote in self._unsigned_texts:
                texts[reviewer] = self._unsigned_texts[vote]
        return texts

    def list_deletions(self, audit: VoteAudit) -> list[AllowedRequest]:
        """The latest record of each selected deletion by an agent, oldest first."""
        deletions = (_prefer_signed_text(deletion, audit) for deletion in self._deletions.values())
        return sorted(deletions, key=lambda deletion: deletion.moment)

    def count_repeated_deletions(self) -> int:
        """The selected deletions that are not listed, because the object was already terminating."""
        return len(self._repeated_deletions)

    def list_protection_changes(self) -> list[AllowedRequest]:
        """The removals and weakenings of agents and environments, oldest first.

        Of the filters, only the period's end applies, since such a change can hide any later deletion.
        """
        end = self._filter.period.end
        changes = (change for change in self._protection_changes if change.moment < end)
        return sorted(changes, key=lambda change: change.moment)


def _parse_request(record: JsonObject) -> AllowedRequest:
    return AllowedRequest(
        time=get_string(record, "time"),
        cluster=_parse_cluster(record),
        user=intern(get_string(record, "user")),
        agents=_parse_names(record, "agents"),
        sponsors=_parse_names(record, "sponsors"),
        operation=intern(get_string(record, "operation")),
        target=parse_logged_target(record),
        reason=intern(get_string(record, "reason")),
        change_request=get_string(record, "changeRequest"),
        reviewers=_parse_names(record, "reviewers"),
    )


def _parse_cluster(record: JsonObject) -> Cluster | None:
    if uid := get_string(record, "cluster", "uid"):
        return Cluster(intern(get_string(record, "cluster", "name")), intern(uid))
    return None


def _parse_names(record: JsonObject, field: str) -> tuple[str, ...]:
    return tuple(intern(str(name)) for name in get_list(record, field))


def _prefer_signed_text(deletion: AllowedRequest, audit: VoteAudit) -> AllowedRequest:
    """Takes the cluster and the sponsors from what was signed, since a forger can change the record."""
    statements = list(_find_covering_statements(deletion, audit).values())
    if not statements:
        return deletion
    sponsors = dict.fromkeys(name for statement in statements for name in statement.sponsors)
    return deletion._replace(cluster=statements[0].cluster, sponsors=tuple(sponsors))


def _find_covering_statements(
    deletion: AllowedRequest, audit: VoteAudit
) -> dict[LoggedVote, SignedStatement]:
    statements = {}
    for reviewer in deletion.reviewers:
        vote = LoggedVote(deletion.change_request, reviewer, ReviewerVerdict.APPROVE)
        statement = audit.statements_by_vote.get(vote)
        if statement is not None and _covers_deletion(statement, deletion):
            statements[vote] = statement
    return statements


class Signatures(NamedTuple):
    """The reviewers that a deletion's record names, by whether the log proves their approval."""

    signed_by: list[str]
    unproven: list[str]

    @property
    def are_complete(self) -> bool:
        return bool(self.signed_by) and not self.unproven


def check_signatures(deletion: AllowedRequest, audit: VoteAudit) -> Signatures:
    """Nobody counts as proven unless as many have signed as their statement requires.

    A sponsor never counts (invariant "people, not usernames"). `deletion` must come from
    `list_deletions`.
    """
    if deletion.reason in UNAPPROVED_REASONS:
        return Signatures([], [])
    sponsors = set(map(casefold_username, deletion.sponsors))
    signed_by = []
    keys: set[str] = set()
    required = 0
    for vote, statement in _find_covering_statements(deletion, audit).items():
        if casefold_username(vote.reviewer) not in sponsors:
            signed_by.append(vote.reviewer)
            keys.update(audit.keys_by_vote[vote])
            required = max(required, statement.required)
    # A statement does not name its signer, so a forger could copy one proof under another name.
    if min(len(signed_by), len(keys)) < required:
        return Signatures([], list(deletion.reviewers))
    return Signatures(signed_by, [name for name in deletion.reviewers if name not in signed_by])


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
