"""Which bypasses an agent's rights leave open: row by row, what closes them, whose rights are an
agent's, and what is said.
"""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from countersign.api.types import Profile, Subject, SubjectKind
from countersign.rbac.assess import Posture, PostureTerms, assess, bearers, questions
from countersign.rbac.bypasses import BYPASSES, Refused
from countersign.rbac.evaluate import Binding, PolicyRule, Rbac, RbacRequest, RoleRef
from tests.support.objects import KIRO, account, identity
from tests.support.permissions import rights, rule

ADMISSION, AUTHENTICATION = "admissionregistration.k8s.io", "authentication.k8s.io"
CERTIFICATES, RBAC = "certificates.k8s.io", "rbac.authorization.k8s.io"
TERMS = PostureTerms("countersign", enforced=False)
EVERYTHING = PolicyRule(frozenset({"*"}), frozenset({"*"}), frozenset({"*"}))
IMPERSONATE = rule("impersonate", "users groups serviceaccounts")
MINT = rule("create", "serviceaccounts/token")


def of(*rules, within="", who=None, terms=TERMS):
    return assess(who or identity(), rights(*rules, within=within), terms)


def names(posture):
    return [opening.bypass.name for opening in posture.open]


ROWS = [
    ("reads", rule("get list watch", "pods"), "", ""),
    ("users", rule("impersonate", "users"), "", "CanImpersonate"),
    ("one user", rule("impersonate", "users", names="alice"), "", "CanImpersonate"),
    ("users by a RoleBinding, which holds for nothing outside a namespace", rule("impersonate", "users"), "shop", ""),
    ("accounts of a namespace", rule("impersonate", "serviceaccounts"), "shop", "CanImpersonate"),
    ("impersonate in another API group", rule("impersonate", "users", AUTHENTICATION), "", ""),
    ("constrained impersonation", rule("impersonate:user-info", "users", AUTHENTICATION), "", "CanImpersonate"),
    ("constrained impersonation of a node", rule("impersonate:arbitrary-node", "nodes", AUTHENTICATION), "", "CanImpersonate"),
    ("the node that it runs on, which mints tokens of all its pods", rule("impersonate:associated-node", "nodes", AUTHENTICATION), "", "CanImpersonate"),
    ("tokens of a namespace", MINT, "shop", "CanMintTokens"),
    ("the token of one account", rule("create", "serviceaccounts/token", names="ci"), "shop", "CanMintTokens"),
    ("*/token is tokens", rule("create", "*/token"), "shop", "CanMintTokens"),
    ("serviceaccounts are no tokens", rule("create", "serviceaccounts"), "shop", ""),
    ("tokens in our own namespace, which a policy refuses", MINT, "countersign", ""),
    ("its own token", rule("create", "serviceaccounts/token", names="kiro"), "agents", ""),
    ("to ask for certificates", rule("create", "certificatesigningrequests", CERTIFICATES), "", ""),
    ("to approve them", rule("patch", "certificatesigningrequests/approval", CERTIFICATES), "", "CanIssueCertificates"),
    ("a node's certificate", rule("create", "certificatesigningrequests/nodeclient", CERTIFICATES), "", "CanIssueCertificates"),
    ("the kubelets", rule("get", "nodes/proxy"), "", "CanEnterNodes"),
    ("nodes without their proxy", rule("get delete", "nodes nodes/status"), "", ""),
    ("escalate", rule("escalate", "clusterroles", RBAC), "", "CanGrantAnyRight"),
    ("bind in a namespace", rule("bind", "clusterroles", RBAC), "shop", "CanGrantAnyRight"),
    ("every policy", rule("delete", "validatingadmissionpolicybindings", ADMISSION), "", "CanWritePolicies"),
    ("webhooks", rule("create", "mutatingwebhookconfigurations", ADMISSION), "", "CanWritePolicies"),
    ("to read policies", rule("get list watch", "validatingadmissionpolicies", ADMISSION), "", ""),
    ("APIServices, which a policy refuses", rule("create", "apiservices", "apiregistration.k8s.io"), "", ""),
    ("Secrets", rule("watch", "secrets"), "shop", "CanReadSecrets"),
    ("Secrets of ours", rule("list", "secrets"), "countersign", "CanReadSecrets"),
    ("Secrets filled with a token", rule("create", "secrets"), "shop", "CanRunAsOthers"),
    ("pods", rule("create", "pods"), "shop", "CanRunAsOthers"),
    ("pods in our namespace, which a policy refuses", rule("create", "pods"), "countersign", ""),
    ("cron jobs", rule("update", "cronjobs", "batch"), "shop", "CanRunAsOthers"),
    ("a shell", rule("create", "pods/exec"), "shop", "CanEnterPods"),
    ("a shell in our namespace, which a policy refuses", rule("get", "pods/exec"), "countersign", ""),
    ("a debugging container", rule("patch", "pods/ephemeralcontainers"), "shop", "CanEnterPods"),
    ("bindings", rule("create", "rolebindings", RBAC), "shop", "CanShareItsRights"),
    ("StatefulSets", rule("delete", "statefulsets", "apps"), "shop", "CanEmpty"),
    ("a Deployment", rule("delete", "deployments", "apps"), "shop", ""),
    ("all Deployments", rule("deletecollection", "deployments", "apps"), "shop", "CanEmpty"),
    ("scale", rule("patch", "deployments/scale", "apps"), "shop", "CanEmpty"),
    ("what cannot be read, of one kind", rule("unsafe-delete-ignore-read-errors", "clusters", "postgresql.cnpg.io"), "shop", "CanDeleteUnread"),
    ("volumes, whose dangerous changes a policy refuses", rule("patch", "persistentvolumes"), "", ""),
]  # fmt: skip


