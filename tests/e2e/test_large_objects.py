"""The operator watches all Roles, and must not crash on the largest ones that the API server
stores.
"""

import time

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import manifest, unique_name

RULE = {"verbs": ["get"], "apiGroups": [""], "resources": ["configmaps"]}
HEAVY = {
    "its event is longer than 4 MiB": [{**RULE, "resourceNames": ["<" * 720_000]}],
    "50,000 empty rules": [{key: [""] for key in RULE}] * 50_000,
}


@pytest.mark.parametrize("rules", HEAVY.values(), ids=HEAVY.keys())
def test_operator_survives_a_very_large_role(cluster, rules):
    lease = path("leases", "countersign-operator", namespace="countersign")
    leader = cluster.api.get(lease)["spec"]["holderIdentity"]
    url = path("roles", namespace="default")
    role = manifest("Role", unique_name("heavy"), rules=rules)
    try:
        cluster.api.create(url, role)
        time.sleep(2)  # Wait for the watch event.
        waiting.until(cluster.create_operator_probe(), "the operator was to go on")
        assert cluster.api.get(lease)["spec"]["holderIdentity"] == leader
    finally:
        cluster.api.request("DELETE", f"{url}/{role['metadata']['name']}")
