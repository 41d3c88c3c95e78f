"""Any change to a valid signature, in its bytes or in its armored text, makes it invalid."""

from collections.abc import Iterator
from functools import cache

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from countersign.signatures.ssh_signature import (
    APPROVE,
    InvalidSshSignatureError,
    parse_signature,
    verify_signature,
)
from tests.signatures._signers import SIGNERS, get_signer
from tests.support.authenticator import armor, dearmor

MESSAGE = b"kube-countersign.dev/v1alpha1\n"
# Every mutation is tested for these key types. The others differ only in having longer numbers, so
# one mutation in seven is tested.
EXHAUSTIVELY_TESTED = ("ed25519", "sk-ecdsa")


@cache
def get_valid_signature_blob(name: str) -> bytes:
    """Returns a valid signature, which is cached for the whole process."""
    return dearmor(get_signer(name).sign(MESSAGE, APPROVE))


def is_valid_signature(armored: str) -> bool:
    """Any exception other than the documented one fails the test."""
    try:
        verify_signature(parse_signature(armored), MESSAGE, APPROVE)
    except InvalidSshSignatureError:
        return False
    return True


def generate_mutations(valid: bytes) -> Iterator[bytes]:
    """Yields the signature with each bit flipped, with each byte removed, doubled or zeroed,
    truncated at every length, and with some bytes appended.
    """
    for bit in range(len(valid) * 8):
        yield valid[: bit // 8] + bytes([valid[bit // 8] ^ 1 << bit % 8]) + valid[bit // 8 + 1 :]
    for at in range(len(valid)):
        yield valid[:at]
        yield valid[:at] + valid[at + 1 :]
        yield valid[: at + 1] + valid[at:]
        yield valid[:at] + b"\0" + valid[at + 1 :]
    for tail in (b"\0", b"\n", b"=", b"\xff", b"\0" * 4, valid):
        yield valid + tail


@pytest.mark.parametrize("name", SIGNERS)
def test_every_small_mutation_invalidates_a_signature(name: str) -> None:
    valid = get_valid_signature_blob(name)
    assert is_valid_signature(armor(valid))
    others = [other for other in generate_mutations(valid) if other != valid]
    assert [
        other.hex()
        for other in others[:: 1 if name in EXHAUSTIVELY_TESTED else 7]
        if is_valid_signature(armor(other))
    ] == []


@given(st.sampled_from(SIGNERS), st.data())
def test_splicing_bytes_into_a_signature_invalidates_it(name: str, data: st.DataObject) -> None:
    """Replaces a range with arbitrary bytes, with bytes from elsewhere in the signature, or with
    bytes from another signature.
    """
    valid = get_valid_signature_blob(name)
    start = data.draw(st.integers(0, len(valid)))
    end = data.draw(st.integers(start, min(len(valid), start + 70)))
    donor = get_valid_signature_blob(data.draw(st.sampled_from(SIGNERS)))
    cut = data.draw(st.integers(0, len(donor)))
    inserted = data.draw(st.binary(max_size=70) | st.just(donor[cut : cut + end - start]))
    other = valid[:start] + inserted + valid[end:]
    assume(other != valid)
    assert not is_valid_signature(armor(other))


@given(st.sampled_from(SIGNERS), st.data())
def test_edited_armor_verifies_only_if_just_its_whitespace_changed(
    name: str, data: st.DataObject
) -> None:
    """The armor only encodes the signature. Any text that verifies must contain the same lines,
    apart from the whitespace around them.
    """
    valid = armor(get_valid_signature_blob(name))
    start = data.draw(st.integers(0, len(valid)))
    end = data.draw(st.integers(start, min(len(valid), start + 3)))
    inserted = data.draw(st.text(max_size=3) | st.text("\n\r\t =-ABab01+/", max_size=3))
    other = valid[:start] + inserted + valid[end:]
    if is_valid_signature(other):
        assert "".join(line.strip() for line in other.split("\n")) == "".join(valid.split("\n"))
