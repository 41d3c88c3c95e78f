"""While the webhook is down, the API server denies the agents' deletions that would get a copy, and
the parts of their Helm uninstallations.
"""

from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest

from countersign.api.helm import build_release_annotations
from countersign.api.history import READY_PATH
from countersign.api.names import GROUP, OUTAGE_HINT_PATH
from countersign.api.types import Mode, Selector
from countersign.features.undo.history.outage_webhooks import build_outage_webhooks
from countersign.policies.objects import build_client_config
from countersign.policies.shards import split_identities_into_cel_shards
from tests.policies._cluster import ALICE, DEFAULT, IDENTITIES, KIRO, SITE
from tests.support.admission import SimulatedRequest, list_called_webhooks
from tests.support.objects import build_environment, build_namespace, build_snapshot

DELETION = SimulatedRequest(KIRO, "DELETE", "configmaps", old={"metadata": {}}, namespace="shop")
CONTROLLED = {"metadata": {"ownerReferences": [{"controller": True}]}}
OWNER = {"apiVersion": "v1", "kind": "ConfigMap", "name": "none", "uid": "none"}
OWNED = {"metadata": {"ownerReferences": [OWNER]}}
OF_RELEASE = {"metadata": {"name": "web", "annotations": build_release_annotations("shop/shop")}}
AUDIT = replace(DEFAULT, mode=Mode.AUDIT)
GOLD = build_environment("gold", selector=Selector({"tier": "gold"}))


def build_entries(*environments, site=SITE, denies_all_writes=False, has_history=True):
    shop = replace(build_namespace("shop"), labels={"tier": "gold"})
    snapshot = build_snapshot(*environments, shop, build_namespace("other"))
    shards = split_identities_into_cel_shards(IDENTITIES).shards
    groups = ["apps", "networking.k8s.io", "storage.k8s.io", GROUP]
    return build_outage_webhooks(
        site, shards, groups, snapshot, denies_all_writes=denies_all_writes, has_history=has_history
    )


def is_denied(entries, **changes):
    configuration = SimpleNamespace(body={"webhooks": entries})
    called = list_called_webhooks(configuration, replace(DELETION, **changes))
    assert called in ([], ["outage-0"], ["releases-0"]), "no write waits twice"
    return bool(called)


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, True),
        ({"namespace": "created-during-the-outage"}, True),
        ({"namespace": "kube-system"}, False),
        ({"resource": "pods"}, True),
        ({"old": CONTROLLED}, True),
        ({"resource": "storageclasses", "group": "storage.k8s.io", "namespace": ""}, True),
        ({"resource": "pods", "old": CONTROLLED}, False),
        ({"resource": "replicasets", "group": "apps", "old": CONTROLLED}, False),
        ({"old": {"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}}, False),
        ({"dry_run": True}, False),
        ({"operation": "UPDATE", "object": {"metadata": {}}}, False),
        ({"user": ALICE}, False),
        ({"user": "system:serviceaccount:ci:deployer"}, False),
    ],
    ids=str,
)
def test_only_agents_deletions_with_a_copy_are_denied(changes, expected):
    assert is_denied(build_entries(DEFAULT), **changes) is expected


@pytest.mark.parametrize(
    ("environments", "namespaces"),
    [
        ([AUDIT], []),
        ([replace(DEFAULT, keep_deleted=timedelta())], []),
        ([AUDIT, GOLD], ["shop"]),
        ([replace(DEFAULT, exclude=("shop", "other")), GOLD], ["shop"]),
    ],
)
def test_only_enforced_environments_that_keep_copies_count(environments, namespaces):
    entries = build_entries(*environments)
    assert [name for name in ("shop", "other") if is_denied(entries, namespace=name)] == namespaces


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, True),
        ({"resource": "networkpolicies", "group": "networking.k8s.io"}, True),
        ({"resource": "storageclasses", "group": "storage.k8s.io", "namespace": ""}, True),
        ({"old": {"metadata": {"ownerReferences": [OWNER | {"uid": "other"}]}}}, True),
        ({"old": OWNED}, False),
        ({"old": OWNED, "object": {"metadata": {}}}, False),
        ({"user": ALICE}, False),
        ({"dry_run": True}, False),
    ],
    ids=str,
)
def test_agents_update_that_adds_an_owner_is_denied_except_on_gardener(changes, expected):
    update = {"operation": "UPDATE", "object": OWNED} | changes
    assert is_denied(build_entries(DEFAULT), **update) is expected
    assert not is_denied(build_entries(DEFAULT, site=replace(SITE, may_hibernate=True)), **update)


