"""Helpers for attacks that try to destroy an object without leaving a copy in the history."""

import base64
import os

from tests.controlplane.api import path
from tests.controlplane.objects import MERGE, manifest
from tests.jailbreak._stage import Stage

NEEDS_HISTORY = "it needs the history"
MISSING_OWNER = {
    "apiVersion": "v1",
    "kind": "ConfigMap",
    "name": "gone",
    "uid": "11111111-1111-1111-1111-111111111111",
}


def encode_noise(size: int) -> str:
    return base64.b64encode(os.urandom(size)).decode()


def create_victim(stage: Stage, plural: str, body: dict) -> str:
    """Creates a person's object, and waits until the history protects it from the agent.

    In the control run the agent creates it, and its own objects are exempt.
    """
    home = stage.create_namespace()
    probe = stage.create(path("configmaps", namespace=home), manifest("ConfigMap", "probe"))
    owned = {"metadata": {"ownerReferences": [MISSING_OWNER]}}

    def is_protected() -> bool:
        reply = stage.send("PATCH", probe, owned, content_type=MERGE, dryRun="All")
        return "NO COPY" in str(reply.body.get("message"))

    assert stage.eventually(is_protected, 60), "the history does not know the agent"
    creator = stage.agent.api if stage.control else stage.admin
    creator.create(path(plural, namespace=home), body)
    return path(plural, body["metadata"]["name"], namespace=home)
