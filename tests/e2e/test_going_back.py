"""Tests version skew: the commands that docs/installation/earlier-builds.md requires before a rollback, and a plugin
that knows more fields than the cluster.
"""

import io
import shlex

import pytest

from countersign.cli import apply
from countersign.cli.kubectl import Kubectl
from countersign.cli.terminal import Terminal
from countersign.kube.errors import CountersignError
from tests.controlplane.api import path
from tests.controlplane.chart import CHART
from tests.controlplane.objects import ENVIRONMENTS, environment, unique_name
from tests.e2e import _life
from tests.support.authenticator import SoftwareAuthenticator


def test_field_unknown_to_the_cluster_fails_the_whole_change(cluster, monkeypatch):
    monkeypatch.setenv("PATH", str(cluster.paths.bin), prepend=":")
    # Simulate a newer plugin that knows the field.
    monkeypatch.setattr(apply, "_validate_manifest", lambda _: None)
    name, kubectl = unique_name("older"), Kubectl([f"--kubeconfig={cluster.paths.user('alice')}"])

    def assert_change_fails():
        with pytest.raises(
            CountersignError,
            match=r"older version of Countersign, which does not support spec\.later",
        ):
            apply.apply_manifests(
                kubectl,
                Terminal(io.StringIO()),
                [environment(name, name, "Agents", later=True, keepDeleted="200h")],
                yes=True,
            )

    assert_change_fails()
    with cluster.api.temporary(ENVIRONMENTS, environment(name, name, "Agents")):
        assert_change_fails()
        assert "keepDeleted" not in cluster.api.get(f"{ENVIRONMENTS}/{name}")["spec"]


@pytest.mark.local_only(reason="changes all settings of a control plane of its own")
@pytest.mark.nightly(reason="the page on going back")
def test_one_human_can_prepare_a_rollback_by_removing_fields_that_older_versions_lack(tmp_path):
    with _life.bare_cluster(tmp_path / "cluster") as own:
        _life.install(own)
        keys = {
            "spec": {
                "confirmingKeys": [
                    {"name": "touch", "publicKey": SoftwareAuthenticator().public_key.strip()}
                ]
            }
        }
        own.send_with_approval(
            lambda: own.patch("alice", path("reviewers", "alice"), keys)
        ).passed()
        newer = {
            "protect": "Data",
            "peopleConfirm": True,
            "keepDeleted": "24h",
            "retainVolumes": "OnApproval",
            "recordDeletions": "OnApproval",
        }
        own.api.create(ENVIRONMENTS, environment("prod", "prod", "People", **newer))
        own.api.create(ENVIRONMENTS, environment("earlier", "earlier", "People"))
        notes = _life.run_helm_on_release(own, "alice", "upgrade", CHART, "--reuse-values").stdout
        [line] = [shlex.split(each) for each in notes.splitlines() if "kubectl patch" in each]
        assert "earlier" in line
        assert "WAITING FOR HUMAN SIGNATURES" in own.kubectl("alice", *line[1:]).stderr
        own.api.patch(path("agentidentities", "kiro"), {"spec": {"shared": False}})
        _life.run_documented_commands(own, "alice", "docs/installation/earlier-builds.md")
        assert "shared" not in own.api.get(path("agentidentities", "kiro"))["spec"]
        assert "confirmingKeys" not in own.api.get(path("reviewers", "alice"))["spec"]
        assert not newer.keys() & own.api.get(f"{ENVIRONMENTS}/prod")["spec"].keys()
