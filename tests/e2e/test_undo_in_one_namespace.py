"""`changes` and `undo` with only the roles that docs/operations/undo.md recommends for people on call."""

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.support.on_call import create_namespace_undoer


def test_person_on_call_undoes_changes_in_their_namespace_only(cluster, tmp_path):
    shop = cluster.namespace("shop")
    other = cluster.namespace("other")
    for name in (shop, other):
        maps = path("configmaps", namespace=name)
        cluster.api.create(maps, manifest("ConfigMap", "settings", data={"mode": "safe"}))
        cluster.delete("kiro", f"{maps}/settings").passed()
    pod = {
        "metadata": {"labels": {"app": "web"}},
        "spec": {"containers": [{"name": "web", "image": "web:1"}]},
    }
    spec = {"replicas": 1, "selector": {"matchLabels": {"app": "web"}}, "template": pod}
    cluster.api.create(path("deployments", namespace=shop), manifest("Deployment", "web", spec))
    web = path("deployments", "web", namespace=shop)
    broken = {"spec": {"containers": [{"name": "web", "image": "web:broken"}]}}
    cluster.patch("kiro", web, {"spec": {"template": broken}}).passed()
    person = create_namespace_undoer(cluster, shop, tmp_path)
    waiting.until(
        lambda: person.run(f"kubectl countersign changes -n {shop}").text.count(" yes") == 2,
        "both changes were to be listed",
    )

    ran = person.run(f"kubectl countersign undo --by kiro -n {shop} --yes")
    assert ran.code == 0, ran.text
    assert "cannot be reversed" in ran.text
    assert cluster.api.get(web)["spec"]["template"]["spec"]["containers"][0]["image"] == "web:1"
    assert cluster.api.get(path("configmaps", "settings", namespace=shop))["data"] == {
        "mode": "safe"
    }

    settings = path("configmaps", "settings", namespace=shop)
    cluster.patch("kiro", settings, {"data": {"mode": "fast"}}).passed()
    cluster.api_as("kiro").create(path("configmaps", namespace=shop), manifest("ConfigMap", "new"))
    waiting.until(
        lambda: f"{shop}/new" in person.run(f"kubectl countersign changes -n {shop}").text,
        "the creation was to be listed",
    )
    ran = person.run(f"kubectl countersign undo --by kiro -n {shop} --created --yes")
    assert (ran.code, cluster.api.get(settings)["data"]) == (1, {"mode": "safe"}), ran.text
    assert f"because you may not delete configmaps in namespace {shop}" in ran.text

    ran = person.run(f"kubectl countersign undo --by kiro -n {other} --yes")
    assert ran.code == 1, ran.text
    assert not cluster.api.exists(path("configmaps", "settings", namespace=other))


def test_person_on_call_gets_the_list_beside_an_approved_deletion_elsewhere(cluster, tmp_path):
    shop = cluster.namespace("shop")
    other = cluster.namespace("other")
    ports = {"ports": [{"port": 80}], "selector": {"app": "old"}}
    cluster.api.create(path("services", namespace=other), manifest("Service", "old", ports))
    old = path("services", "old", namespace=other)
    request = cluster.delete("kiro", old).held()
    cluster.approve(request)
    cluster.wait_for(request, "Approved")
    cluster.delete("kiro", old).passed()

    ran = create_namespace_undoer(cluster, shop, tmp_path).run("kubectl countersign undo")
    assert ran.code == 0, ran.text
    assert f"Service {other}/old (state unknown: you may not read it)" in ran.text


def test_role_for_one_namespace_allows_nothing_that_edit_does_not(cluster):
    def list_grants(role):
        return {
            (group, resource, verb)
            for rule in cluster.api.get(path("clusterroles", role))["rules"]
            for group in rule["apiGroups"]
            for resource in rule["resources"]
            for verb in rule["verbs"]
        }

    assert list_grants("countersign-undo-namespace") < list_grants("edit")
