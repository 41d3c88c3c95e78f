"""Tests that values.yaml, its schema and docs/reference/helm-values.md agree, and that each of them is complete."""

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
    forbids_unknown_keys,
    list_documented_values,
    parse_key_comments,
    resolve_ref,
)

TEXT = VALUES.read_text()
DEFAULTS = yaml.load(TEXT, yaml.CSafeLoader)
READ = json.loads(SCHEMA.read_text())
KNOWN = list(list_documented_values(DEFAULTS, READ, parse_key_comments(TEXT)))


def find_object_schemas(node: Any, way: str = "") -> Iterator[tuple[str, dict[str, Any]]]:
    """Yields every part of the schema that defines an object's properties."""
    if isinstance(node, dict):
        if isinstance(node.get("properties"), dict) and "type" in node:
            yield way, node
        for key, part in node.items():
            yield from find_object_schemas(part, f"{way}/{key}")
    elif isinstance(node, list):
        for number, part in enumerate(node):
            yield from find_object_schemas(part, f"{way}/{number}")


def test_every_value_has_a_comment_a_description_and_a_docs_entry() -> None:
    page = PAGE.read_text()
    first_cells = " ".join(re.findall(r"(?m)^\| (.+?) \|", page))
    for value in KNOWN:
        assert re.search(r"\w", value.comment), f"{value.name} has no comment in values.yaml"
        assert value.schema.get("description"), value.name
        if value.leaf:
            assert f"`{value.name}`" in first_cells
        else:
            assert f"`{value.path[0]}`" in page


def test_every_value_in_the_schema_appears_in_values_yaml() -> None:
    """Deprecated values are exempt; test_values.py covers them."""

    def check(shown: dict[str, Any], node: dict[str, Any], way: str) -> None:
        current = {name for name, each in node["properties"].items() if "deprecated" not in each}
        assert current == set(shown), way
        for name, default in shown.items():
            inner = resolve_ref(node["properties"][name], READ)
            if isinstance(default, dict) and default and forbids_unknown_keys(inner):
                check(default, inner, f"{way}.{name}")

    check(DEFAULTS | dict.fromkeys(OF_HELM), READ, "values")


def test_every_object_in_the_values_schema_forbids_unknown_keys() -> None:
    assert [way for way, node in find_object_schemas(READ) if not forbids_unknown_keys(node)] == []


@pytest.mark.parametrize(
    "values",
    [{}, *({name: value} for name, value in DEFAULTS.items())],
    ids=lambda values: next(iter(values), "none"),
)
def test_partial_values_file_is_valid_against_the_schema(values: dict[str, Any]) -> None:
    assert not list(jsonschema.Draft7Validator(READ).iter_errors(values))


def test_every_schema_pattern_has_a_readable_error_message() -> None:
    """Helm and editors print a pattern verbatim.

    So each pattern is an `if` condition, and they print the `else` constant, which describes the
    format in words.
    """

    def find_bare_patterns(node: Any, way: str) -> Iterator[str]:
        if isinstance(node, dict):
            if isinstance(node.get("pattern"), str):
                yield way
            for key, part in node.items():
                if key != "if" or "const" not in node.get("else", {}):
                    yield from find_bare_patterns(part, f"{way}/{key}")
        elif isinstance(node, list):
            for number, part in enumerate(node):
                yield from find_bare_patterns(part, f"{way}/{number}")

    assert not list(find_bare_patterns(READ, "")), (
        'use {"if": {"pattern": P}, "else": {"const": WORDS}}'
    )
