"""`run` says when a marked login can step aside with `--as`.

Only the API server knows the rights of the person behind it.
"""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import unique
from tests.demo.person import Person


@pytest.fixture(scope="module")
def agent(cluster, tmp_path_factory):
    name = unique("marked")
    admin = Person.at(cluster.paths, "admin", tmp_path_factory.mktemp("admin"))
    assert admin.run(f"kubectl countersign add agent {name} --group {name} --yes").code == 0
    yield name
    cluster.remove(path("agentidentities", name))


@pytest.mark.parametrize(
    ("right", "warned"),
    [
        ({"verbs": ["impersonate"], "resources": ["users"]}, True),
        ({"verbs": ["impersonate"], "resources": ["users"], "resourceNames": ["root"]}, True),
        ({"verbs": ["impersonate"], "resources": ["serviceaccounts"]}, True),
        ({"verbs": ["*"], "resources": ["configmaps"]}, False),
    ],
    ids=["anybody", "one name", "accounts", "nobody"],
)
def test_run_asks_whether_the_login_may_impersonate(cluster, agent, tmp_path, right, warned):
    name = unique("frank")
    with cluster.api.kept(
        path("clusterroles"), {"metadata": {"name": name}, "rules": [{"apiGroups": [""], **right}]}
    ):
        frank = Person.at(
            cluster.paths, cluster.new_human(f"{name}@example.com", [agent], role=name), tmp_path
        )
        ran = frank.run(f"kubectl countersign run {agent} -- true")
    assert (
        ran.code,
        "impersonate" in ran.text,
        "This agent can bypass Countersign: its credentials" in ran.text,
    ) == (
        0,
        warned,
        warned,
    ), ran.text
    waiting.until(
        lambda: (
            cluster.condition(path("agentidentities", agent), "Held").get("status") == "Unknown"
        ),
        "HELD was to be unknown",
    )
