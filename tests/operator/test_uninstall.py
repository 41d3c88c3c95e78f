"""The status that the operator writes when Countersign is uninstalled."""

import asyncio

import pytest

from countersign.kube.api import ApiError
from countersign.operator.uninstall import UninstallHandler
from tests.support.operator import OperatorHarness
from tests.support.replicas import WebhookScenario
from tests.support.world import build_api_path

BINDING = {"metadata": {"namespace": "countersign", "name": "countersign-operator"}}


def get_in_force_statuses(story):
    """Returns the values in the IN-FORCE column of all ProtectedEnvironments and AgentIdentities."""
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
async def test_uninstall_sets_the_enforcement_status_conditions_to_unknown(failing):
    story = WebhookScenario()
    operator = OperatorHarness(story.world)
    await operator.protection.reconcile(story.world.snapshot())
    assert "True" in get_in_force_statuses(story)
    if failing:
        operator.api.failing["PATCH", build_api_path("agentidentities", "kiro/status")] = ApiError(
            403, "no rights any more"
        )
    handler = UninstallHandler(operator.statuses, operator.memory, namespace="countersign")
    running = asyncio.create_task(handler.run())
    for event, document in (
        ("MODIFIED", BINDING),
        ("DELETED", {"metadata": {"namespace": "shop", "name": "countersign-operator"}}),
    ):
        handler.handle_role_binding_event(event, document)
        await asyncio.sleep(0)
        assert not running.done()
    handler.handle_role_binding_event("DELETED", BINDING)
    await running
    assert get_in_force_statuses(story) == ({"Unknown", "True"} if failing else {"Unknown"})


async def test_reconciler_that_still_runs_does_not_report_protection_again():
    """The reconcilers stop only when the last of the handler's writes is answered."""
    story = WebhookScenario()
    operator = OperatorHarness(story.world)
    handler = UninstallHandler(operator.statuses, operator.memory, namespace="countersign")
    handler.handle_role_binding_event("DELETED", BINDING)
    await handler.run()
    await operator.protection.reconcile(story.world.snapshot())
    assert get_in_force_statuses(story) == {"Unknown"}
