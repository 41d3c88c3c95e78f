"""Reads and edits single values in a coding tool's settings file.

The file's name determines its format: JSON, TOML or dotenv.
"""

import re
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, reduce
from pathlib import Path
from typing import Any, Final

from countersign.features.autorun import json_text
from countersign.features.autorun.paths import abbreviate_home_path
from countersign.kube.errors import CountersignError

type _Changes = Mapping[tuple[str, ...], str | None]
_BOM: Final = "\ufeff"
# Captures NAME and the value, with its quotes if any, from `export NAME="value"  # comment`.
# `export` and the comment are optional.
_VARIABLE: Final = re.compile(
    r"""^[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*=[ \t]*('[^']*'|"(?>[^"\\]++|\\.)*+"|`[^`]*`|(?:[^#\n]*[^#\s])?).*\n?""",
    re.MULTILINE,
)


@dataclass(frozen=True)
class ToolSettings:
    """A coding tool's settings file.

    Each method raises CountersignError if the text is not in the format that the tool reads.
    """

    file: Path
    text: str

    def get(self, keys: Sequence[str]) -> Any:
        """Return the value at the key path, or None if it is not set."""
        found = self._parsed_values
        for depth, key in enumerate(keys):
            if not isinstance(found, dict):
                raise self._build_format_error(
                    f"{'.'.join(keys[:depth]) or 'the file'} must be an object with keys and values"
                )
            if key not in found:
                return None
            found = found[key]
        return found

    def with_values(self, values: _Changes) -> ToolSettings:
        """Return a copy of the settings with these values set. None removes a key."""
        values = {keys: value for keys, value in values.items() if self.get(keys) != value}
        # If all lines end with CRLF, edit the text with LF, and convert it back afterwards.
        end = "\r\n" if 0 < self.text.count("\r\n") == self.text.count("\n") else "\n"
        text = self.text.removeprefix(_BOM).replace(end, "\n")
        if self.file.suffix == ".toml":
            text = _set_toml_values(text, values)
        else:
            for keys, value in values.items():
                text = (
                    json_text.set_json_value
                    if self.file.suffix == ".json"
                    else _set_dotenv_variable
                )(text, keys, value)
        changed = ToolSettings(
            self.file, (_BOM if self.text.startswith(_BOM) else "") + text.replace("\n", end)
        )
        # Parse the result, and check that the edit has set these values and changed no others.
        is_rest_unchanged = reduce(_set_key_path_to_none, values, changed.get(())) == reduce(
            _set_key_path_to_none, values, self.get(())
        )
        for keys, value in values.items():
            if changed.get(keys) != value or not is_rest_unchanged:
                raise self._build_format_error(
                    f"{'.'.join(keys)} is written twice, or in a form that cannot be changed safely"
                )
        return changed

    @cached_property
    def _parsed_values(self) -> Any:
        text = self.text.removeprefix(_BOM)
        if "\0" in text:
            raise self._build_format_error("it is not saved as UTF-8")
        try:
            return {".json": json_text.parse_lenient_json, ".toml": _parse_toml}.get(
                self.file.suffix, _parse_dotenv
            )(text)
        except ValueError as error:
            raise self._build_format_error(str(error)) from None

    def _build_format_error(self, reason: str) -> CountersignError:
        return CountersignError(
            f"{abbreviate_home_path(self.file)}: {reason}. Correct the file, then run autorun again."
        )


def _set_key_path_to_none(values: dict[str, Any], keys: Sequence[str]) -> dict[str, Any]:
    """Return the values with this key path set to None, so that the rest can be compared."""
    return {
        **values,
        keys[0]: _set_key_path_to_none(values.get(keys[0], {}), keys[1:]) if keys[1:] else None,
    }


def _parse_toml(text: str) -> Any:
    return tomllib.loads(text)


def _set_toml_values(text: str, values: _Changes) -> str:
    import tomlkit  # noqa: PLC0415  # imported lazily: it is slow to import, and `doctor` only reads settings

    document = tomlkit.parse(text)

    def set_nested_value(table: Any, value: str | None, key: str, *subkeys: str) -> None:
        if subkeys and key not in table:
            table[key] = tomlkit.table() if table is document else tomlkit.inline_table()
        if subkeys:
            set_nested_value(table[key], value, *subkeys)
            if not table[key] and "#" not in tomlkit.dumps({key: table[key]}):
                del table[key]
        elif value is None:
            del table[key]
        else:
            table[key] = value

    for keys, value in values.items():
        set_nested_value(document, value, *keys)
    return tomlkit.dumps(document)


def _parse_dotenv(text: str) -> Any:
    return {
        name: value[1:-1] if value.startswith(("'", '"', "`")) else value
        for name, value in _VARIABLE.findall(text)
    }


def _set_dotenv_variable(text: str, keys: Sequence[str], value: str | None) -> str:
    line = {each[1]: each for each in _VARIABLE.finditer(text)}.get(keys[0])
    if value is None:
        return text[: line.start()] + text[line.end() :] if line else text
    quoted = f'"{value}"' if "'" in value else f"'{value}'"
    if line:
        return text[: line.start(2)] + quoted + text[line.end(2) :]
    return text + ("\n" if text and not text.endswith("\n") else "") + f"{keys[0]}={quoted}\n"