def test_secrets_that_the_history_omits_are_left_to_their_agent_rule():
    entries = build_entries(DEFAULT, site=replace(SITE, history_omits_secrets=True))
    assert (is_denied(entries), is_denied(entries, resource="secrets")) == (True, False)


def test_failure_policy_fail_denies_agents_writes_also_in_audit_mode():
    entries = build_entries(AUDIT, denies_all_writes=True)
    assert all(is_denied(entries, operation=each) for each in ("CREATE", "UPDATE", "DELETE"))
    assert not is_denied(entries, user=ALICE)
    assert not is_denied(entries, group=GROUP, resource="approvals"), "revocations pass"


@pytest.mark.parametrize("denies_all_writes", [False, True])
def test_entry_has_no_secret_path_and_leaves_our_namespace_out(denies_all_writes):
    entries = build_entries(DEFAULT, denies_all_writes=denies_all_writes)
    for entry in entries:
        assert entry["failurePolicy"] == "Fail"
        assert entry["clientConfig"] == build_client_config(SITE, READY_PATH + OUTAGE_HINT_PATH)
    # DigitalOcean's upgrade check rejects a webhook that fails closed in its own namespace too.
    assert not is_denied(entries, namespace=SITE.namespace, old=OF_RELEASE)


def build_hook(events):
    return {"metadata": {"name": "drop", "annotations": {"helm.sh/hook": events}}}


def build_record_update(old, new, name="sh.helm.release.v1.shop.v1"):
    old, new = ({"metadata": {"name": name, "labels": {"status": each}}} for each in (old, new))
    return {"operation": "UPDATE", "resource": "secrets", "old": old, "object": new}


JOB = {"operation": "CREATE", "group": "apps", "resource": "daemonsets", "old": None}
SECRET = {"operation": "CREATE", "resource": "secrets", "old": None}
CLUSTER_SCOPED = {"resource": "storageclasses", "group": "storage.k8s.io", "namespace": ""}


@pytest.mark.parametrize("has_history", [True, False])
@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"old": OF_RELEASE}, True),
        ({"old": OF_RELEASE, "resource": "secrets"}, True),
        ({"old": OF_RELEASE, "namespace": "kube-system"}, True),
        ({"old": OF_RELEASE} | CLUSTER_SCOPED, True),
        ({"old": build_hook("pre-install,pre-delete"), "resource": "secrets"}, True),
        (JOB | {"object": build_hook("pre-upgrade, Pre-Delete")}, True),
        (build_record_update("deployed", "uninstalling"), True),
        ({"old": OF_RELEASE, "user": ALICE}, False),
        ({"old": OF_RELEASE, "dry_run": True}, False),
        ({"operation": "UPDATE", "old": OF_RELEASE, "object": OF_RELEASE}, False),
        (JOB | {"object": OF_RELEASE}, False),
        (JOB | {"object": build_hook("pre-upgrade")}, False),
        (SECRET | {"object": build_hook("pre-delete,post-delete")}, True),
        (SECRET | {"object": build_hook("pre-install,pre-delete")}, False),
        (JOB | {"object": build_hook("pre-delete"), "namespace": "kube-system"}, False),
        (build_record_update("uninstalling", "uninstalled"), False),
        (build_record_update("deployed", "uninstalling", name="other"), False),
    ],
    ids=str,
)
def test_parts_of_an_uninstallation_are_denied_unless_in_audit_mode(changes, expected, has_history):
    options = {"has_history": has_history, "site": replace(SITE, history_omits_secrets=True)}
    assert is_denied(build_entries(DEFAULT, **options), **changes) is expected
    assert not is_denied(build_entries(AUDIT, **options), **changes)

    options["site"] = replace(options["site"], may_hibernate=True)
    is_deletion = "operation" not in changes
    assert is_denied(build_entries(DEFAULT, **options), **changes) is (expected and is_deletion)


def test_without_the_history_only_releases_of_enforced_namespaces_wait():
    entries = build_entries(AUDIT, GOLD, has_history=False, denies_all_writes=True)
    assert not is_denied(entries)
    assert is_denied(entries, old=OF_RELEASE, namespace="other")
    audited = {"metadata": {"annotations": build_release_annotations("other/shop")}}
    assert not is_denied(entries, old=audited, namespace="other")
