"""In a pod without a kubeconfig, kubectl logs in with the pod's account; so do we."""

import base64
import json
import os

import pytest

from countersign.cli import current_context as module
from countersign.cli.current_context import current_context
from countersign.cli.kubectl import Kubectl, KubectlError
from tests.support.fake_kubectl import CONTEXT, FakeKubectl, install

NONE = FakeKubectl(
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
    monkeypatch.setattr(module, "_ACCOUNT", tmp_path)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "fd00::1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "443")
    monkeypatch.delenv("POD_NAMESPACE", raising=False)


@pytest.mark.usefixtures("_pod")
def test_in_a_pod_it_is_the_pods_cluster():
    found = current_context(NONE)
    cluster = {
        "server": "https://[fd00::1]:443",
        "certificate-authority-data": base64.b64encode(b"CA").decode(),
    }
    assert found["clusters"] == [{"name": "in-cluster", "cluster": cluster}]
    assert found["contexts"][0]["context"]["namespace"] == "ci"
    assert "the pods own" not in str(found)


@pytest.mark.usefixtures("_pod")
def test_a_kubeconfig_counts_more():
    assert current_context(FakeKubectl()) == {"current-context": "prod-eu-1"}


def test_elsewhere_none_is_configured():
    with pytest.raises(KubectlError, match="No cluster is configured"):
        current_context(NONE)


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
def test_files_of_a_login_are_named_from_the_folder_of_its_kubeconfig(
    own, then, tmp_path, monkeypatch
):
    """As client-go does, also where several kubeconfigs are merged: the first that has this user
    counts.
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
    install(
        tmp_path,
        monkeypatch,
        'case "$3" in --minify) cat there/config ;; *) cat "${3#--kubeconfig=}" ;; esac',
    )
    expected = json.loads(json.dumps(then).replace("{there}", str(tmp_path / "there")))
    assert current_context(Kubectl())["users"] == [{"name": "bob", "user": expected}]