@pytest.mark.parametrize(
    ("one", "within", "found"), [pytest.param(*row[1:], id=row[0]) for row in ROWS]
)
def test_a_right_opens_its_bypass_and_no_other(one, within, found):
    posture = of(one, within=within)
    assert names(posture) == ([found] if found else [])
    assert posture.held is not any(opening.bypass.direct for opening in posture.open)


def test_a_cluster_admin_has_every_bypass_the_gravest_first():
    posture = of(EVERYTHING)
    assert names(posture) == [
        bypass.name for bypass in BYPASSES if bypass.rights and bypass.refused is not Refused.ALWAYS
    ]
    assert posture.worst is posture.open[0]


@pytest.mark.parametrize(
    ("bound", "opens"),
    [
        (rule("get list watch", "pods pods/log deployments/scale"), False),
        (rule("get create", "pods"), True),
        (rule("get", "secrets"), True),
        (rule("get", "nodes/proxy"), True),
        (rule("get", "*"), True),
        (None, True),
    ],
    ids=["reads", "writes", "Secrets", "kubelets", "anything", "no such role"],
)
def test_to_bind_a_role_that_only_reads_is_harmless(bound, opens):
    def posture_of(right):
        roles = {RoleRef("", "r"): (right,), **({RoleRef("", "view"): (bound,)} if bound else {})}
        return assess(
            identity(), Rbac(roles, [Binding("", "b", RoleRef("", "r"), users=(KIRO,))]), TERMS
        )

    assert posture_of(rule("bind", "clusterroles", RBAC, names="view")).held is not opens
    for more in (
        rule("bind", "clusterroles", RBAC),
        rule("escalate", "clusterroles", RBAC, names="view"),
    ):
        assert not posture_of(more).held


def test_a_namespace_that_is_all_its_own():
    rules = (
        rule("create", "serviceaccounts/token pods pods/exec"),
        rule("get", "secrets"),
        rule("impersonate", "serviceaccounts"),
    )
    own = [
        identity("kiro", account("agents", "*")),
        identity("kiro", Subject(SubjectKind.GROUP, "system:serviceaccounts:agents")),
    ]
    for who in own:
        assert names(of(*rules, within="agents", who=who)) == []
        assert len(names(of(*rules, within="shop", who=who))) == 5
    assert len(names(of(*rules, within="agents"))) == 5


# --- whose rights are an agent's ------------------------------------------------------------------

WHO = [
    ("its account", account("agents", "kiro"), rights(MINT), True),
    ("another account", account("agents", "lint"), rights(MINT), False),
    ("all accounts of its namespace", account("agents", "lint"), rights(MINT, to="", groups=("system:serviceaccounts:agents",)), True),
    ("all accounts", account("agents", "lint"), rights(MINT, to="", groups=("system:serviceaccounts",)), True),
    ("everybody with a login", account("agents", "lint"), rights(MINT, to="", groups=("system:authenticated",)), True),
    ("everybody without one, as which it can ask too", account("agents", "lint"), rights(MINT, to="system:anonymous"), True),
    ("all accounts of another namespace", account("agents", "lint"), rights(MINT, to="", groups=("system:serviceaccounts:shop",)), False),
    ("one of a whole namespace", account("agents", "*"), rights(MINT), True),
    ("a user", Subject(SubjectKind.USER, "kiro"), rights(MINT, to="kiro"), True),
    ("a glob that fits a bound user", Subject(SubjectKind.USER, "arn:*/kiro/*"), rights(MINT, to="arn:x/kiro/1"), True),
    ("a glob that does not", Subject(SubjectKind.USER, "arn:*/kiro/*"), rights(MINT, to="arn:x/lint/1"), False),
    ("a group", Subject(SubjectKind.GROUP, "ai"), rights(MINT, to="", groups=("ai",)), True),
    ("a user's named group", Subject(SubjectKind.USER, "kiro", groups=("ai",)), rights(MINT, to="", groups=("ai",)), True),
    ("the accounts of a namespace, as a group", Subject(SubjectKind.GROUP, "system:serviceaccounts:agents"), rights(MINT), True),
]  # fmt: skip


