"""What the operator does when a write of an admission object fails: it tells a busy API server from
an attack.
"""

import copy
from contextlib import suppress
from datetime import timedelta

import pytest

from countersign.api.types import ProtectFrom
from countersign.kube.api import ApiError
from countersign.policies.objects import AdmissionObject
from countersign.policies.self_protection.webhook_shape import (
    build_same_webhook_structure_cel,
)
from tests.operator.protection._protected import (
    API,
    CONFIGURATION,
    POLICIES,
    ProtectedCluster,
    add_unknown_default,
    remove_all_webhooks,
)
from tests.support.policy_denials import build_policy_denial

OWN_DENIAL = build_policy_denial("countersign-guards")
TIMEOUT = ApiError(0, "no answer")
LABEL_POLICY = f"{API}/mutatingadmissionpolicies/countersign-label"
LABEL_WEBHOOK = f"{API}/mutatingwebhookconfigurations/countersign-label"


def fail_writes(world, path, error=TIMEOUT):
    def fail(written, document):
        if written == path:
            raise error
        add_unknown_default(written, document)

    world.api.policy = fail


def lose_answers(world, path):
    """Each write of `path` is stored, and then times out."""
    patch = world.api.patch

    async def store_and_time_out(written, *body, **options):
        answer = await patch(written, *body, **options)
        if written == path:
            raise TIMEOUT
        return answer

    world.api.patch = store_and_time_out
    return lambda: setattr(world.api, "patch", patch)


async def falls_back(world, *agents, **options):
    """Runs a pass that registers a new agent, and must fail."""
    with pytest.raises(ApiError):
        await world.maintain(*agents or ("kiro", "new"), **options)
    return any("stand-in" in path for path in world.get_admission_objects())


@pytest.mark.parametrize("status", [0, 408, 429, 500, 503, 504])
async def test_transient_errors_are_retried_for_a_minute_before_the_fallback(world, status):
    fail_writes(world, CONFIGURATION, ApiError(status, "busy"))
    assert not await falls_back(world)
    world.clock.forward(timedelta(seconds=59))
    assert not await falls_back(world)
    world.clock.forward(timedelta(seconds=1))
    assert await falls_back(world)


async def test_successful_write_starts_the_minute_anew(world):
    fail_writes(world, CONFIGURATION)
    assert not await falls_back(world)
    world.api.policy = add_unknown_default
    await world.maintain("kiro", "new")
    world.clock.forward(timedelta(hours=1))
    fail_writes(world, CONFIGURATION)
    assert not await falls_back(world, "kiro", "new", "newer")


async def test_refused_write_falls_back_at_once_and_a_timeout_does_not_end_that(world):
    fail_writes(world, CONFIGURATION, ApiError(403, "denied"))
    assert await falls_back(world)
    fail_writes(world, CONFIGURATION)
    assert await falls_back(world)


def narrow_selector(tree):
    tree["webhooks"][0]["objectSelector"] = {"matchLabels": {"never": "set"}}


@pytest.mark.parametrize("harm", [None, remove_all_webhooks, narrow_selector])
@pytest.mark.parametrize("is_readable", [True, False])
async def test_missing_or_tampered_configuration_falls_back_at_once(world, harm, is_readable):
    fail_writes(world, CONFIGURATION)
    if not is_readable:
        world.api.failing["GET", CONFIGURATION] = TIMEOUT
    if harm:
        world.tamper(CONFIGURATION, harm)
    else:
        del world.api.objects[CONFIGURATION]
    await world.send_current_state(CONFIGURATION, "MODIFIED" if harm else "DELETED")
    assert await falls_back(world, "kiro")


async def test_tampering_ends_the_retries(world):
    fail_writes(world, CONFIGURATION)
    assert not await falls_back(world)
    world.tamper(CONFIGURATION, narrow_selector)
    await world.send_current_state(CONFIGURATION)
    assert world.woken
    assert await falls_back(world)


async def test_failed_read_of_an_untouched_configuration_does_not_fall_back(world):
    await world.send_initial_list()
    world.api.failing["GET", CONFIGURATION] = TIMEOUT
    assert not await falls_back(world)


@pytest.mark.parametrize(("manager", "expected"), [("countersign-operator", False), ("x", True)])
async def test_new_process_trusts_only_what_an_operator_wrote(world, manager, expected):
    fields = [{"manager": manager}]
    world.tamper(CONFIGURATION, lambda tree: tree["metadata"].update(managedFields=fields))
    world.compiled = world.build_compiler()
    fail_writes(world, CONFIGURATION)
    assert await falls_back(world) is expected


@pytest.mark.parametrize("policy", ["countersign-guards", "countersign-guards-2"])
async def test_own_policy_gets_a_minute_to_accept_a_new_structure_only(world, policy):
    fail_writes(world, CONFIGURATION, build_policy_denial(policy))
    assert not await falls_back(world, "kiro", protect_from=ProtectFrom.PEOPLE)
    assert await falls_back(world)


