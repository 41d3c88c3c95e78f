"""Tests for which environments require approval for a change, and from which requesters."""

from dataclasses import replace

import pytest

from countersign.api.types import (
    Change,
    GroupResource,
    Losses,
    ProtectFrom,
    Selector,
    SelectorRequirement,
    Subject,
    SubjectKind,
    Target,
)
from countersign.decision.classify import Deletion, NamespaceRelabel
from countersign.decision.coverage import (
    does_actor_need_approval,
    find_environments_exited_by_label_change,
    find_environments_for_deletion,
    find_reviewer_environments,
    select_applicable_environments,
)
from countersign.decision.identify import Agent, Human, Machine
from countersign.kube.errors import CannotDecideError
from tests.support.objects import (
    KIRO,
    build_account_subject,
    build_environment,
    build_namespace,
    build_person,
    build_snapshot,
    build_user_info,
)

AGENTS, PEOPLE, EVERYONE = ProtectFrom.AGENTS, ProtectFrom.PEOPLE, ProtectFrom.EVERYONE
APPS, FLEETS = GroupResource("argoproj.io", "rollouts"), GroupResource("fleet.io", "fleets")
DEFAULT = build_environment(exclude=("kube-system",))
PROD = build_environment("prod", selector=Selector({"tier": "prod"}), resources=(APPS, FLEETS))
TEAM = build_environment("team", selector=Selector({"team": "payments"}), exclude=("scratch",))
WORLD = build_snapshot(
    DEFAULT,
    PROD,
    TEAM,
    build_namespace("shop", {"tier": "prod"}),
    build_namespace("payments", {"team": "payments"}),
    build_namespace("scratch", {"team": "payments"}),
    build_namespace("kube-system", {"tier": "prod"}),
)


def build_deletion(kind, name="x", *, within="", home="", labels=None):
    resource, _, group = kind.partition(".")
    return Deletion(
        Target(group, "v1", resource, name, within, "uid"),
        Change("sha256:x"),
        labels or {},
        {},
        home or within,
    )


def get_environment_names(environments):
    return {each.meta.name for each in environments}


MATCHING = [
    ("a namespace by its labels", build_deletion("namespaces", "x", labels={"tier": "prod"}), {"default", "prod"}),
    ("the labels are the old object's, not those in memory", build_deletion("namespaces", "shop"), {"default"}),
    ("an excluded namespace", build_deletion("namespaces", "scratch", labels={"team": "payments"}), {"default"}),
    ("an excluded namespace of default", build_deletion("namespaces", "kube-system"), set()),
    ("a claim by its namespace", build_deletion("persistentvolumeclaims", within="shop"), {"default", "prod"}),
    ("a claim in an excluded namespace", build_deletion("persistentvolumeclaims", within="kube-system"), {"prod"}),
    ("a claim's own labels do not matter", build_deletion("persistentvolumeclaims", within="payments", labels={"tier": "prod"}), {"default", "team"}),
    ("a listed kind only by who lists it", build_deletion("rollouts.argoproj.io", within="shop"), {"prod"}),
    ("a listed kind in a namespace of others", build_deletion("rollouts.argoproj.io", within="payments"), set()),
    ("a listed kind of the cluster", build_deletion("fleets.fleet.io"), {"prod"}),
    ("a volume by its claim's namespace, and default", build_deletion("persistentvolumes", home="shop"), {"default", "prod"}),
    ("a volume of no claim", build_deletion("persistentvolumes"), {"default"}),
    ("a volume of a claim in an excluded namespace", build_deletion("persistentvolumes", home="kube-system"), {"default", "prod"}),
    ("a volume whose claim's namespace is gone", build_deletion("persistentvolumes", home="gone"), {"default"}),
    ("a definition of a listed kind", build_deletion("customresourcedefinitions.apiextensions.k8s.io", "fleets.fleet.io"), {"default", "prod"}),
    ("a definition of what owns data", build_deletion("customresourcedefinitions.apiextensions.k8s.io", "clusters.postgresql.cnpg.io"), {"default", "prod", "team"}),
    ("any definition", build_deletion("customresourcedefinitions.apiextensions.k8s.io", "other.io"), {"default"}),
]  # fmt: skip


