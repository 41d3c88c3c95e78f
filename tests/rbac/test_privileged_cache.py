"""Which accounts are stronger, as roles and bindings come and go, and while they cannot be read."""

import pytest

from countersign.kube.errors import UnableError
from countersign.rbac.cache import RightsBook
from countersign.rbac.objects import path_of
from countersign.rbac.privileged_accounts import BUILT_IN, EVERY
from countersign.rbac.privileged_cache import SHOWN, Strengths
from tests.support.objects import environment, identity
from tests.support.operator import HandWatches
from tests.support.replicas import at_once

ADMIN = {"rules": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}]}


class Cluster:
    def __init__(self):
        self.watches = HandWatches()
        self.strengths = Strengths(RightsBook(self.watches), "countersign")
        self.watches.world.put(f"{path_of('clusterroles')}/admin", ADMIN)

    def bind(self, name, namespace="shop"):
        subject = {"kind": "ServiceAccount", "name": name, "namespace": namespace}
        body = {"roleRef": {"kind": "ClusterRole", "name": "admin"}, "subjects": [subject]}
        path = f"{path_of('clusterrolebindings')}/{namespace}-{name}"
        self.watches.world.put(path, body)
        return path

    def now(self):
        self.watches.tell_all()
        return at_once(self.strengths.now([identity("kiro")], [environment()]))


@pytest.fixture
def cluster():
    return Cluster()


def test_it_follows_rbac(cluster):
    assert cluster.now().accounts == BUILT_IN
    path = cluster.bind("deputy")
    assert cluster.now().accounts - BUILT_IN == {("shop", "deputy")}
    cluster.watches.world.drop(path)
    assert cluster.now().accounts == BUILT_IN


def test_until_all_is_listed_nothing_is_said(cluster):
    cluster.watches.unheard = "roles are not synced yet"
    with pytest.raises(UnableError):
        cluster.now()


def test_what_was_known_stands_while_nothing_is_heard(cluster):
    cluster.bind("deputy")
    found = cluster.now()
    cluster.watches.unheard = "nothing was heard of roles for 60 s"
    cluster.bind("another")
    assert cluster.now() == found


def test_where_roles_cannot_be_read_every_account_may_be_stronger(cluster):
    cluster.watches.unheard, cluster.watches.faults = "not synced", {path_of("roles"): "forbidden"}
    assert cluster.now().accounts == {EVERY}


def test_people_are_told_of_the_first_ones_and_not_of_ours(cluster):
    assert cluster.strengths.sentences() == []
    cluster.bind("countersign-operator", "countersign")
    for number in range(SHOWN + 3):
        cluster.bind(f"deputy-{number:02}")
    cluster.now()
    told = cluster.strengths.sentences()
    assert told[0].startswith(
        "shop/deputy-00 may delete namespaces everywhere: ClusterRoleBinding/shop-deputy-00"
    )
    assert told[SHOWN:] == ["and 3 more"]
