"""Keeps forty people in docs/examples/roster, and follows the steps of the manual's page on reviewers.

A pipeline installs the roster, and registration is closed. Each test changes other people of it.
"""

import re
import shutil
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from tests.controlplane import people, waiting
from tests.controlplane.api import Json, path
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import manifest
from tests.controlplane.paths import ROOT
from tests.docs.pages import load_page
from tests.e2e import _life
from tests.e2e._team import install_without_a_team, run_as_agent, wait_until_in_force
from tests.support.person import ShellUser

pytestmark = [
    pytest.mark.local_only(reason="needs a new installation, whose registration is open"),
    pytest.mark.timeout(600),
]

EXAMPLE = "docs/examples/roster"
PAGE = load_page("docs/administration/manage-reviewers.md")
AGENTS, REVIEWERS = PAGE.section("Keep a roster in Git").blocks("sh")[0].lines
SERVER_SIDE = REVIEWERS.replace("--server-side=false", "--server-side=true")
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

    def sync(self, command):
        """Runs a command as the pipeline, on the roster as it is now."""
        pipeline = self.shell("pipeline")
        copy = shutil.copytree(ROOT / EXAMPLE, pipeline.folder / EXAMPLE, dirs_exist_ok=True)
        roster = {"agent": "claude", "teams": list(self.teams.values())}
        (copy / "values.yaml").write_text(yaml.safe_dump(roster))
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
        succeed(company.sync(f"{AGENTS} --take-ownership"))
        succeed(company.sync(REVIEWERS))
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
    succeed(company.sync(AGENTS))
    company.wait_for_access("ian", "web-cache", "yes")


def test_mover_loses_the_old_namespaces_at_once_and_the_old_team_with_the_approval(company):
    company.wait_for_access("lea", "payments-api", "yes")
    company.teams["platform"]["people"].append(company.take_out("lea", "payments"))

    succeed(company.sync(AGENTS))
    company.wait_for_access("lea", "payments-api", "no")
    company.wait_for_access("lea", "platform-api", "yes")

    denial = company.sync(REVIEWERS)
    assert company.get_spec("lea")["teams"] == ["payments"]
    company.approve(denial, "ben", "cem")
    succeed(company.sync(REVIEWERS))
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
    succeed(company.sync(AGENTS))
    request = get_request(company.sync(REVIEWERS))

    company.take_out("kim", "payments")
    succeed(company.sync(AGENTS))
    denial = company.sync(REVIEWERS)
    assert get_request(denial) == request
    assert company.list_keys("kim") == ["kim"], "Helm prunes nothing"

    [remove] = get_commands("Remove a reviewer or a lost key")
    succeed(company.shell("alice").run(remove.replace("bob", "kim"), answers=[("[y/N]", "y")]))
    cluster.api.wait_gone(path("reviewers", "kim"))
    cluster.api.wait_gone(path("serviceaccounts", "claude-kim", namespace="agents"))
    company.wait_for_access("kim", "payments-api", "no")
    for permission in permissions:
        company.wait_for_permission("kim@example.com", permission, "no")

    company.approve(denial, "ida", "jon")
    succeed(company.sync(REVIEWERS))
    reviewers = {each["metadata"]["name"] for each in cluster.api.list(path("reviewers"))}
    assert reviewers & {"kim", "noor"} == {"noor"}


def add_key_by_hand(company, name, colleague, command):
    """Adds the key that the pipeline is waiting to add. Alice is of another team."""
    alice = company.shell("alice")
    [key] = company.find(name, company.get_spec(name)["teams"][0])["keys"]
    (alice.folder / "new.pub").write_text(key)
    command = command.replace("bob", name)
    company.approve(alice.run(command, answers=[("[y/N]", "y")]), colleague)
    succeed(alice.run(command, answers=[("[y/N]", "y")]))
    # From now on, this reviewer signs with the new key.
    for suffix in ("", ".pub"):
        keys = company.cluster.paths.ssh
        shutil.copyfile(keys / f"{name}-new{suffix}", keys / f"{name}{suffix}")