@pytest.mark.parametrize(
    ("subject", "rbac", "found"), [pytest.param(*row[1:], id=row[0]) for row in WHO]
)
def test_which_bindings_are_an_agents(subject, rbac, found):
    assert assess(identity("x", subject), rbac, TERMS).held is not found


def test_of_whom_an_authorizer_is_asked():
    who = identity(
        "x",
        account("agents", "kiro"),
        Subject(SubjectKind.USER, "a*b", extra={"role": ("kiro-*",)}),
        account("ai", "*"),
    )
    assert [(user.username, dict(user.extra)) for user in bearers(who, rights(MINT))] == [
        ("system:anonymous", {}),
        (KIRO, {}),
        ("axb", {"role": ("kiro-x",)}),
        ("system:serviceaccount:ai:x", {}),
    ]


# --- what closes bypasses -------------------------------------------------------------------------


def test_policies_close_what_they_refuse_once_an_environment_enforces():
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
    assert names(of(EVERYTHING, terms=standard)) == [*left, "CanEmpty"]
    assert names(of(EVERYTHING, terms=replace(standard, profile=Profile.HARDENED))) == left
    assert of(MINT, terms=standard).held


def test_the_policy_jail_closes_writes_to_policies_for_whom_it_names():
    write = rule(
        "update create", "validatingadmissionpolicies mutatingwebhookconfigurations", ADMISSION
    )
    assert of(write, terms=replace(TERMS, jailed=frozenset({"kiro"}))).held
    assert not of(write, terms=replace(TERMS, jailed=frozenset({"lint"}))).held


def test_an_authorizer_closes_what_it_refuses():
    rbac = rights(IMPERSONATE)
    asked = questions(assess(identity(), rbac, TERMS))
    assert RbacRequest("impersonate", "", "groups") in asked
    refused = dict.fromkeys(asked, False)
    assert assess(identity(), rbac, TERMS, refused) == Posture(())
    assert not assess(
        identity(), rbac, TERMS, refused | {RbacRequest("impersonate", "", "users"): True}
    ).held
    unanswered = {
        request: answer for request, answer in refused.items() if request.resource != "users"
    }
    assert not assess(identity(), rbac, TERMS, unanswered).held, (
        "what nobody has said is not refused"
    )


def test_an_authorizer_that_allows_more_than_rbac():
    nothing = Rbac({}, [])
    answers = {
        request: request.verb == "impersonate"
        for request in questions(assess(identity(), nothing, TERMS))
    }
    posture = assess(identity(), nothing, TERMS, answers)
    assert names(posture) == ["CanImpersonate"]
    assert "another authorizer than RBAC" in posture.open[0].sentence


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
def test_another_binding_never_lessens_what_an_agent_could_do(some, one):
    def posture(bound):
        roles = {RoleRef("", str(number)): (each,) for number, (_, _, each) in enumerate(bound)}
        bindings = [
            Binding(where, "b", RoleRef("", str(number)), users=(user,))
            for number, (where, user, _) in enumerate(bound)
        ]
        return assess(identity(), Rbac(roles, bindings), TERMS)

    assert set(names(posture(some))) <= set(names(posture([*some, one])))


# --- what is said ---------------------------------------------------------------------------------


def test_a_sentence_names_what_grants_it_and_what_helps():
    assert of(MINT, within="shop").open[0].sentence == (
        "CanMintTokens in shop: it may create tokens of other ServiceAccounts. Granted by RoleBinding/b in shop (ClusterRole/r). "
        "Remedy: remove create on serviceaccounts/token, or list those ServiceAccounts in the AgentIdentity."
    )
    named = rule("impersonate", "users", names="a b c d")
    assert of(named).open[0].sentence.startswith("CanImpersonate for a, b, c and 1 more: ")
