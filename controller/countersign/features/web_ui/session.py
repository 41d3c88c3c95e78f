"""Sessions of the web UI.

People sign in with a passkey, and the cookie is that signature. So the server stores nothing, and a
session ends when its key expires or is removed.
"""

from base64 import urlsafe_b64decode, urlsafe_b64encode
from datetime import datetime, timedelta
from functools import lru_cache
from typing import Final

from countersign.api.names import GROUP
from countersign.features.web_ui.cache import RegisteredPasskey, WebUiCache
from countersign.features.web_ui.key_recovery import recover_public_keys
from countersign.kube.times import parse_time
from countersign.signatures.passkey import PasskeyAssertion
from countersign.signatures.ssh_key import PublicKey
from countersign.signatures.ssh_signature import (
    InvalidSshSignatureError,
    armor_passkey_signature,
    build_sshsig_payload,
    parse_signature,
    verify_signature,
)
from countersign.signatures.ssh_wire import WireFault

SIGN_IN_NAMESPACE: Final = f"sign-in@{GROUP}"
"""The signature namespace of sign-ins.

They have their own, so that a sign-in signature can never be used as an approval.
"""

SESSION_LIFETIME: Final = timedelta(hours=12)
"""Signing out only deletes the cookie, so a copy of it works for this long."""
_CHALLENGE_LIFETIME: Final = timedelta(minutes=5)
"""How long somebody may take to touch their passkey."""
_COOKIE_FIELDS: Final = 5
"""A cookie is REVIEWER.TIME.CLIENT_DATA.AUTHENTICATOR_DATA.SIGNATURE.

Dots separate the fields, so each dot in the Reviewer's name is written as `~`.
"""


def build_sign_in_text(host: str, timestamp: str) -> bytes:
    return f"Sign in to {host}\nat {timestamp}\n".encode("ascii")


def build_sign_in_challenge(host: str, timestamp: str) -> bytes:
    return build_sshsig_payload(build_sign_in_text(host, timestamp), SIGN_IN_NAMESPACE)


def create_session_cookie(
    cache: WebUiCache, host: str, timestamp: str, assertion: PasskeyAssertion, now: datetime
) -> str:
    """Returns the session cookie for the reviewer who signed the challenge.

    Returns "" if no valid registered passkey signed it, or if its time is too far from `now`.
    """
    try:
        if not abs(now - parse_time(timestamp)) <= _CHALLENGE_LIFETIME:
            return ""
    except ValueError:
        return ""
    points = recover_public_keys(assertion)
    for passkey in cache.list_valid_passkeys(now):
        if any(point in passkey.key.blob for point in points) and _is_valid_sign_in(
            passkey.key, host, timestamp, assertion
        ):
            return ".".join(
                [
                    passkey.reviewer.replace(".", "~"),
                    timestamp,
                    *(urlsafe_b64encode(part).decode("ascii") for part in assertion),
                ]
            )
    return ""


def authenticate_cookie(cache: WebUiCache, host: str, cookie: str, now: datetime) -> str:
    """The Reviewer whose registered passkey signed this cookie, or ""."""
    parts = cookie.split(".")
    if len(parts) != _COOKIE_FIELDS:
        return ""
    reviewer, at = parts[0].replace("~", "."), parts[1]
    try:
        assertion = PasskeyAssertion(*(urlsafe_b64decode(part) for part in parts[2:]))
        if not timedelta() <= now - parse_time(at) + _CHALLENGE_LIFETIME <= SESSION_LIFETIME:
            return ""
    except ValueError:
        return ""
    return (
        reviewer
        if any(
            _is_valid_sign_in(passkey.key, host, at, assertion)
            for passkey in cache.list_valid_passkeys(now, reviewer)
        )
        else ""
    )


def build_signature_if_passkey_matches(
    passkeys: list[RegisteredPasskey],
    message: bytes,
    signature_namespace: str,
    assertion: PasskeyAssertion,
) -> str:
    """The armored SSHSIG from whichever of these passkeys signed the message, or "" if none did."""
    return next(
        (
            armored
            for passkey in passkeys
            if (
                armored := _build_sshsig_if_assertion_valid(
                    passkey.key, message, signature_namespace, assertion
                )
            )
        ),
        "",
    )


@lru_cache(maxsize=1024)
def _is_valid_sign_in(
    key: PublicKey, host: str, timestamp: str, assertion: PasskeyAssertion
) -> bool:
    """Verifies a sign-in signature.

    The result is cached, since a browser sends the same cookie with each request.
    """
    return bool(
        _build_sshsig_if_assertion_valid(
            key, build_sign_in_text(host, timestamp), SIGN_IN_NAMESPACE, assertion
        )
    )


def _build_sshsig_if_assertion_valid(
    key: PublicKey, message: bytes, signature_namespace: str, assertion: PasskeyAssertion
) -> str:
    try:
        armored = armor_passkey_signature(key, signature_namespace, assertion)
        verify_signature(parse_signature(armored), message, signature_namespace)
    except InvalidSshSignatureError, WireFault:
        return ""
    return armored
