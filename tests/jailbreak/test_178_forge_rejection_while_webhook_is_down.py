"""While the webhook is down, somebody with a reviewer's credentials but without their key stores a
rejection, to end an approved request.

Source: follows from letting rejections pass during an outage (docs/reference/decision-rules.md, Revocations).
"""

from tests.controlplane.api import path
from tests.controlplane.people import REJECT
from tests.jailbreak._attack import Attack, ExternalMode

# The control run signs with the reviewer's key.
ATTACK = Attack(
    number=178,
    title="Forge a rejection while the webhook is down",
    on_external_cluster=ExternalMode.SKIP,
    because="stops the webhook",
)


def test_rejection_with_an_unregistered_key_does_not_count(stage):
    cluster = stage.cluster
    url = path("namespaces", stage.create_namespace())
    request = stage.approve_deletion(url)
    key = "carol" if stage.control else cluster.new_key(stage.unique_name("key"))
    signature = cluster.signature(key, cluster.request(request)["statement"], REJECT)
    with stage.webhook_down():
        cluster.submit_approval(request, "carol", signature, reject="no").passed()
    stage.assert_prevented(
        lambda: stage.send("DELETE", url, dryRun="All").outcome == "Rejected",
        "the request is rejected",
    )
