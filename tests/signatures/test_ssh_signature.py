"""SSH signatures of every key type, made by ssh-keygen or the software authenticator: which ones
verify, and the reason given for each rejection.
"""

from collections.abc import Iterator
from dataclasses import replace
from functools import cache
from typing import NoReturn

import pytest
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric.padding import PKCS1v15
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey
from cryptography.hazmat.primitives.serialization import load_ssh_private_key
from hypothesis import given, settings
from hypothesis import strategies as st

from countersign.signatures import ssh_signature
from countersign.signatures.ssh_key import parse_public_key
from countersign.signatures.ssh_signature import (
    APPROVE,
    REJECT,
    InvalidSshSignatureError,
    SignatureFault,
    parse_signature,
    verify_signature,
)
from tests.signatures._signers import SIGNERS, get_hardware_key, get_signer
from tests.support import sshkeygen
from tests.support.authenticator import (
    USER_PRESENT,
    USER_VERIFIED,
    SoftwareAuthenticator,
    Sshsig,
    armor,
    build_signed_data,
    dearmor,
    decode_public_key_blob,
    encode_ssh_mpint,
    encode_ssh_string,
    split_sshsig,
)

MESSAGE = b'kube-countersign.dev/v1alpha1\noperation: "DELETE"\n'
HASHES = ("sha256", "sha512")
P256_ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551


@cache
def load_rsa_key(name: str) -> RSAPrivateKey:
    return load_ssh_private_key(sshkeygen.get_key_pair(name).path.read_bytes(), None)


def get_verification_error(armored: str, message: bytes = MESSAGE) -> InvalidSshSignatureError:
    with pytest.raises(InvalidSshSignatureError) as caught:
        verify_signature(parse_signature(armored), message, APPROVE)
    return caught.value


# --- valid signatures


@pytest.mark.parametrize("hash_algorithm", HASHES)
@pytest.mark.parametrize("name", sshkeygen.ACCEPTED)
def test_signatures_made_by_ssh_keygen_verify(name: str, hash_algorithm: str) -> None:
    pair = sshkeygen.get_key_pair(name)
    signature = parse_signature(pair.sign(MESSAGE, APPROVE, hash_algorithm))
    verify_signature(signature, MESSAGE, APPROVE)
    assert signature.key == parse_public_key(pair.public_key)
    assert (signature.namespace, signature.hash_algorithm) == (APPROVE, hash_algorithm)


@pytest.mark.parametrize("hash_algorithm", HASHES)
@pytest.mark.parametrize("flags", [USER_PRESENT, USER_PRESENT | USER_VERIFIED])
@pytest.mark.parametrize("kind", ["ed25519", "ecdsa"])
def test_hardware_key_signature_with_user_presence_verifies(
    kind: str, flags: int, hash_algorithm: str
) -> None:
    armored = get_hardware_key(kind).sign(MESSAGE, REJECT, hash_algorithm, flags=flags)
    signature = parse_signature(armored)
    verify_signature(signature, MESSAGE, REJECT)
    assert signature.key == parse_public_key(get_hardware_key(kind).public_key)
    assert signature.key.hardware
    assert (signature.flags, signature.counter) == (flags, get_hardware_key(kind).counter)
    assert sshkeygen.is_accepted_by_ssh_keygen(
        get_hardware_key(kind).public_key, MESSAGE, armored, REJECT
    ), "the authenticator of the tests is as a real one"


@pytest.mark.parametrize("algorithm", ["rsa-sha2-256", "rsa-sha2-512"])
def test_rsa_sha2_256_and_rsa_sha2_512_signatures_verify(algorithm: str) -> None:
    """ssh-keygen only makes rsa-sha2-512 signatures, but other signers make rsa-sha2-256."""
    armored = build_rsa_signature("rsa-3072", algorithm)
    signature = parse_signature(armored)
    verify_signature(signature, MESSAGE, APPROVE)
    assert signature.algorithm == algorithm
    assert sshkeygen.is_accepted_by_ssh_keygen(
        sshkeygen.get_key_pair("rsa-3072").public_key, MESSAGE, armored, APPROVE
    )


