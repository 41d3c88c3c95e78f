"""`undo --wait` ends with 0 only when the workloads are ready, and says why one is not."""

import shlex
from datetime import timedelta

import pytest

from countersign.features.undo.cli import undo
from countersign.features.undo.cli.verify import readiness
from countersign.features.undo.cli.verify.rollouts import check_rollout
from tests.features.undo.cli._history import FORBIDDEN, build, refer_to
from tests.support.objects import KIRO, NOW

MINUTE = timedelta(minutes=1)
READY = {"observedGeneration": 1, "replicas": 1, "availableReplicas": 1, "updatedReplicas": 1}
STARTING = READY | {"availableReplicas": 0}
BAD_IMAGE = {"reason": "ImagePullBackOff", "message": "Back-off pulling\nimage"}


class FakeTime:
    """`events` maps a second to what happens then."""

    def __init__(self):
        self.seconds = 0
        self.events = {}

    def monotonic(self):
        return self.seconds

    def sleep(self, seconds):
        self.seconds += seconds
        if self.seconds in self.events:
            self.events.pop(self.seconds)()


@pytest.fixture(autouse=True)
def clock(monkeypatch):
    fake = FakeTime()
    monkeypatch.setattr(readiness, "time", fake)
    return fake


def build_workload(kind="Deployment", name="web", image="good", **spec):
    template = {"spec": {"containers": [{"name": "main", "image": image}]}}
    return build(kind, name, spec={"replicas": 1, "template": template, **spec})


def lose(shop, workload):
    shop.delete(shop.create(workload))
    return workload


def report_status(shop, clock, workload, status, second=1):
    clock.events[second] = lambda: shop.update(workload, by="", status=status)


def add_pod(shop, owner, name, labels, **status):
    metadata = {"labels": labels, "ownerReferences": [refer_to(owner) | {"controller": True}]}
    return shop.create(build("Pod", name, metadata=metadata, status=status))


def add_web_pod(shop, deployment="web", **status):
    replica_set = build("ReplicaSet", f"{deployment}-abc")
    return add_pod(shop, replica_set, f"{deployment}-abc-1", {"pod-template-hash": "abc"}, **status)


def add_warning(shop, about, reason, at="2026-01-01T00:00:00Z"):
    event = build("Event", reason, type="Warning", reason=reason, message="why", lastTimestamp=at)
    shop.create(event | {"involvedObject": refer_to(shop.read(about))})


def waiting_for(state):
    return [{"state": {"waiting": state}}]


# --- when a rollout is complete ---

ON_DELETE = {"updateStrategy": {"type": "OnDelete"}}
PARTITION = {"updateStrategy": {"rollingUpdate": {"partition": 1}}}
DAEMONS = {"desiredNumberScheduled": 2, "numberAvailable": 2, "updatedNumberScheduled": 2}


@pytest.mark.parametrize(
    ("kind", "spec", "status", "expected"),
    [
        ("Deployment", {}, {}, ""),
        ("Deployment", {"paused": True}, {}, ""),
        ("Deployment", {"replicas": 0}, {"replicas": 0, "availableReplicas": 0}, ""),
        ("Deployment", {}, {"availableReplicas": 0}, "0 of 1 pods are available"),
        ("Deployment", {}, {"updatedReplicas": 0}, "0 of 1 pods are up to date"),
        ("Deployment", {}, {"replicas": 2}, "it still has 2 pods instead of 1"),
        ("StatefulSet", {}, {"updatedReplicas": 0}, "0 of 1 pods are up to date"),
        ("StatefulSet", PARTITION, {"updatedReplicas": 0}, ""),
        ("StatefulSet", ON_DELETE, {"updatedReplicas": 0}, ""),
        ("StatefulSet", ON_DELETE, {"availableReplicas": 0}, "0 of 1 pods are available"),
        ("ReplicaSet", {}, {"updatedReplicas": 0}, ""),
        ("DaemonSet", {}, DAEMONS, ""),
        ("DaemonSet", {}, DAEMONS | {"numberAvailable": 1}, "1 of 2 pods are available"),
        ("DaemonSet", {}, DAEMONS | {"updatedNumberScheduled": 1}, "1 of 2 pods are up to date"),
    ],
)
def test_rollout_is_judged_by_its_counts(kind, spec, status, expected):
    workload = build_workload(kind, **spec) | {"status": READY | status}
    unready = check_rollout(workload)
    assert (unready.state if unready else "") == expected


def test_status_from_before_the_revert_does_not_count():
    workload = build_workload() | {"metadata": {"generation": 2}, "status": READY}
    assert "has not processed" in check_rollout(workload).state


# --- waiting ---


