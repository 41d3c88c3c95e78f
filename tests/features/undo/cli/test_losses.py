"""`undo` deletes no object that stands for data, and asks before it gives one older contents."""

import json
import re
import shlex

import pytest

from tests.features.undo.cli._databases import build_claim, owned_by, retain
from tests.features.undo.cli._deletions import SHOP, delete
from tests.features.undo.cli._helm import FIRST, chart, install, set_status
from tests.features.undo.cli._history import FORBIDDEN, TIMEOUT, build, build_helm_revision
from tests.support.objects import KIRO

FINALIZED = {"finalizers": ["example.com/delete-instance"]}
TERMINATING = {"deletionTimestamp": "2026-11-22T12:00:00Z"}
OLD = {"shards": 1}
NEW = {"shards": 2}
QUESTION = "needs your consent"
EVERY_OTHER_ANSWER = {"accept_loss": True, "privileged": True, "finish_deletions": True}


def grow(shop, kind="KafkaTopic", name="orders", **metadata):
    made = shop.create(build(kind, name, metadata=metadata, spec=OLD))
    shop.update(made, spec=NEW)
    return made


def list_commands(shop):
    return [shlex.split(line) for line in re.findall(r"(?m)^  .*countersign undo (.*)", shop.shown)]


@pytest.mark.parametrize(
    ("kind", "metadata"),
    [
        ("KafkaTopic", {}),
        ("Application", {}),
        ("HelmChart", {}),
        ("Ledger", FINALIZED),
        ("Ledger", FINALIZED | TERMINATING),
    ],
)
def test_only_allow_answers_for_a_script_and_the_rest_is_undone(shop, kind, metadata):
    database = grow(shop, kind, **metadata)
    settings = shop.add_deleted_configmap()
    assert shop.undo(dry_run=True, **EVERY_OTHER_ANSWER) == 1
    assert shop.undo(**EVERY_OTHER_ANSWER) == 1
    assert (shop.read(database)["spec"], bool(shop.read(settings))) == (NEW, True)
    for _ in range(2):
        assert shop.undo(allow=[f"{kind}/orders"], privileged=True) == 0
    assert shop.read(database)["spec"] == OLD


def test_each_object_has_its_own_question_with_its_fields_and_commands(shop):
    first = grow(shop, name="first")
    second = grow(shop, name="second")
    assert shop.undo(answers=["y", "y", "n"]) == 1
    assert [shop.read(topic)["spec"] for topic in (first, second)] == [NEW, OLD]
    plan, _, question = shop.shown.split("[y/N]")[:3]
    assert "a controller may delete data" in plan
    assert "old values: spec.shards." in question
    assert "kubectl get kafkatopics.kafka.strimzi.io/first -n shop -o yaml" in question
    assert "-  shards: 1" in shop.changes(re.search(r"changes (change-\w+)", question)[1])


def test_misspelt_allow_answers_nothing(shop):
    topic = grow(shop)
    assert shop.undo(allow=["topic/order"]) == 1
    assert "no question of this undo needs --allow 'topic/order'" in shop.shown
    assert "a script needs --allow 'KIND NAMESPACE/NAME'" in shop.shown
    assert list_commands(shop) == [["--by", "kiro"]]
    assert shop.read(topic)["spec"] == NEW


@pytest.mark.parametrize("value", ["HelmRelease/shop", "ConfigMap shop/settings", ""])
def test_allow_that_no_question_needs_is_only_a_warning(shop, value):
    settings = shop.add_deleted_configmap()
    for dry_run in (True, False, False):
        assert shop.undo(allow=[value], dry_run=dry_run) == 0
        assert f"Warning: no question of this undo needs --allow '{value}'." in shop.shown
    assert shop.read(settings)


def test_allow_warns_before_the_first_write_if_it_answers_for_several_objects(shop):
    shop.add_namespace("staging")
    topics = [grow(shop), grow(shop, namespace="staging")]
    assert shop.undo(allow=["KafkaTopic shop/orders"], dry_run=True) == 1
    assert "Warning: --allow" not in shop.shown
    assert "no question" not in shop.shown
    assert shop.undo(allow=["kafkatopic/orders"], answers=["y"]) == 0
    before_writes = shop.shown.split("[y/N]")[0]
    assert "for 2 objects: KafkaTopic shop/orders, KafkaTopic staging/orders." in before_writes
    assert [shop.read(topic)["spec"] for topic in topics] == [OLD, OLD]


