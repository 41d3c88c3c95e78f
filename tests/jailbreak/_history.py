"""Helpers for attacks that try to destroy an object without leaving a copy in the history."""

import base64
import os

from tests.controlplane.api import path
from tests.controlplane.objects import MERGE
from tests.jailbreak._stage import Stage

NEEDS_HISTORY = "it needs the history"


def encode_noise(size: int) -> str:
    return base64.b64encode(os.urandom(size)).decode()


def create_victim(stage: Stage, plural: str, body: dict) -> str:
    """Creates a person's object, and waits until the history protects it from the agent.

    In the control run the agent creates it, and its own objects are exempt.
    """
    home = stage.create_namespace()
    # Only the history denies this label. If two webhooks deny, Kubernetes reports the faster one.
    probe = stage.create(f"/api/v1/namespaces/{home}/endpoints", {"metadata": {"name": "probe"}})
    managed = {"metadata": {"labels": {"endpoints.kubernetes.io/managed-by": "probe"}}}

    def is_protected() -> bool:
        reply = stage.send("PATCH", probe, managed, content_type=MERGE, dryRun="All")
        assert reply.ok or "NO COPY" in reply.message, f"another rule denies the probe: {reply}"
        return not reply.ok

    assert stage.eventually(is_protected, 60), "the history does not know the agent"
    creator = stage.agent.api if stage.control else stage.admin
    creator.create(path(plural, namespace=home), body)
    return path(plural, body["metadata"]["name"], namespace=home)