@pytest.mark.parametrize(
    ("change", "expected"), [pytest.param(*row[1:], id=row[0]) for row in MATCHING]
)
def test_deletion_matches_the_expected_environments(change, expected):
    assert (
        get_environment_names(find_environments_for_deletion(change, WORLD, AN_AGENT)) == expected
    )


def test_deleting_an_object_that_owns_pvcs_requires_approval_whatever_its_kind():
    """For a cluster-scoped owner, the environments of the namespaces that it owns apply, and those
    that list its kind.
    """
    inside = build_deletion("rollouts.argoproj.io", within="payments")
    assert get_environment_names(
        find_environments_for_deletion(inside, WORLD, AN_AGENT, losses=Losses())
    ) == {"default", "team"}
    owned = replace(build_namespace("payments", {"team": "payments"}), owners=frozenset({"uid"}))
    world = replace(WORLD, namespaces={**WORLD.namespaces, "payments": owned})
    assert get_environment_names(
        find_environments_for_deletion(
            build_deletion("tenants.capsule.clastix.io"), world, AN_AGENT
        )
    ) == {
        "default",
        "team",
    }
    assert get_environment_names(
        find_environments_for_deletion(
            build_deletion("things.example.com"), world, AN_AGENT, losses=Losses()
        )
    ) == {
        "default",
        "team",
    }
    assert get_environment_names(
        find_environments_for_deletion(
            build_deletion("fleets.fleet.io"), world, AN_AGENT, losses=Losses()
        )
    ) == {
        "default",
        "prod",
        "team",
    }
    assert (
        get_environment_names(
            find_environments_for_deletion(build_deletion("things.example.com"), world, AN_AGENT)
        )
        == set()
    )
    shop = Losses(volumes=1, namespaces=("shop",))
    assert get_environment_names(
        find_environments_for_deletion(
            build_deletion("things.example.com"), WORLD, AN_AGENT, losses=shop
        )
    ) == {
        "default",
        "prod",
    }


def test_persistent_volume_deletion_matches_the_default_environment_once_if_that_exists():
    volume = build_deletion("persistentvolumes", home="shop")
    assert [
        each.meta.name for each in find_environments_for_deletion(volume, WORLD, AN_AGENT)
    ].count("default") == 1
    without = build_snapshot(PROD, TEAM, build_namespace("shop", {"tier": "prod"}))
    assert get_environment_names(find_environments_for_deletion(volume, without, AN_AGENT)) == {
        "prod"
    }
    assert (
        get_environment_names(
            find_environments_for_deletion(build_deletion("persistentvolumes"), without, AN_AGENT)
        )
        == set()
    )


def test_finding_environments_raises_if_the_namespace_is_not_in_the_cache():
    with pytest.raises(CannotDecideError):
        find_environments_for_deletion(
            build_deletion("persistentvolumeclaims", within="new"), WORLD, AN_AGENT
        )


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
def test_label_change_finds_the_environments_a_namespace_would_leave(before, after, expected):
    change = NamespaceRelabel(Target("", "v1", "namespaces", "x", uid="u"), Change(), before, after)
    assert (
        get_environment_names(find_environments_exited_by_label_change(change, WORLD)) == expected
    )
    excluded = replace(change, target=replace(change.target, name="scratch"))
    assert get_environment_names(
        find_environments_exited_by_label_change(excluded, WORLD)
    ) == expected - {"team"}


