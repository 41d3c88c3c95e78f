"""With the static admission manifest active, Countersign can still be upgraded, uninstalled and
installed. tests/jailbreak attacks the manifest.
"""

import subprocess

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.docs.pages import load_page
from tests.e2e import _life

pytestmark = [
    pytest.mark.kubernetes_1_36(reason="static admission manifests"),
    pytest.mark.local_only(reason="flags of the API server"),
    pytest.mark.nightly(reason="an option; its attack runs each time"),
]


@pytest.fixture(scope="module", autouse=True)
def _static_manifest(cluster):
    cluster.add_static_manifest()
    yield
    cluster.remove_static_manifest()
    cluster.reset_values()


def test_documented_commands_fetch_and_verify_the_static_manifest(cluster, tmp_path):
    _, copy, check = load_page("docs/security/static-manifest.md").blocks("sh")
    env = {
        "PATH": f"{cluster.paths.bin}:/usr/bin:/bin",
        "HOME": str(tmp_path),
        "KUBECONFIG": str(cluster.paths.kubeconfig),
    }

    def run_script(script):
        return subprocess.run(
            ["bash", "-c", script],
            cwd=tmp_path,
            env=env,
            capture_output=True,
            text=True,
            check=False,
        ).stderr

    assert run_script(copy.text) == ""
    for name in ("policies.yaml", "admission.conf"):
        assert (tmp_path / name).read_text() == (
            cluster.paths.state / "policies" / name
        ).read_text()
    assert "'countersign-guards.static.k8s.io' denied request: Admission policies" in run_script(
        check.text
    )


def test_operator_can_add_and_remove_policies_under_the_static_manifest(cluster):
    emptying = path("validatingadmissionpolicies", "countersign-hardened-emptying")
    for profile in ("hardened", "standard"):
        cluster.reconfigure(profile=profile)
        waiting.until(
            lambda wanted=profile == "hardened": cluster.api.exists(emptying) is wanted,
            f"the profile was to be {profile}",
        )


def test_uninstall_and_reinstall_work_under_the_static_manifest(cluster):
    try:
        _life.uninstall(cluster)
        assert not cluster.list_admission_objects()
    finally:
        _life.install(cluster)
    assert cluster.list_admission_objects()


def test_removing_the_static_manifest_lets_humans_edit_policies(cluster):
    """See the section on changing the policies by hand in docs/security/static-manifest.md."""
    file = cluster.paths.state / "policies" / "policies.yaml"
    text = file.read_text()
    binding = path("validatingadmissionpolicybindings", "countersign-guards")
    file.unlink()
    try:
        waiting.until(
            lambda: cluster.delete("alice", binding, dry_run=True).ok,
            "the API server was to let go of the policy",
            timeout=75,
        )
    finally:
        file.write_text(text)
    waiting.until(
        lambda: not cluster.delete("alice", binding, dry_run=True).ok,
        "it was to take the policy up again",
        timeout=75,
    )
