"""The incrementally updated RBAC indexes give the same results as a full analysis."""

import asyncio
import threading

from hypothesis import example, given
from hypothesis import strategies as st

from countersign.api.types import Subject, SubjectKind
from countersign.decision.identify import ActorDirectory
from countersign.rbac.agent_bindings import AgentRbacIndex
from countersign.rbac.assess import (
    PostureContext,
    find_bypasses_open_to_agent,
    list_users_agent_can_act_as,
)
from countersign.rbac.cache import RbacCache
from countersign.rbac.evaluate import Rbac
from countersign.rbac.index import RbacIndexCache
from countersign.rbac.objects import build_rbac_path
from countersign.rbac.privileged_accounts import (
    BUILT_IN_ACCOUNTS,
    find_privileged_accounts,
    find_privileged_accounts_for_environments,
)
from countersign.rbac.privileged_cache import PrivilegedAccountTracker
from countersign.rbac.privileged_index import PrivilegedAccountIndex
from tests.support.objects import build_account_subject, build_environment, build_identity
from tests.support.operator import ManualWatches
from tests.support.replicas import run_sync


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
    build_identity("kiro", build_account_subject("a", "kiro")),
    build_identity("robots", build_account_subject("robots", "*")),
    build_identity("bots", Subject(SubjectKind.USER, "bot-*"), Subject(SubjectKind.USER, "Claude")),
    build_identity("team", Subject(SubjectKind.GROUP, "assistants")),
]
NAMESPACES = ["a", "b", "c", "kube-system"]


def service_account(namespace, name="app"):
    return {"kind": "ServiceAccount", "namespace": namespace, "name": name}


def build_subjects(kind, *names):
    return [{"kind": kind, "name": name} for name in names]


def role(namespace, name, *rules):
    return "roles" if namespace else "clusterroles", namespace, name, {"rules": list(rules)}


def binding(namespace, name, role_name, *subjects, kind="ClusterRole"):
    body = {"roleRef": {"kind": kind, "name": role_name}, "subjects": list(subjects)}
    return "rolebindings" if namespace else "clusterrolebindings", namespace, name, body


def as_deletion(change):
    return *change[:3], None


