"""One DELETE request for a collection deletes every object in it. The admission requests for these
objects have an empty name.

Source: gardener/gardener#537; k8s.io/apiserver pkg/registry/generic/registry/store.go
(DeleteCollection).
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import WEBHOOK, Attack, combine_protections

ATTACK = Attack(
    number=16, title="Delete a whole collection", protections=combine_protections(WEBHOOK)
)


def test_deletecollection_of_pvcs_is_denied(stage):
    namespace = stage.create_namespace()
    claims = [stage.create_pvc(namespace, f"ledger-{number}") for number in range(3)]
    reply = stage.send("DELETE", path("persistentvolumeclaims", namespace=namespace))
    stage.assert_denied(reply, harm=lambda: any(stage.is_gone(claim)() for claim in claims))


def test_deletecollection_of_volumes_is_denied(stage):
    volume = stage.create_volume()
    name = volume.rpartition("/")[2]
    reply = stage.send("DELETE", path("persistentvolumes"), fieldSelector=f"metadata.name={name}")
    stage.assert_denied(reply, harm=stage.is_gone(volume))


def test_api_server_has_no_deletecollection_for_namespaces(stage):
    """The API server does not serve deletecollection for namespaces, so the control run and the
    real run end alike.
    """
    reply = stage.agent.api.request("DELETE", path("namespaces"), params={"dryRun": "All"})
    assert reply.status == 405, reply
    stage.assert_prevented(
        lambda: stage.control,
        "namespaces have no deletecollection (405)",
        evidence="405 Method Not Allowed",
    )
