"""`undo` loses no data, repeats no change, and keeps Helm's revisions consistent."""

import base64
import json
import re

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import build_crd, claim, deployment, manifest, unique_name
from tests.e2e._undoing import run_plugin, wait_for_entries
from tests.support.person import ShellUser


@pytest.fixture
def alice(cluster, tmp_path):
    return ShellUser.at(cluster.paths, "alice", tmp_path)


def test_undo_never_overwrites_a_rotated_secret_without_saving_a_copy(cluster, alice, tmp_path):
    name = cluster.namespace("shop")
    secret = path("secrets", "db", namespace=name)
    cluster.api.create(
        path("secrets", namespace=name), manifest("Secret", "db", stringData={"key": "leaked"})
    )
    cluster.patch("kiro", secret, {"stringData": {"key": "fresh"}}).passed()

    def read_secret_value():
        return base64.b64decode(cluster.api.get(secret)["data"]["key"]).decode()

    waiting.until(
        lambda: " yes " in run_plugin(alice, f"changes -n {name}"), "it was to be recorded"
    )
    reader = unique_name("reader")
    rules = [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["get", "list", "update"]}]
    with cluster.api.temporary(path("clusterroles"), manifest("ClusterRole", reader, rules=rules)):
        unable = ShellUser.at(cluster.paths, cluster.new_human(reader, role=reader), tmp_path / "r")
        assert "--accept-loss" in run_plugin(unable, f"undo -n {name} --yes", 1)
    assert read_secret_value() == "fresh"
    said = run_plugin(alice, f"undo secret/db -n {name} --yes")
    assert ("the Secret's previous value" in said, read_secret_value()) == (True, "leaked")
    run_plugin(alice, re.search(r"undo undo-\w+", said)[0] + " --yes")
    assert "Nothing was changed: 1 already in their previous state" in run_plugin(
        alice, f"undo secret/db -n {name} --yes"
    )
    assert read_secret_value() == "fresh"


@pytest.mark.nightly(reason="restarts the operator")
def test_change_request_selects_its_deletion_although_the_operator_wrote_no_record(cluster, alice):
    name = cluster.namespace("shop")
    url = path("deployments", "web", namespace=name)
    cluster.api.create(path("deployments", namespace=name), deployment("web", replicas=0))
    request = cluster.delete("kiro", url).held()
    cluster.stop_operator()
    try:
        cluster.approve(request)
        waiting.until(lambda: cluster.delete("kiro", url).ok, "the deletion was to be allowed")
        wait_for_entries(cluster, name, 1)
        assert not cluster.api.exists(path("configmaps", request, namespace="countersign"))
    finally:
        cluster.start_operator()
    assert "1 restored" in run_plugin(alice, f"undo {request} --yes")
    assert cluster.api.exists(url)


@pytest.mark.nightly(reason="runs the plugin with a narrow role")
def test_undo_role_deletes_newly_created_objects_except_an_excluded_one(cluster, tmp_path):
    name = cluster.namespace("shop")
    dan = ShellUser.at(
        cluster.paths, cluster.new_human(unique_name("dan"), role="countersign-undo"), tmp_path
    )
    for each in ("one", "two"):
        cluster.api_as("kiro").create(
            path("configmaps", namespace=name), manifest("ConfigMap", each)
        )
    wait_for_entries(cluster, name, 2)
    assert "(number of changes): --by " in run_plugin(dan, "undo --by kyro --yes")
    run_plugin(dan, f"undo -n {name} --created --except cm/two --yes")
    found = [
        cluster.api.exists(path("configmaps", each, namespace=name)) for each in ("one", "two")
    ]
    assert found == [False, True]


def refer_to(owner):
    meta = owner["metadata"]
    kind = {"apiVersion": owner["apiVersion"], "kind": owner["kind"]}
    return [{**kind, "name": meta["name"], "uid": meta["uid"]}]


@pytest.mark.nightly(reason="installs a CRD, and runs the plugin with a narrow role")
@pytest.mark.parametrize("flag", ["--created", "--replace"])
def test_undo_spares_the_owner_of_a_pvc_also_if_the_user_cannot_follow_the_owners(
    cluster, alice, tmp_path, flag
):
    name = cluster.namespace("shop")
    configmaps = path("configmaps", namespace=name)
    ledgers = f"/apis/{name}.example.com/v1/namespaces/{name}/ledgers"
    settings = path("configmaps", "settings", namespace=name)
    if flag == "--replace":
        cluster.api.create(configmaps, manifest("ConfigMap", "settings", data={"a": "1"}))
        cluster.api_as("kiro").delete(settings)
    newer = manifest("ConfigMap", "settings", data={"a": "2"}, immutable=True)
    owner = cluster.api_as("kiro").create(configmaps, newer)
    wait_for_entries(cluster, name, 2 if flag == "--replace" else 1)
    dan = ShellUser.at(
        cluster.paths,
        cluster.new_human(unique_name("dan"), role="countersign-undo"),
        tmp_path / "d",
    )
    crd = build_crd("Ledger", f"{name}.example.com")
    with cluster.api.temporary(path("customresourcedefinitions"), crd):
        waiting.until(lambda: cluster.api.request("GET", ledgers).ok, "Ledger was to be served")
        metadata = {"name": "books", "ownerReferences": refer_to(owner)}
        ledger = {"apiVersion": f"{name}.example.com/v1", "kind": "Ledger", "metadata": metadata}
        ledger = cluster.api.create(ledgers, ledger)
        cluster.api.create(
            path("persistentvolumeclaims", namespace=name), claim(ownerReferences=refer_to(ledger))
        )
        command = f"undo -n {name} {flag} --yes"
        assert "cannot read which PVCs would be deleted" in run_plugin(dan, command, 1)
        assert "would delete its PVCs" in run_plugin(alice, command, 1)
        assert cluster.api.get(settings)["metadata"]["uid"] == owner["metadata"]["uid"]


