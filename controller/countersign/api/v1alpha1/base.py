"""What all five kinds share: the types of their fields, metadata, conditions, and how an object is
read.

The models are the source of the CRDs (api/crds.py), so each constraint stands here once: the
API server and we check the same.

Every string and list has a limit. The API server needs that to bound the cost of CEL rules, and
reviewers need it to read an object on one screen.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Annotated, Any, Final, Literal, TypeVar

from pydantic import (
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    StrictInt,
    ValidationError,
    WithJsonSchema,
)
from pydantic.alias_generators import to_camel
from pydantic_core import ErrorDetails

from countersign.api.cloud import ROLE_FORMS, ROLES
from countersign.api.digests import digest_deleted
from countersign.api.names import API_VERSION, GROUP
from countersign.api.types import Meta, Namespace
from countersign.kube import durations, times
from countersign.kube.document import JsonObject, items, strings, text
from countersign.kube.errors import WireError

# No backslashes: each is a CEL literal in the CRDs too.
DNS_LABEL: Final = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"
DNS_SUBDOMAIN: Final = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$"
API_GROUP: Final = "^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)?$"
PLURAL: Final = "^[a-z]([-a-z0-9]*[a-z0-9])?$"
LABEL_KEY: Final = "^([a-z0-9][-.a-z0-9]*/)?[A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?$"
LABEL_VALUE: Final = "^([A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?)?$"
WORD: Final = "^[A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?$"
DIGEST: Final = "^(sha256:[0-9a-f]{64})?$"
LIST_LINE: Final = "^[0-9a-f]{64}  [a-z0-9][-.a-z0-9]*$"
CLOUD_ROLE: Final = f"^({'|'.join(ROLES.values())})$"
ONE_LINE: Final = "^[[:space:]]*.+[[:space:]]*$"

SHAPES: Final[Mapping[str, str]] = {
    DNS_LABEL: "write lowercase letters and digits, with '-' only between them, and no spaces",
    DNS_SUBDOMAIN: "write the name that `kubectl get` lists, not a username: lowercase letters and digits, with '-' and '.' only between them, and no spaces",
    API_GROUP: "write an API group without its version, such as apps or argoproj.io",
    PLURAL: "write the plural name in lowercase letters, such as configmaps",
    LABEL_KEY: "write a label's key, such as team or example.com/team",
    LABEL_VALUE: "write a label's value: letters and digits, with '-', '.' and '_' only between them",
    WORD: "write letters and digits, with '-', '.' and '_' only between them, and no spaces",
    DIGEST: "write sha256: and 64 hex digits",
    LIST_LINE: "write a line of the signed list: what sha256sum prints for a file that has a change request's statement and its name",
    CLOUD_ROLE: f"write {ROLE_FORMS}",
    ONE_LINE: "give the one line of the .pub file, and each key an entry of its own (`ssh-keygen -i -f FILE` prints that line of a file of "
    "PuTTY's); a private key that was sent here counts as leaked",
    durations.PATTERN: "write a duration such as 30m, 24h or 7d",
    times.PATTERN: f"write a time in UTC, {times.EXAMPLE}",
}
"""What to write instead, for each pattern. People read this and not a regular expression."""

SET: Final = {"x-kubernetes-list-type": "set"}
ATOMIC: Final = {"x-kubernetes-list-type": "atomic"}


def list_map(*keys: str) -> dict[str, Any]:
    """A list whose entries are told apart by these keys, so that several writers can each apply
    their own.
    """
    return {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": list(keys)}


def rule(expression: str, message: str, path: str = "") -> dict[str, str]:
    """One CEL rule that the API server checks; `path` is the field that the message is shown
    with.
    """
    return {"rule": expression, "message": message} | ({"fieldPath": path} if path else {})


IMMUTABLE: Final = {
    "x-kubernetes-validations": [
        rule(
            "self == oldSelf",
            "this is immutable, because a signature covers it; create a new object instead",
        )
    ]
}


def _text(value: object) -> str:
    if not isinstance(value, str):
        raise ValueError("must be a string")  # noqa: TRY004 - pydantic reports ValueError
    return value


def _duration(value: object) -> timedelta:
    duration = durations.parse_duration(_text(value))
    if not duration:
        raise ValueError("must be longer than zero")
    return duration


def _duration_or_none(value: object) -> timedelta:
    return durations.parse_duration(_text(value))


def _time(value: object) -> datetime:
    return times.parse_time(_text(value))


Duration = Annotated[
    timedelta,
    BeforeValidator(_duration),
    WithJsonSchema(
        {
            "type": "string",
            "maxLength": 24,
            "pattern": durations.PATTERN,
            "x-kubernetes-validations": [rule("self.matches('[1-9]')", "must be longer than zero")],
        }
    ),
]
DurationOrNone = Annotated[
    timedelta,
    BeforeValidator(_duration_or_none),
    WithJsonSchema({"type": "string", "maxLength": 24, "pattern": durations.PATTERN}),
]
"""0s is allowed, too."""
Time = Annotated[
    datetime,
    BeforeValidator(_time),
    WithJsonSchema(
        {
            "type": "string",
            "maxLength": times.MOST,
            "pattern": times.PATTERN,
            "x-kubernetes-validations": [
                rule(
                    f"!self.matches('{times.PATTERN}') || string(timestamp(self)) == self",
                    "there is no such day or hour",
                )
            ],
        }
    ),
]
ObjectName = Annotated[str, Field(min_length=1, max_length=253, pattern=DNS_SUBDOMAIN)]
NamespaceName = Annotated[str, Field(min_length=1, max_length=63, pattern=DNS_LABEL)]
Username = Annotated[str, Field(min_length=1, max_length=1024)]
Team = Annotated[str, Field(min_length=1, max_length=63, pattern=WORD)]
Count = Annotated[StrictInt, Field(ge=0, le=2_147_483_647)]


class Closed(BaseModel):
    """A part of a resource of ours: nothing in it that we do not know, nothing of it can be changed
    after parsing.
    """

    model_config = ConfigDict(frozen=True, extra="forbid", alias_generator=to_camel)


class ConditionModel(Closed):
    """One aspect of the object's state (metav1.Condition)."""

    type: Annotated[
        str, Field(min_length=1, max_length=316, description="CamelCase name of the condition.")
    ]
    status: Annotated[
        Literal["True", "False", "Unknown"], Field(description="True, False or Unknown.")
    ]
    observed_generation: Annotated[
        StrictInt | None,
        Field(ge=0, description="The metadata.generation that this condition describes."),
    ] = None
    last_transition_time: Annotated[Time, Field(description="When the status last changed.")]
    reason: Annotated[
        str,
        Field(min_length=1, max_length=1024, description="The reason in CamelCase, for programs."),
    ]
    message: Annotated[str, Field(max_length=4096, description="A human-readable explanation.")]


