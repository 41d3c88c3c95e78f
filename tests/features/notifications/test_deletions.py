"""`on_deletion` learns of each namespace, PVC and CRD that was deleted without approval.

The real finder reads history entries, which the tests write as the webhook does.
"""

import re
from contextlib import suppress
from datetime import timedelta
from itertools import count

import pytest

from countersign.features.notifications.known_addresses import KNOWN_SECRET
from countersign.features.notifications.recipients import parse_recipients
from countersign.features.undo.history.approved_deletions import ApprovedDeletionScope
from countersign.features.undo.history.entry import DELETE, LABEL_RUN, HistoryEntry, ObjectLocation
from countersign.features.undo.volumes.record import DeletionRecord
from countersign.kube.api import ApiError
from countersign.kube.errors import CountersignError
from countersign.kube.times import format_time, render_time
from tests.support.metrics import read_metric_samples
from tests.support.notifications import FakeNotificationSender, NotificationHarness
from tests.support.objects import HOUR, MINUTE
from tests.support.replicas import WebhookScenario

CHAT, PAGER = "a://chat", "a://pager"
DAY = timedelta(days=1)
HISTORY = "/api/v1/namespaces/countersign-history/configmaps"
NAMESPACE_CONTROLLER = "system:serviceaccount:kube-system:namespace-controller"
COLLECTOR = "system:serviceaccount:kube-system:generic-garbage-collector"
CRDS = "customresourcedefinitions"
GROUPS = {CRDS: "apiextensions.k8s.io", "clusters": "example.com"}


