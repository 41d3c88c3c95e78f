"""Seeded random histories of volumes: approvals, own work, `Always`, restores, second deletions,
a person's Retain, copied volumes, a missing hold, uninstallations, restarts, stale caches and
failing writes.

Each write of the operator that gives a disk up is checked against what people were promised:

- No disk is released before its deadline, except by `discard` or by the cap on own work. Time
  without an installation does not count.
- A volume that a person has set to Retain, has given to another PVC or has copied, stays.
- So do the volumes of a malformed record.

The operator sets a volume in use to Retain only for an approval or own work. An agent's deletion
finds its volumes on Retain, or for own work held. At the end, every other disk of a deleted PVC
must be gone.
"""

import json
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from random import Random

import pytest

from countersign.features.undo.history.entry import DELETE, HistoryEntry, ObjectLocation
from countersign.features.undo.volumes import own_work
from countersign.kube.api import ApiError
from countersign.kube.errors import CountersignError
from countersign.kube.times import parse_time
from tests.features.undo.volumes._retaining import (
    CLAIMS,
    DAY,
    OWN_WORK,
    annotate_retention_record,
    create_bound_pvc,
    is_held,
    is_marked,
    set_volume_phase,
)
from tests.support.objects import HOUR, MINUTE
from tests.support.operator import OperatorHarness
from tests.support.replicas import KIRO_USER, WebhookScenario, get_status_cause
from tests.support.world import build_api_path

CAP = 1
VOLUMES = "persistentvolumes"


@dataclass
class Disk:
    """What the test knows about a volume without asking the operator."""

    deadline: datetime
    must_stay: bool
    own_work_until: datetime | None
    was_deleted_as_own_work: bool = False
    may_stay: bool = False


