"""The API server refuses by our CRDs what our parser refuses, and what only its CEL rules can see;
it accepts the rest.
"""

import pytest

from tests.compatibility._stored import COMMITS, stored
from tests.controlplane.api import path
from tests.controlplane.objects import manifest, unique
from tests.support.resource_cases import CASES, SPECS
from tests.support.signing import SoftwareKey

PLURALS = {
    "AgentIdentity": "agentidentities",
    "Reviewer": "reviewers",
    "ProtectedEnvironment": "protectedenvironments",
    "ChangeRequest": "changerequests",
    "Approval": "approvals",
}
UNKNOWN_FIELD = "unknown field"
INVALID, BAD_REQUEST = 422, 400
BY_ADMISSION = ("admission webhook", "ValidatingAdmissionPolicy")


@pytest.mark.parametrize("case", CASES, ids=str)
def test_the_api_server_agrees(cluster, case):
    """A dry run: admission comes after the schema, so what a policy or the webhook says of an
    accepted object does not matter here.
    """
    query = {"dryRun": "All", "fieldValidation": "Strict"}
    answer = cluster.api.request("POST", path(PLURALS[case.kind]), case.object, query)
    message = str(answer.body.get("message", ""))
    if not case.field:
        assert answer.status not in {INVALID, BAD_REQUEST} or any(
            name in message for name in BY_ADMISSION
        ), message
        return
    assert not any(name in message for name in BY_ADMISSION), message
    if UNKNOWN_FIELD in message:
        assert answer.status == BAD_REQUEST
        assert f'"{case.field}"' in message
    else:
        assert answer.status == INVALID, message
        assert "should match" not in message, "a regular expression helps nobody"
        causes = [cause.get("field", "") for cause in answer.body["details"]["causes"]]
        assert any(
            field.startswith(case.field) or case.field.startswith(field) for field in causes
        ), message


@pytest.mark.parametrize("commit", COMMITS)
def test_it_takes_what_an_earlier_version_stored(cluster, commit):
    """As from a backup.

    Again a dry run: what admission or a taken name says comes after the schema.
    """
    for each in stored(commit):
        body = {**each, "metadata": {"name": each["metadata"]["name"]}}
        answer = cluster.api.request(
            "POST",
            path(PLURALS[each["kind"]]),
            body,
            {"dryRun": "All", "fieldValidation": "Strict"},
        )
        message = str(answer.body.get("message", ""))
        assert answer.status not in {INVALID, BAD_REQUEST} or any(
            name in message for name in BY_ADMISSION
        ), message


@pytest.mark.parametrize("kind", PLURALS)
def test_all_five_are_established(cluster, kind):
    definition = cluster.api.get(
        path("customresourcedefinitions", f"{PLURALS[kind]}.kube-countersign.dev")
    )
    conditions = {
        condition["type"]: condition["status"] for condition in definition["status"]["conditions"]
    }
    assert conditions == {"NamesAccepted": "True", "Established": "True"}


def test_registration_is_closed_for_good(cluster):
    """By a dry run each: the environment of this cluster stays as it is."""
    spec = {"spec": {"registration": "Closed"}}
    default = path("protectedenvironments", "default")
    closed = cluster.api.request(
        "PATCH", default, spec, {"dryRun": "All"}, "application/merge-patch+json"
    )
    assert closed.status == 200, closed.body
    other = {
        "apiVersion": "kube-countersign.dev/v1alpha1",
        "kind": "ProtectedEnvironment",
        "metadata": {"name": "other"},
    }
    refused = cluster.api.request(
        "POST",
        path("protectedenvironments"),
        {**other, "spec": {**SPECS["ProtectedEnvironment"], **spec["spec"]}},
        {"dryRun": "All"},
    )
    assert refused.status == INVALID
    assert "only the environment 'default' may set" in refused.body["message"]


def test_a_person_has_many_keys_and_few_new_ones_at_a_time(cluster):
    """Whoever signs for them reads each in the statement, which has room for no more."""

    def keys(number):
        return [
            {"name": f"k{each}", "publicKey": SoftwareKey.of(f"many {each}").public_key.strip()}
            for each in range(number)
        ]

    name = unique("many")
    url = path("reviewers", name)
    cluster.register(
        manifest("Reviewer", name, {"usernames": [f"{name}@example.com"], "keys": keys(16)})
    )
    try:
        too_many = cluster.patch("alice", url, {"spec": {"keys": keys(33)}}, dry_run=True)
        assert (too_many.status, "add 16 keys at most in one change" in too_many.message) == (
            INVALID,
            True,
        ), str(too_many)
        for number in (32, 48):
            cluster.signed_for(
                lambda: cluster.patch("alice", url, {"spec": {"keys": keys(number)}})  # noqa: B023  # called at once
            ).passed()
        assert len(cluster.api.get(url)["spec"]["keys"]) == 48
    finally:
        cluster.remove(url)
