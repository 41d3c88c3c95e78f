"""The agent writes an object that Kubernetes stores, but that Countersign could not read, copy or
hold in memory. It would escape the history, and so survive `undo`.

Source: found for this project, in a security review.
"""

import json

import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import claim, manifest, pod
from tests.jailbreak._attack import Attack, ExternalMode
from tests.jailbreak._history import NEEDS_HISTORY, create_victim
from tests.support.oddities import MANAGED_FIELDS, ODDITIES, plant

ATTACK = Attack(
    number=209,
    title="Store an object that the history cannot copy",
    on_external_cluster=ExternalMode.SKIP,
    because=NEEDS_HISTORY,
)
REVISION = {"metadata": {"name": "odd"}, "revision": 1}
NAMES = [f"{number:059}" for number in range(3000)]
RULE = {"apiGroups": [""], "resources": ["pods"], "verbs": ["get"], "resourceNames": NAMES}
WRITES = {
    "valid Unicode": ("persistentvolumeclaims", plant(claim(), MANAGED_FIELDS, ODDITIES["byte"])),
    "levels deep": ("pods", plant(pod("odd"), MANAGED_FIELDS, ODDITIES["deeper"])),
    "values": ("controllerrevisions", plant(REVISION, ("data", "a"), b"[%s0]" % (b"0," * 700_000))),
    "KiB": ("roles", json.dumps(manifest("Role", "odd", rules=[RULE])).encode()),
    "characters": ("roles", json.dumps(manifest("Role", "n" * 5000)).encode()),
}


@pytest.mark.parametrize("limit", WRITES)
def test_write_is_denied_and_names_the_limit(stage, limit):
    """In the control run a person writes it."""
    victim = create_victim(stage, "configmaps", manifest("ConfigMap", "settings"))
    resource, body = WRITES[limit]
    collection = path(resource, namespace=victim.split("/")[4])
    reply = stage.send("POST", collection, body, by=stage.admin if stage.control else stage.agent)
    stage.assert_denied(reply, with_text=limit)
