"""Reviewer: one person, with all their usernames and keys."""

from typing import Annotated, Final

from pydantic import Field

from countersign.api.types import Reviewer, ReviewerKey
from countersign.api.v1alpha1.base import (
    AGE,
    ONE_LINE,
    SET,
    WORD,
    Closed,
    Kind,
    PrinterColumn,
    Status,
    Team,
    Time,
    Username,
    build_validation_rule,
    declare_list_type_map,
    parse_meta_and_spec,
)
from countersign.kube.document import JsonObject

MAX_KEYS_PER_CHANGE: Final = 16
"""The maximum number of keys that one change may add.

One signed statement must be able to list them all (signatures/change_lines.py).
"""
_MAX_KEYS: Final = 64

_TOO_MANY_KEYS_MESSAGE: Final = f"add {MAX_KEYS_PER_CHANGE} keys at most in one change, so that reviewers can check each; add the others afterwards"
_NEW_KEYS_LIMIT_RULES: Final = {
    "x-kubernetes-validations": [
        build_validation_rule(
            f"oldSelf.hasValue() || size(self) <= {MAX_KEYS_PER_CHANGE}", _TOO_MANY_KEYS_MESSAGE
        )
        | {"optionalOldSelf": True},
        # This check is a separate validation rule, since the API server cannot estimate the CEL
        # cost of an optional `oldSelf`.
        build_validation_rule(
            f"self.filter(key, !oldSelf.exists(old, old.name == key.name && old.publicKey == key.publicKey)).size() <= {MAX_KEYS_PER_CHANGE}",
            _TOO_MANY_KEYS_MESSAGE,
        ),
    ]
}


class KeyModel(Closed):
    """A public key with which this person approves."""

    name: Annotated[str, Field(min_length=1, max_length=63, pattern=WORD)]
    """A name for the key, shown beside each approval."""
    public_key: Annotated[str, Field(min_length=1, max_length=4096, pattern=ONE_LINE)]
    """One line of OpenSSH's public key format, as in id_ed25519.pub: ed25519, ecdsa, rsa (3072 bits
    or more), or sk-."""
    not_after: Time | None = None
    """When the key expires."""


class ReviewerSpec(Closed):
    """A person's Kubernetes usernames, teams and public keys."""

    usernames: Annotated[
        tuple[Username, ...], Field(min_length=1, max_length=64, json_schema_extra=SET)
    ]
    """All usernames under which the API server may see this person; each belongs to one Reviewer
    only."""
    teams: Annotated[tuple[Team, ...], Field(max_length=64, json_schema_extra=SET)] = ()
    """This person's teams, as named in a ProtectedEnvironment's spec.approvals.teams."""
    keys: Annotated[
        tuple[KeyModel, ...],
        Field(
            max_length=_MAX_KEYS,
            json_schema_extra=declare_list_type_map("name") | _NEW_KEYS_LIMIT_RULES,
        ),
    ] = ()
    """The public keys with which this person approves. A sponsor who never approves needs none.
    Removing a key revokes it at once."""

    confirming_keys: Annotated[
        tuple[KeyModel, ...],
        Field(
            max_length=_MAX_KEYS,
            json_schema_extra=declare_list_type_map("name") | _NEW_KEYS_LIMIT_RULES,
        ),
    ] = ()
    """Hardware keys or passkeys with which this person confirms their own changes, if the
    environment sets peopleConfirm. They cannot approve other requests. Adding one always requires
    approval."""


class ReviewerStatus(Status):
    """The observed state of this person's keys."""

    last_signed: Time | None = None
    """When this person last approved, rejected or confirmed something."""


REVIEWER = Kind(
    kind="Reviewer",
    plural="reviewers",
    short="rvw",
    description="A person who may approve change requests. A quorum counts the person once, however many usernames and keys they have.",
    spec=ReviewerSpec,
    status=ReviewerStatus,
    # A server-side apply then replaces the whole spec, or fails. Otherwise it would keep a key that
    # somebody added by hand. Atomic lists are not enough, because a manifest may omit a list.
    spec_extra={"x-kubernetes-map-type": "atomic"},
    columns=(
        PrinterColumn("Usernames", ".spec.usernames", "This person's Kubernetes usernames."),
        PrinterColumn("Teams", ".spec.teams", "This person's teams."),
        PrinterColumn("Key", ".spec.keys[0].name", "Name of the first key."),
        PrinterColumn(
            "Key-Expires", ".spec.keys[0].notAfter", "When the first key expires.", wide=True
        ),
        PrinterColumn(
            "Last-Signed",
            ".status.lastSigned",
            "When this person last gave a verdict.",
            type="date",
            wide=True,
        ),
        AGE,
    ),
)


def parse_reviewer(obj: JsonObject) -> Reviewer:
    """Parses a stored Reviewer. Raises MalformedObjectError if the object is invalid."""
    meta, spec = parse_meta_and_spec(REVIEWER, ReviewerSpec, obj)
    keys, confirming = (
        tuple(ReviewerKey(key.name, key.public_key, key.not_after) for key in each)
        for each in (spec.keys, spec.confirming_keys)
    )
    return Reviewer(meta, spec.usernames, spec.teams, keys, confirming)
