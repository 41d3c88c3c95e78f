"""Copies the comments of values.yaml into the schema's descriptions and into docs/reference/helm-values.md.

Run it with `python -m tests.chart.reference [--check]`. values.yaml and the schema's constraints
are written by hand. From them, this generates the schema's `description`, `default` and
`propertyNames`. With `propertyNames`, Helm lists the valid names when a user misspells one.
"""

import argparse
import json
import os
import re
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import yaml

ROOT: Final = Path(__file__).resolve().parents[2]
CHART: Final = ROOT / "charts" / "countersign"
VALUES: Final = CHART / "values.yaml"
SCHEMA: Final = CHART / "values.schema.json"
PAGE: Final = ROOT / "docs/reference/helm-values.md"
# Helm passes these values to a dependency. A default for `enabled` would override the parent's tags.
OF_HELM: Final = frozenset({"enabled", "global"})
_KEY: Final = re.compile(r"^( *)([A-Za-z][A-Za-z0-9]*):")
_PAGE_NAMED: Final = re.compile(r"\bdocs/[a-z/-]+\.md\b")
_WIDTH: Final = 140
_COMPONENTS: Final = ("webhook", "operator", "page")

Schema = dict[str, Any]
Path_ = tuple[str, ...]

_HEAD: Final = """\
<!-- Generated from charts/countersign/values.yaml and values.schema.json by `make generate`. Do not edit. -->
# Helm values

If you install the chart from a checkout, you must set `image.repository`. Every other value has a default. Helm rejects a misspelt name or an invalid value before it changes anything, and says what is allowed.

Durations are written like `7d`, `1h30m` or `90s`. To store less and restrict agents more, start from [`examples/restricted.yaml`](../../charts/countersign/examples/restricted.yaml).
"""


@dataclass(frozen=True, slots=True)
class ChartValue:
    """One chart value, or a group of values. `leaf` means that nothing below it is documented
    separately.
    """

    path: Path_
    default: Any
    comment: str
    schema: Schema
    leaf: bool

    @property
    def name(self) -> str:
        return ".".join(self.path)


def parse_key_comments(text: str) -> dict[Path_, str]:
    """Returns the comment above each key of a YAML file that consists of block mappings."""
    found: dict[Path_, str] = {}
    above: list[str] = []
    way: list[tuple[int, str]] = []
    for line in text.splitlines():
        if line.lstrip().startswith("#"):
            above.append(line.strip().removeprefix("#").strip())
            continue
        if match := _KEY.match(line):
            indent = len(match.group(1))
            way = [*(step for step in way if step[0] < indent), (indent, match.group(2))]
            found[tuple(name for _, name in way)] = " ".join(above)
        above = []
    return found


def resolve_ref(node: Schema, schema: Schema) -> Schema:
    """Returns the target of the node's `$ref`, or the node itself if it has none."""
    target: Schema = (
        schema["definitions"][node["$ref"].rsplit("/", 1)[-1]] if "$ref" in node else node
    )
    return target


def forbids_unknown_keys(node: Schema) -> bool:
    return node.get("additionalProperties") is False


def list_documented_values(
    values: Mapping[str, Any], schema: Schema, key_comments: Mapping[Path_, str]
) -> Iterator[ChartValue]:
    """Yields every value in the order of values.yaml. Raises KeyError if the schema lacks one."""

    def walk(part: Mapping[str, Any], node: Schema, way: Path_) -> Iterator[ChartValue]:
        for name, default in part.items():
            path, own = (*way, name), node["properties"][name]
            inner = resolve_ref(own, schema)
            leaf = not (isinstance(default, dict) and default and forbids_unknown_keys(inner))
            yield ChartValue(path, default, key_comments.get(path, ""), own, leaf)
            if not leaf:
                yield from walk(default, inner, path)

    return walk(values, schema, ())


def add_descriptions_and_defaults(schema: Schema, values: list[ChartValue]) -> Schema:
    """Returns the schema with the comments as descriptions, and with the defaults, which editors
    fill in. A definition that two groups share gets the first group's.
    """
    done: set[int] = set()
    for value in values:
        if id(value.schema) not in done:
            done.add(id(value.schema))
            rest = {
                key: part
                for key, part in value.schema.items()
                if key not in ("description", "default")
            }
            default = {} if isinstance(value.default, dict) else {"default": value.default}
            value.schema.clear()
            value.schema.update({"description": value.comment, **default, **rest})
    _add_property_names(schema)
    return schema


def _add_property_names(node: Any) -> None:
    """Lists the valid keys in every object schema that forbids unknown keys."""
    if isinstance(node, list):
        for part in node:
            _add_property_names(part)
    elif isinstance(node, dict):
        if forbids_unknown_keys(node) and isinstance(node.get("properties"), dict):
            names = sorted(node["properties"])
            position = list(node).index("additionalProperties") + 1
            entries = [(key, part) for key, part in node.items() if key != "propertyNames"]
            node.clear()
            node.update(
                [*entries[:position], ("propertyNames", {"enum": names}), *entries[position:]]
            )
        for part in node.values():
            _add_property_names(part)