def test_wait_shows_progress_and_ends_as_soon_as_all_are_ready(shop, clock):
    report_status(shop, clock, lose(shop, build_workload()), READY, second=3)
    report_status(shop, clock, lose(shop, build_workload(name="api")), READY, second=7)
    assert (shop.undo(wait=MINUTE), clock.seconds) == (0, 7)
    assert shop.shown.splitlines()[-3:] == [
        "Workloads ready: 0 of 2. Waiting for Deployment shop/api, Deployment shop/web ...",
        "Workloads ready: 1 of 2. Waiting for Deployment shop/api ...",
        "Workloads ready: 2 of 2.",
    ]


def test_workload_that_fails_again_while_another_starts_is_not_ready(shop, clock):
    web = lose(shop, build_workload())
    report_status(shop, clock, web, READY)
    report_status(shop, clock, web, STARTING, second=3)
    report_status(shop, clock, lose(shop, build_workload(name="api")), READY, second=7)
    assert shop.undo(wait=MINUTE) == 1
    assert "Not ready: Deployment shop/web: 0 of 1 pods are available.\n" in shop.shown


@pytest.mark.parametrize("names", [(), ("shop/web",)])
@pytest.mark.parametrize("is_deleted", [True, False])
def test_repeated_command_waits_again(shop, clock, names, is_deleted):
    web = shop.create(build_workload())
    if is_deleted:
        shop.delete(web)
    else:
        shop.update(web, spec=build_workload(image="bad")["spec"])
    assert shop.undo(*names) == 0
    command = f"countersign undo {' '.join(names) or '--by kiro'}"
    assert f"get ready (nothing is restored twice), run:\n  {command} --wait\n" in shop.shown
    assert (shop.undo(*names, wait=MINUTE), clock.seconds) == (1, 60)
    assert shop.shown.endswith(
        f"0 of 1, after 1m.\nNext: To wait again, run:\n  {command} --wait=1m\n"
    )
    shop.update(web, by="", status=READY)
    assert shop.undo(*names, wait=MINUTE) == 0


@pytest.mark.parametrize(
    ("names", "selection"),
    [
        (["shop/password"], {}),
        ([], {"namespace": "shop", "by": "operator", "since": NOW}),
        ([], {"namespace": "shop", "all_deletions": True, "since": NOW}),
    ],
)
def test_repeated_command_waits_again_for_a_workload_that_returned_as_a_need(
    shop, names, selection
):
    database = shop.create(build_workload("StatefulSet", "db"))
    owned = {"ownerReferences": [refer_to(database)]}
    password = shop.create(build("Secret", "password", metadata=owned))
    for document, user in ((password, "operator"), (database, "erin")):
        shop.record("DELETE", document, {}, user, always=True)
        shop.delete(document, by="")
    for _ in range(2):
        assert shop.undo(*names, **selection, wait=MINUTE, privileged=True) == 1
        assert "Not ready: StatefulSet shop/db" in shop.shown


def test_ready_workloads_do_not_hide_an_object_that_is_not_undone(shop, clock):
    report_status(shop, clock, lose(shop, build_workload()), READY)
    shop.add_deleted_configmap()
    shop.create(build("ConfigMap", "settings", data={"a": "2"}))
    assert shop.undo(wait=MINUTE) == 1
    assert "Workloads ready: 1 of 1." in shop.shown


@pytest.mark.parametrize("options", [{}, {"created": True}, {"without": ["deploy/new"]}])
def test_workload_that_undo_leaves_or_deletes_is_not_awaited(shop, options):
    shop.add_deleted_configmap()
    shop.create(build_workload(name="new"), KIRO)
    for _ in range(2):
        assert shop.undo(wait=MINUTE, **options) == 0
        assert "none to wait for" in shop.shown


def test_suspended_job_is_named_until_it_is_resumed_and_is_not_awaited(shop, clock):
    job = lose(shop, build_workload("Job", "migrate"))
    for _ in range(2):
        assert (shop.undo(wait=MINUTE), clock.seconds) == (0, 0)
        assert """-n shop patch job migrate -p '{"spec":{"suspend":false}}'\n""" in shop.shown
    shop.update(job, by="", spec=job["spec"])
    assert (shop.undo(wait=MINUTE), "suspended" in shop.shown) == (0, False)


def test_restored_status_of_a_custom_resource_is_not_taken_for_readiness(shop):
    lose(shop, build("Ledger", "db", status={"conditions": [{"type": "Ready", "status": "True"}]}))
    assert shop.undo(wait=MINUTE, privileged=True) == 0
    assert "custom resources is not checked: Ledger shop/db." in shop.shown


def test_workload_that_is_deleted_during_the_wait_is_named(shop, clock):
    web = lose(shop, build_workload())
    clock.events[1] = lambda: shop.delete(web, by="")
    assert shop.undo(wait=MINUTE) == 1
    assert "shop/web: something has deleted it again." in shop.shown


def test_failed_read_neither_ends_the_wait_nor_counts_as_ready(shop, clock):
    web = lose(shop, build_workload())
    clock.events[1] = lambda: shop.errors.update({("get", "/deployments"): "connection refused"})
    report_status(shop, clock, web, READY, second=2)
    clock.events[20] = shop.errors.clear
    assert (shop.undo(wait=MINUTE), clock.seconds) == (0, 20)


