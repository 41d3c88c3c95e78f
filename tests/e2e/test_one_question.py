"""One job needs one signature, and a request can be taken back."""

from countersign.resources.names import ANNOTATION_MEANWHILE, ANNOTATION_REPLICAS, ANNOTATION_SPONSORS, ANNOTATION_WITHDRAWN
from tests.controlplane.api import path
from tests.controlplane.objects import deployment
from tests.demo.person import Person


def test_a_signed_stop_deletes_nothing_and_a_signed_deletion_stops(cluster):
    deployments = path("deployments", namespace=cluster.namespace())
    cluster.api.create(deployments, deployment("web", replicas=2))
    url, zero = f"{deployments}/web", {"spec": {"replicas": 0}}
    stop = cluster.patch("kiro", f"{url}/scale", zero).held()
    cluster.api.patch(url, {"spec": {"replicas": 1}})
    cluster.approve(stop)
    deletion = cluster.delete("kiro", url).held()
    cluster.patch("kiro", url, zero).passed()
    cluster.wait_for(stop, "Executed")
    cluster.api.patch(url, {"spec": {"replicas": 2}})
    cluster.approve(deletion)
    cluster.patch("kiro", f"{url}/scale", zero).passed()
    cluster.delete("kiro", url).passed()


def test_only_who_asked_and_their_sponsor_withdraw(cluster, tmp_path):
    namespace = cluster.namespace()

    def note(user, name, key, value):
        return cluster.patch(user, path("changerequests", name), {"metadata": {"annotations": {key: value}}})

    for user in ("kiro", "alice"):
        name = cluster.delete_namespace("kiro", namespace).held()
        other = cluster.kubectl("rogue", "auth", "whoami", "-o", "jsonpath={.status.userInfo.username}").stdout
        assert "may withdraw it" in note("rogue", name, ANNOTATION_WITHDRAWN, other).message
        for key in (ANNOTATION_WITHDRAWN, ANNOTATION_SPONSORS, ANNOTATION_REPLICAS, ANNOTATION_MEANWHILE):
            assert "may withdraw it" in note("kiro", name, key, "bob@example.com").message
        ran = Person.at(cluster.paths, user, tmp_path / user).run(f"kubectl countersign withdraw {name}")
        assert f"{name} is withdrawn." in ran.text
        assert "withdrawn by" in cluster.wait_for(name, "Expired")["message"]
        assert "may withdraw it" in note(user, name, ANNOTATION_WITHDRAWN, None).message
    name = cluster.delete_namespace("kiro", namespace).held()
    cluster.approve(name)
    cluster.wait_for(name, "Approved")
    assert "may withdraw it" in note("alice", name, ANNOTATION_WITHDRAWN, "alice@example.com").message
