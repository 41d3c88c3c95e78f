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
    Column,
    Kind,
    Status,
    Team,
    Time,
    Username,
    list_map,
    read,
    rule,
)
from countersign.kube.document import JsonObject

MOST_KEYS: Final = 16
"""That one change may add: one statement can name them all (signatures/statement.py)."""
_MOST_KEYS_IN_ALL: Final = 64

_TOO_MANY: Final = f"add {MOST_KEYS} keys at most in one change, so that reviewers can check each; add the others afterwards"
_FEW_NEW_KEYS: Final = {
    "x-kubernetes-validations": [
        rule(f"oldSelf.hasValue() || size(self) <= {MOST_KEYS}", _TOO_MANY)
        | {"optionalOldSelf": True},
        # By itself, since the API server cannot bound the cost of what is optional.
        rule(
            f"self.filter(key, !oldSelf.exists(old, old.name == key.name && old.publicKey == key.publicKey)).size() <= {MOST_KEYS}",
            _TOO_MANY,
        ),
    ]
}


class KeyModel(Closed):
    """A public key that this person signs with."""

    name: Annotated[
        str,
        Field(
            min_length=1,
            max_length=63,
            pattern=WORD,
            description="A name for the key, shown beside each approval.",
        ),
    ]
    public_key: Annotated[
        str,
        Field(
            min_length=1,
            max_length=4096,
            pattern=ONE_LINE,
            description="One line of OpenSSH's public key format, as in id_ed25519.pub: ed25519, ecdsa, rsa (3072 bits or more), or sk-.",
        ),
    ]
    not_after: Annotated[Time | None, Field(description="When the key expires.")] = None


class ReviewerSpec(Closed):
    """Who this person is to the API server, and the keys that only this person holds."""

    usernames: Annotated[
        tuple[Username, ...],
        Field(
            min_length=1,
            max_length=64,
            description="All usernames under which the API server may see this person; each belongs to one Reviewer only.",
            json_schema_extra=SET,
        ),
    ]
    teams: Annotated[
        tuple[Team, ...],
        Field(
            max_length=64,
            description="This person's teams, as named in a ProtectedEnvironment's spec.approvals.teams.",
            json_schema_extra=SET,
        ),
    ] = ()
    keys: Annotated[
        tuple[KeyModel, ...],
        Field(
            max_length=_MOST_KEYS_IN_ALL,
            description="The public keys with which this person approves. A sponsor who never approves needs none. Removing a key revokes it at once.",
            json_schema_extra=list_map("name") | _FEW_NEW_KEYS,
        ),
    ] = ()

    confirming_keys: Annotated[
        tuple[KeyModel, ...],
        Field(
            max_length=_MOST_KEYS_IN_ALL,
            description="Hardware keys or passkeys with which this person confirms their own changes, if the environment sets peopleConfirm. "
            "They cannot approve other requests. Adding one always requires approval.",
            json_schema_extra=list_map("name") | _FEW_NEW_KEYS,
        ),
    ] = ()


class ReviewerStatus(Status):
    """What the operator has seen of this person's keys."""

    last_signed: Annotated[
        Time | None,
        Field(description="When this person last approved, rejected or confirmed something."),
    ] = None


REVIEWER = Kind(
    kind="Reviewer",
    plural="reviewers",
    short="rvw",
    description="A person who may approve change requests. A quorum counts the person once, however many usernames and keys they have.",
    spec=ReviewerSpec,
    status=ReviewerStatus,
    columns=(
        Column("Usernames", ".spec.usernames", "This person's Kubernetes usernames."),
        Column("Teams", ".spec.teams", "This person's teams."),
        Column("Key", ".spec.keys[0].name", "Name of the first key."),
        Column("Key-Expires", ".spec.keys[0].notAfter", "When the first key expires.", wide=True),
        Column(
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
    """Raises WireError."""
    meta, spec = read(REVIEWER, ReviewerSpec, obj)
    keys, confirming = (
        tuple(ReviewerKey(key.name, key.public_key, key.not_after) for key in each)
        for each in (spec.keys, spec.confirming_keys)
    )
    return Reviewer(meta, spec.usernames, spec.teams, keys, confirming)
