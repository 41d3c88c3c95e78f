"""What the tests share that register a team of their own on a new installation."""

import json

from tests.controlplane import people, waiting
from tests.controlplane.api import path
from tests.controlplane.chart import CHART
from tests.e2e import _life


def remove_team(cluster):
    """Removes the harness's agents, and its reviewers' permissions. Alice stays an administrator."""
    cluster.kubectl("admin", "delete", "namespace", people.AGENTS).check_returncode()
    for binding in cluster.api.list(path("clusterrolebindings")):
        name = binding["metadata"]["name"]
        if name.startswith("harness:") and binding["roleRef"]["name"] != people.ADMIN_ROLE:
            cluster.remove(path("clusterrolebindings", name))


def install_without_a_team(cluster, folder):
    remove_team(cluster)
    values = _life.get_chart_values(cluster)
    file = folder / "values.json"
    file.write_text(json.dumps(values))
    done = _life.run_helm_on_release(
        cluster, "alice", "install", CHART, "--create-namespace", "--values", file
    )
    assert done.returncode == 0, done.stderr
    _life.run_processes(cluster, values)
    wait_until_in_force(cluster, "default")


def wait_until_in_force(cluster, environment):
    url = path("protectedenvironments", environment)
    waiting.until(
        lambda: cluster.condition(url, "InForce")["status"] == "True",
        f"{environment} was to be in force",
        timeout=60,
    )


def run_as_agent(sponsor, agent, command):
    return sponsor.run(f"kubectl countersign run {agent} -- kubectl {command}")
