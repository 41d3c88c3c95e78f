from pathlib import Path

import yaml

from countersign.cli.registering.agent_setup import build_agent_manifests

MANIFESTS = Path(__file__).parents[3] / "deploy/manifests/countersign.yaml"


def test_agent_is_bound_to_a_chart_role_in_each_of_its_namespaces():
    bindings = build_agent_manifests("kiro", ["alice"], allowed_namespaces=["shop", "web"])[2:5]

    assert [(each["kind"], each["metadata"].get("namespace")) for each in bindings] == [
        ("RoleBinding", "shop"),
        ("RoleBinding", "web"),
        ("ClusterRoleBinding", None),
    ]
    roles = {
        each["metadata"]["name"]
        for each in yaml.safe_load_all(MANIFESTS.read_text())
        if each["kind"] == "ClusterRole"
    }
    assert {each["roleRef"]["name"] for each in bindings} <= roles
