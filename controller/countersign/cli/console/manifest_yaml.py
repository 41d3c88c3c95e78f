"""Renders objects as YAML in the style that people write by hand.

This avoids importing a YAML library, which would slow the plugin's start.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from countersign.kube.document import JsonObject

_PLAIN_SCALAR: Final = re.compile(r"[A-Za-z][-\w.@+=/]*([ :][-\w.@+=/]+)*", re.ASCII)
# These words must be quoted, since YAML 1.1 or 1.2 reads them as booleans or null.
_RESERVED_WORDS: Final = frozenset({"true", "false", "yes", "no", "on", "off", "y", "n", "null"})


def to_yaml(documents: Iterable[JsonObject]) -> str:
    return "---\n".join(
        "".join(f"{line}\n" for line in _render_yaml_lines(document)) for document in documents
    )


def _render_yaml_lines(value: Any) -> Iterator[str]:
    """Yields the YAML lines for a value.

    As in kubectl's output, list items are not indented below their key.
    """
    if not _is_nonempty_collection(value):
        yield _render_yaml_scalar(value)
    elif isinstance(value, Mapping):
        for key, each in value.items():
            if _is_nonempty_collection(each):
                yield f"{_render_yaml_scalar(key)}:"
                indent = "  " if isinstance(each, Mapping) else ""
                yield from (f"{indent}{line}" for line in _render_yaml_lines(each))
            else:
                yield f"{_render_yaml_scalar(key)}: {_render_yaml_scalar(each)}"
    else:
        for each in value:
            first, *more = _render_yaml_lines(each)
            yield f"- {first}"
            yield from (f"  {line}" for line in more)


def _is_nonempty_collection(value: Any) -> bool:
    return isinstance(value, Mapping | list | tuple) and len(value) > 0


def _render_yaml_scalar(value: Any) -> str:
    """Renders a scalar.

    A JSON string is valid YAML once its unprintable characters use YAML escapes.
    """
    if (
        isinstance(value, str)
        and _PLAIN_SCALAR.fullmatch(value)
        and value.lower() not in _RESERVED_WORDS
    ):
        return value
    if isinstance(value, float):  # YAML 1.1 reads 5e-05 as a string, and 5.0e-05 as a number
        return re.sub(r"^(-?\d+)e", r"\1.0e", json.dumps(value))
    return "".join(
        char if char.isprintable() else f"\\U{ord(char):08x}"
        for char in json.dumps(value, ensure_ascii=False)
    )
