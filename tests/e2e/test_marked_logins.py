"""`run` warns if a user who is identified as an agent by group could escape that identity with
`--as`.

Only the API server knows that user's permissions.
"""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import unique_name
from tests.support.person import ShellUser


@pytest.fixture(scope="module")
def agent(cluster, tmp_path_factory):
    name = unique_name("marked")
    admin = ShellUser.at(cluster.paths, "admin", tmp_path_factory.mktemp("admin"))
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
def test_run_warns_if_the_credentials_allow_impersonation(cluster, agent, tmp_path, right, warned):
    name = unique_name("frank")
    with cluster.api.temporary(
        path("clusterroles"), {"metadata": {"name": name}, "rules": [{"apiGroups": [""], **right}]}
    ):
        frank = ShellUser.at(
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
