"""The guards in the cluster: put in force, and let go of when Countersign is uninstalled."""

import asyncio
import copy
import re
from datetime import timedelta

import pytest

from countersign.api.data_owners import Observed
from countersign.api.names import ANNOTATION_ANSWERS, DOOR
from countersign.api.types import GroupResource, Meta, Profile, ProtectFrom, Reviewer
from countersign.kube.api import ApiError
from countersign.operator.protection.apply import form
from countersign.policies.self_protection.webhook_shape import NOT_AS_WRITTEN
from tests.operator.protection._protected import (
    CONFIGURATION,
    POLICIES,
    Cluster,
    defaulted,
    emptied,
)
from tests.support.objects import environment
from tests.support.operator import ROLE


class TestPuttingInForce:
    async def test_the_frame_is_written_after_the_other_policies(self):
        world = Cluster()
        assert await world.maintain() == ()
        posted = [path for verb, path in world.api.calls if verb == "POST"]
        assert list(world.guards())[-3:-1] == [
            f"{POLICIES}/countersign-guards",
            f"{POLICIES}/countersign-guards-2",
        ]
        assert posted[-1].endswith("/validatingwebhookconfigurations")
        owners = {tree["metadata"]["ownerReferences"][0]["uid"] for tree in world.guards().values()}
        assert owners == {"role"}

    async def test_a_second_time_writes_nothing(self, world):
        await world.maintain()
        assert world.api.writes() == []

    async def test_only_what_is_new_is_written(self, world):
        await world.maintain(bundle=b"ANOTHER")
        written = [
            ("PATCH", f"{POLICIES}/countersign-guards"),
            ("PATCH", f"{POLICIES}/countersign-guards-2"),
            ("PATCH", CONFIGURATION),
        ]
        assert world.api.writes() == written, (
            "the guards of the guards first: they demand it to the letter"
        )

    async def test_a_new_reviewer_is_compiled(self, world):
        await world.maintain()
        assert f"{POLICIES}/countersign-agent-tokens" not in world.guards()
        world.reviewers.append(Reviewer(Meta("bob"), ("bob@example.com",)))
        await world.maintain()
        assert "bob@example.com" in str(world.guards()[f"{POLICIES}/countersign-agent-tokens"])

    async def test_what_was_seen_to_own_data_is_compiled(self, world):
        world.observed = Observed(
            objects=frozenset({(GroupResource("", "configmaps"), "the-owner")})
        )
        await world.maintain()
        assert world.api.writes()[-1] == ("PATCH", CONFIGURATION)
        assert "the-owner" in str(world.guards()[CONFIGURATION]["webhooks"][0]["matchConditions"])

    async def test_after_a_restart_what_was_changed_meanwhile_is_right_again(self, world):
        whole = world.guards()
        world.tamper(CONFIGURATION, emptied)
        world.compiled = world.new_compiled()
        await world.maintain()
        assert {path: form(tree) for path, tree in world.guards().items()} == {
            path: form(tree) for path, tree in whole.items()
        }

    async def test_guards_that_are_wanted_no_more_go_and_only_those_of_ours(self, world):
        mine = world.api.objects[f"{POLICIES}/countersign-label"]
        stranger = {
            **copy.deepcopy(mine),
            "metadata": {**mine["metadata"], "name": "countersign-x", "ownerReferences": []},
        }
        world.api.objects[f"{POLICIES}/countersign-x"] = stranger
        await world.hear_all()
        await world.compiled.maintain([], [environment()], [], b"PEM")
        left = {path.rpartition("/")[2] for path in world.guards()}
        for_everybody = (
            "guards",
            "guards-2",
            "kept",
            "label",
            "label-1",
            "label-2",
            "leaving",
            "records",
        )
        assert left == {
            "countersign",
            *(f"countersign-{name}" for name in for_everybody),
            "countersign-x",
        }

    async def test_what_may_own_namespaces_is_what_the_api_server_knows(self, world):
        """In the versions that it serves: an owner of an unknown kind counts as gone as soon as
        somebody defines the kind.
        """
        world.compiled = world.new_compiled(owners=("example.com/Team",))

        async def allowed():
            await world.maintain()
            owners = next(
                each
                for each in world.guards()[f"{POLICIES}/countersign-label"]["spec"]["variables"]
                if each["name"] == "owners"
            )
            return set(re.findall(r'"([^"]*/[^"]*/[^"]*)"', owners["expression"]))

        assert await allowed() == set()
        served = {
            "capsule.clastix.io/v1beta2": "Tenant",
            "example.com/v1": "Team",
            "example.com/v2": "Other",
            "kubeflow.org/v1": "Profile",
        }
        groups = {version.partition("/")[0] for version in served}
        versions = {
            group: [{"groupVersion": each} for each in served if each.startswith(group)]
            for group in groups
        }
        world.api.objects["/apis"]["groups"] = [
            {"name": group, "versions": versions[group]} for group in sorted(groups)
        ]
        for version, kind in served.items():
            world.api.world.put(
                f"/apis/{version}", {"resources": [{"name": f"{kind.lower()}s", "kind": kind}]}
            )
        assert await allowed() == {
            "capsule.clastix.io/v1beta2/Tenant",
            "example.com/v1/Team",
            "kubeflow.org/v1/Profile",
        }
        world.api.failing["GET", "/apis/kubeflow.org/v1"] = ApiError(503, "down")
        assert await allowed() == {"capsule.clastix.io/v1beta2/Tenant", "example.com/v1/Team"}, (
            "an API server that is down keeps no guard back"
        )

    async def test_protect_from_people_adds_entries(self, world):
        await world.maintain(protect_from=ProtectFrom.PEOPLE)
        names = [entry["name"] for entry in world.api.objects[CONFIGURATION]["webhooks"]]
        assert "people.kube-countersign.dev" in names