class Status(Closed):
    """What the operator has seen. Nothing is allowed by it."""

    conditions: Annotated[
        tuple[ConditionModel, ...],
        Field(max_length=32, description="Conditions by type.", json_schema_extra=list_map("type")),
    ] = ()
    observed_generation: Annotated[
        StrictInt | None,
        Field(ge=0, description="The metadata.generation that this status describes."),
    ] = None


class _Metadata(BaseModel):
    """Of a foreign shape: what we do not need is left aside."""

    model_config = ConfigDict(frozen=True, extra="ignore", alias_generator=to_camel)

    name: Annotated[str, Field(min_length=1)]
    uid: str = ""
    resource_version: str = ""
    generation: StrictInt = 0
    creation_timestamp: Time | None = None
    deletion_timestamp: Time | None = None


@dataclass(frozen=True, slots=True)
class Column:
    """A printer column; `wide` ones show with `-o wide` only."""

    name: str
    path: str
    description: str
    type: Literal["string", "integer", "boolean", "date"] = "string"
    wide: bool = False


AGE: Final = Column(
    "Age", ".metadata.creationTimestamp", "When the object was created.", type="date"
)


@dataclass(frozen=True, slots=True)
class Kind:
    """A custom resource: what its CRD needs besides the schema of spec and status."""

    kind: str
    plural: str
    short: str
    description: str
    spec: type[Closed]
    status: type[Status]
    columns: tuple[Column, ...]
    rules: tuple[dict[str, str], ...] = ()
    selectable: tuple[str, ...] = ()
    spec_extra: dict[str, Any] = field(default_factory=dict)

    @property
    def resource(self) -> str:
        return f"{self.plural}.{GROUP}"


