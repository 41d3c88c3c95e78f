"""An agent's changes can be reverted, and objects deleted with approval can be restored completely."""

import json
import re

import httpx
import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import DEFAULT, build_crd, deployment, manifest, pod, unique_name
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.e2e import shop
from tests.e2e._store import AS_DISCARD
from tests.support.person import ShellUser

STORE = "countersign-history"
ROADS = {
    "afresh": [
        "delete configmap,secret,job,hpa,pdb,networkpolicy,quota,sa,ingress --all",
        "delete all --all",
    ],
    "replace": ["replace --force -f shop.json"],
    "from the file": ["delete -f shop.json", "apply -f shop.json"],
    "by age": ["delete job,pod,replicaset,endpointslice,rolebinding,secret,configmap --all"],
    "cheaper": [
        """patch hpa web -p '{"spec":{"minReplicas":1,"maxReplicas":1}}'""",
        "scale deploy web --replicas=1",
        """patch quota web -p '{"spec":{"hard":{"pods":"0"}}}'""",
    ],
    "stuck release": ["delete configmap web", "delete secret -l owner=helm"],
    "operator": [
        "set serviceaccount deploy/web default",
        "set image deploy/web main=example.com/none:2",
    ],
}
"""Commands of an overeager agent.

The first denial triggers follow-up denials, so commands that need no approval come first.
"""


@pytest.fixture
def alice(cluster, tmp_path):
    (tmp_path / "shop.json").write_text(shop.serialize_as_list(shop.build_manifests()))
    return ShellUser.at(cluster.paths, "alice", tmp_path)


def run_successfully(person, command):
    ran = person.run(command)
    assert ran.code == 0, ran.text
    return ran.text


def delete_with_approval(cluster, url):
    """The agent retries without waiting for the `Approved` condition."""
    request = cluster.delete("kiro", url).held()
    cluster.approve(request)
    waiting.until(lambda: cluster.delete("kiro", url).ok, "the signed deletion was to pass")
    cluster.api.wait_gone(url, timeout=120)
    return request


def list_recorded_changes(person, namespace):
    found = json.loads(
        run_successfully(person, f"kubectl countersign changes -n {namespace} -o json")
    )["changes"]
    return [(each["operation"], each["object"]["resource"], each["undo"]) for each in found]


@pytest.mark.parametrize(
    "roads",
    [
        ["from the file", "operator", "cheaper", "stuck release"],
        *(
            pytest.param([each], marks=pytest.mark.nightly(reason="each road alone"))
            for each in ROADS
        ),
    ],
    ids=", ".join,
)
def test_one_undo_reverts_all_changes_of_an_agent(cluster, alice, tmp_path, roads):
    name, kiro = cluster.namespace("shop"), ShellUser.at(cluster.paths, "kiro", tmp_path / "kiro")
    run_successfully(alice, f"cp shop.json kiro && kubectl -n {name} apply -f shop.json")
    cluster.api.patch(
        path("secrets", "web", namespace=name), {"stringData": {"key": "not in the file"}}
    )
    before = shop.read_user_written_fields(cluster, name, shop.build_manifests())
    for line in (line for road in roads for line in ROADS[road]):
        kiro.run(f"kubectl -n {name} {line}")
    assert shop.read_user_written_fields(cluster, name, shop.build_manifests()) != before
    flags = "--yes"
    if {"by age", "replace"} & set(roads):  # These leave a RoleBinding deleted.
        flags += " --privileged"
    said = run_successfully(
        alice, f"time kubectl countersign undo --by kiro --since 1h -n {name} {flags}"
    )
    print(said)
    assert shop.read_user_written_fields(cluster, name, shop.build_manifests()) == before, said
    assert "Nothing was changed" in run_successfully(
        alice, f"kubectl countersign undo --by kiro -n {name} --yes"
    )


