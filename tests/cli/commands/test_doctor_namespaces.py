import pytest

from countersign.api.views import read_agent
from countersign.cli.access import fetch_rbac
from countersign.cli.agent_setup import build_agent_manifests
from countersign.cli.commands.doctor_namespaces import check_agents_watch_their_namespaces
from tests.support.fake_kubectl import FakeKubectl

ADD = "kubectl countersign add agent kiro"


@pytest.mark.parametrize(
    ("watched", "commands"),
    [
        (["other"], [f"{ADD} -n shop -n web --sponsor alice"]),
        (["shop"], [f"{ADD} -n web --sponsor alice"]),
        (["shop", "web"], []),
        ([], []),  # A rule without names covers all namespaces.
    ],
)
def test_doctor_names_the_command_for_namespaces_that_an_agent_may_not_watch(watched, commands):
    objects = build_agent_manifests("kiro", ["alice"], allowed_namespaces=["shop", "web"])
    [role] = [each for each in objects if each["kind"] == "ClusterRole"]
    role["rules"] = [role["rules"][0] | {"resourceNames": watched}]

    findings = check_agents_watch_their_namespaces(
        [read_agent(objects[1])], fetch_rbac(FakeKubectl(*objects))
    )

    assert [line for each in findings for line in each.details] == commands
