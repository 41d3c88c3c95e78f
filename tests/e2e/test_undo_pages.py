"""Causes the incidents that the pages on `undo` show, runs their console blocks, and compares the
output with the pages.
"""

import json
import re
from dataclasses import replace

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.chart import ON_APPROVAL
from tests.controlplane.objects import DEFAULT, build_crd, claim, deployment, manifest, volume
from tests.docs.pages import load_page
from tests.docs.samples import COLUMNS, UNDO_PAGES, Sample, SampleChecker, find_answers
from tests.e2e import _life
from tests.e2e._disks import wait_until_marked
from tests.e2e._recording import find_webhook_entry, wait_for_evidence
from tests.e2e._undoing import wait_for_entries
from tests.support.person import ShellUser

_CHART_DEFAULTS = {"recordDeletions": "Always", "retainVolumes": "Always"}
_REDIS = "redis.redis.opstreelabs.in"
# Only a slow run prints such a line.
_WAITING = re.compile(r"(?m)^Waiting until .* \.\.\.\n")
# The pages say that `undo` exits with 1 after such a result.
_INCOMPLETE = re.compile(r"\d+ not undone")


def kubectl(cluster, user, command, stdin=None):
    done = cluster.kubectl(user, *command.split(), stdin=stdin)
    assert done.returncode == 0, done.stderr


def create_application(cluster, namespace, *objects):
    cluster.namespace(name=namespace)
    listed = json.dumps(manifest("List", namespace, items=objects))
    kubectl(cluster, "alice", f"-n {namespace} create -f -", listed)


def define_redis_clusters(cluster):
    """Only the CRD and the agents' permission exist. No Redis operator runs."""
    cluster.api.create(path("customresourcedefinitions"), build_crd("RedisCluster", _REDIS))
    rule = {"apiGroups": [_REDIS], "resources": ["redisclusters"], "verbs": ["*"]}
    labels = {f"{OURS}/aggregate-to-agent": "true"}
    role = manifest("ClusterRole", "agents-write-redis", labels=labels, rules=[rule])
    cluster.api.create(path("clusterroles"), role)


def let_the_agent_break_the_shop(cluster):
    create_application(
        cluster,
        "shop",
        deployment("web"),
        manifest("ConfigMap", "settings", data={"currency": "EUR"}),
        manifest("RedisCluster", "carts", {"clusterSize": 3}, api=f"{_REDIS}/v1"),
    )
    for command in (
        'patch configmap settings -p {"data":{"currency":"USD"}}',
        'patch rediscluster carts --type=merge -p {"spec":{"clusterSize":4}}',
    ):
        kubectl(cluster, "kiro", f"-n shop {command}")
    web = path("deployments", "web", namespace="shop")
    request = cluster.delete("kiro", web).held()
    cluster.approve(request)
    cluster.wait_for(request, "Approved")
    cluster.delete("kiro", web).passed()
    cluster.wait_for(request, "Executed")
    wait_for_entries(cluster, "shop", 3)
    suspend = ShellUser.at(cluster.paths, "alice", cluster.paths.state / "alice").run(
        "kubectl countersign suspend kiro"
    )
    assert suspend.code == 0, suspend.text


def delete_a_workload_and_its_secret(cluster):
    web = deployment("web")
    web["spec"]["template"]["spec"]["containers"][0]["envFrom"] = [{"secretRef": {"name": "db"}}]
    create_application(cluster, "blog", web, manifest("Secret", "db", stringData={"key": "old"}))
    kubectl(cluster, "alice", "-n blog delete secret/db deployment/web")
    wait_for_entries(cluster, "blog", 2)


def recreate_a_config_map(cluster):
    create_application(cluster, "wiki", manifest("ConfigMap", "settings", data={"theme": "dark"}))
    kubectl(cluster, "alice", "-n wiki delete configmap settings")
    kubectl(cluster, "alice", "-n wiki create configmap settings")
    wait_for_entries(cluster, "wiki", 1)


def delete_a_pvc(cluster):
    cluster.api.create(path("persistentvolumes"), volume("disk-1", policy="Delete", remote=True))
    create_application(cluster, "billing", claim())
    wait_until_marked(cluster, "disk-1")
    uid = cluster.api.get(path("persistentvolumes", "disk-1"))["spec"]["claimRef"]["uid"]
    kubectl(cluster, "alice", "-n billing delete pvc data")
    records = path("configmaps", namespace="countersign")
    waiting.until(
        lambda: any(uid in record["metadata"]["name"] for record in cluster.api.list(records)),
        "the retention record was to exist",
        timeout=60,
    )


def let_the_agent_edit_a_config_map(cluster):
    create_application(cluster, "mail", manifest("ConfigMap", "smtp", data={"port": "587"}))
    agent = cluster.new_agent("claude")
    kubectl(cluster, agent, '-n mail patch configmap smtp -p {"data":{"port":"25"}}')
    wait_for_entries(cluster, "mail", 1)


# What happens before each page's commands.
_INCIDENTS = {
    "undo": [let_the_agent_break_the_shop],
    "restoring": [delete_a_workload_and_its_secret, recreate_a_config_map],
    "retained-volumes": [delete_a_pvc],
    "change-history": [let_the_agent_edit_a_config_map],
}


@pytest.mark.local_only(reason="the list of accidents is predictable only on a new control plane")
@pytest.mark.timeout(900)
def test_undo_prints_the_output_shown_in_the_docs(tmp_path):
    with _life.bare_cluster(tmp_path / "cluster") as cluster:
        define_redis_clusters(cluster)
        _life.install(cluster, ON_APPROVAL)
        # Only now, and without `wait_until_recording`, or `undo` would list the harness's probes.
        cluster.api.patch(DEFAULT, {"spec": _CHART_DEFAULTS})
        waiting.until(lambda: find_webhook_entry(cluster), "deletions were to be recorded")
        wait_for_evidence(cluster)
        for page in map(load_page, UNDO_PAGES):
            for cause_incident in _INCIDENTS[page.path.stem]:
                cause_incident(cluster)
            play_page(cluster, page, tmp_path)


def play_page(cluster, page, folder):
    checker = SampleChecker(page)
    for command in page.commands():
        person = ShellUser.at(cluster.paths, command.user, folder / command.user)
        person = replace(person, environment={**person.environment, "COLUMNS": COLUMNS})
        ran = person.run(command.text, answers=find_answers(command.shown), terminal=True)
        assert ran.code == (1 if _INCOMPLETE.search(ran.text) else 0), ran.text
        checker.add(Sample(command.line + 1, command.shown), _WAITING.sub("", ran.text))
    checker.finish()
