"""`undo` deletes nothing live that it cannot replace, and Ctrl-C leaves nothing half done."""

import re
import signal
import threading
import time

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.cluster.status import Status
from countersign.features.undo.cli.apply.quotas import fits_quota_without
from countersign.kube.document import get_uid
from tests.features.undo.cli._history import CONFLICT, IMMUTABLE, build
from tests.features.undo.cli._released import Cluster, replace_pvc_of_a_workload
from tests.features.undo.cli._retained import build_manifest
from tests.support.objects import KIRO

POLICY = """The configmaps "settings" is invalid: : ValidatingAdmissionPolicy 'a' with binding 'a' denied request: withdrawn"""
QUOTA = 'configmaps "settings" is forbidden: exceeded quota: q, requested: {0}={1}, used: {0}={2}, limited: {0}={3}'
REVERSE = re.compile(r"undo (undo-\w+) --created")


def deny(answer):
    raise KubectlError(answer, answer)


def build_quota_denial(used, limit):
    return f"Error from server (Forbidden): {QUOTA.format('configmaps', 1, used, limit)}"


@pytest.fixture
def newer(shop):
    """A person's immutable ConfigMap, with the name of one that the agent has deleted."""
    made = shop.create(shop.add_deleted_configmap() | {"data": {"a": "2"}})

    def keep_immutable(document):
        if get_uid(document) == get_uid(made):
            deny(IMMUTABLE)

    shop.mutate = keep_immutable
    return made


@pytest.fixture
def press_ctrl_c():
    """Returns once the main thread has had time to react."""

    def press():
        before = signal.getsignal(signal.SIGINT)
        signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
        while signal.getsignal(signal.SIGINT) is before:
            threading.Event().wait(0.01)
        threading.Event().wait(0.2)

    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield press
    signal.signal(signal.SIGINT, previous)


@pytest.fixture
def disks(monkeypatch):
    return Cluster(monkeypatch)


def intercept(monkeypatch, cluster, verb, part, action, *, dry_runs=False):
    """Runs `action` before each such request."""
    send = cluster.send_raw_request

    def send_after_action(*request):
        is_meant = request[0] == verb and part in request[1]
        if is_meant and (dry_runs or "dryRun" not in request[1]):
            action()
        return send(*request)

    monkeypatch.setattr(cluster, "send_raw_request", send_after_action)


def only_once(action):
    actions = [action]
    return lambda: actions and actions.pop()()


def read_workload_uid(cluster):
    return get_uid(cluster.get_objects_by_name("statefulsets").get("db"))


# --- replacements ---


@pytest.mark.parametrize("verbs", [["create", "replace"], ["create"], ["replace"]])
def test_object_stays_if_a_policy_denies_its_old_version(shop, newer, verbs):
    shop.admit = lambda verb, _: verb in verbs and deny(POLICY)
    assert (shop.undo(replace=True), shop.calls, shop.read(newer)) == (1, [], newer)
    assert "denied request: withdrawn" in shop.shown


def test_full_quota_is_no_obstacle_and_is_awaited(shop, newer, monkeypatch):
    shop.admit = lambda verb, _: verb == "create" and deny(build_quota_denial(5, 5))
    monkeypatch.setattr(time, "sleep", lambda _: setattr(shop, "admit", lambda *_: None))
    assert (shop.undo(replace=True), shop.read(newer)["data"]) == (0, {"a": "1"})


def test_object_stays_if_the_quota_would_still_be_exceeded(shop, newer):
    shop.admit = lambda verb, _: verb == "create" and deny(build_quota_denial(6, 5))
    assert (shop.undo(replace=True), shop.calls, shop.read(newer)) == (1, [], newer)


@pytest.mark.parametrize(
    ("resource", "requested", "fits"),
    [
        ("requests.storage", "5Gi", True),
        ("requests.storage", "5500Mi", False),
        ("fast.storageclass.storage.k8s.io/requests.storage", "5Gi", True),
        ("slow.storageclass.storage.k8s.io/requests.storage", "5Gi", False),
    ],
)
def test_quota_has_room_for_as_much_as_the_live_pvc_uses(resource, requested, fits):
    size = {"requests": {"storage": "5Gi"}}
    live = build_manifest("PersistentVolumeClaim", "data", storageClassName="fast", resources=size)
    status = Status(403, "Forbidden", QUOTA.format(resource, requested, "10Gi", "10Gi"))
    assert fits_quota_without(status, live) is fits


