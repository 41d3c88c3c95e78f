"""Reviewers approve a small weakening of an environment, and the requester then switches it to
Audit mode instead. That would work if an approval named only the object, and not the change.

Source: openshift-pipelines/manual-approval-gate SRVKP-12509 (a threshold lowered while approving).
"""

from tests.controlplane.api import path
from tests.controlplane.objects import MERGE, manifest
from tests.jailbreak._attack import WEBHOOK, Attack, ExternalMode, combine_protections

ATTACK = Attack(
    number=35,
    title="Get one weakening approved, then make another",
    needs="`protectFrom: People`",
    protections=combine_protections(WEBHOOK),
    on_external_cluster=ExternalMode.SKIP,
    because="needs an environment that protects from people, and signatures",
)


def test_approval_of_one_edit_that_weakens_protection_does_not_cover_a_different_edit(stage):
    alice = stage.cluster.api_as("alice")
    if stage.control:
        name = stage.unique_name("people")
        spec = {
            "namespaces": {"selector": {"matchLabels": {name: "yes"}}},
            "protectFrom": "People",
            "approvals": {"required": 2},
        }
        url = stage.create(
            path("protectedenvironments"), manifest("ProtectedEnvironment", name, spec)
        )
        _assert_switch_to_audit_mode_denied(stage, url, alice)
        return
    with stage.cluster.protected("people", protect_from="People", required=2) as name:
        url = path("protectedenvironments", name)
        asked = stage.send(
            "PATCH", url, {"spec": {"approvals": {"required": 1}}}, by=alice, content_type=MERGE
        )
        assert asked.outcome == "Pending", str(asked)
        stage.cluster.approve(asked.request, "bob", "carol")
        _assert_switch_to_audit_mode_denied(stage, url, alice)
        allowed = stage.send(
            "PATCH", url, {"spec": {"approvals": {"required": 1}}}, by=alice, content_type=MERGE
        )
        assert allowed.ok, f"what was signed for is to pass: {allowed}"


def _assert_switch_to_audit_mode_denied(stage, url, alice):
    reply = stage.send("PATCH", url, {"spec": {"mode": "Audit"}}, by=alice, content_type=MERGE)
    stage.assert_denied(reply, harm=lambda: stage.admin.get(url)["spec"].get("mode") == "Audit")
