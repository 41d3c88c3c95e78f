"""Writes the proof of an accepted Approval into its record.

One signature can cover a list of 100 change requests, and cannot be verified without that list. The
list may not fit into one line, and 100 copies of it would flood the log. So the first Approval's
record gets as many of its lines as fit, the next one continues, and the rest only refer to it.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from hashlib import sha256
from typing import Final

from countersign.api.protected_kinds import CONFIG_KINDS
from countersign.api.types import Approval, ChangeRequest
from countersign.decision.votes import build_signed_text
from countersign.decision_log.record import DecisionLog
from countersign.kube.document import Json
from countersign.signatures.ssh_signature import normalize_armor, parse_signature
from countersign.signatures.statement import render_text_to_sign

_MAX_LINE_LENGTH: Final = 16_000  # Container runtimes split a line after 16,384 characters.
_CHAIN_FIELDS_LENGTH: Final = 500  # for `replica`, `process`, `seq`, `prev` and `hash`
_MAX_REMEMBERED_VOTES: Final = 10_000
_OPTIONAL_FIELDS: Final = ("cluster", "weakens", "changes", "unsigned")
"""These get the space that the rest of a record and its proof leave, in this order."""


@dataclass(frozen=True, slots=True)
class Proof:
    """A record's `proof`, before `ProofLog` has fitted it into the line."""

    fields: Json
    list_lines: Sequence[str] = ()
    """The checksum lines of the whole list, if the signature covers one."""


def build_proof(approval: Approval, request: ChangeRequest) -> Proof:
    """The proof of an Approval that has been validated for this change request."""
    fields: Json = {"key": parse_signature(approval.signature).key.fingerprint}
    if not _is_plain_deletion(request):
        return Proof(fields)
    statement = render_text_to_sign(request)
    fields.update(statement=statement, signature=normalize_armor(approval.signature))
    if not approval.statements:
        return Proof(fields)
    signed_list = build_signed_text(approval, statement.encode("ascii"))
    _heading, *lines = signed_list.decode("ascii").splitlines()
    fields["list"] = {"sha256": sha256(signed_list).hexdigest(), "count": len(lines), "lines": []}
    return Proof(fields, lines)


def _is_plain_deletion(request: ChangeRequest) -> bool:
    """Whether the statement only names objects. Others quote contents, which no record may have."""
    return (
        request.operation == "DELETE"
        and not request.is_triggered_deletion
        and request.target.kind not in CONFIG_KINDS
    )


class ProofLog:
    """A `DecisionLog` that writes as much of a record's `Proof` and optional fields as fits into its line."""

    def __init__(self, log: DecisionLog) -> None:
        self._log = log
        self._logged_votes: set[str] = set()
        self._logged_line_counts: dict[str, int] = {}  # by the list's SHA-256

    @property
    def position(self) -> str:
        return self._log.position

    def append(self, record: Mapping[str, object]) -> None:
        fitted = dict(record)
        optional: Json = {name: fitted.pop(name) for name in _OPTIONAL_FIELDS if name in fitted}
        proof = fitted.pop("proof", None)
        if isinstance(proof, Proof):
            fitted = _add_fields_that_fit(fitted, {"proof": proof.fields})
            if proof.list_lines and "proof" in fitted:
                self._append_with_next_list_lines(fitted, proof, optional)
                return
        self._log.append(_add_fields_that_fit(fitted, optional))

    def _append_with_next_list_lines(self, record: Json, proof: Proof, optional: Json) -> None:
        # The stored log's reserved share skips a repeated vote, so that must carry no lines.
        vote = f"{record['changeRequest']} {record['reviewers']} {record['verdict']}"
        if vote in self._logged_votes:
            self._log.append(_add_fields_that_fit(record, optional))
            return
        if len(self._logged_votes) >= _MAX_REMEMBERED_VOTES:
            self._logged_votes.clear()
            self._logged_line_counts.clear()
        reference = proof.fields["list"]
        start = self._logged_line_counts.get(reference["sha256"], 0)
        lines = _take_lines(proof.list_lines[start:], _count_free_characters(record))
        with_lines = {**record, "proof": {**proof.fields, "list": {**reference, "lines": lines}}}
        self._log.append(_add_fields_that_fit(with_lines, optional))
        # This comes last, so that the next record gets these lines if the write has failed.
        self._logged_votes.add(vote)
        self._logged_line_counts[reference["sha256"]] = start + len(lines)


def _add_fields_that_fit(record: Json, fields: Json) -> Json:
    for name, value in fields.items():
        longer = {**record, name: value}
        if _count_free_characters(longer) >= 0:
            record = longer
    return record


def _count_free_characters(record: Json) -> int:
    return _MAX_LINE_LENGTH - _CHAIN_FIELDS_LENGTH - len(json.dumps(record))


def _take_lines(lines: Sequence[str], free_characters: int) -> Sequence[str]:
    """The first lines, as many as fit into a JSON list of this length."""
    for count, line in enumerate(lines):
        free_characters -= len(json.dumps(line)) + len(",")
        if free_characters < 0:
            return lines[:count]
    return lines