def refusing(times):
    """The guards in force let no webhook configuration through, so often."""
    world, left = Cluster(pause=0.001), iter(range(times))

    def policy(path, document):
        if path == CONFIGURATION and next(left, None) is not None:
            raise ApiError(
                403,
                f"ValidatingAdmissionPolicy 'countersign-guards' denied request: {NOT_AS_WRITTEN}",
            )
        defaulted(path, document)

    world.api.policy = policy
    return world


class TestUntilTheGuardsAreTakenUp:
    async def test_it_is_written_again_until_they_let_it_through(self):
        world = refusing(49)
        await world.maintain()
        assert CONFIGURATION in world.api.objects
        assert world.told == []

    async def test_that_they_do_not_is_an_error_which_says_why(self):
        world = refusing(50)
        with pytest.raises(
            ApiError, match="must remove the mutating policy or webhook that changes it"
        ):
            await world.maintain()
        assert f"{POLICIES}/countersign-records" in world.api.objects, "it keeps no other back"
        await world.maintain()
        assert CONFIGURATION in world.api.objects

    async def test_another_refusal_is_not_waited_for(self):
        world = Cluster(pause=60)
        world.api.failing["POST", POLICIES] = ApiError(403, "cannot create")
        with pytest.raises(ApiError, match="cannot create"):
            await world.maintain()


class TestWhileItsReturnIsRefused:
    """An agent's own policy refuses each write of the webhook configuration.

    Nobody can refuse a policy.
    """

    @staticmethod
    def refuse(world):
        def policy(path, document):
            if path == CONFIGURATION:
                raise ApiError(
                    403,
                    "ValidatingAdmissionPolicy 'silence' with binding 'silence' denied request: no",
                )
            defaulted(path, document)

        world.api.policy = policy

    @staticmethod
    def standing_in(world):
        return {
            path.partition("stand-in-")[2]
            for path in world.guards()
            if path.startswith(f"{POLICIES}/countersign-stand-in-")
        }

    @pytest.mark.parametrize("harm", ["deleted", "changed"])
    async def test_policies_refuse_what_the_webhook_would_be_asked_about(self, world, harm):
        self.refuse(world)
        if harm == "deleted":
            del world.api.objects[CONFIGURATION]
        else:
            world.tamper(CONFIGURATION, emptied)
        await world.event(CONFIGURATION, "DELETED" if harm == "deleted" else "MODIFIED")
        assert world.woken
        with pytest.raises(ApiError, match="'silence'"):
            await world.maintain()
        assert self.standing_in(world) == {
            "agents-0",
            "agents-claims",
            "agents-credentials",
            "agents-data",
            "agents-escalation",
            "agents-pods",
            "agents-scaling",
            "approvals",
            "own",
        }
        bound = world.guards()[
            f"{POLICIES}/countersign-stand-in-own".replace("policies/", "policybindings/")
        ]["spec"]
        assert bound == {
            "policyName": "countersign-stand-in-own",
            "validationActions": ["Deny"],
            "aFieldOfTheFuture": "Default",
        }

        world.api.policy = defaulted
        await world.maintain()
        assert self.standing_in(world) == set()
        assert world.api.objects[CONFIGURATION]["webhooks"]

    async def test_none_while_the_old_one_stands_and_lacks_nothing(self, world):
        self.refuse(world)
        world.writer.let_go()
        world.api.objects[CONFIGURATION]["metadata"].pop("labels")
        with pytest.raises(ApiError, match="'silence'"):
            await world.maintain()
        assert self.standing_in(world) == set()