class Scenario:
    def __init__(self, folder):
        self.world, self.post = WebhookScenario().world, FakeNotificationSender()
        self._folder, self._numbers = folder, count(1)
        self.restart()

    def restart(self):
        self.notifying = NotificationHarness(self.world, self._folder, self.post)
        self.operator = self.notifying.operator
        for document in self.world.list_collection(HISTORY):
            self.operator.watches.deliver_event(HISTORY, "ADDED", document)

    def set_addresses(self, **entries):
        self.notifying.write_addresses(**entries)
        self.run(MINUTE)

    def run(self, duration=2 * MINUTE, every=None):
        """Returns the messages that were sent, each with its URL."""
        every = every or (MINUTE if duration > 10 * MINUTE else timedelta(seconds=5))
        snapshot = self.world.snapshot()
        for _ in range(duration // every):
            self.world.now += every
            for reconciler in (self.notifying.addresses, self.notifying.request_reconciler):
                self.operator.reconcile_once(reconciler, snapshot)
            with suppress(CountersignError):
                self.operator.reconcile_once(self.notifying.deletions, snapshot)
        sent = [(url, f"{message.title}\n{message.text}") for url, message in self.post.sent]
        self.post.sent.clear()
        return sent

    def read_message(self, duration=2 * MINUTE):
        [(url, text)] = self.run(duration)
        assert url == CHAT
        return text

    def delete(self, resource, name, by="argo", age=30 * DAY, **fields):
        """Records a deletion. The object does not exist, unless `keep` is called too."""
        self.world.now += timedelta(milliseconds=1)
        namespace, _, name = name.rpartition("/")
        place = ObjectLocation(GROUPS.get(resource, ""), "v1", resource, namespace, name)
        now = self.world.now
        uid = f"uid-{name}" if resource == "namespaces" else f"uid-{next(self._numbers):012}"
        entry = HistoryEntry("", now, now + 7 * DAY, DELETE, place, uid, username=by, always=True)
        namespace_uid = f"uid-{namespace}" if namespace else ""
        return self.record(entry, namespace_uid=namespace_uid, created=now - age, **fields)

    def delete_pvc(self, name, by="argo", **fields):
        return self.delete("persistentvolumeclaims", name, by, **fields)

    def record(self, entry, **fields):
        entry = entry._replace(name=f"change-{next(self._numbers):012x}", **fields)
        metadata = entry.metadata()
        if entry.undo_run:
            metadata["labels"][LABEL_RUN] = entry.undo_run
        stored = self.world.put(f"{HISTORY}/{entry.name}", {"metadata": metadata})
        self.operator.watches.deliver_event(HISTORY, "ADDED", stored)
        return entry

    def expire(self, entry):
        self.world.drop(f"{HISTORY}/{entry.name}")
        self.operator.watches.deliver_event(HISTORY, "DELETED", {"metadata": {"name": entry.name}})

    def keep(self, entry, *, is_terminating=False):
        metadata = {"uid": entry.uid}
        if is_terminating:
            metadata["deletionTimestamp"] = render_time(entry.at)
        self.world.put(entry.place.api_path, {"metadata": metadata})

    def count_reads(self):
        return sum("/secrets" not in path for _, path in self.operator.api.calls)


@pytest.fixture
def scenario(tmp_path):
    scenario = Scenario(tmp_path)
    scenario.set_addresses(on_deletion=CHAT, everyone="a://everyone")
    return scenario


def list_commands(message):
    return re.findall(r"(?m)^kubectl countersign undo ?(.*)$", message)


def test_namespace_with_its_pvcs_is_one_item_and_is_announced_once(scenario):
    scenario.delete_pvc("shop/pruned-first", age=2 * DAY)
    shop = scenario.delete("namespaces", "shop")
    scenario.delete_pvc("shop/data", NAMESPACE_CONTROLLER)
    assert scenario.read_message().splitlines() == [
        "Deleted without approval on prod-eu-1: namespace shop",
        f"argo deleted namespace shop, PVC shop/data, PVC shop/pruned-first at {format_time(shop.at)}.",
        f"A cluster administrator can restore what was saved until {format_time(shop.until)}:",
        f"kubectl countersign undo {shop.name}",
    ]
    assert scenario.run(20 * MINUTE) == []
    scenario.restart()
    assert scenario.run(20 * MINUTE) == []


def test_crd_with_the_pvcs_of_its_objects_is_one_item(scenario):
    crd = scenario.delete(CRDS, "clusters.example.com", is_cluster_copy=True)
    for namespace in ("shop", "blog"):
        db = scenario.delete("clusters", f"{namespace}/db", owners=(crd.uid,), is_cluster_copy=True)
        pvc = scenario.delete_pvc(f"{namespace}/data", COLLECTOR, owners=(db.uid,))
    scenario.keep(pvc, is_terminating=True)
    assert scenario.run(MINUTE) == [], "the accident is not over"
    scenario.world.drop(pvc.place.api_path)
    message = scenario.read_message()
    assert "argo deleted CRD clusters．example．com at" in message
    assert "PVC blog/data, PVC shop/data went with that" in message
    assert list_commands(message) == [crd.name]


def test_pvc_that_went_with_its_owner_is_restored_with_it(scenario):
    db = scenario.delete("clusters", "shop/db")
    scenario.delete_pvc("shop/data", COLLECTOR, owners=(db.uid,))
    message = scenario.read_message()
    assert "argo deleted clusters shop/db at" in message
    assert list_commands(message) == [db.name]


@pytest.mark.parametrize(
    ("resource", "name"),
    [("configmaps", "shop/old"), ("persistentvolumeclaims", "shop/old"), ("namespaces", "old")],
)
def test_deleter_of_an_owner_is_not_said_to_have_deleted_the_pvc(scenario, resource, name):
    owner = scenario.delete(resource, name, "alice")
    scenario.delete("secrets", "shop/unrelated", "alice")
    between = scenario.delete("secrets", "shop/between", COLLECTOR, owners=(owner.uid,))
    scenario.delete_pvc("shop/data", COLLECTOR, owners=(between.uid,))
    summary = scenario.read_message().splitlines()[1]
    assert re.match(rf"alice deleted \w+ {name} at .*\. PVC shop/data went with that", summary)


def test_prune_within_a_namespace_is_restored_as_a_whole(scenario):
    first = scenario.delete("secrets", "shop/password")
    scenario.delete_pvc("shop/data")
    since = render_time(first.at)
    assert list_commands(scenario.read_message()) == [f"-n shop --all-deletions --since {since}"]


def test_pvc_that_owns_itself_is_announced(scenario):
    pvc = scenario.delete_pvc("shop/data", COLLECTOR, uid="own", owners=("own",))
    assert list_commands(scenario.read_message()) == [pvc.name]


def test_young_objects_and_other_kinds_are_left_out(scenario):
    scenario.delete("namespaces", "preview", age=DAY - MINUTE)
    scenario.delete("secrets", "shop/password")
    assert scenario.run() == []
    scenario.delete("namespaces", "staging", age=DAY)
    assert "namespace staging" in scenario.read_message()


def test_object_of_unknown_age_is_announced(scenario):
    entry = scenario.delete("namespaces", "shop")
    scenario.expire(entry)
    scenario.record(entry, created=None)
    assert "namespace shop" in scenario.read_message()


@pytest.mark.parametrize(
    ("resource", "name"),
    [("namespaces", "shop"), ("persistentvolumeclaims", "shop/data"), (CRDS, "a.example.com")],
)
def test_denied_attempt_is_not_announced_but_a_later_deletion_is(scenario, resource, name):
    denied = scenario.delete(resource, name, "dave")
    scenario.keep(denied)
    assert scenario.run(5 * MINUTE) == []
    reads = scenario.count_reads()
    assert (scenario.run(HOUR), scenario.count_reads()) == ([], reads)
    scenario.record(denied, at=scenario.world.now, username="argo")
    scenario.world.drop(denied.place.api_path)
    assert "\nargo deleted " in scenario.read_message()


def test_denied_attempt_on_a_namespace_is_not_blamed_for_a_pvc(scenario):
    scenario.keep(scenario.delete("namespaces", "shop", "dave"))
    pvc = scenario.delete_pvc("shop/data")
    message = scenario.read_message(3 * MINUTE)
    assert "argo deleted PVC shop/data at" in message
    assert list_commands(message) == [pvc.name]


def test_namespace_that_was_created_again_is_announced(scenario):
    scenario.keep(scenario.delete("namespaces", "shop")._replace(uid="new"))
    assert "namespace shop" in scenario.read_message()


def test_stuck_namespace_is_announced_once_it_is_gone_and_its_pvc_before(scenario):
    shop = scenario.delete("namespaces", "shop")
    scenario.keep(shop, is_terminating=True)
    scenario.delete_pvc("shop/data", NAMESPACE_CONTROLLER)
    assert scenario.run(4 * MINUTE) == []
    message = scenario.read_message(7 * MINUTE)
    assert "argo deleted PVC shop/data at" in message
    assert list_commands(message) == [shop.name]
    scenario.restart()
    assert scenario.run(HOUR) == []
    assert scenario.count_reads() <= 2 * 13, "two lists every five minutes"
    scenario.world.drop(shop.place.api_path)
    assert "argo deleted namespace shop at" in scenario.read_message(6 * MINUTE)


@pytest.mark.parametrize("mark", [{"is_approved": True}, {"undo_run": "undo-1"}], ids=str)
def test_intended_deletion_and_its_cascade_stay_unannounced_after_it_expires(scenario, mark):
    intended = scenario.delete("namespaces", "shop", "alice", always=False, **mark)
    second = {"is_approved": False, "undo_run": "", "at": intended.at + timedelta(seconds=1)}
    scenario.record(intended, always=True, **second)
    scenario.record(intended, always=False, **second)
    scenario.delete_pvc("shop/data", NAMESPACE_CONTROLLER)
    assert scenario.run() == []
    scenario.expire(intended)
    scenario.restart()
    assert scenario.run() == []


def test_approved_attempt_that_failed_does_not_hide_a_later_deletion(scenario):
    approved = scenario.delete("namespaces", "shop", "kiro", always=False, is_approved=True)
    scenario.keep(approved)
    assert scenario.run() == []
    scenario.record(approved, at=scenario.world.now, username="argo", is_approved=False)
    scenario.world.drop(approved.place.api_path)
    assert "argo deleted namespace shop" in scenario.read_message()


def test_what_a_tool_deletes_for_an_approved_change_is_not_announced(scenario):
    now = scenario.world.now
    shop = scenario.delete("namespaces", "shop")
    scope = ApprovedDeletionScope(frozenset({shop.uid}), "kiro", now, now + HOUR, unused=False)
    record = DeletionRecord("cr-1", shop.place, shop.uid, "kiro", now, shop.until, [], scope=scope)
    scenario.operator.accidents._retention_store.records[record.name] = record
    scenario.delete_pvc("shop/data", NAMESPACE_CONTROLLER)
    assert scenario.run() == []


def test_next_message_waits_15_minutes_across_a_restart_and_has_the_longest_lived_first(scenario):
    scenario.delete("namespaces", "first")
    scenario.read_message(MINUTE)
    young = scenario.delete("namespaces", "young", age=2 * DAY)
    assert scenario.run(5 * MINUTE) == []
    old = scenario.delete("namespaces", "old", age=400 * DAY)
    scenario.restart()
    assert scenario.run(9 * MINUTE) == []
    message = scenario.read_message()
    assert message.startswith("Deleted without approval on prod-eu-1: namespace old, and 1 more\n")
    assert list_commands(message) == [old.name, young.name]


@pytest.mark.parametrize("seconds", range(0, 40, 5))
def test_restart_at_any_moment_loses_nothing(scenario, seconds):
    scenario.delete("namespaces", "shop")
    before = scenario.run(timedelta(seconds=seconds))
    scenario.restart()
    assert len(before + scenario.run(20 * MINUTE)) in (1, 2)


@pytest.mark.parametrize("fault", ["address files", "watch", "live read"])
def test_what_cannot_be_read_after_a_restart_loses_and_repeats_nothing(scenario, fault, tmp_path):
    told = scenario.delete("namespaces", "told")
    scenario.read_message(20 * MINUTE)
    shop = scenario.delete("namespaces", "shop")
    scenario.restart()
    if fault == "address files":
        (tmp_path / "broken").mkdir()
    elif fault == "watch":
        scenario.operator.watches.deliver_event(HISTORY, "DELETED", {"metadata": told.metadata()})
        scenario.operator.watches.unheard = "not synced"
    else:
        scenario.operator.api.failing["GET", "/api/v1/namespaces"] = ApiError(500, "down")
    assert scenario.run() == []
    with suppress(FileNotFoundError):
        (tmp_path / "broken").rmdir()
    scenario.restart()
    assert list_commands(scenario.read_message()) == [shop.name]


def test_receiver_that_is_down_for_days_delays_no_other_and_misses_nothing(scenario):
    scenario.set_addresses(on_deletion=f"{CHAT}\n{PAGER}")
    scenario.post.broken = {PAGER}
    entries = []
    for name in ("shop", "blog"):
        entries.append(scenario.delete("namespaces", name))
        assert list_commands(scenario.read_message(20 * MINUTE)) == [entries[-1].name]
    assert scenario.run(2 * DAY, 2 * HOUR) == []
    failing = read_metric_samples(scenario.operator.metrics)
    assert failing["countersign_notification_addresses_failing"] == 1
    scenario.post.broken = set()
    [(url, message)] = scenario.run(HOUR)
    assert (url, set(list_commands(message))) == (PAGER, {entry.name for entry in entries})


def test_address_gets_only_the_deletions_since_it_was_last_set(scenario):
    scenario.post.broken = {CHAT}
    scenario.delete("namespaces", "queued")
    scenario.run()
    scenario.set_addresses(on_deletion="")
    scenario.post.broken = set()
    scenario.delete("namespaces", "while-removed")
    assert scenario.run(10 * MINUTE) == []
    scenario.notifying.write_addresses(on_deletion=CHAT)
    assert list_commands(scenario.read_message()) == []
    shop = scenario.delete("namespaces", "shop")
    scenario.notifying.write_addresses(on_deletion=f"{CHAT}\n{PAGER}")
    commands = sorted((url, list_commands(message)) for url, message in scenario.run())
    assert commands == [(CHAT, [shop.name]), (PAGER, [])]


def test_address_gets_a_first_message_and_its_removal_is_an_event(scenario):
    scenario.notifying.write_addresses(on_deletion=PAGER)
    [(url, message)] = scenario.run()
    assert url == PAGER
    assert "sends one when a namespace, PVC or CRD is deleted" in message
    assert [event["reason"] for event in scenario.operator.take_new_events()] == ["AddressRemoved"]
    recipients = parse_recipients({"on_deletion": CHAT}, scenario.post.check_url)
    assert not recipients.list_all_addresses()
    assert not recipients.find_user_addresses(["on_deletion", "on@deletion"], ())


def test_url_that_also_serves_reviewers_gets_the_deletion_as_a_message_of_its_own(scenario):
    scenario.delete("namespaces", "shop")
    scenario.run(timedelta(seconds=5))
    scenario.notifying.write_addresses(bob=CHAT)
    titles = sorted(text.split()[0] for _, text in scenario.run())
    assert titles == ["Deleted", "Notifications"]


def test_large_prune_takes_two_reads_and_one_short_message(scenario):
    for number in range(5000):
        name = f"{number % 1000:n>63}/{number:p>253}"
        scenario.delete_pvc(name, "u" * 500, age=DAY + number * MINUTE)
    reads = scenario.count_reads()
    scenario.world.now += MINUTE
    message = scenario.read_message(timedelta(seconds=20))
    assert scenario.count_reads() - reads == 2
    assert len(message) <= 2000
    shown = len(list_commands(message)) - 1
    assert f"And {1000 - shown} more" in message
    assert list_commands(message)[0].startswith(f"-n {999:n>63} ")
    secret = scenario.world.get("secrets", KNOWN_SECRET, namespace="countersign")
    assert len(str(secret["metadata"]["annotations"])) < 256 * 1024 / 2


def test_names_stay_text_and_out_of_the_command(scenario):
    hostile = "<!here> [x](https://evil.example) `id`\nkubectl countersign undo $(id)"
    pvc = scenario.delete_pvc("shop/www.evil.example", hostile)
    for name in ("a", "b"):
        scenario.delete_pvc(f"forged; id/{name}")
    message = scenario.read_message()
    assert not re.search(r"[<>\[\]`$]|evil\.example|://", message)
    assert sorted(list_commands(message)) == ["", pvc.name]


@pytest.mark.parametrize("text", ["{", "[]", '{"addresses": {"a": 1}}'])
def test_damaged_progress_does_not_stop_the_announcements(scenario, text):
    def damage(secret):
        secret["metadata"]["annotations"] = dict.fromkeys(secret["metadata"]["annotations"], text)

    scenario.world.update("secrets", KNOWN_SECRET, damage, namespace="countersign")
    scenario.restart()
    scenario.run()
    scenario.delete("namespaces", "shop")
    assert "namespace shop" in scenario.read_message()


def test_pvc_that_an_operator_deletes_beside_an_approval_is_not_announced(scenario):
    scenario.delete_pvc("shop/data-db-0", is_beside_approval=True)
    assert scenario.run() == []
