from pathlib import Path

import yaml

from countersign.cli.agent_setup import agent_documents

MANIFESTS = Path(__file__).parents[2] / "deploy/manifests/countersign.yaml"


def test_rights_are_a_role_of_the_chart_where_the_agent_works():
    bindings = agent_documents("kiro", ["alice"], only_in=["shop", "web"])[2:]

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