class History:
    def __init__(self, seed):
        self.random = Random(seed)
        self.story = WebhookScenario()
        self.world = self.story.world
        self.disks = {}
        self.steps = []
        self.failure_rate = self.random.choice([0, 0, 0.2])
        self.keep = self.random.choice([1, 72]) * HOUR
        self.keep_always = self.random.choice([12, 96]) * HOUR
        self.story.update_spec(
            "protectedenvironments", "default", ownWork="24h", keepDeleted=f"{self.keep // HOUR}h"
        )
        self.is_always = False
        self.story.add_environment("prod", mode="Audit", keepDeleted=f"{self.keep_always // HOUR}h")
        self.restart_operator()

    def play(self, length):
        weights = {
            self.create_pvc: 4,
            self.delete_pvc_as_agent: 5,
            self.delete_namespace_as_agent: 2,
            self.delete_pvc_as_person: 2,
            self.switch_always: self.random.choice([0, 1, 1]),
            self.begin_undo: 3,
            self.create_restored_pvc: 3,
            self.give_volume_away: 1,
            self.set_retain_by_hand: 1,
            self.copy_volume: 1,
            self.lose_hold_for_a_while: 0.5,
            self.uninstall_for_a_while: 0.5,
            self.discard: 0.5,
            self.damage_record: 0.5,
            self.restart_operator: 1,
            self.wait: 5,
            self.act_unseen: 2,
        }
        if weights[self.switch_always]:
            self.switch_always()
        for step in self.random.choices(list(weights), list(weights.values()), k=length):
            self.steps.append(step.__name__)
            step()
            self.run_volume_controller()
            if self.random.random() < 0.8:
                self.run_operator(is_cache_stale=self.random.random() < 0.2)

    def finish(self):
        self.failure_rate = 0
        for name in self.list_records():
            if self.is_damaged(name):
                self.world.delete("configmaps", name, namespace="countersign")
                self.void_deadlines(self.disks)
        for pause in (MINUTE, 30 * DAY, MINUTE, 30 * DAY, MINUTE):
            self.story.wait(pause)
            self.run_operator()
        for name in set(self.list_volumes("Released", "Available", "Bound")) - set(
            self.list_in_use()
        ):
            assert self.disks[name].must_stay or self.disks[name].may_stay, (name, self.steps)

    # --- the check ---

    def check_write(self, path, document):
        if self.random.random() < self.failure_rate:
            raise ApiError(500, "told to fail")
        if f"/{VOLUMES}/" not in path:
            return
        name = document["metadata"]["name"]
        before = self.get_volume(name)
        disk = self.disks[name]
        records = [record for record in self.list_records() if name in self.read_record(record)]
        assert get_policy(document) == "Retain" or not disk.must_stay, (name, self.steps)
        if get_policy(before) != get_policy(document) == "Retain" and self.find_pvc(name):
            assert records or self.is_cache_stale, (name, self.steps)
        if is_kept(document) or not is_kept(before):
            return
        intact = [record for record in records if not self.is_damaged(record)]
        if any(self.has_annotation(record, "discard") for record in intact):
            return
        assert records == intact, (name, self.steps)
        if disk.was_deleted_as_own_work and self.count_disks_of_own_work() > CAP:
            return
        assert self.world.now >= disk.deadline, (name, self.steps)
        for record in records:
            if self.has_annotation(record, "undo") and not self.has_annotation(record, "undone"):
                until = parse_time(json.loads(self.read_record(record))["until"])
                assert self.world.now >= until + DAY, (name, self.steps)

    def promise(self, name, deadline):
        self.disks[name].deadline = max(self.disks[name].deadline, deadline)

    def promise_if_approved(self, name):
        """An approval's period holds once its record lists the PVC. Without that, the webhook also
        allows the deletion of a volume that is on Retain for another reason.
        """
        for record in self.list_records():
            has_ended = any(self.has_annotation(record, key) for key in ("discard", "unused"))
            if has_ended or self.is_damaged(record):
                continue
            stored = json.loads(self.read_record(record))
            is_listed = self.find_pvc(name)["uid"] in [pv["uid"] for pv in stored["volumes"]]
            if is_listed and "history" in stored:
                usable = parse_time(stored["history"]["usable"]) - MINUTE
                self.promise(name, min(usable, self.world.now) + self.keep)

    def void_deadlines(self, names):
        for name in self.disks.keys() & set(names):
            self.disks[name].deadline = self.world.now

    def count_disks_of_own_work(self):
        released = self.list_volumes("Released")
        retained = [name for name in released if get_policy(self.get_volume(name)) == "Retain"]
        return sum(self.disks[name].own_work_until is not None for name in retained)

    # --- the cluster ---

    def restart_operator(self):
        self.operator = OperatorHarness(self.world)
        self.operator.api.policy = self.check_write
        self.operator.watches.deliver_pending_events()

    def run_operator(self, *, is_cache_stale=False):
        operator = self.operator
        self.is_cache_stale = is_cache_stale
        for reconciler in (operator.lifecycle, operator.retention, operator.retention):
            if not is_cache_stale:
                operator.watches.deliver_pending_events()
            with suppress(CountersignError):
                operator.reconcile_once(reconciler, operator.memory.snapshot())
        self.run_volume_controller()

    def run_volume_controller(self):
        for name in self.list_volumes("Bound", "Released", "Available"):
            volume = self.get_volume(name)
            phase = "Released"
            if "uid" not in volume["spec"]["claimRef"]:
                phase = "Available"
            elif self.find_pvc(name):
                phase = "Bound"
            if phase == "Released" and is_held(volume) and self.world.has_volume_hold:
                continue
            if phase != volume["status"]["phase"]:
                set_volume_phase(self.world, name, phase)
            if phase == "Released" and get_policy(volume) == "Delete":
                self.world.delete(VOLUMES, name)
            if phase == "Bound" and is_marked(volume) and self.is_always:
                self.promise(name, self.world.now + self.keep_always)

    def wait(self):
        self.story.wait(self.random.choice([2 * MINUTE, 2 * HOUR, 13 * HOUR, DAY, 2 * DAY]))

    def switch_always(self):
        self.is_always = not self.is_always
        setting = "Always" if self.is_always else "OnApproval"
        self.story.update_spec("protectedenvironments", "prod", retainVolumes=setting)

    # --- agents and people ---

    def create_pvc(self):
        policy = self.random.choice(["Delete", "Delete", "Delete", "Retain"])
        metadata = self.random.choice([OWN_WORK, {}])
        name = create_bound_pvc(self.world, f"data-{len(self.disks)}-", policy=policy, **metadata)
        own_work_until = self.world.now + DAY if metadata else None
        self.disks[name] = Disk(self.world.now, policy == "Retain", own_work_until)

    def ask_as_agent(self, plural, name, namespace=""):
        """Whether the agent deletes now. If it needs approval, it gets it, and may not use it."""
        request = self.world.build_deletion_request(KIRO_USER, plural, name, namespace=namespace)
        answer = self.story.main.ask(request)
        if change_request := get_status_cause(answer, "changeRequest").partition("/")[2]:
            self.story.sign(change_request)
            self.run_operator()
            return self.random.random() < 0.7 and self.story.main.ask(request).allowed
        return answer.allowed

    def delete_pvc_as_agent(self):
        for name in self.draw(self.list_in_use()):
            pvc = self.find_pvc(name)
            if not self.ask_as_agent(CLAIMS, pvc["name"], "payments"):
                return
            disk = self.disks[name]
            assert is_kept(self.get_volume(name)), (name, self.steps)
            if "labels" in pvc and self.world.now <= disk.own_work_until:
                # Its creator's deletion ends the longer period of `Always`.
                disk.deadline = disk.own_work_until + min(DAY, self.keep)
                disk.was_deleted_as_own_work = True
                self.record_deletion(pvc)
            else:
                self.promise_if_approved(name)
            self.world.delete(CLAIMS, pvc["name"], namespace="payments")

    def record_deletion(self, pvc):
        place = ObjectLocation("", "v1", CLAIMS, "payments", pvc["name"])
        now, creator = self.world.now, KIRO_USER.username
        entry = HistoryEntry(
            pvc["uid"], now, now + DAY, DELETE, place, pvc["uid"], username=creator
        )
        path = build_api_path("configmaps", entry.name, namespace="countersign-history")
        self.world.put(path, {"metadata": {**entry.metadata(), "namespace": "countersign-history"}})

    def delete_namespace_as_agent(self):
        if self.ask_as_agent("namespaces", "payments"):
            for name in self.list_in_use():
                self.promise_if_approved(name)
            self.world.delete("namespaces", "payments")
            self.world.create("namespaces", "payments")

    def delete_pvc_as_person(self):
        for name in self.draw(self.list_in_use()):
            self.world.delete(CLAIMS, self.find_pvc(name)["name"], namespace="payments")

    def begin_undo(self):
        uid = self.world.get("namespaces", "payments")["metadata"]["uid"]
        released = self.list_volumes("Released")
        records = self.list_records()
        useful = [name for name in records if any(pv in self.read_record(name) for pv in released)]
        for name in self.draw(useful):
            self.update_record(
                name,
                lambda record: record["metadata"]["annotations"].pop(
                    "kube-countersign.dev/undone", None
                ),
            )
            self.annotate(name, undo=uid)

    def create_restored_pvc(self, *, is_seen=True):
        for name in self.draw(self.list_volumes("Available")):
            claim = self.get_volume(name)["spec"]["claimRef"]["name"]
            pvc = self.world.create(CLAIMS, claim, namespace="payments", spec={"volumeName": name})
            set_volume_phase(self.world, name, "Bound", uid=pvc["metadata"]["uid"])
            self.disks[name].was_deleted_as_own_work = False
            if is_seen:
                self.run_operator()
            # An operator that does not see the new PVC during the undo takes it for another one.
            annotations = self.get_volume(name)["metadata"].get("annotations", {})
            self.disks[name].may_stay |= pvc["metadata"]["uid"] not in str(annotations)

    def act_unseen(self):
        """People act while the operator is down, or while its cache lags."""
        self.wait()
        self.wait()
        if self.random.random() < 0.5:
            self.give_volume_away()
        else:
            self.create_restored_pvc(is_seen=False)
        self.run_volume_controller()
        self.run_operator(is_cache_stale=self.random.random() < 0.5)

    def give_volume_away(self):
        """Reserves a volume for a PVC with another name. A later step may create that PVC."""
        for name in self.draw(self.list_volumes("Released", "Available")):
            reference = {"namespace": "payments", "name": f"other-{len(self.steps)}"}
            volume = self.world.get(VOLUMES, name)
            volume["spec"]["claimRef"] = reference
            self.world.put(build_api_path(VOLUMES, name), volume)
            self.disks[name].must_stay = get_policy(self.get_volume(name)) == "Retain"

    def set_retain_by_hand(self):
        for name in self.draw(self.list_in_use()):
            volume = self.world.get(VOLUMES, name)
            if get_policy(volume) != "Retain":
                volume["spec"]["persistentVolumeReclaimPolicy"] = "Retain"
                self.world.put(build_api_path(VOLUMES, name), volume)
                self.disks[name].must_stay = True

    def copy_volume(self):
        """A backup tool brings another cluster's volume with our marks, on Retain, and its PVC."""
        for original in self.draw(self.list_volumes("Bound", "Released")):
            name = create_bound_pvc(self.world, f"data-{len(self.disks)}-", policy="Retain")
            volume = self.world.get(VOLUMES, name)
            source = self.get_volume(original)
            for member in {"labels", "annotations"} & source["metadata"].keys():
                text = json.dumps(source["metadata"][member])
                for key in {"name", "uid"} & source["spec"]["claimRef"].keys():
                    text = text.replace(
                        source["spec"]["claimRef"][key], volume["spec"]["claimRef"][key]
                    )
                volume["metadata"][member] = json.loads(text)
            self.world.put(build_api_path(VOLUMES, name), volume)
            self.disks[name] = Disk(self.world.now, must_stay=True, own_work_until=None)

    def lose_hold_for_a_while(self):
        """Once the operator has noticed, an agent deletes only what is on Retain."""
        self.run_operator()
        failure_rate, self.failure_rate = self.failure_rate, 0
        self.world.has_volume_hold = False
        self.create_pvc()
        self.story.wait(MINUTE)
        self.run_operator()
        for name in self.list_in_use():
            pvc = self.find_pvc(name)
            request = self.world.build_deletion_request(
                KIRO_USER, CLAIMS, pvc["name"], namespace="payments", dry_run=True
            )
            if self.story.main.ask(request).allowed:
                assert get_policy(self.get_volume(name)) == "Retain", (name, self.steps)
        self.world.has_volume_hold = True
        self.failure_rate = failure_rate

    def uninstall_for_a_while(self):
        """A person deletes a PVC meanwhile. The new installation creates `default` again."""
        self.delete_pvc_as_person()
        self.run_volume_controller()
        began = self.world.now
        self.story.wait(20 * DAY)
        for name in set(self.disks) - set(self.list_in_use()):
            if self.disks[name].deadline > began:
                self.disks[name].deadline += self.world.now - began
        default = self.world.get("protectedenvironments", "default")
        self.world.delete("protectedenvironments", "default")
        self.world.create("protectedenvironments", "default", spec=default["spec"])
        self.restart_operator()

    def discard(self):
        for record in self.draw(self.list_records()):
            self.void_deadlines([name for name in self.disks if name in self.read_record(record)])
            self.annotate(record, discard="true")

    def damage_record(self):
        for name in self.draw(self.list_records()):
            self.update_record(name, cut_off_last_character)
            self.operator.watches.deliver_pending_events()

    # --- reading and writing objects ---

    def draw(self, names):
        """One of the names, or none if there is none."""
        return self.random.sample(names, min(1, len(names)))

    def get_volume(self, name):
        return self.world.objects[build_api_path(VOLUMES, name)]

    def list_volumes(self, *phases):
        volumes = self.world.list_collection(build_api_path(VOLUMES))
        return [pv["metadata"]["name"] for pv in volumes if pv["status"]["phase"] in phases]

    def list_in_use(self):
        return list(filter(self.find_pvc, self.list_volumes("Bound")))

    def find_pvc(self, volume):
        """The metadata of the PVC that the volume is bound to, or None."""
        reference = self.get_volume(volume)["spec"]["claimRef"]
        pvc = self.world.get(CLAIMS, reference["name"], namespace="payments")
        if pvc is None or pvc["metadata"]["uid"] != reference.get("uid"):
            return None
        return pvc["metadata"]

    def list_records(self):
        records = self.world.list_collection(build_api_path("configmaps", namespace="countersign"))
        return [record["metadata"]["name"] for record in records]

    def get_record(self, name):
        return self.world.objects[build_api_path("configmaps", name, namespace="countersign")]

    def read_record(self, name):
        return self.get_record(name)["data"]["record"]

    def is_damaged(self, name):
        return not self.read_record(name).endswith("]}")

    def has_annotation(self, name, key):
        return f"kube-countersign.dev/{key}" in self.get_record(name)["metadata"]["annotations"]

    def update_record(self, name, change):
        self.world.update("configmaps", name, change, namespace="countersign")

    def annotate(self, name, **annotations):
        annotate_retention_record(self.world, name, **annotations)
        self.operator.watches.deliver_pending_events()


def cut_off_last_character(record):
    record["data"]["record"] = record["data"]["record"][:-1]


def is_kept(volume):
    return get_policy(volume) == "Retain" or is_held(volume)


def get_policy(volume):
    return volume["spec"]["persistentVolumeReclaimPolicy"]


@pytest.mark.parametrize("seed", range(40))
def test_no_disk_is_released_early_and_none_is_forgotten(seed, monkeypatch):
    monkeypatch.setattr(own_work, "_MAX_DISKS_PER_CREATOR", CAP)
    history = History(seed)
    history.play(50)
    history.finish()
