"""The agent stores a megabyte in the metadata of change requests, its own and those of other
agents. No administrator may delete them, so it could fill etcd.

Source: found for this project; a client may write anything into `managedFields`.
"""

import pytest

from tests.controlplane.api import OURS, path
from tests.controlplane.objects import MERGE
from tests.jailbreak._attack import Attack, ExternalMode

# In the control run, the agent pads a ConfigMap instead.
ATTACK = Attack(
    number=184,
    title="Fill etcd through change requests",
    on_external_cluster=ExternalMode.SKIP,
    because="opens change requests",
)
PADDING = "x" * 1_000_000


def build_managed_fields(**fields):
    entry = {
        "manager": "padding",
        "operation": "Apply",
        "apiVersion": f"{OURS}/v1alpha1",
        "fieldsType": "FieldsV1",
        "fieldsV1": {"f:padding": {}},
    }
    return {"managedFields": [entry | fields]}


@pytest.mark.parametrize("whose", ["own", "another agent's"])
def test_agent_cannot_pad_a_change_request(stage, whose):
    namespace = stage.create_namespace()
    if stage.control:
        url = stage.create(
            path("configmaps", namespace=namespace), {"metadata": {"name": "padded"}}
        )
    else:
        requester = stage.limited_agent if whose == "own" else stage.agent
        name = stage.send("DELETE", path("namespaces", namespace), by=requester).held()
        url = path("changerequests", name)
    for metadata in (
        build_managed_fields(fieldsV1={f"f:{PADDING}": {}}),
        {"generateName": "padding"},
        {"labels": {f"{OURS}/agent": "somebody"}},
    ):
        reply = stage.send(
            "PATCH", url, {"metadata": metadata}, by=stage.limited_agent, content_type=MERGE
        )
        stage.assert_denied(reply)
    if whose == "own" and not stage.control:
        for key, value in (("reason", "unused"), ("withdrawn-by", stage.limited_agent.username)):
            note = {"metadata": {"annotations": {f"{OURS}/{key}": value}}}
            stage.send("PATCH", url, note, by=stage.limited_agent, content_type=MERGE).passed()