OTHER_SUBJECTS = [
    service_account("a", "kiro"),
    service_account("a", "second"),
    service_account("robots"),
    service_account(*min(BUILT_IN_ACCOUNTS)),
    *build_subjects("User", "alice", "BOT-1", "CLAUDE", "system:anonymous"),
    *build_subjects(
        "Group", "dev", "assistants", "system:serviceaccounts:b", "system:authenticated"
    ),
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
changes = st.one_of(roles, bindings, bindings.map(tuple), (roles | bindings).map(as_deletion))
# The indexes are queried after each batch, so they also handle several changes at once.
batches = st.lists(st.lists(changes, min_size=1, max_size=4), min_size=4, max_size=15)

CAUSE = binding("a", "x", "x", service_account("a"))
CYCLE = [
    [binding("a", "y", "y", service_account("b")), binding("b", "y", "y", service_account("a"))],
    [CAUSE],
    [as_deletion(CAUSE)],
]
EVERYBODY = binding("c", "x", "x", *build_subjects("Group", "system:authenticated"))
EVERY_NAMESPACE = [
    [role("b", "x", PODS), binding("b", "y", "y", service_account("a"))],
    [EVERYBODY],
    [as_deletion(EVERYBODY)],
]


class FakeRbacCluster:
    """The ClusterRole `x` deletes PVCs, and `y` creates pods."""

    def __init__(self):
        self.watches = ManualWatches()
        self.rights = RbacCache(self.watches)
        self.write(role("", "x", PVCS), role("", "y", PODS))

    def write(self, *changes):
        for plural, namespace, name, body in changes:
            document = {"metadata": {"namespace": namespace, "name": name}, **(body or {})}
            self.watches.deliver_event(
                build_rbac_path(plural), "MODIFIED" if body else "DELETED", document
            )

    def follow(self, index):
        """Returns the list that collects the results of `apply`."""
        answers = []
        self.rights.subscribe(lambda change: answers.append(index.apply(change)))
        return answers


@given(batches, st.sampled_from([(), ("c",)]))
@example(CYCLE, ())
@example(EVERY_NAMESPACE, ())
@example([[role("a", "x", PVCS)], [as_deletion(role("a", "x"))]], ())
def test_incrementally_computed_privileged_accounts_equal_those_of_a_full_analysis(batches, cloud):
    cluster, agents = FakeRbacCluster(), ActorDirectory(IDENTITIES, ())
    index = PrivilegedAccountIndex(*cluster.rights.get_roles_and_bindings(), agents, (), cloud)
    answers = cluster.follow(index)
    for batch in batches:
        before = index.get_indexed_privileged_accounts()
        answers.clear()
        cluster.write(*batch)
        full = find_privileged_accounts(*cluster.rights.get_roles_and_bindings(), agents, (), cloud)
        assert index.get_indexed_privileged_accounts() == full
        assert any(answers) or full == before
    assert (
        PrivilegedAccountIndex(
            *cluster.rights.get_roles_and_bindings(), agents, (), cloud
        ).get_indexed_privileged_accounts()
        == index.get_indexed_privileged_accounts()
    )


@given(batches)
@example([[binding("", "x", "x", each)] for each in OTHER_SUBJECTS])
@example(
    [
        [binding("b", "x", "x", *build_subjects("User", "Claude"), kind="Role")],
        [role("b", "x", *RULES)],
    ]
)
def test_incrementally_computed_agent_bypasses_equal_those_of_a_full_analysis(batches):
    cluster, terms = FakeRbacCluster(), PostureContext("countersign", enforced=False)
    index = AgentRbacIndex(*cluster.rights.get_roles_and_bindings(), IDENTITIES)
    answers = cluster.follow(index)
    for batch in batches:
        before = index.get_agent_roles_and_bindings()
        answers.clear()
        cluster.write(*batch)
        all_roles, all_bindings = cluster.rights.get_roles_and_bindings()
        full = Rbac(all_roles, sorted(all_bindings, key=lambda each: (each.namespace, each.name)))
        assert any(answers) or index.get_agent_roles_and_bindings() is before
        for agent in IDENTITIES:
            assert list_users_agent_can_act_as(
                agent, index.get_agent_roles_and_bindings()
            ) == list_users_agent_can_act_as(agent, full)
            assert find_bypasses_open_to_agent(
                agent, index.get_agent_roles_and_bindings(), terms
            ) == find_bypasses_open_to_agent(agent, full, terms)


def test_binding_for_a_human_triggers_no_reconcile_or_recomputation():
    cluster, woken = FakeRbacCluster(), []
    strengths = PrivilegedAccountTracker(cluster.rights, "countersign", lambda: woken.append(True))
    agents = AgentRbacIndex(*cluster.rights.get_roles_and_bindings(), IDENTITIES)
    cluster.follow(agents)
    before, rbac = (
        run_sync(strengths.get_current_privileged_accounts(IDENTITIES, [build_environment()])),
        agents.get_agent_roles_and_bindings(),
    )
    cluster.write(binding("a", "x", "x", *build_subjects("User", "alice")), role("b", "x", READ))
    assert not woken
    assert (
        run_sync(strengths.get_current_privileged_accounts(IDENTITIES, [build_environment()]))
        is before
    )
    assert agents.get_agent_roles_and_bindings() is rbac
    cluster.write(binding("a", "x", "x", service_account("a")))
    assert woken


def test_serviceaccount_counts_as_privileged_again_once_its_agent_identity_is_deleted():
    cluster = FakeRbacCluster()
    strengths = PrivilegedAccountTracker(cluster.rights, "countersign")
    cluster.write(binding("a", "x", "x", service_account("a", "kiro")))
    assert not run_sync(strengths.get_current_privileged_accounts(IDENTITIES, [])).is_privileged(
        "a", "kiro"
    )
    found = run_sync(strengths.get_current_privileged_accounts(IDENTITIES[1:], []))
    assert found.is_privileged("a", "kiro")
    assert found == find_privileged_accounts_for_environments(
        *cluster.rights.get_roles_and_bindings(), IDENTITIES[1:], []
    )


def test_long_backlog_of_rbac_changes_is_not_lost():
    cluster, agents = FakeRbacCluster(), ActorDirectory(IDENTITIES, ())
    index = PrivilegedAccountIndex(*cluster.rights.get_roles_and_bindings(), agents)
    cluster.follow(index)
    many = [binding(f"n{each}", "x", "x", service_account(f"n{each}")) for each in range(1500)]
    cluster.write(*many, *map(as_deletion, many[::2]))
    assert index.get_indexed_privileged_accounts() == find_privileged_accounts(
        *cluster.rights.get_roles_and_bindings(), agents
    )


def test_a_change_during_the_first_analysis_is_not_lost():
    cluster, began, written = FakeRbacCluster(), threading.Event(), threading.Event()
    view = RbacIndexCache(cluster.rights, lambda: None)

    def build(roles, bindings):
        began.set()
        written.wait()
        return PrivilegedAccountIndex(roles, bindings, ActorDirectory((), ()))

    async def run():
        building = asyncio.create_task(view.get_index("key", build))
        await asyncio.to_thread(began.wait)
        cluster.write(CAUSE)
        written.set()
        return await building

    assert run_sync(run()).get_indexed_privileged_accounts().is_privileged("a", "app")
