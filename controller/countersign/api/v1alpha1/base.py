"""Field types, metadata, conditions and parsing helpers that our custom resources share.

The CRDs are generated from the models (api/crds.py), so the API server and Countersign check the
same types, lengths and patterns. Only the API server evaluates the rules that are written in CEL.

A field's docstring is its description in the CRD. A description that contains a constant stands in
`Field` instead. pydantic reads docstrings from the source files, so the operator, which applies the
CRDs, needs these files. Parsing does not, and works in the plugin's executable, which lacks them.

Strings and lists have a maximum length, which the API server needs to bound the cost of CEL rules.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Annotated, Any, Final, Literal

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

from countersign.api.cloud import ROLE_FORMATS, ROLE_PATTERNS
from countersign.api.digests import compute_deletion_digest
from countersign.api.names import API_VERSION, GROUP
from countersign.api.types import Meta, Namespace
from countersign.kube import durations, times
from countersign.kube.document import JsonObject, get_list, get_mapping, get_string, get_string_map
from countersign.kube.errors import MalformedObjectError

# Both pydantic and the API server (RE2) evaluate these patterns. Each must be in PATTERN_HINTS.
DNS_LABEL: Final = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"
DNS_SUBDOMAIN: Final = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$"
API_GROUP: Final = "^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)?$"
PLURAL: Final = "^[a-z]([-a-z0-9]*[a-z0-9])?$"
LABEL_KEY: Final = "^([a-z0-9][-.a-z0-9]*/)?[A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?$"
LABEL_VALUE: Final = "^([A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?)?$"
WORD: Final = "^[A-Za-z0-9]([-._A-Za-z0-9]*[A-Za-z0-9])?$"
DIGEST: Final = "^(sha256:[0-9a-f]{64})?$"
LIST_LINE: Final = "^[0-9a-f]{64}  [a-z0-9][-.a-z0-9]*$"
CLOUD_ROLE: Final = f"^({'|'.join(ROLE_PATTERNS.values())})$"
ONE_LINE: Final = "^[[:space:]]*.+[[:space:]]*$"

PATTERN_HINTS: Final[Mapping[str, str]] = {
    DNS_LABEL: "write lowercase letters and digits, with '-' only between them, and no spaces",
    DNS_SUBDOMAIN: "write the name that `kubectl get` lists, not a username: lowercase letters and digits, with '-' and '.' only between them, and no spaces",
    API_GROUP: "write an API group without its version, such as apps or argoproj.io",
    PLURAL: "write the plural name in lowercase letters, such as configmaps",
    LABEL_KEY: "write a label's key, such as team or example.com/team",
    LABEL_VALUE: "write a label's value: letters and digits, with '-', '.' and '_' only between them",
    WORD: "write letters and digits, with '-', '.' and '_' only between them, and no spaces",
    DIGEST: "write sha256: and 64 hex digits",
    LIST_LINE: "write a line of the signed list: what sha256sum prints for a file that has a change request's statement and its name",
    CLOUD_ROLE: f"write {ROLE_FORMATS}",
    ONE_LINE: "give the one line of the .pub file, and each key an entry of its own (`ssh-keygen -i -f FILE` prints that line of a file of "
    "PuTTY's); a private key that was sent here counts as leaked",
    durations.PATTERN: "write a duration such as 30m, 24h or 7d",
    times.PATTERN: f"write a time in UTC, {times.EXAMPLE}",
}
"""The error message for each pattern, which users see instead of the regular expression."""

SET: Final = {"x-kubernetes-list-type": "set"}
ATOMIC: Final = {"x-kubernetes-list-type": "atomic"}


def declare_list_type_map(*keys: str) -> dict[str, Any]:
    """Return the schema extension for a list whose entries are identified by these keys.

    Several field managers can then each apply their own entries.
    """
    return {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": list(keys)}


def build_validation_rule(expression: str, message: str, path: str = "") -> dict[str, str]:
    """One CEL rule that the API server checks. It shows the message with the field at `path`."""
    rule = {"rule": expression, "message": message}
    if path:
        rule["fieldPath"] = path
    return rule


IMMUTABLE: Final = {
    "x-kubernetes-validations": [
        build_validation_rule(
            "self == oldSelf",
            "this is immutable, because a signature covers it; create a new object instead",
        )
    ]
}


def _require_string(value: object) -> str:
    if not isinstance(value, str):
        raise ValueError("must be a string")  # noqa: TRY004 - pydantic reports ValueError
    return value


def _parse_positive_duration(value: object) -> timedelta:
    duration = durations.parse_duration(_require_string(value))
    if not duration:
        raise ValueError("must be longer than zero")
    return duration


def _parse_duration_allowing_zero(value: object) -> timedelta:
    return durations.parse_duration(_require_string(value))


def _parse_timestamp(value: object) -> datetime:
    return times.parse_time(_require_string(value))


Duration = Annotated[
    timedelta,
    BeforeValidator(_parse_positive_duration),
    WithJsonSchema(
        {
            "type": "string",
            "maxLength": 24,
            "pattern": durations.PATTERN,
            "x-kubernetes-validations": [
                build_validation_rule("self.matches('[1-9]')", "must be longer than zero")
            ],
        }
    ),
]
DurationOrZero = Annotated[
    timedelta,
    BeforeValidator(_parse_duration_allowing_zero),
    WithJsonSchema({"type": "string", "maxLength": 24, "pattern": durations.PATTERN}),
]
"""Like Duration, but 0s is also valid."""
Time = Annotated[
    datetime,
    BeforeValidator(_parse_timestamp),
    WithJsonSchema(
        {
            "type": "string",
            "maxLength": times.MAX_TIME_LENGTH,
            "pattern": times.PATTERN,
            "x-kubernetes-validations": [
                build_validation_rule(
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
    """A part of one of our custom resources. It is immutable, and rejects unknown fields."""

    model_config = ConfigDict(
        frozen=True, extra="forbid", alias_generator=to_camel, use_attribute_docstrings=True
    )


class ConditionModel(Closed):
    """One aspect of the object's state (metav1.Condition)."""

    type: Annotated[str, Field(min_length=1, max_length=316)]
    """CamelCase name of the condition."""
    status: Literal["True", "False", "Unknown"]
    """True, False or Unknown."""
    observed_generation: Annotated[StrictInt | None, Field(ge=0)] = None
    """The metadata.generation that this condition describes."""
    last_transition_time: Time
    """When the status last changed."""
    reason: Annotated[str, Field(min_length=1, max_length=1024)]
    """The reason in CamelCase, for programs."""
    message: Annotated[str, Field(max_length=4096)]
    """A human-readable explanation."""


