"""Which part of a change takes protection away.

What only adds must pass: an upgrade, a GitOps sync.
"""

from dataclasses import fields, replace
from datetime import timedelta

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from countersign.api.types import (
    ApprovalRules,
    GroupResource,
    Mode,
    Protect,
    ProtectedEnvironment,
    ProtectFrom,
    Registration,
    Requirement,
    ReviewerKey,
    Selector,
    Subject,
    SubjectKind,
)
from countersign.decision.identify import matches
from countersign.decision.request import UserInfo
from countersign.decision.weakening import (
    covers,
    frees_a_sponsor,
    of_environment,
    of_identity,
    of_reviewer,
    widens,
)
from tests.support.cloud import DEPLOYER
from tests.support.objects import HOUR, NOW, account, environment, identity, key_of, person

BASE = environment(
    "prod",
    ProtectFrom.PEOPLE,
    selector=Selector({"tier": "prod"}),
    exclude=("scratch",),
    exceptions=(account("ci", "deployer"),),
    own_work=HOUR,
    mode=Mode.ENFORCE,
    registration=Registration.CLOSED,
    resources=(GroupResource("a", "b"),),
    cloud_accounts=(DEPLOYER,),
    required=2,
    teams=("sre", "web"),
    hardware_keys_only=True,
    use_within=HOUR,
)


def rules(**changes):
    return {"approvals": replace(BASE.approvals, **changes)}


WEAKER = [
    ({"selector": Selector({"tier": "prod", "team": "x"})}, "fewer namespaces"),
    ({"selector": Selector({"tier": "dev"})}, "fewer namespaces"),
    (
        {"exclude": ("scratch", "payments")},
        "it no longer covers payments, unless another environment does",
    ),
    ({"protect_from": ProtectFrom.AGENTS}, "protects from fewer"),
    ({"exceptions": (account("ci", "deployer"), account("ci", "other"))}, "more identities"),
    ({"exceptions": (account("ci", "*"),)}, "more identities"),
    ({"own_work": 2 * HOUR}, "own work"),
    ({"protect": Protect.DATA}, "only data"),
    ({"keep_deleted": HOUR}, "for a shorter time"),
    ({"cloud_accounts": ()}, "the cloud account payments/deployer"),
    ({"mode": Mode.AUDIT}, "changes to Audit mode"),
    ({"people_confirm": True}, "people confirm their own changes"),
    (rules(required=1), "fewer approvals"),
    (rules(teams=()), "more people"),
    (rules(teams=("sre", "web", "all")), "more people"),
    (rules(hardware_keys_only=False), "software keys"),
    (rules(use_within=HOUR + timedelta(seconds=1)), "for longer"),
    ({"resources": ()}, "fewer kinds"),
    ({"registration": Registration.OPEN}, "registration opens"),
    ({"registration": None}, "registration opens"),
    ({"lockdown_lifted": "3f9a1c2e"}, "a lockdown is lifted"),
]
NOT_WEAKER = [
    {},
    {"selector": Selector()},
    {"exclude": ()},
    {"protect_from": ProtectFrom.EVERYONE},
    {"exceptions": ()},
    {"exceptions": (Subject(SubjectKind.SERVICE_ACCOUNT, "deployer", "ci", groups=("more",)),)},
    {"own_work": None},
    {"protect": Protect.EVERYTHING},
    {"own_work": timedelta(minutes=1)},
    {"keep_deleted": timedelta(days=30)},
    rules(required=3),
    rules(teams=("sre",)),
    rules(use_within=timedelta(minutes=1)),
    {"resources": (GroupResource("a", "b"), GroupResource("c", "d"))},
    {"meta": replace(BASE.meta, generation=9)},
]


@pytest.mark.parametrize(("change", "phrase"), WEAKER)
def test_an_environment_is_weakened(change, phrase):
    (found,) = of_environment(BASE, replace(BASE, **change))
    assert phrase in found


@pytest.mark.parametrize("change", NOT_WEAKER)
def test_an_environment_is_not_weakened(change):
    assert of_environment(BASE, replace(BASE, **change)) == ()


