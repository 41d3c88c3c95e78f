"""Makes random commits, changes by hand, approvals and rejections, and runs `sync` in between.

After each run, nobody whom the roster lists or has labelled has a key, a team or a binding of `add`
that the roster lacks, and everything else is as it was. The expected bindings are written out here,
so that they do not depend on the code that `sync` uses.
"""

import random
import re

import pytest
import yaml

from tests.controlplane import people
from tests.controlplane.api import path
from tests.e2e import _life
from tests.support.person import ShellUser

pytestmark = [
    pytest.mark.local_only(reason="closes registration, in a cluster of its own"),
    pytest.mark.timeout(600),
]

ROUNDS = 15
NAMES = ("ann", "ben.b", "cem", "dia")
TEAMS = ("red", "blue")
NAMESPACES = ("one", "two", "three")
KINDS = (
    "reviewers",
    "agentidentities",
    "serviceaccounts",
    "roles",
    "rolebindings",
    "clusterroles",
    "clusterrolebindings",
)
PENDING = re.compile(r"WAITING FOR HUMAN SIGNATURES: ([a-z0-9-]+)")


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    """Alice, Bob and Carol are reviewers outside the roster."""
    with _life.bare_cluster(tmp_path_factory.mktemp("roster") / "cluster") as cluster:
        _life.install(cluster)
        closed = {"spec": {"registration": "Closed"}}
        cluster.patch("alice", path("protectedenvironments", "default"), closed).passed()
        for name in NAMESPACES:
            cluster.namespace(name=name)
        yield cluster


class Company:
    def __init__(self, cluster, folder, seed):
        self.cluster = cluster
        self.alice = ShellUser.at(cluster.paths, "alice", folder)
        self.random = random.Random(seed)
        self.prefix = f"seed{seed}-"
        self.names = [self.prefix + name for name in NAMES]
        self.namespaces = {team: self.choose_some(NAMESPACES) for team in TEAMS}
        self.people = {name: self.invent_person(name) for name in self.names[:2]}
        self.history = []
        self.rejected = set()

    def choose_some(self, choices, least=0):
        return self.random.sample(choices, self.random.randint(least, len(choices)))

    def get_key(self, name, number):
        return people.public_key(people.new_key(self.cluster.paths.ssh / f"{name}-{number}"))

    def invent_person(self, name):
        usernames = [f"{name}@example.com", *self.choose_some([f"oidc:{name}"])]
        person = {"name": name, "usernames": usernames}
        if self.random.random() < 0.75:
            person["keys"] = [self.get_key(name, number) for number in self.choose_some(range(2))]
        return person, self.choose_some(TEAMS, least=1)

    def commit(self):
        if self.history and self.random.random() < 0.2:
            self.people, self.namespaces = self.history.pop()
            return
        self.history.append((dict(self.people), dict(self.namespaces)))
        self.namespaces[self.random.choice(TEAMS)] = self.choose_some(NAMESPACES)
        for name in self.random.sample(self.names, 2):
            if name in self.people and len(self.people) > 1 and self.random.random() < 0.4:
                del self.people[name]
            else:
                self.people[name] = self.invent_person(name)

    def change_by_hand(self):
        name = self.random.choice(sorted(self.people))
        agent = f"add agent claude-{name} --sponsor {name}@example.com"
        reviewer = f"add reviewer {name}@example.com --keys '{self.get_key(name, 2)}'"
        command = self.random.choice(
            [
                f"{agent} -n three",
                f"{agent} --read two --sponsor carol@example.com",
                f"{agent} --all-namespaces",
                reviewer,
                f"{reviewer} --team green",
                f"remove reviewer {name}@example.com",
                f"remove agent claude-{name}",
            ]
        )
        done = self.alice.run(f"kubectl countersign {command} --yes")
        if self.review(done.text, rejection_rate=0):
            done = self.alice.run(f"kubectl countersign {command} --yes")
        print(f"by hand: {command}\n{done.text[-300:]}")

    def review(self, output, rejection_rate):
        requests = set(PENDING.findall(output))
        for request in sorted(requests):
            if self.random.random() < rejection_rate:
                self.cluster.sign_and_submit(request, "bob", reject="no").passed()
                self.cluster.wait_for(request, "Rejected")
                self.rejected.add(request)
            else:
                self.cluster.approve(request, "bob")
                self.cluster.wait_for(request, "Approved")
        return requests

    def sync(self):
        teams = [
            {
                "name": team,
                "namespaces": self.namespaces[team],
                "people": [person for person, teams in self.people.values() if team in teams],
            }
            for team in TEAMS
        ]
        roster = {"name": f"{self.prefix}roster", "agent": "claude", "teams": teams}
        (self.alice.folder / "roster.yaml").write_text(yaml.safe_dump(roster))
        done = self.alice.run("kubectl countersign sync roster.yaml --yes")
        print(f"sync exits with {done.code}:\n{done.text}")
        was_rejected = any(request in done.text for request in self.rejected)
        assert done.code in ((1,) if was_rejected else (0, 75))
        return done

    def list_expected_access(self):
        access = set()
        for name, (person, teams) in self.people.items():
            agent = f"claude-{name}"
            bindings = [("", f"run-{agent}"), ("agents", f"run-{agent}"), ("", f"sponsor-{agent}")]
            if "keys" in person:
                bindings.append(("", f"reviewer-{name}"))
                access |= {(name, value) for value in (*person["keys"], *teams)}
            access |= {(*place, user) for place in bindings for user in person["usernames"]}
            for namespace in {each for team in teams for each in self.namespaces[team]}:
                access.add((namespace, f"agent-{agent}", agent))
                access.add(("", f"agent-{agent}-requests", agent))
                access.add(("", f"countersign-agent-{agent}-namespaces", agent))
        return access

    def read_cluster(self):
        """Returns what this seed's people have, and the content of all other objects."""
        access = set()
        others = {}
        for kind in KINDS:
            for document in self.cluster.api.list(path(kind)):
                metadata = document["metadata"]
                place = (metadata.get("namespace", ""), metadata["name"])
                if metadata["name"] == "default":
                    continue  # Kubernetes creates these ServiceAccounts in its own time.
                if self.prefix not in metadata["name"]:
                    content = [document.get(field) for field in ("spec", "rules", "subjects")]
                    others[kind, *place] = (metadata["uid"], metadata.get("labels"), content)
                    continue
                access |= {(*place, subject["name"]) for subject in document.get("subjects", [])}
                spec = document.get("spec", {})
                access |= {(metadata["name"], key["publicKey"]) for key in spec.get("keys", [])}
                access |= {(metadata["name"], team) for team in spec.get("teams", [])}
        return access, others


@pytest.mark.parametrize("seed", range(2))
def test_nobody_has_what_the_roster_lacks(own, tmp_path, seed):
    company = Company(own, tmp_path, seed)
    _, others_before = company.read_cluster()
    codes = set()

    def sync_and_check():
        done = company.sync()
        access, others = company.read_cluster()
        expected = company.list_expected_access()
        assert access - expected == set()
        assert others == others_before
        assert (access == expected) or done.code != 0
        codes.add(done.code)
        return done

    for _ in range(ROUNDS):
        done = sync_and_check()
        if company.random.random() < 0.7 and company.review(done.text, rejection_rate=0.15):
            assert sync_and_check().code != 75, "one round of approvals is enough"
        if company.random.random() < 0.6:
            company.change_by_hand()
        company.commit()
    assert codes >= {0, 75}
