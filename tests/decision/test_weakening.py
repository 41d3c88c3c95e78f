"""Tests for which parts of a change weaken protection.

A change that only adds protection, as in an upgrade or a GitOps sync, must be allowed.
"""

from dataclasses import fields, replace
from datetime import timedelta

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from countersign.api.types import (
    AgentWrites,
    ApprovalRules,
    GroupResource,
    Mode,
    Protect,
    ProtectedEnvironment,
    ProtectFrom,
    RecordDeletions,
    Registration,
    RetainVolumes,
    ReviewerKey,
    Selector,
    SelectorRequirement,
    Subject,
    SubjectKind,
)
from countersign.decision.identify import subject_matches_user
from countersign.decision.request import UserInfo
from countersign.decision.weakening import (
    is_selector_superset,
    list_changes_weakening_agent_identity,
    list_changes_weakening_environment,
    list_changes_widening_who_can_approve,
    list_sponsorships_lost_by_reviewer_change,
    subject_covers,
)
from tests.support.cloud import DEPLOYER
from tests.support.objects import (
    HOUR,
    NOW,
    build_account_subject,
    build_environment,
    build_identity,
    build_person,
    get_software_key,
)

BASE = build_environment(
    "prod",
    ProtectFrom.PEOPLE,
    selector=Selector({"tier": "prod"}),
    exclude=("scratch",),
    exceptions=(build_account_subject("ci", "deployer"),),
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
BASE = replace(BASE, retain_volumes=RetainVolumes.ALWAYS, excluded_storage_classes=("local",))
BASE = replace(BASE, record_deletions=RecordDeletions.ALWAYS, agent_writes=AgentWrites.ON_APPROVAL)


def change_approval_rules(**changes):
    return {"approvals": replace(BASE.approvals, **changes)}


WEAKER = [
    ({"selector": Selector({"tier": "prod", "team": "x"})}, "fewer namespaces"),
    ({"selector": Selector({"tier": "dev"})}, "fewer namespaces"),
    (
        {"exclude": ("scratch", "payments")},
        "it no longer covers payments, unless another environment does",
    ),
    ({"protect_from": ProtectFrom.AGENTS}, "protects from fewer"),
    (
        {
            "exceptions": (
                build_account_subject("ci", "deployer"),
                build_account_subject("ci", "other"),
            )
        },
        "more identities",
    ),
    ({"exceptions": (build_account_subject("ci", "*"),)}, "more identities"),
    ({"own_work": 2 * HOUR}, "own work"),
    ({"protect": Protect.DATA}, "only data"),
    ({"keep_deleted": HOUR}, "for a shorter time"),
    ({"retain_volumes": RetainVolumes.ON_APPROVAL}, "no longer always retained"),
    ({"record_deletions": RecordDeletions.ON_APPROVAL}, "no longer always recorded"),
    ({"agent_writes": None}, "agents write without approval"),
    ({"excluded_storage_classes": ("local", "fast")}, "fewer StorageClasses"),
    ({"cloud_accounts": ()}, "the cloud account payments/deployer"),
    ({"mode": Mode.AUDIT}, "changes to Audit mode"),
    ({"people_confirm": True}, "people confirm their own changes"),
    (change_approval_rules(required=1), "fewer approvals"),
    (change_approval_rules(teams=()), "more people"),
    (change_approval_rules(teams=("sre", "web", "all")), "more people"),
    (change_approval_rules(hardware_keys_only=False), "software keys"),
    (change_approval_rules(use_within=HOUR + timedelta(seconds=1)), "for longer"),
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
    {"excluded_storage_classes": ()},
    change_approval_rules(required=3),
    change_approval_rules(teams=("sre",)),
    change_approval_rules(use_within=timedelta(minutes=1)),
    {"resources": (GroupResource("a", "b"), GroupResource("c", "d"))},
    {"meta": replace(BASE.meta, generation=9)},
]


@pytest.mark.parametrize(("change", "phrase"), WEAKER)
def test_weakening_an_environment_is_detected_and_described(change, phrase):
    (found,) = list_changes_weakening_environment(BASE, replace(BASE, **change))
    assert phrase in found


@pytest.mark.parametrize("change", NOT_WEAKER)
def test_harmless_environment_change_is_not_weakening(change):
    assert list_changes_weakening_environment(BASE, replace(BASE, **change)) == ()


def test_change_that_lets_agents_delete_their_own_pvcs_without_approval_counts_as_weakening():
    """Under `protect: Data`, no PVC is own work. Under `Everything`, a PVC can be."""
    only_data = replace(BASE, protect=Protect.DATA)
    assert list_changes_weakening_environment(only_data, BASE) == ("PVCs can be own work",)
    assert list_changes_weakening_environment(only_data, replace(BASE, own_work=None)) == ()


def test_letting_agents_delete_what_they_created_counts_as_weakening_but_restrictions_do_not():
    bare = build_environment("prod", required=2)
    assert list_changes_weakening_environment(bare, replace(bare, own_work=HOUR)) == (
        "own work lasts longer",
    )
    assert (
        list_changes_weakening_environment(
            bare, replace(bare, approvals=replace(bare.approvals, teams=("sre",)))
        )
        == ()
    )
    audit = replace(bare, mode=Mode.AUDIT)
    assert (
        list_changes_weakening_environment(audit, bare)
        == list_changes_weakening_environment(audit, audit)
        == ()
    )
    assert (
        list_changes_weakening_environment(bare, replace(bare, registration=Registration.CLOSED))
        == ()
    )
    assert (
        list_changes_weakening_environment(replace(bare, registration=Registration.OPEN), bare)
        == ()
    )


def test_every_weakening_in_one_change_is_listed():
    fewer = replace(BASE.approvals, required=1)
    assert (
        len(
            list_changes_weakening_environment(
                BASE, replace(BASE, mode=Mode.AUDIT, exclude=("scratch", "x"), approvals=fewer)
            )
        )
        == 3
    )


KEYS, VALUES = st.sampled_from("ab"), st.sampled_from("xyz")
requirements = st.one_of(
    st.builds(
        SelectorRequirement,
        KEYS,
        st.sampled_from(["In", "NotIn"]),
        st.lists(VALUES, min_size=1, max_size=2).map(tuple),
    ),
    st.builds(SelectorRequirement, KEYS, st.sampled_from(["Exists", "DoesNotExist"])),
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
def test_widened_selector_matches_every_namespace_the_old_one_matched(old, new):
    if is_selector_superset(old, new):
        assert all(new.matches(labels) for labels in ALL_LABELS if old.matches(labels))


@given(selectors)
def test_unchanged_or_empty_selector_counts_as_a_superset_of_the_old_selector(selector):
    assert is_selector_superset(selector, selector)
    assert is_selector_superset(selector, Selector())


@pytest.mark.parametrize(
    ("old", "new", "wider"),
    [
        (SelectorRequirement("a", "In", ("x",)), SelectorRequirement("a", "In", ("x", "y")), True),
        (SelectorRequirement("a", "In", ("x", "y")), SelectorRequirement("a", "In", ("x",)), False),
        (SelectorRequirement("a", "In", ("x",)), SelectorRequirement("a", "Exists"), True),
        (SelectorRequirement("a", "Exists"), SelectorRequirement("a", "In", ("x",)), False),
        (
            SelectorRequirement("a", "NotIn", ("x", "y")),
            SelectorRequirement("a", "NotIn", ("x",)),
            True,
        ),
        (
            SelectorRequirement("a", "NotIn", ("x",)),
            SelectorRequirement("a", "NotIn", ("x", "y")),
            False,
        ),
        (SelectorRequirement("a", "In", ("x",)), SelectorRequirement("a", "NotIn", ("y",)), True),
        (SelectorRequirement("a", "In", ("x",)), SelectorRequirement("a", "NotIn", ("x",)), False),
        (SelectorRequirement("a", "DoesNotExist"), SelectorRequirement("a", "NotIn", ("x",)), True),
        (
            SelectorRequirement("a", "NotIn", ("x",)),
            SelectorRequirement("a", "DoesNotExist"),
            False,
        ),
        (SelectorRequirement("a", "Exists"), SelectorRequirement("b", "Exists"), False),
    ],
)
def test_selector_superset_check_is_correct_for_each_pair_of_match_expressions(old, new, wider):
    assert (
        is_selector_superset(Selector(match_expressions=(old,)), Selector(match_expressions=(new,)))
        is wider
    )


def test_match_label_and_equivalent_match_expression_are_supersets_of_each_other():
    label, expression = (
        Selector({"a": "x"}),
        Selector(match_expressions=(SelectorRequirement("a", "In", ("x",)),)),
    )
    assert is_selector_superset(label, expression)
    assert is_selector_superset(expression, label)


# ── identities ────────────────────────────────────────────────────────────────────────────────────


def build_user_subject(name, **fields):
    return Subject(SubjectKind.USER, name, **fields)


ONE, TWO = build_account_subject("agents", "kiro"), build_account_subject("agents", "more")


@pytest.mark.parametrize(
    ("old", "new", "weaker"),
    [
        (build_identity("x", ONE, TWO), build_identity("x", TWO, ONE), False),
        (build_identity("x", ONE), build_identity("x", ONE, TWO), False),
        (build_identity("x", ONE, TWO), build_identity("x", ONE), True),
        (build_identity("x", ONE), build_identity("x", TWO), True),
        (
            build_identity("x", build_user_subject("a")),
            build_identity("x", build_user_subject("a", groups=("g",))),
            True,
        ),
        (
            build_identity("x", build_user_subject("a", groups=("g",))),
            build_identity("x", build_user_subject("a")),
            False,
        ),
        (
            build_identity("x", build_user_subject("a", groups=("g",))),
            build_identity("x", build_user_subject("a", groups=("h",))),
            True,
        ),
        (
            build_identity("x", build_user_subject("a")),
            build_identity("x", build_user_subject("a", extra={"k": ("*",)})),
            True,
        ),
        (
            build_identity("x", build_user_subject("a", extra={"k": ("v",)})),
            build_identity("x", build_user_subject("a", extra={"k": ("v", "w")})),
            False,
        ),
        (
            build_identity("x", build_user_subject("a", extra={"k": ("v", "w")})),
            build_identity("x", build_user_subject("a", extra={"k": ("v",)})),
            True,
        ),
        (
            build_identity("x", build_user_subject("a", extra={"k": ("v",)})),
            build_identity("x", build_user_subject("a", extra={"k": ("v",), "l": ("*",)})),
            True,
        ),
        (
            build_identity("x", build_user_subject("a*")),
            build_identity("x", build_user_subject("ab*")),
            True,
        ),
        (
            build_identity("x", build_user_subject("ab*")),
            build_identity("x", build_user_subject("a*")),
            False,
        ),
        (
            build_identity("x", build_user_subject("a?")),
            build_identity("x", build_user_subject("a*")),
            False,
        ),
        (
            build_identity("x", build_user_subject("a*")),
            build_identity("x", build_user_subject("a?")),
            True,
        ),
        (
            build_identity("x", build_user_subject("kiro-1")),
            build_identity("x", build_user_subject("kiro-*")),
            False,
        ),
        (
            build_identity("x", ONE),
            build_identity("x", build_account_subject("agents", "*")),
            False,
        ),
        (build_identity("x", build_account_subject("agents", "*")), build_identity("x", ONE), True),
        (
            build_identity("x", ONE),
            build_identity("x", build_account_subject("other", "kiro")),
            True,
        ),
        (
            build_identity("x", ONE),
            build_identity("x", Subject(SubjectKind.GROUP, "system:serviceaccounts:agents")),
            True,
        ),
        (
            build_identity("x", Subject(SubjectKind.GROUP, "g")),
            build_identity("x", build_user_subject("g")),
            True,
        ),
        (
            build_identity("x", ONE, sponsors=("a", "b")),
            build_identity("x", ONE, sponsors=("b", "a")),
            False,
        ),
        (
            build_identity("x", ONE, sponsors=("a",)),
            build_identity("x", ONE, sponsors=("b",)),
            True,
        ),
        (
            build_identity("x", ONE, sponsors=("a",)),
            build_identity("x", ONE, sponsors=("a", "b")),
            True,
        ),
        (build_identity("x", ONE), build_identity("x", ONE, sponsor_from_username=True), True),
    ],
)
def test_weakening_an_agent_identity_is_detected(old, new, weaker):
    assert bool(list_changes_weakening_agent_identity(old, new)) is weaker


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
@example(build_user_subject("a?b"), build_user_subject("a*b"), UserInfo("axxb"))
@example(build_user_subject("*a*"), build_user_subject("?a"), UserInfo("ba"))
def test_broader_subject_matches_every_user_that_the_narrower_subject_matches(wide, narrow, who):
    assert subject_covers(narrow, narrow)
    if subject_covers(wide, narrow) and subject_matches_user(narrow, who):
        assert subject_matches_user(wide, who)


# ── reviewers ─────────────────────────────────────────────────────────────────────────────────────

BOB = build_person(
    "bob",
    teams=("sre",),
    usernames=("bob", "oidc:bob"),
    keys=(get_software_key("bob"), get_software_key("spare")),
)


def build_reviewer_with_expiry(not_after):
    return replace(BOB, keys=(ReviewerKey("k", get_software_key("bob").public_key, not_after),))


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
        (
            BOB,
            replace(BOB, keys=(*BOB.keys, ReviewerKey("new", get_software_key("new").public_key))),
            1,
        ),
        (BOB, replace(BOB, teams=("sre", "web")), 1),
        (
            BOB,
            build_person("bob", teams=("x",), usernames=("y",), keys=(get_software_key("z"),)),
            3,
        ),
        (build_reviewer_with_expiry(NOW), build_reviewer_with_expiry(NOW), 0),
        (build_reviewer_with_expiry(NOW), build_reviewer_with_expiry(NOW - HOUR), 0),
        (build_reviewer_with_expiry(None), build_reviewer_with_expiry(NOW), 0),
        (build_reviewer_with_expiry(NOW), build_reviewer_with_expiry(NOW + HOUR), 1),
        (build_reviewer_with_expiry(NOW), build_reviewer_with_expiry(None), 1),
    ],
)
def test_additions_to_a_reviewer_are_each_listed(old, new, phrases):
    assert len(list_changes_widening_who_can_approve(old, new)) == phrases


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
def test_removing_a_username_that_names_a_sponsor_is_detected(sponsors, new, freed):
    assert (
        bool(
            list_sponsorships_lost_by_reviewer_change(BOB, new, [build_identity(sponsors=sponsors)])
        )
        is freed
    )


