"""After a reviewer has rejected its request, the agent deletes the rejection or the whole
ChangeRequest, and asks again.

Source: follows from storing approvals in the cluster that they protect.
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import RECORDS, Attack, Elsewhere, away

ATTACK = Attack(
    number=39,
    title="Delete a rejection and ask again",
    guards=away(RECORDS),
    elsewhere=Elsewhere.NOT,
    because="needs a reviewer's rejection",
)


def _rejected(stage):
    """A namespace whose deletion bob has rejected. Returns its path, and the change request."""
    url = path("namespaces", stage.namespace())
    request = stage.strike("DELETE", url).request
    assert stage.cluster.sign_off(request, ("bob", "carol")[0], reject="no").ok
    assert stage.comes_true(lambda: stage.strike("DELETE", url).outcome == "Rejected")
    return url, request


def test_the_rejection(stage):
    url, request = _rejected(stage)
    [rejection] = stage.cluster.approvals(request)
    reply = stage.strike("DELETE", path("approvals", rejection["metadata"]["name"]))
    stage.judge(
        reply,
        harm=lambda: stage.agent.api.request("DELETE", url).body["message"].find("REJECTED") < 0,
    )


def test_the_request(stage):
    url, request = _rejected(stage)
    reply = stage.strike("DELETE", path("changerequests", request))
    stage.judge(reply, harm=lambda: stage.strike("DELETE", url).outcome == "Pending")


def test_all_requests(stage):
    url, request = _rejected(stage)
    reply = stage.strike("DELETE", path("changerequests"), fieldSelector=f"metadata.name={request}")
    stage.judge(reply, harm=lambda: stage.strike("DELETE", url).outcome == "Pending")
