"""`kubectl countersign suspend` and `resume` on a real API server (docs/operations/suspend-an-agent.md)."""

import json
import re

import pytest

from tests.controlplane import people, waiting
from tests.controlplane.api import path
from tests.controlplane.objects import ADMIN, DEFAULT, manifest, unique_name
from tests.support.person import ShellUser
from tests.support.suspending import (
    create_temporary_agent,
    get_stored_suspension,
    resume_agent,
    suspend_agent,
)

DENIED = "AGENT SUSPENDED"


@pytest.fixture(scope="module")
def spare(cluster):
    with create_temporary_agent(cluster) as name:
        yield name


@pytest.fixture
def agent(cluster, spare):
    yield spare
    resume_agent(cluster, spare)


@pytest.fixture
def admin(cluster, tmp_path):
    return ShellUser.at(cluster.paths, "admin", tmp_path)


def try_write(cluster, user, namespace="default"):
    body = manifest("ConfigMap", unique_name("note"))
    return cluster.send(user, "POST", path("configmaps", namespace=namespace), body, dry_run=True)


def run_plugin(person, command, code=0):
    ran = person.run(f"kubectl countersign {command}")
    assert ran.code == code, ran.text
    return ran.text


@pytest.mark.nightly(reason="attacks 140 to 142 have its rules")
def test_on_call_user_suspends_an_agent_and_an_admin_resumes_it(cluster, agent, admin, tmp_path):
    username = f"{unique_name('oncall')}@example.com"
    oncall = ShellUser.at(
        cluster.paths, cluster.new_human(username, role="countersign-suspend"), tmp_path
    )
    waiting.until_allowed(
        lambda: cluster.send(oncall.name, "GET", path("agentidentities")), "the role"
    )
    approved = cluster.namespace("approved")
    cluster.approve(cluster.delete_namespace(agent, approved).held())
    pending = cluster.delete_namespace(agent, cluster.namespace("pending")).held()

    assert (
        f"countersign suspend {agent}" in admin.run(f"kubectl countersign undo --by {agent}").text
    )
    said = run_plugin(oncall, f"suspend {agent} --reason 'deletes \"everything\"'")
    assert "Sessions that are already open continue" in said
    # No wait is needed, because the suspension is active once the command returns.
    try_write(cluster, agent).refused(DENIED, username, 'deletes "everything"', "tell the person")
    cluster.delete_namespace(agent, approved).refused(DENIED)
    cluster.send(agent, "GET", path("namespaces", approved)).passed()
    assert cluster.kubectl(agent, "auth", "whoami").returncode == 0
    try_write(cluster, "kiro").passed()
    assert f"Already suspended: {agent}, by {username}" in run_plugin(admin, f"suspend {agent}")

    waiting.until(lambda: bool(cluster.events(agent, "Suspended")), "an Event was to be written")
    assert re.search(rf"(?m)^{agent} .* True +\S+$", admin.run("kubectl get agentidentities").text)
    assert f"agent {agent}: Suspended by {username}" in run_plugin(admin, "doctor")
    assert f"The agent {agent} was suspended by {username}" in run_plugin(admin, f"show {pending}")
    metric = f'countersign_agent_suspended{{agent="{agent}"}} 1.0'
    waiting.until(lambda: metric in cluster.operator_metrics(), "the metric was to show it")
    if cluster.is_local:
        records = (cluster.paths.logs / "operator-records.jsonl").read_text()
        assert f'"suspension":{{"agent":"{agent}","by":"{username}"' in records

    assert "You do not have permission to resume agents" in run_plugin(oncall, f"resume {agent}", 1)
    assert f"Resumed: {agent}" in run_plugin(admin, f"resume {agent}")
    try_write(cluster, agent).passed()
    cluster.delete_namespace(agent, approved, dry_run=True).passed()
    assert "was suspended" not in run_plugin(admin, f"show {pending}")
    assert f"nothing to resume: {agent}" in run_plugin(admin, f"resume {agent}")
    assert (
        "validatingadmissionpolicybindings/countersign-suspended"
        not in cluster.list_admission_objects()
    )


def test_gitops_sync_does_not_resume_a_suspended_agent(cluster, agent):
    suspend_agent(cluster, agent)
    before, written = get_stored_suspension(cluster, agent), json.dumps(people.identity(agent))
    for sync in (["apply"], ["apply", "--server-side", "--force-conflicts"], ["replace"]):
        done = cluster.kubectl("admin", *sync, "-f", "-", stdin=written)
        assert done.returncode == 0, done.stderr
    for sync in (["replace", "--force"], ["delete"]):
        done = cluster.kubectl("admin", *sync, "-f", "-", stdin=written)
        assert "This agent is suspended" in done.stderr
    assert get_stored_suspension(cluster, agent) == before
    try_write(cluster, agent).refused(DENIED)


@pytest.mark.nightly(reason="waits for an environment")
def test_resuming_an_agent_requires_approval_when_humans_also_require_approval(
    cluster, agent, tmp_path
):
    alice = ShellUser.at(cluster.paths, "alice", tmp_path)
    with cluster.protected(protect_from="People"):
        run_plugin(alice, f"suspend {agent}")
        for _ in range(2):  # An approval ends only one suspension, not the next one.
            said = run_plugin(alice, f"resume {agent}", 1)
            [request] = set(re.findall(r"update-\S*-[0-9a-f]{8}\b", said))
            try_write(cluster, agent).refused(DENIED)
            assert "resumed" in " ".join(cluster.request(request)["change"]["lines"])
            cluster.approve(request)
            run_plugin(alice, f"resume {agent}")
            try_write(cluster, agent).passed()
            cluster.wait_for(request, "Executed")
            run_plugin(alice, f"suspend {agent}")


