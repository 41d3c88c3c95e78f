"""Upgrading our chart neither conflicts with the operator nor reopens registration. Upgrading a
team's chart requires approval only if it weakens protection.
"""

import re

import pytest
import yaml

from tests.controlplane import chart, waiting
from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE, RELEASE
from tests.controlplane.objects import ADMIN, DEFAULT, TEAM, claim, environment, unique_name
from tests.controlplane.people import service_account
from tests.support.person import ShellUser


def upgrade_chart(cluster, **default):
    """Upgrades our chart with these values for the environment `default`, and returns the notes."""
    values = chart.merge_values(chart.load_installed_values(cluster.paths), {"default": default})
    done = cluster.helm(
        "alice", "upgrade", RELEASE, chart.CHART, "--namespace", NAMESPACE, values=values
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.nightly(reason="five upgrades of the chart")
def test_helm_upgrade_applies_values_but_never_reopens_unapproved_reviewer_registration(cluster):
    # Set the field by a merge patch, as the operator does.
    cluster.api.patch(DEFAULT, {"spec": {"registration": "Closed"}})
    for default, own_work in (
        ({}, "24h"),
        ({"ownWork": "1h"}, "1h"),
        ({"registration": "Closed"}, "24h"),
        ({"ownWork": ""}, None),
        ({}, "24h"),
    ):
        upgrade_chart(cluster, **default)
        spec = cluster.api.get(DEFAULT)["spec"]
        assert (spec["registration"], spec.get("ownWork")) == ("Closed", own_work), default


@pytest.mark.nightly(reason="four upgrades of the chart")
def test_notes_print_the_command_that_removes_what_another_tool_has_set(cluster, tmp_path):
    """A server-side apply keeps a field that the chart omits, if another manager owns it."""
    assert "another tool" not in upgrade_chart(cluster, ownWork="")
    # Only the last of these fields is as the values say.
    fields = {"ownWork": "1h", "protect": "Data", "recordDeletions": "OnApproval"}
    try:
        cluster.api.patch(DEFAULT, {"spec": fields})
        notes = upgrade_chart(cluster, ownWork="")
        assert re.findall(r"another tool has set (\w+)", notes) == ["ownWork", "protect"]

        # Each command removes only its own field, and can be repeated.
        commands = [line for line in notes.splitlines() if "kubectl patch" in line]
        admin = ShellUser.at(cluster.paths, "admin", tmp_path)
        for field, command in zip(("ownWork", "protect"), commands, strict=True):
            assert cluster.api.get(DEFAULT)["spec"][field] == fields[field]
            assert [admin.run(command).code, admin.run(command).code] == [0, 0]
            assert field not in cluster.api.get(DEFAULT)["spec"]
        assert "another tool" not in upgrade_chart(cluster, ownWork="")
    finally:
        cluster.api.patch(DEFAULT, {"spec": dict.fromkeys(fields)})
        upgrade_chart(cluster)


def test_denied_helm_uninstall_names_the_pending_change_request(cluster, tmp_path):
    """Helm prints only the warning of a denial.

    After approval, the same command completes without a warning.
    """
    namespace = cluster.namespace()
    (tmp_path / "templates").mkdir()
    (tmp_path / "Chart.yaml").write_text("apiVersion: v2\nname: shop\nversion: 0.1.0\n")
    (tmp_path / "templates/all.yaml").write_text(yaml.safe_dump(claim("data")))
    assert (
        cluster.helm("alice", "install", "shop", tmp_path, "--namespace", namespace).returncode == 0
    )
    refused = cluster.helm("rogue", "uninstall", "shop", "--namespace", namespace)
    [request] = [
        each["metadata"]["name"]
        for each in cluster.list_requests_for_target("data")
        if each["spec"]["target"]["namespace"] == namespace
    ]
    assert refused.returncode != 0
    assert (
        f"countersign: WAITING FOR HUMAN SIGNATURES: {request}. Give this name to the person you work for"
        in refused.stderr
    )
    cluster.approve(request, "bob")
    done = cluster.helm("rogue", "uninstall", "shop", "--namespace", namespace)
    assert (done.returncode, done.stderr) == (0, "")


class TeamChart:
    """A team's own chart with a ProtectedEnvironment and an AgentIdentity, installed by a human of
    that team.
    """

    def __init__(self, cluster, folder):
        self.cluster, self.folder, self.name = cluster, folder, unique_name("team")
        self.human = cluster.new_human(f"{self.name}@example.com", role="cluster-admin")
        (folder / "templates").mkdir()
        (folder / "Chart.yaml").write_text("apiVersion: v2\nname: agents\nversion: 0.1.0\n")

    def helm(self, *verb, required=2, agents=2, window="30m"):
        approvals = {"required": required, "useWithin": window}
        subjects = [service_account("agents", f"{self.name}-{number}") for number in range(agents)]
        manifests = [
            environment(self.name, self.name, "People", **{"except": [ADMIN]}, approvals=approvals),
            self.cluster.identity(self.name, subjects),
        ]
        (self.folder / "templates/all.yaml").write_text(yaml.safe_dump_all(manifests))
        return self.cluster.helm(
            self.human, *verb, self.name, self.folder, "--namespace", "default"
        )

    @property
    def settings(self):
        environment = self.cluster.api.get(path("protectedenvironments", self.name))["spec"]
        identity = self.cluster.api.get(path("agentidentities", self.name))["spec"]
        return environment["approvals"]["required"], len(identity["subjects"])


@pytest.fixture
def team(cluster, tmp_path):
    made = TeamChart(cluster, tmp_path)
    yield made
    for kind in ("protectedenvironments", "agentidentities"):
        cluster.delete("admin", path(kind, made.name))


@pytest.mark.parametrize(
    "server_side", ["true", "false"], ids=["server-side apply", "three-way merge"]
)
@pytest.mark.nightly(reason="weakens an environment with another tool")
def test_helm_upgrade_requires_approval_only_if_it_weakens_protection(cluster, team, server_side):
    way = f"--server-side={server_side}"
    assert team.helm("install", way).returncode == 0
    probe = path("namespaces", cluster.namespace("probe", {TEAM: team.name}))
    leaving = {"metadata": {"labels": {TEAM: None}}}
    waiting.until_denied(
        lambda: cluster.patch(team.human, probe, leaving, dry_run=True),
        "a relabelling under People",
    )
    for what, (agents, window) in {
        "the same again": (2, "30m"),
        "what only adds": (3, "10m"),
    }.items():
        done = team.helm("upgrade", way, agents=agents, window=window)
        assert done.returncode == 0, f"{what}: {done.stderr}"
    for what, (required, agents) in {
        "a signature less": (1, 3),
        "stricter in one, weaker in the other": (2, 2),
    }.items():
        done = team.helm("upgrade", way, required=required, agents=agents, window="5m")
        assert done.returncode != 0, what
        assert "WAITING FOR HUMAN SIGNATURES" in done.stderr, done.stderr
        assert team.settings == (2, 3), what
    assert (
        cluster.helm(team.human, "uninstall", team.name, "--namespace", "default").returncode != 0
    )
    assert team.settings == (2, 3)
