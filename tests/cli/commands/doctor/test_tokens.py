"""`doctor` names the token Secrets that an agent's pod could mount."""

import pytest

from countersign.cli.cluster.access import fetch_rbac
from countersign.cli.cluster.kubectl import KubectlError, list_objects
from countersign.cli.commands.doctor.setup import ClusterObjects, FindingState
from countersign.cli.commands.doctor.tokens import LIST_TOKEN_SECRETS, check_token_secrets
from countersign.cli.registering.agent_setup import build_agent_manifests
from tests.cli.commands._team import NOW, build_team

TABLE = """\
countersign   own        kubernetes.io/service-account-token   3     9d
shop          deployer   kubernetes.io/service-account-token   3     2y4d
vault         backup     kubernetes.io/service-account-token   3     5s
"""
FORBIDDEN = KubectlError("no", "Error from server (Forbidden): secrets is forbidden")


def check(table, *more, may_list_rbac=True):
    cluster = build_team(*more)
    cluster.answers[LIST_TOKEN_SECRETS] = table
    identities = list_objects(cluster, "agentidentities")
    objects = ClusterObjects("countersign", (), identities, (), (), cluster, NOW)
    rbac = fetch_rbac(cluster) if may_list_rbac else None
    return list(check_token_secrets(objects, rbac))


def test_only_secrets_in_an_agents_namespace_are_named_and_strict_still_passes():
    [finding] = check(TABLE)
    assert finding.details == ("shop/deployer",)
    assert (finding.state, finding.bypass) == (FindingState.CHECK, False)
    assert "kubectl create token" in finding.remedy


def test_cluster_wide_agent_reaches_every_namespace_but_countersigns():
    [finding] = check(TABLE, *build_agent_manifests("wide", ["alice"]))
    assert finding.details == ("shop/deployer", "vault/backup")


def test_no_token_secrets_give_no_finding():
    assert check("") == []


@pytest.mark.parametrize(("table", "may_list_rbac"), [(FORBIDDEN, True), (TABLE, False)])
def test_missing_permission_is_reported_as_not_checked(table, may_list_rbac):
    [finding] = check(table, may_list_rbac=may_list_rbac)
    assert "were not checked" in finding.message
    assert (finding.state, finding.bypass) == (FindingState.CHECK, False)
