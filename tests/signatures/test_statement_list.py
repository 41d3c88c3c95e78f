"""The list that a reviewer signs once to approve several change requests.

The test vectors must never change. They were made with sha256sum, sort and ssh-keygen.
"""

from pathlib import Path

import pytest

from countersign.kube.document import parse_json
from countersign.signatures.ssh_key import parse_public_key
from countersign.signatures.ssh_signature import (
    APPROVE,
    APPROVE_LIST,
    InvalidSshSignatureError,
    parse_signature,
    verify_signature,
)
from countersign.signatures.statement_list import format_checksum_line, render_checksum_list_to_sign

VECTORS = Path(__file__).parent / "vectors"
SIGNED = VECTORS / "list.txt"


def build_list_lines() -> list[str]:
    vectors = [
        VECTORS / f"{name}.json" for name in ("request-delete-namespace", "request-delete-claim")
    ]
    return [
        format_checksum_line(
            parse_json(path.read_text())["names"][0],
            path.with_suffix(".statement.txt").read_bytes(),
        )
        for path in vectors
    ]


def test_batch_statement_matches_the_golden_vector() -> None:
    assert render_checksum_list_to_sign(build_list_lines()) == SIGNED.read_text()


def test_batch_statement_ignores_order_and_duplicates() -> None:
    assert (
        render_checksum_list_to_sign([*reversed(build_list_lines()), *build_list_lines()])
        == SIGNED.read_text()
    )


def test_golden_batch_signature_verifies_only_in_the_ssh_signature_namespace_for_batches() -> None:
    signature = parse_signature(SIGNED.with_suffix(".txt.sig").read_text())
    assert signature.key == parse_public_key((VECTORS / "list.pub").read_text())
    verify_signature(
        signature, render_checksum_list_to_sign(build_list_lines()).encode(), APPROVE_LIST
    )
    with pytest.raises(InvalidSshSignatureError):
        verify_signature(signature, SIGNED.read_bytes(), APPROVE)


@pytest.mark.parametrize(
    "path", sorted(VECTORS.glob("*.statement.txt")), ids=lambda path: path.name
)
def test_single_statement_and_batch_statement_have_different_first_lines(path: Path) -> None:
    assert path.read_text().partition("\n")[0] != SIGNED.read_text().partition("\n")[0]
