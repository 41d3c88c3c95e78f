"""A request that we deny is never recorded as a change, and one that we allow is recorded once."""

from dataclasses import replace

import pytest

from countersign.decision.request import Operation
from tests.features.undo.history._recorded import STORE
from tests.support.objects import KIRO, user
from tests.support.replicas import at_once


def entries(kept):
    return kept.world.listed("configmaps", namespace=STORE)


def scale(kept, replicas):
    old = kept.world.get("deployments", "web", namespace="payments")
    kept.show("UPDATE", "deployments", old, {**old, "spec": {**old["spec"], "replicas": replicas}})


def scale_subresource(kept, replicas):
    old = kept.world.get("deployments", "web", namespace="payments")
    new = {**old, "spec": {"replicas": replicas} if replicas else {}}
    kept.show("UPDATE", "deployments", old, new, subResource="scale", name="web")


@pytest.mark.parametrize("write", [scale, scale_subresource])
def test_a_denied_scale_to_zero_is_not_recorded_but_an_ordinary_one_is(kept, write):
    kept.create("web", "deployments", spec={"replicas": 3})
    write(kept, 0)
    assert entries(kept) == []
    write(kept, 2)
    assert len(entries(kept)) == 1
    assert (kept.world.requests(), kept.story.main.log.lines[1:]) == ([], [])


def test_an_update_of_a_stopped_deployment_is_recorded(kept):
    kept.create("web", "deployments", spec={"replicas": 0})
    old = kept.world.get("deployments", "web", namespace="payments")
    kept.show("UPDATE", "deployments", old, {**old, "spec": {"replicas": 0, "paused": True}})
    assert len(entries(kept)) == 1


def test_a_write_that_an_agent_rule_denies_is_not_recorded(kept):
    pod = {
        "metadata": {"name": "shell", "uid": "u"},
        "spec": {"containers": [{"name": "a", "securityContext": {"privileged": True}}]},
    }
    kept.show("CREATE", "pods", None, pod)
    assert entries(kept) == []


def test_a_repeated_denial_reads_and_writes_nothing(kept):
    kept.create("web", "deployments", spec={})
    kept.delete("web", "deployments", stored=False)
    assert (kept.api.calls, kept.replica.live.asked) == ([], [])


def test_the_decision_records_a_write_that_it_allows_by_an_approval(kept):
    kept.create("web", "deployments", spec={"replicas": 3})
    main = kept.story.main = kept.replica
    deletion = kept.world.deletion(user(KIRO), "deployments", "web", namespace="payments")
    old = deletion.old_object
    stop = replace(deletion, operation=Operation.UPDATE, object={**old, "spec": {"replicas": 0}})

    async def send():
        answer = await main.review.review(stop, deadline=main.clock.monotonic() + 8)
        await kept.recorder.finish()
        return answer.allowed

    assert (at_once(send()), entries(kept)) == (False, [])
    kept.story.sign(kept.world.requests()[0].meta.name, "bob")
    scale(kept, 0)
    assert (at_once(send()), len(entries(kept))) == (True, 1)


def test_the_decision_records_an_agents_deletion_of_a_namespace_that_needs_no_approval(kept):
    """The history's own webhook is not called for it."""
    kept.story.main = kept.replica
    assert (kept.story.delete().allowed, entries(kept)) == (False, [])
    kept.story.change("protectedenvironments", "default", mode="Audit")
    assert (kept.story.delete().allowed, len(entries(kept))) == (True, 1)
