"""Runs deploy/authorizer-files with a fake kubectl. A new kubeconfig must always change the file
that the API server watches.
"""

import hashlib
import os
import subprocess

import pytest

from countersign.features.authorizer.configuration import (
    CONFIGURATION_FILE,
    KUBECONFIG_FILE,
    AuthorizerEndpoint,
    AuthorizerInstallation,
    render_authorizer_files,
)
from tests.controlplane.paths import ROOT
from tests.support.objects import build_identity

KUBECTL = """#!/bin/sh
case "$*" in
*"configmap countersign-authorizer --output jsonpath={.data.kubeconfig}") cat "$CLUSTER/kubeconfig" ;;
*"configmap countersign-authorizer --output jsonpath={.data.authorization\\.yaml}") cat "$CLUSTER/authorization.yaml" ;;
*) echo "unexpected: $*" >&2; exit 1 ;;
esac
"""


class ApiServerHost:
    """`folder` represents the API server's host, and `cluster` the ConfigMap."""

    def __init__(self, root):
        self.folder, self.cluster, self._bin = (root / name for name in ("host", "cluster", "bin"))
        for each in (self.folder, self.cluster, self._bin):
            each.mkdir()
        (self._bin / "kubectl").write_text(KUBECTL)
        (self._bin / "kubectl").chmod(0o755)

    def authority(self, ca_bundle):
        """Simulates the operator writing its files with this CA bundle."""
        site = AuthorizerInstallation(
            "countersign",
            "/etc/kubernetes/countersign",
            AuthorizerEndpoint.from_service("10.96.7.7", "countersign"),
            ca_bundle,
        )
        for name, text in render_authorizer_files(site, [build_identity("kiro")]).items():
            (self.cluster / name).write_text(text)

    def timer(self, status=0):
        env = {"PATH": f"{self._bin}:{os.environ['PATH']}", "CLUSTER": str(self.cluster)}
        done = subprocess.run(
            [ROOT / "deploy/authorizer-files", self.folder],
            env=env,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == status, done.stderr
        return done

    def names_its_kubeconfig(self):
        digest = hashlib.sha256((self.folder / KUBECONFIG_FILE).read_bytes()).hexdigest()
        return digest in (self.folder / CONFIGURATION_FILE).read_text()


@pytest.fixture
def host(tmp_path):
    made = ApiServerHost(tmp_path)
    made.authority(b"OLD")
    made.timer()
    return made


def test_delivery_script_copies_the_generated_authorizer_config_files_unchanged(host):
    for name in (CONFIGURATION_FILE, KUBECONFIG_FILE):
        assert (host.folder / name).read_bytes() == (host.cluster / name).read_bytes()
    again = host.timer()
    assert (again.stdout, again.stderr) == ("", "")


def test_rejected_text_cannot_forge_a_line_or_steer_the_terminal(host):
    (host.cluster / CONFIGURATION_FILE).write_text("x\\nnew: forged\x1b[2K\n")
    assert host.timer(status=1).stderr.endswith(" 1:x\\nnew: forged^[[2K\n")


def test_documented_repair_after_a_ca_change_updates_the_authorization_config(host):
    """The API server rereads the kubeconfig only when authorization.yaml changes. Here the timer
    has also run before the repair.
    """
    host.authority(b"NEW")
    told = host.timer()
    assert "delete that file and run this again" in told.stderr
    assert host.names_its_kubeconfig()
    before = (host.folder / CONFIGURATION_FILE).read_text()
    (host.folder / KUBECONFIG_FILE).unlink()
    host.timer()
    assert (host.folder / KUBECONFIG_FILE).read_bytes() == (
        host.cluster / KUBECONFIG_FILE
    ).read_bytes()
    assert (host.folder / CONFIGURATION_FILE).read_text() != before
    assert host.names_its_kubeconfig()