SpecT = TypeVar("SpecT", bound=Closed)
ModelT = TypeVar("ModelT", bound=BaseModel)


def read(kind: Kind, model: type[SpecT], obj: JsonObject) -> tuple[Meta, SpecT]:
    """Metadata and spec of an object of ours.

    Raises WireError.
    """
    _check_type(obj, kind.kind, API_VERSION, kind.resource)
    meta = read_meta(obj, kind.resource)
    return meta, _validate(
        model,
        obj.get("spec"),
        where=f"{kind.resource}/{meta.name}",
        field="spec",
        explain=kind.plural,
    )


def read_meta(obj: JsonObject, resource: str) -> Meta:
    """The metadata of any object; `resource` is for the message.

    Raises WireError.
    """
    metadata = _validate(
        _Metadata, obj.get("metadata"), where=resource, field="metadata", explain=""
    )
    return Meta(
        name=metadata.name,
        uid=metadata.uid,
        resource_version=metadata.resource_version,
        generation=metadata.generation,
        created=metadata.creation_timestamp,
        deleting=metadata.deletion_timestamp is not None,
    )


def _check_type(obj: JsonObject, kind: str, api_version: str, resource: str) -> None:
    found = (obj.get("apiVersion", api_version), obj.get("kind", kind))
    if found != (api_version, kind):
        raise WireError(
            f"{resource}: this is {found[1]} of {found[0]}; write kind {kind} of {api_version}"
        )


def _validate(
    model: type[ModelT], value: object, *, where: str, field: str, explain: str
) -> ModelT:
    if value is None:
        raise WireError(f"{where}: {field} is missing; add it")
    try:
        return model.model_validate(value)
    except ValidationError as error:
        first = error.errors(include_url=False)[0]
        path = field + "".join(
            f"[{step}]" if isinstance(step, int) else f".{step}" for step in first["loc"]
        )
        remedy = f"correct it (kubectl explain {explain}.{field})" if explain else "correct it"
        raise WireError(f"{where}: {path}: {_sentence(first)}; {remedy}") from error


def _sentence(error: ErrorDetails) -> str:
    if error["type"] == "extra_forbidden":
        return "there is no such field"
    if error["type"] == "missing":
        return "is missing"
    if error["type"] == "string_pattern_mismatch":
        return SHAPES[error["ctx"]["pattern"]]
    sentence = error["msg"].removeprefix("Value error, ")
    return sentence[:1].lower() + sentence[1:] if sentence.startswith("Input ") else sentence


def parse_namespace(obj: JsonObject) -> Namespace:
    """Raises WireError."""
    meta = read_meta(obj, "namespaces")
    owners = frozenset(text(owner, "uid") for owner in items(obj, "metadata", "ownerReferences"))
    return Namespace(
        meta,
        strings(obj, "metadata", "labels"),
        strings(obj, "metadata", "annotations"),
        digest_deleted(obj),
        owners,
    )


def parse_meta(obj: JsonObject) -> Meta:
    """The metadata of an object of any kind.

    Raises WireError.
    """
    return read_meta(obj, "object")