def test_protecting_everything_frees_own_claims():
    """Where only data is protected, no claim is own work."""
    only_data = replace(BASE, protect=Protect.DATA)
    assert of_environment(only_data, BASE) == ("PVCs can be own work",)
    assert of_environment(only_data, replace(BASE, own_work=None)) == ()


def test_from_nothing_to_something():
    bare = environment("prod", required=2)
    assert of_environment(bare, replace(bare, own_work=HOUR)) == ("own work lasts longer",)
    assert (
        of_environment(bare, replace(bare, approvals=replace(bare.approvals, teams=("sre",)))) == ()
    )
    audit = replace(bare, mode=Mode.AUDIT)
    assert of_environment(audit, bare) == of_environment(audit, audit) == ()
    assert of_environment(bare, replace(bare, registration=Registration.CLOSED)) == ()
    assert of_environment(replace(bare, registration=Registration.OPEN), bare) == ()


def test_all_that_is_weakened_is_named():
    fewer = replace(BASE.approvals, required=1)
    assert (
        len(
            of_environment(
                BASE, replace(BASE, mode=Mode.AUDIT, exclude=("scratch", "x"), approvals=fewer)
            )
        )
        == 3
    )


KEYS, VALUES = st.sampled_from("ab"), st.sampled_from("xyz")
requirements = st.one_of(
    st.builds(
        Requirement,
        KEYS,
        st.sampled_from(["In", "NotIn"]),
        st.lists(VALUES, min_size=1, max_size=2).map(tuple),
    ),
    st.builds(Requirement, KEYS, st.sampled_from(["Exists", "DoesNotExist"])),
)
selectors = st.builds(
    Selector,
    st.dictionaries(KEYS, VALUES, max_size=2),
    st.lists(requirements, max_size=2).map(tuple),
)
ALL_LABELS = [
    {key: value for key, value in (("a", a), ("b", b)) if value}
    for a in ("", "x", "y", "z", "w")
    for b in ("", "x", "y", "z", "w")
]


@given(selectors, selectors)
def test_what_widens_loses_no_namespace(old, new):
    if widens(old, new):
        assert all(new.matches(labels) for labels in ALL_LABELS if old.matches(labels))


@given(selectors)
def test_an_unchanged_selector_and_the_empty_one_widen(selector):
    assert widens(selector, selector)
    assert widens(selector, Selector())


@pytest.mark.parametrize(
    ("old", "new", "wider"),
    [
        (Requirement("a", "In", ("x",)), Requirement("a", "In", ("x", "y")), True),
        (Requirement("a", "In", ("x", "y")), Requirement("a", "In", ("x",)), False),
        (Requirement("a", "In", ("x",)), Requirement("a", "Exists"), True),
        (Requirement("a", "Exists"), Requirement("a", "In", ("x",)), False),
        (Requirement("a", "NotIn", ("x", "y")), Requirement("a", "NotIn", ("x",)), True),
        (Requirement("a", "NotIn", ("x",)), Requirement("a", "NotIn", ("x", "y")), False),
        (Requirement("a", "In", ("x",)), Requirement("a", "NotIn", ("y",)), True),
        (Requirement("a", "In", ("x",)), Requirement("a", "NotIn", ("x",)), False),
        (Requirement("a", "DoesNotExist"), Requirement("a", "NotIn", ("x",)), True),
        (Requirement("a", "NotIn", ("x",)), Requirement("a", "DoesNotExist"), False),
        (Requirement("a", "Exists"), Requirement("b", "Exists"), False),
    ],
)
def test_which_term_widens_which(old, new, wider):
    assert widens(Selector(match_expressions=(old,)), Selector(match_expressions=(new,))) is wider


def test_a_label_and_the_same_as_an_expression_are_one():
    label, expression = (
        Selector({"a": "x"}),
        Selector(match_expressions=(Requirement("a", "In", ("x",)),)),
    )
    assert widens(label, expression)
    assert widens(expression, label)


# ── identities ────────────────────────────────────────────────────────────────────────────────────


def named(name, **fields):
    return Subject(SubjectKind.USER, name, **fields)


ONE, TWO = account("agents", "kiro"), account("agents", "more")


