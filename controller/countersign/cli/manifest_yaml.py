"""Writes objects as YAML, in the form that people write by hand.

A YAML library would be one more package for this.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from countersign.kube.document import JsonObject

_PLAIN: Final = re.compile(r"[A-Za-z][-\w.@+=/]*([ :][-\w.@+=/]+)*", re.ASCII)
# YAML 1.1 and 1.2 read these otherwise.
_OTHER_THAN_TEXT: Final = frozenset({"true", "false", "yes", "no", "on", "off", "y", "n", "null"})


def to_yaml(documents: Iterable[JsonObject]) -> str:
    return "---\n".join("".join(f"{line}\n" for line in _lines(document)) for document in documents)


def _lines(value: Any) -> Iterator[str]:
    """Lists stand as far left as their key, as kubectl writes them."""
    if not _is_nested(value):
        yield _scalar(value)
    elif isinstance(value, Mapping):
        for key, each in value.items():
            if _is_nested(each):
                yield f"{_scalar(key)}:"
                indent = "  " if isinstance(each, Mapping) else ""
                yield from (f"{indent}{line}" for line in _lines(each))
            else:
                yield f"{_scalar(key)}: {_scalar(each)}"
    else:
        for each in value:
            first, *more = _lines(each)
            yield f"- {first}"
            yield from (f"  {line}" for line in more)


def _is_nested(value: Any) -> bool:
    return isinstance(value, Mapping | list | tuple) and len(value) > 0


def _scalar(value: Any) -> str:
    """Text in JSON's quotes is YAML too, once what nobody sees is escaped in YAML's way."""
    if isinstance(value, str) and _PLAIN.fullmatch(value) and value.lower() not in _OTHER_THAN_TEXT:
        return value
    if isinstance(value, float):  # YAML 1.1 reads 5e-05 as a string, and 5.0e-05 as a number
        return re.sub(r"^(-?\d+)e", r"\1.0e", json.dumps(value))
    return "".join(
        char if char.isprintable() else f"\\U{ord(char):08x}"
        for char in json.dumps(value, ensure_ascii=False)
    )
