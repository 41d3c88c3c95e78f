"""Signatures that a browser makes with a passkey: `ssh-keygen` accepts all that we accept."""

import pytest

from countersign.signatures.passkey import Answer
from countersign.signatures.ssh_key import KeyRefused, parse_public_key
from countersign.signatures.ssh_signature import (
    APPROVE,
    REJECT,
    SignatureFault,
    SignatureRefused,
    armored_passkey,
    parse_signature,
    verify,
    wrap,
)
from countersign.signatures.ssh_wire import WireFault
from tests.support import sshkeygen
from tests.support.authenticator import USER_PRESENT, USER_VERIFIED, SoftwareAuthenticator

HOST = "countersign.example.com"
MESSAGE = b'kube-countersign.dev/v1alpha1\noperation: "DELETE"\n'
SYNCED = 0x08 | 0x10


@pytest.fixture(scope="module")
def phone():
    return SoftwareAuthenticator("ecdsa", HOST)


@pytest.mark.parametrize(
    "more",
    [
        "",
        ',"crossOrigin":false',
        ',"crossOrigin":false,"other_keys_can_be_added_here":"see the specification"',
    ],
)
@pytest.mark.parametrize(
    "flags", [USER_PRESENT | USER_VERIFIED, USER_PRESENT | USER_VERIFIED | SYNCED]
)
def test_what_a_browser_signs_on_our_page(phone, flags, more):
    armored = phone.sign_in_browser(MESSAGE, APPROVE, flags=flags, more=more)
    signature = parse_signature(armored)
    verify(signature, MESSAGE, APPROVE)
    assert signature.key == parse_public_key(phone.public_key)
    assert (signature.key.site, signature.key.hardware) == (HOST, False), (
        "a passkey may be on several devices"
    )
    assert sshkeygen.verifies(phone.public_key, MESSAGE, armored, APPROVE)


@pytest.mark.parametrize(
    ("asked", "why"),
    [
        ({"origin": "https://evil.example"}, "https://evil.example"),
        ({"origin": f"http://{HOST}"}, f"http://{HOST}"),
        ({"origin": f"https://{HOST}:8443"}, ":8443"),
        ({"more": ',"crossOrigin":true'}, "frame"),
        ({"more": ',"crossOrigin":true,"crossOrigin":false'}, "not JSON"),
        ({"more": ',"crossOrigin":false,"topOrigin":"https://evil.example"'}, "frame"),
        ({"more": "garbage"}, "not JSON"),
        ({"extensions": b"x"}, "extensions"),
        ({"flags": USER_VERIFIED}, "without a touch"),
        ({"flags": USER_PRESENT}, "did not verify its user"),
        ({"flags": USER_PRESENT | USER_VERIFIED | 0x40}, "flags 0x45"),
    ],
)
def test_what_ssh_keygen_would_accept_or_not_and_we_refuse(phone, asked, why):
    with pytest.raises(SignatureRefused, match=why):
        verify(parse_signature(phone.sign_in_browser(MESSAGE, APPROVE, **asked)), MESSAGE, APPROVE)


@pytest.mark.parametrize(
    ("message", "namespace", "reason"),
    [(MESSAGE + b"x", APPROVE, "BadSignature"), (MESSAGE, REJECT, "WrongNamespace")],
)
def test_another_text_or_verdict(phone, message, namespace, reason):
    signature = parse_signature(phone.sign_in_browser(MESSAGE, APPROVE))
    with pytest.raises(SignatureRefused) as caught:
        verify(signature, message, namespace)
    assert caught.value.reason == reason


def test_a_document_for_another_text_under_a_sound_signature(phone):
    """The browser signed something else, and the page passes it off as this."""
    other = parse_signature(phone.sign_in_browser(b"sign in", APPROVE))
    with pytest.raises(SignatureRefused) as caught:
        verify(other, MESSAGE, APPROVE)
    assert caught.value.reason is SignatureFault.BAD_SIGNATURE


def test_the_page_makes_the_same_signature_of_a_browsers_answer(phone):
    answer = phone.answer(wrap(MESSAGE, APPROVE))
    armored = armored_passkey(parse_public_key(phone.public_key), APPROVE, Answer(*answer))
    verify(parse_signature(armored), MESSAGE, APPROVE)
    assert sshkeygen.verifies(phone.public_key, MESSAGE, armored, APPROVE)
    for broken in ((answer[0], answer[1] + b"x", answer[2]), (answer[0], answer[1], b"no DER")):
        with pytest.raises(WireFault):
            armored_passkey(parse_public_key(phone.public_key), APPROVE, Answer(*broken))


def test_a_passkey_signs_as_a_passkey_alone(phone):
    """A local program that talks to the authenticator itself could sign without the browser's
    document.
    """
    with pytest.raises(SignatureRefused, match="webauthn-sk-ecdsa"):
        parse_signature(phone.sign(MESSAGE, APPROVE))
    with pytest.raises(SignatureRefused, match="signs with sk-ecdsa"):
        parse_signature(SoftwareAuthenticator("ecdsa").sign_in_browser(MESSAGE, APPROVE))


def test_ed25519_passkeys_are_unknown_to_openssh():
    with pytest.raises(KeyRefused, match="OpenSSH does not support passkeys"):
        parse_public_key(SoftwareAuthenticator("ed25519", HOST).public_key)
