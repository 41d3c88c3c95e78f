"""Reads and changes single values in a tool's settings: JSON, TOML or a file of variables, as the
file's name says.
"""

import re
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, reduce
from pathlib import Path
from typing import Any, Final

from countersign.features.autorun import json_text
from countersign.features.autorun.paths import short
from countersign.kube.errors import CountersignError

_Changes = Mapping[tuple[str, ...], str | None]
_BOM: Final = "\ufeff"
_VARIABLE: Final = re.compile(
    r"""^[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*=[ \t]*('[^']*'|"(?:[^"\\]|\\.)*"|`[^`]*`|(?:[^#\n]*[^#\s])?).*\n?""",
    re.MULTILINE,
)


@dataclass(frozen=True)
class Settings:
    """Each method raises CountersignError if the text is not what the tool reads."""

    file: Path
    text: str

    def get(self, keys: Sequence[str]) -> Any:
        """None if it is not set."""
        found = self._parsed
        for depth, key in enumerate(keys):
            if not isinstance(found, dict):
                raise self._unreadable(
                    f"{'.'.join(keys[:depth]) or 'the file'} must be an object with keys and values"
                )
            if key not in found:
                return None
            found = found[key]
        return found

    def put(self, values: _Changes) -> "Settings":
        """None takes a key out."""
        values = {keys: value for keys, value in values.items() if self.get(keys) != value}
        end = "\r\n" if 0 < self.text.count("\r\n") == self.text.count("\n") else "\n"
        text = self.text.removeprefix(_BOM).replace(end, "\n")
        if self.file.suffix == ".toml":
            text = _put_toml(text, values)
        else:
            for keys, value in values.items():
                text = (json_text.put if self.file.suffix == ".json" else _put_variable)(
                    text, keys, value
                )
        changed = Settings(
            self.file, (_BOM if self.text.startswith(_BOM) else "") + text.replace("\n", end)
        )
        is_rest_kept = reduce(_rest, values, changed.get(())) == reduce(_rest, values, self.get(()))
        for keys, value in values.items():
            if changed.get(keys) != value or not is_rest_kept:
                raise self._unreadable(
                    f"{'.'.join(keys)} is written twice, or in a form that cannot be changed safely"
                )
        return changed

    @cached_property
    def _parsed(self) -> Any:
        text = self.text.removeprefix(_BOM)
        if "\0" in text:
            raise self._unreadable("it is not saved as UTF-8")
        try:
            return {".json": json_text.parse, ".toml": _toml}.get(self.file.suffix, _variables)(
                text
            )
        except ValueError as error:
            raise self._unreadable(str(error)) from None

    def _unreadable(self, why: str) -> CountersignError:
        return CountersignError(
            f"{short(self.file)}: {why}. Correct the file, then run autorun again."
        )


def _rest(values: dict[str, Any], keys: Sequence[str]) -> dict[str, Any]:
    """All but this key."""
    return {**values, keys[0]: _rest(values.get(keys[0], {}), keys[1:]) if keys[1:] else None}


def _toml(text: str) -> Any:
    return tomllib.loads(text)


def _put_toml(text: str, values: _Changes) -> str:
    import tomlkit  # noqa: PLC0415  # it takes long to load, and `doctor` only reads

    document = tomlkit.parse(text)

    def put(table: Any, value: str | None, key: str, *more: str) -> None:
        if more and key not in table:
            table[key] = tomlkit.table() if table is document else tomlkit.inline_table()
        if more:
            put(table[key], value, *more)
            if not table[key] and "#" not in tomlkit.dumps({key: table[key]}):
                del table[key]
        elif value is None:
            del table[key]
        else:
            table[key] = value

    for keys, value in values.items():
        put(document, value, *keys)
    return tomlkit.dumps(document)


def _variables(text: str) -> Any:
    return {
        name: value[1:-1] if value.startswith(("'", '"', "`")) else value
        for name, value in _VARIABLE.findall(text)
    }


def _put_variable(text: str, keys: Sequence[str], value: str | None) -> str:
    line = {each[1]: each for each in _VARIABLE.finditer(text)}.get(keys[0])
    if value is None:
        return text[: line.start()] + text[line.end() :] if line else text
    quoted = f'"{value}"' if "'" in value else f"'{value}'"
    if line:
        return text[: line.start(2)] + quoted + text[line.end(2) :]
    return text + ("\n" if text and not text.endswith("\n") else "") + f"{keys[0]}={quoted}\n"
