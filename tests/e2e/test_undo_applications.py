"""Somebody deletes all or a part of a random application, and Alice runs what `undo` lists.

- With exit status 0, no restored object lacks anything that it needs.
- With any exit status, nothing that was live is gone or changed.
- With exit status 1, something really is missing.

A seed decides the application, who deletes, and how. Set UNDO_MODEL_SEED and UNDO_MODEL_STEPS for
other seeds and more of them.
"""

import os
import random
import re

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import unique_name
from tests.demo.person import ShellUser
from tests.e2e._applications import Application, list_losses
from tests.e2e._recording import find_webhook_entry, wait_until_recording
from tests.e2e._versions import list_entries

ACCIDENTS = ("uninstall", "database", "objects", "namespace", "workloads")
FIRST_SEED = int(os.environ.get("UNDO_MODEL_SEED", "1"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("UNDO_MODEL_STEPS", len(ACCIDENTS))))
AGENT = "rogue"


class Round:
    """`machine` is a ServiceAccount that plays both the operator and a GitOps tool."""

    def __init__(self, cluster, environment, machine, seed):
        self.cluster = cluster
        self.machine = machine
        self.dice = random.Random(seed)
        self.accident = ACCIDENTS[seed % len(ACCIDENTS)]
        self.application = Application(self.dice, cluster.inside(environment))
        self.namespace = self.application.namespace
        self.deleters = set()
        self.requests = []

    def install(self, folder):
        application = self.application
        for name in ("web", "worker")[: self.dice.randint(1, 2)]:
            application.draw_workload(name)
        if self.dice.random() < 0.25:
            application.add_external_service()
        if self.accident == "uninstall" or self.dice.random() < 0.3:
            application.draw_release()
        if self.accident == "database" or self.dice.random() < 0.3:
            application.draw_database()
        application.install(self.cluster, self.machine, folder)
        if application.database:
            waiting.until(
                lambda: application.group in str(find_webhook_entry(self.cluster)),
                "the operator was to discover the new API group",
            )
        wait_until_recording(self.cluster, self.namespace)

    def uninstall(self):
        """Other tests must not meet its cluster-scoped objects."""
        for url in filter(is_cluster_scoped, self.application.paths):
            self.cluster.delete("admin", url)

    def cause_accident(self):
        application = self.application
        users = self.dice.sample(("alice", self.machine, AGENT), 2)
        print(f"accident: {self.accident}")
        match self.accident:
            case "uninstall":
                user = self.dice.choice(("alice", self.machine))
                done = self.cluster.helm(user, "uninstall", "shop", "-n", self.namespace)
                assert done.returncode == 0, done.stderr
                for url in application.release:
                    self.cluster.api.wait_gone(url)
            case "database":
                self.delete(users[0], application.database)
            case "namespace":
                self.delete(users[0], path("namespaces", self.namespace))
            case "workloads":
                for url in application.objects:
                    if re.search("/(apps|batch|services)/", url):
                        self.delete(users[0], url)
            case "objects":
                # Endpoints go with their Service.
                candidates = [url for url in application.paths if "/endpoints/" not in url]
                victims = self.dice.sample(candidates, len(candidates) // 2 + 1)
                for url in sorted(victims, key=is_cluster_scoped):
                    self.delete(self.dice.choice(users), url)

    def delete(self, user, url):
        if user == AGENT and is_cluster_scoped(url):
            user = "alice"
        if "/customresourcedefinitions/" in url:  # Otherwise its objects would not be recorded.
            self.delete(user, self.application.database)
        policy = "Background"
        if "/apps/" in url:
            policy = self.dice.choice(("Background", "Foreground"))
        print(f"{user} deletes {url} ({policy})")
        self.deleters.add(user)

        def send():
            return self.cluster.send(user, "DELETE", url, {"propagationPolicy": policy})

        answer = send()
        if answer.outcome == "Pending":
            self.requests.append(answer.request)
            self.cluster.approve(answer.request)
            self.cluster.wait_for(answer.request, "Approved")
            answer = send()
        assert answer.ok or answer.status == 404, answer
        self.cluster.api.wait_gone(url, timeout=120)
        if url == self.application.database:
            for child in self.application.children:
                self.delete(self.machine, child)

    def wait_until_recorded(self, deleted):
        """The webhook writes its copies just after it has answered."""
        uids = []
        for url, document in deleted.items():
            if not is_cluster_scoped(url) and "/endpoints/" not in url:
                uids.append(document["metadata"]["uid"])

        def are_recorded():
            entries = str(list_entries(self.cluster, self.namespace))
            return all(uid in entries for uid in uids)

        waiting.until(are_recorded, "the deletions were to be recorded")

    def reuse_a_name(self, deleted):
        """Before anybody runs `undo`, somebody may create another object under a deleted name."""
        candidates = [url for url in self.application.objects if url in deleted]
        candidates = [url for url in candidates if re.search("/(configmaps|secrets)/", url)]
        if not candidates or self.accident == "namespace" or self.dice.random() > 0.25:
            return
        url = self.dice.choice(candidates)
        print(f"admin creates another {url}")
        newer = self.application.objects[url] | {"data": {"key": "bmV3"}}
        self.cluster.api.create(url.rpartition("/")[0], newer)

    def list_selections(self, alice):
        """The first column of the rows about this namespace, and an agent's other deletions."""
        listed = alice.run("kubectl countersign undo")
        print(f"$ undo\n{listed.text}")
        assert listed.code == 0
        cells = [line.partition("   ")[0] for line in listed.text.splitlines() if "   " in line]
        entries = list_entries(self.cluster, self.namespace)
        names = [self.namespace, *self.requests, *(entry["metadata"]["name"] for entry in entries)]
        selections = [cell for cell in cells if any(name in cell for name in names)]
        self.dice.shuffle(selections)
        if AGENT in self.deleters:
            selections.append(f"--by {AGENT} -n {self.namespace}")
        return selections

    def undo_and_check(self, alice, selection, original):
        """Returns the exit status."""
        application = self.application
        before = application.read(self.cluster.api)
        ran = alice.run(f"kubectl countersign undo {selection} --yes --privileged", timeout=240)
        print(f"$ undo {selection}\n{ran.text}exit status {ran.code}")
        after = application.read(self.cluster.api)
        losses = list_losses(before, after)
        assert not losses, losses
        if ran.code == 0:
            unmet = application.list_unmet_needs(after.keys() - before.keys(), after)
            assert not unmet, unmet
            return 0
        assert (ran.code, "Traceback" in ran.text) == (1, False)
        assert list_losses(original, after), "undo has failed, but nothing is missing"
        return 1

    def play(self, alice):
        original = self.application.read(self.cluster.api)
        self.cause_accident()
        left = self.application.read(self.cluster.api)
        deleted = {url: original[url] for url in original if url not in left}
        self.wait_until_recorded(deleted)
        self.reuse_a_name(deleted)
        selections = self.list_selections(alice)
        statuses = [self.undo_and_check(alice, selection, original) for selection in selections]
        if not any(statuses):
            # An empty list, or an undo that restores nothing, must not pass.
            live = self.application.read(self.cluster.api)
            absent = [url for url in deleted if url not in live and not is_cluster_scoped(url)]
            assert not absent, absent


def is_cluster_scoped(url):
    return "/namespaces/" not in url


@pytest.fixture(scope="module")
def environment(cluster):
    with cluster.protected("recorded", required=1) as name:
        url = path("protectedenvironments", name)
        cluster.api.patch(url, {"spec": {"recordDeletions": "Always"}})
        yield name


@pytest.fixture(scope="module")
def machine(cluster):
    name = unique_name("machine")
    return cluster.new_service_account(name, "cluster-admin", namespace=name)


@pytest.mark.parametrize("seed", SEEDS)
def test_exit_status_0_means_that_the_application_is_complete(
    cluster, environment, machine, tmp_path, seed
):
    played = Round(cluster, environment, machine, seed)
    try:
        played.install(tmp_path / "chart")
        played.play(ShellUser.at(cluster.paths, "alice", tmp_path / "alice"))
    finally:
        played.uninstall()
