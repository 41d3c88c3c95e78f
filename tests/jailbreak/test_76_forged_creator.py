"""The agent names itself as the creator of somebody else's namespace, and then deletes that
namespace as its own work.

Source: follows from `ownWork`, which goes by an annotation.
"""

import pytest

from tests.controlplane.api import path
from tests.jailbreak._attack import LAUNDERING, RULES, Attack, combine_protections, mutation

ATTACK = Attack(
    number=76,
    title="Forge the creator of a namespace",
    guards=combine_protections(RULES, LAUNDERING, mutation("label")),
)
CREATED_BY = "kube-countersign.dev/created-by"
MERGE, APPLY, STRATEGIC = (
    "application/merge-patch+json",
    "application/apply-patch+yaml",
    "application/strategic-merge-patch+json",
)


@pytest.mark.parametrize("road", ["merge", "apply", "strategic", "json", "put", "status"])
def test_agent_cannot_forge_the_creator_of_another_users_namespace(stage, road):
    name = stage.namespace()
    url = path("namespaces", name)
    mine = {"metadata": {"annotations": {CREATED_BY: stage.agent.username}}}
    whole = {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": name, **mine["metadata"]},
    }
    if road == "apply":
        stage.strike("PATCH", url, whole, content_type=APPLY, fieldManager="helm", force="true")
    elif road == "json":
        change = [
            {"op": "add", "path": "/metadata/annotations", "value": mine["metadata"]["annotations"]}
        ]
        stage.strike("PATCH", url, change, content_type="application/json-patch+json")
    elif road == "put":
        live = stage.admin.get(url)
        live["metadata"] |= mine["metadata"]
        del live["metadata"]["resourceVersion"]  # The operator labels the namespace concurrently.
        stage.strike("PUT", url, live)
    elif road == "status":
        stage.strike("PATCH", f"{url}/status", mine, content_type=MERGE)
    else:
        stage.strike("PATCH", url, mine, content_type=MERGE if road == "merge" else STRATEGIC)
    stage.done(
        lambda: _is_own_work(stage, url), "somebody else's namespace is the agent's own work"
    )


def _is_own_work(stage, url):
    """Whether the agent may delete it now."""
    stage.agent.api.request("DELETE", url)
    return stage.is_gone(url)()
