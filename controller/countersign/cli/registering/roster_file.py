"""Reads the roster of `sync`, such as docs/examples/roster.yaml.

`sync` takes away whatever a roster lacks, so every doubt is an error. This module reads YAML's
nodes and not its values. Nodes have line numbers, show a repeated field, and keep `007` as text.
"""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final, NamedTuple

import yaml

from countersign.api.usernames import casefold_username
from countersign.api.v1alpha1.base import DNS_SUBDOMAIN, WORD
from countersign.api.v1alpha1.reviewer import parse_reviewer
from countersign.cli.commands.add import build_reviewer_manifest
from countersign.cli.registering.public_keys import (
    KeyExpiry,
    build_new_key_entries,
    parse_key_lines,
)
from countersign.cli.registering.saved_keys import extract_key_lines
from countersign.kube.document import Json
from countersign.kube.encodings import open_as_text
from countersign.kube.errors import CountersignError

KEY_FIELDS: Final[tuple[str, ...]] = ("keys", "confirmingKeys")
_MAX_NAME_LENGTH: Final = 63


class Person(NamedTuple):
    name: str
    usernames: list[str]
    keys: dict[str, list[Json]]
    """The entries of each of the `KEY_FIELDS` that the person has. With one, they are a reviewer."""


class Team(NamedTuple):
    name: str
    namespaces: list[str]
    people: dict[str, Person]
    uses_helm: bool


class Roster(NamedTuple):
    name: str
    agent: str
    """The beginning of the agents' names, such as claude for claude-alice."""
    teams: list[Team]

    @property
    def people(self) -> dict[str, Person]:
        return {name: person for team in self.teams for name, person in team.people.items()}


class _MistakeError(yaml.MarkedYAMLError):
    def __init__(self, node: yaml.Node, problem: str) -> None:
        super().__init__(problem=problem, problem_mark=node.start_mark)


def read_roster(file: str) -> Roster:
    """Raises CountersignError, with the line of the first mistake."""
    try:
        with Path(file).open("rb") as stream, open_as_text(stream) as text:
            root = yaml.compose(text, yaml.SafeLoader)
        if root is None:
            raise CountersignError(f"{file} is empty. Nothing was changed.")
        return _read_root(root)
    except OSError as error:
        raise CountersignError(
            f"{file} cannot be read: {error.strerror}. Check the path and its permissions."
        ) from None
    except yaml.YAMLError as error:
        raise CountersignError(f"{error}\nNothing was changed.") from None


def _read_root(root: yaml.Node) -> Roster:
    fields = _read_fields(root, required=("name", "agent", "teams"))
    teams: dict[str, Team] = {}
    owners: dict[str, Person] = {}
    for node in _read_list(fields["teams"]):
        team = _read_team(node, owners)
        if team.name in teams:
            raise _MistakeError(node, f"The team {team.name} is listed twice. Merge the two.")
        teams[team.name] = team
    if not owners:
        raise _MistakeError(fields["teams"], "The roster is empty. List teams and their people.")
    return Roster(_read_name(fields["name"]), _read_name(fields["agent"]), list(teams.values()))


def _read_team(node: yaml.Node, owners: dict[str, Person]) -> Team:
    """`owners` collects who has each name, username and key, so that no two people share one."""
    fields = _read_fields(node, required=("name", "people"), optional=("namespaces", "helm"))
    namespaces = [_read_name(entry) for entry in _read_list(fields.get("namespaces"))]
    people = {}
    for entry in _read_list(fields["people"]):
        person = _read_person(entry)
        claims = [f"name {person.name}"]
        claims += [f"username {casefold_username(username)}" for username in person.usernames]
        claims += [f"key {key['publicKey']}" for keys in person.keys.values() for key in keys]
        for claim in claims:
            if owners.setdefault(claim, person) != person:
                raise _MistakeError(
                    entry,
                    f"An earlier, different entry also has the {claim}. If it is the same person in another team, write the same entry in each.",
                )
        people[person.name] = person
    uses_helm = "helm" in fields and _read_boolean(fields["helm"])
    return Team(_read_name(fields["name"], WORD), namespaces, people, uses_helm)