@pytest.mark.parametrize(
    ("old", "new", "weaker"),
    [
        (identity("x", ONE, TWO), identity("x", TWO, ONE), False),
        (identity("x", ONE), identity("x", ONE, TWO), False),
        (identity("x", ONE, TWO), identity("x", ONE), True),
        (identity("x", ONE), identity("x", TWO), True),
        (identity("x", named("a")), identity("x", named("a", groups=("g",))), True),
        (identity("x", named("a", groups=("g",))), identity("x", named("a")), False),
        (identity("x", named("a", groups=("g",))), identity("x", named("a", groups=("h",))), True),
        (identity("x", named("a")), identity("x", named("a", extra={"k": ("*",)})), True),
        (
            identity("x", named("a", extra={"k": ("v",)})),
            identity("x", named("a", extra={"k": ("v", "w")})),
            False,
        ),
        (
            identity("x", named("a", extra={"k": ("v", "w")})),
            identity("x", named("a", extra={"k": ("v",)})),
            True,
        ),
        (
            identity("x", named("a", extra={"k": ("v",)})),
            identity("x", named("a", extra={"k": ("v",), "l": ("*",)})),
            True,
        ),
        (identity("x", named("a*")), identity("x", named("ab*")), True),
        (identity("x", named("ab*")), identity("x", named("a*")), False),
        (identity("x", named("a?")), identity("x", named("a*")), False),
        (identity("x", named("a*")), identity("x", named("a?")), True),
        (identity("x", named("kiro-1")), identity("x", named("kiro-*")), False),
        (identity("x", ONE), identity("x", account("agents", "*")), False),
        (identity("x", account("agents", "*")), identity("x", ONE), True),
        (identity("x", ONE), identity("x", account("other", "kiro")), True),
        (
            identity("x", ONE),
            identity("x", Subject(SubjectKind.GROUP, "system:serviceaccounts:agents")),
            True,
        ),
        (identity("x", Subject(SubjectKind.GROUP, "g")), identity("x", named("g")), True),
        (identity("x", ONE, sponsors=("a", "b")), identity("x", ONE, sponsors=("b", "a")), False),
        (identity("x", ONE, sponsors=("a",)), identity("x", ONE, sponsors=("b",)), True),
        (identity("x", ONE, sponsors=("a",)), identity("x", ONE, sponsors=("a", "b")), True),
        (identity("x", ONE), identity("x", ONE, sponsor_from_username=True), True),
    ],
)
def test_an_identity_is_weakened(old, new, weaker):
    assert bool(of_identity(old, new)) is weaker


GLOBS = st.text("ab*?", min_size=1, max_size=5)
TEXTS = st.text("ab*?", max_size=6)
EXTRA = st.dictionaries(
    st.sampled_from("kl"), st.lists(GLOBS, min_size=1, max_size=2).map(tuple), max_size=2
)
SUBJECTS = st.one_of(
    st.builds(
        Subject,
        st.just(SubjectKind.USER),
        GLOBS,
        groups=st.lists(st.sampled_from("gh"), unique=True).map(tuple),
        extra=EXTRA,
    ),
    st.builds(Subject, st.just(SubjectKind.GROUP), st.sampled_from("gh")),
    st.builds(
        Subject,
        st.just(SubjectKind.SERVICE_ACCOUNT),
        st.sampled_from(["*", "a"]),
        st.sampled_from("nm"),
    ),
)
REQUESTERS = st.builds(
    UserInfo,
    st.one_of(TEXTS, st.sampled_from(["system:serviceaccount:n:a", "system:serviceaccount:m:b"])),
    groups=st.frozensets(st.sampled_from("gh")),
    extra=st.dictionaries(
        st.sampled_from("kl"), st.lists(TEXTS, max_size=2).map(tuple), max_size=2
    ),
)


@given(SUBJECTS, SUBJECTS, REQUESTERS)
@example(named("a?b"), named("a*b"), UserInfo("axxb"))
@example(named("*a*"), named("?a"), UserInfo("ba"))
def test_what_is_covered_is_matched(wide, narrow, who):
    assert covers(narrow, narrow)
    if covers(wide, narrow) and matches(narrow, who):
        assert matches(wide, who)


# ── reviewers ─────────────────────────────────────────────────────────────────────────────────────