# --- causes ---


@pytest.mark.parametrize(
    ("status", "cause"),
    [
        ({"containerStatuses": waiting_for(BAD_IMAGE)}, "ImagePullBackOff: Back-off pulling image"),
        (
            {
                "initContainerStatuses": waiting_for({"reason": "CrashLoopBackOff"}),
                "containerStatuses": waiting_for({"reason": "PodInitializing"}),
            },
            "CrashLoopBackOff",
        ),
        (
            {
                "conditions": [
                    {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
                ]
            },
            "Unschedulable",
        ),
        ({"containerStatuses": waiting_for({"reason": "ContainerCreating"})}, "FailedMount: why"),
    ],
)
def test_cause_in_a_pod_is_printed_once_during_the_wait_and_at_its_end(shop, clock, status, cause):
    report_status(shop, clock, lose(shop, build_workload()), STARTING)
    pod = add_web_pod(shop, **status)
    add_warning(shop, pod, "FailedMount", at="2026-01-02T00:00:00Z")
    add_warning(shop, pod, "FailedScheduling")
    add_web_pod(shop, "web-other", containerStatuses=waiting_for({"reason": "OfAnotherWorkload"}))
    assert shop.undo(wait=MINUTE) == 1
    assert shop.shown.count(f" Pod web-abc-1: {cause}\n") == 2


def test_paused_deployment_is_named_with_the_command_that_resumes_it(shop):
    lose(shop, build_workload(paused=True))
    assert shop.undo(wait=timedelta()) == 1
    assert "run: kubectl -n shop rollout resume deployment/web\n" in shop.shown


def test_failed_creation_is_named_for_a_user_who_may_not_list_pods_or_events(shop, clock):
    failure = {"type": "ReplicaFailure", "status": "True", "message": "exceeded quota"}
    report_status(shop, clock, lose(shop, build_workload()), STARTING | {"conditions": [failure]})
    shop.errors |= {("get", "/pods"): FORBIDDEN, ("get", "/events"): FORBIDDEN}
    assert shop.undo(wait=MINUTE) == 1
    assert "shop/web: 0 of 1 pods are available. exceeded quota\n" in shop.shown


def test_failed_creation_of_a_stateful_sets_pod_comes_from_its_event(shop, clock):
    database = lose(shop, build_workload("StatefulSet", "db"))
    report_status(shop, clock, database, STARTING)
    clock.events[2] = lambda: add_warning(shop, database, "FailedCreate")
    assert shop.undo(wait=MINUTE) == 1
    assert "shop/db: 0 of 1 pods are available. FailedCreate: why\n" in shop.shown


@pytest.mark.parametrize(
    ("revision", "spec", "is_blocking"),
    [("db-bad", {}, True), ("db-good", {}, False), ("db-bad", PARTITION, False)],
)
def test_pod_that_blocks_a_reverted_stateful_set_is_named(shop, clock, revision, spec, is_blocking):
    database = shop.create(build_workload("StatefulSet", "db", **spec))
    shop.update(database, spec=build_workload(image="bad", **spec)["spec"])
    labels = {"controller-revision-hash": revision}
    add_pod(shop, database, "db-0", labels, containerStatuses=waiting_for(BAD_IMAGE))
    add_pod(shop, database, "db-1", labels, conditions=[{"type": "Ready", "status": "True"}])
    report_status(shop, clock, database, STARTING | {"updateRevision": "db-good"})
    assert shop.undo(wait=MINUTE) == 1
    assert ("run: kubectl -n shop delete pod db-0\n" in shop.shown) is is_blocking


# --- the command line ---


@pytest.fixture
def run(shop, monkeypatch):
    monkeypatch.setattr(undo, "build_kubectl", lambda _, **__: shop)
    monkeypatch.setattr(undo, "SystemClock", lambda: shop)
    lose(shop, build_workload())
    return lambda line: undo.undo_command(shlex.split(line))


@pytest.mark.parametrize(
    ("line", "seconds"),
    [("--wait shop/web", 300), ("shop/web --wait", 300), ("--wait=1m30s shop/web", 90)],
)
def test_wait_takes_a_duration_only_after_an_equals_sign(run, clock, line, seconds):
    assert (run(f"{line} --yes"), clock.seconds) == (1, seconds)


@pytest.mark.parametrize(
    ("flag", "remedy"),
    [("--wait 10m", "--wait=10m"), ("--wait=10", "like 90s"), ("--wait=", "like 90s")],
)
def test_wrong_duration_is_an_error_before_anything_is_restored(shop, run, capsys, flag, remedy):
    with pytest.raises(SystemExit) as caught:
        run(f"shop/web {flag} --yes")
    assert (caught.value.code, remedy in capsys.readouterr().err, shop.calls) == (2, True, [])
