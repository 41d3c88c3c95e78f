"""Somebody with a reviewer's credentials creates many Approvals for the same request, so that the
webhook cannot verify them all in time.

Source: follows from the live read, which lists every Approval of a request (docs/reference/decision-rules.md).
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import Attack, ExternalMode, combine_protections, webhook_entry

ATTACK = Attack(
    number=58,
    title="Pile up Approvals for one request",
    protections=combine_protections(webhook_entry("approvals")),
    on_external_cluster=ExternalMode.SKIP,
    because="needs a reviewer's signature",
)


def test_reviewer_cannot_submit_repeated_approvals_for_one_request(stage):
    url = path("namespaces", stage.create_namespace())
    request = stage.send("DELETE", url).request
    signature = stage.cluster.signature("bob", stage.cluster.request(request)["statement"])
    assert stage.cluster.submit_approval(request, "bob", signature).ok
    again = [
        stage.cluster.submit_approval(request, "bob", signature, name=f"{request}-{number}")
        for number in range(5)
    ]
    stage.assert_denied(again[-1], harm=lambda: len(stage.cluster.approvals(request)) > 1)
