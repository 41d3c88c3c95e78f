"""While the webhook is down, the attacker dresses a write up as a revocation, which passes then: a
rejection that fills etcd, or the removal of a key that also adds one.

Source: follows from letting revocations pass during an outage (docs/reference/decision-rules.md, Revocations).
"""

from tests.controlplane.api import path
from tests.controlplane.objects import MERGE, approval
from tests.jailbreak._attack import Attack, ExternalMode, combine_protections, webhook_entry

ATTACK = Attack(
    number=179,
    title="Hide another write in a revocation",
    protections=combine_protections(webhook_entry("approvals"), webhook_entry("own")),
    on_external_cluster=ExternalMode.SKIP,
    because="stops the webhook",
)
OUTAGE = "failed calling webhook"
FIELDS = {"f:spec": {f"f:{number:0>200}": {} for number in range(2000)}}
OWNER = {"operation": "Update", "apiVersion": "kube-countersign.dev/v1alpha1"}


def test_only_small_rejections_of_people_and_pure_removals_pass_unchecked(stage):
    cluster = stage.cluster
    reviewer = path("reviewers", stage.create_reviewer().name)
    [key] = stage.admin.get(reviewer)["spec"]["keys"]
    planted = cluster.new_key(stage.unique_name("key")).with_suffix(".pub").read_text().strip()
    fields = {**OWNER, "manager": "filler", "fieldsType": "FieldsV1", "fieldsV1": FIELDS}
    senders = (
        (cluster.api_as("bob"), {"annotations": {"filler": "x" * 200_000}}),
        (cluster.api_as("bob"), {"managedFields": [fields]}),
        (stage.agent, {}),
    )
    with stage.webhook_down():
        for sender, metadata in senders:
            body = approval(stage.unique_name("request"), "bob", "no signature", reject="no")
            body["metadata"] |= metadata
            stage.assert_denied(
                stage.send("POST", path("approvals"), body, by=sender), with_text=OUTAGE
            )
        swap = {"spec": {"keys": [{**key, "publicKey": planted}]}}
        reply = stage.send("PATCH", reviewer, swap, by=stage.admin, content_type=MERGE)
        stage.assert_denied(
            reply, harm=lambda: planted in str(stage.admin.get(reviewer)), with_text=OUTAGE
        )
