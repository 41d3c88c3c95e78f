"""Tests users' workstation configuration with the real kubectl: kuberc defaults, and policies for
credential plugins.
"""

import pytest

from tests.controlplane import waiting
from tests.controlplane.objects import unique_name
from tests.support.person import ShellUser

KUBERC = "apiVersion: kubectl.config.k8s.io/v1beta1\nkind: Preference\n"


@pytest.fixture
def admin(cluster, tmp_path):
    return ShellUser.at(cluster.paths, "admin", tmp_path)


def write_kuberc(person, text):
    (person.folder / ".kube").mkdir(exist_ok=True)
    (person.folder / ".kube/kuberc").write_text(KUBERC + text)


@pytest.mark.nightly(reason="the same commands with a kuberc file")
def test_kuberc_defaults_do_not_affect_the_plugin(cluster, admin):
    """The Kubernetes docs themselves suggest making deletions interactive."""
    cluster.namespace("proven")
    options = {
        "delete": ("interactive", "true"),
        "get": ("ignore-not-found", "true"),
        "create": ("dry-run", "server"),
    }
    entries = [
        f"- command: {command}\n  options: [{{name: {name}, default: '{value}'}}]"
        for command, (name, value) in options.items()
    ]
    write_kuberc(admin, "\n".join(["defaults:", *entries]))
    waiting.until(
        lambda: admin.run("kubectl countersign doctor").code == 0, "doctor was to find all in force"
    )
    name = unique_name("defaults")
    ran = admin.run(
        f"kubectl countersign add agent {name} --sponsor alice --all-namespaces --yes && kubectl countersign run {name} -- kubectl auth whoami -o yaml"
    )
    assert f"username: system:serviceaccount:agents:{name}" in ran.text


@pytest.mark.kubernetes_1_36(reason="kubectl 1.34 ignores credentialPluginPolicy")
@pytest.mark.nightly(reason="the same commands with a kuberc file")
def test_run_reports_a_blocked_credential_plugin_before_starting_the_agent(admin):
    name = unique_name("policy")
    assert (
        admin.run(
            f"kubectl countersign add agent {name} --sponsor alice --all-namespaces --yes"
        ).code
        == 0
    )
    write_kuberc(admin, "credentialPluginPolicy: DenyAll\n")
    ran = admin.run(f"kubectl countersign run {name} -- echo started")
    assert ran.code == 1
    assert "Your kuberc file does not allow" in ran.text
    assert "started" not in ran.text
    write_kuberc(
        admin, "credentialPluginPolicy: Allowlist\ncredentialPluginAllowlist:\n- name: cat\n"
    )
    assert "started" in admin.run(f"kubectl countersign run {name} -- echo started").text