def test_failed_creation_names_what_was_deleted_and_can_be_reversed(shop, newer):
    shop.admit = lambda verb, _: verb == "create" and not shop.read(newer) and deny(POLICY)
    assert shop.undo(replace=True) == 1
    assert "not created again: ConfigMap shop/settings." in shop.shown
    shop.admit = lambda *_: None
    assert shop.undo(REVERSE.search(shop.shown)[1], created=True) == 0
    assert shop.read(newer)["data"] == {"a": "2"}


def test_version_that_is_written_during_a_replacement_is_saved_too(shop, newer, monkeypatch):
    change = only_once(lambda: shop.update(newer, by="", metadata={"labels": {"a": "b"}}))
    intercept(monkeypatch, shop, "delete", "/shop/configmaps/", change)
    assert (shop.undo(replace=True), shop.read(newer)["data"]) == (0, {"a": "1"})
    assert shop.undo(REVERSE.search(shop.shown)[1], created=True, replace=True) == 0
    assert shop.read(newer)["metadata"]["labels"] == {"a": "b"}


def test_conflict_halfway_through_a_pvc_replacement_is_retried(disks, monkeypatch):
    intercept(monkeypatch, disks, "delete", "/statefulsets/", only_once(lambda: deny(CONFLICT)))
    assert replace_pvc_of_a_workload(disks) == 0
    assert disks.get_bound_pvcs() == {"data-0": "pv-shop-1-0"}


@pytest.mark.parametrize("kind", ["statefulsets", "persistentvolumeclaims"])
def test_workload_stays_if_it_or_its_pvc_could_not_be_created(disks, monkeypatch, kind):
    intercept(monkeypatch, disks, "create", kind, lambda: deny(POLICY), dry_runs=True)
    assert (replace_pvc_of_a_workload(disks), read_workload_uid(disks)) == (1, "newer")
    assert (disks.get_bound_pvcs(), disks.patches) == ({"data-0": "new-data-0"}, {})


def test_workload_stays_while_the_deletion_of_its_pvc_needs_approval(disks, monkeypatch):
    needs_approval = "Error from server (Forbidden): it needs approval"
    intercept(monkeypatch, disks, "delete", "claims/", lambda: deny(needs_approval), dry_runs=True)
    with pytest.raises(KubectlError, match="needs approval"):
        replace_pvc_of_a_workload(disks)
    assert read_workload_uid(disks) == "newer"


# --- Services and statuses ---


def build_load_balancer(selector, health_port):
    spec = {"type": "LoadBalancer", "selector": {"app": selector}}
    return build("Service", "edge", spec=spec | {"healthCheckNodePort": health_port})


def test_service_keeps_its_immutable_values(shop):
    shop.delete(shop.create(build_load_balancer("old", 30001)))
    newer = shop.create(build_load_balancer("new", 30002))
    assert (shop.undo(replace=True), shop.calls) == (0, [("replace", "edge")])
    assert shop.read(newer)["spec"] == build_load_balancer("old", 30002)["spec"]
    assert "health check port 30002 instead of 30001" in shop.shown


def test_load_balancer_is_never_deleted_for_a_replacement(shop):
    shop.delete(shop.create(build_load_balancer("old", 30001)))
    shop.create(build_load_balancer("new", 30002))
    shop.admit = lambda verb, _: verb == "replace" and deny(IMMUTABLE)
    assert (shop.undo(replace=True), shop.calls) == (1, [])


def test_service_gives_up_only_the_port_that_is_taken(shop):
    ports = [{"port": 80, "nodePort": 30080}, {"port": 443, "nodePort": 30443}]
    spec = {"clusterIP": "10.0.0.1", "ports": ports, "selector": {"app": "web"}}
    service = shop.create(build("Service", "web", spec=spec))
    shop.delete(service)

    def allocate(document):
        if document["spec"]["ports"][1].setdefault("nodePort", 31000) == 30443:
            deny(
                'The Service "web" is invalid: spec.ports[1].nodePort: Invalid value: 30443: provided port is already allocated'
            )

    shop.mutate = allocate
    assert (shop.undo(), "with node port 31000 instead of 30443," in shop.shown) == (0, True)
    assert shop.read(service)["spec"] == spec | {
        "ports": [ports[0], ports[1] | {"nodePort": 31000}]
    }


