"""Builds CEL, the expression language of Kubernetes admission.

Write an expression as plain CEL, with `cel`. The other functions are for expressions whose shape
depends on the cluster, such as one condition for each environment. User input only ever ends up in
string literals.
"""

from collections.abc import Iterable, Mapping, Sequence
from string.templatelib import Interpolation, Template
from typing import Any, Final

FALSE: Final = "false"

TRUE: Final = "true"

_UNESCAPED_CHARACTERS: Final = frozenset(
    " !#$%&'()*+,-./0123456789:;<=>?@ABCDEFGHIJKLMNOPQRSTUVWXYZ[]^_`abcdefghijklmnopqrstuvwxyz{|}~"
)


_SHORT_ESCAPES: Final = {"\n": "\\n", "\t": "\\t"}

_PLACEHOLDER: Final = "\0"


def cel(template: Template) -> str:
    """Render a template of plain CEL as an expression of one line.

    `{NAME}` inserts a Python value as a literal. `{NAME:cel}` inserts another expression, in
    parentheses. CEL's own braces are doubled: `{{}}` is an empty map. A line that begins with `//`
    is a comment, and is dropped.

    Raises ValueError for a comment that contains a value, or that follows code on its line. The
    latter would hide the rest of the expression once the lines are joined.
    """
    lines = [line.strip() for line in _PLACEHOLDER.join(template.strings).splitlines()]
    code = " ".join(line for line in lines if line and not line.startswith("//"))
    if "//" in code:
        raise ValueError(f"a CEL comment needs a line of its own: {code!r}")
    expression, *fixed_parts = code.split(_PLACEHOLDER)
    if len(fixed_parts) != len(template.interpolations):
        raise ValueError(f"a CEL comment cannot contain a value: {code!r}")
    for interpolation, fixed_part in zip(template.interpolations, fixed_parts, strict=True):
        expression += _render_interpolation(interpolation) + fixed_part
    return expression


def _render_interpolation(interpolation: Interpolation[object]) -> str:
    match interpolation:
        case Interpolation(value, conversion=None, format_spec=""):
            return render_constant(value)
        case Interpolation(str(expression), conversion=None, format_spec="cel"):
            return f"({expression})"
        case _:
            raise TypeError(f"{interpolation.expression} is neither a plain value nor CEL text")


def quote_string(value: str) -> str:
    """Quote any text as a CEL string literal.

    Raises ValueError for a lone surrogate, which is not valid Unicode.
    """
    if _UNESCAPED_CHARACTERS.issuperset(value):
        return f'"{value}"'
    return (
        '"'
        + "".join(
            char if char in _UNESCAPED_CHARACTERS else _escape_character(char) for char in value
        )
        + '"'
    )


def _escape_character(char: str) -> str:
    if char in _SHORT_ESCAPES:
        return _SHORT_ESCAPES[char]
    code = ord(char)
    if 0xD800 <= code <= 0xDFFF:  # noqa: PLR2004  # the range of Unicode surrogate code points
        raise ValueError(f"a text holds the lone surrogate U+{code:04X}")
    return f"\\u{code:04x}" if code <= 0xFFFF else f"\\U{code:08x}"  # noqa: PLR2004  # 0xFFFF ends Unicode's Basic Multilingual Plane


def quote_string_list(values: Iterable[str]) -> str:
    """A CEL list of string literals."""
    return "[" + ", ".join(quote_string(value) for value in values) + "]"


def build_cel_lookup_table(values_by_key: Mapping[str, Iterable[str]]) -> str:
    """Build a CEL string for `build_cel_table_lookup`, with one line for each key and its values.

    Keys and values must not contain tabs or line breaks.

    The API server compiles one long literal ten times faster than a thousand short ones.
    """
    return quote_string(
        "".join("\t".join((f"\n{key}", *values)) for key, values in values_by_key.items())
    )


def build_cel_table_lookup(table: str, key: str, default: str = "[]") -> str:
    """A CEL expression for the list of a key's values in a table from `build_cel_lookup_table`."""
    # The table is "\nKEY\tVALUE\tVALUE\nKEY…". Take the rest of the key's line, and split at tabs.
    begins = f'"\\n" + {key} + "\\t"'
    return f'({table}.contains({begins}) ? {table}.split({begins}, 2)[1].split("\\n", 2)[0].split("\\t") : {default})'


def render_constant(value: Any) -> str:
    """Render a JSON value as CEL.

    Map values are wrapped in `dyn`, since the API server's CEL rejects maps with values of mixed
    types.
    """
    match value:
        case bool():
            return TRUE if value else FALSE
        case int():
            return str(value)
        case str():
            return quote_string(value)
        case Mapping():
            return render_map({key: f"dyn({render_constant(each)})" for key, each in value.items()})
        case Sequence():
            return "[" + ", ".join(render_constant(each) for each in value) + "]"
        case _:
            raise TypeError(f"{type(value).__name__} is no constant of these expressions")


def render_map(values: Mapping[str, str]) -> str:
    """A CEL map from string literals to CEL expressions."""
    return "{" + ", ".join(f"{quote_string(key)}: {value}" for key, value in values.items()) + "}"


def join_with_and(*conditions: str) -> str:
    """A CEL expression that is true if all of the conditions are, or if there are none."""
    return " && ".join(_parenthesize(condition) for condition in conditions) or TRUE


def join_with_or(*conditions: str) -> str:
    """A CEL expression that is true if any of the conditions is. It is false if there are none."""
    return " || ".join(_parenthesize(condition) for condition in conditions) or FALSE


def negate(condition: str) -> str:
    return f"!({condition})"


def _parenthesize(condition: str) -> str:
    return condition if condition in {TRUE, FALSE} else f"({condition})"
