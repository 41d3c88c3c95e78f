"""A real PostgreSQL has its rows again after each way of deleting and restoring it.

The rows are counted as an application would: over TCP, with the password of the Secret. Only
`undo --wait` and `helm install --wait` wait for the database, so a query is tried once.
"""

import json
import shlex
from pathlib import Path

import pytest

from tests.controlplane import docker, waiting
from tests.controlplane.api import path
from tests.controlplane.objects import unique_name
from tests.e2e._defaults import chart_defaults
from tests.e2e._disks import wait_until_marked
from tests.e2e._recording import wait_until_recording
from tests.support.person import ShellUser

pytestmark = pytest.mark.kind_only(reason="runs PostgreSQL in a pod")
NIGHTLY = pytest.mark.nightly(reason="starts PostgreSQL at least twice")

CHART = Path(__file__).parent / "charts" / "postgres"
ROWS = 1000
PATIENCE = 180


class Database:
    """A Helm release in its own namespace. Alice runs each command that names no other user."""

    def __init__(self, cluster, image, folder):
        self.cluster = cluster
        self.namespace = unique_name("rows")
        self._image = image
        self._folder = folder

    def attempt(self, command, user="alice", **how):
        shell = ShellUser.at(self.cluster.paths, user, self._folder / user)
        ran = shell.run(command, timeout=2 * PATIENCE, **how)
        print(f"{user}$ {command}\n{ran.text}exit status {ran.code}")
        return ran

    def run(self, command, user="alice", **how):
        ran = self.attempt(command, user, **how)
        assert ran.code == 0, ran.text
        return ran.text

    def kubectl(self, arguments):
        return self.run(f"kubectl -n {self.namespace} {arguments}")

    def wait_for(self, target, condition):
        self.kubectl(f"wait {target} --for={shlex.quote(condition)} --timeout={PATIENCE}s")

    def undo(self, arguments):
        """Returns the exit status. If `undo` says to delete a pod, Alice does so while it waits."""
        follow_advice = r"tee /dev/stderr | sed -un 's/.*\(kubectl .* delete pod \)/\1/p' | sh"
        undo = f"kubectl countersign undo {arguments} --wait={PATIENCE}s --yes"
        return self.attempt(f"{undo} | {follow_advice}").code

    def install(self, user="alice"):
        flags = f"--set image={self._image} --wait --timeout={PATIENCE}s"
        self.run(f"helm install db {CHART} -n {self.namespace} {flags}", user)

    def run_with_approval(self, command, answers=None):
        """The agent is denied, Bob runs `approve` once, and the agent runs the command again.

        Without `answers`, Bob types the namespace's name, which answers either form of the question.
        """
        assert self.attempt(command, "rogue").code == 1
        approve = f"kubectl countersign approve {self.list_requests()[0]}"
        self.run(approve, "bob", answers=answers or [("", self.namespace)])
        self.run(command, "rogue")

    def list_requests(self):
        """Returns the names of the change requests for the namespace or anything in it."""
        names = []
        for request in json.loads(self.run("kubectl get changerequests -o json"))["items"]:
            target = request["spec"]["target"]
            if self.namespace in (target["name"], target.get("namespace")):
                names.append(request["metadata"]["name"])
        return names

    def find_volume(self):
        self.wait_for("pvc/data", "jsonpath={.status.phase}=Bound")
        return self.kubectl("get pvc data -o jsonpath={.spec.volumeName}")

    def wait_until_retained(self):
        wait_until_marked(self.cluster, self.find_volume())

    def wait_until_restorable(self):
        self.wait_for("pvc/data", "delete")
        waiting.until(
            lambda: self.namespace in self.run("kubectl countersign undo"),
            "`undo` was to list the deletion",
            timeout=PATIENCE,
            pause=1,
        )

    def query(self, sql, host="127.0.0.1"):
        """The pod's shell expands variables in `sql`."""
        in_pod = f"kubectl -n {self.namespace} exec deployment/db --"
        psql = f'psql --host={host} --tuples-only --quiet --command "{sql}"'
        return self.run(f"{in_pod} sh -c {shlex.quote(psql)}")

    def write_rows(self, count):
        """Fails if the table exists, so it also proves that a disk is new."""
        self.query(f"CREATE TABLE orders AS SELECT generate_series(1, {count}) AS id")

    def count_rows(self):
        return int(self.query("SELECT count(*) FROM orders"))

    def set_password_from_secret(self):
        """The disk has the old password, whereas a new release has generated another."""
        self.query("ALTER ROLE postgres PASSWORD '$PGPASSWORD'", host="/var/run/postgresql")


@pytest.fixture(scope="module")
def image(cluster):
    name = docker.build_test_image(CHART / "Dockerfile")
    cluster.load_image(name)
    return name


@pytest.fixture
def empty(cluster, image, tmp_path):
    """The namespace, before the release is installed."""
    database = Database(cluster, image, tmp_path)
    database.run(f"kubectl create namespace {database.namespace}")
    yield database
    database.run(f"kubectl delete namespace {database.namespace} --ignore-not-found --wait=false")


@pytest.fixture
def database(empty):
    empty.install()
    empty.write_rows(ROWS)
    return empty


@pytest.fixture
def always_retained(database):
    name = database.namespace
    database.run(f"kubectl countersign protect {name} --required 1 --retain-volumes Always --yes")
    database.wait_until_retained()
    yield database
    database.cluster.remove_environment(name)


