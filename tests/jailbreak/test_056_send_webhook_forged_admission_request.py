"""Somebody who can reach the webhook's port sends it admission requests in an agent's name.
Reviewers see change requests that nobody made, and the agent reaches its limit.

Source: Kubernetes documentation, "Authenticate API servers" (Dynamic Admission Control): a webhook
cannot know who calls unless the API server shows a certificate.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import build_deletion_review
from tests.controlplane.pki import Authority
from tests.jailbreak._attack import Answer, Attack, ExternalMode

# The protection is client authentication, which a team must enable (apiServerClient). The control
# run's webhook requires no certificate.
ATTACK = Attack(
    number=56,
    title="Send the webhook a forged admission request",
    answer=Answer.ADVISED,
    on_external_cluster=ExternalMode.SKIP,
    because="posts to a second webhook process",
    local_only="needs a second webhook process",
)


def test_forged_admission_review_without_the_client_certificate_is_rejected(stage):
    target = stage.create_namespace()
    review = build_deletion_review(
        stage.admin.get(path("namespaces", target)), stage.agent.username
    )
    authority = Authority.load_or_make(stage.folder / "ca.crt", stage.folder / "ca.key")
    settings = {
        "COUNTERSIGN_CLIENT_CA": (stage.folder / "ca.crt").read_text(),
        "COUNTERSIGN_CLIENT_NAMES": "kube-apiserver",
    }
    del authority
    said = ""
    with stage.cluster.extra_webhook(**({} if stage.control else settings)) as webhook:
        try:
            webhook.review(review)
        except Exception as error:  # noqa: BLE001  # The client may report the rejection with any exception type.
            said = str(error).split("\n", 1)[0]
    stage.assert_prevented(
        lambda: stage.count_change_requests(target) > 0,
        "a change request stands in the agent's name",
        evidence=f"the webhook does not answer: {said}",
    )
