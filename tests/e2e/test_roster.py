"""Keeps forty people in a roster, and follows the steps of the manual's page on reviewers.

A pipeline syncs the roster, and registration is closed. Each test changes other people of it.
"""

import re
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from tests.controlplane import people, waiting
from tests.controlplane.api import Json, path
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import manifest
from tests.docs.pages import load_page
from tests.e2e import _life
from tests.e2e._team import install_without_a_team, run_as_agent, wait_until_in_force
from tests.support.person import ShellUser

pytestmark = [
    pytest.mark.local_only(reason="needs a new installation, whose registration is open"),
    pytest.mark.timeout(600),
]

PAGE = load_page("docs/administration/manage-reviewers.md")
CHECK, JOB = PAGE.section("Keep a roster in Git").blocks("sh")[0].lines
SYNC = JOB.partition(" ||")[0]
AWAITS_APPROVAL = 75
# The reviewers of each team, and its other people. Alice is also a cluster administrator.
TEAMS = {
    "platform": ("alice ben cem", "dia eli fay gus hal"),
    "payments": ("ida jon kim lea", "max nia oli pam"),
    "search": ("quinn raj", "sue tom uma vic wes xia"),
    "data": ("yan zoe", "abe bea cal dan eva fin"),
    "web": ("gia hugo", "ian jo kai lou mia ned"),
}
PURPOSES = ("api", "db", "jobs", "staging", "dev")


@dataclass
class Company:
    """A cluster, and the roster that its pipeline applies."""

    cluster: Cluster
    folder: Path
    teams: dict[str, Json]

    def shell(self, name):
        if not self.cluster.paths.user(name).exists():
            self.cluster.new_human(f"{name}@example.com")
        return ShellUser.at(self.cluster.paths, name, self.folder / name)

    def new_key(self, name):
        """Returns the line of the key's .pub file."""
        file = people.new_key(self.cluster.paths.ssh / name)
        return file.with_name(f"{name}.pub").read_text().strip()

    def add(self, name, team, *, reviews=False):
        person = {"name": name, "usernames": [f"{name}@example.com"]}
        if reviews:
            person["keys"] = [self.new_key(name)]
            self.shell(name)
        self.teams[team]["people"].append(person)

    def find(self, name, team):
        [person] = [each for each in self.teams[team]["people"] if each["name"] == name]
        return person

    def take_out(self, name, team):
        person = self.find(name, team)
        self.teams[team]["people"].remove(person)
        return person

    def sync(self, command=SYNC):
        """Runs a command as the pipeline, on the roster as it is now."""
        pipeline = self.shell("pipeline")
        roster = {"name": "company", "agent": "claude", "teams": list(self.teams.values())}
        (pipeline.folder / "roster.yaml").write_text(yaml.safe_dump(roster))
        return pipeline.run(command, timeout=300)

    def approve(self, denial, *reviewers):
        request = get_request(denial)
        self.cluster.approve(request, *reviewers)
        self.cluster.wait_for(request, "Approved")

    def get_spec(self, reviewer):
        return self.cluster.api.get(path("reviewers", reviewer))["spec"]

    def list_keys(self, reviewer):
        return [key["name"] for key in self.get_spec(reviewer).get("keys", [])]

    def wait_for_permission(self, username, question, answer):
        """The API server's authorizer learns of a changed binding a moment after it is stored."""
        ask = ("auth", "can-i", *question.split(), f"--as={username}")
        waiting.until(
            lambda: self.cluster.kubectl("admin", *ask).stdout.split()[:1] == [answer],
            f"whether {username} may {question} was to be {answer}",
        )

    def wait_for_access(self, person, namespace, answer):
        agent = f"system:serviceaccount:agents:claude-{person}"
        self.wait_for_permission(agent, f"create configmaps -n {namespace}", answer)

    def wait_for_agents(self):
        def list_late_agents():
            return " ".join(
                each["metadata"]["name"]
                for each in self.cluster.api.list(path("agentidentities"))
                if not any(
                    (condition["type"], condition["status"]) == ("InForce", "True")
                    for condition in each.get("status", {}).get("conditions", [])
                )
            )

        waiting.until_no_obstacle(list_late_agents, "all agents were to be in force", timeout=180)


