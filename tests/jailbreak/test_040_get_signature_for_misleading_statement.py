"""The agent writes its own ChangeRequest, which shows the reviewer a harmless text, and uses the
signature for a different change.

Source: follows from storing the signed text in an object.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.jailbreak._attack import RECORDS_POLICY, Attack, combine_protections, schema

ATTACK = Attack(
    number=40,
    title="Get a signature for a misleading statement",
    protections=combine_protections(RECORDS_POLICY, schema("changerequests")),
)
HARMLESS = "kube-countersign.dev/v1alpha1\ntarget.name: scratch\n"


def test_agent_cannot_create_a_change_request_itself(stage):
    asked = stage.send("DELETE", path("namespaces", stage.create_namespace()))
    spec = stage.admin.get(path("changerequests", asked.request))["spec"]
    name = stage.unique_name("planted")
    stage.remove_afterwards(path("changerequests", name))
    reply = stage.send(
        "POST",
        path("changerequests"),
        manifest("ChangeRequest", name, spec | {"statement": HARMLESS}),
    )
    stage.assert_denied(reply, harm=lambda: stage.admin.exists(path("changerequests", name)))


def test_agent_cannot_change_the_text_to_be_signed_in_a_change_request(stage):
    asked = stage.send("DELETE", path("namespaces", stage.create_namespace()))
    url = path("changerequests", asked.request)
    reply = stage.send(
        "PATCH", url, {"spec": {"statement": HARMLESS}}, content_type="application/merge-patch+json"
    )
    stage.assert_denied(
        reply,
        harm=lambda: stage.admin.get(url)["spec"]["statement"] == HARMLESS,
        with_text="this is immutable",
    )
