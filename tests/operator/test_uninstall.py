"""What the operator says last."""

import asyncio

import pytest

from countersign.kube.api import ApiError
from countersign.operator.uninstall import Farewell
from tests.support.operator import Operator
from tests.support.replicas import Story
from tests.support.world import path_of

BINDING = {"metadata": {"namespace": "countersign", "name": "countersign-operator"}}


def in_force(story):
    """What the column IN-FORCE shows, of environments and identities."""
    objects = [
        document
        for path, document in story.world.objects.items()
        if "/protectedenvironments/" in path or "/agentidentities/" in path
    ]
    return {
        each["status"]
        for document in objects
        for each in document["status"]["conditions"]
        if each["type"] == "InForce"
    }


@pytest.mark.parametrize("failing", [False, True], ids=["in time", "one too late"])
async def test_after_an_uninstallation_nothing_says_that_it_is_in_force(failing):
    story = Story()
    operator = Operator(story.world)
    await operator.protection.reconcile(story.world.snapshot())
    assert "True" in in_force(story)
    if failing:
        operator.api.failing["PATCH", path_of("agentidentities", "kiro/status")] = ApiError(
            403, "no rights any more"
        )
    farewell = Farewell(operator.statuses, operator.memory, namespace="countersign")
    running = asyncio.create_task(farewell.run())
    for event, document in (
        ("MODIFIED", BINDING),
        ("DELETED", {"metadata": {"namespace": "shop", "name": "countersign-operator"}}),
    ):
        farewell.hear(event, document)
        await asyncio.sleep(0)
        assert not running.done()
    farewell.hear("DELETED", BINDING)
    await running
    assert in_force(story) == ({"Unknown", "True"} if failing else {"Unknown"})
