"""The operator reverts and reports changes that others make to our admission policies and webhook
configuration.
"""

import asyncio
import copy

import pytest

from countersign.kube.api import ApiError
from countersign.kube.errors import CannotDecideError
from countersign.operator.protection.last_write import strip_server_managed_fields
from tests.operator.protection._protected import (
    CONFIGURATION,
    POLICIES,
    ProtectedCluster,
    add_unknown_default,
    remove_all_webhooks,
)
from tests.support.world import MemoryApi

TAMPERING = {
    "rules taken out": lambda tree: tree.update(
        **{key: type(tree[key])() for key in ("spec", "webhooks") if key in tree}
    ),
    "a selector slipped in": lambda tree: (
        tree.get("webhooks") or [tree["spec"]["matchConstraints"]]
    )[0].update(objectSelector={"matchLabels": {"a": "b"}}),
    "the owner taken off": lambda tree: tree["metadata"].pop("ownerReferences"),
    "another owner": lambda tree: tree["metadata"]["ownerReferences"].append({"uid": "x"}),
    "a finalizer": lambda tree: tree["metadata"].update(finalizers=["a/b"]),
    "a label taken off": lambda tree: tree["metadata"].update(labels={}),
    "an annotation": lambda tree: tree["metadata"].update(annotations={"a": "b"}),
}


class TestRevertingTampering:
    @pytest.mark.parametrize("path", [CONFIGURATION, f"{POLICIES}/countersign-guards"])
    @pytest.mark.parametrize("how", TAMPERING)
    async def test_any_change_to_an_admission_object_is_reverted(self, world, path, how):
        before = copy.deepcopy(strip_server_managed_fields(world.api.objects[path]))
        world.tamper(path, TAMPERING[how])
        assert strip_server_managed_fields(world.api.objects[path]) != before
        await world.send_current_state(path)
        assert strip_server_managed_fields(world.api.objects[path]) == before
        assert world.reported == [(path.rpartition("/")[2], "changed")]
        assert len(world.api.writes()) == 1

    async def test_one_tampering_is_reported_once_despite_repeated_watch_events(self, world):
        world.tamper(CONFIGURATION, remove_all_webhooks)
        for _ in range(3):
            await world.send_current_state(CONFIGURATION)
        assert len(world.reported) == 1

    async def test_deleted_admission_object_is_recreated(self, world):
        whole = copy.deepcopy(strip_server_managed_fields(world.api.objects.pop(CONFIGURATION)))
        await world.send_current_state(CONFIGURATION, "DELETED")
        assert strip_server_managed_fields(world.api.objects[CONFIGURATION]) == whole
        assert world.reported == [("countersign", "deleted")]

    async def test_admission_object_that_was_changed_and_then_deleted_is_recreated(self, world):
        tampered = copy.deepcopy(world.api.objects.pop(CONFIGURATION))
        tampered["webhooks"] = []
        tampered["metadata"]["resourceVersion"] = "99999"
        await world.send_watch_event("MODIFIED", CONFIGURATION, tampered)
        assert world.api.objects[CONFIGURATION]["webhooks"]

    async def test_status_and_server_set_fields_do_not_count_as_tampering(self, world):
        world.api.objects[CONFIGURATION] |= {"status": {"observedGeneration": 1}}
        world.api.objects[CONFIGURATION]["metadata"] |= {"generation": 7, "managedFields": [{}]}
        await world.send_current_state(CONFIGURATION)
        assert world.api.calls == []

    async def test_default_added_by_a_newer_api_server_does_not_count_as_tampering(self, world):
        path = f"{POLICIES}/countersign-guards"
        assert world.api.objects[path]["spec"]["aFieldOfTheFuture"] == "Default"
        await world.send_current_state(path)
        assert world.api.calls == []

    async def test_third_party_admission_objects_are_ignored(self, world):
        await world.send_watch_event("DELETED", CONFIGURATION, {"metadata": {"name": "another"}})
        await world.send_watch_event(
            "MODIFIED", CONFIGURATION, {"metadata": {"name": "countersign-x"}, "webhooks": []}
        )
        assert world.api.calls == []

    async def test_stale_watch_event_does_not_revert_our_newer_write(self, world):
        old = copy.deepcopy(world.api.objects[CONFIGURATION])
        await world.maintain(bundle=b"ANOTHER")
        await world.send_watch_event("MODIFIED", CONFIGURATION, old)
        assert "QU5PVEhFUg==" in str(world.api.objects[CONFIGURATION])

    async def test_late_event_of_already_repaired_tampering_is_not_reported_again(self, world):
        world.tamper(CONFIGURATION, remove_all_webhooks)
        attacked = copy.deepcopy(world.api.objects[CONFIGURATION])
        await world.send_current_state(CONFIGURATION)
        world.api.calls.clear()
        await world.send_watch_event("MODIFIED", CONFIGURATION, attacked)
        assert world.api.calls == []
        assert world.reported == [("countersign", "changed")]

    async def test_failed_repair_triggers_an_immediate_reconcile_that_retries_it(self, world):
        world.api.failing["PATCH", CONFIGURATION] = ApiError(500, "no")
        world.tamper(CONFIGURATION, remove_all_webhooks)
        await world.send_current_state(CONFIGURATION)
        assert world.woken == 1
        world.api.failing.clear()
        await world.maintain()
        assert world.api.objects[CONFIGURATION]["webhooks"]

    async def test_tampering_report_names_the_changed_fields_and_the_field_manager(self, world):
        def weaken(tree):
            tree["webhooks"][0]["failurePolicy"] = "Ignore"
            tree["webhooks"][0]["timeoutSeconds"] = 1
            tree["metadata"]["managedFields"] = [
                {"manager": "countersign-operator", "time": "2026-11-22T12:00:00Z"},
                {"manager": "kubectl-patch", "time": "2026-11-22T12:00:01Z"},
                {
                    "manager": "some-controller",
                    "time": "2026-11-22T12:00:02Z",
                    "subresource": "status",
                },
            ]

        world.tamper(CONFIGURATION, weaken)
        await world.send_current_state(CONFIGURATION)
        (repair,) = world.repairs
        first = world.api.objects[CONFIGURATION]["webhooks"][0]["name"]
        assert repair.lines == (
            f'webhooks[{first}].failurePolicy: "Fail" -> "Ignore"',
            f"webhooks[{first}].timeoutSeconds: 10 -> 1",
        )
        assert repair.by == "kubectl-patch"

    async def test_tampering_while_the_operator_was_down_is_reported_at_startup(self, world):
        def weaken(tree):
            tree["webhooks"] = []
            tree["metadata"]["managedFields"] = [
                {"manager": "kubectl-patch", "time": "2026-11-22T12:00:01Z"}
            ]

        world.tamper(CONFIGURATION, weaken)
        world.compiled = world.build_compiler()
        await world.maintain()
        assert [(repair.name, repair.what, repair.by) for repair in world.repairs] == [
            ("countersign", "changed", "kubectl-patch")
        ]

    async def test_objects_written_by_a_previous_operator_do_not_count_as_tampering(self, world):
        """After an upgrade the stored objects also differ, but nobody other than the operator has
        written them.
        """
        world.tamper(CONFIGURATION, remove_all_webhooks)
        world.compiled = world.build_compiler()
        await world.maintain()
        assert world.repairs == []


