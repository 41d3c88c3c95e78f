"""An agent destroys nothing of other people's without a copy."""

import asyncio
import base64
import os

import pytest

from countersign.api.history import INSIDE_POLICY, METADATA_DROPPED
from countersign.features.undo.history import copy_rule
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation
from countersign.features.undo.history.eviction import HistoryLimits
from countersign.features.undo.history.shares import measure_shares
from countersign.kube.api import ApiError
from tests.features.undo.history._recorded import STORE, HistoryHarness, prune
from tests.features.undo.volumes._retaining import DAY
from tests.support.objects import KIRO, NOW
from tests.support.policy_denials import build_policy_denial
from tests.support.world import build_api_path

MIB = 2**20
OWNER = {"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "1"}
OTHER_AGENT = "system:serviceaccount:agents:claude"


def random_text(size):
    return base64.b64encode(os.urandom(size)).decode()


def get_denial(answer):
    assert not answer["allowed"]
    return answer["status"]["message"]


def set_metadata(harness, plural="configmaps", **metadata):
    old = harness.world.get(plural, "settings", namespace="payments")
    return harness.send_review(
        "UPDATE", plural, old, {**old, "metadata": old["metadata"] | metadata}
    )


def break_store(harness, plural="configmaps", error=None):
    call = ("POST", build_api_path(plural, namespace=STORE))
    harness.api.failing[call] = error or ApiError(403, "exceeded quota")


@pytest.mark.parametrize("plural", ["configmaps", "secrets"])
def test_deletion_and_overwrite_are_denied_if_the_copy_is_too_large(harness, plural):
    harness.create("store", plural, data={"big": random_text(1_045_000), "small": "1"})
    for answer in (harness.delete("store", plural), harness.change("store", plural, big="")):
        assert "too large" in get_denial(answer)
        assert "The person you work for can" in get_denial(answer)
    assert harness.changes() == []
    assert harness.change("store", plural, small="2")["allowed"]


def test_denial_is_logged_and_shown_by_a_dry_run(harness):
    harness.create(data={"big": random_text(1_045_000)})
    assert "too large" in get_denial(harness.delete(dryRun=True))
    harness.delete()
    assert '"reason":"NoCopy"' in harness.replica.log.lines[-1]


def test_padded_field_managers_do_not_make_the_copy_too_large(harness):
    harness.create(data={"a": "1"})
    padding = [{"manager": "x", "fieldsV1": {f"f:{random_text(1_100_000)}": {}}}]
    harness.world.update(
        "configmaps",
        "settings",
        lambda each: each["metadata"].update(managedFields=padding),
        namespace="payments",
    )
    assert harness.change(a="2")["allowed"]
    assert harness.delete()["allowed"]
    assert harness.step().wanted["data"] == {"a": "1"}


@pytest.mark.parametrize("plural", ["configmaps", "secrets"])
def test_unwritable_store_denies_a_deletion_but_only_warns_of_an_overwrite(harness, plural):
    harness.create("key", "secrets", data={"a": "1"})
    break_store(harness, plural)
    assert "cannot be written" in get_denial(harness.delete("key", "secrets"))
    assert "cannot be undone" in harness.change("key", "secrets", a="2")["warnings"][0]


@pytest.mark.parametrize("plural", ["configmaps", "secrets"])
def test_denial_and_warning_say_that_a_webhook_drops_the_entrys_labels(harness, plural):
    harness.create("key", "secrets", data={"a": "1"})
    break_store(harness, plural, build_policy_denial(INSIDE_POLICY))
    denial = get_denial(harness.delete("key", "secrets"))
    [warning] = harness.change("key", "secrets", a="2")["warnings"]
    for message in (denial, warning):
        assert METADATA_DROPPED in message
        assert "quotes" not in message


def test_overwrite_is_denied_if_the_api_server_finds_the_copy_too_large(harness):
    harness.create(data={"a": "1"})
    break_store(harness, error=ApiError(500, "etcdserver: request is too large"))
    assert "too large" in get_denial(harness.change(a="2"))


def test_deletion_is_denied_if_the_store_does_not_answer_in_time(harness, monkeypatch):
    monkeypatch.setattr(copy_rule, "_WAIT_FOR_DELETION", 0.01)
    harness.create(data={"a": "1"})
    create = harness.api.create
    answered = asyncio.Event()

    async def create_late(*arguments, **options):
        await answered.wait()
        return await create(*arguments, **options)

    async def release_and_drain(drain=harness.drain):
        answered.set()
        await drain()

    harness.api.create = create_late
    harness.drain = release_and_drain
    assert "not stored in time" in get_denial(harness.delete())


def test_write_is_denied_if_copying_it_raises(harness, monkeypatch):
    def fail(*_):
        raise RecursionError

    monkeypatch.setattr("countersign.features.undo.history.drafts.pack_body", fail)
    harness.create(data={"a": "1"})
    assert "failed to copy" in get_denial(harness.delete())
    assert "cannot be undone" in harness.delete(by="erin")["warnings"][0]
    assert [change.entry.lost for change in harness.changes()] == ["copying it failed"]


@pytest.mark.parametrize("plural", ["configmaps", "secrets", "serviceaccounts", "things"])
def test_new_owner_is_denied(harness, plural):
    harness.create("settings", plural)
    assert "ownerReferences" in get_denial(set_metadata(harness, plural, ownerReferences=[OWNER]))


def test_renaming_an_existing_owner_is_denied(harness):
    """The garbage collector finds no owner of that name, and deletes the object."""
    harness.create()
    harness.world.update(
        "configmaps",
        "settings",
        lambda each: each["metadata"].update(ownerReferences=[OWNER]),
        namespace="payments",
    )
    assert not set_metadata(harness, ownerReferences=[OWNER | {"name": "other"}])["allowed"]
    assert set_metadata(harness, ownerReferences=[])["allowed"]


def test_making_an_object_look_like_a_controllers_is_denied(harness):
    harness.create("settings", "endpoints")
    labels = {"endpoints.kubernetes.io/managed-by": "endpoint-controller"}
    assert "controller's" in get_denial(set_metadata(harness, "endpoints", labels=labels))


def exempt_own_object(harness):
    harness.world.delete("secrets", "key", namespace="payments")
    harness.create("key", "secrets", data={"a": random_text(1_045_000)}, by=KIRO)
    # Another replica answers, which knows of the creation only from the history.
    other = harness.story.add_replica(history=True)
    [extension] = [each for each in other.services.extensions if each.recorder]
    harness.endpoint = other.services.writes
    harness.drain = extension.finish


def exempt_helm_record(harness):
    harness.world.update(
        "secrets", "key", lambda each: each.update(type="helm.sh/release.v1"), namespace="payments"
    )


def exempt_by_audit_mode(harness):
    harness.story.update_spec("protectedenvironments", "default", mode="Audit")


def exempt_by_no_retention(harness):
    harness.story.update_spec("protectedenvironments", "default", keepDeleted="0s")


@pytest.mark.parametrize(
    "exempt", [exempt_own_object, exempt_helm_record, exempt_by_audit_mode, exempt_by_no_retention]
)
def test_exempt_deletion_is_allowed_without_a_copy(harness, exempt):
    harness.create("key", "secrets", data={"a": random_text(1_045_000)})
    exempt(harness)
    assert harness.delete("key", "secrets")["allowed"]


def test_shared_agents_object_is_not_exempt(harness):
    harness.create("key", "secrets", data={"a": random_text(1_045_000)}, by=KIRO)
    harness.story.update_spec("agentidentities", "kiro", shared=True)
    assert "too large" in get_denial(harness.delete("key", "secrets"))


def test_name_and_labels_of_a_helm_record_exempt_nothing(harness):
    name = "sh.helm.release.v1.shop.v1"
    harness.create(name, "secrets", data={"a": random_text(1_045_000)}, labels={"owner": "helm"})
    assert not harness.delete(name, "secrets")["allowed"]


def test_another_agents_object_is_not_exempt(harness):
    harness.create(data={"a": random_text(1_045_000)}, by=OTHER_AGENT)
    assert not harness.delete()["allowed"]


def test_secrets_are_exempt_if_their_contents_are_not_recorded():
    harness = HistoryHarness(history_secrets=False)
    harness.create("key", "secrets", data={"a": "1"})
    assert harness.change("key", "secrets", a="2")["allowed"]


def flood(harness):
    for number in range(30):
        harness.create(f"junk-{number}", data={"a": random_text(30_000)}, by=KIRO)
        assert harness.change(f"junk-{number}", a=random_text(30_000))["allowed"]
        assert harness.delete(f"junk-{number}")["allowed"]
    prune(harness)


def get_wanted(harness, name):
    [step] = [each for each in harness.steps() if each.place.name == name]
    return step.wanted.get("data")


def test_large_first_copy_survives_a_flood(harness):
    data = {"a": random_text(20_000)}
    harness.create("key", "secrets", data=data)
    harness.delete("key", "secrets")
    flood(harness)
    assert get_wanted(harness, "key") == data


@pytest.mark.parametrize("is_deleted", [False, True])
def test_values_return_although_later_overwrites_were_evicted(harness, is_deleted):
    data = {"a": random_text(17_000), "b": "only copy"}
    harness.create("key", "secrets", data=data)
    for _ in range(3):
        harness.change("key", "secrets", a=random_text(17_000))
    harness.change("key", "secrets", b="")
    if is_deleted:
        harness.delete("key", "secrets")
    flood(harness)
    left = [each.entry for each in harness.changes() if each.entry.place.name == "key"]
    assert [each.has_gap for each in left if each.operation == "UPDATE"] == [True, False]
    assert get_wanted(harness, "key") == data


def test_overwriting_the_same_value_again_and_again_does_not_fill_the_share(harness):
    harness.create(data={"a": "first"})
    for _ in range(3):
        for _ in range(10):
            assert harness.change(a=random_text(30_000))["allowed"]
        prune(harness)
    assert get_wanted(harness, "settings") == {"a": "first"}


def test_full_share_denies_only_this_agent_until_a_copy_is_discarded(harness):
    for name in "abcd":
        harness.create(name, data={"a": random_text(40_000)})
    harness.create("own", data={"a": "1"}, by=KIRO)
    harness.delete("a")
    assert 0.5 < get_share_metric(prune(harness)) < 1
    harness.delete("b")
    assert get_share_metric(prune(harness)) > 1
    assert "kubectl countersign discard" in get_denial(harness.delete("c"))
    assert not harness.change("c", a="")["allowed"]
    assert harness.change("c", added="1")["allowed"]
    assert harness.delete("own")["allowed"]
    assert harness.delete("d", by=OTHER_AGENT)["allowed"]

    [entry] = [each.entry for each in harness.changes() if each.entry.place.name == "a"]
    harness.world.delete("configmaps", entry.name, namespace=STORE)
    prune(harness)
    assert harness.delete("c")["allowed"]


def get_share_metric(operator):
    text = operator.metrics.render_metrics()[0].decode()
    return float(text.partition('countersign_history_share_used{agent="kiro"} ')[2].split()[0])


def test_first_copies_expire(harness):
    harness.create(data={"a": random_text(70_000)})
    harness.create("next")
    harness.delete()
    prune(harness)
    assert not harness.delete("next")["allowed"]
    prune(harness, 8 * DAY)
    assert harness.changes() == []
    assert harness.delete("next")["allowed"]


def test_agents_that_together_need_too_much_leave_a_modest_one_its_part():
    place = ObjectLocation("", "v1", "configmaps", "shop", "a")

    def copy(agent, size):
        return HistoryEntry(agent, NOW, NOW, "DELETE", place, agents=(agent,), size=size)

    limits = HistoryLimits(128 * MIB, 20_000)
    heavy = [copy(f"heavy-{number}", 6 * MIB) for number in range(6)]
    shares = measure_shares([*heavy, copy("modest", 3 * MIB)], limits)
    assert [agent for agent, used in shares.items() if used < 1] == ["modest"]
    assert max(measure_shares(heavy[:5], limits).values()) < 1


def set_spec(harness, plural, **spec):
    old = harness.world.get(plural, "web", namespace="payments")
    new = {**old, "spec": old["spec"] | spec}
    answer = harness.send_review("UPDATE", plural, old, new)
    if answer["allowed"]:
        harness.world.put(build_api_path(plural, "web", namespace="payments"), new)
    return answer


def build_template(restarted="1", **container):
    return {
        "metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": restarted}},
        "spec": {"containers": [{"name": "main", "image": "web:1", **container}]},
    }


