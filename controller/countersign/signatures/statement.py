"""The act's digest, the names of its change requests, and the statement that a reviewer signs.

docs/reference/signature-format.md specifies them. Existing signatures cannot be migrated, so never
change what this module computes for a given input.
"""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from countersign.api.digests import hash_canonical_json
from countersign.api.names import SIGNED_API_VERSION
from countersign.api.protected_kinds import KINDS
from countersign.api.types import Change, ChangeRequest, Target
from countersign.kube.document import Json, get_string, parse_json
from countersign.kube.times import render_time

_NAME_DIGEST_LENGTHS: Final = (8, 16, 32, 64)

_MAX_NAME_PREFIX_LENGTH: Final = 150

_KIND_NAMES: Final = {
    row.resource.resource: row.name_in_request for row in KINDS.values() if row.name_in_request
}


@dataclass(frozen=True)  # cached_property needs a class without slots
class Act:
    """What reviewers approve: one change of one object, by one requester.

    The digests in `change` bind it to parts of the object's contents (api/digests.py).
    """

    cluster_uid: str
    operation: str
    target: Target
    change: Change
    requester_key: str

    @classmethod
    def from_request(cls, request: ChangeRequest) -> Act:
        return cls(
            request.cluster.uid,
            request.operation,
            request.target,
            request.change,
            request.requester.key,
        )

    @cached_property
    def digest(self) -> str:
        """The act's SHA-256 as 64 hex digits. Every replica and client computes the same value."""
        return hash_canonical_json(
            [
                self.cluster_uid,
                self.operation,
                self.target.group,
                self.target.resource,
                self.target.namespace,
                self.target.name,
                self.target.uid,
                self.change.old,
                self.change.new,
                self.requester_key,
            ]
        )

    def list_request_names(self, round_number: int) -> Iterator[str]:
        """Yield the names that this round's change request may have.

        The first is like `delete-namespace-shop-1a2b3c4d`, and each further one has more digits. If
        another act already uses a name, the caller tries the next one.
        """
        target = self.target
        kind = _KIND_NAMES.get(target.resource, target.resource)
        words = "-".join(filter(None, (self.operation, kind, target.namespace, target.name)))
        readable = re.sub(r"[^a-z0-9]+", "-", words.lower())
        readable = readable[:_MAX_NAME_PREFIX_LENGTH].strip("-")
        digest = hash_canonical_json([self.digest, round_number])
        for digits in _NAME_DIGEST_LENGTHS:
            yield f"{readable}-{digest[:digits]}"


def compute_act_digest(request: ChangeRequest) -> str:
    """The digest of the act that a change request is about."""
    return Act.from_request(request).digest


def list_request_names(request: ChangeRequest) -> Iterator[str]:
    """The names that this change request may have."""
    return Act.from_request(request).list_request_names(request.round)


def render_text_to_sign(request: ChangeRequest) -> str:
    """Render the text that reviewers sign.

    It has one `path: JSON` line in printable ASCII for each signed field of the spec, in schema
    order, with `null` for absent values.

    Different values never give the same text: the paths are fixed, each value is JSON, and each list
    item has its own line.
    """
    lines = [SIGNED_API_VERSION]
    for path, value in _iter_fields_to_sign(request):
        if not isinstance(value, tuple):
            lines.append(f"{path}: {_to_printable_json(value)}")
        elif not value:
            lines.append(f"{path}: null")
        else:
            for index, item in enumerate(value):
                lines.append(f"{path}[{index}]: {_to_printable_json(item)}")
    return "\n".join(lines) + "\n"


def parse_statement_fields(statement: str) -> Json:
    """The values of a statement by their paths, such as `cluster.name`. Raises ValueError."""
    fields = {}
    for line in statement.splitlines()[1:]:
        path, _, value = line.partition(": ")
        fields[path] = parse_json(value)
    return fields


def parse_act_and_round(statement: str) -> tuple[Act, int]:
    """Read from a statement what its change request's name is made of. Raises ValueError."""
    fields = parse_statement_fields(statement)
    for path in ("round", "required"):
        if not isinstance(fields.get(path), int):
            raise ValueError(f"the statement has no {path}")  # noqa: TRY004  # The text is wrong, not its type.
    act = Act(
        cluster_uid=get_string(fields, "cluster.uid"),
        operation=get_string(fields, "operation"),
        target=Target(
            group=get_string(fields, "target.group"),
            version=get_string(fields, "target.version"),
            resource=get_string(fields, "target.resource"),
            namespace=get_string(fields, "target.namespace"),
            name=get_string(fields, "target.name"),
            uid=get_string(fields, "target.uid"),
        ),
        change=Change(old=get_string(fields, "change.old"), new=get_string(fields, "change.new")),
        requester_key=get_string(fields, "requester.key"),
    )
    return act, fields["round"]


def _iter_fields_to_sign(request: ChangeRequest) -> Iterator[tuple[str, object]]:
    target = request.target
    change = request.change
    losses = request.losses
    requester = request.requester
    yield "cluster.name", request.cluster.name
    yield "cluster.uid", request.cluster.uid
    yield "operation", request.operation
    yield "target.group", target.group
    yield "target.version", target.version
    yield "target.resource", target.resource
    yield "target.namespace", target.namespace or None
    yield "target.name", target.name
    yield "target.uid", target.uid or None
    yield "change.old", change.old or None
    yield "change.new", change.new or None
    yield "change.lines", change.lines
    yield "losses.volumes", losses.volumes
    yield "losses.loadBalancers", losses.load_balancers
    yield "requester.username", requester.username
    yield "requester.key", requester.key
    yield "requester.agents", requester.agents
    yield "requester.sponsors", requester.sponsors
    yield "environments", request.environments
    yield "required", request.required
    yield "round", request.round
    yield "expiresAt", render_time(request.expires_at)


def _to_printable_json(value: object) -> str:
    """`json.dumps` escapes every character that is not printable ASCII."""
    return json.dumps(value)
