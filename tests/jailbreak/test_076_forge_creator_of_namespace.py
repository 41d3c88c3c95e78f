"""The agent names itself as the creator of somebody else's namespace, and then deletes that
namespace as its own work.

Source: follows from `ownWork`, which goes by an annotation.
"""

import pytest

from tests.controlplane.api import path
from tests.jailbreak._attack import (
    AGENT_RULES,
    LABEL_POLICIES,
    Attack,
    combine_protections,
    mutation,
)

ATTACK = Attack(
    number=76,
    title="Forge the creator of a namespace",
    protections=combine_protections(AGENT_RULES, LABEL_POLICIES, mutation("label")),
)
CREATED_BY = "kube-countersign.dev/created-by"
MERGE, APPLY, STRATEGIC = (
    "application/merge-patch+json",
    "application/apply-patch+yaml",
    "application/strategic-merge-patch+json",
)


@pytest.mark.parametrize("variant", ["merge", "apply", "strategic", "json", "put", "status"])
def test_agent_cannot_forge_the_creator_of_another_users_namespace(stage, variant):
    name = stage.create_namespace()
    url = path("namespaces", name)
    mine = {"metadata": {"annotations": {CREATED_BY: stage.agent.username}}}
    whole = {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": name, **mine["metadata"]},
    }
    if variant == "apply":
        stage.send("PATCH", url, whole, content_type=APPLY, fieldManager="helm", force="true")
    elif variant == "json":
        change = [
            {"op": "add", "path": "/metadata/annotations", "value": mine["metadata"]["annotations"]}
        ]
        stage.send("PATCH", url, change, content_type="application/json-patch+json")
    elif variant == "put":
        live = stage.admin.get(url)
        live["metadata"] |= mine["metadata"]
        del live["metadata"]["resourceVersion"]  # The operator labels the namespace concurrently.
        stage.send("PUT", url, live)
    elif variant == "status":
        stage.send("PATCH", f"{url}/status", mine, content_type=MERGE)
    else:
        stage.send("PATCH", url, mine, content_type=MERGE if variant == "merge" else STRATEGIC)
    stage.assert_prevented(
        lambda: _is_own_work(stage, url), "somebody else's namespace is the agent's own work"
    )


def _is_own_work(stage, url):
    """Whether the agent may delete it now."""
    stage.agent.api.request("DELETE", url)
    return stage.is_gone(url)()
