"""Builds CEL, the expression language of Kubernetes admission.

Text from people only ever ends up in string literals.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

FALSE: Final = "false"

TRUE: Final = "true"

_PLAIN: Final = frozenset(
    " !#$%&'()*+,-./0123456789:;<=>?@ABCDEFGHIJKLMNOPQRSTUVWXYZ[]^_`abcdefghijklmnopqrstuvwxyz{|}~"
)


_SHORT: Final = {"\n": "\\n", "\t": "\\t"}


def literal(value: str) -> str:
    """A CEL string literal of any text.

    Raises ValueError for a lone surrogate, which is no text.
    """
    if _PLAIN.issuperset(value):
        return f'"{value}"'
    return '"' + "".join(char if char in _PLAIN else _escaped(char) for char in value) + '"'


def _escaped(char: str) -> str:
    if char in _SHORT:
        return _SHORT[char]
    code = ord(char)
    if 0xD800 <= code <= 0xDFFF:  # noqa: PLR2004  # the surrogates of Unicode
        raise ValueError(f"a text holds the lone surrogate U+{code:04X}")
    return f"\\u{code:04x}" if code <= 0xFFFF else f"\\U{code:08x}"  # noqa: PLR2004  # the basic plane of Unicode


def literals(values: Iterable[str]) -> str:
    """A CEL list of string literals."""
    return "[" + ", ".join(literal(value) for value in values) + "]"


def table(rows: Mapping[str, Iterable[str]]) -> str:
    """CEL for `looked_up`: a text with a line for each key and its values.

    None of them has tabs or line breaks.

    The API server compiles one long literal ten times faster than a thousand short ones.
    """
    return literal("".join("\t".join((f"\n{key}", *values)) for key, values in rows.items()))


def looked_up(table: str, key: str, otherwise: str = "[]") -> str:
    """CEL: the list of a key's values in a `table`."""
    begins = f'"\\n" + {key} + "\\t"'
    return f'({table}.contains({begins}) ? {table}.split({begins}, 2)[1].split("\\n", 2)[0].split("\\t") : {otherwise})'


def constant(value: Any) -> str:
    """A JSON value as CEL. The values of a map are `dyn`: the API server's CEL takes no map of
    values of several types.
    """
    match value:
        case bool():
            return TRUE if value else FALSE
        case int():
            return str(value)
        case str():
            return literal(value)
        case Mapping():
            return mapped({key: f"dyn({constant(each)})" for key, each in value.items()})
        case Sequence():
            return "[" + ", ".join(constant(each) for each in value) + "]"
        case _:
            raise TypeError(f"{type(value).__name__} is no constant of these expressions")


def mapped(values: Mapping[str, str]) -> str:
    """A CEL map from string literals to CEL expressions."""
    return "{" + ", ".join(f"{literal(key)}: {value}" for key, value in values.items()) + "}"


def every(*conditions: str) -> str:
    """All of the conditions; true for an empty list."""
    return " && ".join(_grouped(condition) for condition in conditions) or TRUE


def some(*conditions: str) -> str:
    """Any of the conditions; false for an empty list."""
    return " || ".join(_grouped(condition) for condition in conditions) or FALSE


def negated(condition: str) -> str:
    return f"!({condition})"


def _grouped(condition: str) -> str:
    return condition if condition in {TRUE, FALSE} else f"({condition})"
