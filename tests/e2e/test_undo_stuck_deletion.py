"""Runs the blocks of docs/operations/stuck-deletion.md, beside an operator that deletes data."""

import random
import re
import shutil
from contextlib import ExitStack

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import claim, manifest, volume
from tests.docs.pages import load_page
from tests.e2e._applications import Application, get_collection, get_name
from tests.e2e._finalizers import FINALIZERS, Operator, is_terminating
from tests.e2e._installing import installed, recording_environment
from tests.e2e._undo_facts import erase_entries, get_contents, read_objects
from tests.e2e._undoing import run_listed_commands
from tests.support.person import ShellUser

pytestmark = pytest.mark.nightly

PAGE = load_page("docs/operations/stuck-deletion.md")
CHOOSE, SAVE, END, UNDO, APPLY, RECREATE = (block.text for block in PAGE.blocks("sh"))
SCOPES = dict(re.findall(r"(?m)^\| ([\w ]+) \| `(-.*)` \|$", PAGE.text))
[RETAIN] = [code for code in PAGE.inline_code() if code.startswith("kubectl patch pv")]


class Incident:
    """Alice has deleted an operator, and then its database. She follows the runbook."""

    def __init__(self, operator, alice, row):
        self.operator = operator
        self.api = operator.api
        self.application = operator.application
        self.alice = alice
        self.scope = SCOPES[row].replace("shop", self.application.namespace)
        self.original = self.read_contents()
        self._wait_for_garbage_collector()
        erase_entries(self.api, "")  # Otherwise `undo` would offer those of other tests.
        operator.remove("alice")
        self.stuck = operator.strand_database("alice")

    def _wait_for_garbage_collector(self):
        """It needs up to 30 seconds to learn of a new kind. Only then does it orphan anything."""
        document = self.application.objects[self.application.database]
        collection = get_collection(self.application.database)
        self.api.create(collection, document | {"metadata": {"name": "probe"}})
        probe = f"{collection}/probe"
        self.api.delete(probe, {"propagationPolicy": "Orphan"})
        self.api.wait_gone(probe, timeout=120)
        erase_entries(self.api, self.application.namespace)

    def read_contents(self):
        """A PVC's contents name its volume."""
        live = read_objects(self.api, [*self.application.paths, *self.operator.objects])
        return {url: get_contents(document) for url, document in live.items()}

    def read_saved_files(self):
        return {file: file.read_text() for file in self.alice.folder.glob("*/*.yaml")}

    def run(self, block):
        choice = CHOOSE.replace("databases.example.com", get_name(self.application.definition))
        ran = self.alice.run(choice.replace("--all-namespaces", self.scope) + block)
        print(f"{ran.text}exit status {ran.code}")
        self.operator.reconcile()
        return ran

    def run_with_failing_read(self, block, argument):
        real = shutil.which("kubectl", path=self.alice.environment["PATH"])
        script = self.alice.folder / "kubectl"
        script.write_text(f'#!/bin/sh\n[ "$2" != {argument} ] && exec {real} "$@"\n')
        script.chmod(0o755)
        return self.run(f"PATH=$PWD:$PATH\n{block}")

    def end_and_undo(self):
        assert self.run(SAVE).code == 0
        assert self.run(END).code == 0
        application = self.application
        for url in (self.stuck, *application.children, *application.claims.values()):
            self.api.wait_gone(url, timeout=120)
        saved = self.read_saved_files()
        self.run(SAVE)
        assert self.read_saved_files() == saved
        return {ran.code for ran in run_listed_commands(self.alice, self.operator)}

    def apply_and_check(self):
        assert self.run(APPLY).code == 0
        assert not self.operator.has_deleted_data
        assert self.read_contents() == self.original


@pytest.fixture(scope="module")
def environment(cluster):
    with recording_environment(cluster) as name:
        excluded = {"spec": {"excludedStorageClasses": ["scratch"]}}
        cluster.api.patch(path("protectedenvironments", name), excluded)
        yield name


