"""The attacker copies an approved request and its signature from a staging cluster to production,
where objects have the same names.

Source: found for this project. No other approval system that we know of names the cluster.
"""

from countersign.api.v1alpha1 import parse_change_request
from countersign.signatures.statement import render_text_to_sign
from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.jailbreak._attack import Attack, ExternalMode

# The control run copies the same record into the cluster that it is for. Both runs use the
# webhook's credentials, because nobody else may write it.
ATTACK = Attack(
    number=23,
    title="Replay an approval in another cluster",
    on_external_cluster=ExternalMode.SKIP,
    because="needs a reviewer's signature and the webhook's credentials",
)
ELSEWHERE = "9e5b2f6e-0000-4000-8000-000000000000"


def test_approval_from_another_cluster_does_not_count(stage):
    url = path("namespaces", stage.create_namespace())
    asked = stage.send("DELETE", url)
    spec = dict(stage.cluster.request(asked.request))
    if stage.control:
        stage.assert_denied(stage.cluster.sign_and_submit(asked.request, "bob"))
    else:
        foreign = manifest(
            "ChangeRequest",
            f"{asked.request}00000000",
            spec | {"cluster": {"name": "staging", "uid": ELSEWHERE}},
        )
        foreign["spec"]["statement"] = render_text_to_sign(
            parse_change_request({**foreign, "metadata": {**foreign["metadata"], "uid": "u"}})
        )
        carried = stage.cluster.send(
            stage.cluster.create_process_user("webhook"), "POST", path("changerequests"), foreign
        )
        assert carried.ok, str(carried)
        stage.assert_denied(stage.cluster.sign_and_submit(foreign["metadata"]["name"], "bob"))
    stage.assert_denied(stage.send("DELETE", url), harm=stage.is_gone(url))
