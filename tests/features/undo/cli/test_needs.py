"""What a restored object needs comes back with it, or is named."""

import base64
import gzip
import json
import re
from datetime import timedelta

import pytest

from countersign.api.helm_storage import UNPARSED, Reference, parse_manifest
from countersign.features.undo.cli.verify import needs
from countersign.kube.document import get_owner_uids, get_uid
from tests.features.undo.cli._deletions import PRUNE, create, delete, list_names
from tests.features.undo.cli._history import (
    FORBIDDEN,
    HistoryCluster,
    build,
    build_helm_revision,
    refer_to,
)
from tests.features.undo.history._recorded import COLLECTOR

MINUTE = timedelta(minutes=1)
KEY = {"name": "key"}
MOUNTS_KEY = {"volumes": [{"secret": {"secretName": "key"}}]}
REDEPLOY = "Ask the owner of the release shop/web to deploy it again with their own permissions"
MANIFEST = """\
---
# Source: web/templates/role.yaml
kind: ClusterRole
apiVersion: rbac.authorization.k8s.io/v1
metadata: {name: "reader", namespace: ignored}
---
apiVersion: v1
kind: Secret
metadata:
  labels: {name: other}
  name: key
"""


@pytest.fixture
def cluster(monkeypatch):
    return HistoryCluster(monkeypatch)


def create_workload(cluster, pod, kind="Deployment", name="web"):
    return cluster.create(build(kind, name, spec={"template": {"spec": pod}}))


def lose_workload(cluster, pod, kind="Deployment"):
    delete(cluster, create_workload(cluster, pod, kind))


def restore_web(cluster, **options):
    return cluster.undo("shop/web", privileged=True, **options)


@pytest.mark.parametrize(
    ("kind", "pod"),
    [
        ("Secret", MOUNTS_KEY),
        ("Secret", {"volumes": [{"projected": {"sources": [{"secret": KEY}]}}]}),
        ("Secret", {"containers": [{"envFrom": [{"secretRef": KEY}]}]}),
        ("Secret", {"initContainers": [{"env": [{"valueFrom": {"secretKeyRef": KEY}}]}]}),
        ("ConfigMap", {"volumes": [{"configMap": KEY}]}),
        ("ConfigMap", {"containers": [{"envFrom": [{"configMapRef": KEY}]}]}),
        ("ConfigMap", {"containers": [{"env": [{"valueFrom": {"configMapKeyRef": KEY}}]}]}),
        ("ServiceAccount", {"serviceAccountName": "key"}),
        ("PersistentVolumeClaim", {"volumes": [{"persistentVolumeClaim": {"claimName": "key"}}]}),
    ],
)
def test_what_pods_require_joins_the_plan_whoever_deleted_it(cluster, kind, pod):
    delete(cluster, create(cluster, "unrelated"), "erin")
    lose_workload(cluster, pod)
    cluster.time += 4 * MINUTE
    delete(cluster, create(cluster, "key", kind), "erin")
    assert (restore_web(cluster), list_names(cluster)) == (0, ["key", "web"])
    assert "Deployment shop/web needs it, and erin deleted it" in cluster.shown


def test_older_deletion_is_named_until_the_printed_command_has_run(cluster):
    delete(cluster, create(cluster, "key"), "erin")
    cluster.time += 6 * MINUTE
    lose_workload(cluster, MOUNTS_KEY)
    for _ in range(2):
        assert (restore_web(cluster), list_names(cluster)) == (1, ["web"])
    [name] = re.findall(r"Next, for Secret shop/key: .* undo (\S+)", cluster.shown)
    assert cluster.undo(name) == 0
    assert (restore_web(cluster), list_names(cluster)) == (0, ["key", "web"])


def test_copy_that_was_deleted_nearest_in_time_joins(cluster):
    key = create(cluster, "key")
    lose_workload(cluster, MOUNTS_KEY)
    delete(cluster, key, "operator")
    cluster.time += MINUTE
    delete(cluster, create(cluster, "key", value="bmV3"), "operator")
    assert restore_web(cluster) == 0
    assert cluster.read(key)["data"] == key["data"]


