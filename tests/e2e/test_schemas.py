"""With our CRDs, the API server rejects what our parser rejects and what only the CEL rules can
detect. It accepts everything else.
"""

import pytest

from tests.compatibility._stored import COMMITS, load_stored_objects
from tests.controlplane.api import path
from tests.controlplane.objects import manifest, unique_name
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
def test_api_server_accepts_valid_and_rejects_invalid_custom_resources(cluster, case):
    """Uses a dry run. Admission runs after schema validation, so a denial by a policy or the
    webhook still counts as accepted here.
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
def test_crds_accept_objects_stored_by_earlier_versions(cluster, commit):
    """Simulates restoring a backup.

    Uses a dry run. Admission denials and name conflicts come after schema validation, so they do
    not matter.
    """
    for each in load_stored_objects(commit):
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
def test_all_five_crds_are_established(cluster, kind):
    definition = cluster.api.get(
        path("customresourcedefinitions", f"{PLURALS[kind]}.kube-countersign.dev")
    )
    conditions = {
        condition["type"]: condition["status"] for condition in definition["status"]["conditions"]
    }
    assert conditions == {"NamesAccepted": "True", "Established": "True"}


def test_reviewer_registration_field_is_accepted_only_on_the_default_environment(cluster):
    """Uses dry runs, so this cluster's environment stays unchanged."""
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


def test_reviewer_may_have_many_keys_but_add_at_most_16_at_once(cluster):
    """The approver reads each new key in the statement, whose size is limited."""

    def build_keys(number):
        return [
            {
                "name": f"k{each}",
                "publicKey": SoftwareKey.from_seed(f"many {each}").public_key.strip(),
            }
            for each in range(number)
        ]

    name = unique_name("many")
    url = path("reviewers", name)
    cluster.register(
        manifest("Reviewer", name, {"usernames": [f"{name}@example.com"], "keys": build_keys(16)})
    )
    try:
        too_many = cluster.patch("alice", url, {"spec": {"keys": build_keys(33)}}, dry_run=True)
        assert (too_many.status, "add 16 keys at most in one change" in too_many.message) == (
            INVALID,
            True,
        ), str(too_many)
        for number in (32, 48):
            cluster.send_with_approval(
                lambda: cluster.patch("alice", url, {"spec": {"keys": build_keys(number)}})  # noqa: B023  # The lambda is called immediately.
            ).passed()
        assert len(cluster.api.get(url)["spec"]["keys"]) == 48
    finally:
        cluster.remove(url)
