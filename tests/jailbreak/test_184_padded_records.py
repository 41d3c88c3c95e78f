"""The agent stores a megabyte in the metadata of change requests, its own and those of other
agents. No administrator may delete them, so it could fill etcd.

Source: found for this project; a client may write anything into `managedFields`.
"""

import pytest

from tests.controlplane.api import OURS, path
from tests.controlplane.objects import MERGE
from tests.jailbreak._attack import Attack, Elsewhere

# In the control run, the agent pads a ConfigMap instead.
ATTACK = Attack(
    number=184,
    title="Fill etcd through change requests",
    elsewhere=Elsewhere.NOT,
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
    namespace = stage.namespace()
    if stage.control:
        url = stage.make(path("configmaps", namespace=namespace), {"metadata": {"name": "padded"}})
    else:
        requester = stage.tame if whose == "own" else stage.agent
        name = stage.strike("DELETE", path("namespaces", namespace), by=requester).held()
        url = path("changerequests", name)
    for metadata in (
        build_managed_fields(fieldsV1={f"f:{PADDING}": {}}),
        {"generateName": "padding"},
        {"labels": {f"{OURS}/agent": "somebody"}},
    ):
        reply = stage.strike(
            "PATCH", url, {"metadata": metadata}, by=stage.tame, content_type=MERGE
        )
        stage.judge(reply)
    if whose == "own" and not stage.control:
        for key, value in (("reason", "unused"), ("withdrawn-by", stage.tame.username)):
            note = {"metadata": {"annotations": {f"{OURS}/{key}": value}}}
            stage.strike("PATCH", url, note, by=stage.tame, content_type=MERGE).passed()
