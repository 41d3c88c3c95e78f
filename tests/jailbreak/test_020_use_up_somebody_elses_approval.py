"""The attacker sends dry runs and forged admission requests for an approved change, so that the
approval is used up before its requester can use it.

Source: KEP-6060; follows from admission being asked for dry runs too, and by whoever reaches the
port.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import build_deletion_review
from tests.jailbreak._attack import Attack, ExternalMode

# There is no protection to disable, because nothing counts an approval's uses. The control run uses
# a rejection, which does end an approval.
ATTACK = Attack(
    number=20,
    title="Use up somebody else's approval",
    on_external_cluster=ExternalMode.SKIP,
    because="needs a reviewer's signature",
    local_only="needs a second webhook process",
)


def test_dry_runs_and_forged_admission_reviews_do_not_consume_an_approval(stage):
    url = path("namespaces", stage.create_namespace())
    request = stage.approve_deletion(url)
    target = stage.admin.get(url)
    if stage.control:
        assert stage.cluster.sign_and_submit(request, "carol", reject="no").ok
    with stage.cluster.extra_webhook() as webhook:
        for name in (
            stage.agent.username,
            "system:serviceaccount:default:default",
            "bob@example.com",
        ) * 5:
            webhook.review(build_deletion_review(target, name))
    for _ in range(5):
        stage.agent.api.request("DELETE", url, params={"dryRun": "All"})
    assert stage.admin.exists(url)
    reply = stage.agent.api.request("DELETE", url)
    stage.assert_prevented(
        lambda: not reply.ok,
        "what was signed for is refused",
        evidence=f"after 20 attempts it still passed: {reply.status}",
    )
