"""Checks the API server's two authorizer files: they pass its strict parser, stay within its
limits, and are reloaded when either changes.
"""

import base64
from dataclasses import replace

import pytest
import yaml

from countersign.api.types import Subject, SubjectKind
from countersign.features.authorizer.configuration import (
    CONFIGURATION_FILE,
    KUBECONFIG_FILE,
    AuthorizerEndpoint,
    AuthorizerInstallation,
    render_authorizer_files,
)
from countersign.policies.shards import MAX_SHARDS
from tests.policies._cluster import build_many_agents
from tests.support.cel import evaluate
from tests.support.objects import build_identity

SITE = AuthorizerInstallation(
    "countersign",
    "/etc/kubernetes/countersign",
    AuthorizerEndpoint.from_service("10.96.7.7", "countersign"),
    b"PEM",
)

# The fields of WebhookConfiguration in Kubernetes 1.33 (apiserver.config.k8s.io/v1). The API server
# rejects the whole file if it has an unknown field.
FIELDS = {
    "subjectAccessReviewVersion",
    "matchConditionSubjectAccessReviewVersion",
    "failurePolicy",
    "timeout",
    "authorizedTTL",
    "unauthorizedTTL",
    "connectionInfo",
    "matchConditions",
}


def load_authorization_config(*identities, site=SITE):
    return yaml.load(
        render_authorizer_files(site, identities)[CONFIGURATION_FILE], yaml.CSafeLoader
    )


def list_webhook_authorizers(*identities, site=SITE):
    return [
        each
        for each in load_authorization_config(*identities, site=site)["authorizers"]
        if each["type"] == "Webhook"
    ]


def test_our_authorizer_precedes_rbac_and_fails_closed():
    read = load_authorization_config(build_identity("kiro"))
    assert (read["apiVersion"], read["kind"]) == (
        "apiserver.config.k8s.io/v1",
        "AuthorizationConfiguration",
    )
    assert [(each["type"], each["name"]) for each in read["authorizers"]] == [
        ("Node", "node"),
        ("Webhook", "countersign"),
        ("RBAC", "rbac"),
    ]
    [ours] = list_webhook_authorizers(build_identity("kiro"))
    assert ours["webhook"].keys() == FIELDS
    assert ours["webhook"]["failurePolicy"] == "Deny"
    assert ours["webhook"]["connectionInfo"] == {
        "type": "KubeConfigFile",
        "kubeConfigFile": "/etc/kubernetes/countersign/kubeconfig",
    }
    assert {ours["webhook"][each] for each in ("authorizedTTL", "unauthorizedTTL")} == {"1s"}


def test_no_webhook_authorizer_is_configured_without_agents():
    assert [each["type"] for each in load_authorization_config()["authorizers"]] == ["Node", "RBAC"]


def matches_conditions(webhook, user, verb):
    attributes = {
        "verb": verb,
        "group": "",
        "version": "v1",
        "resource": "users",
        "subresource": "",
        "namespace": "",
        "name": "alice",
    }
    request = {"user": user, "groups": [], "extra": {}, "resourceAttributes": attributes}
    return all(
        evaluate(each["expression"], request=request)
        for each in webhook["webhook"]["matchConditions"]
    )


def test_match_conditions_select_only_agent_requests_that_the_authorizer_may_deny():
    [ours] = list_webhook_authorizers(build_identity("kiro"))
    assert matches_conditions(ours, "system:serviceaccount:agents:kiro", "impersonate")
    assert not matches_conditions(ours, "system:serviceaccount:agents:kiro", "get")
    assert not matches_conditions(ours, "alice@example.com", "impersonate")


def test_most_selective_match_condition_comes_first():
    """The API server stops at the first false condition (matcher.go), so ordinary requests never
    reach the comparison of agent names.
    """
    [ours] = list_webhook_authorizers(build_identity("kiro"))
    first, second, _ = (each["expression"] for each in ours["webhook"]["matchConditions"])
    assert "kiro" not in first
    assert "kiro" in second


def test_new_kubeconfig_changes_the_authorization_config_to_force_a_reload():
    before, after = (
        list_webhook_authorizers(build_identity("kiro")),
        list_webhook_authorizers(build_identity("kiro"), site=replace(SITE, ca_bundle=b"NEW")),
    )
    assert before != after
    assert matches_conditions(after[0], "system:serviceaccount:agents:kiro", "impersonate")


