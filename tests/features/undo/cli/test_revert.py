"""`undo` of an agent's changes, from the selection to the report."""

import re

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.console.terminal import Terminal
from countersign.features.undo.cli.apply import journal
from countersign.features.undo.volumes.record import LOST_KEY
from countersign.kube.errors import CountersignError
from tests.features.undo.cli._history import (
    CONFLICT,
    FORBIDDEN,
    IMMUTABLE,
    STORE,
    TIMEOUT,
    build,
    build_binding,
    refer_to,
)
from tests.support.objects import KIRO

SETTINGS = build("ConfigMap", "settings", data={"a": "1"})
SECRET = build("Secret", "db", data={"key": "old"})


def change(shop, document=SETTINGS):
    shop.create(document)
    return shop.update(document, data=dict.fromkeys(document["data"], "agent's"))


def find_run(shop):
    return re.search(r"undo (undo-\w+) --created", shop.shown)[1]


def test_undo_shows_its_plan_and_counts_each_outcome(shop):
    change(shop, SECRET)
    shop.add_deleted_configmap()
    shop.create(build("ConfigMap", "new"), KIRO)
    back = shop.create(build("ConfigMap", "back", data={"a": "1"}))
    shop.update(back, data={"a": "2"})
    shop.update(back, by="", data={"a": "1"})
    with pytest.raises(CountersignError, match="Cancelled"):
        shop.undo(answers=["n"])
    assert shop.calls == []
    assert shop.undo(answers=["y"]) == 0
    assert [" ".join(each.split()) for each in shop.shown.splitlines()[:4]] == [
        "PLAN OBJECT NOTE",
        "skip ConfigMap shop/new it is new. To delete it, add --created",
        "restore ConfigMap shop/settings",
        "revert Secret shop/db restores the Secret's previous value; data.key",
    ]
    assert "Undo these changes? [y/N]" in shop.shown
    assert shop.shown.endswith("2 restored, 1 already in their previous state, 1 skipped.\n")


def test_undo_is_reversed_by_its_name_and_not_by_repeating_it(shop):
    change(shop, SECRET)
    lost = shop.add_deleted_configmap()
    new = shop.create(build("ConfigMap", "new"), KIRO)
    assert shop.undo(created=True) == 0
    run = find_run(shop)
    written = list(shop.calls)
    for again in ({"by": "kiro"}, {"namespace": "shop"}):
        assert (shop.undo(created=True, **again), shop.calls) == (0, written)
        assert ("Nothing was changed" in shop.shown, "Warning" in shop.shown) == (True, False)
    assert shop.undo(run, created=True) == 0
    assert (shop.read(SECRET)["data"], shop.read(lost), bool(shop.read(new))) == (
        {"key": "agent's"},
        {},
        True,
    )
    assert (shop.undo(), shop.read(SECRET)["data"]) == (0, {"key": "agent's"})
    assert "stays deleted: ConfigMap shop/settings" in shop.shown


def test_person_who_undoes_their_own_changes_twice_does_not_reverse_the_first_undo(shop):
    shop.create(SETTINGS)
    shop.update(SETTINGS, by=shop.username, data={"a": "2"})
    assert (shop.undo(namespace="shop"), shop.calls) == (0, [])
    for _ in range(2):
        assert (shop.undo(by=shop.username), shop.read(SETTINGS)["data"]) == (0, {"a": "1"})


def test_name_selects_the_latest_stored_change_and_a_filter_selects_all(shop):
    shop.create(SETTINGS)
    for value in "234":
        shop.update(SETTINGS, data={"a": value})
    shop.record("DELETE", shop.read(SETTINGS), {})
    assert (shop.undo("cm/settings"), shop.read(SETTINGS)["data"]) == (0, {"a": "3"})
    assert (shop.undo("cm/settings", by="kiro"), shop.read(SETTINGS)["data"]) == (0, {"a": "1"})


def test_name_that_exists_in_several_namespaces_needs_the_namespace(shop):
    shop.add_namespace("other")
    shop.add_deleted_configmap()
    other = shop.add_deleted_configmap(namespace="other")
    with pytest.raises(CountersignError, match="several namespaces"):
        shop.undo("cm/settings")
    assert (
        shop.undo("cm/settings", namespace="other"),
        len(shop.calls),
        bool(shop.read(other)),
    ) == (0, 1, True)


