"""An agent gets Helm from `add agent --helm` or from a roster, and loses it with the namespace."""

import pytest
import yaml

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import deployment, unique_name
from tests.e2e._write_access import write_chart
from tests.support.person import ShellUser


@pytest.mark.nightly(reason="registers an agent, syncs a roster, and removes the agent")
@pytest.mark.timeout(300)
def test_agent_uses_helm_in_its_team_and_keeps_no_secrets_after_a_move(cluster, tmp_path):
    alice = ShellUser.at(cluster.paths, "alice", tmp_path / "alice")
    person = cluster.new_human(f"{unique_name('frank')}@example.com")
    username = f"{person}@example.com"
    frank = ShellUser.at(cluster.paths, person, tmp_path / "frank")
    agent = f"claude-{person}"
    shop = cluster.namespace("shop")
    search = cluster.namespace("search")
    chart = write_chart(tmp_path / "chart", deployment("web"))

    def run(command, user=alice):
        result = user.run(command, timeout=120)
        print(f"$ {command}\n{result.text}")
        assert result.code == 0, result.text
        return result.text

    def wait_for_secrets(namespace, answer):
        account = f"--as=system:serviceaccount:agents:{agent}"
        question = ("auth", "can-i", account, "get", "secrets", "-n", namespace)
        waiting.until(
            lambda: cluster.kubectl("admin", *question).stdout.split()[:1] == [answer],
            f"whether the agent may read Secrets in {namespace} was to be {answer}",
        )

    def install(namespace):
        wait_for_secrets(namespace, "yes")
        run(f"kubectl countersign run {agent} -- helm install web {chart} -n {namespace}", frank)

    run(f"kubectl countersign add agent {agent} -n {shop} --helm --sponsor {username} --yes")
    try:
        install(shop)
        by_hand = f"--clusterrole countersign-agent-secrets --serviceaccount agents:{agent}"
        run(f"kubectl create rolebinding by-hand -n {shop} {by_hand}")

        people = [{"name": person, "usernames": [username]}]
        team = {"name": "search", "namespaces": [search], "helm": True, "people": people}
        roster = {"name": person, "agent": "claude", "teams": [team]}
        (alice.folder / "roster.yaml").write_text(yaml.safe_dump(roster))
        plan = run("kubectl countersign sync roster.yaml --yes")
        assert f"delete the hand-made RoleBinding/by-hand in {shop}" in plan
        wait_for_secrets(shop, "no")
        install(search)
    finally:
        run(f"kubectl countersign remove agent {agent} --yes")
    for namespace in (shop, search):
        assert not cluster.api.list(path("rolebindings", namespace=namespace))
