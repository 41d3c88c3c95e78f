"""The indexes that follow changes of RBAC say the same as an analysis of all of it."""

import asyncio
import threading

from hypothesis import example, given, settings
from hypothesis import strategies as st

from countersign.api.types import Subject, SubjectKind
from countersign.decision.identify import Directory
from countersign.rbac.agent_bindings import AgentsRbac
from countersign.rbac.assess import PostureTerms, assess, bearers
from countersign.rbac.cache import RightsBook
from countersign.rbac.evaluate import Rbac
from countersign.rbac.index import RbacView
from countersign.rbac.objects import path_of
from countersign.rbac.privileged_accounts import BUILT_IN, strength, strength_for
from countersign.rbac.privileged_cache import Strengths
from countersign.rbac.privileged_index import StrengthIndex
from tests.support.objects import account, environment, identity
from tests.support.operator import HandWatches
from tests.support.replicas import at_once


def rule(verb, resource, group="", **more):
    return {"verbs": [verb], "apiGroups": [group], "resources": [resource], **more}


PVCS, PODS, READ = (
    rule("delete", "persistentvolumeclaims"),
    rule("create", "pods"),
    rule("get", "pods"),
)
RULES = [
    PVCS,
    PODS,
    READ,
    rule("*", "*", "*"),
    rule("delete", "persistentvolumes"),
    rule("impersonate", "serviceaccounts"),
    rule("bind", "clusterroles", "rbac.authorization.k8s.io", resourceNames=["x"]),
]
IDENTITIES = [
    identity("kiro", account("a", "kiro")),
    identity("robots", account("robots", "*")),
    identity("bots", Subject(SubjectKind.USER, "bot-*"), Subject(SubjectKind.USER, "Claude")),
    identity("team", Subject(SubjectKind.GROUP, "assistants")),
]
NAMESPACES = ["a", "b", "c", "kube-system"]


def service_account(namespace, name="app"):
    return {"kind": "ServiceAccount", "namespace": namespace, "name": name}


def named(kind, *names):
    return [{"kind": kind, "name": name} for name in names]


def role(namespace, name, *rules):
    return "roles" if namespace else "clusterroles", namespace, name, {"rules": list(rules)}


def binding(namespace, name, role_name, *subjects, kind="ClusterRole"):
    body = {"roleRef": {"kind": kind, "name": role_name}, "subjects": list(subjects)}
    return "rolebindings" if namespace else "clusterrolebindings", namespace, name, body


def deleted(change):
    return *change[:3], None


OTHER_SUBJECTS = [
    service_account("a", "kiro"),
    service_account("a", "second"),
    service_account("robots"),
    service_account(*min(BUILT_IN)),
    *named("User", "alice", "BOT-1", "CLAUDE", "system:anonymous"),
    *named("Group", "dev", "assistants", "system:serviceaccounts:b", "system:authenticated"),
]
subjects = st.sampled_from(NAMESPACES).map(service_account) | st.sampled_from(OTHER_SUBJECTS)
places, names = st.sampled_from([*NAMESPACES, ""]), st.sampled_from(["x", "y"])
roles = st.builds(
    lambda namespace, name, rules: role(namespace, name, *rules),
    places,
    names,
    st.lists(st.sampled_from(RULES), max_size=2),
)
bindings = st.builds(
    lambda namespace, name, to, who, kind: binding(namespace, name, to, *who, kind=kind),
    places,
    names,
    names,
    st.lists(subjects, min_size=1, max_size=2),
    st.sampled_from(["ClusterRole", "ClusterRole", "Role"]),
)
changes = st.one_of(roles, bindings, bindings.map(tuple), (roles | bindings).map(deleted))
# The indexes are asked after each batch, so that they also meet several changes at once.
batches = st.lists(st.lists(changes, min_size=1, max_size=4), min_size=4, max_size=15)

CAUSE = binding("a", "x", "x", service_account("a"))
CYCLE = [
    [binding("a", "y", "y", service_account("b")), binding("b", "y", "y", service_account("a"))],
    [CAUSE],
    [deleted(CAUSE)],
]
EVERYBODY = binding("c", "x", "x", *named("Group", "system:authenticated"))
EVERY_NAMESPACE = [
    [role("b", "x", PODS), binding("b", "y", "y", service_account("a"))],
    [EVERYBODY],
    [deleted(EVERYBODY)],
]


