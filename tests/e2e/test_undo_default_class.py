"""On a real API server, a restored class does not take the default from its successor."""

from tests.controlplane.objects import manifest, unique_name
from tests.e2e._undoing import run_plugin
from tests.support.person import ShellUser

CLASSES = "/apis/networking.k8s.io/v1/ingressclasses"
DEFAULT = "ingressclass.kubernetes.io/is-default-class"


def build_default_class(name):
    spec = {"controller": "example.com/ingress"}
    document = manifest("IngressClass", name, spec, api="networking.k8s.io/v1")
    document["metadata"]["annotations"] = {DEFAULT: "true"}
    return document


def test_class_returns_as_an_ordinary_one(cluster, tmp_path):
    old = unique_name("old")
    new = unique_name("new")
    url = f"{CLASSES}/{old}"
    alice = ShellUser.at(cluster.paths, "alice", tmp_path)
    with (
        cluster.api.temporary(CLASSES, build_default_class(old)),
        cluster.api.temporary(CLASSES, build_default_class(new)),
    ):
        cluster.send_with_approval(lambda: cluster.delete("kiro", url)).passed()
        command = f"undo ingressclass/{old} --yes --privileged"
        assert f"not as the default class, which is now {new}" in run_plugin(alice, command)
        run_plugin(alice, command)
        assert DEFAULT not in cluster.api.get(url)["metadata"].get("annotations", {})