@pytest.mark.parametrize(("written", "left"), [("", "Running"), ("CreateFailed", "CreateFailed")])
def test_status_that_a_controller_has_written_since_the_restore_stays(
    shop, monkeypatch, written, left
):
    ledger = shop.create(build("Ledger", "books", spec={}, status={"phase": "Running"}))
    shop.delete(ledger)
    if written:
        write = only_once(lambda: shop.update(ledger, by="", status={"phase": written}))
        intercept(monkeypatch, shop, "replace", "/status", write)
    assert (shop.undo(), shop.read(ledger)["status"]) == (0, {"phase": left})


# --- Ctrl-C ---


def test_ctrl_c_starts_no_new_deletion(shop, press_ctrl_c):
    made = [shop.create(build("ConfigMap", f"new-{number}"), KIRO) for number in range(60)]
    shop.meanwhile = press_ctrl_c
    with pytest.raises(KeyboardInterrupt):
        shop.undo(created=True)
    assert 0 < len(shop.calls) <= 16
    assert "run the same command again" in shop.shown
    assert shop.undo(REVERSE.search(shop.shown)[1], created=True) == 0
    assert all(map(shop.read, made))


@pytest.mark.parametrize("goes_on", [True, False])
def test_interrupted_restore_can_be_continued_or_reversed(shop, press_ctrl_c, goes_on):
    lost = [shop.add_deleted_configmap(f"lost-{number}") for number in range(40)]
    shop.meanwhile = press_ctrl_c
    with pytest.raises(KeyboardInterrupt):
        shop.undo()
    assert 0 < len(shop.calls) <= 16
    if goes_on:
        assert shop.undo() == 0
    else:
        assert shop.undo(REVERSE.search(shop.shown)[1], created=True) == 0
    assert [bool(shop.read(document)) for document in lost] == [goes_on] * 40


def test_ctrl_c_finishes_the_replacement_of_an_object(shop, newer, monkeypatch, press_ctrl_c):
    intercept(monkeypatch, shop, "delete", "/shop/configmaps/", press_ctrl_c)
    with pytest.raises(KeyboardInterrupt):
        shop.undo(replace=True)
    assert shop.read(newer)["data"] == {"a": "1"}


@pytest.mark.parametrize(
    ("verb", "kind"),
    [("delete", "statefulsets"), ("delete", "claims/"), ("create", "persistentvolumeclaims")],
)
def test_ctrl_c_finishes_the_replacement_of_a_pvc(disks, monkeypatch, press_ctrl_c, verb, kind):
    intercept(monkeypatch, disks, verb, kind, only_once(press_ctrl_c))
    with pytest.raises(KeyboardInterrupt):
        replace_pvc_of_a_workload(disks)
    assert disks.get_bound_pvcs() == {"data-0": "pv-shop-1-0"}
    assert read_workload_uid(disks) not in ("", "newer")


def test_second_ctrl_c_exits_at_once_and_names_what_is_deleted(
    shop, newer, monkeypatch, press_ctrl_c
):
    has_exited = threading.Event()

    def hang():
        press_ctrl_c()
        signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
        has_exited.wait()
        deny("too late")

    intercept(monkeypatch, shop, "create", "/shop/configmaps", hang)
    with pytest.raises(SystemExit, match="130"):
        shop.undo(replace=True)
    shown = shop.shown
    has_exited.set()
    assert (shop.read(newer), "not created again: ConfigMap shop/settings" in shown) == ({}, True)
    assert REVERSE.search(shown)


# --- dry runs ---


def test_dry_run_asks_nothing_and_writes_nothing(shop):
    shop.add_deleted_configmap()
    before = dict(shop.objects)
    assert (shop.undo(dry_run=True, answers=[]), shop.objects) == (0, before)
    assert "restore   ConfigMap shop/settings" in shop.shown


def test_dry_run_names_what_would_stay_missing(shop):
    pod = {"volumes": [{"secret": {"secretName": "password"}}]}
    shop.delete(shop.create(build("Deployment", "web", spec={"template": {"spec": pod}})))
    assert (shop.undo(dry_run=True), shop.calls) == (1, [])
    assert "Missing: Secret shop/password" in shop.shown
