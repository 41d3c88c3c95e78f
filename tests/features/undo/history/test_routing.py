"""/history counts on a deciding call only if the API server certainly sends the write there."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

import pytest

from countersign.api.types import (
    Cluster,
    GroupResource,
    Meta,
    Mode,
    Namespace,
    Profile,
    Protect,
    ProtectFrom,
    Selector,
)
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.routing import is_sent_to_rules, is_sent_to_validate
from countersign.features.undo.history.webhook_configuration import (
    ApprovedDeletionTargets,
    build_agent_webhooks,
    build_history_webhooks,
    build_relabel_webhooks,
)
from countersign.policies.agent_label import list_kinds_that_get_agent_label
from countersign.policies.shards import split_identities_into_cel_shards
from tests.agent_rules._escalating import PRIVILEGED
from tests.features.undo.history._recorded import STORE, build_write
from tests.policies._hardened import DEFAULT, IDENTITIES, SITE, build_request
from tests.support.admission import list_called_rule_webhooks, list_called_webhooks
from tests.support.agent_rules import compile_admission_objects
from tests.support.objects import KIRO, build_user_info

OWNER = {"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "1"}
UNLABELLED = [
    GroupResource("", "secrets"),
    GroupResource("", "configmaps"),
    GroupResource("", "serviceaccounts"),
    GroupResource("networking.k8s.io", "networkpolicies"),
    GroupResource("example.com", "things"),
]


def build(spec=None, status=None, **metadata):
    labels = {"kube-countersign.dev/agent": "kiro"}
    metadata = {"name": "x", "uid": "u", "labels": labels, **metadata}
    return {"metadata": metadata, "spec": spec or {}, "status": status or {}}


BALANCER = {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}
WRITES = [
    ("DELETE", build(), None),
    ("UPDATE", build(), build({"paused": True})),
    ("UPDATE", build(), build(ownerReferences=[OWNER])),
    ("CREATE", None, build(ownerReferences=[OWNER])),
    ("UPDATE", build(finalizers=["orphan"]), build()),
    ("UPDATE", build({"replicas": 2}), build({"replicas": 0})),
    ("UPDATE", build({"replicas": 0}), build({"replicas": 0, "paused": True})),
    ("UPDATE", build({"type": "LoadBalancer"}, BALANCER), build({"type": "ClusterIP"})),
    ("UPDATE", build({"type": "LoadBalancer"}), build({"type": "ClusterIP"})),
]


def is_also_decided(write, snapshot):
    return is_sent_to_rules(write, snapshot) or is_sent_to_validate(
        write, snapshot, Profile.STANDARD
    )


def build_snapshot(environment, *, in_force=True):
    return Snapshot(
        Cluster("test", "uid"),
        identities={each.meta.name: replace(each, in_force=in_force) for each in IDENTITIES},
        environments={environment.meta.name: replace(environment, in_force=True)},
        namespaces={"shop": Namespace(Meta("shop"), {}, {}, "")},
    )


@pytest.mark.parametrize(
    "environment",
    [
        DEFAULT,
        replace(DEFAULT, protect=Protect.DATA, resources=(UNLABELLED[0],)),
        replace(DEFAULT, mode=Mode.AUDIT),
    ],
    ids=["default", "data and Secrets", "audit"],
)
def test_every_write_that_is_left_reaches_a_deciding_entry(environment):
    compiled = compile_admission_objects(SITE, IDENTITIES, (environment,), privileged=PRIVILEGED)
    snapshot = build_snapshot(environment)
    left = 0
    for kind in {*list_kinds_that_get_agent_label(SITE, [environment]), *UNLABELLED}:
        for operation, old, new in WRITES:
            write = build_write(kind, operation, old, new)
            if not is_also_decided(write, snapshot):
                continue
            left += 1
            sent = build_request(operation, kind.resource, new, old, group=kind.group, place="shop")
            called = list_called_webhooks(compiled[-1], sent)
            assert called or list_called_rule_webhooks(compiled, sent), (kind, operation, new)
    assert (left > 100) == (environment.mode is Mode.ENFORCE)


def test_nothing_is_left_for_an_agent_that_is_not_in_force_yet():
    snapshot = build_snapshot(DEFAULT, in_force=False)
    deployments = GroupResource("apps", "deployments")
    writes = [build_write(deployments, *each) for each in WRITES]
    assert not any(is_also_decided(each, snapshot) for each in writes)


def test_deletion_is_recorded_until_the_operator_has_applied_a_newly_protected_kind(harness):
    listed = [{"group": "", "resource": "secrets"}]
    harness.story.update_spec("protectedenvironments", "default", resources=listed)
    harness.create("key", "secrets", data={"a": "1"})
    harness.delete("key", "secrets", stored=False)
    harness.report_in_force()
    harness.delete("key", "secrets", stored=False)
    assert len(harness.world.list_objects("configmaps", namespace=STORE)) == 1


def test_deletion_in_a_namespace_that_the_cache_lacks_is_not_left():
    environment = replace(DEFAULT, selector=Selector({"team": "shop"}))
    deletion = build_write(GroupResource("apps", "deployments"), *WRITES[0])
    shop = Namespace(Meta("shop"), {"team": "shop"}, {}, "")
    snapshot = replace(build_snapshot(environment), namespaces={"shop": shop})
    assert is_sent_to_validate(deletion, snapshot, Profile.STANDARD)
    assert not is_sent_to_validate(deletion, replace(snapshot, namespaces={}), Profile.STANDARD)


@pytest.mark.parametrize("operation", ["CREATE", "UPDATE", "DELETE"])
@pytest.mark.parametrize(
    "kind",
    [*UNLABELLED, GroupResource("", "services"), GroupResource("apps", "deployments")],
    ids=str,
)
def test_agents_write_reaches_one_entry_of_the_history(kind, operation):
    shards = split_identities_into_cel_shards(IDENTITIES).shards
    entries = build_agent_webhooks(SITE, shards, ["apps", "networking.k8s.io", "example.com"], "/")
    configuration = SimpleNamespace(body={"webhooks": entries})
    old = None if operation == "CREATE" else build()
    new = None if operation == "DELETE" else build({"paused": True})
    sent = build_request(operation, kind.resource, new, old, group=kind.group)
    assert len(list_called_webhooks(configuration, sent)) == 1
    assert list_called_webhooks(configuration, replace(sent, user="alice@example.com")) == []


def test_agents_change_outwaits_a_stall_that_is_too_short_for_a_gap():
    shards = split_identities_into_cel_shards(IDENTITIES).shards
    arguments = (SITE, [*shards, *shards], ["apps"], ApprovedDeletionTargets())
    entries = build_history_webhooks(*arguments, path="/", protects_from_people=True)
    entries += build_agent_webhooks(*arguments[:3], "/")
    timeouts = {entry["name"].partition(".")[0]: entry["timeoutSeconds"] for entry in entries}
    for name in ("agents", "writes"):
        assert timeouts[f"{name}-0"] == timeouts[f"{name}-1"] == 10
    assert timeouts["people"] == 2


def test_no_entry_shows_the_secret_path_in_an_error():
    shards = split_identities_into_cel_shards(IDENTITIES).shards
    approved = ApprovedDeletionTargets(frozenset({"shop"}), frozenset({"u"}), frozenset({"shop"}))
    arguments = (SITE, shards, ["apps", "kube-countersign.dev"], approved)
    entries = build_history_webhooks(
        *arguments, path="/history/secret", protects_from_people=True, fail_open_deletions=approved
    )
    entries += build_agent_webhooks(*arguments[:3], "/history/secret")
    by_name = {entry.pop("name").partition(".")[0]: entry for entry in entries}
    for name, entry in by_name.items():
        has_secret = "/history/secret" in str(entry["clientConfig"])
        assert has_secret == (entry["failurePolicy"] == "Ignore"), name
    for name in ("namespaces", "dependents"):
        waiting = by_name[name]
        assert waiting["failurePolicy"] == "Fail"
        copying = by_name[f"{name}-copy"]
        assert (
            copying | {"failurePolicy": "Fail", "clientConfig": waiting["clientConfig"]} == waiting
        )


@pytest.mark.parametrize(
    ("username", "protect_from", "entries"),
    [(KIRO, "Agents", 1), ("alice@example.com", "Agents", 0), ("alice@example.com", "People", 1)],
)
def test_deciding_call_records_the_requesters_whom_the_history_covers(
    harness, username, protect_from, entries
):
    harness.story.update_spec("protectedenvironments", "default", protectFrom=protect_from)
    harness.create("web", "deployments")
    old = harness.world.get("deployments", "web", namespace="payments")
    write = build_write(GroupResource("apps", "deployments"), "DELETE", old, None)
    write = replace(write, namespace="payments", name="web", user=build_user_info(username))
    allow = AdmissionAnswer(allowed=True, reason=Reason.NOT_HELD)
    assert asyncio.run(harness.recorder.record_decided_write(write, allow)).allowed
    assert len(harness.changes()) == entries


@pytest.mark.parametrize(
    ("protect_from", "recorded"),
    [
        (ProtectFrom.AGENTS, []),
        (ProtectFrom.PEOPLE, ["alice@example.com"]),
        (ProtectFrom.EVERYONE, ["alice@example.com", "system:serviceaccount:ci:deployer"]),
    ],
)
def test_update_that_needs_approval_to_unprotect_a_namespace_reaches_the_history(
    protect_from, recorded
):
    gold = replace(DEFAULT, protect_from=protect_from, selector=Selector({"tier": "gold"}))
    shards = split_identities_into_cel_shards(IDENTITIES).shards
    entries = build_relabel_webhooks(SITE, shards, [gold], "/")
    configuration = SimpleNamespace(body={"webhooks": entries})

    def list_recorded_users(labels):
        old = build(labels={"tier": "gold"})
        sent = build_request("UPDATE", "namespaces", build(labels=labels), old, place="")
        users = ["alice@example.com", "system:serviceaccount:ci:deployer", KIRO]
        return [
            user for user in users if list_called_webhooks(configuration, replace(sent, user=user))
        ]

    assert list_recorded_users({}) == recorded
    assert list_recorded_users({"tier": "gold", "team": "shop"}) == []