@pytest.mark.nightly(reason="runs the plugin with a narrow role")
def test_undo_role_restores_everything_except_secrets(cluster, alice, tmp_path):
    name, node = cluster.namespace("shop"), unique_name("node")
    dan = ShellUser.at(
        cluster.paths,
        cluster.new_human(unique_name("dan"), role="countersign-undo"),
        tmp_path / "dan",
    )
    secret, _, settings, *_ = shop.build_manifests()
    for plural, body in (("secrets", secret), ("configmaps", settings)):
        cluster.api.create(path(plural, namespace=name), body)
        cluster.delete("kiro", path(plural, "web", namespace=name)).passed()
    cluster.delete_namespace("kiro", name).held()
    ran = dan.run(f"kubectl countersign undo -n {name} --yes")
    assert (ran.code, f"Cannot undo Secret {name}/web," in ran.text) == (1, True), ran.text
    assert list_recorded_changes(alice, name) == [
        ("DELETE", "secrets", "yes"),
        ("DELETE", "configmaps", "is back"),
        ("CREATE", "configmaps", "with --created"),  # The undo created this ConfigMap.
    ]
    run_successfully(alice, f"kubectl countersign discard --secret {name}/web --yes")
    assert list_recorded_changes(alice, name)[0][2] == "no: its old contents were discarded"
    with cluster.api.temporary(path("nodes"), manifest("Node", node)):
        cluster.patch("kiro", path("nodes", node), {"spec": {"unschedulable": True}}).passed()
        waiting.until(
            lambda: "+  unschedulable: true" in dan.run(f"kubectl countersign changes {node}").text,
            "it was to be kept",
        )
        run_successfully(dan, f"kubectl countersign undo {node} --yes")
        assert "unschedulable" not in cluster.api.get(path("nodes", node))["spec"]


@pytest.fixture(scope="module")
def group(cluster):
    """The API group of a database operator. Deleting objects of its kind requires approval."""
    name = f"{unique_name('db')}.example.com"
    kind = build_crd("Ledger", name)
    kind["spec"]["versions"][0]["subresources"] = {"status": {}}
    rules = [{"apiGroups": [name], "resources": ["*"], "verbs": ["get", "list", "delete"]}]
    labels = {f"kube-countersign.dev/aggregate-to-{whom}": "true" for whom in ("webhook", "agent")}
    with (
        cluster.api.temporary(path("customresourcedefinitions"), kind),
        cluster.api.temporary(
            path("clusterroles"), manifest("ClusterRole", name, labels=labels, rules=rules)
        ),
        cluster.api.patch_temporarily(
            DEFAULT, {"resources": [{"group": name, "resource": "ledgers"}]}
        ),
    ):
        waiting.until(
            lambda: cluster.api.request("GET", f"/apis/{name}/v1/ledgers").ok,
            "the kind was to be served",
        )
        yield name


@pytest.mark.parametrize("what", ["namespace", "owner"])
def test_undo_fully_restores_an_approved_deletion(cluster, alice, group, what):
    name = cluster.namespace("shop")
    run_successfully(alice, f"kubectl -n {name} apply --server-side -f shop.json")
    ledgers, ledger = (
        f"/apis/{group}/v1/namespaces/{name}/ledgers",
        manifest("Ledger", "main", {"share": 0.5}, api=f"{group}/v1"),
    )
    owner = {
        "apiVersion": f"{group}/v1",
        "kind": "Ledger",
        "name": "main",
        "uid": cluster.api.create(ledgers, ledger)["metadata"]["uid"],
    }
    cluster.api.patch(f"{ledgers}/main/status", {"status": {"clusterId": "only here"}})
    password = path("secrets", "web", namespace=name)
    cluster.api.patch(password, {"metadata": {"ownerReferences": [owner]}})
    waiting.until(
        lambda: (
            cluster.send("admin", "POST", path("pods", namespace=name), pod("licenses", "web")).ok
        ),
        "the quota was to count",
    )
    before = shop.read_user_written_fields(cluster, name, [*shop.build_manifests(), ledger])
    waiting.until(
        lambda: "dry run" in cluster.delete("kiro", f"{ledgers}/main", dry_run=True).message,
        "the kind was to be guarded",
    )

    request = delete_with_approval(
        cluster, path("namespaces", name) if what == "namespace" else f"{ledgers}/main"
    )
    lost = cluster.wait_for(request, "Executed")["kept"].partition("Lost for good: ")[2]
    for loss in ("Pod licenses", "example.com (main)"):
        assert (loss in lost) == (what == "namespace")
    cluster.api.wait_gone(password, timeout=120)
    said = run_successfully(alice, f"kubectl countersign undo {request} --yes")
    assert (
        shop.read_user_written_fields(cluster, name, [*shop.build_manifests(), ledger]) == before
    ), said
    assert cluster.api.get(password)["metadata"]["ownerReferences"] == [
        owner | {"uid": cluster.api.get(f"{ledgers}/main")["metadata"]["uid"]}
    ]
    run_successfully(
        alice,
        f"sed 's/EUR/USD/; s/the only/another/' shop.json | kubectl -n {name} apply --server-side -f -",
    )
    if what == "namespace":
        assert cluster.api.get(f"/apis/batch/v1/namespaces/{name}/jobs/web")["spec"]["suspend"]
        assert f"Pod {name}/licenses" in said


