"""The static manifest: two files for the API server's host. tests/jailbreak has a real API server
read them.
"""

import yaml

from tests.chart.rendering import NAMED, Chart
from tests.chart.schemas import VERSIONS, faults

CHOSEN = {**NAMED, "staticManifest": {"enabled": True}}


def test_in_the_cluster_it_is_a_config_map_and_nothing_else(chart: Chart) -> None:
    assert chart.names(CHOSEN) - chart.names() == {("ConfigMap", "countersign-static-manifest")}


def test_its_policy_knows_the_operator_by_the_namespace_of_the_release(chart: Chart) -> None:
    [made] = yaml.safe_load_all(
        chart.render(CHOSEN, "--namespace=other", "--show-only=templates/static-manifest.yaml")
    )
    policy, binding = yaml.safe_load_all(made["data"]["policies.yaml"])
    assert [faults(VERSIONS[-1], each) for each in (policy, binding)] == [[], []]
    assert (
        '"system:serviceaccount:other:countersign-operator"'
        in policy["spec"]["validations"][0]["expression"]
    )