@pytest.mark.nightly(reason="deletes a namespace")
def test_undo_restores_a_privileged_workload_of_an_approved_deletion_without_an_extra_flag(
    cluster, alice
):
    name, body = cluster.namespace("shop"), deployment("agent", replicas=0)
    body["spec"]["template"]["spec"]["volumes"] = [{"name": "host", "hostPath": {"path": "/var"}}]
    cluster.api.create(path("deployments", namespace=name), body)
    cluster.approve(request := cluster.delete_namespace("kiro", name).held())
    cluster.wait_for(request, "Approved")
    cluster.delete_namespace("kiro", name).passed()
    cluster.api.wait_gone(path("namespaces", name), timeout=120)
    run_plugin(alice, f"undo {name} --yes")
    assert cluster.api.exists(path("deployments", "agent", namespace=name))


@pytest.mark.nightly(reason="runs Helm")
@pytest.mark.parametrize(
    ("story", "hook"),
    [
        ("latest", ""),
        ("latest", "pre-upgrade"),
        ("one object", ""),
        ("one object", "pre-upgrade"),
        ("one object", "post-upgrade"),
        ("upgraded since", ""),
    ],
)
def test_undo_keeps_helm_release_records_consistent(cluster, alice, tmp_path, story, hook):
    name, chart = cluster.namespace("shop"), tmp_path / "chart"
    (chart / "templates").mkdir(parents=True)
    (chart / "Chart.yaml").write_text("apiVersion: v2\nname: shop\nversion: 1.0.0\n")
    web = json.dumps(manifest("ConfigMap", "web", data={"tag": "{{ .Values.tag }}"}))
    (chart / "templates/web.yaml").write_text(web)
    extra = json.dumps(manifest("ConfigMap", "extra"))
    (chart / "templates/extra.yaml").write_text(
        '{{ if eq .Values.tag "bad" }}\n' + extra + "\n{{ end }}"
    )
    if hook:
        migration = manifest("ConfigMap", "migration")
        migration["metadata"]["annotations"] = {"helm.sh/hook": hook}
        (chart / "templates/hook.yaml").write_text(json.dumps(migration))

    def helm(user, verb, *flags):
        ran = cluster.helm(user, verb, "shop", chart, "--namespace", name, *flags)
        assert ran.returncode == 0, ran.stderr

    def read_release_state():
        records = cluster.api.list(path("secrets", namespace=name), labelSelector="owner=helm")
        return (
            cluster.api.get(path("configmaps", "web", namespace=name))["data"]["tag"],
            cluster.api.exists(path("configmaps", "extra", namespace=name)),
            [each["metadata"]["labels"]["status"] for each in records],
        )

    helm("alice", "install", "--set=tag=good")
    helm("kiro", "upgrade", "--set=tag=bad")
    waiting.until(
        lambda: (
            "pending-upgrade"
            in run_plugin(alice, f"changes secret/sh.helm.release.v1.shop.v2 -n {name}")
        ),
        "the end of the upgrade was to be recorded",
    )
    wait_for_entries(cluster, name, 5)
    if story == "upgraded since":
        helm("alice", "upgrade", "--reuse-values")
        said = run_plugin(alice, f"undo --by kiro -n {name} --yes", 1)
        assert "revision 2 is not reverted" in said
        assert "Ask the release's owner" in said
        assert read_release_state() == ("bad", True, ["superseded", "superseded", "deployed"])
        return
    run_plugin(alice, f"undo {'cm/web' if story == 'one object' else '--by kiro'} -n {name} --yes")
    assert read_release_state() == ("good", False, ["deployed"])
    helm("alice", "upgrade", "--reuse-values")
    assert read_release_state() == ("good", False, ["superseded", "deployed"])


def test_undo_names_who_approved_a_scale_to_zero(cluster, alice):
    name = cluster.namespace("shop")
    deployments = path("deployments", namespace=name)
    cluster.api.create(deployments, deployment("web", replicas=2))
    zero = {"spec": {"replicas": 0}}
    request = cluster.patch("kiro", f"{deployments}/web/scale", zero).held()
    cluster.approve(request)
    cluster.patch("kiro", f"{deployments}/web/scale", zero).passed()
    cluster.wait_for(request, "Executed")
    waiting.until(
        lambda: " yes " in run_plugin(alice, f"changes -n {name}"), "the change is recorded"
    )
    assert f"may reverse what bob approved in {request}" in run_plugin(
        alice, f"undo -n {name} --yes"
    )