def _read_person(node: yaml.Node) -> Person:
    fields = _read_fields(node, required=("name", "usernames"), optional=KEY_FIELDS)
    name = _read_name(fields["name"])
    usernames = list(dict.fromkeys(map(_read_text, _read_list(fields["usernames"]))))
    if "\N{REPLACEMENT CHARACTER}" in "".join(usernames):
        raise _MistakeError(node, "A username is in another encoding. Save the file as UTF-8.")
    keys = {field: _read_keys(fields[field], name) for field in KEY_FIELDS if field in fields}
    try:
        parse_reviewer(build_reviewer_manifest(name, usernames=usernames, **keys))
    except CountersignError as error:
        raise _MistakeError(node, str(error)) from None
    return Person(name, usernames, keys)


def _read_keys(node: yaml.Node, person: str) -> list[Json]:
    """Returns entries of a Reviewer. Each key is pasted text, or has the fields of such an entry."""
    entries: list[Json] = []
    for key in _read_list(node):
        fields = {"publicKey": key}
        if isinstance(key, yaml.MappingNode):
            fields = _read_fields(key, required=("publicKey",), optional=("name", "notAfter"))
        given = {field: _read_text(value) for field, value in fields.items()}
        lines = extract_key_lines(given.pop("publicKey").encode(errors="replace"))
        try:
            found = parse_key_lines(lines, f"A key of {person}")
        except CountersignError as error:
            hint = "If a key's comment has a comma, put the key in quotes."
            raise _MistakeError(key, f"{error}\n{hint}") from None
        if found.errors:
            raise _MistakeError(key, f"A key of {person}: {found.errors[0]}")
        new = build_new_key_entries(found.keys, entries, KeyExpiry("", ""))
        if not new:
            raise _MistakeError(key, f"{person} has this key twice. Keep one.")
        entries += [entry | given for entry in new]
    return entries


def _read_fields(
    node: yaml.Node, required: Sequence[str], optional: Sequence[str] = ()
) -> dict[str, yaml.Node]:
    known = (*required, *optional)
    if not isinstance(node, yaml.MappingNode):
        raise _MistakeError(node, f"Write an entry with the fields {', '.join(known)}.")
    fields = {}
    for key, value in node.value:
        name = _read_text(key)
        if name not in known:
            raise _MistakeError(key, f"The field {name} is unknown. Use only {', '.join(known)}.")
        if name in fields:
            raise _MistakeError(key, f"The field {name} is repeated. Is a dash missing?")
        fields[name] = value
    for name in required:
        if name not in fields:
            raise _MistakeError(node, f"The field {name} is missing. Add it.")
    return fields


def _read_list(node: yaml.Node | None) -> list[yaml.Node]:
    """A field that is absent, or has nothing under it, is an empty list."""
    if node is None or node.tag == "tag:yaml.org,2002:null":
        return []
    if not isinstance(node, yaml.SequenceNode):
        raise _MistakeError(node, "Write a list: in brackets, or with a dash before each entry.")
    return list(node.value)


def _read_text(node: yaml.Node) -> str:
    if not isinstance(node, yaml.ScalarNode):
        raise _MistakeError(node, "Write text here, in quotes if it has a colon or a bracket.")
    return str(node.value)


def _read_boolean(node: yaml.Node) -> bool:
    value = yaml.SafeLoader.bool_values.get(str(node.value).lower())
    if value is None:
        raise _MistakeError(node, "Write true or false.")
    return bool(value)


def _read_name(node: yaml.Node, pattern: str = DNS_SUBDOMAIN) -> str:
    name = _read_text(node)
    if len(name) > _MAX_NAME_LENGTH or not re.fullmatch(pattern, name):
        raise _MistakeError(
            node,
            f"{name!a} is not a valid name. Use at most {_MAX_NAME_LENGTH} lowercase letters and digits, with '-' and '.' only between them.",
        )
    return name
