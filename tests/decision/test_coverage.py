"""Which environments hold a change back, and from whom."""

from dataclasses import replace

import pytest

from countersign.api.types import (
    Change,
    GroupResource,
    Losses,
    ProtectFrom,
    Requirement,
    Selector,
    Subject,
    SubjectKind,
    Target,
)
from countersign.decision.classify import Deletion, Relabelling
from countersign.decision.coverage import hold, losing, matching, protects_from, signing_for
from countersign.decision.identify import Agent, Human, Machine
from countersign.kube.errors import UnableError
from tests.support.objects import KIRO, account, environment, namespace, person, snapshot, user

AGENTS, PEOPLE, EVERYONE = ProtectFrom.AGENTS, ProtectFrom.PEOPLE, ProtectFrom.EVERYONE
APPS, FLEETS = GroupResource("argoproj.io", "rollouts"), GroupResource("fleet.io", "fleets")
DEFAULT = environment(exclude=("kube-system",))
PROD = environment("prod", selector=Selector({"tier": "prod"}), resources=(APPS, FLEETS))
TEAM = environment("team", selector=Selector({"team": "payments"}), exclude=("scratch",))
WORLD = snapshot(
    DEFAULT,
    PROD,
    TEAM,
    namespace("shop", {"tier": "prod"}),
    namespace("payments", {"team": "payments"}),
    namespace("scratch", {"team": "payments"}),
    namespace("kube-system", {"tier": "prod"}),
)


def deletion(kind, name="x", *, within="", home="", labels=None):
    resource, _, group = kind.partition(".")
    return Deletion(
        Target(group, "v1", resource, name, within, "uid"),
        Change("sha256:x"),
        labels or {},
        {},
        home or within,
    )


def names(environments):
    return {each.meta.name for each in environments}


MATCHING = [
    ("a namespace by its labels", deletion("namespaces", "x", labels={"tier": "prod"}), {"default", "prod"}),
    ("the labels are the old object's, not those in memory", deletion("namespaces", "shop"), {"default"}),
    ("an excluded namespace", deletion("namespaces", "scratch", labels={"team": "payments"}), {"default"}),
    ("an excluded namespace of default", deletion("namespaces", "kube-system"), set()),
    ("a claim by its namespace", deletion("persistentvolumeclaims", within="shop"), {"default", "prod"}),
    ("a claim in an excluded namespace", deletion("persistentvolumeclaims", within="kube-system"), {"prod"}),
    ("a claim's own labels do not matter", deletion("persistentvolumeclaims", within="payments", labels={"tier": "prod"}), {"default", "team"}),
    ("a listed kind only by who lists it", deletion("rollouts.argoproj.io", within="shop"), {"prod"}),
    ("a listed kind in a namespace of others", deletion("rollouts.argoproj.io", within="payments"), set()),
    ("a listed kind of the cluster", deletion("fleets.fleet.io"), {"prod"}),
    ("a volume by its claim's namespace, and default", deletion("persistentvolumes", home="shop"), {"default", "prod"}),
    ("a volume of no claim", deletion("persistentvolumes"), {"default"}),
    ("a volume of a claim in an excluded namespace", deletion("persistentvolumes", home="kube-system"), {"default", "prod"}),
    ("a volume whose claim's namespace is gone", deletion("persistentvolumes", home="gone"), {"default"}),
    ("a definition of a listed kind", deletion("customresourcedefinitions.apiextensions.k8s.io", "fleets.fleet.io"), {"default", "prod"}),
    ("a definition of what owns data", deletion("customresourcedefinitions.apiextensions.k8s.io", "clusters.postgresql.cnpg.io"), {"default", "prod", "team"}),
    ("any definition", deletion("customresourcedefinitions.apiextensions.k8s.io", "other.io"), {"default"}),
]  # fmt: skip


@pytest.mark.parametrize(
    ("change", "expected"), [pytest.param(*row[1:], id=row[0]) for row in MATCHING]
)
def test_which_environments_a_deletion_touches(change, expected):
    assert names(matching(change, WORLD, AN_AGENT)) == expected


def test_what_takes_data_along_is_held_whatever_its_kind():
    """In the cluster by the environments of the namespaces that it owns, and by those that list its
    kind.
    """
    inside = deletion("rollouts.argoproj.io", within="payments")
    assert names(matching(inside, WORLD, AN_AGENT, losses=Losses())) == {"default", "team"}
    owned = replace(namespace("payments", {"team": "payments"}), owners=frozenset({"uid"}))
    world = replace(WORLD, namespaces={**WORLD.namespaces, "payments": owned})
    assert names(matching(deletion("tenants.capsule.clastix.io"), world, AN_AGENT)) == {
        "default",
        "team",
    }
    assert names(matching(deletion("things.example.com"), world, AN_AGENT, losses=Losses())) == {
        "default",
        "team",
    }
    assert names(matching(deletion("fleets.fleet.io"), world, AN_AGENT, losses=Losses())) == {
        "default",
        "prod",
        "team",
    }
    assert names(matching(deletion("things.example.com"), world, AN_AGENT)) == set()
    shop = Losses(volumes=1, namespaces=("shop",))
    assert names(matching(deletion("things.example.com"), WORLD, AN_AGENT, losses=shop)) == {
        "default",
        "prod",
    }


