"""The plugin's light views read the same facts as the validated schemas."""

from countersign.api.v1alpha1 import parse_agent_identity, parse_environment
from countersign.api.views import read_agent, read_environment, read_reviewer

METADATA = {"name": "one", "uid": "1", "generation": 2}


def test_read_only_view_of_an_agent_identity_agrees_with_the_schema_parser():
    subjects = [
        {"kind": "Group", "name": "via-agent"},
        {"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"},
    ]
    document = {"metadata": METADATA, "spec": {"subjects": subjects, "sponsors": ["alice"]}}
    view, parsed = read_agent(document), parse_agent_identity(document)
    assert (view.name, set(view.sponsors)) == (parsed.meta.name, set(parsed.sponsors))
    assert view.service_accounts == [("ServiceAccount", "agents", "kiro")]


def test_read_only_view_of_an_environment_agrees_with_the_schema_parser():
    spec = {
        "mode": "Audit",
        "protectFrom": "People",
        "namespaces": {"selector": {"matchLabels": {"tier": "production"}}},
        "approvals": {"required": 3, "teams": ["sre"]},
    }
    document = {"metadata": METADATA, "spec": spec}
    view, parsed = read_environment(document), parse_environment(document)
    assert (view.is_audit, view.protect_from) == (True, parsed.protect_from)
    assert view.required_approvals == parsed.approvals.required
    assert set(view.teams) == set(parsed.approvals.teams)
    assert parsed.covers_namespace("shop", view.match_labels)


def test_a_condition_about_an_earlier_generation_is_not_current():
    conditions = [
        {"type": "InForce", "status": "True", "observedGeneration": 1},
        {"type": "Held", "status": "False", "observedGeneration": 2},
    ]
    view = read_agent({"metadata": METADATA, "status": {"conditions": conditions}})
    assert list(view.conditions.current) == ["Held"]
    assert view.conditions.get("InForce").status == "True"


def test_empty_object_gives_a_read_only_view_with_empty_fields():
    assert not any(read_reviewer({}))
    assert read_agent(None).suspension.id == ""
    assert read_environment({}).conditions.get("InForce").status == ""
