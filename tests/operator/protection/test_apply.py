"""How the operator applies the admission policies and the webhook configuration, and stops
maintaining them when Countersign is uninstalled.
"""

import asyncio
import copy
import re
from datetime import timedelta

import pytest

from countersign.api.data_owners import ObservedOwners
from countersign.api.types import GroupResource, Meta, Profile, ProtectFrom, Reviewer
from countersign.kube.api import ApiError
from countersign.operator.protection.last_write import strip_server_managed_fields
from countersign.policies.self_protection.webhook_shape import MUTATED_CONFIGURATION_MESSAGE
from tests.operator.protection._protected import (
    API,
    CONFIGURATION,
    POLICIES,
    ProtectedCluster,
    add_unknown_default,
    remove_all_webhooks,
)
from tests.support.objects import build_environment
from tests.support.operator import ROLE
from tests.support.policy_denials import build_policy_denial


class TestApplyingAdmissionObjects:
    async def test_policies_that_protect_countersign_itself_are_written_after_the_other_policies(
        self,
    ):
        world = ProtectedCluster()
        assert await world.maintain() == ()
        posted = [path for verb, path in world.api.calls if verb == "POST"]
        assert list(world.get_admission_objects())[-3:-1] == [
            f"{POLICIES}/countersign-guards",
            f"{POLICIES}/countersign-guards-2",
        ]
        assert posted[-1].endswith("/validatingwebhookconfigurations")
        owners = {
            owner["uid"]
            for tree in world.get_admission_objects().values()
            for owner in tree["metadata"].get("ownerReferences", [])
        }
        assert owners == {"role"}

    async def test_second_reconcile_of_admission_objects_writes_nothing(self, world):
        await world.maintain()
        assert world.api.writes() == []

    async def test_only_changed_admission_objects_are_written(self, world):
        await world.maintain(bundle=b"ANOTHER")
        written = [
            ("PATCH", f"{POLICIES}/countersign-guards"),
            ("PATCH", f"{POLICIES}/countersign-guards-2"),
            ("PATCH", CONFIGURATION),
        ]
        assert world.api.writes() == written, (
            "the guards of the guards first: they demand it to the letter"
        )

    async def test_new_reviewer_is_compiled_into_the_admission_policies(self, world):
        await world.maintain()
        assert f"{POLICIES}/countersign-agent-tokens" not in world.get_admission_objects()
        world.reviewers.append(Reviewer(Meta("bob"), ("bob@example.com",)))
        await world.maintain()
        assert "bob@example.com" in str(
            world.get_admission_objects()[f"{POLICIES}/countersign-agent-tokens"]
        )

    async def test_objects_found_to_own_pvcs_are_added_to_the_webhook_configuration(self, world):
        world.observed = ObservedOwners(
            objects=frozenset({(GroupResource("", "configmaps"), "the-owner")})
        )
        await world.maintain()
        assert world.api.writes()[-1] == ("PATCH", CONFIGURATION)
        assert "the-owner" in str(
            world.get_admission_objects()[CONFIGURATION]["webhooks"][0]["matchConditions"]
        )

    async def test_changes_made_while_the_operator_was_down_are_reverted_after_a_restart(
        self, world
    ):
        whole = world.get_admission_objects()
        world.tamper(CONFIGURATION, remove_all_webhooks)
        world.compiled = world.build_compiler()
        await world.maintain()
        assert {
            path: strip_server_managed_fields(tree)
            for path, tree in world.get_admission_objects().items()
        } == {path: strip_server_managed_fields(tree) for path, tree in whole.items()}

    async def test_obsolete_admission_objects_are_deleted_only_if_they_are_ours(self, world):
        mine = world.api.objects[f"{POLICIES}/countersign-label"]
        stranger = {
            **copy.deepcopy(mine),
            "metadata": {**mine["metadata"], "name": "countersign-x", "ownerReferences": []},
        }
        world.api.objects[f"{POLICIES}/countersign-x"] = stranger
        await world.send_initial_list()
        await world.compiled.apply_admission_objects([], [build_environment()], [], b"PEM")
        left = {path.rpartition("/")[2] for path in world.get_admission_objects()}
        for_everybody = (
            "agents-inside",
            "guards",
            "guards-2",
            "kept",
            "label",
            "label",
            "leaving",
            "records",
            "volume-hold",
        )
        assert left == {
            "countersign",
            *(f"countersign-{name}" for name in for_everybody),
            "countersign-x",
        }

    async def test_allowed_namespace_owners_are_limited_to_kinds_that_the_api_server_serves(
        self, world
    ):
        """Only served versions are allowed, because an owner of an unknown kind counts as deleted
        as soon as somebody defines that kind.
        """
        world.compiled = world.build_compiler(owners=("example.com/Team",))

        async def get_allowed_owners():
            await world.maintain()
            owners = next(
                each
                for each in world.get_admission_objects()[f"{POLICIES}/countersign-label"]["spec"][
                    "variables"
                ]
                if each["name"] == "owners"
            )
            return set(re.findall(r'"([^"]*/[^"]*/[^"]*)"', owners["expression"]))

        assert await get_allowed_owners() == set()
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
        assert await get_allowed_owners() == {
            "capsule.clastix.io/v1beta2/Tenant",
            "example.com/v1/Team",
            "kubeflow.org/v1/Profile",
        }
        world.api.failing["GET", "/apis/kubeflow.org/v1"] = ApiError(503, "down")
        assert await get_allowed_owners() == {
            "capsule.clastix.io/v1beta2/Tenant",
            "example.com/v1/Team",
        }, "an API server that is down keeps no guard back"

    async def test_requiring_approval_from_people_adds_webhook_entries_that_match_people(
        self, world
    ):
        await world.maintain(protect_from=ProtectFrom.PEOPLE)
        names = [entry["name"] for entry in world.api.objects[CONFIGURATION]["webhooks"]]
        assert "people.kube-countersign.dev" in names


