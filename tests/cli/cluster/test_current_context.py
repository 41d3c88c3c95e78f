"""In a pod without a kubeconfig, kubectl uses the pod's ServiceAccount, and so does the plugin."""

import base64
import json
import os

import pytest

from countersign.cli.cluster import current_context as module
from countersign.cli.cluster.current_context import load_current_context
from countersign.cli.cluster.kubectl import Kubectl, KubectlError
from tests.support.fake_kubectl import CONTEXT, FakeKubectl, install_kubectl_script

KUBECTL_WITHOUT_CONTEXT = FakeKubectl(
    answers={
        CONTEXT: KubectlError(
            "No cluster is configured.", "error: current-context must exist in order to minify"
        )
    }
)


@pytest.fixture
def _pod(tmp_path, monkeypatch):
    for name, content in (("token", "the pods own"), ("ca.crt", "CA"), ("namespace", "ci\n")):
        (tmp_path / name).write_text(content)
    monkeypatch.setattr(module, "_SERVICE_ACCOUNT_DIR", tmp_path)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "fd00::1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "443")
    monkeypatch.delenv("POD_NAMESPACE", raising=False)


@pytest.mark.usefixtures("_pod")
def test_current_context_in_a_pod_is_the_pods_cluster():
    found = load_current_context(KUBECTL_WITHOUT_CONTEXT)
    cluster = {
        "server": "https://[fd00::1]:443",
        "certificate-authority-data": base64.b64encode(b"CA").decode(),
    }
    assert found["clusters"] == [{"name": "in-cluster", "cluster": cluster}]
    assert found["contexts"][0]["context"]["namespace"] == "ci"
    assert "the pods own" not in str(found)


@pytest.mark.usefixtures("_pod")
def test_kubeconfig_takes_precedence_over_the_in_cluster_context():
    assert load_current_context(FakeKubectl()) == {"current-context": "prod-eu-1"}


def test_missing_kubeconfig_outside_a_pod_raises_an_error():
    with pytest.raises(KubectlError, match="No cluster is configured"):
        load_current_context(KUBECTL_WITHOUT_CONTEXT)


@pytest.mark.parametrize(
    ("own", "then"),
    [
        ({"tokenFile": "keys/token"}, {"tokenFile": "{there}/keys/token"}),
        ({"tokenFile": "/run/token"}, {"tokenFile": "/run/token"}),
        (
            {"exec": {"command": "./login", "args": ["-x"]}},
            {"exec": {"command": "{there}/login", "args": ["-x"]}},
        ),
        ({"exec": {"command": "aws"}}, {"exec": {"command": "aws"}}),
    ],
)
def test_relative_credential_paths_are_resolved_from_their_kubeconfigs_folder(
    own, then, tmp_path, monkeypatch
):
    """This matches client-go. If several kubeconfigs are merged, the first one that defines the
    user counts.
    """
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv(
        "KUBECONFIG", os.pathsep.join(["here/config", "there/config", "last/config"])
    )
    for folder, users in (
        ("here", []),
        ("there", [{"name": "bob", "user": own}]),
        ("last", [{"name": "bob", "user": {}}]),
    ):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "config").write_text(json.dumps({"users": users}))
    install_kubectl_script(
        tmp_path,
        monkeypatch,
        'case "$3" in --minify) cat there/config ;; *) cat "${3#--kubeconfig=}" ;; esac',
    )
    expected = json.loads(json.dumps(then).replace("{there}", str(tmp_path / "there")))
    assert load_current_context(Kubectl())["users"] == [{"name": "bob", "user": expected}]
