"""Tests for the static manifest: two files for the API server's host. In tests/jailbreak, a real
API server reads them.
"""

import yaml

from tests.chart.rendering import NAMED, Chart
from tests.chart.schemas import VERSIONS, find_schema_errors

CHOSEN = {**NAMED, "staticManifest": {"enabled": True}}


def test_enabling_static_manifest_adds_only_a_config_map(chart: Chart) -> None:
    assert chart.names(CHOSEN) - chart.names() == {("ConfigMap", "countersign-static-manifest")}


def test_static_manifest_policy_identifies_operator_by_release_namespace(chart: Chart) -> None:
    [made] = yaml.safe_load_all(
        chart.render(CHOSEN, "--namespace=other", "--show-only=templates/static-manifest.yaml")
    )
    policy, binding = yaml.safe_load_all(made["data"]["policies.yaml"])
    assert [find_schema_errors(VERSIONS[-1], each) for each in (policy, binding)] == [[], []]
    assert (
        '"system:serviceaccount:other:countersign-operator"'
        in policy["spec"]["validations"][0]["expression"]
    )