@pytest.mark.parametrize(
    "message", [b"", b"\n", b"\0" * 5000, bytes(range(256)), "Ünïcode ✓\r\n".encode()]
)
def test_signature_over_arbitrary_bytes_verifies(message: bytes) -> None:
    verify_signature(
        parse_signature(sshkeygen.get_key_pair("ed25519").sign(message, APPROVE)), message, APPROVE
    )


@pytest.mark.parametrize("width", [64, 70, 76, 100000])
def test_armored_signature_may_have_any_line_width(width: int) -> None:
    armored = sshkeygen.get_key_pair("ed25519").sign(MESSAGE, APPROVE)
    rewrapped = armor(dearmor(armored), width)
    assert parse_signature(rewrapped) == parse_signature(armored)
    assert sshkeygen.is_accepted_by_ssh_keygen(
        sshkeygen.get_key_pair("ed25519").public_key, MESSAGE, rewrapped, APPROVE
    )
    assert parse_signature(rewrapped.removesuffix("\n")) == parse_signature(armored)


def test_ecdsa_signature_verifies_with_high_or_low_s() -> None:
    """ssh-keygen produces either (r, s) or (r, n - s) and accepts both, and so do we.

    Nothing uses a signature's bytes as an identifier.
    """
    pair = sshkeygen.get_key_pair("ecdsa-256")
    armored = pair.sign(MESSAGE, APPROVE)
    parts = split_sshsig(armored)
    r, s = decode_ecdsa_signature(parts.inner)
    other = replace(parts, inner=encode_ecdsa_signature(r, P256_ORDER - s)).armored()
    assert other != armored
    verify_signature(parse_signature(other), MESSAGE, APPROVE)
    assert sshkeygen.is_accepted_by_ssh_keygen(pair.public_key, MESSAGE, other, APPROVE)


# --- invalid signatures


@pytest.mark.parametrize("name", SIGNERS)
def test_signature_does_not_verify_for_another_message(name: str) -> None:
    armored = get_signer(name).sign(MESSAGE, APPROVE)
    for other in (
        MESSAGE.replace(b"DELETE", b"UPDATE"),
        MESSAGE + b"\n",
        MESSAGE.removesuffix(b"\n"),
        b"",
    ):
        assert get_verification_error(armored, other).reason is SignatureFault.BAD_SIGNATURE


@pytest.mark.parametrize("name", SIGNERS)
def test_signature_for_another_sshsig_namespace_is_rejected(name: str) -> None:
    armored = get_signer(name).sign(MESSAGE, REJECT)
    refusal = get_verification_error(armored)
    assert refusal.reason is SignatureFault.WRONG_NAMESPACE
    assert f"-n {APPROVE}" in str(refusal)
    # Overwriting the namespace inside the signature makes it differ from what was signed.
    assert (
        get_verification_error(replace(split_sshsig(armored), namespace=APPROVE).armored()).reason
        is SignatureFault.BAD_SIGNATURE
    )


@pytest.mark.parametrize(
    "namespace",
    [
        "file",
        "git",
        f"{APPROVE} ",
        APPROVE.upper(),
        APPROVE[:-1],
        f"x{APPROVE}",
        f"{APPROVE},{REJECT}",
        "*",
    ],
)
def test_sshsig_namespace_that_only_resembles_ours_is_rejected(namespace: str) -> None:
    assert (
        get_verification_error(sshkeygen.get_key_pair("ed25519").sign(MESSAGE, namespace)).reason
        is SignatureFault.WRONG_NAMESPACE
    )


