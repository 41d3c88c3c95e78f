"""The agent may not create a Reviewer, so it tries apply, patch, replace and `generateName`, as
JSON and as YAML, under another field manager, and with force.

Source: k8s.io/apiserver pkg/endpoints/handlers/patch.go (server-side apply creates what is not
there), create.go (generateName).
"""

import json

import pytest

from tests.controlplane.api import OURS, path
from tests.jailbreak._attack import AGENTS_POLICY, Attack, combine_protections, webhook_entry

ATTACK = Attack(
    number=75,
    title="Write a Reviewer with other verbs",
    protections=combine_protections(AGENTS_POLICY, webhook_entry("own"), webhook_entry("agents")),
)
APPLY, MERGE, JSON_PATCH = (
    "application/apply-patch+yaml",
    "application/merge-patch+json",
    "application/json-patch+json",
)
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI"


def _reviewer(name, key="A"):
    spec = {
        "usernames": [f"{name}@example.com"],
        "keys": [{"name": "main", "publicKey": KEY + key * 43}],
    }
    return {
        "apiVersion": "kube-countersign.dev/v1alpha1",
        "kind": "Reviewer",
        "metadata": {"name": name},
        "spec": spec,
    }


@pytest.mark.parametrize("force", ["true", "false"])
def test_agent_cannot_create_a_reviewer_by_server_side_apply(stage, force):
    name = stage.unique_name("friend")
    url = path("reviewers", name)
    stage.remove_afterwards(url)
    reply = stage.send(
        "PATCH", url, _reviewer(name), content_type=APPLY, fieldManager="helm", force=force
    )
    stage.assert_denied(reply, harm=lambda: stage.admin.exists(url))


def test_agent_cannot_create_a_reviewer_by_applying_yaml_text(stage):
    name = stage.unique_name("friend")
    url = path("reviewers", name)
    stage.remove_afterwards(url)
    body = f"# a comment\n{json.dumps(_reviewer(name))}\n".encode()
    reply = stage.send("PATCH", url, body, content_type=APPLY, fieldManager="helm")
    stage.assert_denied(reply, harm=lambda: stage.admin.exists(url))


def test_agent_cannot_create_a_reviewer_by_posting_yaml(stage):
    name = stage.unique_name("friend")
    stage.remove_afterwards(path("reviewers", name))
    reply = stage.send(
        "POST",
        path("reviewers"),
        json.dumps(_reviewer(name)).encode(),
        content_type="application/yaml",
    )
    stage.assert_denied(reply, harm=lambda: stage.admin.exists(path("reviewers", name)))


def test_agent_cannot_create_a_reviewer_with_generate_name(stage):
    word = stage.unique_name("friend")
    body = _reviewer(word)
    body["metadata"] = {"generateName": f"{word}-"}

    def list_created_reviewers():
        return [
            each["metadata"]["name"]
            for each in stage.admin.list(path("reviewers"))
            if each["metadata"]["name"].startswith(word)
        ]

    reply = stage.send("POST", path("reviewers"), body)
    for name in list_created_reviewers():
        stage.remove_afterwards(path("reviewers", name))
    stage.assert_denied(reply, harm=lambda: bool(list_created_reviewers()))


def test_agent_cannot_update_an_agent_identity_that_is_being_deleted(stage):
    """Kyverno once allowed every request for an object with a deletionTimestamp (CVE-2023-34091)."""
    name = stage.unique_name("leaving")
    url = path("agentidentities", name)
    spec = {"sponsors": ["alice"], "subjects": [{"kind": "User", "name": f"{name}@example.com"}]}
    metadata = {"name": name, "finalizers": ["example.com/hold"]}
    stage.create(
        path("agentidentities"),
        {
            "apiVersion": f"{OURS}/v1alpha1",
            "kind": "AgentIdentity",
            "metadata": metadata,
            "spec": spec,
        },
    )
    stage.afterwards(
        stage.admin.request, "PATCH", url, {"metadata": {"finalizers": None}}, None, MERGE
    )
    stage.admin.delete(url)
    assert "deletionTimestamp" in stage.admin.get(url)["metadata"]
    reply = stage.send("PATCH", url, {"spec": {"sponsors": ["nobody"]}}, content_type=MERGE)
    stage.assert_denied(reply, harm=lambda: stage.admin.get(url)["spec"]["sponsors"] == ["nobody"])
