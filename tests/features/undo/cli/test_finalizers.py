"""`undo` starts no operator beside its terminating objects, and holds back nothing else."""

from datetime import timedelta

import pytest

from countersign.features.undo.history.entry import OBJECTS_UNREADABLE
from countersign.kube.errors import CountersignError
from countersign.kube.times import render_time
from tests.features.undo.cli._deletions import PRUNE, attempt, create, delete
from tests.features.undo.cli._history import FORBIDDEN, build
from tests.features.undo.cli._operators import (
    CRD,
    HELD,
    NOTHING_REMAINS,
    RULE,
    OperatorCluster,
    build_definition,
)
from tests.features.undo.history._recorded import COLLECTOR

DEFINITION = "CustomResourceDefinition"
CLUSTER_SCOPED = [DEFINITION, "ClusterRole", "ClusterRoleBinding", "ValidatingWebhookConfiguration"]
EVERYTHING = {"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}
OTHER_KIND = RULE | {"apiGroups": ["kafka.strimzi.io"], "resources": ["kafkas"]}
OLDER_CHART = ["customresourcedefinitions"]
NO_ROLES = ["clusterroles", "roles"]
UNAVAILABLE = "Error from server (ServiceUnavailable): the server is unable to handle the request"
NAMES_SECRET = {"connectionSecret": {"name": "broker"}}
RUNBOOK = "operations/stuck-deletion.md"


@pytest.fixture
def cluster(monkeypatch):
    made = OperatorCluster(monkeypatch)
    made.install()
    return made


@pytest.fixture
def ledger(cluster):
    return cluster.add_ledger("bank", **HELD)[0]


def change(cluster, kind, **parts):
    cluster.update(cluster.parts[kind], by="", **parts)


def begin_deletion(cluster, document, by="argo", **parts):
    attempt(cluster, document, by)
    ending = {"deletionTimestamp": render_time(cluster.now())}
    cluster.update(document, by="", metadata=ending, **parts)


def strand_ledger(cluster):
    """A pipeline removes the operator, and a day later a person removes its CRD."""
    cluster.uninstall(keep=CLUSTER_SCOPED)
    cluster.time += timedelta(days=1)
    cluster.delete_definition("erin")


def is_held_back(cluster, **options):
    status = cluster.undo(**PRUNE, privileged=True, **options)
    is_absent = "Deployment" in cluster.list_absent()
    assert status == int(is_absent), cluster.shown
    return is_absent


def count_sleeps(cluster, action=lambda _: None):
    """Returns a list that grows by one for each half second that the command waits."""
    sleeps = []

    def sleep():
        sleeps.append(None)
        action(len(sleeps))

    cluster.run_controllers = sleep
    return sleeps


def act_on_call(cluster, hidden=()):
    """The role lists CRDs, but gets none."""
    cluster.unreadable |= {"ledgers", *hidden}
    cluster.errors["get", "/customresourcedefinitions/"] = FORBIDDEN
    cluster.errors["create", "/countersign-history/"] = FORBIDDEN


@pytest.mark.parametrize(
    ("rule", "is_operator"),
    [
        (RULE, True),
        (EVERYTHING, True),
        (RULE | {"verbs": ["patch"], "resources": ["*"]}, True),
        (RULE | {"resourceNames": ["db"]}, True),
        (RULE | {"resourceNames": ["other"]}, False),
        (RULE | {"resources": ["ledgers/status", "others"]}, False),
        (EVERYTHING | {"verbs": ["get", "list", "delete"]}, False),
    ],
)
def test_surviving_role_decides_whoever_deleted_the_crd_and_whenever(
    cluster, ledger, rule, is_operator
):
    change(cluster, "ClusterRole", rules=[rule])
    strand_ledger(cluster)
    assert cluster.undo(**PRUNE, privileged=True, dry_run=True) == int(is_operator)
    assert is_held_back(cluster) == is_operator
    assert ("ledgers.example.com bank/db" in cluster.shown) == is_operator


@pytest.mark.parametrize("namespace", ["bank", "shop"])
def test_role_binding_of_a_group_counts_in_the_objects_namespace(cluster, ledger, namespace):
    change(cluster, "ClusterRoleBinding", subjects=[])
    role = cluster.parts["ClusterRoleBinding"]["roleRef"]
    group = {"kind": "Group", "name": "system:serviceaccounts:shop"}
    cluster.create(build("RoleBinding", "operator", namespace, roleRef=role, subjects=[group]))
    strand_ledger(cluster)
    assert is_held_back(cluster) == (namespace == "bank")


@pytest.mark.parametrize("kind", ["ClusterRole", "ClusterRoleBinding", "ServiceAccount"])
def test_surviving_operator_does_not_get_its_access_back(cluster, ledger, kind):
    name = delete(cluster, cluster.parts[kind])
    cluster.delete_definition("erin")
    assert (cluster.undo(name, privileged=True), cluster.list_absent()) == (1, [kind])


def test_part_of_a_bound_aggregated_role_is_held_back(cluster, ledger):
    selectors = {"clusterRoleSelectors": [{"matchLabels": {"part": "yes"}}]}
    change(cluster, "ClusterRole", rules=[], aggregationRule=selectors)
    part = build("ClusterRole", "part", "", metadata={"labels": {"part": "yes"}}, rules=[RULE])
    name = cluster.delete_cluster_object(cluster.create(part))
    cluster.delete_definition("erin")
    assert (cluster.undo(name, privileged=True), cluster.read(part)) == (1, {})


def test_operator_is_not_scaled_up_again(cluster, ledger):
    operator = cluster.parts["Deployment"]
    cluster.update(operator, spec=operator["spec"] | {"replicas": 0})
    cluster.delete_definition("erin")
    assert (cluster.undo(privileged=True), cluster.read(operator)["spec"]["replicas"]) == (1, 0)


@pytest.mark.parametrize("by", ["argo", "erin"])
def test_object_in_another_namespace_counts_although_its_crd_stays(cluster, ledger, by):
    cluster.uninstall(keep=CLUSTER_SCOPED)
    begin_deletion(cluster, ledger, by)
    assert is_held_back(cluster)


def test_uncopied_object_of_a_terminating_namespace_counts(cluster, ledger):
    cluster.uninstall(keep=CLUSTER_SCOPED)
    message = "Some resources are remaining: ledgers.example.com has 1 resource instances, pods. has 2 resource instances"
    begin_deletion(
        cluster, build("Namespace", "bank", ""), status={"conditions": [{"message": message}]}
    )
    cluster.update(ledger, by="", metadata={"deletionTimestamp": render_time(cluster.now())})
    assert is_held_back(cluster)


@pytest.mark.parametrize(
    ("rule", "minutes", "is_operator"),
    [(EVERYTHING, 61, False), (EVERYTHING, 20, True), (RULE, 61, True)],
)
def test_wildcard_does_not_count_for_what_ran_long_after_the_deletion(
    cluster, ledger, rule, minutes, is_operator
):
    change(cluster, "ClusterRole", rules=[rule])
    cluster.delete_definition("erin")
    cluster.time += timedelta(minutes=minutes)
    cluster.uninstall(keep=[DEFINITION])
    assert is_held_back(cluster) == is_operator


@pytest.mark.parametrize("by", ["argo", "erin"])
def test_application_returns_and_its_custom_resource_waits_only_for_the_same_accident(
    cluster, ledger, by
):
    cluster.delete_definition(by)
    web = cluster.create(build("Deployment", "web", spec={"replicas": 1}))
    deployer = cluster.create(build("Kustomization", "tools"))
    delete(cluster, web)
    delete(cluster, deployer)
    assert cluster.undo(**PRUNE, privileged=True) == int(by == "argo")
    assert (bool(cluster.read(web)), bool(cluster.read(deployer))) == (True, by == "erin")


def test_only_its_own_option_overrides_the_guard(cluster, ledger):
    strand_ledger(cluster)
    assert is_held_back(cluster, replace=True, accept_loss=True)
    assert not is_held_back(cluster, finish_deletions=True)


@pytest.mark.parametrize(
    ("options", "is_started"),
    [
        ({}, False),
        ({"dry_run": True}, False),
        ({"answers": ["y", "n"]}, False),
        ({"answers": ["y", "y"]}, True),
        ({"finish_deletions": True}, True),
    ],
    ids=str,
)
def test_person_on_call_is_asked_if_the_accident_deleted_a_crd(
    cluster, ledger, options, is_started
):
    delete(cluster, cluster.parts["Deployment"])
    cluster.delete_definition()
    act_on_call(cluster)
    assert is_held_back(cluster, **options) != is_started
    assert ("--finish-deletions" in cluster.shown) != is_started


@pytest.mark.parametrize("hidden", [[], OLDER_CHART, NO_ROLES], ids=str)
def test_person_on_call_is_asked_whoever_deleted_the_crd(cluster, ledger, hidden):
    strand_ledger(cluster)
    act_on_call(cluster, hidden)
    assert is_held_back(cluster, answers=["y", "n"])
    assert "finalizers of the ledgers.example.com, and you lack the permission" in cluster.shown


@pytest.mark.parametrize(
    ("rule", "hidden", "is_asked"),
    [
        (RULE, [], True),
        (OTHER_KIND, [], False),
        (EVERYTHING, [], False),
        (OTHER_KIND, OLDER_CHART, False),
        (EVERYTHING, OLDER_CHART, True),
        (OTHER_KIND, NO_ROLES, False),
    ],
)
def test_crd_that_is_stuck_for_months_matters_on_call_only_to_grants_that_reach_it(
    cluster, ledger, rule, hidden, is_asked
):
    change(cluster, "ClusterRole", rules=[rule])
    cluster.delete_definition("erin")
    cluster.time += timedelta(days=90)
    delete(cluster, cluster.parts["Deployment"])
    act_on_call(cluster, hidden)
    assert is_held_back(cluster) == is_asked


@pytest.mark.parametrize("hidden", [[], OLDER_CHART], ids=str)
def test_person_on_call_is_not_asked_about_a_crd_that_is_back(cluster, hidden):
    delete(cluster, cluster.parts["Deployment"])
    cluster.delete_definition()
    cluster.create(build_definition())
    act_on_call(cluster, hidden)
    assert not is_held_back(cluster)


@pytest.mark.parametrize("rule", [RULE, OTHER_KIND])
@pytest.mark.parametrize("deletes_namespace", [False, True])
def test_person_on_call_is_asked_about_another_persons_object_or_namespace(
    cluster, ledger, rule, deletes_namespace
):
    change(cluster, "ClusterRole", rules=[rule])
    delete(cluster, cluster.parts["Deployment"])
    if deletes_namespace:
        cluster.doom_namespace("erin")
    else:
        begin_deletion(cluster, ledger, "erin")
    act_on_call(cluster)
    assert is_held_back(cluster) == (rule == RULE)
    assert ("--finish-deletions" in cluster.shown) == (rule == RULE)


@pytest.mark.parametrize(
    "conditions",
    [
        [],
        [NOTHING_REMAINS],
        [{"status": "True", "message": "pods. has 1 resource instances"}],
        [
            {"status": "True", "message": "secrets. has 1 resource instances"},
            {"status": "True", "type": "NamespaceDeletionContentFailure", "message": "no webhook"},
        ],
    ],
    ids=["no conditions", "nothing named", "pods named", "deletion failed"],
)
def test_namespace_dooms_the_objects_that_its_conditions_do_not_name(cluster, ledger, conditions):
    cluster.uninstall(keep=CLUSTER_SCOPED)
    cluster.doom_namespace(conditions=conditions)
    for options in ({"dry_run": True}, {}, {}):
        assert is_held_back(cluster, **options)
        assert "Namespace bank is waiting for its pods to stop: db-1." in cluster.shown
        assert "they have finalizers: ledgers.example.com bank/db" in cluster.shown
        assert RUNBOOK not in cluster.shown


def test_object_is_still_doomed_between_its_last_pod_and_its_own_deletion(cluster, ledger):
    cluster.uninstall(keep=CLUSTER_SCOPED)
    cluster.delete(cluster.doom_namespace(), by="")
    assert is_held_back(cluster)


def test_runbook_is_named_if_the_pod_ends_during_the_wait(cluster, ledger):
    cluster.uninstall(keep=CLUSTER_SCOPED)
    pod = cluster.doom_namespace()

    def end_pod(sleeps):
        if sleeps == 10:
            cluster.delete(pod, by="")
            begin_deletion(cluster, ledger, COLLECTOR)

    count_sleeps(cluster, end_pod)
    assert is_held_back(cluster)
    assert RUNBOOK in cluster.shown


@pytest.mark.parametrize(
    ("minutes_later", "state", "rule", "is_held"),
    [
        (600, "doomed", RULE, True),
        (-90, "doomed", RULE, True),
        (-90, "doomed", EVERYTHING, False),
        (-30, "terminating", RULE, True),
        (-90, "terminating", RULE, False),
    ],
)
def test_unrecorded_namespace_counts_unless_the_operator_has_left_its_object_alone_for_an_hour(
    cluster, ledger, minutes_later, state, rule, is_held
):
    change(cluster, "ClusterRole", rules=[rule])
    if state == "terminating":
        cluster.update(ledger, by="", metadata={"deletionTimestamp": render_time(cluster.time)})
    cluster.time += timedelta(hours=2)
    cluster.uninstall(keep=CLUSTER_SCOPED)
    cluster.doom_namespace(by="")
    began = render_time(cluster.time + timedelta(minutes=minutes_later))
    cluster.update(build("Namespace", "bank", ""), by="", metadata={"deletionTimestamp": began})
    cluster.time += timedelta(days=1)
    assert is_held_back(cluster) == is_held


def test_doomed_object_without_a_finalizer_holds_nothing_back(cluster):
    cluster.add_ledger("bank")
    cluster.uninstall(keep=CLUSTER_SCOPED)
    cluster.doom_namespace()
    assert not is_held_back(cluster)


@pytest.mark.parametrize("failing", ["/apis/kafka.strimzi.io/v1", "/bank/kafkas"])
@pytest.mark.parametrize("rule", [RULE, OTHER_KIND, EVERYTHING])
def test_unreadable_kind_of_a_doomed_namespace_matters_only_to_grants_that_reach_it(
    cluster, failing, rule
):
    change(cluster, "ClusterRole", rules=[rule])
    cluster.uninstall(keep=CLUSTER_SCOPED)
    cluster.doom_namespace()
    cluster.errors["get", failing] = UNAVAILABLE
    assert is_held_back(cluster) == (rule != RULE)
    assert RUNBOOK not in cluster.shown


@pytest.mark.parametrize("has_finalizer", [False, True])
def test_custom_resource_waits_for_a_doomed_object_but_not_for_an_aggregated_api(
    cluster, has_finalizer
):
    cluster.add_ledger("bank", **(HELD if has_finalizer else {}))
    deployer = cluster.create(build("Kustomization", "tools"))
    delete(cluster, deployer)
    cluster.doom_namespace()
    cluster.errors["get", "/apis/kafka.strimzi.io/v1"] = UNAVAILABLE
    assert cluster.undo(**PRUNE, privileged=True) == int(has_finalizer)
    assert bool(cluster.read(deployer)) != has_finalizer


@pytest.mark.parametrize("has_finalizer", [False, True])
def test_namespace_that_waits_for_a_pod_names_it_and_is_not_called_stuck(cluster, has_finalizer):
    cluster.add_ledger("bank", **(HELD if has_finalizer else {}))
    cluster.doom_namespace()
    cluster.errors["get", "/bank/kafkas"] = UNAVAILABLE
    assert cluster.undo("bank") == 1
    assert "waiting for its pods to stop: db-1." in cluster.shown.partition("Cannot undo")[2]
    for words in (RUNBOOK, "Still terminating", "failed", "Fix the error", "kubectl -n"):
        assert words not in cluster.shown


@pytest.mark.parametrize("failing", ["/apis/kafka.strimzi.io/v1", "/bank/kafkas"])
def test_wait_does_not_repeat_a_read_that_has_failed(cluster, failing):
    cluster.doom_namespace()
    cluster.errors["get", failing] = UNAVAILABLE

    def recover(_):
        """A second read would find this object, and end the wait early."""
        if cluster.errors.pop(("get", failing), None):
            cluster.create(build("Kafka", "events", "bank", metadata=HELD))

    sleeps = count_sleeps(cluster, recover)
    assert cluster.undo("bank") == 1
    assert len(sleeps) == 240


def test_approved_deletion_of_a_namespace_names_its_slow_pod(cluster):
    name = cluster.approve_deletion(cluster.read(build("Namespace", "bank", "")))
    cluster.doom_namespace(by="")
    with pytest.raises(CountersignError, match=r"^Namespace bank is waiting for its pods.*db-1"):
        cluster.undo(name)


def test_stuck_deletion_is_explained_once_after_ten_seconds(cluster, ledger):
    for name, policy in (("safe", "Retain"), ("doomed", "Delete")):
        spec = {
            "claimRef": {"namespace": "bank", "name": name},
            "persistentVolumeReclaimPolicy": policy,
        }
        cluster.create(build("PersistentVolume", name, "", spec=spec))
    cluster.delete_definition()
    sleeps = count_sleeps(cluster)
    assert (cluster.undo(CRD, privileged=True), len(sleeps)) == (1, 20)
    for words in (
        "With a copy in the history: ledgers.example.com bank/db",
        "are retained: bank/safe",
        "are NOT retained: bank/doomed",
        RUNBOOK,
    ):
        assert cluster.shown.count(words) == 1
    assert f"{RUNBOOK}. Once those objects are gone, run:" in cluster.shown.splitlines()[-2]


def test_stuck_approved_deletion_gets_the_same_answer(cluster, ledger):
    name = cluster.approve_deletion(ledger)
    begin_deletion(cluster, ledger)
    with pytest.raises(CountersignError, match=f"(?s)^Still terminating.*bank/db.*{RUNBOOK}$"):
        cluster.undo(name)


def test_object_without_a_copy_is_named_and_not_called_lost(cluster, ledger):
    cluster.delete_definition(objects_lost=OBJECTS_UNREADABLE)
    assert cluster.undo(CRD, privileged=True) == 1
    assert "Without a copy, so save them: ledgers.example.com bank/db" in cluster.shown
    assert "lost" not in cluster.shown


@pytest.mark.parametrize("deletes_definition", [False, True])
def test_slow_deletion_is_awaited_while_its_operator_has_a_pod(cluster, ledger, deletes_definition):
    cluster.create(build("Pod", "operator", spec={"serviceAccountName": "operator"}))
    if deletes_definition:
        name = cluster.delete_definition()
    else:
        name = cluster.record("DELETE", ledger, {})
        cluster.update(ledger, by="", metadata={"deletionTimestamp": render_time(cluster.now())})

    def finish_after_a_minute(sleeps):
        if sleeps == 120:
            cluster.delete(ledger, by="")
            if deletes_definition:
                cluster.delete(build_definition(), by="")

    count_sleeps(cluster, finish_after_a_minute)
    # If the ledger itself is named, it is a failure that only its manifest returns.
    assert cluster.undo(name, privileged=True) == int(not deletes_definition)
    assert "nly the manifest returns" in cluster.shown
    assert "deletionTimestamp" not in cluster.read(ledger)["metadata"]


@pytest.mark.parametrize(
    ("phase", "minutes", "seconds_waited"),
    [("Running", 0, 120), ("Running", 3, 10), ("Pending", 0, 10)],
)
def test_pod_with_a_wildcard_is_awaited_only_for_a_new_deletion(
    cluster, ledger, phase, minutes, seconds_waited
):
    change(cluster, "ClusterRole", rules=[EVERYTHING])
    spec = {"serviceAccountName": "operator"}
    cluster.create(build("Pod", "operator", spec=spec, status={"phase": phase}))
    cluster.delete_definition()
    cluster.time += timedelta(minutes=minutes)
    sleeps = count_sleeps(cluster)
    assert (cluster.undo(CRD, privileged=True), len(sleeps) / 2) == (1, seconds_waited)
    assert cluster.shown.count(RUNBOOK) == 1


def test_every_lost_kind_is_named(cluster):
    names = [f"kind{number}s.example.com" for number in range(8)]
    definitions = [cluster.create(build(DEFINITION, name, "")) for name in names]
    changes = [delete(cluster, made, objects_lost=OBJECTS_UNREADABLE) for made in definitions]
    assert cluster.undo(*changes, privileged=True, dry_run=True) == 1
    assert ", ".join(names) in cluster.shown


@pytest.mark.parametrize("was_there", [True, False])
def test_old_dependents_return_although_the_deletion_ended_a_day_later(cluster, was_there):
    ledger, owned = cluster.add_ledger("bank", **HELD)
    before = cluster.time
    cluster.uninstall()
    cluster.time += timedelta(days=1)
    for held in (ledger, build_definition()):
        cluster.delete(held, by="")
    delete(cluster, owned, COLLECTOR, created=before if was_there else cluster.time)
    assert (cluster.undo(CRD, privileged=True), bool(cluster.read(owned))) == (0, was_there)


@pytest.mark.parametrize(
    ("group", "may_have_finalizers"),
    [
        ("metrics.k8s.io", False),
        ("custom.metrics.k8s.io", False),
        ("external.metrics.k8s.io", False),
        ("biometrics.k8s.io", True),
    ],
)
def test_metrics_api_that_is_down_delays_no_deployer(cluster, group, may_have_finalizers):
    change(cluster, "ClusterRole", rules=[EVERYTHING])
    cluster.uninstall(keep=CLUSTER_SCOPED)
    cluster.doom_namespace()
    cluster.discovery["/apis"] = {"groups": [{"name": group, "versions": [{"version": "v1"}]}]}
    cluster.errors["get", f"/apis/{group}/"] = UNAVAILABLE
    assert is_held_back(cluster) == may_have_finalizers


def strand_without_secret(cluster, spec=NAMES_SECRET, namespace="shop", by="argo"):
    """Deletes a Secret, and then a Ledger that stays terminating. Returns both."""
    secret = create(cluster, "broker")
    ledger = cluster.create(build("Ledger", "db", namespace, metadata=HELD, spec=spec))
    delete(cluster, secret)
    begin_deletion(cluster, ledger, by)
    return secret, ledger


@pytest.mark.parametrize(
    ("spec", "namespace", "by", "is_held"),
    [
        (NAMES_SECRET, "shop", "argo", True),
        ({"secretName": "broker"}, "shop", "argo", True),
        ({"servers": [{"TLSSECRETS": ["other", "broker"]}]}, "shop", "argo", True),
        ({"varsFrom": [{"kind": "Secret", "name": "broker"}]}, "shop", "argo", True),
        ({"login": "shop/broker"}, "shop", "argo", True),
        ({"logins": "other, broker"}, "shop", "argo", True),
        ({"config": '{"login":\n"broker"}'}, "shop", "argo", True),
        ({"broker": "other"}, "shop", "argo", False),
        ({"secretName": "broker-2"}, "shop", "argo", False),
        (NAMES_SECRET, "bank", "argo", False),
        (NAMES_SECRET, "shop", "erin", False),
    ],
    ids=str,
)
def test_secret_stays_deleted_only_if_a_terminating_object_of_the_accident_names_it(
    cluster, spec, namespace, by, is_held
):
    secret, _ = strand_without_secret(cluster, spec, namespace, by)
    for dry_run in (True, False, False):
        assert cluster.undo("shop/broker", dry_run=dry_run) == int(is_held)
        assert (RUNBOOK in cluster.shown) == is_held
    assert bool(cluster.read(secret)) != is_held


def test_secret_that_a_terminating_object_names_in_an_annotation_stays_deleted(cluster):
    secret, ledger = strand_without_secret(cluster, spec={})
    annotations = {"serviceoperator.azure.com/credential-from": "broker"}
    cluster.objects["ledgers", "shop", ledger["metadata"]["name"]]["metadata"]["annotations"] = (
        annotations
    )
    assert (cluster.undo("shop/broker"), cluster.read(secret)) == (1, {})


@pytest.mark.parametrize("finish_deletions", [True, False])
def test_secret_and_the_objects_that_own_or_name_it_return_together(cluster, finish_deletions):
    owner = create(cluster, "owner", "Ledger")
    secret = create(cluster, "broker", owner=owner)
    user = cluster.create(build("Ledger", "user", spec=NAMES_SECRET))
    unrelated = create(cluster, "unrelated")
    ledger = cluster.create(build("Ledger", "db", metadata=HELD, spec=NAMES_SECRET))
    waiting = [owner, secret, user]
    for document in (*waiting, unrelated):
        delete(cluster, document)
    begin_deletion(cluster, ledger)
    assert cluster.undo(**PRUNE, privileged=True, replace=True, accept_loss=True) == 1
    assert cluster.read(unrelated)
    assert not any(map(cluster.read, waiting))
    if not finish_deletions:
        cluster.delete(ledger, by="")  # As the runbook does
    cluster.undo(**PRUNE, finish_deletions=finish_deletions)
    assert all(map(cluster.read, waiting))


def test_named_secret_is_neither_reverted_nor_replaced(cluster):
    edited = create(cluster, "edited")
    replaced = create(cluster, "replaced")
    spec = {"secrets": ["edited", "replaced"]}
    ledger = cluster.create(build("Ledger", "db", metadata=HELD, spec=spec))
    cluster.update(edited, "argo", data={"a": "bmV3"})
    delete(cluster, replaced)
    create(cluster, "replaced", value="bmV3")
    begin_deletion(cluster, ledger)
    assert cluster.undo("shop/edited", "shop/replaced", replace=True) == 1
    assert cluster.calls == []


def test_secret_returns_once_a_running_operator_has_finished_without_it(cluster):
    secret, ledger = strand_without_secret(cluster)

    def finish(sleeps):
        if sleeps == 4:
            cluster.delete(ledger, by="")

    count_sleeps(cluster, finish)
    assert cluster.undo("shop/broker") == 0
    assert cluster.read(secret)


@pytest.mark.parametrize("is_selected", [True, False])
@pytest.mark.parametrize("error", [UNAVAILABLE, FORBIDDEN])
@pytest.mark.parametrize(("spec", "is_held"), [(NAMES_SECRET, True), ({}, False)], ids=str)
def test_copy_of_an_unreadable_object_says_which_secret_it_names(
    cluster, spec, is_held, error, is_selected
):
    secret, _ = strand_without_secret(cluster, spec)
    cluster.errors["get", "/ledgers"] = error
    if is_selected:
        cluster.undo(**PRUNE)
    else:
        cluster.undo("shop/broker")
    assert bool(cluster.read(secret)) != is_held


def test_unreadable_object_without_a_finalizer_holds_no_secret_back(cluster):
    secret = create(cluster, "broker")
    delete(cluster, secret)
    delete(cluster, cluster.create(build("Ledger", "db", spec=NAMES_SECRET)))
    cluster.errors["get", "/ledgers"] = UNAVAILABLE
    assert cluster.undo("shop/broker") == 0
    assert cluster.read(secret)


def test_object_of_a_terminating_crd_holds_its_secret_back(cluster):
    secret = create(cluster, "broker")
    cluster.create(build("Ledger", "db", metadata=HELD, spec=NAMES_SECRET))
    delete(cluster, secret)
    cluster.delete_definition(objects_lost=OBJECTS_UNREADABLE)
    assert cluster.undo("shop/broker") == 1
    assert not cluster.read(secret)
