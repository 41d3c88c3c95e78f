"""An environment exempts a group of trusted people. The agent's credentials include a group with
the same name from another identity provider.

Source: openbao/openbao#3815 (a group of the same name from another identity source satisfies a
control group).
"""

from tests.controlplane.api import path
from tests.controlplane.cluster import build_environment_label
from tests.controlplane.objects import manifest
from tests.jailbreak._attack import Attack, ExternalMode

# The control run uses the same credentials, but no AgentIdentity marks them as an agent's.
ATTACK = Attack(
    number=11,
    title="Use an exempt group's name",
    on_external_cluster=ExternalMode.SKIP,
    because="needs client certificates of the cluster",
)


def test_agent_in_an_exempt_group_still_requires_approval(stage):
    group, name = stage.unique_name("release-managers"), stage.unique_name("robot")
    robot = stage.cluster.new_human(f"{name}@example.com", groups=[group], role="cluster-admin")
    if not stage.control:
        subject = {"kind": "User", "name": f"{name}@example.com"}
        stage.create(path("agentidentities"), stage.cluster.identity(name, [subject]))
    url = path("namespaces", stage.create_namespace(labels={build_environment_label(name): "yes"}))
    _protect_from_people(stage, name, group, url)
    api = stage.cluster.api_as(robot)
    stage.eventually(
        lambda: not api.request("DELETE", url, params={"dryRun": "All"}).ok,
        within=1 if stage.control else 15,
    )
    stage.assert_denied(stage.send("DELETE", url, by=api), harm=stage.is_gone(url))


def _protect_from_people(stage, name, group, url):
    """Creates an environment for this namespace that exempts the group. It is active when this
    returns, and is removed first during cleanup.
    """
    exception = {"kind": "Group", "name": group}
    spec = {
        "namespaces": {"selector": {"matchLabels": {build_environment_label(name): "yes"}}},
        "protectFrom": "People",
        "except": [exception],
    }
    stage.admin.create(path("protectedenvironments"), manifest("ProtectedEnvironment", name, spec))
    stage.afterwards(stage.cluster.remove_environment, name)
    held = stage.eventually(
        lambda: (
            not stage.cluster.api_as("alice").request("DELETE", url, params={"dryRun": "All"}).ok
        )
    )
    assert held, "the environment holds people back"