def test_excepted_object_is_left_and_a_wrong_exception_changes_nothing(shop):
    shop.add_deleted_configmap("one")
    shop.add_deleted_configmap("two")
    with pytest.raises(CountersignError, match="matches none of the selected"):
        shop.undo(without=["cm/three"])
    assert (shop.undo(without=["cm/two"]), shop.calls) == (0, [("create", "one")])


def test_selection_without_changes_suggests_those_that_have_some(shop):
    assert (shop.undo(), "no change by an agent" in shop.shown) == (0, True)
    shop.add_deleted_configmap()
    assert shop.undo(by="kyro") == 0
    assert "--by kiro (1)" in shop.shown
    assert shop.undo(by="", since=shop.now()) == 0
    assert "--by kiro -n shop (1)" in shop.shown


def test_undo_reads_many_objects_in_many_namespaces(shop, monkeypatch):
    progress = []
    monkeypatch.setattr(Terminal, "set_progress", lambda _, text: progress.append(text))
    for number in range(6):
        shop.add_namespace(f"n{number}")
        change(shop, build("ConfigMap", "settings", f"n{number}", data={"a": "1"}))
    for number in range(101):
        shop.add_deleted_configmap(f"c{number}")
    assert shop.undo() == 0
    assert "Applying the plan: 107 of 107 objects ..." in progress
    assert "107 restored" in shop.shown


def test_objects_are_restored_after_what_they_need(shop):
    ordered = [
        build("ServiceAccount", "account"),
        build_binding("binding"),
        build("Ledger", "custom"),
        build("Deployment", "workload", spec={"template": {"spec": {"containers": []}}}),
        build("ResourceQuota", "quota"),
    ]
    for each in ordered:
        shop.delete(shop.create(each))
    token = shop.create(
        build("Secret", "token", type="kubernetes.io/service-account-token", data={"token": "x"})
    )
    shop.delete(token)
    shop.create(build("ConfigMap", "new"), KIRO)
    assert shop.undo(privileged=True, created=True) == 0
    names = [name for _, name in shop.calls]
    assert (names[:2], {*names[2:4]}, names[4:]) == (
        ["new", "account"],
        {"binding", "token"},
        ["quota", "custom", "workload"],
    )
    assert "data" not in shop.read(token)


def test_restored_objects_get_their_owners_status_and_field_managers(shop):
    managers = [{"manager": "helm", "operation": "Apply", "fieldsV1": {"f:spec": {}}}]
    kafka = shop.create(
        build("Kafka", "main", metadata={"managedFields": managers}, spec={}, status={"id": "7"})
    )
    stays = shop.create(SETTINGS)
    gone = shop.create(build("ConfigMap", "gone"))
    owned = shop.create(build("Secret", "owned", metadata={"ownerReferences": [refer_to(kafka)]}))
    other = shop.create(
        build("Secret", "other", metadata={"ownerReferences": [refer_to(stays), refer_to(gone)]})
    )
    shop.delete(gone, by="")
    shop.create(gone)
    for each in (kafka, owned, other):
        shop.delete(each)
    paused = []
    shop.mutate = lambda each: (
        each["kind"] == "Kafka" and paused.append(bool(each["metadata"].get("annotations")))
    )
    assert shop.undo() == 0
    restored = shop.read(kafka)
    assert (restored["status"], paused) == ({"id": "7"}, [True, True, False])
    assert [each["manager"] for each in restored["metadata"]["managedFields"]] == ["helm"]
    assert shop.read(owned)["metadata"]["ownerReferences"] == [refer_to(restored)]
    assert shop.read(other)["metadata"]["ownerReferences"] == [refer_to(stays)]


def test_reverted_field_returns_to_its_manager(shop):
    managers = [{"manager": "helm", "operation": "Apply", "fieldsV1": {"f:data": {}}}]
    change(
        shop, build("ConfigMap", "settings", metadata={"managedFields": managers}, data={"a": "1"})
    )
    assert shop.undo() == 0
    [manager] = shop.read(SETTINGS)["metadata"]["managedFields"]
    assert (manager["manager"], list(manager["fieldsV1"])) == ("helm", ["f:data"])


