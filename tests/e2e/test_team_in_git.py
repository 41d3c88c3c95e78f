"""Applies docs/examples/team to a new installation, with the manual's commands."""

import shutil

import pytest

from tests.controlplane import people
from tests.controlplane.api import path
from tests.controlplane.paths import ROOT
from tests.demo.reading import parse_change_request_name
from tests.docs.pages import load_page
from tests.e2e import _life
from tests.e2e._team import install_without_a_team, run_as_agent, wait_until_in_force
from tests.support.person import ShellUser

EXAMPLE = "docs/examples/team"
REVIEWERS = ("alice", "bob", "carol", "dave", "erin")


def replace_keys(cluster, file):
    text = file.read_text()
    for name in REVIEWERS:
        key = people.public_key(cluster.paths.ssh / name)
        text = text.replace(f"REPLACE-WITH-THE-KEY-OF-{name.upper()}", key)
    file.write_text(text)


@pytest.mark.local_only(reason="needs a new installation, whose registration is open")
@pytest.mark.timeout(600)
def test_team_applies_at_once_and_production_needs_two_approvals_from_sre(tmp_path):
    page = load_page("docs/installation/flux-or-argo-cd.md")
    [commands] = page.section("Keep reviewers and agents in Git").blocks("sh")
    with _life.bare_cluster(tmp_path / "cluster") as cluster:
        install_without_a_team(cluster, tmp_path)
        for name in ("dave", "erin"):
            cluster.new_human(f"{name}@example.com")
            people.new_key(cluster.paths.ssh / name)
        for name in ("staging", "payments"):
            cluster.namespace(name=name)
        team = {name: ShellUser.at(cluster.paths, name, tmp_path / name) for name in REVIEWERS}
        alice = team["alice"]
        copy = shutil.copytree(ROOT / EXAMPLE, alice.folder / EXAMPLE)

        alice.run(f"kubectl apply -f {EXAMPLE}/reviewers.yaml")
        assert cluster.api.list(path("reviewers")) == [], "a placeholder is no key"

        replace_keys(cluster, copy / "reviewers.yaml")
        applied = alice.run(f"set -e\n{commands.text}")
        assert applied.code == 0, applied.text
        assert "not a registered Reviewer" not in applied.text
        wait_until_in_force(cluster, "production")

        for sponsor, agent, command, code in (
            ("dave", "claude", "-n staging create configmap notes", 0),
            ("dave", "claude", "-n payments create configmap notes", 1),
            ("bob", "triage", "-n payments get configmaps", 0),
            ("bob", "triage", "-n payments create configmap notes", 1),
        ):
            ran = run_as_agent(team[sponsor], agent, command)
            assert ran.code == code, ran.text

        delete = "delete namespace payments --wait=false"
        request = parse_change_request_name(run_as_agent(alice, "kiro", delete).text)
        cluster.approve(request, "dave", "bob")
        assert "WAITING FOR HUMAN SIGNATURES" in run_as_agent(alice, "kiro", delete).text
        cluster.approve(request, "erin")
        cluster.wait_for(request, "Approved")

        again = alice.run(f"kubectl apply -k {EXAMPLE}")
        assert again.code == 0, again.text
        deleted = run_as_agent(alice, "kiro", delete)
        assert deleted.code == 0, deleted.text