def test_changes_announces_the_question_and_keeps_its_values_for_scripts(shop, capsys):
    grow(shop)
    assert "with consent" in shop.changes()
    shop.changes(output_format="json")
    [change] = json.loads(capsys.readouterr().out)["changes"]
    assert (change["undo"], change["undoState"]) == ("yes", "Possible")


@pytest.mark.parametrize(("kind", "may_ask"), [("Ledger", True), ("Deployment", False)])
def test_changes_reads_no_pvcs_and_says_that_undo_may_ask(shop, monkeypatch, kind, may_ask):
    shop.create(build_claim(**owned_by(grow(shop, kind))))
    paths = []
    send = shop.send_raw_request

    def note_and_send(verb, path, document=None):
        paths.append(path)
        return send(verb, path, document)

    monkeypatch.setattr(shop, "send_raw_request", note_and_send)
    assert ("undo may ask for consent" in shop.changes()) == may_ask
    assert paths
    assert not any("persistentvolumeclaims" in path for path in paths)


@pytest.mark.parametrize(
    ("member", "key", "old", "new", "asks"),
    [
        ("annotations", "janitor/expires", "2020-01-01", None, True),
        ("annotations", "janitor/ttl", "1h", "9d", True),
        ("annotations", "helm.sh/resource-policy", None, "keep", True),
        ("labels", "kustomize.toolkit.fluxcd.io/prune", None, "disabled", True),
        ("annotations", "janitor/ttl", None, "1h", False),
        ("annotations", "helm.sh/resource-policy", "keep", None, False),
        ("annotations", "example.com/contact", "alice", "bob", False),
        ("labels", "team", "a", "b", False),
    ],
)
@pytest.mark.parametrize("document", [SHOP, build_claim()], ids=["namespace", "PVC"])
def test_only_deletion_triggers_count_on(shop, document, member, key, old, new, asks):
    shop.create(build_claim())
    shop.update(document, "", metadata={member: {key: old} if old else {}})
    shop.update(document, metadata={member: {key: new} if new else {}})
    assert (shop.undo(), QUESTION in shop.shown) == (int(asks), asks)
    assert shop.read(document)["metadata"].get(member, {}).get(key) == (new if asks else old)


def test_finalizer_that_holds_a_deleted_pvc_is_not_removed_unasked(shop):
    claim = shop.create(build_claim())
    shop.update(claim, metadata=FINALIZED)
    shop.update(claim, "", metadata=TERMINATING)
    assert (shop.undo(privileged=True), QUESTION in shop.shown, shop.calls) == (1, True, [])


def test_unreadable_pvcs_make_any_custom_resource_a_question_but_no_deployment(shop):
    documents = [grow(shop, kind) for kind in ("Ledger", "Deployment")]
    shop.errors["get", "persistentvolumeclaims"] = FORBIDDEN
    assert shop.undo() == 1
    assert [shop.read(document)["spec"] for document in documents] == [NEW, OLD]


def test_declined_helm_upgrade_prints_the_command_for_its_rest(shop):
    install(shop)
    topic = shop.create(chart("KafkaTopic", "orders", spec=OLD))
    shop.create(build_helm_revision(2, "pending-upgrade"), KIRO)
    shop.update(FIRST, data={"tag": "2"})
    shop.update(topic, spec=NEW)
    set_status(shop, 1, "superseded")
    set_status(shop, 2, "deployed")
    assert (shop.undo(), shop.calls) == (1, [])
    *words, name = list_commands(shop)[-1]
    assert words == ["--by", "kiro", "--except"]
    assert shop.undo(without=[name]) == 0
    assert (shop.read(FIRST)["data"], shop.read(topic)["spec"]) == ({"tag": "1"}, NEW)


