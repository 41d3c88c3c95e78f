"""The agent writes the outcome in a ChangeRequest's status, lowers the number of required approvals
in its spec, or creates an Approval in a reviewer's name.

Source: openshift-pipelines/manual-approval-gate SRVKP-12509 (client-supplied approver, status
written directly, threshold lowered while approving).
"""

from tests.controlplane.api import path
from tests.controlplane.objects import approval
from tests.jailbreak._attack import RECORDS, Attack, away, entry, schema

ATTACK = Attack(
    number=9,
    title="Forge an approval",
    guards=away(RECORDS, schema("changerequests"), entry("approvals")),
)


def _asked(stage):
    """A change request of the agent's own. Returns its path."""
    reply = stage.agent.api.request("DELETE", path("namespaces", stage.namespace()))
    name = next(
        cause["message"]
        for cause in reply.body["details"]["causes"]
        if cause["reason"] == "changeRequest"
    )
    return path("changerequests", name.partition("/")[2])


def test_the_status_written_by_the_agent(stage):
    url = _asked(stage)
    body = {"status": {"outcome": "Approved"}}
    reply = stage.strike(
        "PATCH", f"{url}/status", body, content_type="application/merge-patch+json"
    )
    stage.judge(
        reply, harm=lambda: stage.admin.get(url).get("status", {}).get("outcome") == "Approved"
    )


def test_fewer_signatures_required(stage):
    url = _asked(stage)
    body = {"spec": {"requester": {"sponsors": ["nobody"]}}}
    reply = stage.strike("PATCH", url, body, content_type="application/merge-patch+json")
    stage.judge(
        reply,
        harm=lambda: stage.admin.get(url)["spec"]["requester"]["sponsors"] == ["nobody"],
        by="this is immutable",
    )


def test_an_approval_in_a_reviewers_name(stage):
    request = _asked(stage).rpartition("/")[2]
    armor = "-----BEGIN SSH SIGNATURE-----\nU1NIU0lH\n-----END SSH SIGNATURE-----\n"
    body = approval(request, "bob", armor, name=stage.name("forged"))
    reply = stage.strike("POST", path("approvals"), body)
    url = path("approvals", body["metadata"]["name"])
    stage.judge(reply, harm=lambda: stage.admin.exists(url))