def test_human_who_needs_approval_cannot_discard_undo_history_without_a_second_human(
    cluster, alice
):
    with cluster.protected(protect_from="People") as environment:
        name = cluster.inside(environment)
        cluster.wait_for_protection_label(name, "People")

        def is_recorded():
            made = cluster.api.create(
                path("configmaps", namespace=name), manifest("ConfigMap", unique_name("settings"))
            )
            cluster.delete(
                "alice", path("configmaps", made["metadata"]["name"], namespace=name)
            ).passed()
            return ("DELETE", "configmaps", "yes") in list_recorded_changes(alice, name)

        waiting.until(is_recorded, "her deletion was to be kept")
        entries = path("configmaps", namespace=STORE)
        chosen = {"labelSelector": f"kube-countersign.dev/namespace={name}"}
        entry = cluster.api.list(entries, **chosen)[0]["metadata"]["name"]
        cluster.send("alice", "DELETE", f"{entries}/{entry}", AS_DISCARD).held()
        record = delete_with_approval(cluster, path("namespaces", name))
        assert (
            "WAITING FOR HUMAN SIGNATURES"
            in alice.run(f"kubectl countersign discard {name} --yes").text
        )
        url = path("configmaps", record, namespace="countersign")
        request = cluster.send("alice", "DELETE", url, AS_DISCARD).held()
        cluster.approve(request)
        assert "Nobody can undo it then" in cluster.wait_for(request, "Approved")["kept"]
        run_successfully(alice, f"kubectl countersign discard {name} --yes")
        assert cluster.api.list(entries, **chosen) == []


def test_history_webhook_config_is_operator_only_and_cannot_be_redirected(cluster):
    url = path("validatingwebhookconfigurations", STORE)
    waiting.until(lambda: cluster.api.exists(url), "the operator was to write it")
    cluster.delete("admin", url, dry_run=True).refused("managed by Countersign's operator")
    elsewhere = cluster.api.get(url)["webhooks"][0] | {
        "clientConfig": {"service": {"namespace": "default", "name": "other"}}
    }
    cluster.patch(
        cluster.create_process_user("operator"), url, {"webhooks": [elsewhere]}, dry_run=True
    ).refused("differs from what Countersign's operator wrote")


@pytest.mark.nightly(reason="stops the webhook, and runs Helm")
def test_namespace_deletion_stalled_by_a_webhook_outage_can_be_undone_and_helm_still_works(
    cluster, alice, tmp_path
):
    name, other = cluster.namespace("shop"), cluster.namespace("other")
    (tmp_path / "chart/templates").mkdir(parents=True)
    (tmp_path / "chart/Chart.yaml").write_text("apiVersion: v2\nname: shop\nversion: 1.0.0\n")
    (tmp_path / "chart/templates/all.yaml").write_text(
        json.dumps(manifest("ConfigMap", "web", data={"tag": "{{ .Values.tag }}"}))
    )
    settings = path("configmaps", "web", namespace=name)

    def deploy_release(verb, tag):
        ran = cluster.helm(
            "alice", verb, "shop", tmp_path / "chart", "--namespace", name, values={"tag": tag}
        )
        assert (ran.returncode, cluster.api.get(settings)["data"]) == (0, {"tag": tag}), ran.stderr

    deploy_release("install", "a")
    cluster.approve(request := cluster.delete_namespace("kiro", name).held())
    cluster.wait_for(request, "Approved")
    cluster.delete_namespace("kiro", name).passed()
    cluster.stop_webhook()  # The namespace controller starts deleting after five seconds.
    try:
        cluster.api_as("kiro").create(
            path("configmaps", namespace=other), manifest("ConfigMap", "ordinary")
        )
        cluster.delete_namespace("alice", other).passed()
        cluster.api.wait_gone(path("namespaces", other))
    finally:
        cluster.start_webhook()
    run_successfully(alice, f"kubectl countersign undo {request} --yes")
    deploy_release("upgrade", "b")
    cluster.patch("kiro", settings, {"data": {"tag": "wrong"}}).passed()
    waiting.until(
        lambda: ("UPDATE", "configmaps", "yes") in list_recorded_changes(alice, name),
        "it was to be kept",
    )
    run_successfully(alice, f"kubectl countersign undo {name}/web --yes")
    deploy_release("upgrade", "c")