async def test_the_webhook_is_asked_about_a_new_agent_before_anything_else(world):
    await world.maintain("kiro", "new")
    assert world.api.writes()[0] == ("PATCH", CONFIGURATION)
    assert not [path for _, path in world.api.writes() if "countersign-guards" in path]


async def test_only_the_removal_of_a_guard_waits_until_new_policies_are_loaded(world, monkeypatch):
    slept = []

    async def sleep(seconds):
        slept.append(seconds)

    world.writer._pause = 1.0
    monkeypatch.setattr(asyncio, "sleep", sleep)
    await world.maintain("kiro", "new")
    assert (slept, world.writer.loading()) == ([], 12)
    await world.writer.put_in_force([each.guard for each in world.writer._kept.values()][1:])
    assert slept == [12]


class TestOlderWebhooks:
    RULES = f"{POLICIES}/countersign-agents-escalation"

    @pytest.mark.parametrize(
        ("template", "pod", "phase", "waits"),
        [
            (DOOR, "", "Running", True),
            ("", DOOR, "Running", True),
            (DOOR, "", "Failed", False),
            (DOOR, DOOR, "Running", False),
        ],
        ids=["upgrade", "rollback", "evicted long ago", "done"],
    )
    async def test_policies_hold_the_rules_while_one_may_answer(
        self, world, template, pod, phase, waits
    ):
        template, pod = (
            {"metadata": {"annotations": {ANNOTATION_ANSWERS: each}}} for each in (template, pod)
        )
        world.api.world.put(
            "/apis/apps/v1/namespaces/countersign/deployments/countersign-webhook",
            {"spec": {"template": template}},
        )
        world.api.world.put(
            "/api/v1/namespaces/countersign/pods/webhook", {**pod, "status": {"phase": phase}}
        )
        await world.maintain()
        assert (self.RULES in world.guards()) is waits
        assert (f"{DOOR}/" in str(world.guards()[CONFIGURATION])) is not waits

    async def test_after_an_older_operator_the_policies_go_last(self, world):
        world.tamper(CONFIGURATION, lambda tree: tree.update(webhooks=tree["webhooks"][:1]))
        world.compiled = world.new_compiled()
        await world.maintain()
        written = [each for each in world.api.writes() if each[1] in (self.RULES, CONFIGURATION)]
        assert written[-2:] == [("PATCH", CONFIGURATION), ("DELETE", self.RULES)]


class TestUninstalling:
    async def test_without_its_owner_a_guard_is_not_made_again(self, world):
        del world.api.objects[ROLE]
        del world.api.objects[CONFIGURATION]
        await world.event(CONFIGURATION, "DELETED")
        assert CONFIGURATION not in world.api.objects
        assert await world.maintain() == ()
        assert CONFIGURATION not in world.api.objects
        assert world.told == []

    async def test_nor_while_its_owner_goes(self, world):
        world.api.objects[ROLE]["metadata"]["deletionTimestamp"] = "2026-11-22T12:00:00Z"
        del world.api.objects[CONFIGURATION]
        await world.event(CONFIGURATION, "DELETED")
        assert CONFIGURATION not in world.api.objects

    async def test_with_a_new_owner_all_follow_it(self, world):
        world.api.objects[ROLE]["metadata"]["uid"] = "role-2"
        await world.maintain()
        owners = {tree["metadata"]["ownerReferences"][0]["uid"] for tree in world.guards().values()}
        assert owners == {"role-2"}

    async def test_who_leads_no_more_puts_nothing_back(self, world):
        world.writer.let_go()
        world.tamper(CONFIGURATION, emptied)
        await world.event(CONFIGURATION)
        assert world.api.calls == []


class TestProfiles:
    @staticmethod
    def hardened(world):
        return [path for path in world.guards() if "/countersign-hardened-" in path]

    async def test_the_hardened_one_is_put_in_force_and_taken_away(self, world):
        assert self.hardened(world) == []
        world.compiled = world.new_compiled(Profile.HARDENED)
        await world.maintain()
        assert self.hardened(world)
        world.compiled = world.new_compiled()
        await world.hear_all()
        await world.maintain()
        assert self.hardened(world) == []

    async def test_the_bound_of_own_work_moves_each_quarter_of_an_hour(self, world):
        world.compiled = world.new_compiled(Profile.HARDENED)
        await world.maintain(own_work=timedelta(hours=1))
        for minutes, expected in (
            (14, []),
            (1, [("PATCH", f"{POLICIES}/countersign-hardened-emptying")]),
        ):
            world.api.calls.clear()
            world.clock.forward(timedelta(minutes=minutes))
            await world.maintain(own_work=timedelta(hours=1))
            assert world.api.writes() == expected
