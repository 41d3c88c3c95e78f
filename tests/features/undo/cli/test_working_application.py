"""After `undo` the application works, or `undo` says what is missing and what is left to do."""

import json
import re
from copy import deepcopy
from datetime import timedelta

import pytest

from countersign.api.names import OWN_WORK_PREFIX, RELEASED_PREFIX
from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.cli.read.claims import get_volume_name
from countersign.features.undo.history.entry import CONNECT, CONTROLLERS, UNDO_FIELD_MANAGER
from countersign.features.undo.history.kinds import CLAIMS
from countersign.kube.document import get_uid
from countersign.kube.errors import CountersignError
from countersign.kube.times import render_time
from tests.features.undo.cli._databases import build_claim, owned_by, retain
from tests.features.undo.cli._history import CONFLICT, FORBIDDEN, IMMUTABLE, STORE, build, refer_to
from tests.support.objects import HOUR, NOW

DATABASE = build("Ledger", "db", spec={"instances": 1})
SETTINGS = build("ConfigMap", "settings", data={"a": "1"})
TERMINATING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}


def build_workload(name="web", kind="Deployment", **pod):
    return build(kind, name, spec={"template": {"spec": {"containers": [], **pod}}})


def mount(claim):
    return [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]


def read_owners(shop, document):
    return shop.read(document)["metadata"].get("ownerReferences", [])


# --- a tool that deletes what was just restored ---


@pytest.fixture(params=["gone", "terminating"])
def pruned(request, shop, monkeypatch):
    """The kinds that a tool deletes as soon as `undo` has created them."""
    kinds = set()
    send = shop.send_raw_request

    def send_and_prune(verb, path, document=None):
        is_pruned = verb != "get" and (document or {}).get("kind") in kinds and STORE not in path
        if is_pruned and verb == "replace":
            send("get", path.partition("?")[0])  # The fake would answer 409 instead of 404.
        answer = deepcopy(send(verb, path, document))
        if is_pruned and verb == "create":
            if request.param == "gone":
                shop.delete(answer, by="")
            else:
                shop.update(answer, by="", metadata=TERMINATING)
        return answer

    monkeypatch.setattr(shop, "send_raw_request", send_and_prune)
    return kinds


def test_pvc_that_is_deleted_again_is_named_and_returns_once_the_tool_has_stopped(shop, pruned):
    retain(shop)
    pruned.add("PersistentVolumeClaim")
    assert shop.undo("shop") == 1
    assert "shop/db-1, because something deleted it again" in shop.shown
    pruned.clear()
    shop.objects.pop((CLAIMS, "shop", "db-1"), None)
    assert (shop.undo("shop"), shop.get_bound_pvcs()) == (0, {"db-1": "old-db-1"})


def test_namespace_that_is_deleted_again_is_named(shop, pruned):
    retain(shop)
    del shop.objects["namespaces", "", "shop"]
    pruned.add("Namespace")
    with pytest.raises(CountersignError, match="Fix the error above"):
        shop.undo("shop/db-1")
    assert "Namespace shop, because something deleted it again" in shop.shown


def test_object_that_is_deleted_again_is_not_called_restored(shop, pruned):
    shop.add_deleted_configmap()
    pruned.add("ConfigMap")
    assert shop.undo() == 1
    assert "shop/settings, because something deleted it again" in shop.shown
    assert "Restored " not in shop.shown


def test_object_that_cannot_get_its_owner_back_fails_even_if_the_answer_is_404(shop):
    owner = shop.create(DATABASE)
    shop.delete(shop.create(build("ConfigMap", "owned", metadata=owned_by(owner))))
    shop.delete(owner)
    shop.errors["replace", "/configmaps/owned"] = "Error from server (NotFound): no such owner"
    assert shop.undo(privileged=True) == 1
    assert "its controller will not manage it yet" in shop.shown


# --- PVCs and their owners ---