BOB = person(
    "bob", teams=("sre",), usernames=("bob", "oidc:bob"), keys=(key_of("bob"), key_of("spare"))
)


def lives(not_after):
    return replace(BOB, keys=(ReviewerKey("k", key_of("bob").public_key, not_after),))


@pytest.mark.parametrize(
    ("old", "new", "phrases"),
    [
        (None, BOB, 1),
        (BOB, BOB, 0),
        (BOB, replace(BOB, usernames=("bob",)), 0),
        (BOB, replace(BOB, keys=BOB.keys[:1]), 0),
        (BOB, replace(BOB, keys=()), 0),
        (BOB, replace(BOB, teams=()), 0),
        (BOB, replace(BOB, keys=(replace(BOB.keys[0], name="renamed"), BOB.keys[1])), 0),
        (
            BOB,
            replace(
                BOB,
                keys=(
                    replace(BOB.keys[0], public_key=f"{BOB.keys[0].public_key} another comment"),
                    BOB.keys[1],
                ),
            ),
            0,
        ),
        (BOB, replace(BOB, usernames=("bob", "oidc:bob", "evil")), 1),
        (BOB, replace(BOB, keys=(*BOB.keys, ReviewerKey("new", key_of("new").public_key))), 1),
        (BOB, replace(BOB, teams=("sre", "web")), 1),
        (BOB, person("bob", teams=("x",), usernames=("y",), keys=(key_of("z"),)), 3),
        (lives(NOW), lives(NOW), 0),
        (lives(NOW), lives(NOW - HOUR), 0),
        (lives(None), lives(NOW), 0),
        (lives(NOW), lives(NOW + HOUR), 1),
        (lives(NOW), lives(None), 1),
    ],
)
def test_what_a_registration_adds(old, new, phrases):
    assert len(of_reviewer(old, new)) == phrases


@pytest.mark.parametrize(
    ("sponsors", "new", "freed"),
    [
        (("oidc:bob",), replace(BOB, usernames=("bob",)), True),
        (("oidc:Bob",), replace(BOB, usernames=("bob",)), True),
        (("oidc:bob",), replace(BOB, usernames=("OIDC:Bob",)), False),
        (("oidc:bob",), BOB, False),
        (("oidc:bob",), replace(BOB, usernames=("bob",), keys=()), False),
        (("oidc:bob", "bob"), replace(BOB, usernames=("bob",)), False),
        (("alice",), replace(BOB, usernames=("bob",)), False),
        (("oidc:bob",), replace(BOB, usernames=("oidc:bob",)), False),
    ],
)
def test_who_sheds_a_sponsors_name(sponsors, new, freed):
    assert bool(frees_a_sponsor(BOB, new, [identity(sponsors=sponsors)])) is freed


@pytest.mark.parametrize(("agents", "freed"), [("oidc:*", True), ("other:*", False)])
def test_who_sheds_the_name_under_which_their_agent_runs(agents, freed):
    """With `sponsorFrom: Username` the agent has its human's username.

    By another one they could then sign for it.
    """
    borrowed = identity(
        "own", Subject(SubjectKind.USER, agents), sponsors=(), sponsor_from_username=True
    )
    assert bool(frees_a_sponsor(BOB, replace(BOB, usernames=("bob",)), [borrowed])) is freed


def test_nobody_is_freed_by_being_registered():
    assert frees_a_sponsor(None, BOB, [identity(sponsors=("bob",))]) == ()


def test_every_field_of_an_environment_can_be_weakened():
    """A field that is added later must have its rule, or stand here with the reason why it has
    none.
    """
    # Names and versions protect nobody. A lockdown is the operator's to write; glass has its own
    # conditions (decision/emergency.py).
    harmless = {"meta", "lockdown", "glass"}
    rules_weakened = {
        field
        for change, _ in WEAKER
        for field in changed(BASE.approvals, change.get("approvals", BASE.approvals))
    }
    assert {field for change, _ in WEAKER for field in change} | harmless == {
        field.name for field in fields(ProtectedEnvironment)
    }
    assert rules_weakened == {field.name for field in fields(ApprovalRules)}


def changed(before, after):
    return {
        field.name
        for field in fields(ApprovalRules)
        if getattr(before, field.name) != getattr(after, field.name)
    }