def build_cluster_denying_webhook_writes(times):
    """Returns a cluster whose loaded policies deny the first `times` writes of the webhook
    configuration.
    """
    world, left = ProtectedCluster(pause=0.001), iter(range(times))

    def deny_webhook_write(path, document):
        if path == CONFIGURATION and next(left, None) is not None:
            raise ApiError(
                403,
                f"{build_policy_denial('countersign-guards')} {MUTATED_CONFIGURATION_MESSAGE}",
            )
        add_unknown_default(path, document)

    world.api.policy = deny_webhook_write
    return world


class TestWaitingForPoliciesToLoad:
    async def test_webhook_configuration_write_is_retried_until_our_policies_allow_it(self):
        world = build_cluster_denying_webhook_writes(49)
        await world.maintain()
        assert CONFIGURATION in world.api.objects
        assert world.reported == []

    async def test_persistently_denied_webhook_write_raises_an_error_with_the_likely_cause(self):
        world = build_cluster_denying_webhook_writes(50)
        with pytest.raises(
            ApiError, match="must remove the mutating policy or webhook that changes it"
        ):
            await world.maintain()
        assert f"{POLICIES}/countersign-records" in world.api.objects, "it keeps no other back"
        await world.maintain()
        assert CONFIGURATION in world.api.objects

    async def test_write_denied_for_another_reason_is_not_retried(self):
        world = ProtectedCluster(pause=60)
        world.api.failing["POST", POLICIES] = ApiError(403, "cannot create")
        with pytest.raises(ApiError, match="cannot create"):
            await world.maintain()