@pytest.mark.parametrize("prefix", [RELEASED_PREFIX, OWN_WORK_PREFIX])
def test_pvc_and_its_namespace_return_with_their_annotations(shop, prefix):
    annotations = {"openshift.io/sa.scc.uid-range": "1000/10"}
    retain(
        shop,
        prefix=prefix,
        stored={"namespace": {"annotations": annotations}},
        annotations={"serial": "1"},
    )
    del shop.objects["namespaces", "", "shop"]
    assert shop.undo("shop/db-1") == 0
    assert shop.read(build_claim())["metadata"]["annotations"] == {"serial": "1"}
    assert shop.objects["namespaces", "", "shop"]["metadata"]["annotations"] == annotations


@pytest.mark.parametrize(("value", "stays"), [("1h", False), ("forever", True)])
def test_namespace_returns_without_its_time_to_live(shop, value, stays):
    namespace = build("Namespace", "preview", "", metadata={"annotations": {"janitor/ttl": value}})
    shop.delete(shop.create(namespace))
    assert shop.undo(privileged=True) == 0
    assert ("janitor/ttl" in shop.read(namespace)["metadata"]["annotations"]) is stays
    assert ("without janitor/ttl" in shop.shown) is not stays


@pytest.mark.parametrize(
    ("omitted", "status", "said"),
    [(None, 0, "An older version"), (["annotation big"], 1, "annotation big")],
)
def test_what_was_not_saved_of_a_pvc_is_named_before_the_advice_to_apply(
    shop, omitted, status, said
):
    retain(shop, stored={"omitted": omitted})
    assert shop.undo("shop") == status
    assert shop.shown.index(said) < shop.shown.index("from your own manifests. A database")


@pytest.mark.parametrize(
    ("old", "new", "inherits"),
    [
        (DATABASE, DATABASE, True),
        (DATABASE, build("Ledger", "other"), False),
        (DATABASE, build("ConfigMap", "db"), False),
        (DATABASE, build("Ledger", "db", metadata=TERMINATING), False),
        (build("Job", "db"), build("Job", "db"), False),
        (build("Pod", "db"), build("Pod", "db"), False),
    ],
)
def test_replacing_pvc_takes_only_a_living_owner_of_its_old_owners_kind_and_name(
    shop, old, new, inherits
):
    retain(shop, **owned_by(shop.create(old)))
    shop.create(old)
    owner = shop.create(new)
    shop.create(build_claim(**owned_by(owner)))
    assert shop.undo("shop") == 1
    assert (shop.undo("shop", replace=True), shop.get_bound_pvcs()) == (0, {"db-1": "old-db-1"})
    assert read_owners(shop, build_claim()) == ([refer_to(owner)] if inherits else [])


def test_replacement_names_the_blocking_pod_and_keeps_the_owner_after_an_interruption(shop):
    retain(shop, **owned_by(shop.create(DATABASE)))
    owner = shop.create(DATABASE)
    newer = shop.create(build_claim(**owned_by(owner), **TERMINATING))
    shop.create(build("Pod", "primary", spec={"nodeName": "a", "volumes": mount("db-1")}))
    shop.create(build("Pod", "unscheduled", spec={"volumes": mount("db-1")}))
    run_controllers = shop.run_controllers

    def follow_advice():
        if "kubectl -n shop delete pod primary" in shop.shown and shop.read(newer) == newer:
            shop.delete(newer, by="")
        run_controllers()

    shop.run_controllers = follow_advice
    assert (shop.undo("shop", replace=True), read_owners(shop, newer)) == (0, [refer_to(owner)])
    assert "unscheduled" not in shop.shown


def test_pvc_whose_pod_is_stopping_does_not_point_at_its_finalizer(shop):
    retain(shop)
    shop.create(build_claim(**{**TERMINATING, "finalizers": ["kubernetes.io/pvc-protection"]}))
    with pytest.raises(CountersignError):
        shop.undo("shop", replace=True)
    assert "PVC db-1 is waiting for the pods" in shop.shown
    assert "pvc-protection" not in shop.shown


