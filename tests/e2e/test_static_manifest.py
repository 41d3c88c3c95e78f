"""With the static manifest in force, Countersign is upgraded, uninstalled and installed as ever.
tests/jailbreak attacks it.
"""

import subprocess

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.docs.pages import page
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


def test_the_page_shows_how_to_get_and_check_it(cluster, tmp_path):
    _, copy, check = page("docs/static-manifest.md").blocks("sh")
    env = {
        "PATH": f"{cluster.paths.bin}:/usr/bin:/bin",
        "HOME": str(tmp_path),
        "KUBECONFIG": str(cluster.paths.kubeconfig),
    }

    def typed(script):
        return subprocess.run(
            ["bash", "-c", script],
            cwd=tmp_path,
            env=env,
            capture_output=True,
            text=True,
            check=False,
        ).stderr

    assert typed(copy.text) == ""
    for name in ("policies.yaml", "admission.conf"):
        assert (tmp_path / name).read_text() == (
            cluster.paths.state / "policies" / name
        ).read_text()
    assert "'countersign-guards.static.k8s.io' denied request: Admission policies" in typed(
        check.text
    )


def test_the_operator_adds_and_removes_guards(cluster):
    emptying = path("validatingadmissionpolicies", "countersign-hardened-emptying")
    for profile in ("hardened", "standard"):
        cluster.reconfigure(profile=profile)
        waiting.until(
            lambda wanted=profile == "hardened": cluster.api.exists(emptying) is wanted,
            f"the profile was to be {profile}",
        )


def test_it_is_uninstalled_and_installed_again(cluster):
    _life.uninstall(cluster)
    assert not cluster.guards()
    _life.install(cluster)
    assert cluster.guards()


def test_without_its_file_people_change_guards_by_hand(cluster):
    """docs/static-manifest.md, Change the guards by hand."""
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
