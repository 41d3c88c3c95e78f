"""Renders objects as YAML that kubectl reads back unchanged."""

import json
import math
import re
from collections.abc import Iterable
from typing import Final

from countersign.kube.document import JsonObject

_MAY_NOT_BE_TEXT: Final = re.compile(r"[ynYN]\Z|[-+.\d]")
"""kubectl reads `y`, `1e3` and `0o17` as a boolean and numbers, but PyYAML would not quote them."""


def to_yaml(documents: Iterable[JsonObject]) -> str:
    import yaml  # noqa: PLC0415  # Imported lazily for a fast start

    class Dumper(yaml.SafeDumper):
        pass

    def represent_text(dumper: Dumper, text: str) -> yaml.Node:
        needs_quotes = _MAY_NOT_BE_TEXT.match(text) or not text.isprintable()
        return dumper.represent_scalar("tag:yaml.org,2002:str", text, '"' if needs_quotes else None)

    Dumper.add_representer(str, represent_text)
    # PyYAML accepts no enums, and would write an alias for a part that two objects share.
    plain = json.loads(json.dumps(list(documents)))
    text = yaml.dump_all(plain, Dumper=Dumper, sort_keys=False, allow_unicode=True, width=math.inf)
    return re.sub(r"[^\n -~]", _escape_if_unprintable, text)


def _escape_if_unprintable(found: re.Match[str]) -> str:
    """PyYAML does not escape the characters that reverse or hide text on a terminal."""
    character = found[0]
    return character if character.isprintable() else f"\\U{ord(character):08x}"