def test_except_wins_and_the_object_is_named(cluster):
    lose_workload(cluster, MOUNTS_KEY)
    delete(cluster, create(cluster, "key"), "erin")
    assert (restore_web(cluster, without=["secret/key"]), list_names(cluster)) == (1, ["web"])
    assert "Missing: Secret shop/key" in cluster.shown
    assert (restore_web(cluster), list_names(cluster)) == (0, ["key", "web"])


def test_what_only_an_excepted_object_needs_stays_deleted(cluster):
    lose_workload(cluster, MOUNTS_KEY)
    delete(cluster, create(cluster, "other"))
    delete(cluster, create(cluster, "key"), "erin")
    assert (cluster.undo(**PRUNE, without=["deploy/web"]), list_names(cluster)) == (0, ["other"])


@pytest.mark.parametrize(
    ("kind", "pod", "is_warned"),
    [
        ("Deployment", {"volumes": [{"secret": {"secretName": "key", "optional": True}}]}, False),
        ("Deployment", {"serviceAccountName": "default"}, False),
        ("Deployment", {"volumes": [{"configMap": {"name": "kube-root-ca.crt"}}]}, False),
        ("Deployment", {"volumes": [{"secret": {"secretName": "../key"}}, 1]}, False),
        ("Deployment", {"imagePullSecrets": [KEY]}, True),
        ("Job", MOUNTS_KEY, True),
    ],
)
def test_what_is_not_required_causes_no_failure_and_no_wait(
    cluster, monkeypatch, kind, pod, is_warned
):
    monkeypatch.setattr(needs.time, "sleep", lambda _: pytest.fail("it has waited"))
    lose_workload(cluster, pod, kind)
    assert restore_web(cluster) == 0
    assert ("Warning: there is no Secret shop/key" in cluster.shown) is is_warned


@pytest.mark.parametrize("kind", ["PersistentVolumeClaim", "ConfigMap"])
def test_nobody_is_told_to_create_a_pod_that_was_an_owner(cluster, kind):
    pod = create(cluster, "db-0", "Pod")
    delete(cluster, create(cluster, "data-db-0", kind, owner=pod))
    cluster.delete(pod, by="")
    for dry_run in (True, False, False):
        assert cluster.undo("shop/data-db-0", dry_run=dry_run) == 0
        assert "Pod shop/db-0" not in cluster.shown


def test_owning_pod_is_named_if_the_history_has_its_copy(cluster):
    pod = create(cluster, "driver", "Pod")
    settings = create(cluster, "settings", "ConfigMap", owner=pod)
    name = cluster.delete(pod)
    cluster.time += 90 * MINUTE
    delete(cluster, settings)
    assert cluster.undo("shop/settings") == 0
    assert f"undo {name}" in cluster.shown


def test_what_the_person_may_not_read_gets_a_warning(cluster):
    lose_workload(cluster, MOUNTS_KEY)
    cluster.errors["get", "/shop/secrets"] = FORBIDDEN
    assert restore_web(cluster) == 0
    assert "could not read with your credentials: Secret shop/key" in cluster.shown


def test_controller_gets_some_seconds_to_create_what_is_needed(cluster, monkeypatch):
    lose_workload(cluster, MOUNTS_KEY)
    monkeypatch.setattr(needs.time, "sleep", lambda _: create(cluster, "key"))
    assert restore_web(cluster) == 0


def test_revert_is_judged_only_by_what_it_needs_anew(cluster):
    absent = {"serviceAccountName": "absent"}
    web = create_workload(cluster, MOUNTS_KEY | absent)
    cluster.update(web, spec={"template": {"spec": absent}})
    delete(cluster, create(cluster, "key"), "argo")
    assert (cluster.undo(privileged=True), list_names(cluster)) == (0, ["key", "web"])


def test_owner_joins_with_all_that_went_with_it_and_with_its_own_needs(cluster):
    web = create_workload(cluster, MOUNTS_KEY)
    children = [create(cluster, name, owner=web) for name in ("child", "sibling")]
    delete(cluster, create(cluster, "key"), "erin")
    delete(cluster, web)
    for child in children:
        delete(cluster, child, COLLECTOR)
    assert cluster.undo("shop/child", privileged=True) == 0
    assert list_names(cluster) == ["child", "key", "sibling", "web"]
    assert get_owner_uids(cluster.read(children[0])) == {get_uid(cluster.read(web))}