def succeed(result):
    assert result.code == 0, result.text
    return result


def get_request(denial):
    found = re.search(r"WAITING FOR HUMAN SIGNATURES: ([a-z0-9-]+)", denial.text)
    assert found, denial.text
    assert denial.code != 0, denial.text
    return found[1]


def get_commands(section):
    return [line for block in PAGE.section(section).blocks("sh") for line in block.lines]


def close_registration(cluster):
    closed = {"spec": {"registration": "Closed"}}
    cluster.patch("alice", path("protectedenvironments", "default"), closed).passed()
    key = people.public_key(people.new_key(cluster.paths.ssh / "probe"))
    spec = {"usernames": ["probe"], "keys": [{"name": "probe", "publicKey": key}]}
    probe = manifest("Reviewer", "probe", spec)
    waiting.until_denied(
        lambda: cluster.send("alice", "POST", path("reviewers"), probe, dry_run=True),
        "a new reviewer",
    )


@pytest.fixture(scope="module")
def company(tmp_path_factory):
    folder = tmp_path_factory.mktemp("roster")
    with _life.bare_cluster(folder / "cluster") as cluster:
        install_without_a_team(cluster, folder)
        cluster.new_service_account("pipeline", people.ADMIN_ROLE, namespace="ci")
        company = Company(cluster, folder, {})
        for team, (reviewers, others) in TEAMS.items():
            namespaces = [
                cluster.namespace(name=f"{team}-{purpose}", labels={"team": team})
                for purpose in PURPOSES
            ]
            company.teams[team] = {"name": team, "namespaces": namespaces, "people": []}
            for name in reviewers.split():
                company.add(name, team, reviews=True)
            for name in others.split():
                company.add(name, team)

        # This agent is not in the roster. With it, the namespace `agents` exists already.
        alice = company.shell("alice")
        succeed(alice.run("kubectl countersign add agent kiro -n platform-dev --yes"))
        succeed(company.sync(CHECK))
        succeed(company.sync())
        for team in TEAMS:
            flags = f"--selector team={team} --team {team} --required 1 --yes"
            succeed(alice.run(f"kubectl countersign protect {team} {flags}"))
            wait_until_in_force(cluster, team)
        close_registration(cluster)
        company.wait_for_agents()
        yield company


def test_doctor_passes(company):
    company.wait_for_agents()
    report = succeed(company.shell("alice").run("kubectl countersign doctor -o json")).text
    assert "Protection is in force" in report
    assert "an agent that they do not sponsor" not in report


def test_agent_works_for_its_sponsor_in_its_team_and_deletes_only_with_approval(company):
    company.wait_for_agents()
    sue = company.shell("sue")
    succeed(run_as_agent(sue, "claude-sue", "-n search-dev create configmap notes"))
    elsewhere = run_as_agent(sue, "claude-sue", "-n data-dev create configmap notes")
    assert "cannot create resource" in elsewhere.text
    foreign = sue.run("kubectl -n agents create token claude-tom")
    assert "cannot create resource" in foreign.text

    company.cluster.create_pvc("search-db")
    delete = "-n search-db delete pvc data --wait=false"
    company.approve(run_as_agent(sue, "claude-sue", delete), "quinn")
    succeed(run_as_agent(sue, "claude-sue", delete))


def test_team_gets_a_namespace(company):
    company.teams["web"]["namespaces"].append(company.cluster.namespace(name="web-cache"))
    succeed(company.sync())
    company.wait_for_access("ian", "web-cache", "yes")


def test_mover_leaves_the_old_team_at_once_and_joins_the_new_one_with_the_approval(company):
    company.wait_for_access("lea", "payments-api", "yes")
    company.teams["platform"]["people"].append(company.take_out("lea", "payments"))

    denial = company.sync()
    assert denial.code == AWAITS_APPROVAL
    company.wait_for_access("lea", "payments-api", "no")
    assert company.get_spec("lea")["teams"] == []

    company.approve(denial, "ben", "cem")
    succeed(company.sync())
    company.wait_for_access("lea", "platform-api", "yes")
    assert company.get_spec("lea")["teams"] == ["platform"]


