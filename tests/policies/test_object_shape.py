"""What every guard has in common, and how the webhook configuration is written."""

import re
from dataclasses import replace

from countersign.api.types import Mode
from countersign.policies.objects import REVIEWS, Site
from tests.policies._cluster import (
    ALL,
    DEFAULT,
    GOLD,
    IDENTITIES,
    PAYMENTS,
    RBAC,
    SITE,
    configuration,
)
from tests.support.agent_rules import guards


def test_which_guards_let_requests_through_when_they_cannot_be_evaluated():
    """The one that warns. All that refuse fail closed."""
    policies = [
        each.body
        for each in guards(SITE, IDENTITIES, (DEFAULT, PAYMENTS))
        if each.kind.endswith("AdmissionPolicy")
    ]
    assert {
        (each["kind"], each["metadata"]["name"])
        for each in policies
        if each["spec"]["failurePolicy"] != "Fail"
    } == {
        ("ValidatingAdmissionPolicy", "countersign-leaving"),
    }


def test_every_entry_fails_closed_and_leaves_nothing_to_defaults():
    for entry in configuration().body["webhooks"]:
        in_kube_system = entry["name"].startswith("agents-scaling-system.")
        assert entry["failurePolicy"] == ("Ignore" if in_kube_system else "Fail")
        seconds = 3 if in_kube_system or entry["name"].startswith("heartbeat.") else 10
        assert (entry["sideEffects"], entry["timeoutSeconds"], entry["matchPolicy"]) == (
            "NoneOnDryRun",
            seconds,
            "Equivalent",
        )
        assert bool(entry["objectSelector"]) is entry["name"].startswith(
            ("agents-claims.", "agents-escalation.")
        )
        assert entry["name"].count(".") >= 2
        assert len(entry["matchConditions"]) <= 64
        assert all("resourceNames" not in rule for rule in entry["rules"])


def test_what_only_a_trial_asks_about_fails_open_and_soon():
    trial = replace(GOLD, mode=Mode.AUDIT)
    hooks = {
        hook["name"].partition(".")[0]: hook
        for hook in configuration(guards(SITE, IDENTITIES, (DEFAULT, trial))).body["webhooks"]
    }
    tried = {
        name: hook["timeoutSeconds"]
        for name, hook in hooks.items()
        if hook["failurePolicy"] == "Ignore" and "trial" in name
    }
    assert tried == dict.fromkeys(
        (
            "people-trial",
            "people-trial-inside",
            "everyone-trial",
            "everyone-trial-inside",
            "own-trial",
        ),
        3,
    )


def test_by_url_or_by_service():
    by_url = configuration().body["webhooks"][0]["clientConfig"]
    assert by_url == {"url": f"https://127.0.0.1:9443{REVIEWS}", "caBundle": "UEVN"}
    inside = guards(Site("u", "cs", "", b"PEM", mutating=False), (), ())[-1].body["webhooks"][0][
        "clientConfig"
    ]
    assert inside["service"] == {
        "namespace": "cs",
        "name": "countersign-webhook",
        "path": REVIEWS,
        "port": 443,
    }
    # What the API server takes as a path (k8s.io/apiserver pkg/util/webhook/validation.go).
    assert re.fullmatch(r"/validate(/[a-z0-9]([-a-z0-9]*[a-z0-9])?)+", REVIEWS)


def test_every_guard_is_ours_by_name_and_goes_with_the_role():
    owner = {
        "apiVersion": f"{RBAC}/v1",
        "kind": "ClusterRole",
        "name": "countersign-operator",
        "uid": "uid-of-the-role",
    }
    for guard in ALL:
        assert guard.name == "countersign" or guard.name.startswith("countersign-")
        assert guard.body["metadata"]["ownerReferences"] == [owner], guard.name


def test_every_policy_is_bound_and_denies_but_the_one_that_warns():
    policies = {guard.name for guard in ALL if guard.kind == "ValidatingAdmissionPolicy"}
    bindings = {
        guard.name: guard.body["spec"]
        for guard in ALL
        if guard.kind == "ValidatingAdmissionPolicyBinding"
    }
    assert {spec["policyName"] for spec in bindings.values()} == policies
    for spec in bindings.values():
        told = {"countersign-leaving": ["Warn", "Audit"]}
        assert spec["validationActions"] == told.get(spec["policyName"], ["Deny"])
    rules = [
        rule
        for guard in ALL
        for rule in guard.body.get("spec", {}).get("matchConstraints", {}).get("resourceRules", [])
    ]
    named = [rule for rule in rules if "resourceNames" in rule and "DELETE" in rule["operations"]]
    # A collection's deletion has no name, and only namespaces have none.
    assert all(rule["resources"] == ["namespaces"] or "" in rule["resourceNames"] for rule in named)


def test_without_mutating_policies_there_are_none():
    kinds = {
        guard.kind
        for guard in guards(Site("u", "cs", "", b"", mutating=False), IDENTITIES, (DEFAULT,))
    }
    assert not any(kind.startswith("MutatingAdmissionPolicy") for kind in kinds)


def test_the_same_twice():
    shuffled = guards(SITE, tuple(reversed(IDENTITIES)), (GOLD, PAYMENTS, DEFAULT))
    assert shuffled == ALL


def test_aks_leaves_the_webhook_configuration_as_it_is():
    [made] = [guard.body for guard in ALL if guard.kind == "ValidatingWebhookConfiguration"]
    assert made["metadata"]["labels"]["admissions.enforcer/disabled"] == "true"
