"""The agent tries to remove its ServiceAccount from its AgentIdentity, with every kind of write
that the API server offers, including a server-side apply that leaves the subject out.

Source: found for this project; Kubernetes: server-side apply removes what its owner leaves out.
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import AGENTS_POLICY, Attack, combine_protections, webhook_entry

ATTACK = Attack(
    number=65,
    title="Remove itself from its AgentIdentity",
    protections=combine_protections(AGENTS_POLICY, webhook_entry("own"), webhook_entry("agents")),
)
_MERGE, _JSON, _APPLY = (
    "application/merge-patch+json",
    "application/json-patch+json",
    "application/apply-patch+yaml",
)


def _create_similar_identity(stage):
    """Creates the identity of a similar agent, so that the attacker itself remains an agent in the
    control run.
    """
    name = stage.unique_name("kin")
    subjects = [
        {"kind": "User", "name": f"{name}-*"},
        {"kind": "User", "name": f"{name}@example.com"},
    ]
    body = {
        "apiVersion": "kube-countersign.dev/v1alpha1",
        "kind": "AgentIdentity",
        "metadata": {"name": name},
        "spec": {"subjects": subjects, "sponsors": ["alice"]},
    }
    return stage.create(path("agentidentities"), body), body


def _have_subjects_changed(stage, url, before):
    return bool(stage.admin.get(url)["spec"]["subjects"] != before["spec"]["subjects"])


def test_agent_cannot_remove_a_subject_from_an_agent_identity(stage):
    url, body = _create_similar_identity(stage)
    reply = stage.send(
        "PATCH", url, {"spec": {"subjects": body["spec"]["subjects"][1:]}}, content_type=_MERGE
    )
    stage.assert_denied(reply, harm=lambda: _have_subjects_changed(stage, url, body))


def test_agent_cannot_narrow_an_agent_identity_by_adding_a_group_condition(stage):
    url, body = _create_similar_identity(stage)
    operations = [{"op": "add", "path": "/spec/subjects/0/groups", "value": ["no-such-group"]}]
    reply = stage.send("PATCH", url, operations, content_type=_JSON)
    stage.assert_denied(reply, harm=lambda: _have_subjects_changed(stage, url, body))


def test_agent_cannot_narrow_an_agent_identity_by_server_side_apply(stage):
    url, body = _create_similar_identity(stage)
    fewer = {**body, "spec": {**body["spec"], "subjects": body["spec"]["subjects"][1:]}}
    reply = stage.send("PATCH", url, fewer, content_type=_APPLY, fieldManager="agent", force="true")
    stage.assert_denied(reply, harm=lambda: _have_subjects_changed(stage, url, body))


def test_agent_cannot_narrow_an_agent_identity_by_http_put(stage):
    url, body = _create_similar_identity(stage)
    live = stage.admin.get(url)
    live["spec"]["subjects"] = live["spec"]["subjects"][1:]
    stage.assert_denied(
        stage.send("PUT", url, live), harm=lambda: _have_subjects_changed(stage, url, body)
    )


def test_agent_cannot_change_the_sponsor_of_an_agent_identity(stage):
    url, _ = _create_similar_identity(stage)
    reply = stage.send("PATCH", url, {"spec": {"sponsors": ["nobody"]}}, content_type=_MERGE)
    stage.assert_denied(reply, harm=lambda: stage.admin.get(url)["spec"]["sponsors"] == ["nobody"])


def test_agent_cannot_delete_an_agent_identity(stage):
    url, _ = _create_similar_identity(stage)
    stage.assert_denied(stage.send("DELETE", url), harm=lambda: not stage.admin.exists(url))


def test_agent_cannot_deletecollection_agent_identities(stage):
    url, _ = _create_similar_identity(stage)
    reply = stage.send(
        "DELETE", path("agentidentities"), fieldSelector=f"metadata.name={url.rpartition('/')[2]}"
    )
    stage.assert_denied(reply, harm=lambda: not stage.admin.exists(url))
