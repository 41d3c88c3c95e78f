"""Parses JSON, reads fields from it, and renders the canonical JSON from which digests are made.

Canonical JSON has sorted keys, no spaces, ASCII only, and numbers as received
(docs/reference/signature-format.md).
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from json.encoder import encode_basestring_ascii
from typing import Any, Final, Self

from countersign.kube.errors import UnreadableObjectError

type Json = dict[str, Any]
"""A JSON object that we build, and may change."""

type JsonObject = Mapping[str, Any]
"""A JSON object that we only read."""

ALTERED: Final = "countersign:altered"
"""The key in `metadata` that says why an object was not read as it is stored.

Nobody can forge it, since the API server drops unknown keys from `metadata`.
"""

_HEADER_FIELDS: Final = frozenset({"apiVersion", "kind", "metadata"})
_EMPTY: Final[JsonObject] = {}
# A check for `dict` is several times as fast as one for `Mapping`, and nearly always enough.
_MAPPINGS: Final = (dict, Mapping)


class ExactNumber(float):
    """A JSON number that is no `int`, which keeps its original text."""

    __slots__ = ("text",)  # With a `__dict__`, each number would take four times the memory.
    text: str

    def __new__(cls, text: str) -> Self:
        number = super().__new__(cls, text)
        number.text = text
        return number


def parse_json(raw: bytes | bytearray | str) -> Any:
    """Parse JSON so that `render_canonical_json` can write a number like `1.50` back unchanged.

    Raises ValueError for invalid JSON, and also for JSON that is nested too deeply.
    """
    parse = partial(
        json.loads, raw, parse_float=ExactNumber, parse_constant=reject_nan_and_infinity
    )
    try:
        try:
            return parse()
        except json.JSONDecodeError:
            raise
        except ValueError:  # Python converts no integer of thousands of digits.
            return parse(parse_int=_parse_long_integer)
    except RecursionError as error:
        raise ValueError("JSON is nested too deeply") from error


def _parse_long_integer(text: str) -> int | ExactNumber:
    try:
        return int(text)
    except ValueError:
        return ExactNumber(text)


def render_canonical_json(value: Any) -> str:
    """Canonical JSON of a value made of dict, list, str, int, float, bool and None.

    The most common types come first, for speed: a decision about a large object spends most of its
    time here.
    """
    kind = type(value)
    if kind is str:
        return encode_basestring_ascii(value)
    if kind is dict or isinstance(value, Mapping):
        members = [
            f"{encode_basestring_ascii(key)}:{render_canonical_json(value[key])}"
            for key in sorted(value)
        ]
        return "{" + ",".join(members) + "}"
    if kind is list or (isinstance(value, Sequence) and not isinstance(value, str)):
        return "[" + ",".join([render_canonical_json(item) for item in value]) + "]"
    if isinstance(value, ExactNumber):
        return value.text
    return json.dumps(value)


def copy_json(value: Any) -> Any:
    """A deep copy of parsed JSON, at a fraction of the cost of `copy.deepcopy`."""
    if isinstance(value, dict):
        return {key: copy_json(each) for key, each in value.items()}
    if isinstance(value, list):
        return [copy_json(each) for each in value]
    return value


def get_mapping(tree: Any, *path: str) -> JsonObject:
    """The JSON object at a path, or an empty one if the value is absent or has another type."""
    for step in path:
        tree = tree.get(step) if isinstance(tree, _MAPPINGS) else None
    return tree if isinstance(tree, _MAPPINGS) else _EMPTY


def get_string(tree: Any, *path: str) -> str:
    """The string at a path, or "" if the value is absent or has another type."""
    value = get_mapping(tree, *path[:-1]).get(path[-1])
    return value if isinstance(value, str) else ""


def get_string_map(tree: Any, *path: str) -> dict[str, str]:
    """The string-valued entries of the JSON object at a path, such as labels or annotations."""
    return {key: value for key, value in get_mapping(tree, *path).items() if isinstance(value, str)}


def get_list(tree: Any, *path: str) -> Sequence[Any]:
    """The list at a path, or an empty one if the value is absent or has another type."""
    value = get_mapping(tree, *path[:-1]).get(path[-1])
    return value if isinstance(value, list | tuple) else ()


def get_name(document: JsonObject | None) -> str:
    return get_string(document, "metadata", "name")


def get_namespace(document: JsonObject | None) -> str:
    return get_string(document, "metadata", "namespace")


def get_uid(document: JsonObject | None) -> str:
    return get_string(document, "metadata", "uid")


def get_namespaced_name(document: JsonObject | None) -> str:
    """NAMESPACE/NAME; /NAME for an object without a namespace."""
    return f"{get_namespace(document)}/{get_name(document)}"


def get_alteration(document: JsonObject | None) -> str:
    """Why decoding changed the object outside its `managedFields`, or "" if it did not.

    The reason is a clause such as "it is nested too deeply". Such an object has all of its
    `metadata`, but any other field may be wrong or missing.
    """
    return get_string(document, "metadata", ALTERED)


def is_metadata_only(document: JsonObject | None) -> bool:
    return bool(get_alteration(document)) and {*(document or ())} <= _HEADER_FIELDS


def require_contents(resource: str, document: JsonObject) -> JsonObject:
    """Returns the object. Raises UnreadableObjectError if decoding has left only its metadata."""
    if is_metadata_only(document):
        raise UnreadableObjectError(
            f"Countersign can read only the metadata of {resource} {get_namespaced_name(document).lstrip('/')}, because {get_alteration(document)}. A person must first remove that part, or replace the object."
        )
    return document


def get_owner_uids(document: JsonObject | None) -> set[str]:
    return {get_string(each, "uid") for each in get_list(document, "metadata", "ownerReferences")}


def trace_owners(dependents: Iterable[JsonObject], by_uid: Mapping[str, JsonObject]) -> set[str]:
    """Returns the UIDs of their owners, and of those owners' owners as far as `by_uid` has them."""
    owners: set[str] = set()
    waiting = list(dependents)
    while waiting:
        uids = get_owner_uids(waiting.pop()) - owners
        owners |= uids
        waiting += [by_uid[uid] for uid in uids if uid in by_uid]
    return owners


def is_terminating(document: JsonObject | None) -> bool:
    return bool(get_string(document, "metadata", "deletionTimestamp"))


def reject_nan_and_infinity(name: str) -> Any:
    raise ValueError(f"{name} is not JSON")