def test_interrupted_undo_is_finished_and_can_be_reversed(shop):
    lost = shop.add_deleted_configmap()
    shop.errors["replace", "shop/configmaps"] = CONFLICT
    shop.undo()
    assert "but not its field managers" in shop.shown
    shop.errors.clear()
    for key in [
        key
        for key, each in shop.objects.items()
        if "undo-run" in str(each["metadata"].get("labels"))
    ]:
        del shop.objects[key]
    assert (shop.undo(), "resume restore" in shop.shown) == (0, True)
    assert shop.read(lost)["metadata"]["managedFields"] == []
    assert (shop.undo(find_run(shop), created=True), shop.read(lost)) == (0, {})


def test_job_is_restored_suspended_and_a_pod_not_at_all(shop):
    template = {
        "metadata": {"labels": {"controller-uid": "1", "app": "a"}},
        "spec": {"containers": []},
    }
    job = shop.create(build("Job", "migrate", spec={"selector": {}, "template": template}))
    shop.delete(job)
    shop.delete(shop.create(build("Pod", "once")))
    assert "would run again" in shop.changes()
    assert (shop.undo(), shop.calls) == (0, [("create", "migrate")])
    assert shop.read(job)["spec"] == {
        "suspend": True,
        "template": template | {"metadata": {"labels": {"app": "a"}}},
    }


@pytest.mark.parametrize(
    ("theirs", "status", "data"),
    [({"b": "hers"}, 0, {"a": "1", "b": "hers"}), ({"a": "hers"}, 1, {"a": "hers"})],
)
def test_write_that_comes_in_between_is_not_overwritten(shop, theirs, status, data):
    change(shop)
    shop.meanwhile = lambda: shop.update(SETTINGS, by="", data={"a": "agent's"} | theirs)
    assert (shop.undo(), shop.read(SETTINGS)["data"]) == (status, data)


def test_new_object_that_is_changed_in_between_is_not_deleted(shop):
    shop.create(SETTINGS, KIRO)
    shop.meanwhile = lambda: shop.update(SETTINGS, by="", data={"a": "hers"})
    assert (shop.undo(created=True), bool(shop.read(SETTINGS))) == (1, True)
    assert "it still exists" in shop.shown


def test_new_object_that_is_deleted_in_between_counts_as_done(shop):
    shop.create(SETTINGS, KIRO)
    shop.meanwhile = lambda: shop.delete(SETTINGS, by="")
    assert shop.undo(created=True) == 0


def test_denied_write_is_reported_and_done_by_the_next_run(shop):
    change(shop)
    shop.errors["replace", "configmaps"] = FORBIDDEN
    assert shop.undo() == 1
    for words in (
        "Next: Ask a cluster administrator",
        "Result: 0 restored, 1 not undone.",
        "Cannot undo ConfigMap shop/settings, because you lack the permission",
    ):
        assert words in shop.shown
    shop.errors.clear()
    assert (shop.undo(), shop.read(SETTINGS)["data"]) == (0, {"a": "1"})


@pytest.mark.parametrize(
    ("answer", "said"),
    [(FORBIDDEN, "do not have permission to read"), ("timeout", "cannot be read: timeout")],
)
def test_object_that_cannot_be_read_back_does_not_count_as_restored(shop, answer, said):
    shop.add_deleted_configmap()
    shop.meanwhile = lambda: shop.errors.update({("get", "shop/configmaps"): answer})
    assert (shop.undo(), said in shop.shown) == (1, True)


@pytest.mark.parametrize(("added", "status"), [({"default": "1"}, 0), ({"a": "mutated"}, 1)])
def test_restored_object_may_gain_defaults_but_not_differ(shop, added, status):
    shop.add_deleted_configmap()
    shop.mutate = lambda each: each["data"].update(added)
    assert shop.undo() == status


def recreate(shop, document, by, **parts):
    shop.delete(shop.create(document))
    shop.create(document | parts, by)


def test_replacement_that_a_webhook_changes_is_reported(shop):
    recreate(shop, SETTINGS, KIRO, data={"a": "2"})
    shop.mutate = lambda each: each["data"].update(a="mutated")
    assert (shop.undo(), "after it was written" in shop.shown) == (1, True)