def format_compact_json(tree: Any, indent: int = 0, used: int = 0) -> str:
    """Formats JSON so that each part that fits on one line stays on one line."""
    short = json.dumps(tree, ensure_ascii=False)
    if not isinstance(tree, dict | list) or not tree or used + len(short) <= _WIDTH - indent:
        return short
    inside = " " * (indent + 2)
    if isinstance(tree, list):
        parts = [inside + format_compact_json(part, indent + 2) for part in tree]
    else:
        keys = {key: json.dumps(key) + ": " for key in tree}
        parts = [
            inside + keys[key] + format_compact_json(part, indent + 2, len(keys[key]))
            for key, part in tree.items()
        ]
    begin, end = "[]" if isinstance(tree, list) else "{}"
    return begin + "\n" + ",\n".join(parts) + "\n" + " " * indent + end


# ── docs/reference/helm-values.md ────────────────────────────────────────────────────────────────────────────────


def render_values_page(schema: Schema, values: list[ChartValue]) -> str:
    alone = [value for value in values if value.leaf and len(value.path) == 1]
    parts = [_HEAD, "## General\n", _render_values_table(alone, values, schema)]
    for group in values:
        if not group.leaf and len(group.path) == 1:
            inside = [value for value in values if value.path[0] == group.name and value.leaf]
            parts += [
                f"## `{group.name}`\n",
                f"{_link_docs_pages(group.comment)}\n",
                _render_values_table(inside, values, schema),
            ]
            if group.name in _COMPONENTS[1:]:
                parts.append("Its other values share their rows with [`webhook`](#webhook).\n")
    return "\n".join(parts)


def _list_row_names(value: ChartValue, values: list[ChartValue]) -> list[str]:
    """Components share one row for a value whose default and comment are the same."""
    if value.path[0] not in _COMPONENTS:
        return [value.name]
    row = (value.path[1:], value.default, value.comment)
    return [other.name for other in values if (other.path[1:], other.default, other.comment) == row]


def _render_values_table(shown: list[ChartValue], values: list[ChartValue], schema: Schema) -> str:
    lines = ["| Value | Default (other choices) | Description |", "|---|---|---|"]
    for value in shown:
        names = _list_row_names(value, values)
        if names[0] != value.name:
            continue
        default = f"`{json.dumps(value.default, ensure_ascii=False)}`"
        others = [
            f"`{json.dumps(each) if each == '' else each}`"
            for each in list_enum_choices(value.schema, schema)
            if each != value.default
        ]
        cells = [
            ", ".join(f"`{name}`" for name in names),
            f"{default} ({', '.join(others)})" if others else default,
            _link_docs_pages(value.comment),
        ]
        lines.append(
            "| " + " | ".join(cell.replace("|", "\\|").replace("\n", " ") for cell in cells) + " |"
        )
    return "\n".join(lines) + "\n"


def _link_docs_pages(comment: str) -> str:
    """Turns the names of docs files in a comment into links that show the pages' titles."""

    def link(name: re.Match[str]) -> str:
        page = ROOT / name[0]
        title = page.read_text().partition("\n")[0].removeprefix("# ")
        return f"[{title}]({os.path.relpath(page, PAGE.parent)})"

    return _PAGE_NAMED.sub(link, comment)


def list_enum_choices(node: Schema, schema: Schema) -> list[str]:
    """Returns the enum values allowed for the value, or for its items.

    For all other formats, Helm's error message says what is allowed.
    """
    node = resolve_ref(node, schema)
    return list(resolve_ref(node.get("items", node), schema).get("enum", ()))


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.chart.reference",
        description="Carry the comments of values.yaml on, or compare.",
    )
    parser.add_argument(
        "--check", action="store_true", help="write nothing; fail where a file differs"
    )
    options = parser.parse_args(arguments)
    text, schema = VALUES.read_text(), json.loads(SCHEMA.read_text())
    try:
        values = list(
            list_documented_values(
                yaml.load(text, yaml.CSafeLoader), schema, parse_key_comments(text)
            )
        )
    except KeyError as error:
        sys.stderr.write(
            f"{SCHEMA} does not know {error}, which stands in {VALUES}: say there what it may be.\n"
        )
        return 1
    wanted = {
        SCHEMA: format_compact_json(add_descriptions_and_defaults(schema, values)) + "\n",
        PAGE: render_values_page(schema, values),
    }
    stale = [
        file for file, content in wanted.items() if not file.exists() or file.read_text() != content
    ]
    for file in stale:
        if options.check:
            sys.stderr.write(
                f"{file} is not what values.yaml says: run `make generate` and commit the result.\n"
            )
        else:
            file.write_text(wanted[file])
    return 1 if options.check and stale else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