@pytest.mark.parametrize(("kind", "code"), [("Ledger", 1), ("Kafka", 1), ("Job", 0)])
def test_unrecorded_owner_is_named_also_by_a_second_run(cluster, kind, code):
    owner = cluster.create(build(kind, "books"))
    child = create(cluster, "child", owner=owner)
    cluster.delete(owner, by="")
    cluster.discovery["/apis/kafka.strimzi.io/v1"] = {}  # Its CRD is gone too.
    delete(cluster, child, COLLECTOR)
    for _ in range(2):
        assert cluster.undo("shop/child") == code
        assert "shop/books, which owned Secret shop/child" in cluster.shown


def test_cluster_scoped_owner_is_looked_for_outside_the_namespace(cluster):
    owner = cluster.create(build("ClusterRole", "reader", ""))
    child = build("Secret", "child", metadata={"ownerReferences": [refer_to(owner)]})
    delete(cluster, cluster.create(child))
    assert cluster.undo("shop/child") == 0


def test_definition_joins_if_its_kind_is_not_served(cluster):
    definition = cluster.create(build("CustomResourceDefinition", "ledgers.example.com", ""))
    delete(cluster, cluster.create(build("Ledger", "web")))
    delete(cluster, definition, object_count=0)
    cluster.discovery["/apis/example.com/v1"] = {}
    assert restore_web(cluster) == 0
    assert cluster.read(definition)


@pytest.mark.parametrize("kind", ["Secret", "ConfigMap"])
def test_release_returns_with_its_manifest_or_its_owner_is_to_deploy_it(cluster, kind):
    delete(cluster, create(cluster, "key"), "erin")
    for revision, status in ((1, "superseded"), (2, "uninstalling")):
        manifest = MANIFEST.replace("reader", f"reader-{revision}")
        delete(
            cluster, cluster.create(build_helm_revision(revision, status, "web", kind, manifest))
        )
    for _ in range(2):
        assert cluster.undo(**PRUNE) == 1
        assert re.findall(r"Missing: (\S+ \S+),", cluster.shown) == ["ClusterRole reader-2"]
        assert REDEPLOY in cluster.shown
        assert "helm " not in cluster.shown
    assert "key" in list_names(cluster)
    assert not cluster.read(build("ClusterRole", "reader-2", ""))
    cluster.create(build("ClusterRole", "reader-2", ""))
    assert cluster.undo(**PRUNE) == 0


def lose_member_of_release(cluster, name, kind="Secret"):
    annotations = {"meta.helm.sh/release-name": "web", "meta.helm.sh/release-namespace": "shop"}
    delete(cluster, cluster.create(build(kind, name, metadata={"annotations": annotations})))


@pytest.mark.parametrize(
    ("status", "name", "code"),
    [
        ("deployed", "key", 1),
        ("uninstalled", "key", 1),
        ("failed", "key", 0),
        ("deployed", "old", 0),
    ],
)
def test_object_needs_the_manifest_of_a_release_that_has_stayed(cluster, status, name, code):
    manifest = MANIFEST + "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}}"
    cluster.create(build_helm_revision(10, status, manifest=manifest))
    delete(cluster, create(cluster, "settings", "ConfigMap"), "erin")
    lose_member_of_release(cluster, name)
    for _ in range(2):
        assert cluster.undo(f"shop/{name}") == code
        assert (REDEPLOY in cluster.shown) == code
        assert ("settings" in list_names(cluster)) == code


def test_release_that_the_person_may_not_read_gets_a_warning(cluster):
    lose_member_of_release(cluster, "web", "ConfigMap")
    cluster.errors["get", "/shop/secrets"] = FORBIDDEN
    assert restore_web(cluster) == 0
    assert "credentials: Secret shop/sh.helm.release.v1.web.*" in cluster.shown


def build_large_revision(status, inflated):
    packed = base64.b64encode(base64.b64encode(gzip.compress(inflated, 1))).decode()
    return build_helm_revision(1, status) | {"data": {"release": packed}}


def inflate_manifest(manifest):
    return json.dumps({"name": "web", "version": 1, "manifest": manifest}).encode()


TOO_LARGE = {
    "bytes": lambda: inflate_manifest(" " * 2**25),
    "JSON values": lambda: b'{"name": "web", "version": 1, "a": [' + b"[]," * 2**20 + b"[]]}",
    "YAML values": lambda: inflate_manifest("- a\n" * 2**20),
    "objects": lambda: inflate_manifest(MANIFEST * 2501),
}