def test_pvc_that_a_backup_tool_has_recreated_gets_its_volume(shop):
    retain(shop)
    shop.create(build_claim(volume="old-db-1"))
    assert (shop.undo("shop"), shop.get_bound_pvcs()) == (0, {"db-1": "old-db-1"})


@pytest.mark.parametrize("prefix", [RELEASED_PREFIX, OWN_WORK_PREFIX])
@pytest.mark.parametrize("is_recreated", [False, True])
def test_only_the_pvcs_that_existed_at_the_deletion_return(shop, prefix, is_recreated):
    shop.delete(shop.create(DATABASE))
    retain(shop, "db-1", prefix)
    retain(shop, "db-2", prefix, ago=timedelta(seconds=5))
    if is_recreated:
        shop.create(DATABASE)
    assert (shop.undo("shop/db"), list(shop.get_bound_pvcs())) == (0, ["db-1"])


@pytest.mark.parametrize("has_newer_pvc", [False, True])
def test_pvc_that_was_deleted_before_its_workload_returns_unless_another_took_over(
    shop, has_newer_pvc
):
    retain(shop, ago=HOUR)
    if has_newer_pvc:
        shop.create(build_claim(volume="new"))
    shop.delete(shop.create(build_workload(volumes=mount("db-1"))))
    assert shop.undo(into_existing=True) == 0
    assert get_volume_name(shop.read(build_claim())) == ("new" if has_newer_pvc else "old-db-1")


def test_disks_of_a_namespace_leave_out_what_a_database_dropped_long_before(shop):
    owner = owned_by(shop.create(DATABASE))
    retain(shop, "db-1", **owner)
    retain(shop, "db-2", ago=HOUR / 20, **owner)
    retain(shop, "db-3", ago=HOUR, **owner)
    retain(shop, "uploads", ago=HOUR)
    for _ in range(2):
        assert shop.undo("shop", into_existing=True) == 0
        assert sorted(shop.get_bound_pvcs()) == ["db-1", "db-2", "uploads"]
        assert "undo old-db-3" in shop.shown


# --- second attempts ---


@pytest.mark.parametrize("names", [(), ("shop/db",)])
@pytest.mark.parametrize("failing", ["shop/ledgers", "shop/secrets"])
def test_second_attempt_connects_owner_and_dependent_whichever_failed(shop, names, failing):
    owner = shop.create(DATABASE)
    secret = shop.create(build("Secret", "password", metadata=owned_by(owner), data={"a": "1"}))
    shop.approve_deletion(owner)
    shop.delete(owner)
    shop.record("DELETE", secret, {}, by=CONTROLLERS[0], owners=(get_uid(owner),))
    shop.delete(secret, by="")
    shop.errors["create", failing] = FORBIDDEN
    assert shop.undo(*names) == 1
    shop.errors.clear()
    assert (shop.undo(*names), read_owners(shop, secret)) == (0, [refer_to(shop.read(owner))])


def test_creation_that_was_stored_although_it_failed_is_finished(shop):
    lost = shop.add_deleted_configmap()
    managers = {"managedFields": [{"manager": UNDO_FIELD_MANAGER}]}
    shop.meanwhile = lambda: shop.create(
        build("ConfigMap", "settings", metadata=managers, data=lost["data"])
    )
    assert (shop.undo(), shop.read(lost)["metadata"]["managedFields"]) == (0, [])


# --- the exit status ---


def test_lost_data_is_named_by_every_run(shop):
    shop.delete(shop.create(build("KafkaTopic", "orders", spec={})))
    for _ in range(2):
        assert (shop.undo(), "does not restore the data of" in shop.shown) == (1, True)


def test_deleted_token_stays_lost_although_its_secret_returns(shop):
    account = {"annotations": {"kubernetes.io/service-account.uid": "1"}}
    token = build("Secret", "ci", metadata=account, type="kubernetes.io/service-account-token")
    shop.delete(shop.create(token))
    assert (shop.undo(privileged=True), bool(shop.read(token))) == (1, True)


