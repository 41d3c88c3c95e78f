"""`version` prints the plugin's version, and as much of the installation's as the caller may read."""

import json
from importlib.metadata import version

import pytest
import yaml

from countersign.__main__ import main
from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.commands import version as command
from tests.support.fake_kubectl import FakeKubectl, install_kubectl_script

CLIENT = version("kubectl-countersign")
FORBIDDEN = KubectlError("forbidden", "Error from server (Forbidden)")


def labelled(kind, name, chart_version, namespace=""):
    labels = {"app.kubernetes.io/version": chart_version}
    pod = {"containers": [{"image": f"example.com/countersign:{chart_version}"}]}
    return {
        "kind": kind,
        "metadata": {"name": name, "namespace": namespace, "labels": labels},
        "spec": {"template": {"spec": pod}},
    }


@pytest.fixture
def cluster(monkeypatch):
    fake = FakeKubectl(
        labelled("ProtectedEnvironment", "default", "1.0.0"),
        labelled("Deployment", "forged", "9.9.9", "payments"),
        labelled("Deployment", "countersign-webhook", "1.1.0", "guards"),
        {
            "kind": "ClusterRoleBinding",
            "metadata": {"name": "countersign-operator"},
            "subjects": [{"namespace": "guards"}],
        },
    )
    monkeypatch.setattr(command, "build_kubectl", lambda _: fake)
    return fake


@pytest.mark.usefixtures("cluster")
def test_only_deployments_in_countersigns_own_namespace_are_shown(capsys):
    assert main(["version"]) == 0
    assert capsys.readouterr().out.splitlines() == [
        f"Client Version: {CLIENT}",
        "Server Version: 1.1.0",
        "  countersign-webhook: example.com/countersign:1.1.0",
    ]


@pytest.mark.parametrize(("output", "load"), [("json", json.loads), ("yaml", yaml.safe_load)])
def test_reviewer_who_cannot_list_deployments_sees_the_versions_but_not_the_images(
    cluster, capsys, output, load
):
    selector = "--selector=app.kubernetes.io/part-of=countersign"
    cluster.answers["get", "deployments.apps", "--all-namespaces", selector] = FORBIDDEN
    assert main(["version", "-o", output]) == 0
    printed = load(capsys.readouterr().out)
    assert printed == {"clientVersion": CLIENT, "serverVersion": "1.0.0", "images": {}}


def test_an_unknown_server_version_is_an_error(cluster, capsys):
    cluster.objects.clear()
    assert main(["version"]) == 1
    assert "helm list" in capsys.readouterr().err


@pytest.mark.parametrize(("flags", "status"), [([], 1), (["--client"], 0)])
def test_the_client_version_is_printed_without_a_cluster(
    tmp_path, monkeypatch, capsys, flags, status
):
    install_kubectl_script(
        tmp_path, monkeypatch, "echo 'Unable to connect to the server' >&2; exit 1"
    )
    assert main(["version", *flags]) == status
    out, err = capsys.readouterr()
    assert (out, "Unable to connect" in err) == (f"Client Version: {CLIENT}\n", bool(status))