class Status(Closed):
    """The state that the operator has observed. It never allows a change."""

    conditions: Annotated[
        tuple[ConditionModel, ...],
        Field(max_length=32, json_schema_extra=declare_list_type_map("type")),
    ] = ()
    """Conditions by type."""
    observed_generation: Annotated[StrictInt | None, Field(ge=0)] = None
    """The metadata.generation that this status describes."""


class _Metadata(BaseModel):
    """The fields of Kubernetes' ObjectMeta that we need. Others are ignored."""

    model_config = ConfigDict(frozen=True, extra="ignore", alias_generator=to_camel)

    name: Annotated[str, Field(min_length=1)]
    uid: str = ""
    resource_version: str = ""
    generation: StrictInt = 0
    creation_timestamp: Time | None = None
    deletion_timestamp: Time | None = None


@dataclass(frozen=True, slots=True)
class PrinterColumn:
    """A printer column; `wide` ones show with `-o wide` only."""

    name: str
    path: str
    description: str
    type: Literal["string", "integer", "boolean", "date"] = "string"
    wide: bool = False


AGE: Final = PrinterColumn(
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
    columns: tuple[PrinterColumn, ...]
    rules: tuple[dict[str, str], ...] = ()
    """CEL rules for the whole object, from `build_validation_rule`."""
    selectable: tuple[str, ...] = ()
    """The paths that field selectors may use."""
    spec_extra: dict[str, Any] = field(default_factory=dict)
    """Additions to the schema of the spec."""

    @property
    def crd_name(self) -> str:
        return f"{self.plural}.{GROUP}"


def parse_meta_and_spec[SpecT: Closed](
    kind: Kind, model: type[SpecT], obj: JsonObject
) -> tuple[Meta, SpecT]:
    """Parse the metadata and spec of one of Countersign's custom resources.

    Raises MalformedObjectError.
    """
    _check_type_meta(obj, kind.kind, API_VERSION, kind.crd_name)
    meta = parse_meta(obj, kind.crd_name)
    spec = _parse_field(obj, "spec", model, f"{kind.crd_name}/{meta.name}", plural=kind.plural)
    return meta, spec


def is_in_force(obj: JsonObject) -> bool:
    """Whether the condition `InForce` is true for the object's current generation."""
    generation = get_mapping(obj, "metadata").get("generation")
    return any(
        each.get("type") == "InForce"
        and each.get("status") == "True"
        and each.get("observedGeneration") == generation
        for each in map(get_mapping, get_list(obj, "status", "conditions"))
    )


def parse_meta(obj: JsonObject, resource: str = "object") -> Meta:
    """Parse the metadata of any object. `resource` is only used in the error message.

    Raises MalformedObjectError.
    """
    metadata = _parse_field(obj, "metadata", _Metadata, resource)
    return Meta(
        name=metadata.name,
        uid=metadata.uid,
        resource_version=metadata.resource_version,
        generation=metadata.generation,
        created=metadata.creation_timestamp,
        deleting=metadata.deletion_timestamp is not None,
    )


def _check_type_meta(obj: JsonObject, kind: str, api_version: str, resource: str) -> None:
    found_version = obj.get("apiVersion", api_version)
    found_kind = obj.get("kind", kind)
    if found_version != api_version or found_kind != kind:
        raise MalformedObjectError(
            f"{resource}: this is {found_kind} of {found_version}; write kind {kind} of {api_version}"
        )


def _parse_field[ModelT: BaseModel](
    obj: JsonObject, name: str, model: type[ModelT], description: str, *, plural: str = ""
) -> ModelT:
    """Parse a top-level field. Raises MalformedObjectError.

    The error begins with the object's `description`. With `plural`, it suggests `kubectl explain`.
    """
    value = obj.get(name)
    if value is None:
        raise MalformedObjectError(f"{description}: {name} is missing; add it")
    try:
        return model.model_validate(value)
    except ValidationError as error:
        first = error.errors(include_url=False)[0]
        path = name
        for step in first["loc"]:
            path += f"[{step}]" if isinstance(step, int) else f".{step}"
        remedy = f"correct it (kubectl explain {plural}.{name})" if plural else "correct it"
        if issubclass(model, Closed):
            remedy = choose_remedy(obj, error, remedy)
        raise MalformedObjectError(
            f"{description}: {path}: {_describe_validation_error(first)}; {remedy}"
        ) from error


def choose_remedy(obj: JsonObject, error: ValidationError, correction: str) -> str:
    """Returns the `correction`, unless the object seems to follow a newer schema than ours.

    A stored object has passed its CRD's schema, which lacks only our own checks (`value_error`).
    """
    faults = {details["type"] for details in error.errors()} - {"value_error"}
    is_stored = get_string(obj, "metadata", "uid")
    if (faults and is_stored) or faults & {"extra_forbidden", "enum", "literal_error"}:
        return "it needs a newer Countersign, so upgrade the plugin, and any older pods"
    return correction


def _describe_validation_error(error: ErrorDetails) -> str:
    if error["type"] == "extra_forbidden":
        return "this version has no such field"
    if error["type"] == "missing":
        return "is missing"
    if error["type"] == "too_long":
        return f"may have at most {error['ctx']['max_length']} entries"
    if error["type"] == "string_pattern_mismatch":
        return PATTERN_HINTS[error["ctx"]["pattern"]]
    sentence = error["msg"].removeprefix("Value error, ")
    if sentence.startswith("Input "):  # One of pydantic's messages, such as "Input should be …"
        return sentence[:1].lower() + sentence[1:]
    return sentence


def parse_namespace(obj: JsonObject) -> Namespace:
    """Parses what decisions need of a Namespace.

    Raises MalformedObjectError if the metadata is invalid.
    """
    meta = parse_meta(obj, "namespaces")
    owners = frozenset(
        get_string(owner, "uid") for owner in get_list(obj, "metadata", "ownerReferences")
    )
    return Namespace(
        meta,
        get_string_map(obj, "metadata", "labels"),
        get_string_map(obj, "metadata", "annotations"),
        compute_deletion_digest(obj),
        owners,
    )
