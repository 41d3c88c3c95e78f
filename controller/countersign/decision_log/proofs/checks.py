"""Checks that one proof fits its record. Anybody may have rewritten both."""

from collections.abc import Collection, Mapping

from countersign.api.names import MAX_REQUESTS_PER_SIGNATURE
from countersign.api.outcomes import ReviewerVerdict
from countersign.decision.votes import get_ssh_signature_namespace
from countersign.kube.document import JsonObject, get_mapping, get_string
from countersign.signatures.ssh_signature import (
    InvalidSshSignatureError,
    parse_signature,
    verify_signature,
)
from countersign.signatures.statement import Act, parse_act_and_round
from countersign.signatures.statement_list import format_checksum_line, render_checksum_list_to_sign


class InvalidProofError(Exception):
    """A proof does not fit its record. The message is a clause that says why."""


def check_proof(
    proof: JsonObject, request_name: str, verdict: str, lists: Mapping[str, Collection[str]]
) -> Act | None:
    """Returns the act that was signed, or None if the log lacks a part of the signed list.

    `lists` has the logged lines of each list, by its SHA-256. Raises InvalidProofError.
    """
    try:
        statement = get_string(proof, "statement").encode("ascii")
        act, round_number = parse_act_and_round(statement.decode("ascii"))
        signature = parse_signature(get_string(proof, "signature"))
        namespace = get_ssh_signature_namespace(
            ReviewerVerdict(verdict), covers_several_requests="list" in proof
        )
    except ValueError, InvalidSshSignatureError:
        raise InvalidProofError("its statement, signature or verdict cannot be read") from None
    if request_name not in act.list_request_names(round_number):
        raise InvalidProofError("its statement is that of another change request")
    if signature.key.fingerprint != proof.get("key"):
        raise InvalidProofError(f"another key made its signature: {signature.key.fingerprint}")
    if signature.namespace != namespace:
        raise InvalidProofError(f"its signature was not made for {namespace}")

    signed_text = statement
    if "list" in proof:
        lines = lists[get_string(proof, "list", "sha256")]
        if not _is_list_complete(lines, get_mapping(proof, "list").get("count")):
            return None
        if format_checksum_line(request_name, statement) not in lines:
            raise InvalidProofError("its statement is not in the signed list")
        signed_text = render_checksum_list_to_sign(lines).encode("ascii", "replace")
    try:
        verify_signature(signature, signed_text, namespace)
    except InvalidSshSignatureError:
        raise InvalidProofError("its signature does not match the text") from None
    return act


def _is_list_complete(lines: Collection[str], count: object) -> bool:
    """Whether the log has all `count` lines of a list. Raises InvalidProofError."""
    longest = MAX_REQUESTS_PER_SIGNATURE + 1  # An Approval need not carry its own line.
    if count not in range(len(lines), longest + 1):
        raise InvalidProofError("its list has the wrong number of lines")
    return len(lines) == count