class Cluster:
    """The ClusterRole `x` deletes PVCs, and `y` creates pods."""

    def __init__(self):
        self.watches = HandWatches()
        self.rights = RightsBook(self.watches)
        self.write(role("", "x", PVCS), role("", "y", PODS))

    def write(self, *changes):
        for plural, namespace, name, body in changes:
            document = {"metadata": {"namespace": namespace, "name": name}, **(body or {})}
            self.watches.tell(path_of(plural), "MODIFIED" if body else "DELETED", document)

    def follow(self, index):
        """Returns the list of what `apply` answered."""
        answers = []
        self.rights.subscribe(lambda change: answers.append(index.apply(change)))
        return answers


@settings(max_examples=200, deadline=None)
@given(batches, st.sampled_from([(), ("c",)]))
@example(CYCLE, ())
@example(EVERY_NAMESPACE, ())
@example([[role("a", "x", PVCS)], [deleted(role("a", "x"))]], ())
def test_privileged_accounts_equal_those_of_the_full_analysis(batches, cloud):
    cluster, agents = Cluster(), Directory(IDENTITIES, ())
    index = StrengthIndex(*cluster.rights.known(), agents, (), cloud)
    answers = cluster.follow(index)
    for batch in batches:
        before = index.result()
        answers.clear()
        cluster.write(*batch)
        full = strength(*cluster.rights.known(), agents, (), cloud)
        assert index.result() == full
        assert any(answers) or full == before
    assert StrengthIndex(*cluster.rights.known(), agents, (), cloud).result() == index.result()


@settings(max_examples=40, deadline=None)
@given(batches)
@example([[binding("", "x", "x", each)] for each in OTHER_SUBJECTS])
@example(
    [[binding("b", "x", "x", *named("User", "Claude"), kind="Role")], [role("b", "x", *RULES)]]
)
def test_postures_equal_those_of_the_full_analysis(batches):
    cluster, terms = Cluster(), PostureTerms("countersign", enforced=False)
    index = AgentsRbac(*cluster.rights.known(), IDENTITIES)
    answers = cluster.follow(index)
    for batch in batches:
        before = index.rbac()
        answers.clear()
        cluster.write(*batch)
        all_roles, all_bindings = cluster.rights.known()
        full = Rbac(all_roles, sorted(all_bindings, key=lambda each: (each.namespace, each.name)))
        assert any(answers) or index.rbac() is before
        for agent in IDENTITIES:
            assert bearers(agent, index.rbac()) == bearers(agent, full)
            assert assess(agent, index.rbac(), terms) == assess(agent, full, terms)


def test_a_binding_for_a_person_wakes_nobody_and_recomputes_nothing():
    cluster, woken = Cluster(), []
    strengths = Strengths(cluster.rights, "countersign", lambda: woken.append(True))
    agents = AgentsRbac(*cluster.rights.known(), IDENTITIES)
    cluster.follow(agents)
    before, rbac = at_once(strengths.now(IDENTITIES, [environment()])), agents.rbac()
    cluster.write(binding("a", "x", "x", *named("User", "alice")), role("b", "x", READ))
    assert not woken
    assert at_once(strengths.now(IDENTITIES, [environment()])) is before
    assert agents.rbac() is rbac
    cluster.write(binding("a", "x", "x", service_account("a")))
    assert woken


def test_an_account_is_privileged_again_once_its_identity_is_deleted():
    cluster = Cluster()
    strengths = Strengths(cluster.rights, "countersign")
    cluster.write(binding("a", "x", "x", service_account("a", "kiro")))
    assert not at_once(strengths.now(IDENTITIES, [])).has("a", "kiro")
    found = at_once(strengths.now(IDENTITIES[1:], []))
    assert found.has("a", "kiro")
    assert found == strength_for(*cluster.rights.known(), IDENTITIES[1:], [])


def test_changes_are_not_lost_when_nobody_asks_for_a_long_time():
    cluster, agents = Cluster(), Directory(IDENTITIES, ())
    index = StrengthIndex(*cluster.rights.known(), agents)
    cluster.follow(index)
    many = [binding(f"n{each}", "x", "x", service_account(f"n{each}")) for each in range(1500)]
    cluster.write(*many, *map(deleted, many[::2]))
    assert index.result() == strength(*cluster.rights.known(), agents)


def test_a_change_during_the_first_analysis_is_not_lost():
    cluster, began, written = Cluster(), threading.Event(), threading.Event()
    view = RbacView(cluster.rights, lambda: None)

    def build(roles, bindings):
        began.set()
        written.wait()
        return StrengthIndex(roles, bindings, Directory((), ()))

    async def run():
        building = asyncio.create_task(view.index("key", build))
        await asyncio.to_thread(began.wait)
        cluster.write(CAUSE)
        written.set()
        return await building

    assert at_once(run()).result().has("a", "app")
