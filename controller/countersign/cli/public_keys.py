"""The public keys of a person, from a file or from the page that GitHub, GitLab and other forges
serve.
"""

import os.path
import re
from base64 import b64encode
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from http.client import HTTPException
from time import monotonic
from typing import Final, NamedTuple, Self, TypeAlias
from urllib.error import HTTPError
from urllib.request import (
    HTTPDefaultErrorHandler,
    HTTPErrorProcessor,
    HTTPRedirectHandler,
    HTTPSHandler,
    OpenerDirector,
    ProxyHandler,
    UnknownHandler,
    getproxies,
)

from countersign.cli.saved_keys import MOST_BYTES, key_lines
from countersign.kube.document import JsonObject, text
from countersign.kube.errors import CountersignError
from countersign.kube.times import render_time
from countersign.signatures.ssh_key import KeyRefused, PublicKey, parse_public_key

_SECONDS: Final = 10.0
PASSKEYS_LAST: Final = timedelta(days=90)


FoundKey: TypeAlias = tuple[str, PublicKey]
"""A comment and its key."""


@dataclass(frozen=True, slots=True)
class FoundKeys:
    """`refused` says why the others cannot be registered."""

    keys: tuple[FoundKey, ...]
    refused: tuple[str, ...]


class Expiry(NamedTuple):
    """Until when keys are registered, as `notAfter`; "" is for good.

    Passkeys always expire (decision/passkeys.py).
    """

    keys: str
    passkeys: str

    @classmethod
    def of(cls, lasts: timedelta | None, now: datetime) -> Self:
        """Whole days, so that a clock that is ahead does no harm."""
        passkeys = (now + (lasts or PASSKEYS_LAST)).replace(hour=0, minute=0, second=0)
        return cls(
            render_time(now + lasts) if lasts else "",
            render_time(max(passkeys, now + timedelta(hours=1))),
        )


def keys_at(source: str) -> FoundKeys:
    """Read a file, a URL that begins with https://, or a key itself.

    Each key comes with its comment. Raises CountersignError.
    """
    found: dict[bytes, FoundKey] = {}
    refused = []
    for line in _lines(source):
        try:
            key = parse_public_key(line)
        except KeyRefused as error:
            refused.append(str(error))
        else:
            found.setdefault(key.blob, (" ".join(line.split()[2:]), key))
    if not found and not refused and "://" in source:
        raise CountersignError(
            f"{source}: there is no public key in it. GitHub lists only authentication keys there; signing keys are at "
            "https://api.github.com/users/USER/ssh_signing_keys. Pass one with --keys 'KEY', or ask the person for their .pub file."
        )
    if not found:
        raise CountersignError(
            f"{source}: {refused[0] if refused else 'there is no public key in it. Ask the person for their .pub file.'}"
        )
    return FoundKeys(tuple(found.values()), tuple(refused))


def _lines(source: str) -> list[str]:
    """Raises CountersignError if this cannot be a list of public keys."""
    if re.match(r"\s*\S+\s+AAAA", source):
        return key_lines(source.encode(errors="replace"))
    saved = _fetched(source) if "://" in source else _read(source)
    if len(saved) > MOST_BYTES:
        raise CountersignError(
            f"{source} is longer than {MOST_BYTES // 1024} KiB, which is too large for a list of public keys. Specify the person's .pub file."
        )
    lines = key_lines(saved)
    if any("PRIVATE KEY-----" in line for line in lines):
        raise CountersignError(
            f"{source} is a private key. Specify the public key instead: {source}.pub"
        )
    if any(line.startswith("PuTTY-User-Key-File") for line in lines):
        raise CountersignError(
            f"{source} is a private key. Open it in PuTTYgen, and specify the file that `Save public key` writes."
        )
    if lines and lines[0].startswith("<"):
        raise CountersignError(
            f"{source} is a web page, perhaps one that asks for a login. Open it in a browser, save the keys, and specify that file."
        )
    return lines


def divided(
    registered: Sequence[JsonObject], found: Sequence[FoundKey]
) -> tuple[list[JsonObject], list[JsonObject]]:
    """The entries of a Reviewer's spec.keys that are among the found keys, and the others."""
    data = {b64encode(key.blob).decode("ascii") for _, key in found}
    kept = [each for each in registered if text(each, "publicKey").split()[1] in data]
    return kept, [each for each in registered if each not in kept]


def passkeys_of(keys: Sequence[JsonObject]) -> list[JsonObject]:
    """Those of a Reviewer's keys that a browser created."""
    return [key for key in keys if _site(text(key, "publicKey"))]


def _site(public_key: str) -> str:
    try:
        return parse_public_key(public_key).site
    except KeyRefused:
        return ""


def fingerprint(registered: JsonObject) -> str:
    """That of an entry of spec.keys; "" for a key that we no longer accept."""
    try:
        return parse_public_key(text(registered, "publicKey")).fingerprint
    except KeyRefused:
        return ""


def entries(
    found: Sequence[FoundKey], registered: Sequence[JsonObject], expiry: Expiry
) -> list[dict[str, str]]:
    """What a Reviewer's spec.keys lacks of these. Each is named by its comment, or by its type."""
    known = {text(each, "publicKey").split()[1] for each in registered}
    names = {text(each, "name") for each in registered}
    made = []
    for comment, key in found:
        encoded = b64encode(key.blob).decode("ascii")
        if encoded not in known:
            until = expiry.passkeys if key.site else expiry.keys
            name = _free_name(
                re.sub(r"[^A-Za-z0-9._]+", "-", comment or key.type).strip("-._")[:50] or "key",
                names,
            )
            names.add(name)
            made.append(
                {"name": name, "publicKey": f"{key.type} {encoded}"}
                | ({"notAfter": until} if until else {})
            )
    return made


def _free_name(name: str, taken: Collection[str]) -> str:
    number = 1
    while (tried := name if number == 1 else f"{name}-{number}") in taken:
        number += 1
    return tried


def _read(file: str) -> bytes:
    """Raises CountersignError."""
    try:
        with open(os.path.expanduser(file), "rb") as stream:  # noqa: PTH111, PTH123  # pathlib fails for ~NOBODY
            return stream.read(MOST_BYTES + 1)
    except OSError as error:
        raise CountersignError(
            f"{file} cannot be read: {error.strerror}. Check the path and its permissions."
        ) from None


def _fetched(url: str) -> bytes:
    """Raises CountersignError."""
    # Without a handler for plain HTTP and files, no redirect can lead there.
    opener = OpenerDirector()
    opener.add_handler(
        ProxyHandler({scheme: proxy for scheme, proxy in getproxies().items() if scheme == "https"})
    )
    for handler in (
        UnknownHandler,
        HTTPSHandler,
        HTTPDefaultErrorHandler,
        HTTPRedirectHandler,
        HTTPErrorProcessor,
    ):
        opener.add_handler(handler())
    ends = monotonic() + _SECONDS
    page = b""
    try:
        with opener.open(url, timeout=_SECONDS) as answer:
            while (part := answer.read1(MOST_BYTES)) and len(page) <= MOST_BYTES:
                page += part
                if monotonic() > ends:
                    raise TimeoutError("it takes too long")  # told like every other failure
    except HTTPError as error:
        raise CountersignError(
            f"{url} returned {error.code} {error.reason}. Check the URL and the username in it."
        ) from None
    except (OSError, HTTPException, ValueError) as error:
        raise CountersignError(
            f"{url} cannot be read: {error}. Check the URL, which must use https, or download the keys and specify that file."
        ) from None
    return page
