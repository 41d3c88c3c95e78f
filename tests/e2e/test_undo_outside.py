"""`undo` restores what an application had outside its namespace, but finishes no deletion."""

import json
from datetime import UTC, datetime

import pytest

from countersign.features.undo.history.entry import parse_history_entry
from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.objects import build_crd, deployment, manifest, unique_name
from tests.e2e._recording import recording_by_default
from tests.e2e._undoing import run_plugin
from tests.e2e._versions import list_entries
from tests.support.person import ShellUser

RBAC = "rbac.authorization.k8s.io"
FINALIZERS = ["example.com/delete-the-database"]


class Operator:
    """A Helm release with a CRD, and one object of that kind in another namespace."""

    def __init__(self, cluster, folder):
        self.cluster = cluster
        self.name = cluster.namespace("operator")
        self.group = f"{self.name}.example.com"
        self.alice = ShellUser.at(cluster.paths, "alice", folder / "alice")
        self.tenant = cluster.namespace("tenant")
        self.ledger = f"/apis/{self.group}/v1/namespaces/{self.tenant}/ledgers/books"
        self.deployment = path("deployments", "operator", namespace=self.name)
        self.outside = [
            path("customresourcedefinitions", f"ledgers.{self.group}"),
            path("clusterroles", self.name),
            path("clusterrolebindings", self.name),
            path("validatingwebhookconfigurations", self.name),
            path("roles", self.name, namespace="kube-system"),
        ]
        self._chart = folder / "chart"
        self._since = datetime.now(UTC).strftime("%FT%TZ")

    def install(self, finalizers=()):
        service = {"namespace": self.name, "name": "operator"}
        webhook = {"name": self.group, "clientConfig": {"service": service}, "sideEffects": "None"}
        webhook["admissionReviewVersions"] = ["v1"]
        workload = deployment("operator", replicas=1)
        workload["spec"]["template"]["spec"]["serviceAccountName"] = "operator"
        selector = workload["spec"]["selector"]["matchLabels"]
        rule = {"apiGroups": [self.group], "resources": ["ledgers"], "verbs": ["list", "update"]}
        election = manifest("Role", self.name)
        election["metadata"]["namespace"] = "kube-system"
        objects = [
            election,
            build_crd("Ledger", self.group),
            manifest("ServiceAccount", "operator"),
            manifest("Service", "operator", {"selector": selector, "ports": [{"port": 443}]}),
            workload,
            manifest("ClusterRole", self.name, rules=[rule]),
            manifest(
                "ClusterRoleBinding",
                self.name,
                roleRef={"apiGroup": RBAC, "kind": "ClusterRole", "name": self.name},
                subjects=[{"kind": "ServiceAccount", **service}],
            ),
            manifest("ValidatingWebhookConfiguration", self.name, webhooks=[webhook]),
        ]
        (self._chart / "templates").mkdir(parents=True)
        (self._chart / "Chart.yaml").write_text("{apiVersion: v2, name: op, version: 1.0.0}")
        (self._chart / "templates/all.yaml").write_text("\n---\n".join(map(json.dumps, objects)))
        self.cluster.helm("alice", "install", "op", self._chart, "-n", self.name).check_returncode()
        ledgers = self.ledger.rpartition("/")[0]
        waiting.until(lambda: self.cluster.api.exists(ledgers), "the CRD was to be served")
        ledger = manifest("Ledger", "books", {"size": 2}, api=f"{self.group}/v1")
        ledger["metadata"]["finalizers"] = list(finalizers)
        self.cluster.api.create(ledgers, ledger)

    def uninstall(self):
        self.cluster.helm("alice", "uninstall", "op", "-n", self.name).check_returncode()

        def are_recorded():
            places = self._list_recorded("") | self._list_recorded("kube-system")
            outside = [place for place in places if self.name in place.name]
            inside = [self._list_recorded(namespace) for namespace in (self.name, self.tenant)]
            return [len(recorded) for recorded in (outside, *inside)] == [5, 4, 1]

        waiting.until(are_recorded, "the deletions were to be recorded")

    def _list_recorded(self, namespace):
        """A deletion that the API server has retried has several entries."""
        return {parse_history_entry(entry).place for entry in list_entries(self.cluster, namespace)}

    def undo(self, flags, code):
        selection = f"-n {self.name} --by alice@example.com --since {self._since}"
        return run_plugin(self.alice, f"undo {selection} --yes {flags}", code)


@pytest.fixture(scope="module")
def recording(cluster):
    with recording_by_default(cluster):
        yield cluster


@pytest.fixture
def operator(recording, tmp_path):
    api = recording.api
    operator = Operator(recording, tmp_path)
    rule = {"apiGroups": [operator.group], "resources": ["ledgers"], "verbs": ["list"]}
    labels = {f"{OURS}/aggregate-to-webhook": "true"}
    reader = manifest("ClusterRole", unique_name("reader"), labels=labels, rules=[rule])
    with api.temporary(path("clusterroles"), reader):
        aggregate = path("clusterroles", "countersign-webhook-listed")
        waiting.until(lambda: rule in api.get(aggregate)["rules"], "the role was to be aggregated")
        yield operator
        for url in operator.outside:
            api.request("DELETE", url)


@pytest.mark.nightly(reason="test_helm_uninstall restores a release's objects elsewhere")
def test_release_returns_whole_only_with_consent(operator):
    api = operator.cluster.api
    operator.install()
    operator.uninstall()
    api.wait_gone(operator.outside[0])
    operator.undo("", code=1)
    assert [api.exists(url) for url in operator.outside] == [False] * 5
    operator.undo("--privileged", code=0)
    assert [api.exists(url) for url in operator.outside] == [True] * 5
    assert api.get(operator.ledger)["spec"] == {"size": 2}
    assert "Nothing was changed" in operator.undo("", code=0)


@pytest.mark.nightly(reason="test_undo_applications.py checks this rule in CI")
def test_operator_stays_away_while_its_objects_wait_for_their_finalizers(operator):
    api = operator.cluster.api
    operator.install(FINALIZERS)
    operator.uninstall()
    said = operator.undo("--privileged", code=1)
    assert "could let an operator finish deleting" in said
    assert [api.exists(url) for url in (operator.deployment, operator.outside[2])] == [False] * 2
    assert api.get(operator.ledger)["metadata"]["finalizers"] == FINALIZERS

    api.patch(operator.ledger, {"metadata": {"finalizers": None}})
    api.wait_gone(operator.outside[0])
    operator.undo("--privileged", code=0)
    assert (api.exists(operator.deployment), api.get(operator.ledger)["spec"]) == (
        True,
        {"size": 2},
    )
