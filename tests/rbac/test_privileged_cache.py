"""Tests the set of privileged ServiceAccounts as roles and bindings change, and while they cannot
be read.
"""

import pytest

from countersign.kube.errors import CannotDecideError
from countersign.rbac.cache import RbacCache
from countersign.rbac.objects import build_rbac_path
from countersign.rbac.privileged_accounts import ALL_ACCOUNTS, BUILT_IN_ACCOUNTS
from countersign.rbac.privileged_cache import MAX_STATUS_LINES, PrivilegedAccountTracker
from tests.support.objects import build_environment, build_identity
from tests.support.operator import ManualWatches
from tests.support.replicas import run_sync

ADMIN = {"rules": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}]}


class FakeRbacCluster:
    def __init__(self):
        self.watches = ManualWatches()
        self.strengths = PrivilegedAccountTracker(RbacCache(self.watches), "countersign")
        self.watches.world.put(f"{build_rbac_path('clusterroles')}/admin", ADMIN)

    def bind(self, name, namespace="shop"):
        subject = {"kind": "ServiceAccount", "name": name, "namespace": namespace}
        body = {"roleRef": {"kind": "ClusterRole", "name": "admin"}, "subjects": [subject]}
        path = f"{build_rbac_path('clusterrolebindings')}/{namespace}-{name}"
        self.watches.world.put(path, body)
        return path

    def now(self):
        self.watches.deliver_pending_events()
        return run_sync(
            self.strengths.get_current_privileged_accounts(
                [build_identity("kiro")], [build_environment()]
            )
        )


@pytest.fixture
def cluster():
    return FakeRbacCluster()


def test_privileged_accounts_follow_rbac_changes(cluster):
    assert cluster.now().accounts == BUILT_IN_ACCOUNTS
    path = cluster.bind("deputy")
    assert cluster.now().accounts - BUILT_IN_ACCOUNTS == {("shop", "deputy")}
    cluster.watches.world.drop(path)
    assert cluster.now().accounts == BUILT_IN_ACCOUNTS


def test_privileged_accounts_are_unavailable_until_rbac_is_synced(cluster):
    cluster.watches.unheard = "roles are not synced yet"
    with pytest.raises(CannotDecideError):
        cluster.now()


def test_last_known_privileged_accounts_are_used_while_rbac_watches_are_stalled(cluster):
    cluster.bind("deputy")
    found = cluster.now()
    cluster.watches.unheard = "nothing was heard of roles for 60 s"
    cluster.bind("another")
    assert cluster.now() == found


def test_every_account_counts_as_privileged_if_roles_are_unreadable(cluster):
    cluster.watches.unheard, cluster.watches.watch_errors_by_path = (
        "not synced",
        {build_rbac_path("roles"): "forbidden"},
    )
    assert cluster.now().accounts == {ALL_ACCOUNTS}


def test_privileged_account_report_is_truncated_and_omits_our_own(cluster):
    assert cluster.strengths.format_status_lines() == []
    cluster.bind("countersign-operator", "countersign")
    for number in range(MAX_STATUS_LINES + 3):
        cluster.bind(f"deputy-{number:02}")
    cluster.now()
    told = cluster.strengths.format_status_lines()
    assert told[0].startswith(
        "shop/deputy-00 may delete namespaces everywhere: ClusterRoleBinding/shop-deputy-00"
    )
    assert told[MAX_STATUS_LINES:] == ["and 3 more"]
