"""Plays an agent's hour in production with each command of the page on access.

Only the administrator has more than the roles that the manual recommends.
"""

import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import deployment, manifest, unique_name
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.demo.reading import parse_change_request_name
from tests.docs.pages import load_page
from tests.e2e._write_access import write_chart
from tests.support.on_call import create_namespace_undoer
from tests.support.person import ShellUser

pytestmark = [
    pytest.mark.nightly(reason="a whole story, whose parts have their own tests"),
    pytest.mark.local_only(reason="it completes a Job's pods in place of a node"),
]
TIME = r"20\d\d-\d\d-\d\d \d\d:\d\d:\d\d UTC"


def list_page_commands():
    page = load_page("docs/administration/approve-agent-access.md")
    commands = {command.text for command in page.commands()}
    commands.update(line for block in page.blocks("sh") for line in block.lines)
    return commands | {
        code for code in page.inline_code() if code.startswith("kubectl countersign")
    }


class Hour:
    def __init__(self, cluster, folder):
        self.cluster = cluster
        self.folder = folder
        self.shop = cluster.namespace()
        self.agent = unique_name("helper")
        self.request = ""
        self.last_output = ""
        self.unplayed = list_page_commands()

    def run(self, user, command, status=0, answers=()):
        """Returns the output on one line."""
        shell = ShellUser.at(self.cluster.paths, user, self.folder / user)
        ran = shell.run(command, answers=answers, timeout=180)
        print(f"{user}$ {command}\n{ran.text}exit status {ran.code}")
        self.last_output = ran.text
        assert status in (ran.code, None), ran.text
        return " ".join(ran.text.split())

    def play(self, user, words, status=0, answers=()):
        """Runs the page's only command that has these words."""
        [command] = [each for each in list_page_commands() if words in each]
        self.unplayed.discard(command)
        names = {"shop": self.shop, "kiro": self.agent}
        pattern = r"create-namespaces-write\S+|NAME|shop|kiro"
        command = re.sub(pattern, lambda name: names.get(name[0], self.request), command)
        return self.run(user, command, status, answers)

    def find_printed(self, beginning):
        return re.findall(f"{beginning}.*", self.last_output)[-1]

    def ask(self, words):
        self.request = parse_change_request_name(self.play(self.agent, words, 1))
        self.cluster.wait_for(self.request, "Pending")

    def deploy(self, user, replicas):
        """Installs or upgrades a release with a migration hook, and returns the hook's UID."""
        container = {"name": "job", "image": f"migrate:{replicas}"}
        pod = {"restartPolicy": "Never", "containers": [container]}
        hook = manifest("Job", "migrate", {"template": {"spec": pod}}, api="batch/v1")
        hook["metadata"]["annotations"] = {"helm.sh/hook": "pre-install,pre-upgrade"}
        chart = write_chart(self.folder / "chart", deployment("web", replicas=replicas), hook)
        pods = path("pods", namespace=self.shop)

        def complete_jobs():
            for name in [each["metadata"]["name"] for each in self.cluster.api.list(pods)]:
                if name.startswith("migrate"):
                    done = {"status": {"phase": "Succeeded"}}
                    self.cluster.patch("admin", f"{pods}/{name}/status", done)
            return helm.done()

        with ThreadPoolExecutor() as pool:
            helm = pool.submit(self.run, user, f"helm upgrade --install web {chart} -n {self.shop}")
            waiting.until(complete_jobs, "Helm was to finish", timeout=120)
        helm.result()
        return self.read("job/migrate", "metadata.uid")

    def read(self, name, field):
        return self.run("alice", f"kubectl get {name} -n {self.shop} -o jsonpath={{.{field}}}")


@pytest.fixture
def hour(cluster, tmp_path):
    made = Hour(cluster, tmp_path)
    yield made
    cluster.remove_environment(made.shop)
    made.run("alice", f"kubectl countersign remove agent {made.agent} --yes")
    assert not cluster.api.exists(path("clusterrolebindings", f"sponsor-{made.agent}"))


