"""Reviewers are lost: a human cluster administrator goes on within minutes, loudly; an agent never
(docs/breaking-glass.md).
"""

import json
import re
import shutil
from datetime import UTC, datetime, timedelta

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import ADMIN, DEFAULT, TEAM, environment, unique
from tests.demo.person import Person
from tests.docs.pages import page

ALICE = "alice@example.com"


@pytest.fixture(scope="module")
def short(cluster):
    """Announced three seconds ahead, not five minutes."""
    cluster.reconfigure(glassAhead="33s")  # less the 30 s that clocks may differ
    yield
    cluster.reconfigure(glassAhead="5m")


def announcement(by=ALICE):
    since = (datetime.now(UTC) + timedelta(seconds=5)).strftime("%Y-%m-%dT%H:%M:%SZ")
    return {
        "spec": {"glass": {"from": since, "by": by, "why": "all reviewers have left the company"}}
    }


def is_broken(cluster, told):
    """By its time: the condition may still speak of the glass that an earlier test broke."""
    said = condition(cluster)
    return said["status"] == "True" and told["spec"]["glass"]["from"] in said["message"]


def condition(cluster):
    conditions = cluster.api.get(DEFAULT)["status"]["conditions"]
    return next(
        (each for each in conditions if each["type"] == "GlassBroken"),
        {"status": "", "message": ""},
    )


def test_people_go_on_without_signatures_and_everybody_hears_of_it(cluster, short):
    team = unique("people")
    with cluster.api.kept(
        path("protectedenvironments"), environment(team, team, "People", **{"except": [ADMIN]})
    ):
        name = cluster.namespace("stuck", {TEAM: team})
        waiting.until(
            lambda: not cluster.delete_namespace("alice", name, dry_run=True).ok,
            "people were to be held",
        )
        cluster.delete_namespace("alice", name).held()

        # The command of the documentation.
        told = announcement()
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

        # The agent goes on waiting.
        other = cluster.namespace("other", {TEAM: team})
        cluster.delete_namespace("kiro", other).held()

        # Told by condition, Events, metric, log, records, and in the decision itself. The Events
        # come last of what the operator does.
        waiting.until(lambda: is_broken(cluster, told), "the condition was to say it")
        assert ALICE in condition(cluster)["message"]

        def reasons(words=""):
            return {
                event["reason"] for event in cluster.events("default") if words in event["message"]
            }

        waiting.until(
            lambda: {"GlassAnnounced", "GlassBroken"} <= reasons(told["spec"]["glass"]["from"]),
            "Events were to be written",
        )
        assert "countersign_glass_broken 1.0" in cluster.operator_metrics()
        assert "GlassBroken" in cluster.log("operator")
        record = cluster.decided(
            "the deletion",
            lambda each: (
                each.get("target", {}).get("name") == name
                and each["decision"] == "Allow"
                and not each["dryRun"]
            ),
        )
        assert (record["reason"], record["user"]) == ("GlassBroken", ALICE)

        # Taken out again it is over at once.
        cluster.patch("alice", DEFAULT, {"spec": {"glass": None}}).passed()
        waiting.until(
            lambda: not cluster.delete_namespace("alice", other, dry_run=True).ok,
            "people were to be held again",
        )
        waiting.until(lambda: "GlassWhole" in reasons(), "the end was to be told")


def test_the_role_for_it_is_enough_for_each_step_of_the_page(cluster, short, tmp_path):
    """The commands as they stand there, but for the name of the new reviewer and how long one
    waits.
    """
    announce, register = re.findall(
        r"```sh\n(.*?)```", page("docs/breaking-glass.md").text, re.DOTALL
    )[:2]
    oncall = cluster.new_human(f"{unique('oncall')}@example.com", role="countersign-break-glass")
    person, new = Person.at(cluster.paths, oncall, tmp_path), unique("dora")
    shutil.copyfile(f"{cluster.new_key(new)}.pub", tmp_path / "dora.pub")
    commands = [
        announce.replace("+6 minutes", "+8 seconds"),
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