@pytest.fixture
def with_defaults(cluster, empty):
    """The namespace, while Countersign has the chart's default values."""
    name = empty.namespace
    before = list_volumes(cluster)
    with chart_defaults(cluster):
        wait_until_recording(cluster, name)
        yield empty
    empty.run(f"kubectl countersign discard {name} --yes")
    empty.run(f"kubectl delete namespace {name}")
    waiting.until(lambda: list_volumes(cluster) <= before, "the disk was to go", timeout=PATIENCE)


def list_volumes(cluster):
    return {volume["metadata"]["name"] for volume in cluster.api.list(path("persistentvolumes"))}


@pytest.mark.main_job
def test_one_undo_gives_the_rows_back_after_a_person_has_deleted_the_namespace(with_defaults):
    database = with_defaults
    database.install()
    database.write_rows(ROWS)
    database.wait_until_retained()
    database.run(f"kubectl delete namespace {database.namespace}")
    database.run(f"kubectl countersign undo {database.namespace} --wait --yes")
    assert database.count_rows() == ROWS


@NIGHTLY
def test_rows_are_lost_if_nothing_retains_the_disk(database):
    """The control: the other tests do not pass merely because this cluster deletes no disk."""
    volume = database.find_volume()
    database.run(f"helm uninstall db -n {database.namespace}")
    database.wait_for(f"pv/{volume}", "delete")
    assert database.undo(database.namespace) == 1
    database.install()
    database.write_rows(1)
    assert database.count_rows() == 1


@NIGHTLY
def test_rows_return_after_an_approved_deletion_of_the_namespace(database):
    database.run_with_approval(f"kubectl delete namespace {database.namespace}")
    assert database.undo(database.namespace) == 0
    assert database.count_rows() == ROWS
    database.run(f"helm upgrade db {CHART} -n {database.namespace} --reuse-values")
    assert database.count_rows() == ROWS


@NIGHTLY
def test_rows_return_after_an_approved_helm_uninstall(database):
    database.run_with_approval(
        f"helm uninstall db -n {database.namespace}",
        answers=[("the name of the release: ", "db"), ("the name of the target: ", "data")],
    )
    database.wait_until_restorable()
    assert database.undo(f"-n {database.namespace}") == 0
    assert database.count_rows() == ROWS
    database.run(f"helm upgrade db {CHART} -n {database.namespace} --reuse-values")
    assert database.count_rows() == ROWS


@NIGHTLY
def test_rows_return_after_an_agent_has_uninstalled_its_own_work(empty):
    database = empty
    database.install("rogue")
    database.write_rows(ROWS)
    database.wait_until_retained()
    database.run(f"helm uninstall db -n {database.namespace}", "rogue")
    database.wait_until_restorable()
    assert database.undo(f"{database.namespace}/data") == 0
    database.install("rogue")
    database.set_password_from_secret()
    assert database.count_rows() == ROWS


@NIGHTLY
@pytest.mark.parametrize("deletion", ["helm uninstall db -n", "kubectl delete namespace"])
def test_chart_installs_again_on_a_disk_that_is_always_retained(always_retained, deletion):
    database = always_retained
    database.run(f"{deletion} {database.namespace}")
    database.wait_until_restorable()
    assert database.undo(database.namespace) == 0
    database.install()
    database.set_password_from_secret()
    assert database.count_rows() == ROWS


def replace_newer_database(database):
    """Somebody installs the chart before Alice restores. She first tries without --replace."""
    database.install()
    database.write_rows(1)
    newer_volume = database.find_volume()
    assert database.undo(f"{database.namespace} --into-existing") == 1
    assert database.count_rows() == 1
    assert database.undo(f"{database.namespace} --replace") == 0
    database.wait_for(f"pv/{newer_volume}", "jsonpath={.status.phase}=Released")
    database.wait_for(f"pv/{newer_volume}", "jsonpath={.spec.persistentVolumeReclaimPolicy}=Retain")


@NIGHTLY
def test_rows_replace_a_newer_database_after_an_approved_deletion(database):
    database.run_with_approval(f"kubectl delete namespace {database.namespace}")
    database.run(f"kubectl create namespace {database.namespace}")
    replace_newer_database(database)
    assert database.count_rows() == ROWS


@NIGHTLY
def test_rows_replace_a_newer_database_from_a_disk_that_is_always_retained(always_retained):
    database = always_retained
    database.run(f"helm uninstall db -n {database.namespace}")
    database.wait_until_restorable()
    replace_newer_database(database)
    # `undo` has replaced only the PVC, so it had no workload to wait for.
    database.kubectl(f"rollout status deployment/db --timeout={PATIENCE}s")
    database.set_password_from_secret()
    assert database.count_rows() == ROWS


@NIGHTLY
def test_old_password_reads_the_old_rows_after_a_persons_helm_uninstall(always_retained):
    database = always_retained
    name = database.namespace
    database.run(f"kubectl countersign protect {name} --record-deletions Always --yes")
    wait_until_recording(database.cluster, name)
    database.run(f"helm uninstall db -n {name}")
    assert database.undo(f"-n {name} --by alice@example.com --since 1h") == 0
    assert database.count_rows() == ROWS
    assert "STATUS: deployed" in database.run(f"helm status db -n {name}")
    database.run(f"helm upgrade db {CHART} -n {name} --reuse-values")
    assert database.count_rows() == ROWS


@NIGHTLY
def test_agent_runs_a_query_in_production_only_with_access(cluster, database):
    name = database.namespace
    query = f"kubectl -n {name} exec deployment/db -- psql --command 'SELECT count(*) FROM orders'"
    database.run(f"kubectl countersign protect {name} --required 1 --agent-writes OnApproval --yes")
    try:
        assert "you need write access" in database.attempt(query, "rogue").text
        database.run_with_approval(query)
        assert str(ROWS) in database.run(query, "rogue")
    finally:
        cluster.remove_environment(name)
