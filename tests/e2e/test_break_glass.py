"""Tests break-glass (docs/operations/break-glass.md). If no reviewers are available, a human cluster
administrator can proceed within minutes, and this is widely reported. An agent never can.
"""

import json
import re
import shutil
from datetime import UTC, datetime, timedelta

import pytest

from countersign.kube.times import format_stored_time
from tests.controlplane import people, waiting
from tests.controlplane.api import path
from tests.controlplane.objects import ADMIN, DEFAULT, TEAM, environment, unique_name
from tests.docs.pages import load_page
from tests.support.person import ShellUser

ALICE = "alice@example.com"


@pytest.fixture(scope="module")
def short(cluster):
    """Shortens the break-glass notice period from five minutes to three seconds."""
    cluster.reconfigure(glassAhead="33s")  # This includes the 30 s of allowed clock skew.
    yield
    cluster.reconfigure(glassAhead="5m")


def build_break_glass_patch(by=ALICE):
    """It begins late enough for a slow kubectl to arrive within the notice period."""
    since = (datetime.now(UTC) + timedelta(seconds=15)).strftime("%Y-%m-%dT%H:%M:%SZ")
    return {
        "spec": {"glass": {"from": since, "by": by, "why": "all reviewers have left the company"}}
    }


def is_break_glass_active(cluster, told):
    """Compares the start time, because the condition may still describe the break-glass of an
    earlier test.
    """
    said = get_break_glass_condition(cluster)
    return (
        said["status"] == "True"
        and format_stored_time(told["spec"]["glass"]["from"]) in said["message"]
    )


def get_break_glass_condition(cluster):
    conditions = cluster.api.get(DEFAULT)["status"]["conditions"]
    return next(
        (each for each in conditions if each["type"] == "GlassBroken"),
        {"status": "", "message": ""},
    )


def test_break_glass_lets_humans_skip_approval_and_is_reported(cluster, short):
    team = unique_name("people")
    with cluster.api.temporary(
        path("protectedenvironments"), environment(team, team, "People", **{"except": [ADMIN]})
    ):
        name = cluster.namespace("stuck", {TEAM: team})
        waiting.until(
            lambda: not cluster.delete_namespace("alice", name, dry_run=True).ok,
            "people were to be held",
        )
        cluster.delete_namespace("alice", name).held()

        # This is the documented patch.
        told = build_break_glass_patch()
        answer = cluster.kubectl(
            "alice",
            "patch",
            "protectedenvironments.kube-countersign.dev",
            "default",
            "--type=merge",
            "-p",
            json.dumps(told),
        )
        assert answer.returncode == 0, answer.stderr
        assert not cluster.delete_namespace("alice", name, dry_run=True).ok, "not before its time"
        waiting.until(
            lambda: cluster.delete_namespace("alice", name, dry_run=True).ok, "it was to pass"
        )
        cluster.delete_namespace("alice", name).passed()
        cluster.api.wait_gone(path("namespaces", name))

        # The agent still requires approval.
        other = cluster.namespace("other", {TEAM: team})
        cluster.delete_namespace("kiro", other).held()

        # Break-glass is reported in the condition, Events, a metric, the log, the records and the
        # decision itself. The operator writes the Events last.
        waiting.until(lambda: is_break_glass_active(cluster, told), "the condition was to say it")
        assert ALICE in get_break_glass_condition(cluster)["message"]

        def list_event_reasons(words=""):
            return {
                event["reason"] for event in cluster.events("default") if words in event["message"]
            }

        waiting.until(
            lambda: (
                {"GlassAnnounced", "GlassBroken"}
                <= list_event_reasons(format_stored_time(told["spec"]["glass"]["from"]))
            ),
            "Events were to be written",
        )
        assert "countersign_glass_broken 1.0" in cluster.operator_metrics()
        assert "GlassBroken" in cluster.log("operator")
        record = cluster.wait_for_decision(
            "the deletion",
            lambda each: (
                each.get("target", {}).get("name") == name
                and each["decision"] == "Allow"
                and not each["dryRun"]
            ),
        )
        assert (record["reason"], record["user"]) == ("GlassBroken", ALICE)

        # Removing `spec.glass` ends break-glass immediately.
        cluster.patch("alice", DEFAULT, {"spec": {"glass": None}}).passed()
        waiting.until(
            lambda: not cluster.delete_namespace("alice", other, dry_run=True).ok,
            "people were to be held again",
        )
        waiting.until(lambda: "GlassWhole" in list_event_reasons(), "the end was to be told")