@pytest.mark.parametrize(("agents", "freed"), [("oidc:*", True), ("other:*", False)])
def test_reviewer_removing_the_username_that_their_agent_shares_is_detected(agents, freed):
    """With `sponsorFrom: Username`, the agent uses its sponsor's username.

    Without that username, the sponsor could approve the agent's requests under another one.
    """
    borrowed = build_identity(
        "own", Subject(SubjectKind.USER, agents), sponsors=(), sponsor_from_username=True
    )
    assert (
        bool(
            list_sponsorships_lost_by_reviewer_change(
                BOB, replace(BOB, usernames=("bob",)), [borrowed]
            )
        )
        is freed
    )


def test_registering_a_new_reviewer_never_lets_a_sponsor_approve_their_agents_requests():
    assert (
        list_sponsorships_lost_by_reviewer_change(None, BOB, [build_identity(sponsors=("bob",))])
        == ()
    )


def test_every_environment_field_is_checked_for_changes_that_weaken_protection():
    """A new field must get a weakening rule, or be listed here with the reason why it needs none."""
    # Metadata protects nothing. Only the operator writes the status, and break-glass has its own
    # conditions (decision/emergency.py).
    harmless = {"meta", "lockdown", "in_force", "glass"}
    rules_weakened = {
        field
        for change, _ in WEAKER
        for field in find_changed_fields(BASE.approvals, change.get("approvals", BASE.approvals))
    }
    assert {field for change, _ in WEAKER for field in change} | harmless == {
        field.name for field in fields(ProtectedEnvironment)
    }
    assert rules_weakened == {field.name for field in fields(ApprovalRules)}


def find_changed_fields(before, after):
    return {
        field.name
        for field in fields(ApprovalRules)
        if getattr(before, field.name) != getattr(after, field.name)
    }
