"""Tests which bypasses an agent's permissions open: each bypass, what closes it, which bindings
apply to an agent, and the reported text.
"""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from countersign.api.types import Profile, Subject, SubjectKind
from countersign.rbac.assess import (
    Posture,
    PostureContext,
    find_bypasses_open_to_agent,
    list_subject_access_reviews_to_send,
    list_users_agent_can_act_as,
)
from countersign.rbac.bypasses import BYPASSES, BlockedBy
from countersign.rbac.evaluate import Binding, PolicyRule, Rbac, RbacRequest, RoleRef
from tests.support.objects import KIRO, build_account_subject, build_identity
from tests.support.permissions import build_rbac, build_rbac_rule

ADMISSION, AUTHENTICATION = "admissionregistration.k8s.io", "authentication.k8s.io"
CERTIFICATES, RBAC = "certificates.k8s.io", "rbac.authorization.k8s.io"
TERMS = PostureContext("countersign", enforced=False)
EVERYTHING = PolicyRule(frozenset({"*"}), frozenset({"*"}), frozenset({"*"}))
IMPERSONATE = build_rbac_rule("impersonate", "users groups serviceaccounts")
MINT = build_rbac_rule("create", "serviceaccounts/token")


def assess_rules(*rules, within="", who=None, terms=TERMS):
    return find_bypasses_open_to_agent(
        who or build_identity(), build_rbac(*rules, within=within), terms
    )


def list_bypass_names(posture):
    return [opening.bypass.name for opening in posture.open]


ROWS = [
    ("reads", build_rbac_rule("get list watch", "pods"), "", ""),
    ("users", build_rbac_rule("impersonate", "users"), "", "CanImpersonate"),
    ("one user", build_rbac_rule("impersonate", "users", names="alice"), "", "CanImpersonate"),
    ("users by a RoleBinding, which holds for nothing outside a namespace", build_rbac_rule("impersonate", "users"), "shop", ""),
    ("accounts of a namespace", build_rbac_rule("impersonate", "serviceaccounts"), "shop", "CanImpersonate"),
    ("impersonate in another API group", build_rbac_rule("impersonate", "users", AUTHENTICATION), "", ""),
    ("constrained impersonation", build_rbac_rule("impersonate:user-info", "users", AUTHENTICATION), "", "CanImpersonate"),
    ("constrained impersonation of a node", build_rbac_rule("impersonate:arbitrary-node", "nodes", AUTHENTICATION), "", "CanImpersonate"),
    ("the node that it runs on, which mints tokens of all its pods", build_rbac_rule("impersonate:associated-node", "nodes", AUTHENTICATION), "", "CanImpersonate"),
    ("tokens of a namespace", MINT, "shop", "CanMintTokens"),
    ("the token of one account", build_rbac_rule("create", "serviceaccounts/token", names="ci"), "shop", "CanMintTokens"),
    ("*/token is tokens", build_rbac_rule("create", "*/token"), "shop", "CanMintTokens"),
    ("serviceaccounts are no tokens", build_rbac_rule("create", "serviceaccounts"), "shop", ""),
    ("tokens in our own namespace, which a policy refuses", MINT, "countersign", ""),
    ("its own token", build_rbac_rule("create", "serviceaccounts/token", names="kiro"), "agents", ""),
    ("to ask for certificates", build_rbac_rule("create", "certificatesigningrequests", CERTIFICATES), "", ""),
    ("to approve them", build_rbac_rule("patch", "certificatesigningrequests/approval", CERTIFICATES), "", "CanIssueCertificates"),
    ("a node's certificate", build_rbac_rule("create", "certificatesigningrequests/nodeclient", CERTIFICATES), "", "CanIssueCertificates"),
    ("the kubelets", build_rbac_rule("get", "nodes/proxy"), "", "CanEnterNodes"),
    ("nodes without their proxy", build_rbac_rule("get delete", "nodes nodes/status"), "", ""),
    ("escalate", build_rbac_rule("escalate", "clusterroles", RBAC), "", "CanGrantAnyRight"),
    ("bind in a namespace", build_rbac_rule("bind", "clusterroles", RBAC), "shop", "CanGrantAnyRight"),
    ("every policy", build_rbac_rule("delete", "validatingadmissionpolicybindings", ADMISSION), "", "CanWritePolicies"),
    ("webhooks", build_rbac_rule("create", "mutatingwebhookconfigurations", ADMISSION), "", "CanWritePolicies"),
    ("to read policies", build_rbac_rule("get list watch", "validatingadmissionpolicies", ADMISSION), "", ""),
    ("APIServices, which a policy refuses", build_rbac_rule("create", "apiservices", "apiregistration.k8s.io"), "", ""),
    ("Secrets", build_rbac_rule("watch", "secrets"), "shop", "CanReadSecrets"),
    ("Secrets of ours", build_rbac_rule("list", "secrets"), "countersign", "CanReadSecrets"),
    ("Secrets filled with a token", build_rbac_rule("create", "secrets"), "shop", "CanRunAsOthers"),
    ("pods", build_rbac_rule("create", "pods"), "shop", "CanRunAsOthers"),
    ("pods in our namespace, which a policy refuses", build_rbac_rule("create", "pods"), "countersign", ""),
    ("cron jobs", build_rbac_rule("update", "cronjobs", "batch"), "shop", "CanRunAsOthers"),
    ("a shell", build_rbac_rule("create", "pods/exec"), "shop", "CanEnterPods"),
    ("a shell in our namespace, which a policy refuses", build_rbac_rule("get", "pods/exec"), "countersign", ""),
    ("a debugging container", build_rbac_rule("patch", "pods/ephemeralcontainers"), "shop", "CanEnterPods"),
    ("bindings", build_rbac_rule("create", "rolebindings", RBAC), "shop", "CanShareItsRights"),
    ("StatefulSets", build_rbac_rule("delete", "statefulsets", "apps"), "shop", "CanEmpty"),
    ("a Deployment", build_rbac_rule("delete", "deployments", "apps"), "shop", ""),
    ("all Deployments", build_rbac_rule("deletecollection", "deployments", "apps"), "shop", "CanEmpty"),
    ("scale", build_rbac_rule("patch", "deployments/scale", "apps"), "shop", "CanEmpty"),
    ("what cannot be read, of one kind", build_rbac_rule("unsafe-delete-ignore-read-errors", "clusters", "postgresql.cnpg.io"), "shop", "CanDeleteUnread"),
    ("volumes, whose dangerous changes a policy refuses", build_rbac_rule("patch", "persistentvolumes"), "", ""),
]  # fmt: skip