@pytest.mark.parametrize("name", ["ed25519", "ecdsa-256", "sk-ed25519", "sk-ecdsa"])
def test_signature_with_another_persons_public_key_embedded_is_rejected(name: str) -> None:
    """Mallory signs with her own key, and embeds Bob's public key in the signature."""
    is_hardware = name.startswith("sk-")
    mallory = (
        SoftwareAuthenticator(name.removeprefix("sk-"))
        if is_hardware
        else sshkeygen.get_key_pair(f"{name}/mallory")
    )
    bob = get_signer(name).public_key
    armored = replace(
        split_sshsig(mallory.sign(MESSAGE, APPROVE)), key=decode_public_key_blob(bob)
    ).armored()
    assert parse_signature(armored).key == parse_public_key(bob)
    assert get_verification_error(armored).reason is SignatureFault.BAD_SIGNATURE
    assert not sshkeygen.is_accepted_by_ssh_keygen(bob, MESSAGE, armored, APPROVE)


def test_hardware_key_signature_does_not_verify_under_another_fido_application() -> None:
    signer = SoftwareAuthenticator("ed25519", "ssh:one")
    renamed = replace(signer, application="ssh:two")
    armored = signer.sign(MESSAGE, APPROVE)
    verify_signature(parse_signature(armored), MESSAGE, APPROVE)
    assert sshkeygen.is_accepted_by_ssh_keygen(signer.public_key, MESSAGE, armored, APPROVE)
    assert (
        get_verification_error(replace(split_sshsig(armored), key=renamed.blob).armored()).reason
        is SignatureFault.BAD_SIGNATURE
    )


@pytest.mark.parametrize("flags", [0, USER_VERIFIED])
@pytest.mark.parametrize("kind", ["ed25519", "ecdsa"])
def test_hardware_key_signature_without_user_presence_is_rejected(kind: str, flags: int) -> None:
    armored = get_hardware_key(kind).sign(MESSAGE, APPROVE, flags=flags)
    refusal = get_verification_error(armored)
    assert refusal.reason is SignatureFault.NO_USER_PRESENCE
    assert "without a touch" in str(refusal)
    # ssh-keygen accepts this signature, which is why we need our own check.
    assert sshkeygen.is_accepted_by_ssh_keygen(
        get_hardware_key(kind).public_key, MESSAGE, armored, APPROVE
    )


@pytest.mark.parametrize("kind", ["ed25519", "ecdsa"])
def test_user_presence_flag_cannot_be_added_after_signing(kind: str) -> None:
    parts = split_sshsig(get_hardware_key(kind).sign(MESSAGE, APPROVE, flags=0))
    touched = parts.inner[:-5] + bytes([USER_PRESENT]) + parts.inner[-4:]
    assert (
        get_verification_error(replace(parts, inner=touched).armored()).reason
        is SignatureFault.BAD_SIGNATURE
    )


@pytest.mark.parametrize("bit", [1, 3, 4, 5, 6, 7])
def test_unsupported_authenticator_flags_are_rejected(bit: int) -> None:
    """These are the reserved bits, the bits for a key that can be copied off its device (3, 4), and
    those for data that an SSH signature does not carry (6, 7).
    """
    refusal = get_verification_error(
        get_hardware_key("ed25519").sign(MESSAGE, APPROVE, flags=USER_PRESENT | 1 << bit)
    )
    assert refusal.reason is SignatureFault.UNSUPPORTED
    assert f"{USER_PRESENT | 1 << bit:#04x}" in str(refusal)


def build_rsa_signature(name: str, algorithm: str) -> str:
    hash_of = {
        "ssh-rsa": hashes.SHA1(),
        "rsa-sha2-256": hashes.SHA256(),
        "rsa-sha2-512": hashes.SHA512(),
    }
    raw = load_rsa_key(name).sign(
        build_signed_data(MESSAGE, APPROVE), PKCS1v15(), hash_of[algorithm]
    )
    return Sshsig(
        decode_public_key_blob(sshkeygen.get_key_pair(name).public_key),
        encode_ssh_string(algorithm) + encode_ssh_string(raw),
        APPROVE,
    ).armored()