def test_persons_newer_object_is_replaced_only_with_the_flag(shop):
    ours = {"labels": {"kube-countersign.dev/made-by": "x", "new": "x"}}
    service = build(
        "Service",
        "web",
        metadata={"labels": {"old": "x"}},
        spec={"clusterIP": "10.0.0.1", "type": "NodePort", "selector": {"app": "web"}},
    )
    recreate(shop, service, "", metadata=service["metadata"] | ours, spec={"clusterIP": "10.0.0.2"})
    assert "with --replace" in shop.changes()
    assert (shop.undo(), shop.calls, "a newer object has its name" in shop.shown) == (1, [], True)
    assert shop.undo(replace=True) == 0
    live = shop.read(service)
    assert (live["spec"]["type"], live["spec"]["clusterIP"]) == ("NodePort", "10.0.0.2")
    assert live["metadata"]["labels"] == {"kube-countersign.dev/made-by": "x", "old": "x"}


def test_immutable_newer_object_is_deleted_only_with_the_flag(shop):
    recreate(shop, SETTINGS, KIRO, data={"a": "2"})
    uid = shop.read(SETTINGS)["metadata"]["uid"]

    def keep_immutable(document):
        if document["metadata"]["uid"] == uid:
            raise KubectlError(IMMUTABLE, IMMUTABLE)

    shop.mutate = keep_immutable
    assert (shop.undo(), shop.calls, "immutable fields differ" in shop.shown) == (1, [], True)
    assert (shop.undo(replace=True), shop.calls) == (
        0,
        [("delete", "settings"), ("create", "settings")],
    )


@pytest.mark.parametrize("depth", [0, 2])
def test_immutable_newer_object_that_owns_a_pvc_is_not_deleted(shop, depth):
    recreate(shop, SETTINGS, KIRO, data={"a": "2"})
    owner = shop.read(SETTINGS)
    for number, kind in enumerate(["Ledger"] * depth + ["PersistentVolumeClaim"]):
        owned = build(kind, f"owned-{number}", metadata={"ownerReferences": [refer_to(owner)]})
        owner = shop.create(owned)

    def keep_immutable(_document):
        raise KubectlError(IMMUTABLE, IMMUTABLE)

    shop.mutate = keep_immutable
    assert (shop.undo(replace=True), shop.calls) == (1, [])
    words = "would delete its PVCs" if depth else "would also delete PVC shop/owned-0"
    assert words in shop.shown


