"""Passkey signatures made by a browser. `ssh-keygen` must accept every signature that we accept."""

import pytest

from countersign.signatures.passkey import PasskeyAssertion
from countersign.signatures.ssh_key import InvalidKeyError, parse_public_key
from countersign.signatures.ssh_signature import (
    APPROVE,
    REJECT,
    InvalidSshSignatureError,
    SignatureFault,
    armor_passkey_signature,
    build_sshsig_payload,
    parse_signature,
    verify_signature,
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
def test_passkey_signature_from_our_web_ui_is_accepted_by_us_and_ssh_keygen(phone, flags, more):
    armored = phone.sign_in_browser(MESSAGE, APPROVE, flags=flags, more=more)
    signature = parse_signature(armored)
    verify_signature(signature, MESSAGE, APPROVE)
    assert signature.key == parse_public_key(phone.public_key)
    assert (signature.key.site, signature.key.hardware) == (HOST, False), (
        "a passkey may be on several devices"
    )
    assert sshkeygen.is_accepted_by_ssh_keygen(phone.public_key, MESSAGE, armored, APPROVE)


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
def test_invalid_passkey_assertion_is_rejected_whatever_ssh_keygen_does(phone, asked, why):
    with pytest.raises(InvalidSshSignatureError, match=why):
        verify_signature(
            parse_signature(phone.sign_in_browser(MESSAGE, APPROVE, **asked)), MESSAGE, APPROVE
        )


@pytest.mark.parametrize(
    ("message", "namespace", "reason"),
    [(MESSAGE + b"x", APPROVE, "BadSignature"), (MESSAGE, REJECT, "WrongNamespace")],
)
def test_passkey_signature_for_another_message_or_verdict_is_rejected(
    phone, message, namespace, reason
):
    signature = parse_signature(phone.sign_in_browser(MESSAGE, APPROVE))
    with pytest.raises(InvalidSshSignatureError) as caught:
        verify_signature(signature, message, namespace)
    assert caught.value.reason == reason


def test_valid_passkey_assertion_for_another_challenge_is_rejected(phone):
    """The browser signed a different challenge, and the web UI presents that as a signature of this
    message.
    """
    other = parse_signature(phone.sign_in_browser(b"sign in", APPROVE))
    with pytest.raises(InvalidSshSignatureError) as caught:
        verify_signature(other, MESSAGE, APPROVE)
    assert caught.value.reason is SignatureFault.BAD_SIGNATURE


def test_web_ui_converts_a_webauthn_assertion_into_a_valid_ssh_signature(phone):
    answer = phone.build_webauthn_assertion(build_sshsig_payload(MESSAGE, APPROVE))
    armored = armor_passkey_signature(
        parse_public_key(phone.public_key), APPROVE, PasskeyAssertion(*answer)
    )
    verify_signature(parse_signature(armored), MESSAGE, APPROVE)
    assert sshkeygen.is_accepted_by_ssh_keygen(phone.public_key, MESSAGE, armored, APPROVE)
    for broken in ((answer[0], answer[1] + b"x", answer[2]), (answer[0], answer[1], b"no DER")):
        with pytest.raises(WireFault):
            armor_passkey_signature(
                parse_public_key(phone.public_key), APPROVE, PasskeyAssertion(*broken)
            )


def test_passkey_and_hardware_key_signature_formats_are_not_interchangeable(phone):
    """Otherwise a local program that talks directly to the authenticator could sign without the
    browser's clientDataJSON.
    """
    with pytest.raises(InvalidSshSignatureError, match="webauthn-sk-ecdsa"):
        parse_signature(phone.sign(MESSAGE, APPROVE))
    with pytest.raises(InvalidSshSignatureError, match="signs with sk-ecdsa"):
        parse_signature(SoftwareAuthenticator("ecdsa").sign_in_browser(MESSAGE, APPROVE))


def test_ed25519_passkey_is_rejected_because_openssh_does_not_support_it():
    with pytest.raises(InvalidKeyError, match="OpenSSH does not support passkeys"):
        parse_public_key(SoftwareAuthenticator("ed25519", HOST).public_key)