@pytest.mark.parametrize("excess", TOO_LARGE)
def test_release_that_exceeds_a_limit_is_restored_and_named_as_not_checked(cluster, excess):
    revision = cluster.create(build_large_revision("uninstalling", TOO_LARGE[excess]()))
    delete(cluster, revision)
    assert cluster.undo(**PRUNE) == 0
    assert "Not checked: Secret shop/sh.helm.release.v1.web.v1 holds" in cluster.shown
    assert cluster.read(revision)


def test_too_large_release_that_has_stayed_is_named_as_not_checked(cluster):
    cluster.create(build_large_revision("deployed", TOO_LARGE["bytes"]()))
    lose_member_of_release(cluster, "key")
    assert cluster.undo("shop/key", dry_run=True) == 0
    assert "Not checked: Secret shop/sh.helm.release.v1.web.v1 holds" in cluster.shown


def test_job_in_a_manifest_gets_only_a_warning(cluster):
    manifest = "{apiVersion: batch/v1, kind: Job, metadata: {name: migrate}}"
    delete(cluster, cluster.create(build_helm_revision(1, "uninstalling", manifest=manifest)))
    assert cluster.undo(**PRUNE) == 0
    assert "Warning: there is no Job shop/migrate" in cluster.shown
    assert REDEPLOY not in cluster.shown


@pytest.mark.parametrize(
    "manifest",
    [
        '{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "0123"}}',
        "kind: List\nitems:\n- {apiVersion: v1, kind: Secret, metadata: {name: 0123}}",
        "a: &n 0123\nb: &b [=]\nc: &b {}\napiVersion: v1\nkind: Secret\nmetadata: {name: *n}",
        "---\n---\n{apiVersion: v1, kind: Secret, metadata: {name: 0123, namespace: null}}\n---\n}",
        "{apiVersion: v1, kind: Secret, metadata: {name: 0123}}\n---\n" + "[" * 100_000,
    ],
    ids=["JSON", "list", "anchors", "empty and invalid documents", "deep"],
)
def test_manifest_is_read_in_every_form(manifest):
    references = [found for found in parse_manifest(manifest) if found != UNPARSED]
    assert references == [Reference("v1", "Secret", "", "0123")]


@pytest.mark.parametrize(
    ("spec", "code"),
    [
        ({"clusterIP": "10.0.0.1"}, 1),
        ({"clusterIP": "10.0.0.1", "selector": {"app": "web"}}, 0),
        ({"clusterIP": "None"}, 0),
        ({"type": "ExternalName"}, 0),
    ],
)
def test_service_with_a_cluster_ip_and_no_selector_needs_endpoints(cluster, spec, code):
    delete(cluster, cluster.create(build("Service", "web", spec=spec)))
    assert restore_web(cluster) == code
    assert ("Missing: Endpoints shop/web" in cluster.shown) == code


@pytest.mark.parametrize("is_deleted", [False, True])
def test_endpoint_slice_is_a_backend_too(cluster, is_deleted):
    for name in ("other", "web"):
        metadata = {"labels": {"kubernetes.io/service-name": name}}
        endpoint_slice = cluster.create(build("EndpointSlice", f"{name}-1", metadata=metadata))
        if is_deleted or name == "other":
            delete(cluster, endpoint_slice, "erin")
    delete(cluster, cluster.create(build("Service", "web", spec={"clusterIP": "10.0.0.1"})))
    assert (restore_web(cluster), list_names(cluster)) == (0, ["web", "web-1"])


def test_needs_of_many_workloads_are_read_in_bulk(cluster, monkeypatch):
    for number in range(30):
        create(cluster, f"key-{number}")
        pod = {"volumes": [{"secret": {"secretName": f"key-{number}"}}]}
        delete(cluster, create_workload(cluster, pod, name=f"web-{number}"))
    paths = []
    send = cluster.send_raw_request

    def send_and_count(verb, path, *rest, **options):
        paths.append(path)
        return send(verb, path, *rest, **options)

    monkeypatch.setattr(cluster, "send_raw_request", send_and_count)
    assert cluster.undo(**PRUNE, privileged=True) == 0
    assert sum("/shop/secrets" in path for path in paths) == 2  # to plan, and to verify