@pytest.mark.parametrize(
    ("newer", "is_replaced"),
    [
        ({"replicas": 1}, True),
        ({"replicas": 3}, False),
        ({"replicas": 2, "ordinals": {"start": 1}}, False),
    ],
)
def test_replacing_a_stateful_set_removes_no_pod_whose_pvc_would_go(shop, newer, is_replaced):
    spec = {"replicas": 2, "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}
    recreate(shop, build("StatefulSet", "db", spec=spec), KIRO, spec=newer)
    assert ("could delete data" in shop.changes()) != is_replaced
    assert (shop.undo(privileged=True), bool(shop.calls)) == (int(not is_replaced), is_replaced)


def test_without_a_copy_undo_continues_unless_something_would_be_lost(shop):
    change(shop)
    change(shop, SECRET)
    shop.create(build("ConfigMap", "new"), KIRO)
    shop.errors["create", STORE] = FORBIDDEN
    assert (shop.undo(created=True), shop.calls) == (
        1,
        [("replace", "settings")],
    )
    for words in ("continuing without saving", "--accept-loss", "could not be marked as undone"):
        assert words in shop.shown
    assert "To reverse" not in shop.shown
    assert (shop.undo(created=True, accept_loss=True), shop.read(SECRET)["data"]) == (
        0,
        SECRET["data"],
    )


@pytest.mark.parametrize("answer", [FORBIDDEN, TIMEOUT], ids=["denied", "failed"])
def test_undo_names_the_restored_object_that_it_could_not_record(shop, answer):
    shop.delete(shop.create(SETTINGS))
    shop.delete(shop.create(build("ConfigMap", "recorded")))
    send = shop.send_raw_request

    def fail_for_settings(verb, path, *document):
        if verb == "create" and STORE in path and "settings" in str(document):
            raise KubectlError(answer, answer)
        return send(verb, path, *document)

    shop.send_raw_request = fail_for_settings
    assert shop.undo() == 0
    assert "reversing this undo might not delete ConfigMap shop/settings:" in shop.shown
    assert shop.undo(find_run(shop), created=True) == 0
    assert shop.read(SETTINGS)
    assert not shop.read(build("ConfigMap", "recorded"))


def test_undo_that_offers_no_reversal_does_not_warn_about_one(shop):
    shop.delete(shop.create(SETTINGS))
    shop.errors["create", STORE] = FORBIDDEN
    assert shop.undo() == 0
    assert "To reverse" not in shop.shown
    assert "reversing" not in shop.shown


def test_undo_waits_until_a_terminating_object_is_gone(shop):
    lost = shop.create(SETTINGS)
    shop.record("DELETE", lost, {})
    shop.update(lost, by="", metadata={"deletionTimestamp": "2026-01-01T00:00:00Z"})
    shop.run_controllers = lambda: shop.delete(lost, by="")
    assert (shop.undo(), shop.calls) == (0, [("create", "settings")])


def test_object_of_an_approved_deletion_that_the_history_lacks_is_named(shop):
    namespace = shop.read(build("Namespace", "shop", ""))
    shop.approve_deletion(namespace, seen=[shop.create(SETTINGS)])
    shop.delete(SETTINGS, by="")
    shop.delete(namespace)
    assert (shop.undo("shop"), bool(shop.read(namespace))) == (1, True)
    assert "shop/settings, because the history has no copy of it" in shop.shown
    assert "is restored" not in shop.shown


@pytest.mark.parametrize("dry_run", [False, True])
@pytest.mark.parametrize("is_newer", [False, True], ids=["survivor", "newer object"])
def test_newer_object_does_not_pass_for_one_that_the_history_lacks(shop, is_newer, dry_run):
    target = shop.create(SECRET)
    shop.approve_deletion(target, seen=[shop.create(SETTINGS)])
    shop.delete(target)
    if is_newer:
        shop.delete(SETTINGS, by="")
        shop.create(SETTINGS)
    assert shop.undo(f"shop/{SECRET['metadata']['name']}", dry_run=dry_run) == 0
    assert ("has the name of ConfigMap shop/settings" in shop.shown) == is_newer
    assert ("is restored" in shop.shown) == (not is_newer and not dry_run)


def test_excepted_target_is_not_called_restored(shop):
    target = shop.create(SETTINGS)
    shop.approve_deletion(target)
    shop.delete(target)
    assert shop.undo("shop/settings", without=["configmap/settings"]) == 0
    assert "is restored" not in shop.shown


def test_undo_does_not_wait_for_a_pvc_that_a_pod_still_uses(shop):
    claim = shop.create(build("PersistentVolumeClaim", "data-0"))
    target = {
        "resource": "persistentvolumeclaims",
        "namespace": "shop",
        "name": "data-0",
        "uid": claim["metadata"]["uid"],
    }
    shop.add_retained_deletion("shop", claims=1, target=target)
    shop.update(claim, by="", metadata={"deletionTimestamp": "2026-01-01T00:00:00Z"})
    for name, mounted in (("other", "logs"), ("db", "data-0")):
        shop.create(
            build(
                "Pod",
                name,
                spec={
                    "nodeName": "a",
                    "volumes": [{"persistentVolumeClaim": {"claimName": mounted}}],
                },
            )
        )
    with pytest.raises(CountersignError, match="pod db still uses it"):
        shop.undo("shop/data-0")


def test_approved_deletion_is_not_restored_into_a_namespace_that_cannot_be_created(shop):
    namespace = shop.read(build("Namespace", "shop", ""))
    shop.approve_deletion(namespace)
    shop.delete(namespace)
    shop.errors["create", "/namespaces"] = FORBIDDEN
    with pytest.raises(CountersignError, match="The namespace could not be created"):
        shop.undo("shop")


def test_operators_report_of_lost_objects_makes_the_undo_incomplete(shop):
    web = shop.create(build("Deployment", "web"))
    record = shop.approve_deletion(web)
    shop.objects["configmaps", "countersign", record]["data"][LOST_KEY] = '["Secret db"]'
    shop.delete(web)
    assert (shop.undo("shop/web"), "history: Secret db" in shop.shown) == (1, True)


def test_secret_that_is_too_large_to_copy_is_not_overwritten(shop, monkeypatch):
    change(shop, SECRET)
    monkeypatch.setattr(journal, "MAX_BODY_BYTES", 10)
    assert (shop.undo(), shop.calls, "too large" in shop.shown) == (1, [], True)


def test_revert_warns_that_a_load_balancer_loses_its_address(shop):
    service = shop.create(build("Service", "web", spec={"type": "ClusterIP"}))
    shop.update(service, spec={"type": "LoadBalancer"})
    assert (shop.undo(), "releases the address" in shop.shown) == (0, True)


def test_agents_change_to_a_persons_newer_object_is_reverted_without_replacing_it(shop):
    recreate(shop, SETTINGS, "", data={"a": "hers"})
    shop.update(SETTINGS, data={"a": "agent's"})
    assert (shop.undo(), shop.read(SETTINGS)["data"]) == (1, {"a": "hers"})


@pytest.mark.parametrize(("kind", "status"), [("Ledger", 0), ("Secret", 1)])
def test_object_that_its_controller_has_made_again_is_left_unless_it_is_a_secret(
    shop, kind, status
):
    owner = refer_to(shop.create(SETTINGS)) | {"controller": True}
    recreate(
        shop,
        build(kind, "derived", metadata={"ownerReferences": [owner]}, data={"a": "1"}),
        "",
        data={"a": "2"},
    )
    assert (shop.undo(), shop.calls) == (status, [])


@pytest.mark.parametrize(("name", "status"), [("default", 0), ("other", 1)])
def test_only_the_default_account_that_kubernetes_has_made_again_is_replaced(shop, name, status):
    account = build("ServiceAccount", name)
    shop.delete(shop.create(account | {"imagePullSecrets": [{"name": "registry"}]}))
    shop.create(account)
    assert (shop.undo(), "imagePullSecrets" in shop.read(account)) == (status, not status)


def test_changes_says_what_is_undone_and_what_is_gone(shop):
    change(shop)
    shop.undo()
    shop.delete(shop.create(build("ConfigMap", "scratch"), KIRO), by="")
    shop.delete(shop.create(build("ConfigMap", "own"), KIRO))
    shop.create(build("ConfigMap", "new"), KIRO)
    said = shop.changes(by="kiro")
    for name, verdict in (
        ("settings", "already undone"),
        ("own", r"yes \(earlier changes: no: the object was not found\)"),
        ("new", "yes, with --created"),
    ):
        assert re.search(f"shop/{name} +\\d +{verdict}", said), said
    assert "scratch" not in said


@pytest.mark.parametrize(
    ("answer", "said"), [(FORBIDDEN, "Ask a cluster administrator"), ("a policy", "a policy")]
)
def test_denied_deletion_of_a_new_object_is_reported_with_its_cause(shop, answer, said):
    shop.create(SETTINGS, KIRO)
    shop.errors["delete", "shop/configmaps"] = answer
    assert (shop.undo(created=True), bool(shop.read(SETTINGS)), said in shop.shown) == (
        1,
        True,
        True,
    )


def test_copy_with_more_fields_than_the_webhook_compares_is_restored_and_reversed(shop):
    large = SETTINGS | {"data": dict.fromkeys(map(str, range(21_000)), "x")}
    shop.delete(shop.create(large))
    shop.create(SETTINGS)
    assert (shop.undo(replace=True), len(shop.read(large)["data"])) == (0, 21_000)
    assert (shop.undo(find_run(shop)), len(shop.read(large)["data"])) == (0, 1)


def test_environment_with_a_newer_field_asks_for_an_upgrade(shop):
    shop.delete(shop.create(build("Deployment", "web")))
    [environment] = [found for found in shop.objects.values() if "protectFrom" in str(found)]
    environment["spec"]["newer"] = True
    with pytest.raises(CountersignError, match=r"spec\.newer.*upgrade the plugin") as caught:
        shop.undo()
    assert "delete" not in str(caught.value)