@pytest.mark.parametrize(
    ("one", "within", "found"), [pytest.param(*row[1:], id=row[0]) for row in ROWS]
)
def test_each_dangerous_permission_is_reported_as_only_its_own_kind_of_bypass(one, within, found):
    posture = assess_rules(one, within=within)
    assert list_bypass_names(posture) == ([found] if found else [])
    assert posture.has_no_direct_bypass is not any(
        opening.bypass.direct for opening in posture.open
    )


def test_cluster_admin_has_every_bypass_ordered_by_severity():
    posture = assess_rules(EVERYTHING)
    assert list_bypass_names(posture) == [
        bypass.name
        for bypass in BYPASSES
        if bypass.permissions and bypass.blocked_by is not BlockedBy.ALWAYS
    ]
    assert posture.worst_direct_bypass is posture.open[0]


@pytest.mark.parametrize(
    ("bound", "opens"),
    [
        (build_rbac_rule("get list watch", "pods pods/log deployments/scale"), False),
        (build_rbac_rule("get create", "pods"), True),
        (build_rbac_rule("get", "secrets"), True),
        (build_rbac_rule("get", "nodes/proxy"), True),
        (build_rbac_rule("get", "*"), True),
        (None, True),
    ],
    ids=["reads", "writes", "Secrets", "kubelets", "anything", "no such role"],
)
def test_binding_a_read_only_role_is_not_a_bypass(bound, opens):
    def assess_permission(right):
        roles = {RoleRef("", "r"): (right,), **({RoleRef("", "view"): (bound,)} if bound else {})}
        return find_bypasses_open_to_agent(
            build_identity(),
            Rbac(roles, [Binding("", "b", RoleRef("", "r"), users=(KIRO,))]),
            TERMS,
        )

    assert (
        assess_permission(
            build_rbac_rule("bind", "clusterroles", RBAC, names="view")
        ).has_no_direct_bypass
        is not opens
    )
    for more in (
        build_rbac_rule("bind", "clusterroles", RBAC),
        build_rbac_rule("escalate", "clusterroles", RBAC, names="view"),
    ):
        assert not assess_permission(more).has_no_direct_bypass


