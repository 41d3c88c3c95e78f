"""The text that is signed once for several change requests.

The vectors are for good, made with sha256sum, sort and ssh-keygen.
"""

from pathlib import Path

import pytest

from countersign.kube.document import parse
from countersign.signatures.ssh_key import parse_public_key
from countersign.signatures.ssh_signature import (
    APPROVE,
    APPROVE_LIST,
    SignatureRefused,
    parse_signature,
    verify,
)
from countersign.signatures.statement_list import line_of, render_list

VECTORS = Path(__file__).parent / "vectors"
SIGNED = VECTORS / "list.txt"


def lines() -> list[str]:
    vectors = [
        VECTORS / f"{name}.json" for name in ("request-delete-namespace", "request-delete-claim")
    ]
    return [
        line_of(
            parse(path.read_text())["names"][0], path.with_suffix(".statement.txt").read_bytes()
        )
        for path in vectors
    ]


def test_the_vector() -> None:
    assert render_list(lines()) == SIGNED.read_text()


def test_the_order_and_repetitions_change_nothing() -> None:
    assert render_list([*reversed(lines()), *lines()]) == SIGNED.read_text()


def test_the_vectors_signature() -> None:
    signature = parse_signature(SIGNED.with_suffix(".txt.sig").read_text())
    assert signature.key == parse_public_key((VECTORS / "list.pub").read_text())
    verify(signature, render_list(lines()).encode(), APPROVE_LIST)
    with pytest.raises(SignatureRefused):
        verify(signature, SIGNED.read_bytes(), APPROVE)


@pytest.mark.parametrize(
    "path", sorted(VECTORS.glob("*.statement.txt")), ids=lambda path: path.name
)
def test_no_statement_begins_as_a_list(path: Path) -> None:
    assert path.read_text().partition("\n")[0] != SIGNED.read_text().partition("\n")[0]
