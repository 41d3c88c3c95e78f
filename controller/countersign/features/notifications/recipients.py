"""Reads the recipients of notifications from a mounted Secret.

The Secret is a directory with one file of URLs per recipient name
(docs/administration/notify-reviewers.md).
"""

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from countersign.api.types import Reviewer
from countersign.api.usernames import casefold_username

EVERYONE: Final = "everyone"
ON_DELETION: Final = "on_deletion"
_LIKE_ON_DELETION: Final = re.compile(r"on[-_.]?delet(e|ions?)", re.IGNORECASE)
_BETWEEN_URLS: Final = re.compile(r"[,;\s]+(?=\w+://)")
# A `#` inside a URL begins no comment, since `slack://…/#channel` has one
_COMMENT_START: Final = re.compile(r"(?:^|\s)#")
# This prefix cannot clash with a Reviewer's name, which never has an underscore
_TEAM_PREFIX: Final = "team_"
# Characters that are not allowed in a Secret's key
_INVALID_KEY_CHARS: Final = re.compile(r"[^-._a-zA-Z0-9]")
# Splits `mailto://HOST?to=A,B&from=C` around `A,B`. It matches no URL that has `cc=` or `bcc=`.
_MAIL_URL: Final = re.compile(
    r"(?P<before>mailtos?://(?!.*[?&]b?cc=).*[?&]to=)(?P<people>[^&]*)(?P<after>.*)", re.IGNORECASE
)


@dataclass(frozen=True, slots=True, order=True)
class Address:
    """A notification URL and the name of its recipient.

    Never print `url`: it may contain a password.
    """

    name: str
    url: str = field(repr=False)


@dataclass(frozen=True, slots=True)
class Recipients:
    """Notification addresses by recipient name.

    `errors` has a message for each invalid line and misspelt key. The addresses in
    `on_deletion` are not among the `entries`, since they get nothing but deletions (deletions.py).
    """

    entries: Mapping[str, frozenset[Address]] = field(default_factory=dict)
    errors: tuple[str, ...] = ()
    on_deletion: frozenset[Address] = frozenset()

    def list_all_addresses(self) -> frozenset[Address]:
        return frozenset().union(*self.entries.values())

    def find_reviewer_addresses(self, reviewer: Reviewer) -> frozenset[Address]:
        """Returns the reviewer's own addresses, those of their teams, and those of `everyone`."""
        usernames = (_INVALID_KEY_CHARS.sub("_", each) for each in reviewer.usernames)
        return self._find_addresses_by_name(
            [
                reviewer.meta.name,
                *usernames,
                *(_TEAM_PREFIX + team for team in reviewer.teams),
                EVERYONE,
            ]
        )

    def find_user_addresses(
        self, usernames: Iterable[str], reviewers: Iterable[Reviewer]
    ) -> frozenset[Address]:
        """The personal addresses of these users, whether or not they are Reviewers."""
        users = frozenset(usernames)
        names = set(map(casefold_username, users))
        registered = {
            reviewer.meta.name
            for reviewer in reviewers
            if names.intersection((reviewer.meta.name, *reviewer.known_as))
        }
        return self._find_addresses_by_name(
            registered | {_INVALID_KEY_CHARS.sub("_", user) for user in users}
        )

    def _find_addresses_by_name(self, names: Iterable[str]) -> frozenset[Address]:
        return frozenset(address for name in names for address in self.entries.get(name, ()))


def read_mounted_secret(folder: Path) -> Mapping[str, str]:
    """The content of each file by its name; empty if the directory does not exist.

    This call blocks. Raises OSError, for example while the kubelet replaces the files.
    """
    if not folder.is_dir():
        return {}
    files = sorted(file for file in folder.iterdir() if not file.name.startswith("."))
    return {file.name: file.read_text(encoding="utf-8-sig", errors="replace") for file in files}


def split_mail_url_by_recipient(url: str) -> tuple[str, ...]:
    """Splits a mail URL with several recipients into one URL per recipient.

    This way, a person who also has their own entry gets the mail only once.
    """
    mail = _MAIL_URL.fullmatch(url)
    people = [person for person in re.split("(?i:,|%2C)", mail["people"]) if person] if mail else []
    return (
        tuple(f"{mail['before']}{person}{mail['after']}" for person in people)
        if mail and people
        else (url,)
    )


def _split_urls(line: str, check_url: Callable[[str], str]) -> list[str]:
    """Splits a list of addresses, but not one address that has a list of links as a parameter."""
    line = _COMMENT_START.split(line)[0].strip().rstrip(", \t")
    if not line:
        return []
    urls = _BETWEEN_URLS.split(line)
    has_second_address = any(not check_url(url) for url in urls[1:])
    return urls if has_second_address else [line]


def parse_recipients(
    url_lists_by_name: Mapping[str, str], check_url: Callable[[str], str]
) -> Recipients:
    """Parses lines of URLs. `check_url` returns why a URL is invalid, or "" if it is valid."""
    entries: defaultdict[str, set[Address]] = defaultdict(set)
    faults: list[str] = []
    for name, text in url_lists_by_name.items():
        if name != ON_DELETION and _LIKE_ON_DELETION.fullmatch(name):
            faults.append(f"the key {name} gets no notifications: rename it to {ON_DELETION}")
            continue
        for number, line in enumerate(text.splitlines(), 1):
            for url in _split_urls(line, check_url):
                if why := check_url(url):
                    faults.append(f"line {number} of {name} {why}")
                else:
                    entries[name].update(
                        Address(name, each) for each in split_mail_url_by_recipient(url)
                    )
    on_deletion = frozenset(entries.pop(ON_DELETION, ()))
    return Recipients(
        {name: frozenset(entry) for name, entry in entries.items()}, tuple(faults), on_deletion
    )
