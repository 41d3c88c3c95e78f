"""The CRDs match the models, allow no unknown fields, and limit every size. tests/e2e checks what
they accept on a real API server.
"""

import re

import pytest

from countersign.api import crds
from countersign.api.types import Change, Requester
from countersign.signatures.statement import render_text_to_sign
from tests.chart.manifests import render_crd_files
from tests.controlplane.paths import ROOT
from tests.support.objects import build_change_request

COMMITTED = ROOT / "charts" / "countersign" / "crds"
MANIFESTS = {manifest["spec"]["names"]["kind"]: manifest for manifest in crds.build_crds()}


def get_crd_version(kind):
    (only,) = MANIFESTS[kind]["spec"]["versions"]
    return only


def get_crd_schema(kind):
    return get_crd_version(kind)["schema"]["openAPIV3Schema"]


def walk_schemas(tree, path=""):
    """Yields every nested schema with its path, except those under `metadata`, which the API server
    defines.
    """
    yield path or ".", tree
    for name, inner in tree.get("properties", {}).items():
        yield from walk_schemas(inner, f"{path}.{name}")
    if "items" in tree:
        yield from walk_schemas(tree["items"], f"{path}[]")
    if "additionalProperties" in tree:
        yield from walk_schemas(tree["additionalProperties"], f"{path}{{}}")


def test_chart_contains_exactly_the_generated_crds():
    assert {file: file.read_text() for file in COMMITTED.iterdir()} == render_crd_files(), (
        "run `make generate`"
    )


@pytest.mark.parametrize("kind", MANIFESTS)
def test_every_nested_crd_schema_is_structural_size_limited_and_allows_no_unknown_fields(kind):
    for path, level in walk_schemas(get_crd_schema(kind)):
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
def test_spec_is_required_and_every_spec_field_has_a_description(kind):
    assert get_crd_schema(kind)["required"] == ["spec"]
    assert get_crd_schema(kind)["description"]
    spec = get_crd_schema(kind)["properties"]["spec"]
    assert [
        path
        for path, level in walk_schemas(spec)
        if not level.get("description") and not path.endswith(("[]", "{}"))
    ] == []


@pytest.mark.parametrize("kind", ["ChangeRequest", "Approval"])
def test_spec_of_change_requests_and_approvals_is_immutable(kind):
    rules = get_crd_schema(kind)["properties"]["spec"]["x-kubernetes-validations"]
    assert [rule["rule"] for rule in rules] == ["self == oldSelf"]


def test_only_the_expected_spec_fields_have_defaults():
    """With a default, a misspelt field would look as if it had been omitted on purpose."""
    specs = [
        get_crd_schema(kind)["properties"]["spec"]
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
        for path, level in walk_schemas(spec)
        if "default" in level
    }
    assert found == {
        ".mode": "Enforce",
        ".namespaces": {},
        ".namespaces.selector": {},
        ".approvals": {},
        **rules,
    }


def test_change_request_status_defaults_to_pending():
    """The API server fills in what the operator would write a moment later, because people run the
    command in a denial message immediately.
    """
    status = get_crd_schema("ChangeRequest")["properties"]["status"]
    assert (status["default"], status["properties"]["outcome"]["default"]) == ({}, "Pending")


def test_change_request_spec_fields_are_in_the_same_order_as_in_the_text_that_reviewers_sign():
    spec = get_crd_schema("ChangeRequest")["properties"]["spec"]
    leaves = [
        path.lstrip(".")
        for path, level in walk_schemas(spec)
        if level["type"] != "object" and not path.endswith("[]")
    ]
    # Each field corresponds to one line of the statement.
    empty = build_change_request(change=Change(), requester=Requester("u", "k"), environments=())
    assert leaves == [
        *(line.partition(":")[0] for line in render_text_to_sign(empty).splitlines()[1:]),
        "statement",
    ]


@pytest.mark.parametrize("kind", MANIFESTS)
def test_every_printer_column_refers_to_an_existing_field(kind):
    paths = {path for path, _ in walk_schemas(get_crd_schema(kind))} | {
        ".metadata.creationTimestamp"
    }
    columns = get_crd_version(kind)["additionalPrinterColumns"]
    for column in columns:
        path = re.sub(r"\[[^]]*\]", "[]", column["jsonPath"])
        assert path in paths, column
        assert column["description"]
    assert sum(1 for column in columns if not column.get("priority")) <= 11, (
        "a line should fit a screen"
    )