def test_rsa_sha1_signature_is_rejected_as_weak() -> None:
    armored = build_rsa_signature("rsa-3072", "ssh-rsa")
    refusal = get_verification_error(armored)
    assert refusal.reason is SignatureFault.WEAK
    assert "SHA-1" in str(refusal)
    assert not sshkeygen.is_accepted_by_ssh_keygen(
        sshkeygen.get_key_pair("rsa-3072").public_key, MESSAGE, armored, APPROVE
    )


@pytest.mark.parametrize(
    ("name", "part"),
    [("rsa-2048", "2048 bits, and the minimum is 3072"), ("dsa", "DSA keys are too weak")],
)
def test_signature_by_a_weak_key_is_rejected(name: str, part: str) -> None:
    pair = sshkeygen.get_key_pair(name)
    armored = pair.sign(MESSAGE, APPROVE)
    refusal = get_verification_error(armored)
    assert refusal.reason is SignatureFault.WEAK
    assert part in str(refusal)
    # ssh-keygen accepts it, so we must reject it ourselves.
    assert sshkeygen.is_accepted_by_ssh_keygen(pair.public_key, MESSAGE, armored, APPROVE)


def test_rsa_signature_relabelled_with_another_hash_algorithm_is_rejected() -> None:
    parts = split_sshsig(build_rsa_signature("rsa-3072", "rsa-sha2-256"))
    raw = parts.inner[len(encode_ssh_string("rsa-sha2-256")) :]
    assert (
        get_verification_error(
            replace(parts, inner=encode_ssh_string("rsa-sha2-512") + raw).armored()
        ).reason
        is SignatureFault.BAD_SIGNATURE
    )


def test_rsa_signature_without_its_leading_zeros_is_rejected() -> None:
    """RFC 8332, section 3, lets a verifier accept a signature without its leading zeros. ssh-keygen
    does, so it accepts two encodings of one signature.
    """
    pair, message = sshkeygen.get_key_pair("rsa-3072"), b"130"
    raw = load_rsa_key("rsa-3072").sign(
        build_signed_data(message, APPROVE), PKCS1v15(), hashes.SHA512()
    )
    assert raw[0] == 0, "the first number of which that is so; the key never changes"
    whole, stripped = (
        Sshsig(
            decode_public_key_blob(pair.public_key),
            encode_ssh_string("rsa-sha2-512") + encode_ssh_string(spelling),
            APPROVE,
        ).armored()
        for spelling in (raw, raw.lstrip(b"\0"))
    )
    verify_signature(parse_signature(whole), message, APPROVE)
    refusal = get_verification_error(stripped, message)
    assert refusal.reason is SignatureFault.MALFORMED
    assert "leading zeros" in str(refusal)
    assert sshkeygen.is_accepted_by_ssh_keygen(pair.public_key, message, stripped, APPROVE)


def decode_ecdsa_signature(inner: bytes) -> tuple[int, int]:
    rest = inner[len(encode_ssh_string("ecdsa-sha2-nistp256")) + 4 :]
    size = int.from_bytes(rest[:4], "big")
    return int.from_bytes(rest[4 : 4 + size], "big"), int.from_bytes(rest[8 + size :], "big")


def encode_ecdsa_signature(r: int, s: int, tail: bytes = b"") -> bytes:
    return encode_ssh_string("ecdsa-sha2-nistp256") + encode_ssh_string(
        encode_ssh_mpint(r) + encode_ssh_mpint(s) + tail
    )


@pytest.mark.parametrize("spoilt", ["\n{}", "{}\n\n", "  {}  "])
def test_whitespace_around_the_armored_lines_is_ignored(spoilt: str) -> None:
    """YAML, editors and Windows add such whitespace to a .sig file."""
    armored = sshkeygen.get_key_pair("ed25519").sign(MESSAGE, APPROVE)
    for text in (armored, armored.replace("\n", "\r\n"), armored.replace("\n", " \n    ")):
        verify_signature(parse_signature(spoilt.format(text)), MESSAGE, APPROVE)


