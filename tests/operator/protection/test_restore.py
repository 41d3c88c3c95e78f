"""Guards that somebody changes are put back, and told of."""

import asyncio
import copy

import pytest

from countersign.kube.api import ApiError
from countersign.kube.errors import UnableError
from countersign.operator.protection.apply import form
from tests.operator.protection._protected import (
    CONFIGURATION,
    POLICIES,
    Cluster,
    defaulted,
    emptied,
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


class TestPuttingBack:
    @pytest.mark.parametrize("path", [CONFIGURATION, f"{POLICIES}/countersign-guards"])
    @pytest.mark.parametrize("how", TAMPERING)
    async def test_whatever_was_changed(self, world, path, how):
        before = copy.deepcopy(form(world.api.objects[path]))
        world.tamper(path, TAMPERING[how])
        assert form(world.api.objects[path]) != before
        await world.event(path)
        assert form(world.api.objects[path]) == before
        assert world.told == [(path.rpartition("/")[2], "changed")]
        assert len(world.api.writes()) == 1

    async def test_once(self, world):
        world.tamper(CONFIGURATION, emptied)
        for _ in range(3):
            await world.event(CONFIGURATION)
        assert len(world.told) == 1

    async def test_what_was_deleted(self, world):
        whole = copy.deepcopy(form(world.api.objects.pop(CONFIGURATION)))
        await world.event(CONFIGURATION, "DELETED")
        assert form(world.api.objects[CONFIGURATION]) == whole
        assert world.told == [("countersign", "deleted")]

    async def test_what_was_changed_and_then_deleted(self, world):
        tampered = copy.deepcopy(world.api.objects.pop(CONFIGURATION))
        tampered["webhooks"] = []
        tampered["metadata"]["resourceVersion"] = "99999"
        await world.hear("MODIFIED", CONFIGURATION, tampered)
        assert world.api.objects[CONFIGURATION]["webhooks"]

    async def test_a_status_and_the_servers_own_fields_are_no_change(self, world):
        world.api.objects[CONFIGURATION] |= {"status": {"observedGeneration": 1}}
        world.api.objects[CONFIGURATION]["metadata"] |= {"generation": 7, "managedFields": [{}]}
        await world.event(CONFIGURATION)
        assert world.api.calls == []

    async def test_a_default_of_the_future_is_no_change(self, world):
        path = f"{POLICIES}/countersign-guards"
        assert world.api.objects[path]["spec"]["aFieldOfTheFuture"] == "Default"
        await world.event(path)
        assert world.api.calls == []

    async def test_others_objects_are_nobodys_business(self, world):
        await world.hear("DELETED", CONFIGURATION, {"metadata": {"name": "another"}})
        await world.hear(
            "MODIFIED", CONFIGURATION, {"metadata": {"name": "countersign-x"}, "webhooks": []}
        )
        assert world.api.calls == []

    async def test_an_event_that_is_older_than_our_own_write(self, world):
        old = copy.deepcopy(world.api.objects[CONFIGURATION])
        await world.maintain(bundle=b"ANOTHER")
        await world.hear("MODIFIED", CONFIGURATION, old)
        assert "QU5PVEhFUg==" in str(world.api.objects[CONFIGURATION])

    async def test_an_event_of_what_was_put_back_long_ago_is_no_second_attack(self, world):
        world.tamper(CONFIGURATION, emptied)
        attacked = copy.deepcopy(world.api.objects[CONFIGURATION])
        await world.event(CONFIGURATION)
        world.api.calls.clear()
        await world.hear("MODIFIED", CONFIGURATION, attacked)
        assert world.api.calls == []
        assert world.told == [("countersign", "changed")]

    async def test_one_that_could_not_be_put_back_is_written_by_the_next_round_at_once(self, world):
        world.api.failing["PATCH", CONFIGURATION] = ApiError(500, "no")
        world.tamper(CONFIGURATION, emptied)
        await world.event(CONFIGURATION)
        assert world.woken == 1
        world.api.failing.clear()
        await world.maintain()
        assert world.api.objects[CONFIGURATION]["webhooks"]

    async def test_told_is_what_differs_and_who_wrote_it(self, world):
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
        await world.event(CONFIGURATION)
        (repair,) = world.repairs
        first = world.api.objects[CONFIGURATION]["webhooks"][0]["name"]
        assert repair.lines == (
            f'webhooks[{first}].failurePolicy: "Fail" -> "Ignore"',
            f"webhooks[{first}].timeoutSeconds: 10 -> 1",
        )
        assert repair.by == "kubectl-patch"

    async def test_what_was_done_while_nobody_kept_it_is_told_at_the_first_look(self, world):
        def weaken(tree):
            tree["webhooks"] = []
            tree["metadata"]["managedFields"] = [
                {"manager": "kubectl-patch", "time": "2026-11-22T12:00:01Z"}
            ]

        world.tamper(CONFIGURATION, weaken)
        world.compiled = world.new_compiled()
        await world.maintain()
        assert [(repair.name, repair.what, repair.by) for repair in world.repairs] == [
            ("countersign", "changed", "kubectl-patch")
        ]

    async def test_what_an_operator_before_this_one_wrote_is_no_tampering(self, world):
        """An upgrade finds guards that differ, too; but nobody else has written them."""
        world.tamper(CONFIGURATION, emptied)
        world.compiled = world.new_compiled()
        await world.maintain()
        assert world.repairs == []


def weakened(path, document):
    """Somebody's mutating policy stands before every write of the webhook configuration."""
    for hook in document.get("webhooks", []):
        hook["failurePolicy"] = "Ignore"
    defaulted(path, document)


class TestRewriting:
    async def test_our_own_write_that_comes_out_otherwise_is_an_error_and_tried_again(self):
        world = Cluster()
        world.api.policy = weakened
        with pytest.raises(
            ApiError,
            match=r'changes ValidatingWebhookConfiguration countersign\. Remove that.*"Fail" -> "Ignore"',
        ):
            await world.maintain()
        world.api.policy = defaulted
        await world.maintain()
        open_ones = [
            hook["name"]
            for hook in world.api.objects[CONFIGURATION]["webhooks"]
            if hook["failurePolicy"] != "Fail"
        ]
        assert open_ones == ["agents-scaling-system.kube-countersign.dev"]

    async def test_a_repair_that_comes_out_otherwise_is_told_all_the_same(self, world):
        world.api.policy = weakened
        world.tamper(CONFIGURATION, emptied)
        await world.event(CONFIGURATION)
        assert (world.told, world.woken) == ([("countersign", "changed")], 1)


class TestWatching:
    async def test_what_is_changed_before_our_write_is_answered_is_put_back(self, monkeypatch):
        world = Cluster()

        async def create(path, body, *, timeout=10):
            answer = await MemoryApi.create(world.api, path, body, timeout=timeout)
            if path == CONFIGURATION.rpartition("/")[0]:
                world.tamper(CONFIGURATION, emptied)
                world.watches.tell(
                    path, "MODIFIED", copy.deepcopy(world.api.objects[CONFIGURATION])
                )
            return answer

        monkeypatch.setattr(world.api, "create", create)
        await world.maintain()
        await asyncio.gather(*world.writer._tasks)
        assert world.api.objects[CONFIGURATION]["webhooks"]
        assert world.told == [("countersign", "changed")]

    async def test_what_our_own_write_overwrites_is_told_once(self, world, monkeypatch):
        """Somebody weakens a guard in the moment in which the operator brings it up to date."""
        found = []

        async def patch(path, body, **options):
            if path == CONFIGURATION and not found:
                world.tamper(path, emptied)
                found.append(copy.deepcopy(world.api.objects[path]))
            return await MemoryApi.patch(world.api, path, body, **options)

        monkeypatch.setattr(world.api, "patch", patch)
        await world.maintain(bundle=b"ANOTHER")
        assert world.told == []
        for _ in range(2):
            await world.hear("MODIFIED", CONFIGURATION, found[0])
        assert world.told == [("countersign", "changed")]
        assert world.api.objects[CONFIGURATION]["webhooks"]

    async def test_guards_that_nobody_watches_are_written_and_told(self, world):
        world.watches.unheard = "validatingadmissionpolicies are not synced yet."
        with pytest.raises(UnableError, match="not synced"):
            await world.maintain("kiro", "another")
        assert ("PATCH", CONFIGURATION) in world.api.writes()

    async def test_a_guard_of_another_release_that_may_not_be_deleted_keeps_nothing_back(
        self, world, caplog
    ):
        owned = copy.deepcopy(world.api.objects[f"{POLICIES}/countersign-guards"]["metadata"])
        await world.hear(
            "MODIFIED",
            f"{POLICIES}/countersign-later",
            {"metadata": {**owned, "name": "countersign-later"}, "spec": {}},
        )
        world.api.failing["DELETE", f"{POLICIES}/countersign-later"] = ApiError(
            403, "cannot delete"
        )
        for _ in range(2):
            assert await world.maintain() == ()
        assert caplog.text.count("countersign-later is a guard from another release") == 1
