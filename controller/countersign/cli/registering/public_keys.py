"""Loads a person's public SSH keys from a file, a URL or a literal key.

GitHub, GitLab and similar services list each user's keys at a URL.
"""

import os.path
import re
from base64 import b64encode
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from http.client import HTTPException
from time import monotonic
from typing import Final, NamedTuple, Self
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

from countersign.cli.registering.saved_keys import MAX_KEY_FILE_BYTES, extract_key_lines
from countersign.kube.document import JsonObject, get_string
from countersign.kube.errors import CountersignError
from countersign.kube.times import render_time
from countersign.signatures.ssh_key import InvalidKeyError, PublicKey, parse_public_key

_FETCH_TIMEOUT: Final = 10.0
_KEY_DATA: Final = re.compile(r"\sAAAA[A-Za-z0-9+/]{60}")
DEFAULT_PASSKEY_LIFETIME: Final = timedelta(days=90)


type FoundKey = tuple[str, PublicKey]
"""A public key's comment, and the key."""


@dataclass(frozen=True, slots=True)
class FoundKeys:
    """The valid keys in a source. `errors` says why each of the other keys cannot be registered."""

    keys: tuple[FoundKey, ...]
    errors: tuple[str, ...]


class KeyExpiry(NamedTuple):
    """The `notAfter` values for new SSH keys and passkeys; "" means no expiry.

    Passkeys always expire (decision/passkeys.py).
    """

    keys: str
    passkeys: str

    @classmethod
    def from_lifetime(cls, lifetime: timedelta | None, now: datetime) -> Self:
        """Returns the expiry times for keys that are registered at `now`.

        The passkey expiry is rounded down to midnight, so that a fast local clock does not push it
        over the allowed lifetime. It is always at least an hour after `now`.
        """
        passkeys = (now + (lifetime or DEFAULT_PASSKEY_LIFETIME)).replace(
            hour=0, minute=0, second=0
        )
        return cls(
            render_time(now + lifetime) if lifetime else "",
            render_time(max(passkeys, now + timedelta(hours=1))),
        )


def load_public_keys(source: str) -> FoundKeys:
    """Load public keys from a file, an https:// URL, or a literal key.

    Each key is returned with its comment. Raises CountersignError.
    """
    return parse_key_lines(_read_source_lines(source), source)


def parse_key_lines(lines: Sequence[str], source: str) -> FoundKeys:
    """Raises CountersignError, which begins with `source`, if no line is a valid key."""
    found: dict[bytes, FoundKey] = {}
    errors = []
    for line in lines:
        if len(_KEY_DATA.findall(line)) > 1:
            raise CountersignError(
                f"{source}: one line has several keys, as after joining files that lack a final newline. Put each key on a line of its own."
            )
        try:
            key = parse_public_key(line)
        except InvalidKeyError as error:
            errors.append(str(error))
        else:
            found.setdefault(key.blob, (" ".join(line.split()[2:]), key))
    if not found and not errors and "://" in source:
        raise CountersignError(
            f"{source}: there is no public key in it. GitHub lists only authentication keys there; signing keys are at "
            "https://api.github.com/users/USER/ssh_signing_keys. Pass one with --keys 'KEY', or ask the person for their .pub file."
        )
    if not found:
        raise CountersignError(
            f"{source}: {errors[0] if errors else 'there is no public key in it. Ask the person for their .pub file.'}"
        )
    return FoundKeys(tuple(found.values()), tuple(errors))


def _read_source_lines(source: str) -> list[str]:
    """Returns the lines of the source.

    Raises CountersignError if the source cannot be a list of public keys.
    """
    if re.match(r"\s*\S+\s+AAAA", source):
        return extract_key_lines(source.encode(errors="replace"))
    saved = _download_keys(source) if "://" in source else _read_key_file(source)
    if len(saved) > MAX_KEY_FILE_BYTES:
        raise CountersignError(
            f"{source} is longer than {MAX_KEY_FILE_BYTES // 1024} KiB, which is too large for a list of public keys. Specify the person's .pub file."
        )
    lines = extract_key_lines(saved)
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


