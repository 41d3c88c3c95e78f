"""What people have on their machines, with the real kubectl: defaults of their own, and rules about
which programs may log in.
"""

import pytest

from tests.controlplane import waiting
from tests.controlplane.objects import unique
from tests.demo.person import Person

KUBERC = "apiVersion: kubectl.config.k8s.io/v1beta1\nkind: Preference\n"


@pytest.fixture
def admin(cluster, tmp_path):
    return Person.at(cluster.paths, "admin", tmp_path)


def settings(person, text):
    (person.folder / ".kube").mkdir(exist_ok=True)
    (person.folder / ".kube/kuberc").write_text(KUBERC + text)


def test_defaults_for_kubectl_change_nothing(cluster, admin):
    """Kubernetes itself suggests that a deletion asks first."""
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
    settings(admin, "\n".join(["defaults:", *entries]))
    waiting.until(
        lambda: admin.run("kubectl countersign doctor").code == 0, "doctor was to find all in force"
    )
    name = unique("defaults")
    ran = admin.run(
        f"kubectl countersign add agent {name} --sponsor alice --yes && kubectl countersign run {name} -- kubectl auth whoami -o yaml"
    )
    assert f"username: system:serviceaccount:agents:{name}" in ran.text


def test_a_program_that_may_not_log_in_is_told_before_the_agent_starts(admin):
    name = unique("policy")
    assert admin.run(f"kubectl countersign add agent {name} --sponsor alice --yes").code == 0
    settings(admin, "credentialPluginPolicy: DenyAll\n")
    ran = admin.run(f"kubectl countersign run {name} -- echo started")
    assert ran.code == 1
    assert "Your kuberc file does not allow" in ran.text
    assert "started" not in ran.text
    settings(admin, "credentialPluginPolicy: Allowlist\ncredentialPluginAllowlist:\n- name: cat\n")
    assert "started" in admin.run(f"kubectl countersign run {name} -- echo started").text
