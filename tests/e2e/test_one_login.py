"""A reviewer's login program keeps no cache, as on EKS, so each kubectl process starts it."""

import json
from base64 import b64decode

import pytest
import yaml

from countersign.cli.cluster.kubectl import Kubectl, KubectlError, list_countersign_objects
from tests.support.person import ShellUser

_VERSION = "client.authentication.k8s.io/v1"


def write_kubeconfig(cluster, name, folder):
    """Returns the flag for a kubeconfig whose login program adds a line to the file `logins`."""
    config = yaml.safe_load(cluster.paths.user(name).read_text())
    user = config["users"][0]["user"]
    status = {
        "clientCertificateData": b64decode(user["client-certificate-data"]).decode(),
        "clientKeyData": b64decode(user["client-key-data"]).decode(),
    }
    credential = {"apiVersion": _VERSION, "kind": "ExecCredential", "status": status}
    (folder / "credential").write_text(json.dumps(credential))
    program = {"command": "sh", "args": ["-c", f"cd {folder}; echo >> logins; cat credential"]}
    login = {"apiVersion": _VERSION, "interactiveMode": "Never", **program}
    config["users"][0]["user"] = {"exec": login}
    (folder / "login.yaml").write_text(yaml.safe_dump(config))
    return f"--kubeconfig={folder}/login.yaml"


@pytest.mark.parametrize(
    ("command", "answers"),
    [("list", []), ("show {}", []), ("approve {}", [("type the name of the target: ", "")])],
)
def test_command_logs_in_once_before_it_shows_the_request(cluster, tmp_path, command, answers):
    namespace = cluster.namespace("login")
    cluster.create_load_balancer(namespace)
    request = cluster.delete_namespace("kiro", namespace).held()
    cluster.wait_for_status(request, lambda status: "review" in status, "its impact")
    bob = ShellUser.at(cluster.paths, "bob", tmp_path)
    flag = write_kubeconfig(cluster, "bob", tmp_path)
    ran = bob.run(f"kubectl countersign {command.format(request)} {flag}", answers=answers)
    assert ran.code == (1 if answers else 0), ran.text  # The empty answer approves nothing.
    assert request.rpartition("-")[2] in ran.text
    assert (tmp_path / "logins").read_text() == "\n"


@pytest.mark.parametrize(
    ("flags", "plural", "words"),
    [
        ([], "absentees", "is not installed"),
        (["--as=nobody"], "absentees", "is not installed"),
        (["--as=nobody"], "changerequests", "the ClusterRole countersign-reviewer"),
    ],
)
def test_errors_keep_their_remedies(cluster, tmp_path, monkeypatch, flags, plural, words):
    monkeypatch.setenv("PATH", str(cluster.paths.bin), prepend=":")
    kubectl = Kubectl([write_kubeconfig(cluster, "admin", tmp_path), *flags])
    with kubectl.share_slow_login():
        assert kubectl.read_through_proxy("get", "/version")
        with pytest.raises(KubectlError, match=words):
            list_countersign_objects(kubectl, plural)


def test_no_proxy_runs_without_a_login_program(cluster, monkeypatch):
    monkeypatch.setenv("PATH", str(cluster.paths.bin), prepend=":")
    kubectl = Kubectl([f"--kubeconfig={cluster.paths.user('bob')}"])
    with kubectl.share_slow_login():
        assert kubectl.read_through_proxy("get", "/version") is None