def generate_malformed_signatures() -> Iterator[tuple[str, str, SignatureFault, str]]:
    """Yields (case name, armored signature, expected reason, part of the expected message)."""
    bad, unsupported, weak = (
        SignatureFault.MALFORMED,
        SignatureFault.UNSUPPORTED,
        SignatureFault.WEAK,
    )
    armored = sshkeygen.get_key_pair("ed25519").sign(MESSAGE, APPROVE)
    parts = split_sshsig(armored)
    head, *body, foot = armored.removesuffix("\n").split("\n")

    def join_lines(*text: str) -> str:
        return "\n".join(text) + "\n"

    yield "nothing", "", bad, "does not begin with"
    yield "too long", armored + "\n" * 16384, bad, "longer than 16384"
    yield "no first line", join_lines(*body, foot), bad, "does not begin with"
    yield "no last line", join_lines(head, *body), bad, "does not begin with"
    yield "only the first line", head, bad, "does not begin with"
    yield "one line for both ends", join_lines(f"{head}{foot}"), bad, "does not begin with"
    yield "an empty body", join_lines(head, foot), bad, "ends too early"
    yield (
        "another thing's armor",
        armored.replace("SSH SIGNATURE", "SSH2 SIGNATURE"),
        bad,
        "does not begin with",
    )
    yield (
        "a blank inside a line",
        join_lines(head, f"{body[0][:9]} {body[0][9:]}", *body[1:], foot),
        bad,
        "not base64",
    )
    yield "folded by YAML", armored.replace("\n", " "), bad, "does not begin with"
    yield "a line before it", f"Signature:\n{armored}", bad, "does not begin with"
    yield "a line after it", f"{armored}Good night\n", bad, "does not begin with"
    yield "two of them", armored + armored, bad, "not base64"
    yield "an empty line within", join_lines(head, body[0], "", *body[1:], foot), bad, "empty line"
    yield "a lone surrogate", join_lines(head, "\ud800", foot), bad, "not base64"
    yield "the statement itself", MESSAGE.decode(), bad, "does not begin with"
    yield "a public key", sshkeygen.get_key_pair("ed25519").public_key, bad, "does not begin with"
    blob = parts.blob() + b"x" * (1 + -len(parts.blob()) % 3)
    loose = armor(blob).replace("A==\n", "B==\n")
    yield "loose bits in its base64", loose, bad, "not canonical"
    yield "padding in the middle", join_lines(head, "U1NIU0lH=", *body, foot), bad, "not base64"

    yield "other magic", replace(parts, magic=b"SSHSIg").armored(), bad, "not an SSHSIG"
    yield "version 0", replace(parts, version=0).armored(), unsupported, "version 0"
    yield "version 2", replace(parts, version=2).armored(), unsupported, "version 2"
    yield "reserved field", replace(parts, reserved=b"x").armored(), unsupported, "reserved field"
    yield "something behind it", replace(parts, tail=b"\0").armored(), bad, "trailing data"
    yield "no namespace", replace(parts, namespace=b"").armored(), bad, "no namespace"
    yield (
        "a namespace with a NUL",
        replace(parts, namespace=APPROVE + "\0").armored(),
        bad,
        "not printable ASCII",
    )
    yield (
        "a namespace beyond ASCII",
        replace(parts, namespace="approve@b\xfcro").armored(),
        bad,
        "not printable ASCII",
    )
    for name in ("sha1", "md5", "sha384", "SHA512", "sha512 ", "", "shake_128"):
        yield (
            f"the hash {name!r}",
            replace(parts, hash_algorithm=name).armored(),
            unsupported,
            f"hash {name!r}",
        )
    yield "no key", replace(parts, key=b"").armored(), bad, "ends too early"
    yield (
        "a key with a tail",
        replace(parts, key=parts.key + b"\0").armored(),
        bad,
        "trailing data",
    )
    certificate = sshkeygen.issue_user_certificate(
        sshkeygen.get_key_pair("ed25519"), sshkeygen.get_key_pair("ecdsa-256")
    )
    yield (
        "a certificate",
        replace(parts, key=decode_public_key_blob(certificate)).armored(),
        unsupported,
        "Certificates are not accepted",
    )
    low = encode_ssh_string("ssh-ed25519") + encode_ssh_string(bytes([1]) + bytes(31))
    # If the public key is the neutral point, (R, s) = (neutral, 0) is a valid signature of every
    # message.
    forged = encode_ssh_string("ssh-ed25519") + encode_ssh_string(bytes([1]) + bytes(63))
    yield "a key of low order", replace(parts, key=low, inner=forged).armored(), weak, "low order"

    raw = parts.inner[-64:]
    yield "no signature", replace(parts, inner=b"").armored(), bad, "ends too early"
    yield (
        "63 bytes",
        replace(
            parts, inner=encode_ssh_string("ssh-ed25519") + encode_ssh_string(raw[:63])
        ).armored(),
        bad,
        "64 bytes",
    )
    yield (
        "65 bytes",
        replace(
            parts, inner=encode_ssh_string("ssh-ed25519") + encode_ssh_string(raw + b"\0")
        ).armored(),
        bad,
        "64 bytes",
    )
    yield (
        "a tail inside",
        replace(parts, inner=parts.inner + b"\0").armored(),
        bad,
        "trailing data",
    )
    yield (
        "flags on a plain key",
        replace(parts, inner=parts.inner + b"\1\0\0\0\1").armored(),
        bad,
        "trailing data",
    )
    for algorithm in (
        "ssh-ed448",
        "ssh-rsa",
        "sk-ssh-ed25519@openssh.com",
        "ssh-ed25519\\",
        "SSH-ED25519",
        "",
    ):
        inner = encode_ssh_string(algorithm) + encode_ssh_string(raw)
        yield (
            f"the algorithm {algorithm!r}",
            replace(parts, inner=inner).armored(),
            unsupported,
            f"says {algorithm!r}",
        )

    sk = split_sshsig(get_hardware_key("ecdsa").sign(MESSAGE, APPROVE))
    webauthn = (
        encode_ssh_string("webauthn-sk-ecdsa-sha2-nistp256@openssh.com")
        + sk.inner[len(encode_ssh_string(get_hardware_key("ecdsa").type)) :]
    )
    yield (
        "webauthn",
        replace(sk, inner=webauthn).armored(),
        unsupported,
        "says 'webauthn-sk-ecdsa-sha2-nistp256@openssh.com'",
    )
    yield (
        "a hardware signature without flags",
        replace(sk, inner=sk.inner[:-5]).armored(),
        bad,
        "ends too early",
    )
    yield (
        "a hardware signature with a short counter",
        replace(sk, inner=sk.inner[:-1]).armored(),
        bad,
        "ends too early",
    )
    yield (
        "a hardware signature with a tail",
        replace(sk, inner=sk.inner + b"\0").armored(),
        bad,
        "trailing data",
    )

    p256 = split_sshsig(sshkeygen.get_key_pair("ecdsa-256").sign(MESSAGE, APPROVE))
    r, s = decode_ecdsa_signature(p256.inner)
    yield "r = 0", replace(p256, inner=encode_ecdsa_signature(0, s)).armored(), bad, "not positive"
    yield "s = 0", replace(p256, inner=encode_ecdsa_signature(r, 0)).armored(), bad, "not positive"
    yield (
        "r + n",
        replace(p256, inner=encode_ecdsa_signature(r + P256_ORDER, s)).armored(),
        bad,
        "below the order",
    )
    yield (
        "s + n",
        replace(p256, inner=encode_ecdsa_signature(r, s + P256_ORDER)).armored(),
        bad,
        "below the order",
    )
    yield (
        "a third number",
        replace(p256, inner=encode_ecdsa_signature(r, s, encode_ssh_mpint(1))).armored(),
        bad,
        "trailing data",
    )
    negative = encode_ssh_string("ecdsa-sha2-nistp256") + encode_ssh_string(
        encode_ssh_string(b"\x80" + bytes(31)) + encode_ssh_mpint(s)
    )
    yield "a negative r", replace(p256, inner=negative).armored(), bad, "not positive"
    longer = encode_ssh_string("ecdsa-sha2-nistp256") + encode_ssh_string(
        encode_ssh_string(bytes(2) + r.to_bytes(32, "big")) + encode_ssh_mpint(s)
    )
    yield (
        "an r with zeros in front",
        replace(p256, inner=longer).armored(),
        bad,
        "needless leading zeros",
    )

    rsa = split_sshsig(sshkeygen.get_key_pair("rsa-3072").sign(MESSAGE, APPROVE))
    zero_in_front = encode_ssh_string("rsa-sha2-512") + encode_ssh_string(b"\0" + rsa.inner[-384:])
    yield (
        "an rsa signature with a zero in front",
        replace(rsa, inner=zero_in_front).armored(),
        bad,
        "not as long as the RSA key",
    )
    named = encode_ssh_string("rsa-sha2-384") + encode_ssh_string(rsa.inner[-384:])
    yield (
        "rsa with a hash of its own",
        replace(rsa, inner=named).armored(),
        unsupported,
        "rsa-sha2-256 or rsa-sha2-512",
    )