def test_permissions_in_a_namespace_that_only_the_agent_uses_are_not_reported_as_a_bypass():
    rules = (
        build_rbac_rule("create", "serviceaccounts/token pods pods/exec"),
        build_rbac_rule("get", "secrets"),
        build_rbac_rule("impersonate", "serviceaccounts"),
    )
    own = [
        build_identity("kiro", build_account_subject("agents", "*")),
        build_identity("kiro", Subject(SubjectKind.GROUP, "system:serviceaccounts:agents")),
    ]
    for who in own:
        assert list_bypass_names(assess_rules(*rules, within="agents", who=who)) == []
        assert len(list_bypass_names(assess_rules(*rules, within="shop", who=who))) == 5
    assert len(list_bypass_names(assess_rules(*rules, within="agents"))) == 5


# --- which bindings apply to an agent ---

WHO = [
    ("its account", build_account_subject("agents", "kiro"), build_rbac(MINT), True),
    ("another account", build_account_subject("agents", "lint"), build_rbac(MINT), False),
    ("all accounts of its namespace", build_account_subject("agents", "lint"), build_rbac(MINT, to="", groups=("system:serviceaccounts:agents",)), True),
    ("all accounts", build_account_subject("agents", "lint"), build_rbac(MINT, to="", groups=("system:serviceaccounts",)), True),
    ("everybody with a login", build_account_subject("agents", "lint"), build_rbac(MINT, to="", groups=("system:authenticated",)), True),
    ("everybody without one, as which it can ask too", build_account_subject("agents", "lint"), build_rbac(MINT, to="system:anonymous"), True),
    ("all accounts of another namespace", build_account_subject("agents", "lint"), build_rbac(MINT, to="", groups=("system:serviceaccounts:shop",)), False),
    ("one of a whole namespace", build_account_subject("agents", "*"), build_rbac(MINT), True),
    ("a user", Subject(SubjectKind.USER, "kiro"), build_rbac(MINT, to="kiro"), True),
    ("a glob that fits a bound user", Subject(SubjectKind.USER, "arn:*/kiro/*"), build_rbac(MINT, to="arn:x/kiro/1"), True),
    ("a glob that does not", Subject(SubjectKind.USER, "arn:*/kiro/*"), build_rbac(MINT, to="arn:x/lint/1"), False),
    ("a group", Subject(SubjectKind.GROUP, "ai"), build_rbac(MINT, to="", groups=("ai",)), True),
    ("a user's named group", Subject(SubjectKind.USER, "kiro", groups=("ai",)), build_rbac(MINT, to="", groups=("ai",)), True),
    ("the accounts of a namespace, as a group", Subject(SubjectKind.GROUP, "system:serviceaccounts:agents"), build_rbac(MINT), True),
]  # fmt: skip


@pytest.mark.parametrize(
    ("subject", "rbac", "found"), [pytest.param(*row[1:], id=row[0]) for row in WHO]
)
def test_bindings_are_matched_to_an_agent_by_subject(subject, rbac, found):
    assert (
        find_bypasses_open_to_agent(build_identity("x", subject), rbac, TERMS).has_no_direct_bypass
        is not found
    )


def test_authorizer_is_queried_for_a_sample_user_of_each_subject():
    who = build_identity(
        "x",
        build_account_subject("agents", "kiro"),
        Subject(SubjectKind.USER, "a*b", extra={"role": ("kiro-*",)}),
        build_account_subject("ai", "*"),
    )
    assert [
        (user.username, dict(user.extra))
        for user in list_users_agent_can_act_as(who, build_rbac(MINT))
    ] == [
        ("system:anonymous", {}),
        (KIRO, {}),
        ("axb", {"role": ("kiro-x",)}),
        ("system:serviceaccount:ai:x", {}),
    ]


# --- what closes bypasses -------------------------------------------------------------------------


def test_bypasses_blocked_by_admission_policies_are_not_reported_in_enforce_mode():
    standard = replace(TERMS, enforced=True)
    left = [
        "CanImpersonate",
        "CanWritePolicies",
        "CanGrantAnyRight",
        "CanEnterNodes",
        "CanDeleteUnread",
        "CanEnterPods",
        "CanReadSecrets",
    ]
    assert list_bypass_names(assess_rules(EVERYTHING, terms=standard)) == [*left, "CanEmpty"]
    assert (
        list_bypass_names(
            assess_rules(EVERYTHING, terms=replace(standard, profile=Profile.HARDENED))
        )
        == left
    )
    assert assess_rules(MINT, terms=standard).has_no_direct_bypass