@pytest.mark.parametrize(
    "error",
    [
        build_policy_denial("countersign-guards-3"),
        ApiError(403, f"{build_policy_denial('other')} {OWN_DENIAL}"),
        ApiError(403, f'admission webhook "other" denied the request: {OWN_DENIAL}'),
    ],
    ids=["similar name", "quoted by a policy", "quoted by a webhook"],
)
async def test_denial_that_only_resembles_our_own_gets_no_minute(world, error):
    fail_writes(world, CONFIGURATION, error)
    assert await falls_back(world, "kiro", protect_from=ProtectFrom.PEOPLE)


def deny_structures_that_the_policy_lacks(world):
    """Acts as our stored policy does. Returns a list that gets an item for each denial."""
    denials = []

    def check_structure(path, document):
        if path == CONFIGURATION:
            validations = world.api.objects[f"{POLICIES}/countersign-guards"]["spec"]["validations"]
            [structure] = build_same_webhook_structure_cel(AdmissionObject(document))
            if not any(structure in validation["expression"] for validation in validations):
                denials.append(path)
                raise OWN_DENIAL
        add_unknown_default(path, document)

    world.api.policy = check_structure
    return denials


@pytest.mark.parametrize("change", [{"protect_from": ProtectFrom.PEOPLE}, {"bundle": b"ANOTHER"}])
@pytest.mark.parametrize("mutating", [True, False])
async def test_fallback_ends_without_delay_after_a_new_structure_was_reverted(change, mutating):
    """The policies then expect a structure that was never stored, and deny the stored one."""
    world = ProtectedCluster(mutating=mutating)
    await world.maintain()
    fail_writes(world, CONFIGURATION, ApiError(403, "denied"))
    assert await falls_back(world, "kiro", **change)
    denials = deny_structures_that_the_policy_lacks(world)
    await world.maintain("kiro", "new")
    assert 1 <= len(denials) <= 2
    assert "stand-in" not in str(list(world.get_admission_objects()))


async def test_retries_of_the_configuration_do_not_delay_a_new_agents_policies(world):
    fail_writes(world, CONFIGURATION, OWN_DENIAL)
    assert await falls_back(world)
    written = [path for _, path in world.api.writes()]
    before_policy = written[: written.index(f"{POLICIES}/countersign-agents")]
    assert before_policy.count(CONFIGURATION) <= 2


async def test_obsolete_policies_stay_while_the_configuration_is_retried(world):
    obsolete = f"{POLICIES}/countersign-agents-data"
    tree = copy.deepcopy(world.api.objects[f"{POLICIES}/countersign-label"])
    tree["metadata"]["name"] = "countersign-agents-data"
    world.api.world.put(obsolete, tree)
    await world.send_initial_list()
    fail_writes(world, CONFIGURATION)
    assert not await falls_back(world)
    assert obsolete in world.api.objects
    world.api.policy = add_unknown_default
    await world.maintain("kiro", "new")
    assert obsolete not in world.api.objects


@pytest.mark.parametrize("path", [CONFIGURATION, f"{POLICIES}/countersign-agents"])
async def test_stored_write_without_an_answer_is_neither_reverted_nor_reported(world, path):
    lose_answers(world, path)
    assert not await falls_back(world)
    await world.send_current_state(path)
    assert "agents:new" in str(world.api.objects[path])
    assert world.reported == []


async def test_write_that_is_stored_after_a_newer_one_is_corrected_but_not_reported(world):
    heal = lose_answers(world, CONFIGURATION)
    await falls_back(world)
    late = copy.deepcopy(world.api.objects[CONFIGURATION])
    heal()
    await world.maintain("kiro", "new", "newer")
    world.api.world.put(CONFIGURATION, late)
    await world.send_current_state(CONFIGURATION)
    assert "agents:newer" in str(world.api.objects[CONFIGURATION])
    assert world.reported == []
    world.tamper(CONFIGURATION, narrow_selector)
    await world.send_current_state(CONFIGURATION)
    assert world.reported == [("countersign", "changed")]


async def test_tampering_is_reported_even_if_the_first_repair_times_out(world):
    def tamper(tree):
        narrow_selector(tree)
        tree["metadata"]["managedFields"] = [{"manager": "kubectl"}]

    world.tamper(CONFIGURATION, tamper)
    fail_writes(world, CONFIGURATION)
    await world.send_current_state(CONFIGURATION)
    world.api.policy = add_unknown_default
    await world.maintain()
    assert world.reported == [("countersign", "changed")]


async def test_label_policy_is_kept_for_a_minute_of_transient_errors(world):
    fail_writes(world, LABEL_POLICY)
    await world.send_initial_list()
    with suppress(ApiError):
        await world.maintain("kiro", "new")
    assert LABEL_POLICY in world.api.objects
    assert LABEL_WEBHOOK not in world.api.objects
    world.clock.forward(timedelta(seconds=60))
    await world.maintain("kiro", "new")
    assert LABEL_WEBHOOK in world.api.objects


async def test_rejected_labelling_webhook_does_not_fail_the_pass():
    world = ProtectedCluster(mutating=False)
    fail_writes(world, LABEL_WEBHOOK, ApiError(403, "no mutating webhooks"))
    await world.maintain()
    assert str(world.writer.labelling_error) == "no mutating webhooks"
    world.api.policy = add_unknown_default
    await world.maintain()
    assert world.writer.labelling_error is None
    assert LABEL_WEBHOOK in world.api.objects