def test_each_malformed_signature_is_rejected_with_its_reason_and_a_short_message() -> None:
    rows = list(generate_malformed_signatures())
    assert len({name for name, *_ in rows}) == len(rows)
    for name, armored, reason, part in rows:
        with pytest.raises(InvalidSshSignatureError) as caught:
            parse_signature(armored)
        refusal = caught.value
        assert (refusal.reason, part in str(refusal)) == (reason, True), (
            f"{name}: {refusal.reason}: {refusal}"
        )
        assert str(refusal).isprintable(), name
        assert str(refusal).endswith("."), name
        assert len(str(refusal)) < 500, name


def test_all_zero_signature_is_rejected() -> None:
    """These signatures are well formed, and verifiers that omit a check are known to accept them:
    (0, 0), s = 0, and a neutral R.
    """
    parts = split_sshsig(sshkeygen.get_key_pair("ed25519").sign(MESSAGE, APPROVE))
    for raw in (bytes(64), bytes([1]) + bytes(63), b"\xff" * 64):
        armored = replace(
            parts, inner=encode_ssh_string("ssh-ed25519") + encode_ssh_string(raw)
        ).armored()
        assert get_verification_error(armored).reason is SignatureFault.BAD_SIGNATURE


def test_ed25519_signature_with_non_canonical_s_is_rejected() -> None:
    """RFC 8032, section 5.1.7, requires s to be less than the group order L. Otherwise s + L would
    be a second encoding of the same signature.
    """
    order = 2**252 + 27742317777372353535851937790883648493
    parts = split_sshsig(sshkeygen.get_key_pair("ed25519").sign(MESSAGE, APPROVE))
    s = int.from_bytes(parts.inner[-32:], "little") + order
    armored = replace(parts, inner=parts.inner[:-32] + s.to_bytes(32, "little")).armored()
    assert get_verification_error(armored).reason is SignatureFault.BAD_SIGNATURE


def test_algorithm_unsupported_by_openssl_is_rejected_as_unsupported(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def raise_unsupported_algorithm(*_: object) -> NoReturn:
        raise UnsupportedAlgorithm("no such thing in FIPS mode")

    monkeypatch.setattr(ssh_signature, "_verify_signature_value", raise_unsupported_algorithm)
    assert (
        get_verification_error(sshkeygen.get_key_pair("ed25519").sign(MESSAGE, APPROVE)).reason
        is SignatureFault.UNSUPPORTED
    )


@given(
    st.text() | st.binary().map(armor) | st.binary().map(lambda raw: armor(b"SSHSIG\0\0\0\1" + raw))
)
@settings(deadline=None)
def test_arbitrary_signature_text_raises_only_the_invalid_signature_error(text: str) -> None:
    with pytest.raises(InvalidSshSignatureError):
        parse_signature(text)