@pytest.fixture
def cleanup():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def cause(cluster, environment, cleanup, tmp_path):
    def cause_incident(row, *features):
        story = {"custom resource", "owners", "disk goes with its owner", *features}
        application = Application(random.Random(1), story, cluster.inside(environment))
        cleanup.enter_context(installed(cluster, application, "admin", tmp_path / "chart"))
        operator = cleanup.enter_context(Operator(cluster, application).installed())
        return Incident(operator, ShellUser.at(cluster.paths, "alice", tmp_path / "alice"), row)

    return cause_incident


def add_unretained_volume(api, namespace):
    """The volume has the name of the namespace."""
    cache = claim("cache")
    disk = volume(namespace, policy="Delete", claimRef={"namespace": namespace, "name": "cache"})
    for document in (cache, disk):
        document["spec"]["storageClassName"] = "scratch"
    api.create(path("persistentvolumes"), disk)
    api.create(path("persistentvolumeclaims", namespace=namespace), cache)


def test_crd_whose_objects_have_no_copy_returns_once_all_is_saved_and_retained(cause):
    incident = cause("A CRD", "crd", "unreadable kind")
    application = incident.application
    assert incident.run(END).code != 0
    assert incident.run_with_failing_read(SAVE, "Secret").code != 0
    assert incident.run(END).code != 0
    said = incident.run(SAVE).text
    assert f"StatefulSet {application.namespace}/db" in said
    assert "/web" not in said
    assert incident.run_with_failing_read(END, "persistentvolumes").code != 0
    add_unretained_volume(incident.api, application.namespace)
    assert "these volumes are not retained" in incident.run(END).text
    assert is_terminating(incident.api, application.database)

    assert incident.run(RETAIN.replace("VOLUME", application.namespace)).code == 0
    assert 1 in incident.end_and_undo()
    assert not incident.api.exists(application.database)
    incident.apply_and_check()


def test_namespace_returns(cause):
    incident = cause("A namespace", "namespace")
    assert incident.end_and_undo() == {0}
    incident.apply_and_check()


def test_custom_resource_returns_and_what_is_not_terminating_keeps_its_finalizers(cause):
    incident = cause("One custom resource", "database")
    api = incident.api
    database = incident.application.database
    incident.run(SAVE)
    saved_list = incident.alice.folder / "saved.txt"
    outdated = saved_list.read_text()
    assert incident.end_and_undo() == {0}
    api.delete(incident.application.children[0])  # As if the password had had no copy.
    incident.apply_and_check()

    api.patch(database, {"metadata": {"finalizers": FINALIZERS}})
    saved_list.write_text(outdated)
    assert incident.run(END).code != 0
    assert incident.run(SAVE + END).code == 0
    assert api.get(database)["metadata"]["finalizers"] == FINALIZERS


def test_leftovers_of_a_forced_namespace_can_be_deleted_once_it_exists_again(cluster, tmp_path):
    shop = cluster.namespace("forced")
    secret = manifest("Secret", "left")
    secret["metadata"]["finalizers"] = ["example.com/never"]
    cluster.api.create(path("secrets", namespace=shop), secret)
    cluster.api.delete(path("namespaces", shop))
    admin = ShellUser.at(cluster.paths, "admin", tmp_path)
    force = f"kubectl get namespace {shop} -o json | jq '.spec.finalizers = []' | kubectl replace --raw /api/v1/namespaces/{shop}/finalize -f -"
    waiting.until(lambda: admin.run(force).code == 0, "the finalizer was to be removed")
    delete = f"kubectl delete secret left -n {shop} --wait=false"
    waiting.until(
        lambda: f'"{shop}" not found' in admin.run(delete).text, "the deletion was to fail"
    )

    assert admin.run(RECREATE.replace("shop", shop)).code == 0
    waiting.until(lambda: admin.run(delete).code == 0, "the deletion was to pass")
    cluster.api.patch(path("secrets", "left", namespace=shop), {"metadata": {"finalizers": None}})
    cluster.api.wait_gone(path("secrets", "left", namespace=shop))