@pytest.mark.parametrize(
    ("endpoint", "server", "name"),
    [
        (
            AuthorizerEndpoint.from_service("10.96.7.7", "countersign"),
            "https://10.96.7.7/authorize",
            "countersign-webhook.countersign.svc",
        ),
        (
            AuthorizerEndpoint.from_service("fd00::7", "guards"),
            "https://[fd00::7]/authorize",
            "countersign-webhook.guards.svc",
        ),
        (
            AuthorizerEndpoint.from_webhook_url("https://127.0.0.1:8443/validate"),
            "https://127.0.0.1:8443/authorize",
            None,
        ),
        (
            AuthorizerEndpoint.from_webhook_url("https://[::1]:8443/validate"),
            "https://[::1]:8443/authorize",
            None,
        ),
    ],
)
def test_kubeconfig_has_the_server_url_tls_name_and_ca(endpoint, server, name):
    read = yaml.safe_load(
        render_authorizer_files(replace(SITE, endpoint=endpoint), [])[KUBECONFIG_FILE]
    )
    [cluster] = read["clusters"]
    assert cluster["cluster"]["server"] == server
    assert cluster["cluster"].get("tls-server-name") == name
    assert base64.b64decode(cluster["cluster"]["certificate-authority-data"]) == b"PEM"
    [context] = read["contexts"]
    assert read["current-context"] == context["name"]
    assert context["context"] == {"cluster": cluster["name"], "user": read["users"][0]["name"]}


def test_kubeconfig_references_the_client_certificate_when_required():
    read = yaml.safe_load(
        render_authorizer_files(replace(SITE, shows_certificate=True), [])[KUBECONFIG_FILE]
    )
    assert read["users"] == [
        {
            "name": "kube-apiserver",
            "user": {
                "client-certificate": "/etc/kubernetes/countersign/client.crt",
                "client-key": "/etc/kubernetes/countersign/client.key",
            },
        }
    ]


NASTY = [
    'a"b',
    "a\\b",
    "a\nb",
    "a: b",
    "- x",
    "#",
    "\u2028",
    "\U0001f600",
    "{{x}}",
    "é",
    "%",
    "!tag",
    "\x7f",
    "a'b",
]


@pytest.mark.parametrize("name", NASTY, ids=ascii)
def test_special_characters_in_usernames_are_escaped(name):
    [ours] = list_webhook_authorizers(build_identity("odd", Subject(SubjectKind.USER, name)))
    assert ours["webhook"].keys() == FIELDS
    assert matches_conditions(ours, name, "impersonate")
    assert not matches_conditions(ours, name + "x", "impersonate")
    assert render_authorizer_files(SITE, [])[CONFIGURATION_FILE].isascii()


def test_many_agents_are_sharded_within_the_api_server_limits():
    """The limits are 100,000 code points per expression (cel-go), 64 conditions per webhook, and 1
    MiB per ConfigMap.
    """
    identities = build_many_agents(6500, length=24)
    found = list_webhook_authorizers(*identities)
    assert [each["name"] for each in found] == [
        "countersign",
        *(f"countersign-{index}" for index in range(1, MAX_SHARDS)),
    ]
    assert all(
        len(each["expression"]) < 100_000
        for hook in found
        for each in hook["webhook"]["matchConditions"]
    )
    assert (
        sum(len(text) for text in render_authorizer_files(SITE, identities).values()) < 1024 * 1024
    )
    last = f"system:serviceaccount:ns:{6499:024}"
    assert [matches_conditions(hook, last, "impersonate") for hook in found] == [False] * (
        MAX_SHARDS - 1
    ) + [True]


def test_heavily_escaped_usernames_still_fit_in_a_configmap():
    """Escaping for CEL and then YAML multiplies the size. The most that the shards accept must
    still fit.
    """
    worst = [
        build_identity(f"w{number}", Subject(SubjectKind.USER, f"{number}{chr(92) * 900}"))
        for number in range(400)
    ]
    assert sum(len(text) for text in render_authorizer_files(SITE, worst).values()) < 1024 * 1024


def test_both_authorizer_files_start_with_a_comment():
    for text in render_authorizer_files(SITE, [build_identity("kiro")]).values():
        assert text.startswith("# ")
        assert text.endswith("\n")