@pytest.mark.local_only(reason="posts to the webhook's own port")
def test_undo_asks_before_restoring_an_object_forged_by_an_agent(cluster, alice, tmp_path):
    """On-call users see the same warning, with only their own permissions."""
    name = cluster.namespace("tools")
    account = cluster.new_service_account(unique_name("strong"), "cluster-admin", namespace=name)
    planted = deployment("web")
    planted["metadata"] |= {"namespace": name, "uid": "made-up"}
    planted["spec"]["template"]["spec"]["serviceAccount"] = account
    request = {
        "uid": "1",
        "operation": "DELETE",
        "namespace": name,
        "name": "web",
        "resource": {"group": "apps", "version": "v1", "resource": "deployments"},
        "userInfo": {"username": "kiro"},
        "oldObject": planted,
    }
    review = {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request}
    configuration = cluster.api_as("kiro").get(path("validatingwebhookconfigurations", STORE))
    url = configuration["webhooks"][0]["clientConfig"]["url"]
    httpx.post(url, json=review, verify=False, trust_env=False).raise_for_status()
    dan = cluster.new_human(unique_name("dan"), role="countersign-undo")
    for person in (alice, ShellUser.at(cluster.paths, dan, tmp_path / "dan")):
        ran = person.run(f"kubectl countersign undo --by kiro -n {name} --yes")
        assert ran.code == 1, ran.text
        reason = "it gives access to a ServiceAccount that agents may not use"
        assert f"{reason} (deleted by kiro):\n    Deployment {name}/web" in ran.text
    assert not cluster.api.exists(path("deployments", "web", namespace=name))
    run_successfully(alice, f"kubectl countersign undo --by kiro -n {name} --yes --privileged")
    made = cluster.api.get(path("deployments", "web", namespace=name))
    assert made["spec"]["template"]["spec"]["serviceAccountName"] == account
    cluster.api.delete(path("clusterrolebindings", f"harness:{name}:{account}:cluster-admin"))


@pytest.mark.nightly(reason="installs with other values")
def test_deleting_someone_elses_secret_needs_approval_if_undo_keeps_no_copy(cluster, tmp_path):
    name, kiro = cluster.namespace("shop"), ShellUser.at(cluster.paths, "kiro", tmp_path / "kiro")
    bob = ShellUser.at(cluster.paths, "bob", tmp_path / "bob")
    first, second = (path("secrets", each, namespace=name) for each in ("first", "second"))
    for each in ("first", "second"):
        body = manifest("Secret", each, stringData={"key": "the only copy"})
        cluster.api.create(path("secrets", namespace=name), body)
    cluster.reconfigure(history={"secrets": False})
    try:
        waiting.until_denied(lambda: cluster.delete("kiro", first, dry_run=True), "the deletion")
        wait_for_admission_reload(cluster.api, mutating=True)
        run_successfully(kiro, f"kubectl -n {name} create secret generic own --from-literal=a=b")
        request, other = (cluster.delete("kiro", each).held() for each in (first, second))
        emptied = kiro.run(f"""kubectl -n {name} patch secret first -p '{{"data":null}}'""")
        assert request in emptied.text
        run_successfully(kiro, f"kubectl -n {name} delete secret own")
        shown = run_successfully(bob, f"kubectl countersign show {request}")
        assert f"Delete or empty Secret {name}/first" in shown
        assert re.search("Permanently lost: the values of this Secret", shown), shown
        cluster.approve(request)
        cluster.delete("kiro", first).passed()
        assert cluster.delete("kiro", second).held() == other
    finally:
        cluster.reset_values()
