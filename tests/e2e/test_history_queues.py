"""No copy is lost in the queues of the API server's Priority and Fairness."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import manifest, unique_name
from tests.e2e._recording import recording_by_default
from tests.e2e._versions import list_entries

FLOW = "/apis/flowcontrol.apiserver.k8s.io/v1"


@contextmanager
def crowding(cluster, *, shares, precedence):
    """Puts all ServiceAccounts' requests for ConfigMaps into a small level, and yields its URL."""
    metadata = {"name": unique_name("crowded")}
    limits = {"nominalConcurrencyShares": shares, "borrowingLimitPercent": 0}
    level = {"type": "Limited", "limited": {**limits, "limitResponse": {"type": "Queue"}}}
    level["limited"]["limitResponse"]["queuing"] = {"queues": 1, "handSize": 1}
    rule = {"verbs": ["*"], "apiGroups": [""], "resources": ["configmaps"], "namespaces": ["*"]}
    accounts = {"kind": "Group", "group": {"name": "system:serviceaccounts"}}
    schema = {
        "priorityLevelConfiguration": metadata,
        "matchingPrecedence": precedence,
        "rules": [{"subjects": [accounts], "resourceRules": [rule]}],
    }
    levels, schemas = f"{FLOW}/prioritylevelconfigurations", f"{FLOW}/flowschemas"
    with (
        cluster.api.temporary(levels, {"metadata": metadata, "spec": level}) as level_url,
        cluster.api.temporary(schemas, {"metadata": metadata, "spec": schema}) as schema_url,
    ):
        waiting.until(
            lambda: cluster.condition(schema_url, "Dangling")["status"] == "False",
            "the API server was to use the level",
        )
        yield level_url


def create_config_map(cluster, namespace):
    name = unique_name("settings")
    cluster.api.create(path("configmaps", namespace=namespace), manifest("ConfigMap", name))
    return path("configmaps", name, namespace=namespace)


def test_agents_parallel_deletions_do_not_crowd_out_their_own_copies(cluster):
    namespace = cluster.namespace()
    urls = [create_config_map(cluster, namespace) for _ in range(16)]
    agent = cluster.api_as("kiro")
    # This stands in for Kubernetes' FlowSchema `service-accounts`, but also takes agents' deletions.
    with crowding(cluster, shares=1, precedence=7999), ThreadPoolExecutor(len(urls)) as pool:
        for answer in pool.map(lambda url: agent.request("DELETE", url), urls):
            answer.passed()
        assert len(list_entries(cluster, namespace)) == len(urls)


def test_only_agents_deletions_queue_in_their_priority_level(cluster):
    level = cluster.api.get(f"{FLOW}/prioritylevelconfigurations/countersign-deletions")
    missing = path("configmaps", "missing", namespace="default")
    username = unique_name("agent")

    def is_queued(method, user):
        # The API server chooses the level before it authorizes the request.
        answer = cluster.api_as(user).request(method, missing)
        return answer.priority_level_uid == level["metadata"]["uid"]

    cluster.new_human(f"{username}@example.com")
    machine = cluster.new_service_account(unique_name("pipeline"), namespace=cluster.namespace())
    subjects = [{"kind": "User", "name": f"{username}@example.com"}, {"kind": "Group", "name": "*"}]
    assert not is_queued("DELETE", username)
    with cluster.api.temporary(path("agentidentities"), cluster.identity(username, subjects)):
        waiting.until(
            lambda: is_queued("DELETE", username), "the new agent's deletions were to queue"
        )
        assert is_queued("DELETE", "kiro")
        assert not is_queued("GET", "kiro")
        assert not is_queued("DELETE", "alice")
        assert not is_queued("DELETE", machine)
    waiting.until(
        lambda: not is_queued("DELETE", username), "the former agent was to leave the level"
    )


@pytest.mark.nightly(reason="waits for recording to end")
def test_copy_of_a_persons_deletion_outlasts_a_queue(cluster):
    namespace = cluster.namespace()
    url = create_config_map(cluster, namespace)
    with recording_by_default(cluster), crowding(cluster, shares=0, precedence=999) as level:
        cluster.api.delete(url)
        time.sleep(8)  # The API server itself gives up after 15 seconds.
        queued = list_entries(cluster, namespace)
        cluster.api.patch(level, {"spec": {"limited": {"nominalConcurrencyShares": 10}}})
        waiting.until(lambda: list_entries(cluster, namespace), "the copy was to be stored")
    assert not queued