class TestFallbackPolicies:
    """An agent's own policy denies every write of the webhook configuration.

    Admission cannot stop the agent from creating that policy.
    """

    @staticmethod
    def deny_webhook_writes(world):
        def deny_webhook_write(path, document):
            if path == CONFIGURATION:
                raise ApiError(
                    403,
                    "ValidatingAdmissionPolicy 'silence' with binding 'silence' denied request: no",
                )
            add_unknown_default(path, document)

        world.api.policy = deny_webhook_write

    @staticmethod
    def list_fallback_policies(world):
        return {
            path.partition("stand-in-")[2]
            for path in world.get_admission_objects()
            if path.startswith(f"{POLICIES}/countersign-stand-in-")
        }

    @pytest.mark.parametrize("harm", ["deleted", "changed"])
    async def test_fallback_policies_deny_what_the_missing_webhook_would_have_checked(
        self, world, harm
    ):
        self.deny_webhook_writes(world)
        if harm == "deleted":
            del world.api.objects[CONFIGURATION]
        else:
            world.tamper(CONFIGURATION, remove_all_webhooks)
        await world.send_current_state(
            CONFIGURATION, "DELETED" if harm == "deleted" else "MODIFIED"
        )
        assert world.woken
        with pytest.raises(ApiError, match="'silence'"):
            await world.maintain()
        assert self.list_fallback_policies(world) == {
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
        bound = world.get_admission_objects()[
            f"{POLICIES}/countersign-stand-in-own".replace("policies/", "policybindings/")
        ]["spec"]
        assert bound == {
            "policyName": "countersign-stand-in-own",
            "validationActions": ["Deny"],
            "aFieldOfTheFuture": "Default",
        }

        world.api.policy = add_unknown_default
        await world.maintain()
        assert self.list_fallback_policies(world) == set()
        assert world.api.objects[CONFIGURATION]["webhooks"]

    async def test_no_fallback_policy_is_created_while_the_webhook_configuration_is_complete(
        self, world
    ):
        self.deny_webhook_writes(world)
        world.writer.stop_restoring()
        world.api.objects[CONFIGURATION]["metadata"].pop("labels")
        with pytest.raises(ApiError, match="'silence'"):
            await world.maintain()
        assert self.list_fallback_policies(world) == set()


async def test_new_agent_is_added_to_the_webhook_configuration_first(world):
    await world.maintain("kiro", "new")
    assert world.api.writes()[0] == ("PATCH", CONFIGURATION)
    assert not [path for _, path in world.api.writes() if "countersign-guards" in path]


async def test_operator_waits_for_new_policies_to_load_only_before_deleting_an_admission_object(
    world, monkeypatch
):
    slept = []

    async def sleep(seconds):
        slept.append(seconds)

    world.writer._pause = 1.0
    monkeypatch.setattr(asyncio, "sleep", sleep)
    await world.maintain("kiro", "new")
    assert (slept, world.writer.get_seconds_until_policies_loaded()) == ([], 12)
    await world.writer.apply_admission_objects(
        [each.guard for each in world.writer._last_writes.values()][1:]
    )
    assert slept == [12]


@pytest.mark.parametrize("path", [API, "/api/v1/namespaces/kube-system"])
async def test_what_hardly_changes_is_read_once_a_minute(world, path):
    world.api.calls.clear()
    for _ in range(6):
        world.clock.forward(timedelta(seconds=20))
        await world.maintain()
    assert world.api.calls.count(("GET", path)) == 2


class TestUninstalling:
    async def test_admission_object_is_not_recreated_once_its_owner_role_is_gone(self, world):
        del world.api.objects[ROLE]
        del world.api.objects[CONFIGURATION]
        await world.send_current_state(CONFIGURATION, "DELETED")
        assert CONFIGURATION not in world.api.objects
        assert await world.maintain() == ()
        assert CONFIGURATION not in world.api.objects
        assert world.reported == []

    async def test_admission_object_is_not_recreated_while_its_owner_role_is_terminating(
        self, world
    ):
        world.api.objects[ROLE]["metadata"]["deletionTimestamp"] = "2026-11-22T12:00:00Z"
        del world.api.objects[CONFIGURATION]
        await world.send_current_state(CONFIGURATION, "DELETED")
        assert CONFIGURATION not in world.api.objects

    async def test_owner_references_are_updated_when_the_cluster_role_is_recreated(self, world):
        world.api.objects[ROLE]["metadata"]["uid"] = "role-2"
        await world.maintain()
        owners = {
            owner["uid"]
            for tree in world.get_admission_objects().values()
            for owner in tree["metadata"].get("ownerReferences", [])
        }
        assert owners == {"role-2"}

    async def test_former_leader_does_not_restore_admission_objects(self, world):
        world.writer.stop_restoring()
        world.tamper(CONFIGURATION, remove_all_webhooks)
        await world.send_current_state(CONFIGURATION)
        assert world.api.calls == []


class TestProfiles:
    @staticmethod
    def list_hardened_policies(world):
        return [path for path in world.get_admission_objects() if "/countersign-hardened-" in path]

    async def test_hardened_policies_are_created_and_deleted_with_the_profile(self, world):
        assert self.list_hardened_policies(world) == []
        world.compiled = world.build_compiler(Profile.HARDENED)
        await world.maintain()
        assert self.list_hardened_policies(world)
        world.compiled = world.build_compiler()
        await world.send_initial_list()
        await world.maintain()
        assert self.list_hardened_policies(world) == []

    async def test_age_cutoff_for_agent_created_objects_is_rewritten_in_the_policy_every_15_minutes(
        self, world
    ):
        world.compiled = world.build_compiler(Profile.HARDENED)
        await world.maintain(own_work=timedelta(hours=1))
        for minutes, expected in (
            (14, []),
            (1, [("PATCH", f"{POLICIES}/countersign-hardened-emptying")]),
        ):
            world.api.calls.clear()
            world.clock.forward(timedelta(minutes=minutes))
            await world.maintain(own_work=timedelta(hours=1))
            assert world.api.writes() == expected
