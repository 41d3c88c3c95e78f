"""values.yaml, its schema and docs/values.md say the same, and nothing is left out of any of
them.
"""

import json
import re
from collections.abc import Iterator
from typing import Any

import jsonschema
import pytest
import yaml

from tests.chart.reference import (
    OF_HELM,
    PAGE,
    SCHEMA,
    VALUES,
    closed,
    comments,
    documented,
    resolved,
)

TEXT = VALUES.read_text()
DEFAULTS = yaml.load(TEXT, yaml.CSafeLoader)
READ = json.loads(SCHEMA.read_text())
KNOWN = list(documented(DEFAULTS, READ, comments(TEXT)))


def objects(node: Any, way: str = "") -> Iterator[tuple[str, dict[str, Any]]]:
    """Every part of the schema that says what an object holds."""
    if isinstance(node, dict):
        if isinstance(node.get("properties"), dict) and "type" in node:
            yield way, node
        for key, part in node.items():
            yield from objects(part, f"{way}/{key}")
    elif isinstance(node, list):
        for number, part in enumerate(node):
            yield from objects(part, f"{way}/{number}")


def test_every_value_has_a_comment_a_description_and_a_line_in_the_docs() -> None:
    page = PAGE.read_text()
    for value in KNOWN:
        assert re.search(r"\w", value.comment), f"{value.name} has no comment in values.yaml"
        assert value.schema.get("description"), value.name
        assert (f"| `{value.name}` |" if value.leaf else f"`{value.path[0]}`") in page, value.name


def test_the_schema_knows_no_value_that_values_yaml_does_not_show() -> None:
    """But those that have no effect any more, which test_values.py is about."""

    def check(shown: dict[str, Any], node: dict[str, Any], way: str) -> None:
        assert {name for name, each in node["properties"].items() if "deprecated" not in each} - {
            OF_HELM
        } == set(shown), way
        for name, default in shown.items():
            inner = resolved(node["properties"][name], READ)
            if isinstance(default, dict) and default and closed(inner):
                check(default, inner, f"{way}.{name}")

    check(DEFAULTS, READ, "values")


def test_every_object_is_closed() -> None:
    assert [way for way, node in objects(READ) if not closed(node)] == []


@pytest.mark.parametrize(
    "values",
    [{}, *({name: value} for name, value in DEFAULTS.items())],
    ids=lambda values: next(iter(values), "none"),
)
def test_an_editor_finds_nothing_missing_in_a_file_of_few_values(values: dict[str, Any]) -> None:
    assert not list(jsonschema.Draft7Validator(READ).iter_errors(values))


def test_a_form_is_said_in_words_wherever_one_is_demanded() -> None:
    """Helm and editors print a pattern as it is.

    So it is a condition, and what they print is the constant that else would be demanded.
    """

    def bare(node: Any, way: str) -> Iterator[str]:
        if isinstance(node, dict):
            if isinstance(node.get("pattern"), str):
                yield way
            for key, part in node.items():
                if key != "if" or "const" not in node.get("else", {}):
                    yield from bare(part, f"{way}/{key}")
        elif isinstance(node, list):
            for number, part in enumerate(node):
                yield from bare(part, f"{way}/{number}")

    assert not list(bare(READ, "")), 'use {"if": {"pattern": P}, "else": {"const": WORDS}}'