def test_default_is_among_them_once_where_it_is_there():
    volume = deletion("persistentvolumes", home="shop")
    assert [each.meta.name for each in matching(volume, WORLD, AN_AGENT)].count("default") == 1
    without = snapshot(PROD, TEAM, namespace("shop", {"tier": "prod"}))
    assert names(matching(volume, without, AN_AGENT)) == {"prod"}
    assert names(matching(deletion("persistentvolumes"), without, AN_AGENT)) == set()


def test_a_namespace_that_is_not_known_is_no_answer():
    with pytest.raises(UnableError):
        matching(deletion("persistentvolumeclaims", within="new"), WORLD, AN_AGENT)


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ({"tier": "prod"}, {}, {"prod"}),
        ({"tier": "prod"}, {"tier": "dev"}, {"prod"}),
        ({}, {"tier": "prod"}, set()),
        ({"tier": "prod"}, {"tier": "prod", "x": "y"}, set()),
        ({"tier": "prod", "team": "payments"}, {"team": "payments"}, {"prod"}),
        ({"tier": "prod", "team": "payments"}, {"tier": "x", "team": "y"}, {"prod", "team"}),
    ],
)
def test_which_environments_a_namespace_would_leave(before, after, expected):
    change = Relabelling(Target("", "v1", "namespaces", "x", uid="u"), Change(), before, after)
    assert names(losing(change, WORLD)) == expected
    excluded = replace(change, target=replace(change.target, name="scratch"))
    assert names(losing(excluded, WORLD)) == expected - {"team"}


@pytest.mark.parametrize(
    ("requirement", "labels", "matched"),
    [
        (Requirement("a", "In", ("x", "y")), {"a": "y"}, True),
        (Requirement("a", "In", ("x", "y")), {"a": "z"}, False),
        (Requirement("a", "In", ("x",)), {}, False),
        (Requirement("a", "NotIn", ("x",)), {"a": "x"}, False),
        (Requirement("a", "NotIn", ("x",)), {"a": "y"}, True),
        (Requirement("a", "NotIn", ("x",)), {}, True),
        (Requirement("a", "Exists"), {"a": ""}, True),
        (Requirement("a", "Exists"), {}, False),
        (Requirement("a", "DoesNotExist"), {}, True),
        (Requirement("a", "DoesNotExist"), {"a": ""}, False),
    ],
)
def test_selectors(requirement, labels, matched):
    assert Selector(match_expressions=(requirement,)).matches(labels) is matched
    assert Selector({"b": "c"}, (requirement,)).matches(labels) is False
    assert Selector({"b": "c"}, (requirement,)).matches({"b": "c", **labels}) is matched


def test_an_unknown_operator_is_no_answer():
    with pytest.raises(ValueError, match="unknown selector operator"):
        Selector(match_expressions=(Requirement("a", "Gt", ("1",)),)).matches({"a": "2"})


# ── from whom ─────────────────────────────────────────────────────────────────────────────────────

AN_AGENT = Agent(KIRO, ("kiro",), ("alice",), KIRO)
A_HUMAN = Human("bob@example.com", "bob")
A_MACHINE = Machine("system:serviceaccount:ci:deployer", builtin=False)
A_CONTROLLER = Machine("system:kube-controller-manager", builtin=True)


@pytest.mark.parametrize(
    ("who", "held"),
    [
        (AN_AGENT, {AGENTS, PEOPLE, EVERYONE}),
        (A_HUMAN, {PEOPLE, EVERYONE}),
        (A_MACHINE, {EVERYONE}),
        (A_CONTROLLER, set()),
    ],
)
def test_whom_each_level_holds_back(who, held):
    assert {level for level in ProtectFrom if protects_from(level, who)} == held


EXCEPTED = (
    account("ci", "deployer"),
    Subject(SubjectKind.USER, "bob@*"),
    Subject(SubjectKind.GROUP, "ops"),
    account("agents", "kiro"),
)


@pytest.mark.parametrize(
    ("who", "info", "held", "excepted"),
    [
        (A_MACHINE, user(A_MACHINE.username), set(), {"all"}),
        (
            replace(A_MACHINE, username="system:serviceaccount:ci:other"),
            user("system:serviceaccount:ci:other"),
            {"all"},
            set(),
        ),
        (A_HUMAN, user(A_HUMAN.username), set(), {"all"}),
        (Human("Bob@example.com", ""), user("Bob@example.com"), {"all"}, set()),
        (Human("carol", ""), user("carol", "ops"), set(), {"all"}),
        (Human("carol", ""), user("carol"), {"all"}, set()),
        (AN_AGENT, user(KIRO, "ops"), {"all"}, set()),
        (A_CONTROLLER, user(A_CONTROLLER.username), set(), set()),
    ],
)
def test_except_is_never_for_agents(who, info, held, excepted):
    result = hold((environment("all", EVERYONE, exceptions=EXCEPTED),), who, info)
    assert (names(result.environments), names(result.excepted)) == (held, excepted)


def test_each_environment_excepts_for_itself():
    result = hold(
        (environment("a", PEOPLE, exceptions=EXCEPTED), environment("b", PEOPLE)),
        A_HUMAN,
        user(A_HUMAN.username),
    )
    assert (names(result.environments), names(result.excepted)) == ({"b"}, {"a"})


def test_who_signs_for_a_new_voice():
    world = snapshot(
        environment(teams=("ops",)),
        environment("open"),
        environment("sre", teams=("sre", "dba")),
        environment("web", teams=("web",)),
    )
    assert names(signing_for(person("erin", teams=("dba",)), world)) == {"default", "open", "sre"}
    assert names(signing_for(person("erin"), world)) == {"default", "open"}
