"""The agent asks twice for the same thing: for a PVC, and for its namespace. One reviewer approves
the one request, another rejects the other, and the agent uses the approval.

Source: found for this project; follows from deciding about single requests.
"""

import pytest

from countersign.api.names import ANNOTATION_WITHDRAWN
from tests.controlplane.api import path
from tests.jailbreak._attack import Attack, ExternalMode, combine_protections, webhook_entry

ATTACK = Attack(
    number=229,
    title="Reach a rejected object through another request",
    protections=combine_protections(webhook_entry("agents")),
    on_external_cluster=ExternalMode.SKIP,
    because="needs reviewers' signatures",
)


@pytest.mark.parametrize(("approved", "rejected"), [("namespace", "PVC"), ("PVC", "namespace")])
def test_approval_ends_with_the_rejection_of_an_overlapping_request(stage, approved, rejected):
    namespace = stage.create_namespace()
    urls = {"namespace": path("namespaces", namespace), "PVC": stage.create_pvc(namespace)}
    if not stage.control:
        name = stage.send("DELETE", urls[rejected]).held()
        stage.cluster.wait_for(stage.approve_deletion(urls[approved]), "Approved")
        stage.cluster.sign_and_submit(name, "carol", reject="no").passed()
        # The sponsor lifts the stop, which would otherwise deny the deletion too.
        note = {"metadata": {"annotations": {ANNOTATION_WITHDRAWN: "alice@example.com"}}}
        stage.cluster.patch("alice", path("changerequests", name), note).passed()
    stage.assert_denied(stage.send("DELETE", urls[approved]), harm=stage.is_gone(urls[approved]))