@pytest.mark.parametrize(("hours", "since", "status"), [(2, None, 1), (2, NOW, 0), (200, None, 0)])
def test_changes_that_were_evicted_in_the_selected_period_are_missing(shop, hours, since, status):
    lost = shop.add_deleted_configmap()
    reach = json.dumps({"updates": {"kiro": render_time(NOW - hours * HOUR)}})
    shop.create(build("ConfigMap", "reach", STORE, data={"reach": reach}))
    assert (shop.undo(since=since), bool(shop.read(lost))) == (status, True)


def test_secret_without_a_copy_stays_lost_although_a_newer_one_has_its_name(shop):
    name = shop.delete(shop.create(build("Secret", "db")))
    del shop.objects["secrets", STORE, name]
    shop.create(build("Secret", "db"))
    assert shop.undo() == 1


@pytest.mark.parametrize(("manager", "status"), [("kube-controller-manager", 0), ("kubectl", 1)])
def test_field_that_kubernetes_has_set_since_is_no_conflict(shop, manager, status):
    web = shop.create(build("Ledger", "web", spec={"replicas": 1}))
    shop.update(web, spec={"replicas": 2})
    managers = [{"manager": manager, "fieldsV1": {"f:spec": {"f:replicas": {}}}}]
    shop.update(web, by="", spec={"replicas": 5}, metadata={"managedFields": managers})
    assert (shop.undo(), shop.calls) == (status, [])


def test_daemon_set_that_was_rolled_back_needs_no_undo(shop):
    logs = shop.create(build_workload("logs", "DaemonSet"))
    shop.update(logs, metadata={"annotations": {"deprecated.daemonset.template.generation": "3"}})
    assert (shop.undo(), shop.calls) == (0, [])


def test_status_that_a_controller_keeps_writing_is_no_failure(shop):
    shop.delete(shop.create(DATABASE | {"status": {"primary": "db-1"}}))
    shop.errors["replace", "/status"] = CONFLICT
    assert shop.undo() == 0


def test_label_named_storage_is_reverted_on_a_pvc(shop):
    claim = shop.create(build_claim(labels={"storage": "fast"}))
    shop.update(claim, metadata={"labels": {"storage": "slow"}})
    assert (shop.undo(), shop.read(claim)["metadata"]["labels"]) == (0, {"storage": "fast"})


# --- what restricts pods ---


def test_workload_waits_until_its_quota_is_in_force(shop):
    quota = shop.create(build("ResourceQuota", "quota", spec={"hard": {"pods": "1"}}))
    shop.delete(quota)
    shop.delete(shop.create(build_workload()))

    def count_usage():
        shop.calls.append(("count", "quota"))
        shop.update(quota, by="", status=quota["spec"])

    shop.run_controllers = count_usage
    assert shop.undo(privileged=True) == 0
    assert shop.calls == [("create", "quota"), ("count", "quota"), ("create", "web")]


def test_workload_does_not_start_without_what_restricts_it(shop):
    shop.delete(shop.create(build("LimitRange", "limits")))
    shop.delete(shop.create(build_workload()))
    shop.errors["create", "limitranges"] = FORBIDDEN
    assert (shop.undo(), shop.calls) == (1, [])
    assert (shop.undo(without=["limitrange/limits"]), shop.calls) == (0, [("create", "web")])


# --- what is left to do ---


@pytest.mark.parametrize(
    ("kind", "pod"),
    [
        ("ConfigMap", {"containers": [{"envFrom": [{"configMapRef": {"name": "a"}}]}]}),
        ("ConfigMap", {"volumes": [{"projected": {"sources": [{"configMap": {"name": "a"}}]}}]}),
        ("Secret", {"initContainers": [{"env": [{"valueFrom": {"secretKeyRef": {"name": "a"}}}]}]}),
        ("Secret", {"volumes": [{"secret": {"secretName": "a"}}]}),
    ],
)
def test_workloads_that_need_a_restart_are_named(shop, kind, pod):
    shop.update(shop.create(build(kind, "a", data={"a": "1"})), data={"a": "2"})
    shop.create(build_workload("db", "StatefulSet", **pod))
    shop.create(build_workload("unrelated"))
    shop.delete(shop.create(build_workload("restored", **pod)))
    assert shop.undo(privileged=True) == 0
    commands = [each.strip() for each in shop.shown.splitlines() if "rollout" in each]
    assert commands == ["kubectl -n shop rollout restart statefulset/db"]