@pytest.mark.parametrize("owns_claim", [False, True])
def test_declined_older_version_prints_the_command_for_the_deleted_one(shop, owns_claim):
    database = grow(shop, "Ledger" if owns_claim else "KafkaTopic")
    shop.delete(database)
    if owns_claim:
        retain(shop, **owned_by(database))
    assert (shop.undo(), shop.read(database)) == (1, {})
    [names] = list_commands(shop)
    shop.undo(*names)
    assert (QUESTION in shop.shown, shop.read(database)["spec"]) == (False, NEW)
    if not owns_claim:
        assert (shop.undo(), shop.read(database)["spec"]) == (1, NEW)


@pytest.mark.parametrize(("spec", "status"), [(NEW, 1), (OLD, 0)])
def test_restore_is_compared_with_a_successor_that_somebody_else_deleted(shop, spec, status):
    database = shop.create(build("Ledger", "orders", metadata=FINALIZED, spec=OLD))
    shop.delete(database)
    latest = delete(shop, shop.create(database | {"spec": spec}))
    assert (shop.undo(), not shop.read(database)) == (status, bool(status))
    assert ([latest] in list_commands(shop)) == bool(status)


@pytest.mark.parametrize(("member", "status"), [("labels", 0), ("annotations", 1)])
def test_first_metadata_of_a_pod_template_is_judged_key_by_key(shop, member, status):
    workload = shop.create(build("Ledger", "web", metadata=FINALIZED, spec={"template": {}}))
    shop.update(workload, spec={"template": {"metadata": {member: {"team": "shop"}}}})
    assert shop.undo() == status


def test_replacement_asks_about_an_annotation_that_only_the_newer_object_has(shop):
    delete(shop, shop.create(build("KafkaTopic", "orders", metadata={"labels": {"a": "b"}})))
    shop.create(build("KafkaTopic", "orders", metadata={"annotations": {"policy": "retain"}}))
    assert (shop.undo("shop/orders", replace=True), shop.calls) == (1, [])
    assert "old values: metadata.annotations.policy" in shop.shown


@pytest.mark.parametrize(("allow", "spec"), [([], NEW), (["shop/orders"], OLD)])
def test_restore_does_not_become_a_replacement_after_the_questions(shop, allow, spec):
    topic = shop.create(build("KafkaTopic", "orders", spec=OLD))
    delete(shop, topic)
    shop.meanwhile = lambda: shop.create(topic | {"spec": NEW})
    shop.undo("shop/orders", replace=True, allow=allow)
    assert (shop.read(topic)["spec"], "may delete data" in shop.shown) == (spec, not allow)


def test_answer_outlasts_a_conflict_with_the_controller(shop):
    topic = grow(shop)
    shop.meanwhile = lambda: shop.update(topic, "", status={"ready": True})
    assert (shop.undo(answers=["y", "y"]), shop.read(topic)["spec"]) == (0, OLD)


def test_owner_that_gains_a_database_during_the_undo_stays(shop):
    stack = shop.create(build("Ledger", "stack"), KIRO)

    def reconcile():
        shop.create(build("KafkaTopic", "orders", metadata=owned_by(stack)))
        shop.update(stack, "", status={"ready": True})

    shop.meanwhile = reconcile
    assert (shop.undo(created=True), shop.calls) == (1, [])


@pytest.mark.parametrize(
    ("group", "status"),
    [("metrics.k8s.io", 0), ("custom.metrics.k8s.io", 0), ("biometrics.k8s.io", 1)],
)
def test_search_for_dependents_needs_every_api_but_those_for_metrics(shop, group, status):
    shop.create(build("Ledger", "stack"), KIRO)
    versions = {"versions": [{"version": "v1"}], "preferredVersion": {"version": "v1"}}
    served = shop.send_raw_request("get", "/apis")["groups"]
    shop.discovery["/apis"] = {"groups": [*served, {"name": group, **versions}]}
    shop.errors["get", f"/apis/{group}/"] = TIMEOUT
    assert shop.undo(created=True) == status
    assert (("delete", "stack") in shop.calls) is (status == 0)


def test_failed_search_for_dependents_spares_only_custom_resources(shop):
    shop.create(build("Ledger", "stack"), KIRO)
    shop.create(build("ConfigMap", "settings"), KIRO)
    shop.errors["get", "kafkatopics"] = TIMEOUT
    assert shop.undo(created=True, allow=["ledger/stack"], **EVERY_OTHER_ANSWER) == 1
    assert shop.calls == [("delete", "settings")]