@pytest.mark.nightly(reason="the same steps with a narrow role")
def test_break_glass_role_permits_every_documented_step(cluster, short, tmp_path):
    """Runs the documented commands, changing only the new reviewer's name and the waiting time."""
    announce, register, patches = re.findall(
        r"```sh\n(.*?)```", load_page("docs/operations/break-glass.md").text, re.DOTALL
    )[:3]
    oncall = cluster.new_human(
        f"{unique_name('oncall')}@example.com", role="countersign-break-glass"
    )
    person, new = ShellUser.at(cluster.paths, oncall, tmp_path), unique_name("dora")
    shutil.copyfile(f"{cluster.new_key(new)}.pub", tmp_path / "dora.pub")
    commands = [
        "set -e\n" + patches,
        f"{announce.strip()} --in 15s",
        *register.replace("dora@example.com", f"{new}@example.com --yes").splitlines(),
    ]
    try:
        for command in commands:
            ran = person.run(command)
            assert ran.code == 0, f"{command}\n{ran.text}"
        assert "glass" not in cluster.api.get(DEFAULT)["spec"]
        cluster.api_as(cluster.new_human(f"{new}@example.com")).request(
            "GET", path("changerequests")
        ).passed()
    finally:
        cluster.api.patch(DEFAULT, {"spec": {"glass": None}})
        cluster.remove(path("reviewers", new))


@pytest.mark.nightly(reason="turns all people into agents")
@pytest.mark.parametrize("protect_from", ["Agents", "People"])
def test_administrator_who_was_registered_as_an_agent_has_a_way_out(
    cluster, short, tmp_path, protect_from
):
    """An administrator writes the AgentIdentity, with `sponsorFrom`, so it is accepted."""
    blocks = re.findall(
        r"```sh\n(.*?)```", load_page("docs/operations/break-glass.md").text, re.DOTALL
    )
    [delete, with_glass] = [each for each in blocks if "agentidentities" in each]
    commands = delete if protect_from == "Agents" else with_glass
    alice = ShellUser.at(cluster.paths, "alice", tmp_path)
    subjects = [{"kind": "User", "name": f"{each.name}@*"} for each in people.HUMANS]
    everybody = people.identity("oops", subjects)
    everybody["spec"]["sponsorFrom"] = "Username"
    url = path("agentidentities", "oops")
    with cluster.protected(protect_from=protect_from):
        cluster.api.create(path("agentidentities"), everybody)
        # The webhook denies her first. The policy follows once the operator has compiled it.
        waiting.until(
            lambda: "'countersign-agents'" in cluster.delete("alice", url, dry_run=True).message,
            "the admission policy was to count Alice as an agent",
        )
        if protect_from == "People":
            assert "WAITING FOR HUMAN SIGNATURES" in alice.run(delete).text
        ran = alice.run("set -e\n" + commands.replace("+6 minutes", "+8 seconds"))
        assert ran.code == 0, ran.text
        assert not cluster.api.exists(url)
        assert "glass" not in cluster.api.get(DEFAULT)["spec"]
        waiting.until(
            lambda: cluster.patch("alice", DEFAULT, {"spec": {"glass": None}}, dry_run=True).ok,
            "Alice was to count as a person again",
        )