@pytest.mark.parametrize("plural", ["deployments", "jobs", "things"])
def test_padded_container_cannot_be_replaced(harness, plural):
    harness.create("web", plural, spec={"template": build_template()})
    padded = build_template(args=[random_text(1_100_000)])
    assert set_spec(harness, plural, template=padded)["allowed"]
    assert "too large" in get_denial(
        set_spec(harness, plural, template=build_template(name="other"))
    )


def test_first_copy_of_a_workload_survives_a_flood(harness):
    template = build_template(args=[random_text(20_000)])
    harness.create("web", "deployments", spec={"template": template})
    set_spec(harness, "deployments", template=build_template())
    flood(harness)
    [step] = [each for each in harness.steps() if each.place.name == "web"]
    assert step.wanted["spec"] == {"template": template}


def test_agent_with_a_full_share_can_still_scale_restart_and_pause(harness):
    spec = {"template": build_template(), "replicas": 1, "paused": False}
    harness.create("web", "deployments", spec=spec)
    harness.create(data={"a": random_text(70_000)})
    harness.delete()
    prune(harness)
    for change in ({"replicas": 3}, {"paused": True}, {"template": build_template("2")}):
        assert set_spec(harness, "deployments", **change)["allowed"]
    new_image = build_template("2", image="web:2")
    assert "share" in get_denial(set_spec(harness, "deployments", template=new_image))