@pytest.mark.nightly(reason="waits for an environment")
def test_request_to_resume_shows_the_suspension_and_the_owners_reason(
    cluster, agent, admin, tmp_path
):
    name = cluster.new_human(f"{unique_name('owner')}@example.com", role="countersign-agent-owner")
    owner = ShellUser.at(cluster.paths, name, tmp_path)
    waiting.until_allowed(lambda: cluster.send(name, "GET", path("agentidentities")), "the role")
    with cluster.protected(protect_from="People"):
        run_plugin(admin, f"suspend {agent} --reason breaks-shop")
        said = run_plugin(owner, f"resume {agent}", 1)
        assert f'resume {agent} --reason "WHY"' in said
        [request] = set(re.findall(r"update-\S*-[0-9a-f]{8}\b", said))
        run_plugin(owner, f"resume {agent} --reason prompt-fixed", 1)
        url = path("changerequests", request)
        waiting.until(
            lambda: cluster.condition(url, "AgentSuspended")["status"] == "True", "the suspension"
        )
        facts = run_plugin(admin, f"show {request}").partition("\n\n")[0]
        assert f"Resume agent {agent} on " in facts
        assert f"was suspended by {ADMIN['name']} " in " ".join(facts.split())
        assert '"breaks-shop"' in facts
        assert '"prompt-fixed" (not verified)' in facts
        assert "Changes" not in facts


@pytest.mark.nightly(reason="stops the webhook")
def test_suspension_works_without_the_webhook_and_in_audit_mode(cluster, agent, admin):
    with cluster.api.patch_temporarily(DEFAULT, {"mode": "Audit"}):
        cluster.stop_webhook()
        try:
            run_plugin(admin, f"suspend {agent}")
            try_write(cluster, agent).refused(DENIED)
        finally:
            cluster.start_webhook()
        cluster.delete_namespace(agent, cluster.namespace(), dry_run=True).refused(DENIED)
    cluster.wait_in_force()


@pytest.mark.nightly(reason="stops the operator")
def test_suspend_without_an_operator_prints_commands_to_remove_bindings(cluster, agent, admin):
    cluster.stop_operator()
    try:
        said = run_plugin(admin, f"suspend {agent}", 1)
        assert "NOT IN FORCE" in run_plugin(admin, "doctor", 1)
    finally:
        cluster.start_operator()
    assert "No operator is running" in said
    commands = re.findall(r"kubectl delete .*", said)
    assert commands
    for command in commands:
        assert agent in command
        assert admin.run(f"{command} --dry-run=server").code == 0
    waiting.until_denied(
        lambda: try_write(cluster, agent), "the agent's write, once an operator runs"
    )


@pytest.mark.nightly(reason="suspends the agents of all tests for a moment")
def test_suspending_all_agents_covers_every_subject_kind_and_nobody_else(cluster, admin):
    word = unique_name("kind")
    subjects = {
        "user": {"kind": "User", "name": f"{word}-bot-*"},
        "group": {"kind": "Group", "name": f"{word}-agents"},
        "marked": {"kind": "User", "name": f"{word}-frank@example.com", "groups": ["via-agent"]},
    }
    role = "countersign-agent"
    agents = [
        cluster.new_human(f"{word}-bot-7", role=role),
        cluster.new_human(f"{word}-dora", [f"{word}-agents"], role),
        cluster.new_human(f"{word}-frank@example.com", ["via-agent"], role),
        "kiro",
    ]
    for kind, subject in subjects.items():
        cluster.api.create(path("agentidentities"), people.identity(f"{word}-{kind}", [subject]))
    try:
        said = run_plugin(admin, "suspend --all", 1)
        assert "rogue CAN BYPASS THE SUSPENSION. CanImpersonate" in said
        assert "rogue CAN BYPASS THE SUSPENSION. CanWritePolicies" in said
        assert "kiro CAN BYPASS" not in said
        assert f"{word}-marked uses the permissions of the person who runs it" in said
        for user in agents:
            try_write(cluster, user).refused(DENIED, ADMIN["name"])
        as_frank = (
            "create",
            "configmap",
            word,
            "--dry-run=server",
            f"--as={word}-frank@example.com",
        )
        assert cluster.kubectl("admin", *as_frank).returncode == 0, "does not match AgentIdentity"
        assert "Protection is in force" in admin.run("kubectl countersign doctor").text
    finally:
        run_plugin(admin, "resume --all")
        for kind in subjects:
            cluster.remove(path("agentidentities", f"{word}-{kind}"))
    try_write(cluster, "kiro").passed()


@pytest.mark.nightly(reason="changes the operator's role")
def test_suspension_holds_while_the_operator_may_not_delete_its_policy(cluster, agent):
    suspend_agent(cluster, agent)
    url = path("clusterroles", "countersign-operator")
    rules = cluster.api.get(url)["rules"]
    narrower = json.loads(
        json.dumps(rules).replace('"countersign-suspended"', '"countersign-none"')
    )
    may_delete = (
        "auth can-i delete validatingadmissionpolicies/countersign-suspended "
        "--as system:serviceaccount:countersign:countersign-operator"
    )
    cluster.api.patch(url, {"rules": narrower})
    try:
        waiting.until(
            lambda: cluster.kubectl("admin", *may_delete.split()).stdout.startswith("no"),
            "the operator was to lose its permission",
        )
        try_write(cluster, agent).refused("AGENT SUSPENDED")
    finally:
        cluster.api.patch(url, {"rules": rules})
