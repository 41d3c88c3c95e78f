"""Which AgentIdentities would turn the people whom RBAC names into agents."""

import pytest

from countersign.api.names import GROUP
from countersign.api.types import Subject, SubjectKind
from countersign.decision.lockout import find_lockouts
from countersign.decision.request import UserInfo
from countersign.rbac.evaluate import Binding, RoleRef
from countersign.rbac.people import find_people
from tests.support.objects import build_identity
from tests.support.permissions import build_rbac_rule

ADMIN, GLASS, REVIEWER, EDIT = (
    RoleRef("", name) for name in ("cluster-admin", "glass", "countersign-reviewer", "edit")
)
PEOPLE = find_people(
    {
        ADMIN: [build_rbac_rule("*", "*", "*")],
        GLASS: [build_rbac_rule("break-glass", "protectedenvironments", GROUP, "default")],
        EDIT: [build_rbac_rule("*", "deployments", "apps")],
    },
    [
        Binding("", "a", ADMIN, users=("root@example.com",), groups=("platform",)),
        Binding("", "b", ADMIN, users=("system:serviceaccount:agents:rogue",)),
        Binding("", "c", GLASS, groups=("on-call",)),
        Binding("", "d", REVIEWER, groups=("sre",)),
        Binding("", "e", EDIT, groups=("bots",)),
        Binding("shop", "f", ADMIN, groups=("shop-bots",)),
    ],
)
OWNER = UserInfo("owner@example.org")
ADMINS = [
    UserInfo("root@example.com"),
    UserInfo("alice", groups=frozenset({"platform"})),
    UserInfo("kubernetes-admin", groups=frozenset({"system:masters"})),
]


def list_lockouts(subject, author=OWNER):
    return list(find_lockouts(build_identity("oops", subject), PEOPLE, author))


@pytest.mark.parametrize(
    "subject",
    [
        Subject(SubjectKind.GROUP, "platform"),
        Subject(SubjectKind.GROUP, "on-call"),
        Subject(SubjectKind.GROUP, "platform", groups=("system:authenticated",)),
        Subject(SubjectKind.USER, "ROOT@example.com"),
        Subject(SubjectKind.USER, "*@example.com"),
        Subject(SubjectKind.USER, "*", groups=("platform",)),
        Subject(
            SubjectKind.GROUP,
            "platform",
            extra={"authentication.kubernetes.io/credential-id": ("*",)},
        ),
    ],
)
def test_only_an_administrator_may_register_administrators(subject):
    [error] = list_lockouts(subject)
    assert "would turn cluster administrators into agents" in error
    assert [list_lockouts(subject, author) for author in ADMINS] == [[], [], []]


@pytest.mark.parametrize("author", [OWNER, *ADMINS])
@pytest.mark.parametrize(
    "subject", [Subject(SubjectKind.GROUP, "sre"), Subject(SubjectKind.USER, "*", groups=("sre",))]
)
def test_nobody_may_register_the_reviewers_group(subject, author):
    [error] = list_lockouts(subject, author)
    assert "would turn reviewers into agents" in error


@pytest.mark.parametrize(
    "subject",
    [
        Subject(SubjectKind.GROUP, "bots"),
        Subject(SubjectKind.GROUP, "shop-bots"),
        Subject(SubjectKind.GROUP, "system:serviceaccounts:agents"),
        Subject(SubjectKind.GROUP, "platform", groups=("via-agent",)),
        Subject(SubjectKind.GROUP, "sre", extra={"example.com/agent": ("*",)}),
        Subject(SubjectKind.USER, "root@example.com", groups=("via-agent",)),
        Subject(SubjectKind.USER, "*rogue"),
        Subject(SubjectKind.SERVICE_ACCOUNT, "rogue", namespace="agents"),
    ],
)
def test_credentials_that_only_agents_have_may_be_registered(subject):
    assert list_lockouts(subject) == []