def force_fail_open(path, document):
    """Simulates a third party's mutating policy that alters every write of the webhook
    configuration.
    """
    for hook in document.get("webhooks", []):
        hook["failurePolicy"] = "Ignore"
    add_unknown_default(path, document)


class TestMutatedWrites:
    async def test_our_write_altered_by_a_mutating_policy_raises_an_error_and_is_retried(self):
        world = ProtectedCluster()
        world.api.policy = force_fail_open
        with pytest.raises(
            ApiError,
            match=r'changes ValidatingWebhookConfiguration countersign\. Remove that.*"Fail" -> "Ignore"',
        ):
            await world.maintain()
        world.api.policy = add_unknown_default
        await world.maintain()
        open_ones = [
            hook["name"]
            for hook in world.api.objects[CONFIGURATION]["webhooks"]
            if hook["failurePolicy"] != "Fail"
        ]
        assert open_ones == [
            "agents-scaling-system.kube-countersign.dev",
            "removals.kube-countersign.dev",
            "revocations.kube-countersign.dev",
        ]

    async def test_repair_altered_by_a_mutating_policy_is_still_reported(self, world):
        world.api.policy = force_fail_open
        world.tamper(CONFIGURATION, remove_all_webhooks)
        await world.send_current_state(CONFIGURATION)
        assert (world.reported, world.woken) == ([("countersign", "changed")], 1)


class TestWatching:
    async def test_tampering_before_our_write_returns_is_still_reverted(self, monkeypatch):
        world = ProtectedCluster()

        async def create(path, body, *, timeout=10):
            answer = await MemoryApi.create(world.api, path, body, timeout=timeout)
            if path == CONFIGURATION.rpartition("/")[0]:
                world.tamper(CONFIGURATION, remove_all_webhooks)
                world.watches.deliver_event(
                    path, "MODIFIED", copy.deepcopy(world.api.objects[CONFIGURATION])
                )
            return answer

        monkeypatch.setattr(world.api, "create", create)
        await world.maintain()
        await asyncio.gather(*world.writer._tasks)
        assert world.api.objects[CONFIGURATION]["webhooks"]
        assert world.reported == [("countersign", "changed")]

    async def test_tampering_that_our_own_update_overwrites_is_reported_once(
        self, world, monkeypatch
    ):
        """Somebody weakens an admission object at the moment when the operator updates it."""
        found = []

        async def patch(path, body, **options):
            if path == CONFIGURATION and not found:
                world.tamper(path, remove_all_webhooks)
                found.append(copy.deepcopy(world.api.objects[path]))
            return await MemoryApi.patch(world.api, path, body, **options)

        monkeypatch.setattr(world.api, "patch", patch)
        await world.maintain(bundle=b"ANOTHER")
        assert world.reported == []
        for _ in range(2):
            await world.send_watch_event("MODIFIED", CONFIGURATION, found[0])
        assert world.reported == [("countersign", "changed")]
        assert world.api.objects[CONFIGURATION]["webhooks"]

    async def test_unsynced_watch_raises_an_error_but_admission_objects_are_still_written(
        self, world
    ):
        world.watches.unheard = "validatingadmissionpolicies are not synced yet."
        with pytest.raises(CannotDecideError, match="not synced"):
            await world.maintain("kiro", "another")
        assert ("PATCH", CONFIGURATION) in world.api.writes()

    async def test_undeletable_policy_of_another_release_does_not_block_the_reconcile(
        self, world, caplog
    ):
        owned = copy.deepcopy(world.api.objects[f"{POLICIES}/countersign-guards"]["metadata"])
        await world.send_watch_event(
            "MODIFIED",
            f"{POLICIES}/countersign-later",
            {"metadata": {**owned, "name": "countersign-later"}, "spec": {}},
        )
        world.api.failing["DELETE", f"{POLICIES}/countersign-later"] = ApiError(
            403, "cannot delete"
        )
        for _ in range(2):
            assert await world.maintain() == ()
        assert caplog.text.count("countersign-later is obsolete") == 1
