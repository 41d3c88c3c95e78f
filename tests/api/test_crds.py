"""The CRDs are those of the models, closed and bounded; what they accept is tried against a real
API server in tests/e2e.
"""

import re

import pytest

from countersign.api import crds
from countersign.api.types import Change, Requester
from countersign.signatures.statement import render
from tests.chart.manifests import definitions
from tests.controlplane.paths import ROOT
from tests.support.objects import change_request

COMMITTED = ROOT / "charts" / "countersign" / "crds"
MANIFESTS = {manifest["spec"]["names"]["kind"]: manifest for manifest in crds.manifests()}


def version(kind):
    (only,) = MANIFESTS[kind]["spec"]["versions"]
    return only


def schema(kind):
    return version(kind)["schema"]["openAPIV3Schema"]


def levels(tree, path=""):
    """Every schema in a schema, but for what lies under metadata, which is the API server's."""
    yield path or ".", tree
    for name, inner in tree.get("properties", {}).items():
        yield from levels(inner, f"{path}.{name}")
    if "items" in tree:
        yield from levels(tree["items"], f"{path}[]")
    if "additionalProperties" in tree:
        yield from levels(tree["additionalProperties"], f"{path}{{}}")


def test_the_chart_has_them_all_and_no_other():
    assert {file: file.read_text() for file in COMMITTED.iterdir()} == definitions(), (
        "run `make generate`"
    )


@pytest.mark.parametrize("kind", MANIFESTS)
def test_every_level_is_structural_closed_and_bounded(kind):
    for path, level in levels(schema(kind)):
        if path == ".metadata":
            continue
        assert level.keys().isdisjoint(
            {"$ref", "anyOf", "oneOf", "allOf", "not", "title", "const", "nullable", "$defs"}
        ), path
        assert level.keys().isdisjoint({"pattern", "format"}), (
            f"{path}: what does not match is refused in words"
        )
        assert level.keys().isdisjoint(
            {"x-kubernetes-preserve-unknown-fields", "x-kubernetes-int-or-string"}
        ), path
        match level["type"]:
            case "object" if "additionalProperties" in level:
                assert level["maxProperties"] <= 64, path
                assert "properties" not in level, path
            case "object":
                assert level["properties"], (
                    f"{path}, an object without properties, would lose all that is in it"
                )
            case "array":
                assert level["maxItems"] <= 1024, path
                assert level["x-kubernetes-list-type"] in {"atomic", "set", "map"}, path
            case "string":
                assert "enum" in level or level["maxLength"] <= 131_072, path
            case "integer":
                assert level["minimum"] >= 0, path
            case other:
                assert other == "boolean", path


@pytest.mark.parametrize("kind", MANIFESTS)
def test_a_spec_is_always_there_and_every_field_of_it_is_explained(kind):
    assert schema(kind)["required"] == ["spec"]
    assert schema(kind)["description"]
    spec = schema(kind)["properties"]["spec"]
    assert [
        path
        for path, level in levels(spec)
        if not level.get("description") and not path.endswith(("[]", "{}"))
    ] == []


@pytest.mark.parametrize("kind", ["ChangeRequest", "Approval"])
def test_what_is_signed_cannot_be_changed(kind):
    rules = schema(kind)["properties"]["spec"]["x-kubernetes-validations"]
    assert [rule["rule"] for rule in rules] == ["self == oldSelf"]


def test_no_other_field_of_a_setting_has_a_default():
    """It would let a misspelt field pass for one that was left out."""
    specs = [
        schema(kind)["properties"]["spec"]
        for kind in ("AgentIdentity", "Reviewer", "ProtectedEnvironment")
    ]
    rules = {
        ".approvals.required": 1,
        ".approvals.hardwareKeysOnly": False,
        ".approvals.useWithin": "1h",
    }
    found = {
        path: level["default"]
        for spec in specs
        for path, level in levels(spec)
        if "default" in level
    }
    assert found == {
        ".mode": "Enforce",
        ".namespaces": {},
        ".namespaces.selector": {},
        ".approvals": {},
        **rules,
    }


def test_a_change_request_is_pending_from_its_first_moment():
    """The API server fills in what the operator writes a moment later: the command in a refusal is
    run at once.
    """
    status = schema("ChangeRequest")["properties"]["status"]
    assert (status["default"], status["properties"]["outcome"]["default"]) == ({}, "Pending")


def test_the_spec_of_a_change_request_is_in_the_statements_order():
    spec = schema("ChangeRequest")["properties"]["spec"]
    leaves = [
        path.lstrip(".")
        for path, level in levels(spec)
        if level["type"] != "object" and not path.endswith("[]")
    ]
    # So that each field has one line.
    empty = change_request(change=Change(), requester=Requester("u", "k"), environments=())
    assert leaves == [
        *(line.partition(":")[0] for line in render(empty).splitlines()[1:]),
        "statement",
    ]


@pytest.mark.parametrize("kind", MANIFESTS)
def test_every_column_shows_a_field_that_exists(kind):
    paths = {path for path, _ in levels(schema(kind))} | {".metadata.creationTimestamp"}
    columns = version(kind)["additionalPrinterColumns"]
    for column in columns:
        path = re.sub(r"\[[^]]*\]", "[]", column["jsonPath"])
        assert path in paths, column
        assert column["description"]
    assert sum(1 for column in columns if not column.get("priority")) <= 11, (
        "a line should fit a screen"
    )