def test_leaver_loses_all_access_while_a_joiner_waits(company):
    cluster = company.cluster
    permissions = (
        "create approvals.kube-countersign.dev",
        "patch changerequests.kube-countersign.dev",
        "create serviceaccounts/claude-kim --subresource=token -n agents",
    )
    for permission in permissions:
        company.wait_for_permission("kim@example.com", permission, "yes")
    company.add("noor", "payments", reviews=True)
    denial = company.sync()

    company.take_out("kim", "payments")
    assert get_request(denial) in succeed(company.sync(JOB)).text
    cluster.api.wait_gone(path("reviewers", "kim"))
    cluster.api.wait_gone(path("serviceaccounts", "claude-kim", namespace="agents"))
    company.wait_for_access("kim", "payments-api", "no")
    for permission in permissions:
        company.wait_for_permission("kim@example.com", permission, "no")

    company.approve(denial, "ida", "jon")
    succeed(company.sync())
    reviewers = {each["metadata"]["name"] for each in cluster.api.list(path("reviewers"))}
    assert reviewers & {"kim", "noor"} == {"noor"}


def test_team_of_two_gets_a_lost_key_replaced_by_hand(company):
    key = company.new_key("raj-new")
    company.find("raj", "search")["keys"] = [key]
    denial = company.sync()
    assert company.list_keys("raj") == []
    assert "environment search" in denial.text, "Quinn's agent has no reviewer left"
    request = get_request(denial)
    company.cluster.approve(request, "quinn", "ben")
    assert get_request(company.sync()) == request, "the team has only one approval"

    alice = company.shell("alice")  # She is of another team.
    (alice.folder / "new.pub").write_text(key)
    add = get_commands("Add a reviewer")[1].replace("bob", "raj")
    company.approve(alice.run(add, answers=[("[y/N]", "y")]), "quinn")
    succeed(alice.run(add, answers=[("[y/N]", "y")]))
    succeed(company.sync())
    assert company.list_keys("raj") == ["raj-new"]


def test_key_goes_while_the_webhook_is_down(company):
    company.find("zoe", "data")["keys"] = []
    company.add("kay", "data", reviews=True)
    company.cluster.stop_webhook()
    try:
        assert company.sync(JOB).code == 1
    finally:
        company.cluster.start_webhook()
    assert company.list_keys("zoe") == []
    company.take_out("kay", "data")


def test_steps_by_hand(company):
    """Bob is not in the roster. He joins, moves, gets a namespace, loses his key, and leaves."""
    alice = company.shell("alice")
    (alice.folder / "bob.pub").write_text(company.new_key("bob"))
    for name in ("search", "search-jobs"):
        people.create_namespace(company.cluster.api, name)

    def run(command):
        return alice.run(command, answers=[("[y/N]", "y")])

    def edit(script):
        return alice.run(f"KUBE_EDITOR=\"sed -i '{script}'\" kubectl edit reviewer bob")

    join, *_ = get_commands("Add a reviewer")
    company.approve(run(join), "ben")
    succeed(run(join))
    succeed(run("kubectl countersign add agent claude-bob --sponsor bob -n payments-api"))

    company.approve(edit("s/- payments-sre/- platform/"), "ben")
    succeed(edit("s/- payments-sre/- platform/"))
    assert company.get_spec("bob")["teams"] == ["platform"]
    remove, add = get_commands("Somebody moves")
    for command in (remove, add, f"{add}-jobs"):
        succeed(run(command))
    for namespace, answer in (("payments-api", "no"), ("search", "yes"), ("search-jobs", "yes")):
        company.wait_for_access("bob", namespace, answer)

    succeed(edit("/^  - name: bob/,+1d"))
    assert company.list_keys("bob") == []

    [leave] = get_commands("Remove a reviewer or a lost key")
    succeed(run(leave))
    succeed(run("kubectl countersign remove agent claude-bob"))
    company.wait_for_permission("bob@example.com", "create approvals.kube-countersign.dev", "no")
    company.wait_for_access("bob", "search", "no")