@pytest.mark.parametrize(
    ("team", "name", "colleague", "upgrade"),
    [("search", "raj", "quinn", REVIEWERS), ("data", "zoe", "yan", SERVER_SIDE)],
    ids=["client-side", "server-side"],
)
def test_team_of_two_gets_a_lost_key_replaced_by_hand(company, team, name, colleague, upgrade):
    succeed(company.sync(upgrade))
    person = company.find(name, team)
    person["keys"] = []
    succeed(company.sync(upgrade))
    assert company.list_keys(name) == []

    person["keys"] = [company.new_key(f"{name}-new")]
    request = get_request(company.sync(upgrade))
    company.cluster.approve(request, colleague, "ben")
    assert get_request(company.sync(upgrade)) == request, "the team has only one approval"

    _, add, _ = get_commands("Somebody joins")
    add_key_by_hand(company, name, colleague, add)
    succeed(company.sync(upgrade))
    assert company.list_keys(name) == [f"{name}-new"]


@pytest.mark.parametrize(
    ("team", "name", "colleague", "upgrade"),
    [("web", "hugo", "gia", REVIEWERS), ("web", "gia", "hugo", SERVER_SIDE)],
    ids=["client-side", "server-side"],
)
def test_commit_that_replaces_a_key_waits_until_it_is_made_by_hand(
    company, team, name, colleague, upgrade
):
    succeed(company.sync(upgrade))
    person = company.find(name, team)
    person["keys"] = [company.new_key(f"{name}-new")]
    get_request(company.sync(upgrade))
    assert company.list_keys(name) == [name], "the lost key stays"

    *_, replace = get_commands("Somebody joins")
    add_key_by_hand(company, name, colleague, replace)
    succeed(company.sync(upgrade))
    assert company.list_keys(name) == [f"{name}-new"]


def test_only_client_side_apply_removes_a_key_that_was_added_by_hand(company):
    alice = company.shell("alice")
    person = company.find("cem", "platform")
    [first] = person["keys"]
    spare = company.new_key("spare")
    add = f"kubectl countersign add reviewer cem --keys '{spare}' --yes"
    company.approve(alice.run(add), "ben")
    succeed(alice.run(add))

    for upgrade, left in ((SERVER_SIDE, ["cem", "spare"]), (REVIEWERS, ["cem"])):
        person["keys"] = [first, spare]
        succeed(company.sync(upgrade))
        person["keys"] = [first]
        succeed(company.sync(upgrade))
        assert company.list_keys("cem") == left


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

    join, *_ = get_commands("Somebody joins")
    company.approve(run(join), "ben")
    succeed(run(join))
    succeed(run("kubectl countersign add agent claude-bob --sponsor bob -n payments-api"))

    company.approve(edit("s/- payments-sre/- platform/"), "ben")
    succeed(edit("s/- payments-sre/- platform/"))
    assert company.get_spec("bob")["teams"] == ["platform"]
    for command in get_commands("Somebody moves") + get_commands("A team gets a namespace"):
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


def test_uninstalling_the_agents_deletes_no_namespace_reviewer_or_other_agent(company):
    api = company.cluster.api

    def list_survivors():
        objects = [*api.list(path("namespaces")), *api.list(path("reviewers"))]
        objects.append(api.get(path("serviceaccounts", "kiro", namespace="agents")))
        return {
            (each["metadata"]["name"], each["metadata"]["uid"])
            for each in objects
            if "deletionTimestamp" not in each["metadata"]
        }

    before = list_survivors()
    succeed(company.sync("helm uninstall roster-agents --namespace countersign"))
    company.wait_for_access("sue", "search-dev", "no")
    assert list_survivors() == before

    succeed(company.sync(AGENTS))
    company.wait_for_access("sue", "search-dev", "yes")
    company.wait_for_agents()
