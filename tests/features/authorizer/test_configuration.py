"""The API server's two files: what it reads strictly, within its bounds, and anew when either has
changed.
"""

import base64
from dataclasses import replace

import pytest
import yaml

from countersign.api.types import Subject, SubjectKind
from countersign.features.authorizer.configuration import (
    CONFIGURATION_FILE,
    KUBECONFIG_FILE,
    AuthorizerSite,
    Endpoint,
    files,
)
from countersign.policies.shards import MAX_SHARDS
from tests.policies._cluster import crowd
from tests.support.cel import evaluate
from tests.support.objects import identity

SITE = AuthorizerSite(
    "countersign",
    "/etc/kubernetes/countersign",
    Endpoint.of_service("10.96.7.7", "countersign"),
    b"PEM",
)

# Of WebhookConfiguration, what Kubernetes 1.33 has (apiserver.config.k8s.io/v1): it refuses the
# whole file for a field that it does not know.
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


def configuration(*identities, site=SITE):
    return yaml.load(files(site, identities)[CONFIGURATION_FILE], yaml.CSafeLoader)


def webhooks(*identities, site=SITE):
    return [
        each
        for each in configuration(*identities, site=site)["authorizers"]
        if each["type"] == "Webhook"
    ]


def test_ours_stands_before_rbac_and_denies_when_it_fails():
    read = configuration(identity("kiro"))
    assert (read["apiVersion"], read["kind"]) == (
        "apiserver.config.k8s.io/v1",
        "AuthorizationConfiguration",
    )
    assert [(each["type"], each["name"]) for each in read["authorizers"]] == [
        ("Node", "node"),
        ("Webhook", "countersign"),
        ("RBAC", "rbac"),
    ]
    [ours] = webhooks(identity("kiro"))
    assert ours["webhook"].keys() == FIELDS
    assert ours["webhook"]["failurePolicy"] == "Deny"
    assert ours["webhook"]["connectionInfo"] == {
        "type": "KubeConfigFile",
        "kubeConfigFile": "/etc/kubernetes/countersign/kubeconfig",
    }
    assert {ours["webhook"][each] for each in ("authorizedTTL", "unauthorizedTTL")} == {"1s"}


def test_nobody_is_asked_about_while_there_is_no_agent():
    assert [each["type"] for each in configuration()["authorizers"]] == ["Node", "RBAC"]


def matches(webhook, user, verb):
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


def test_only_agents_and_only_what_may_be_denied():
    [ours] = webhooks(identity("kiro"))
    assert matches(ours, "system:serviceaccount:agents:kiro", "impersonate")
    assert not matches(ours, "system:serviceaccount:agents:kiro", "get")
    assert not matches(ours, "alice@example.com", "impersonate")


def test_what_is_most_often_false_is_asked_first():
    """The API server stops at the first false one (matcher.go): a cluster's ordinary requests never
    come to the names.
    """
    [ours] = webhooks(identity("kiro"))
    first, second, _ = (each["expression"] for each in ours["webhook"]["matchConditions"])
    assert "kiro" not in first
    assert "kiro" in second


def test_a_new_kubeconfig_changes_the_configuration_so_that_it_is_read():
    before, after = (
        webhooks(identity("kiro")),
        webhooks(identity("kiro"), site=replace(SITE, ca_bundle=b"NEW")),
    )
    assert before != after
    assert matches(after[0], "system:serviceaccount:agents:kiro", "impersonate")


@pytest.mark.parametrize(
    ("endpoint", "server", "name"),
    [
        (
            Endpoint.of_service("10.96.7.7", "countersign"),
            "https://10.96.7.7/authorize",
            "countersign-webhook.countersign.svc",
        ),
        (
            Endpoint.of_service("fd00::7", "guards"),
            "https://[fd00::7]/authorize",
            "countersign-webhook.guards.svc",
        ),
        (
            Endpoint.beside("https://127.0.0.1:8443/validate"),
            "https://127.0.0.1:8443/authorize",
            None,
        ),
        (Endpoint.beside("https://[::1]:8443/validate"), "https://[::1]:8443/authorize", None),
    ],
)
def test_the_kubeconfig(endpoint, server, name):
    read = yaml.safe_load(files(replace(SITE, endpoint=endpoint), [])[KUBECONFIG_FILE])
    [cluster] = read["clusters"]
    assert cluster["cluster"]["server"] == server
    assert cluster["cluster"].get("tls-server-name") == name
    assert base64.b64decode(cluster["cluster"]["certificate-authority-data"]) == b"PEM"
    [context] = read["contexts"]
    assert read["current-context"] == context["name"]
    assert context["context"] == {"cluster": cluster["name"], "user": read["users"][0]["name"]}


def test_the_kubeconfig_where_a_client_certificate_is_asked_for():
    read = yaml.safe_load(files(replace(SITE, shows_certificate=True), [])[KUBECONFIG_FILE])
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
def test_no_name_breaks_out_of_the_file(name):
    [ours] = webhooks(identity("odd", Subject(SubjectKind.USER, name)))
    assert ours["webhook"].keys() == FIELDS
    assert matches(ours, name, "impersonate")
    assert not matches(ours, name + "x", "impersonate")
    assert files(SITE, [])[CONFIGURATION_FILE].isascii()


def test_many_agents_are_dealt_over_entries_that_the_api_server_takes():
    """An expression has 100,000 code points (cel-go), a webhook 64 conditions, a ConfigMap 1
    MiB.
    """
    identities = crowd(6500, length=24)
    found = webhooks(*identities)
    assert [each["name"] for each in found] == [
        "countersign",
        *(f"countersign-{index}" for index in range(1, MAX_SHARDS)),
    ]
    assert all(
        len(each["expression"]) < 100_000
        for hook in found
        for each in hook["webhook"]["matchConditions"]
    )
    assert sum(len(text) for text in files(SITE, identities).values()) < 1024 * 1024
    last = f"system:serviceaccount:ns:{6499:024}"
    assert [matches(hook, last, "impersonate") for hook in found] == [False] * (MAX_SHARDS - 1) + [
        True
    ]


def test_the_worst_names_fit_a_config_map_too():
    """Quotes double when they stand in CEL in YAML; so much as the shards take of them still
    fits.
    """
    worst = [
        identity(f"w{number}", Subject(SubjectKind.USER, f"{number}{chr(92) * 900}"))
        for number in range(400)
    ]
    assert sum(len(text) for text in files(SITE, worst).values()) < 1024 * 1024


def test_both_are_written_for_people_too():
    for text in files(SITE, [identity("kiro")]).values():
        assert text.startswith("# ")
        assert text.endswith("\n")