@pytest.mark.parametrize(
    ("requirement", "labels", "matched"),
    [
        (SelectorRequirement("a", "In", ("x", "y")), {"a": "y"}, True),
        (SelectorRequirement("a", "In", ("x", "y")), {"a": "z"}, False),
        (SelectorRequirement("a", "In", ("x",)), {}, False),
        (SelectorRequirement("a", "NotIn", ("x",)), {"a": "x"}, False),
        (SelectorRequirement("a", "NotIn", ("x",)), {"a": "y"}, True),
        (SelectorRequirement("a", "NotIn", ("x",)), {}, True),
        (SelectorRequirement("a", "Exists"), {"a": ""}, True),
        (SelectorRequirement("a", "Exists"), {}, False),
        (SelectorRequirement("a", "DoesNotExist"), {}, True),
        (SelectorRequirement("a", "DoesNotExist"), {"a": ""}, False),
    ],
)
def test_label_selector_expressions_match_as_in_kubernetes(requirement, labels, matched):
    assert Selector(match_expressions=(requirement,)).matches(labels) is matched
    assert Selector({"b": "c"}, (requirement,)).matches(labels) is False
    assert Selector({"b": "c"}, (requirement,)).matches({"b": "c", **labels}) is matched


def test_unknown_selector_operator_raises_value_error():
    with pytest.raises(ValueError, match="unknown selector operator"):
        Selector(match_expressions=(SelectorRequirement("a", "Gt", ("1",)),)).matches({"a": "2"})


# ── Which requesters need approval ──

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
def test_protect_from_setting_decides_whether_agents_humans_or_machines_need_approval(who, held):
    assert {level for level in ProtectFrom if does_actor_need_approval(level, who)} == held


EXCEPTED = (
    build_account_subject("ci", "deployer"),
    Subject(SubjectKind.USER, "bob@*"),
    Subject(SubjectKind.GROUP, "ops"),
    build_account_subject("agents", "kiro"),
)


@pytest.mark.parametrize(
    ("who", "info", "held", "excepted"),
    [
        (A_MACHINE, build_user_info(A_MACHINE.username), set(), {"all"}),
        (
            replace(A_MACHINE, username="system:serviceaccount:ci:other"),
            build_user_info("system:serviceaccount:ci:other"),
            {"all"},
            set(),
        ),
        (A_HUMAN, build_user_info(A_HUMAN.username), set(), {"all"}),
        (Human("Bob@example.com", ""), build_user_info("Bob@example.com"), {"all"}, set()),
        (Human("carol", ""), build_user_info("carol", "ops"), set(), {"all"}),
        (Human("carol", ""), build_user_info("carol"), {"all"}, set()),
        (AN_AGENT, build_user_info(KIRO, "ops"), {"all"}, set()),
        (A_CONTROLLER, build_user_info(A_CONTROLLER.username), set(), set()),
    ],
)
def test_exemptions_in_an_environment_never_apply_to_agents(who, info, held, excepted):
    result = select_applicable_environments(
        (build_environment("all", EVERYONE, exceptions=EXCEPTED),), who, info
    )
    assert (get_environment_names(result.environments), get_environment_names(result.excepted)) == (
        held,
        excepted,
    )


def test_exemption_applies_only_in_the_environment_that_lists_it():
    result = select_applicable_environments(
        (build_environment("a", PEOPLE, exceptions=EXCEPTED), build_environment("b", PEOPLE)),
        A_HUMAN,
        build_user_info(A_HUMAN.username),
    )
    assert (get_environment_names(result.environments), get_environment_names(result.excepted)) == (
        {"b"},
        {"a"},
    )


def test_new_reviewer_needs_approval_from_environments_they_could_approve_for():
    world = build_snapshot(
        build_environment(teams=("ops",)),
        build_environment("open"),
        build_environment("sre", teams=("sre", "dba")),
        build_environment("web", teams=("web",)),
    )
    assert get_environment_names(
        find_reviewer_environments(build_person("erin", teams=("dba",)), world)
    ) == {"default", "open", "sre"}
    assert get_environment_names(find_reviewer_environments(build_person("erin"), world)) == {
        "default",
        "open",
    }
