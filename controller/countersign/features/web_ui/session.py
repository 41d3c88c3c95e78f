"""Who is looking at the page.

People sign in by a passkey, and the cookie is that signature: nothing is kept here, and it ends
with the key.
"""

from base64 import urlsafe_b64decode, urlsafe_b64encode
from datetime import datetime, timedelta
from functools import lru_cache
from typing import Final

from countersign.api.names import GROUP
from countersign.features.web_ui.cache import Book, Passkey
from countersign.features.web_ui.key_recovery import possible_keys
from countersign.kube.times import parse_time
from countersign.signatures.passkey import Answer
from countersign.signatures.ssh_key import PublicKey
from countersign.signatures.ssh_signature import (
    SignatureRefused,
    armored_passkey,
    parse_signature,
    verify,
    wrap,
)
from countersign.signatures.ssh_wire import WireFault

SIGN_IN: Final = f"sign-in@{GROUP}"
"""Its own signature namespace: no signature that lets somebody look can pass for an approval."""

STAYS: Final = timedelta(days=30)
_FRESH: Final = timedelta(minutes=5)
"""How long somebody may take to touch their passkey."""
_FIELDS: Final = 5


def sign_in_text(host: str, at: str) -> bytes:
    return f"Sign in to {host}\nat {at}\n".encode("ascii")


def challenge(host: str, at: str) -> bytes:
    return wrap(sign_in_text(host, at), SIGN_IN)


def begin(book: Book, host: str, at: str, answer: Answer, now: datetime) -> str:
    """The cookie of the person who signed; "" if nobody's passkey did, or if it was too long
    ago.
    """
    try:
        if not abs(now - parse_time(at)) <= _FRESH:
            return ""
    except ValueError:
        return ""
    points = possible_keys(answer)
    for passkey in book.passkeys(now):
        if any(point in passkey.key.blob for point in points) and _signed(
            passkey.key, host, at, answer
        ):
            return ".".join(
                [
                    passkey.reviewer.replace(".", "~"),
                    at,
                    *(urlsafe_b64encode(part).decode("ascii") for part in answer),
                ]
            )
    return ""


def who(book: Book, host: str, cookie: str, now: datetime) -> str:
    """The Reviewer whose registered passkey signed this cookie, or ""."""
    parts = cookie.split(".")
    if len(parts) != _FIELDS:
        return ""
    reviewer, at = parts[0].replace("~", "."), parts[1]
    try:
        answer = Answer(*(urlsafe_b64decode(part) for part in parts[2:]))
        if not timedelta() <= now - parse_time(at) + _FRESH <= STAYS:
            return ""
    except ValueError:
        return ""
    return (
        reviewer
        if any(_signed(passkey.key, host, at, answer) for passkey in book.passkeys(now, reviewer))
        else ""
    )


def signature_of(passkeys: list[Passkey], message: bytes, namespace: str, answer: Answer) -> str:
    """The SSHSIG by the one of these passkeys that signed; "" if none did."""
    return next(
        (
            armored
            for passkey in passkeys
            if (armored := _proof(passkey.key, message, namespace, answer))
        ),
        "",
    )


@lru_cache(maxsize=1024)
def _signed(key: PublicKey, host: str, at: str, answer: Answer) -> bool:
    """Cached, since each request of a browser brings the same cookie."""
    return bool(_proof(key, sign_in_text(host, at), SIGN_IN, answer))


def _proof(key: PublicKey, message: bytes, namespace: str, answer: Answer) -> str:
    try:
        armored = armored_passkey(key, namespace, answer)
        verify(parse_signature(armored), message, namespace)
    except (SignatureRefused, WireFault):
        return ""
    return armored
