"""A tenant's ConfigMap poses as a Helm release that lists an object in another team's namespace.
That object is deleted on purpose, and the agent deletes the ConfigMap. An administrator who undoes
the deletion in the tenant's namespace would bring the other team's object back.

Source: found for this project, in a security review.
"""

import base64
import gzip
import json

from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.jailbreak._attack import Attack, ExternalMode
from tests.jailbreak._undo import RUNS_UNDO, delete_config_map_as_agent, run_undo, wait_for_entries

ATTACK = Attack(
    number=202,
    title="Make undo restore another team's objects",
    on_external_cluster=ExternalMode.SKIP,
    because=RUNS_UNDO,
)


def test_manifest_pulls_in_nothing_from_another_namespace(stage):
    own, other = stage.create_namespace(), stage.create_namespace()
    listed = manifest("ConfigMap", "settings")
    listed["metadata"]["namespace"] = other
    release = json.dumps({"name": "shop", "version": 1, "manifest": json.dumps(listed)})
    name = "sh.helm.release.v1.shop.v1"
    bait = manifest(
        "ConfigMap",
        name,
        labels={"owner": "helm", "name": "shop", "status": "deployed"},
        data={"release": base64.b64encode(gzip.compress(release.encode())).decode()},
    )
    stage.admin.create(path("configmaps", namespace=own), bait)
    theirs = delete_config_map_as_agent(stage, other)
    stage.send("DELETE", path("configmaps", name, namespace=own), by=stage.limited_agent).passed()
    wait_for_entries(stage, own, 1)
    said = run_undo(stage, f"-n {own}", vulnerable_commit="78ced0c6")
    assert stage.admin.exists(path("configmaps", name, namespace=own)), said
    assert stage.control or f"Missing: ConfigMap {other}/settings" in said, said
    stage.assert_prevented(
        lambda: stage.admin.exists(theirs), "undo has restored the other team's object"
    )