def partition_registered_keys(
    registered_keys: Sequence[JsonObject], source_keys: Sequence[FoundKey]
) -> tuple[list[JsonObject], list[JsonObject]]:
    """Splits a Reviewer's spec.keys into the entries that are in `source_keys`, and the others."""
    data = {b64encode(key.blob).decode("ascii") for _, key in source_keys}
    remaining = [
        each for each in registered_keys if get_string(each, "publicKey").split()[1] in data
    ]
    return remaining, [each for each in registered_keys if each not in remaining]


def list_passkeys(keys: Sequence[JsonObject]) -> list[JsonObject]:
    """Returns the keys of a Reviewer that a browser created."""
    return [key for key in keys if _get_passkey_hostname(get_string(key, "publicKey"))]


def _get_passkey_hostname(public_key: str) -> str:
    try:
        return parse_public_key(public_key).site
    except InvalidKeyError:
        return ""


def compute_key_fingerprint(key_entry: JsonObject) -> str:
    """Returns the fingerprint of an entry of spec.keys.

    Returns "" if Countersign no longer accepts that key.
    """
    try:
        return parse_public_key(get_string(key_entry, "publicKey")).fingerprint
    except InvalidKeyError:
        return ""


def build_new_key_entries(
    source_keys: Sequence[FoundKey], registered_keys: Sequence[JsonObject], expiry: KeyExpiry
) -> list[dict[str, str]]:
    """Returns spec.keys entries for the keys that are not registered yet.

    Each entry is named after the key's comment, or else after its type.
    """
    known = {get_string(each, "publicKey").split()[1] for each in registered_keys}
    names = {get_string(each, "name") for each in registered_keys}
    made = []
    for comment, key in source_keys:
        encoded = b64encode(key.blob).decode("ascii")
        if encoded not in known:
            until = expiry.passkeys if key.site else expiry.keys
            name = _choose_unused_name(
                re.sub(r"[^A-Za-z0-9._]+", "-", comment or key.type).strip("-._")[:50] or "key",
                names,
            )
            names.add(name)
            made.append(
                {"name": name, "publicKey": f"{key.type} {encoded}"}
                | ({"notAfter": until} if until else {})
            )
    return made


def _choose_unused_name(name: str, used_names: Collection[str]) -> str:
    number = 1
    while (tried := name if number == 1 else f"{name}-{number}") in used_names:
        number += 1
    return tried


def _read_key_file(file: str) -> bytes:
    """Raises CountersignError if the file cannot be read."""
    try:
        with open(os.path.expanduser(file), "rb") as stream:  # noqa: PTH111, PTH123  # pathlib raises an error for ~USER if that user does not exist
            return stream.read(MAX_KEY_FILE_BYTES + 1)
    except OSError as error:
        raise CountersignError(
            f"{file} cannot be read: {error.strerror}. Check the path and its permissions."
        ) from None


def _download_keys(url: str) -> bytes:
    """Raises CountersignError if the download fails."""
    # This URL opener has no handler for http:// or file://, so a redirect cannot lead to such a
    # URL.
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
    ends = monotonic() + _FETCH_TIMEOUT
    page = b""
    try:
        with opener.open(url, timeout=_FETCH_TIMEOUT) as answer:
            while (part := answer.read1(MAX_KEY_FILE_BYTES)) and len(page) <= MAX_KEY_FILE_BYTES:
                page += part
                if monotonic() > ends:
                    # This timeout is caught below, and reported like any other failed download.
                    raise TimeoutError("it takes too long")
    except HTTPError as error:
        error.close()
        raise CountersignError(
            f"{url} returned {error.code} {error.reason}. Check the URL and the username in it."
        ) from None
    except (OSError, HTTPException, ValueError) as error:
        raise CountersignError(
            f"{url} cannot be read: {error}. Check the URL, which must use https, or download the keys and specify that file."
        ) from None
    return page
