"""Finds out which votes in a log are signed.

Records come in any order, and a list's lines may be in any of them. So `VoteCollector` first reads
the whole log, and then checks the proofs.
"""

from collections import defaultdict
from dataclasses import dataclass, field
from typing import NamedTuple, override

from countersign.api.outcomes import COUNTED, ReviewerVerdict
from countersign.api.types import Cluster
from countersign.decision.response import Reason
from countersign.decision_log.targets import identify_object, parse_logged_target
from countersign.kube.document import JsonObject, get_list, get_mapping, get_string
from countersign.signatures.statement import Act, parse_statement_fields


class LoggedVote(NamedTuple):
    """One reviewer's verdict on one change request, however many records mention it."""

    request: str
    reviewer: str
    verdict: str

    @override
    def __str__(self) -> str:
        return f"{self.reviewer}: {self.verdict} {self.request}"


class SignedStatement(NamedTuple):
    """What an auditor needs of a statement whose signature is valid."""

    act: Act
    cluster: Cluster
    agents: frozenset[str]
    sponsors: tuple[str, ...]
    required: int
    """The number of approvals that the change request needed when it was opened."""


@dataclass(slots=True)
class VoteAudit:
    keys_by_vote: dict[LoggedVote, tuple[str, ...]]
    """The fingerprints of the keys that signed each vote. An unproven vote has none."""
    deleting_votes: set[LoggedVote]
    """The votes with which a record says that a deletion was allowed."""
    statements_by_vote: dict[LoggedVote, SignedStatement] = field(default_factory=dict)
    """What each signed vote is about."""
    faults: list[str] = field(default_factory=list)


def may_mention_vote(line: str) -> bool:
    """Whether `VoteCollector` may need this record. It saves parsing nearly all lines."""
    return (
        '"verdict"' in line
        or '"Approved"' in line
        or '"Confirmed"' in line
        or '"CoveredByNamespace"' in line
        or "\\u00" in line  # A forger could spell those words with JSON's escapes.
    )


class VoteCollector:
    def __init__(self) -> None:
        self._proofs: dict[LoggedVote, list[JsonObject]] = {}
        self._lists: defaultdict[str, set[str]] = defaultdict(set)  # lines, by the list's SHA-256
        self._deleted: defaultdict[str, set[tuple[str, ...]]] = defaultdict(set)  # by request
        self._deleting_votes: set[LoggedVote] = set()

    def add_record(self, record: JsonObject) -> None:
        reason = record.get("reason")
        if reason in (Reason.APPROVED, Reason.CONFIRMED):
            self._add_claimed_votes(record)
            if record.get("operation") == "DELETE":
                deleted = identify_object(parse_logged_target(record))
                self._deleted[get_string(record, "changeRequest")].add(deleted)
        elif reason == Reason.COVERED and record.get("kind") == "Agent":
            # For a person, this record would not say whether a reviewer approved or confirmed.
            self._add_claimed_votes(record)
        elif reason in (Reason.ACCEPTED, COUNTED) and "verdict" in record:
            self._add_approval(record)

    def _add_approval(self, record: JsonObject) -> None:
        if record.get("dryRun"):
            return
        reviewer = ", ".join(map(str, get_list(record, "reviewers")))  # There is only one.
        vote = LoggedVote(get_string(record, "changeRequest"), reviewer, str(record["verdict"]))
        proofs = self._proofs.setdefault(vote, [])
        proof = get_mapping(record, "proof")
        if "statement" in proof or "signature" in proof:
            proofs.append(proof)
            lines = get_list(proof, "list", "lines")
            self._lists[get_string(proof, "list", "sha256")].update(map(str, lines))

    def _add_claimed_votes(self, record: JsonObject) -> None:
        """Notes the votes that the record claims, so that an invented one shows as unproven."""
        request = get_string(record, "changeRequest")
        reviewers = get_list(record, "reviewers")
        for reviewer in reviewers:
            verdict = ReviewerVerdict.APPROVE
            if record["reason"] == Reason.CONFIRMED and reviewer == reviewers[-1]:
                verdict = ReviewerVerdict.CONFIRM  # The requester is named after any approvers.
            vote = LoggedVote(request, str(reviewer), verdict)
            self._proofs.setdefault(vote, [])
            if record.get("operation") == "DELETE" and not record.get("dryRun"):
                self._deleting_votes.add(vote)

    def check_proofs(self) -> VoteAudit:
        audit = VoteAudit(dict.fromkeys(self._proofs, ()), self._deleting_votes)
        for vote, proofs in self._proofs.items():
            if proofs:
                self._check_vote(vote, audit)
        return audit

    def _check_vote(self, vote: LoggedVote, audit: VoteAudit) -> None:
        from countersign.decision_log.proofs.checks import InvalidProofError, check_proof  # noqa: PLC0415  # A log without proofs need not wait for `cryptography` to load.

        statements_by_key = {}
        for proof in self._proofs[vote]:
            try:
                act = check_proof(proof, vote.request, vote.verdict, self._lists)
            except InvalidProofError as error:
                audit.faults.append(f"The proof of `{vote}` is invalid: {error}.")
                return
            if act is None:
                continue
            # Other targets may differ: an approval can cover more than it names.
            deleted = self._deleted[vote.request]
            if act.operation == "DELETE" and not deleted <= {identify_object(act.target)}:
                audit.faults.append(
                    f"The proof of `{vote}` is for another object than the one that was deleted."
                )
                return
            fields = parse_statement_fields(proof["statement"])
            statements_by_key[proof["key"]] = _summarize_statement(act, fields)
        audit.keys_by_vote[vote] = tuple(statements_by_key)
        if statements_by_key:  # The request's name is a digest of its act, so all have the same.
            audit.statements_by_vote[vote] = next(iter(statements_by_key.values()))


def _summarize_statement(act: Act, fields: JsonObject) -> SignedStatement:
    return SignedStatement(
        act=act,
        cluster=Cluster(get_string(fields, "cluster.name"), act.cluster_uid),
        agents=frozenset(_list_items(fields, "requester.agents")),
        sponsors=_list_items(fields, "requester.sponsors"),
        required=fields["required"],
    )


def _list_items(fields: JsonObject, list_path: str) -> tuple[str, ...]:
    """A statement has a line for each item of a list, such as `requester.agents[0]`."""
    return tuple(str(value) for path, value in fields.items() if path.startswith(f"{list_path}["))
