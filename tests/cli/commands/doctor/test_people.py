import shlex

import pytest

from countersign.cli.commands.doctor.setup import FindingState
from countersign.cli.registering.agent_setup import (
    build_agent_manifests,
    build_group_agent_manifests,
)
from tests.cli.commands._team import (
    build_binding,
    build_environment,
    build_role,
    build_team,
    check,
    get_spec,
)
from tests.support.fake_kubectl import FakeKubectl

ALICE = "alice@example.com"
BOB = "bob@example.com"


@pytest.mark.parametrize(
    ("spec", "shortfall"),
    [
        ({"shared": True}, ""),
        ({"sponsors": [ALICE, BOB]}, ""),
        ({"sponsors": [ALICE, BOB], "shared": True}, "2. Eligible: carol."),
        ({"sponsors": [ALICE, "Bob@example.com", "carol@example.com"]}, "1. Eligible: none."),
    ],
)
def test_doctor_fails_if_an_agent_cannot_reach_its_quorum(spec, shortfall):
    cluster = build_team()
    get_spec(cluster, "agentidentities", "kiro").update(spec)
    line = f"agent kiro in environment default. Reviewers needed: {shortfall}"
    expected = [(FindingState.FAILED, (line,))] if shortfall else []
    assert [(each.state, each.details) for each in check(cluster)] == expected


@pytest.mark.parametrize(("registration", "fails"), [("Closed", True), ("Open", False)])
def test_doctor_fails_if_registration_is_closed_and_nobody_can_approve(registration, fails):
    cluster = FakeKubectl(build_environment("default", registration=registration))
    assert [each.state for each in check(cluster)] == ([FindingState.FAILED] if fails else [])


def test_doctor_only_warns_while_registration_is_open():
    cluster = build_team(build_environment("default", required=3, registration="Open"))
    assert [each.state for each in check(cluster)] == [FindingState.CHECK]


@pytest.mark.parametrize(
    ("namespace", "mode", "fails"),
    [("shop", "Enforce", True), ("shop", "Audit", False), ("vault", "Enforce", False)],
)
def test_only_enforcing_environments_in_which_the_agent_works_count(namespace, mode, fails):
    selected = {"selector": {"matchLabels": {"name": namespace}}}
    cluster = build_team(build_environment("strict", required=3, mode=mode, namespaces=selected))
    assert bool(check(cluster)) == fails


def test_sponsors_of_an_identity_for_the_whole_namespace_cannot_approve_either():
    wide = build_agent_manifests("all", [ALICE, BOB, "carol@example.com"])[1]
    wide["spec"]["subjects"][0]["name"] = "*"
    [finding] = check(build_team(wide))
    assert any(line.startswith("agent kiro ") for line in finding.details)


def test_agent_with_a_persons_username_needs_a_spare_reviewer():
    agent = build_group_agent_manifests("assisted", "via-agent")
    [finding] = check(build_team(*agent, build_environment("default", required=3)))
    assert "agent assisted in environment default. Reviewers needed: 4." in finding.details[0]


def test_doctor_names_a_former_sponsor_who_may_still_run_the_agent():
    cluster = build_team()
    get_spec(cluster, "agentidentities", "kiro")["sponsors"] = [BOB]
    [finding] = check(cluster)
    assert finding.details == (
        "agent kiro: alice@example.com, by RoleBinding/run-kiro in agents (Role/run-kiro)",
    )


@pytest.mark.parametrize(("role", "is_named"), [("edit", True), ("cluster-admin", False)])
def test_doctor_names_groups_that_may_request_tokens_unless_they_are_admins(role, is_named):
    binding = build_binding("ops", role, {"kind": "Group", "name": "ops"})
    findings = check(build_team(binding, build_role(role, "create", "serviceaccounts/token")))
    assert ("agent kiro: group ops" in str(findings)) == is_named


def test_doctor_prints_the_patch_for_sponsors_whom_only_their_reviewer_names():
    cluster = build_team()
    get_spec(cluster, "agentidentities", "kiro")["sponsors"] = ["alice", "frank"]
    [finding] = check(cluster)
    assert (finding.state, finding.bypass) == (FindingState.CHECK, False)
    assert finding.details == (
        "kubectl patch agentidentities.kube-countersign.dev kiro --type=merge"
        """ -p '{"spec": {"sponsors": ["alice", "frank", "alice@example.com"]}}'""",
    )


def test_sponsors_named_by_their_reviewers_cannot_approve_either():
    cluster = build_team()
    get_spec(cluster, "agentidentities", "kiro")["sponsors"] = ["alice", "bob", "carol"]
    assert check(cluster)[0].details[0].endswith("Eligible: none.")


def test_doctor_prints_the_binding_that_a_sponsor_lacks_for_ending_access():
    sponsors = ["alice", "admin", "o'neil; ls", "system:anonymous"]
    cluster = build_team(*build_agent_manifests("old", [ALICE, *sponsors]))
    cluster.username = "admin"
    get_spec(cluster, "agentidentities", "kiro")["sponsors"] += ["bob", BOB]
    assert check(cluster) == []
    selector = {"selector": {"matchLabels": {"name": "shop"}}}
    cluster.put(build_environment("shop", agentWrites="OnApproval", namespaces=selector))
    [finding] = check(cluster)
    added, created = map(shlex.split, finding.details)
    assert added[1:] == ["set", "subject", "clusterrolebinding", "sponsor-kiro", f"--user={BOB}"]
    assert created[3:] == [
        "sponsor-old",
        "--user=o'neil; ls",
        "--clusterrole=countersign-agent-requests",
    ]


def test_reviewer_with_a_newer_field_asks_for_an_upgrade():
    cluster = build_team()
    get_spec(cluster, "reviewers", "bob")["newer"] = True
    assert "upgrade the plugin" in check(cluster)[0].message
