"""The addresses for messages to people: a folder with a file for each name, as the kubelet mounts a
Secret (docs/notifications.md).
"""

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from countersign.api.types import Reviewer
from countersign.api.usernames import folded

EVERYONE: Final = "everyone"
_TEAM: Final = "team_"  # no Reviewer's name has an underscore
_NO_KEY: Final = re.compile(r"[^-._a-zA-Z0-9]")  # what a key of a Secret cannot contain
_MAIL: Final = re.compile(
    r"(?P<before>mailtos?://(?!.*[?&]b?cc=).*[?&]to=)(?P<people>[^&]*)(?P<after>.*)", re.IGNORECASE
)


@dataclass(frozen=True, slots=True, order=True)
class Address:
    """A URL under one name. Nothing prints `url`: it may contain a password."""

    name: str
    url: str = field(repr=False)


@dataclass(frozen=True, slots=True)
class AddressBook:
    """Addresses by name. `faults`: a sentence for each line that is no address."""

    entries: Mapping[str, frozenset[Address]] = field(default_factory=dict)
    faults: tuple[str, ...] = ()

    def all(self) -> frozenset[Address]:
        return frozenset().union(*self.entries.values())

    def of_reviewer(self, reviewer: Reviewer) -> frozenset[Address]:
        """All addresses for this person: their own, those of their teams, and everyone's."""
        usernames = (_NO_KEY.sub("_", each) for each in reviewer.usernames)
        return self._under(
            [reviewer.meta.name, *usernames, *(_TEAM + team for team in reviewer.teams), EVERYONE]
        )

    def of_users(
        self, usernames: Iterable[str], reviewers: Iterable[Reviewer]
    ) -> frozenset[Address]:
        """The own addresses of these users, whether they are Reviewers or not."""
        users = frozenset(usernames)
        names = set(map(folded, users))
        registered = {
            reviewer.meta.name
            for reviewer in reviewers
            if names.intersection((reviewer.meta.name, *reviewer.known_as))
        }
        return self._under(registered | {_NO_KEY.sub("_", user) for user in users})

    def _under(self, names: Iterable[str]) -> frozenset[Address]:
        return frozenset(address for name in names for address in self.entries.get(name, ()))


def read_folder(folder: Path) -> Mapping[str, str]:
    """The text of each entry; empty without a folder.

    This call blocks. Raises OSError, for example while the kubelet replaces the files.
    """
    if not folder.is_dir():
        return {}
    files = sorted(file for file in folder.iterdir() if not file.name.startswith("."))
    return {file.name: file.read_text(errors="replace") for file in files}


def each_recipient(url: str) -> tuple[str, ...]:
    """Splits the URL of a mail to several people into one URL for each.

    So a person who also has their own line gets the mail only once.
    """
    mail = _MAIL.fullmatch(url)
    people = [person for person in re.split("(?i:,|%2C)", mail["people"]) if person] if mail else []
    return (
        tuple(f"{mail['before']}{person}{mail['after']}" for person in people)
        if mail and people
        else (url,)
    )


def parse_book(texts: Mapping[str, str], fault: Callable[[str], str]) -> AddressBook:
    """Each line is a URL. `fault` says why one cannot be used, "" if it can."""
    entries: defaultdict[str, set[Address]] = defaultdict(set)
    faults: list[str] = []
    for name, text in texts.items():
        for number, line in enumerate(text.splitlines(), 1):
            if not (url := line.strip()):
                continue
            if why := fault(url):
                faults.append(f"line {number} of {name} {why}")
            else:
                entries[name].update(Address(name, each) for each in each_recipient(url))
    return AddressBook({name: frozenset(entry) for name, entry in entries.items()}, tuple(faults))