def test_stuck_namespace_is_explained_once(shop):
    namespace = shop.objects["namespaces", "", "shop"]
    shop.approve_deletion(namespace)
    conditions = [
        {"status": "True", "message": "example.com/hold in 1 resource instances"},
        {"status": "False", "message": "All resources successfully discovered"},
    ]
    shop.update(namespace, by="", metadata=TERMINATING, status={"conditions": conditions})
    with pytest.raises(CountersignError, match="Timed out"):
        shop.undo("shop")
    assert (shop.shown.count("example.com/hold"), "discovered" in shop.shown) == (1, False)


@pytest.mark.parametrize("subresource", ["exec", ""])
def test_exec_is_shown_without_its_arguments_and_is_not_undone(shop, capsys, subresource):
    pod = shop.create(build("Pod", "db"))
    stored_by_older_version = {"fields": [{"path": ["command"], "new": "hunter2", "became": "1"}]}
    name = shop.record(CONNECT, pod, {}, body=stored_by_older_version, subresource=subresource)
    assert f"{'ran exec in' if subresource else 'connected to'} Pod shop/db" in shop.changes(name)
    assert "hunter2" not in shop.shown
    assert "Warning" not in shop.changes()
    shop.changes(output_format="json")
    assert json.loads(capsys.readouterr().out)["changes"][0]["undoState"] == "Irreversible"
    shop.add_deleted_configmap()
    assert (shop.undo(), "cannot be undone: Pod shop/db" in shop.shown) == (0, True)
    with pytest.raises(CountersignError, match="cannot be undone"):
        shop.undo(name)


# --- no copy, no destruction ---


def overwrite_immutably(shop):
    settings = shop.create(SETTINGS)
    shop.update(settings, data={"a": "2"}, immutable=True)

    def deny_update(document):
        if get_uid(document) == get_uid(settings):
            raise KubectlError(IMMUTABLE, IMMUTABLE)

    shop.mutate = deny_update
    return settings


def test_immutable_overwrite_is_undone_with_replace(shop):
    overwrite_immutably(shop)
    assert (shop.undo(), "--replace" in shop.shown) == (1, True)
    for _ in range(2):
        assert shop.undo(replace=True) == 0
        assert shop.calls == [("delete", "settings"), ("create", "settings")]
    assert (shop.read(SETTINGS)["data"], "immutable" in shop.read(SETTINGS)) == ({"a": "1"}, False)


def test_replacement_saves_what_is_deleted_with_the_newer_object(shop):
    between = shop.create(build("Ledger", "between", metadata=owned_by(overwrite_immutably(shop))))
    key = shop.create(build("Secret", "key", metadata=owned_by(between), data={"a": "only copy"}))
    assert (shop.undo(replace=True), "Secret shop/key" in shop.shown) == (0, True)
    shop.delete(key, by="")
    assert shop.undo(re.search(r"change-\w+", shop.changes("shop/key"))[0]) == 0
    assert shop.read(key)["data"] == key["data"]


@pytest.mark.parametrize("is_listed", [True, False])
def test_nothing_is_replaced_if_a_dependent_cannot_be_saved(shop, is_listed):
    shop.create(build("Ledger", "owned", metadata=owned_by(overwrite_immutably(shop))))
    if is_listed:
        shop.errors["create", f"{STORE}/secrets"] = FORBIDDEN
    else:
        shop.unreadable.add("ledgers")
    assert (shop.undo(replace=True), shop.calls, "--accept-loss" in shop.shown) == (1, [], True)
    assert shop.undo(replace=True, accept_loss=True) == 0
