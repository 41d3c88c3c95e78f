"""What all our admission objects have in common, and the structure of the webhook configuration."""

import re
from dataclasses import replace

from countersign.api.types import Mode
from countersign.policies.objects import VALIDATE_PATH, ClusterConfig
from tests.policies._cluster import (
    ALL,
    DEFAULT,
    GOLD,
    IDENTITIES,
    PAYMENTS,
    RBAC,
    SITE,
    find_webhook_configuration,
)
from tests.support.agent_rules import compile_admission_objects


def test_only_the_warning_policy_fails_open():
    """The policy that only warns fails open. Every policy that denies fails closed."""
    policies = [
        each.body
        for each in compile_admission_objects(SITE, IDENTITIES, (DEFAULT, PAYMENTS))
        if each.kind.endswith("AdmissionPolicy")
    ]
    assert {
        (each["kind"], each["metadata"]["name"])
        for each in policies
        if each["spec"]["failurePolicy"] != "Fail"
    } == {
        ("ValidatingAdmissionPolicy", "countersign-leaving"),
    }


def test_webhook_entries_fail_closed_and_set_every_defaulted_field():
    for entry in find_webhook_configuration().body["webhooks"]:
        gives_up_early = entry["name"].startswith(("agents-scaling-system.", "removals."))
        fails_open = gives_up_early or entry["name"].startswith("revocations.")
        assert entry["failurePolicy"] == ("Ignore" if fails_open else "Fail")
        seconds = 3 if gives_up_early or entry["name"].startswith("heartbeat.") else 10
        assert (entry["sideEffects"], entry["timeoutSeconds"], entry["matchPolicy"]) == (
            "NoneOnDryRun",
            seconds,
            "Equivalent",
        )
        assert entry["objectSelector"] == {}
        assert entry["name"].count(".") >= 2
        assert len(entry["matchConditions"]) <= 64
        assert all("resourceNames" not in rule for rule in entry["rules"])


def test_audit_mode_webhook_entries_fail_open_with_a_short_timeout():
    trial = replace(GOLD, mode=Mode.AUDIT)
    hooks = {
        hook["name"].partition(".")[0]: hook
        for hook in find_webhook_configuration(
            compile_admission_objects(SITE, IDENTITIES, (DEFAULT, trial))
        ).body["webhooks"]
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


def test_webhook_client_config_uses_a_url_or_a_service():
    by_url = find_webhook_configuration().body["webhooks"][0]["clientConfig"]
    assert by_url == {"url": f"https://127.0.0.1:9443{VALIDATE_PATH}", "caBundle": "UEVN"}
    inside = compile_admission_objects(
        ClusterConfig("u", "cs", "", b"PEM", mutating=False), (), ()
    )[-1].body["webhooks"][0]["clientConfig"]
    assert inside["service"] == {
        "namespace": "cs",
        "name": "countersign-webhook",
        "path": VALIDATE_PATH,
        "port": 443,
    }
    # The path format that the API server accepts (k8s.io/apiserver pkg/util/webhook/validation.go).
    assert re.fullmatch(r"/validate(/[a-z0-9]([-a-z0-9]*[a-z0-9])?)+", VALIDATE_PATH)


def test_admission_objects_have_our_name_prefix_and_the_cluster_role_as_owner():
    owner = {
        "apiVersion": f"{RBAC}/v1",
        "kind": "ClusterRole",
        "name": "countersign-operator",
        "uid": "uid-of-the-role",
    }
    for guard in ALL:
        assert guard.name == "countersign" or guard.name.startswith("countersign-")
        owners = None if guard.name == "countersign-volume-hold" else [owner]
        assert guard.body["metadata"].get("ownerReferences") == owners, guard.name


def test_every_policy_has_a_binding_that_denies_unless_it_only_reports():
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
    # A deletecollection request has an empty name. Namespaces are the only kind without
    # deletecollection.
    assert all(rule["resources"] == ["namespaces"] or "" in rule["resourceNames"] for rule in named)


def test_no_mutating_policy_is_built_for_clusters_that_lack_them():
    kinds = {
        guard.kind
        for guard in compile_admission_objects(
            ClusterConfig("u", "cs", "", b"", mutating=False), IDENTITIES, (DEFAULT,)
        )
    }
    assert not any(kind.startswith("MutatingAdmissionPolicy") for kind in kinds)


def test_compiled_admission_objects_do_not_depend_on_input_order():
    shuffled = compile_admission_objects(
        SITE, tuple(reversed(IDENTITIES)), (GOLD, PAYMENTS, DEFAULT)
    )
    assert shuffled == ALL


def test_webhook_configuration_opts_out_of_the_aks_admissions_enforcer():
    [made] = [guard.body for guard in ALL if guard.kind == "ValidatingWebhookConfiguration"]
    assert made["metadata"]["labels"]["admissions.enforcer/disabled"] == "true"