def test_policy_write_throttling_prevents_the_bypass_only_for_agents_in_the_flow_schema():
    write = build_rbac_rule(
        "update create", "validatingadmissionpolicies mutatingwebhookconfigurations", ADMISSION
    )
    assert assess_rules(
        write, terms=replace(TERMS, jailed=frozenset({"kiro"}))
    ).has_no_direct_bypass
    assert not assess_rules(
        write, terms=replace(TERMS, jailed=frozenset({"lint"}))
    ).has_no_direct_bypass


def test_bypass_that_the_authorizer_denies_is_not_reported():
    rbac = build_rbac(IMPERSONATE)
    asked = list_subject_access_reviews_to_send(
        find_bypasses_open_to_agent(build_identity(), rbac, TERMS)
    )
    assert RbacRequest("impersonate", "", "groups") in asked
    refused = dict.fromkeys(asked, False)
    assert find_bypasses_open_to_agent(build_identity(), rbac, TERMS, refused) == Posture(())
    assert not find_bypasses_open_to_agent(
        build_identity(), rbac, TERMS, refused | {RbacRequest("impersonate", "", "users"): True}
    ).has_no_direct_bypass
    unanswered = {
        request: answer for request, answer in refused.items() if request.resource != "users"
    }
    assert not find_bypasses_open_to_agent(
        build_identity(), rbac, TERMS, unanswered
    ).has_no_direct_bypass, "what nobody has said is not refused"


def test_permission_granted_by_another_authorizer_is_reported_as_a_bypass():
    nothing = Rbac({}, [])
    answers = {
        request: request.verb == "impersonate"
        for request in list_subject_access_reviews_to_send(
            find_bypasses_open_to_agent(build_identity(), nothing, TERMS)
        )
    }
    posture = find_bypasses_open_to_agent(build_identity(), nothing, TERMS, answers)
    assert list_bypass_names(posture) == ["CanImpersonate"]
    assert "another authorizer than RBAC" in posture.open[0].description


_WORDS = st.sampled_from(["create", "get", "update", "delete", "impersonate", "bind", "*"])
_KINDS = st.sampled_from(
    [
        "users",
        "serviceaccounts",
        "serviceaccounts/token",
        "clusterroles",
        "nodes/proxy",
        "secrets",
        "*",
    ]
)
_RULES = st.builds(
    PolicyRule,
    st.frozensets(_WORDS, min_size=1, max_size=3),
    st.frozensets(st.sampled_from(["", RBAC, ADMISSION, "*"]), min_size=1, max_size=2),
    st.frozensets(_KINDS, min_size=1, max_size=3),
    st.frozensets(st.sampled_from(["kiro", "alice"]), max_size=1),
)
_BOUND = st.tuples(
    st.sampled_from(["", "shop", "agents"]),
    st.sampled_from([KIRO, "alice", "system:anonymous"]),
    _RULES,
)


@given(st.lists(_BOUND, max_size=4), _BOUND)
def test_adding_a_binding_never_removes_a_bypass(some, one):
    def assess_bindings(bound):
        roles = {RoleRef("", str(number)): (each,) for number, (_, _, each) in enumerate(bound)}
        bindings = [
            Binding(where, "b", RoleRef("", str(number)), users=(user,))
            for number, (where, user, _) in enumerate(bound)
        ]
        return find_bypasses_open_to_agent(build_identity(), Rbac(roles, bindings), TERMS)

    assert set(list_bypass_names(assess_bindings(some))) <= set(
        list_bypass_names(assess_bindings([*some, one]))
    )


# --- the reported text ---


def test_bypass_message_names_the_granting_binding_and_the_remedy():
    assert assess_rules(MINT, within="shop").open[0].description == (
        "CanMintTokens in shop: it may create tokens of other ServiceAccounts. Granted by RoleBinding/b in shop (ClusterRole/r). "
        "Remedy: remove create on serviceaccounts/token, or list those ServiceAccounts in the AgentIdentity."
    )
    named = build_rbac_rule("impersonate", "users", names="a b c d")
    assert (
        assess_rules(named)
        .open[0]
        .description.startswith("CanImpersonate for a, b, c and 1 more: ")
    )
