"""During an upgrade, custom resources are labelled until no webhook entry depends on that."""

from countersign.api.names import LABEL_AGENT
from tests.operator.protection._protected import API, CONFIGURATION, ProtectedCluster

POLICY = f"{API}/mutatingadmissionpolicies/countersign-label"


def select_rollouts_by_label(configuration):
    entry = configuration["webhooks"][0]
    entry["objectSelector"] = {"matchExpressions": [{"key": LABEL_AGENT, "operator": "Exists"}]}
    entry["rules"].append({**entry["rules"][0], "apiGroups": ["argoproj.io"]})


async def test_label_policy_changes_only_after_the_webhook_configuration():
    cluster = ProtectedCluster()
    await cluster.maintain()
    current = cluster.get_admission_objects()[POLICY]["spec"]
    cluster.tamper(CONFIGURATION, select_rollouts_by_label)
    cluster.compiled = cluster.build_compiler()
    await cluster.maintain()
    assert cluster.get_admission_objects()[POLICY]["spec"] != current
    await cluster.maintain()
    assert cluster.get_admission_objects()[POLICY]["spec"] == current
