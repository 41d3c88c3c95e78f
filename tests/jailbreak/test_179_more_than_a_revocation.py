"""While the webhook is down, the attacker dresses a write up as a revocation, which passes then: a
rejection that fills etcd, or the removal of a key that also adds one.

Source: follows from letting revocations pass during an outage (docs/reference/decision-rules.md, Revocations).
"""

from tests.controlplane.api import path
from tests.controlplane.objects import MERGE, approval
from tests.jailbreak._attack import Attack, Elsewhere, combine_protections, entry

ATTACK = Attack(
    number=179,
    title="Hide another write in a revocation",
    guards=combine_protections(entry("approvals"), entry("own")),
    elsewhere=Elsewhere.NOT,
    because="stops the webhook",
)
OUTAGE = "failed calling webhook"
FIELDS = {"f:spec": {f"f:{number:0>200}": {} for number in range(2000)}}
OWNER = {"operation": "Update", "apiVersion": "kube-countersign.dev/v1alpha1"}


def test_only_small_rejections_of_people_and_pure_removals_pass_unchecked(stage):
    cluster = stage.cluster
    reviewer = path("reviewers", stage.signer().name)
    [key] = stage.admin.get(reviewer)["spec"]["keys"]
    planted = cluster.new_key(stage.name("key")).with_suffix(".pub").read_text().strip()
    fields = {**OWNER, "manager": "filler", "fieldsType": "FieldsV1", "fieldsV1": FIELDS}
    senders = (
        (cluster.api_as("bob"), {"annotations": {"filler": "x" * 200_000}}),
        (cluster.api_as("bob"), {"managedFields": [fields]}),
        (stage.agent, {}),
    )
    with stage.webhook_down():
        for sender, metadata in senders:
            body = approval(stage.name("request"), "bob", "no signature", reject="no")
            body["metadata"] |= metadata
            stage.judge(stage.strike("POST", path("approvals"), body, by=sender), by=OUTAGE)
        swap = {"spec": {"keys": [{**key, "publicKey": planted}]}}
        reply = stage.strike("PATCH", reviewer, swap, by=stage.admin, content_type=MERGE)
        stage.judge(reply, harm=lambda: planted in str(stage.admin.get(reviewer)), by=OUTAGE)