@pytest.mark.timeout(600)
def test_an_hour_with_helm_is_ended_undone_and_audited(cluster, hour, tmp_path):
    agent, shop = hour.agent, hour.shop
    sponsor = cluster.new_human(f"{unique_name('erin')}@example.com")
    auditor = cluster.new_human(f"{unique_name('grace')}@example.com", role="countersign-viewer")
    on_call = create_namespace_undoer(cluster, shop, tmp_path).name
    yes = [("[y/N]", "y")]

    # The administrator prepares the namespace and the agent.
    hour.deploy("alice", replicas=3)
    add = f"add agent {agent} --read {shop} --sponsor {sponsor}@example.com --yes"
    hour.run("alice", f"kubectl countersign {add}")
    hour.play("alice", "countersign protect")
    hour.play("alice", "create rolebinding")
    add = f"add agent {agent} -n {shop} --helm --sponsor {sponsor}@example.com --yes"
    hour.run("alice", f"kubectl countersign {add}")
    hour.run(sponsor, f"kubectl countersign kubeconfig {agent} > {cluster.paths.user(agent)}")
    wait_for_admission_reload(cluster.api)

    # The agent gets access, and upgrades the release.
    hour.ask("create configmap")
    hour.play(agent, "annotate")
    hour.play("bob", "countersign approve", answers=yes)
    other_reason = f"changerequests {hour.request} kube-countersign.dev/reason=other"
    assert "has no approval" in hour.run(agent, f"kubectl annotate --overwrite {other_reason}", 1)
    hour.play(agent, "create configmap")
    migration = hour.deploy(agent, replicas=1)

    # Its sponsor ends the access, but can end nothing of other agents.
    foreign = cluster.delete_namespace("kiro", cluster.namespace()).held()
    assert "or a sponsor" in hour.run(sponsor, f"kubectl countersign withdraw {foreign}", 1)
    assert f"withdraw {hour.request}" in hour.play(sponsor, "countersign list")
    hour.play(sponsor, "countersign withdraw")
    cluster.wait_for(hour.request, "Expired")

    # The auditor reads what has happened.
    story = rf"Access ended bob approved .* at {TIME}\. {sponsor}@example.com ended it at {TIME}"
    assert re.search(story, hour.play(auditor, "countersign show"))
    waiting.until(
        lambda: "with write access from bob" in hour.play(auditor, "countersign log"),
        "the log was to be stored",
        timeout=90,
    )
    assert "countersign-reviewer" not in hour.play("bob", "countersign log", 1)

    # The person on call may not read Helm's Secrets, and gets the administrator's command.
    assert "administrator" in hour.play(on_call, "countersign undo", 1)
    plan = hour.run("alice", hour.find_printed("kubectl countersign undo"), answers=yes)
    assert "spec.replicas: 1 -> 3" in plan
    assert hour.read("deployment/web", "spec.replicas") == "3"
    assert hour.read("job/migrate", "metadata.uid") == migration

    # A reviewer ends the next round.
    hour.ask("delete configmap")
    hour.play("bob", "countersign approve", answers=yes)
    hour.play("carol", "countersign reject", answers=[("The agent reads it:", "Thanks, done")])
    assert "carol ended the access" in hour.play(agent, "delete configmap", 1)

    # For an agent without the sponsors' binding, or with an incomplete one, `doctor` has the remedy.
    binding = f"clusterrolebinding sponsor-{agent}"
    for damage in (f"delete {binding}", f"""patch {binding} -p '{{"subjects": null}}'"""):
        hour.run("alice", f"kubectl {damage}")
        hour.run("alice", "kubectl countersign doctor", status=None)
        hour.run("alice", hour.find_printed(f"kubectl [a-z ]+ {binding}"))
        hour.run(sponsor, "kubectl auth can-i patch changerequests -A")

    hour.play("alice", "delete rolebinding")
    assert "countersign-agent" not in hour.run("alice", f"kubectl get rolebindings -n {shop}")
    hour.play("alice", "patch protectedenvironments")
    assert not hour.unplayed
