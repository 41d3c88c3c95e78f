"""Reads JSON objects from the API server, and writes them back exactly.

Canonical JSON has sorted keys, no spaces, ASCII only, and numbers as received (docs/signed-text.md).
"""

import json
from collections.abc import Mapping, Sequence
from json.encoder import encode_basestring_ascii
from typing import Any, Final, Self, TypeAlias

Json: TypeAlias = dict[str, Any]

JsonObject: TypeAlias = Mapping[str, Any]

_EMPTY: Final[JsonObject] = {}


class Number(float):
    """A JSON number with a fraction or exponent, which remembers how it was written."""

    text: str

    def __new__(cls, text: str) -> Self:
        number = super().__new__(cls, text)
        number.text = text
        return number


def parse(raw: bytes | bytearray | str) -> Any:
    """Read JSON so that `canonical` can write every number back as it was received.

    Raises ValueError for anything that is not JSON (RecursionError for absurd nesting is turned
    into one).
    """
    try:
        return json.loads(raw, parse_float=Number, parse_constant=no_constant)
    except RecursionError as error:
        raise ValueError("JSON is nested too deeply") from error


def canonical(value: Any) -> str:
    """Canonical JSON of a value made of dict, list, str, int, float, bool and None.

    The most common types come first, for speed: a decision about a large object spends most of its
    time here.
    """
    kind = type(value)
    if kind is str:
        return encode_basestring_ascii(value)
    if kind is dict or isinstance(value, Mapping):
        return (
            "{"
            + ",".join(
                [f"{encode_basestring_ascii(key)}:{canonical(value[key])}" for key in sorted(value)]
            )
            + "}"
        )
    if kind is list or (isinstance(value, Sequence) and not isinstance(value, str)):
        return "[" + ",".join([canonical(item) for item in value]) + "]"
    return value.text if isinstance(value, Number) else json.dumps(value)


def mapping(tree: Any, *path: str) -> JsonObject:
    """The object at a path, or an empty one if it is absent or something else."""
    for step in path:
        tree = tree.get(step) if isinstance(tree, Mapping) else None
    return tree if isinstance(tree, Mapping) else _EMPTY


def text(tree: Any, *path: str) -> str:
    """The string at a path, or "" if it is absent or something else."""
    value = mapping(tree, *path[:-1]).get(path[-1])
    return value if isinstance(value, str) else ""


def strings(tree: Any, *path: str) -> dict[str, str]:
    """The string-to-string members of the object at a path (labels, annotations)."""
    return {key: value for key, value in mapping(tree, *path).items() if isinstance(value, str)}


def items(tree: Any, *path: str) -> Sequence[Any]:
    """The list at a path, or an empty one if it is absent or something else."""
    value = mapping(tree, *path[:-1]).get(path[-1])
    return value if isinstance(value, list | tuple) else ()


def name_of(document: JsonObject | None) -> str:
    return text(document, "metadata", "name")


def namespace_of(document: JsonObject | None) -> str:
    return text(document, "metadata", "namespace")


def uid_of(document: JsonObject | None) -> str:
    return text(document, "metadata", "uid")


def full_name_of(document: JsonObject | None) -> str:
    """NAMESPACE/NAME; /NAME for an object without a namespace."""
    return f"{namespace_of(document)}/{name_of(document)}"


def no_constant(name: str) -> Any:
    raise ValueError(f"{name} is not JSON")
