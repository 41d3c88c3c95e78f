"""Tests for who needs approval to change an AgentIdentity, Reviewer or ProtectedEnvironment
(docs/reference/decision-rules.md, Removing protection).
"""

from dataclasses import replace

import pytest

from countersign.api.types import (
    AgentIdentity,
    Change,
    Mode,
    ProtectedEnvironment,
    ProtectFrom,
    Registration,
    Reviewer,
    ReviewerKey,
    Selector,
    Subject,
    SubjectKind,
    Target,
)
from countersign.decision.classify import ConfigResourceWrite
from countersign.decision.config_changes import (
    build_config_change_warnings,
    find_approval_needed_for_config_change,
)
from countersign.decision.identify import ActorDirectory
from countersign.decision.request import Operation
from countersign.signatures.ssh_key import parse_public_key
from tests.support.objects import (
    NOW,
    build_account_subject,
    build_environment,
    build_identity,
    build_namespace,
    build_person,
    build_snapshot,
    build_user_info,
    get_software_key,
)

Obj = AgentIdentity | Reviewer | ProtectedEnvironment | None
HUMAN, DEPLOYER, CONTROLLER = (
    build_user_info("erin@example.com"),
    build_user_info("system:serviceaccount:ci:deployer"),
    build_user_info("system:kube-controller-manager"),
)
PEOPLE, EVERYONE, AGENTS = ProtectFrom.PEOPLE, ProtectFrom.EVERYONE, ProtectFrom.AGENTS
CLOSED = Registration.CLOSED
BY_NAME = Selector({"kubernetes.io/metadata.name": "payments"})


def evaluate_change(old, new, who, world, *, kind="", operation=None):
    plural = (
        kind
        or {
            AgentIdentity: "agentidentities",
            Reviewer: "reviewers",
            ProtectedEnvironment: "protectedenvironments",
        }[type(old or new)]
    )
    if operation is None:
        if old is None:
            operation = Operation.CREATE
        elif new is None:
            operation = Operation.DELETE
        else:
            operation = Operation.UPDATE
    change = ConfigResourceWrite(
        Target("kube-countersign.dev", "v1alpha1", plural, "x"), Change(), operation
    )
    return find_approval_needed_for_config_change(
        change,
        old,
        new,
        ActorDirectory(world.identities.values(), ()).identify_user(who),
        who,
        world,
        NOW,
    )


def get_environment_names(result):
    return {each.meta.name for each in result.applicable.environments}


@pytest.mark.parametrize(
    ("level", "who", "is_held"),
    [
        (AGENTS, HUMAN, False),
        (AGENTS, DEPLOYER, False),
        (PEOPLE, HUMAN, True),
        (PEOPLE, DEPLOYER, False),
        (EVERYONE, HUMAN, True),
        (EVERYONE, DEPLOYER, True),
        (EVERYONE, CONTROLLER, False),
    ],
)
@pytest.mark.parametrize("weaker", ["deleted", "audited"])
def test_weakening_an_environment_needs_the_approvals_that_this_environment_requires(
    level, who, is_held, weaker
):
    old = build_environment("prod", level)
    new = None if weaker == "deleted" else replace(old, mode=Mode.AUDIT)
    result = evaluate_change(
        old, new, who, build_snapshot(old, build_environment("other", EVERYONE))
    )
    assert get_environment_names(result) == ({"prod"} if is_held else set())
    assert result.weakenings


@pytest.mark.parametrize(
    ("level", "other", "is_held", "is_told"),
    [
        pytest.param(AGENTS, build_environment("system", AGENTS), False, False, id="as strict"),
        pytest.param(
            AGENTS,
            build_environment("system", AGENTS, selector=BY_NAME),
            False,
            False,
            id="selects it by name",
        ),
        pytest.param(
            AGENTS,
            build_environment("system", AGENTS, mode=Mode.AUDIT),
            False,
            True,
            id="changes to Audit mode",
        ),
        pytest.param(
            AGENTS,
            build_environment("system", AGENTS, exclude=("payments",)),
            False,
            True,
            id="covers others",
        ),
        pytest.param(
            PEOPLE,
            build_environment("system", PEOPLE),
            True,
            True,
            id="held all the same: two changes could rely on each other",
        ),
    ],
)
def test_namespace_covered_by_another_environment_is_not_reported_unprotected(
    level, other, is_held, is_told
):
    old = build_environment("default", level, registration=CLOSED)
    new = replace(old, protect_from=PEOPLE, exclude=("payments",))
    result = evaluate_change(
        old, new, HUMAN, build_snapshot(old, other, build_namespace("payments"))
    )
    assert (get_environment_names(result), bool(result.weakenings)) == (
        {"default"} if is_held else set(),
        is_told,
    )


def test_humans_need_no_approval_for_changes_that_weaken_nothing():
    old = build_environment("prod", EVERYONE)
    stricter = evaluate_change(
        old, replace(old, approvals=replace(old.approvals, required=5)), HUMAN, build_snapshot(old)
    )
    assert (get_environment_names(stricter), stricter.weakenings) == (set(), ())
    assert (
        get_environment_names(
            evaluate_change(None, build_environment("new", EVERYONE), HUMAN, build_snapshot(old))
        )
        == set()
    )
    assert (
        get_environment_names(
            evaluate_change(None, build_identity("new"), HUMAN, build_snapshot(old))
        )
        == set()
    )
    assert (
        get_environment_names(
            evaluate_change(
                build_identity(),
                build_identity(
                    "kiro", build_account_subject("agents", "kiro"), build_account_subject("a", "b")
                ),
                HUMAN,
                build_snapshot(old),
            )
        )
        == set()
    )


@pytest.mark.parametrize(
    "new",
    [
        None,
        build_identity(sponsors=("mallory",)),
        build_identity("kiro", build_account_subject("agents", "other")),
    ],
)
def test_weakening_an_agent_identity_needs_approval_as_required_by_any_environment(new):
    world = build_snapshot(
        build_environment(), build_environment("b", PEOPLE), build_environment("c", EVERYONE)
    )
    assert get_environment_names(evaluate_change(build_identity(), new, HUMAN, world)) == {"b", "c"}
    assert get_environment_names(evaluate_change(build_identity(), new, DEPLOYER, world)) == {"c"}
    assert (
        get_environment_names(
            evaluate_change(build_identity(), new, HUMAN, build_snapshot(build_environment()))
        )
        == set()
    )


ERIN = build_person("erin")
OPEN_WORLD = build_snapshot(build_environment(), build_identity(sponsors=("oidc:bob",)))
CLOSED_WORLD = build_snapshot(
    build_environment(registration=CLOSED),
    build_environment("sre", teams=("sre",)),
    build_environment("b", teams=("web",)),
)
BOB = build_person("bob", usernames=("bob@example.com", "oidc:bob"))
ADDITIONS = [
    (None, ERIN),
    (build_person("bob"), BOB),
    (
        build_person("bob"),
        build_person("bob", keys=(get_software_key("bob"), get_software_key("more"))),
    ),
    (build_person("bob"), build_person("bob", teams=("sre",))),
]


@pytest.mark.parametrize(("old", "new"), ADDITIONS)
def test_adding_reviewers_needs_no_approval_during_initial_reviewer_setup(old, new):
    for who in (HUMAN, DEPLOYER):
        assert evaluate_change(old, new, who, OPEN_WORLD).applicable.environments == ()


@pytest.mark.parametrize(("old", "new"), ADDITIONS)
@pytest.mark.parametrize(
    "who", [HUMAN, DEPLOYER, build_user_info("kubernetes-admin", "system:masters")]
)
def test_everyone_needs_approval_to_add_reviewers_after_initial_reviewer_setup(old, new, who):
    assert get_environment_names(evaluate_change(old, new, who, CLOSED_WORLD)) == (
        {"default", "sre"} if new.teams else {"default"}
    )


def test_users_exempt_in_the_default_environment_may_add_reviewers_without_approval():
    excepted = build_environment(
        registration=CLOSED, exceptions=(build_account_subject("ci", "deployer"),)
    )
    result = evaluate_change(
        None, ERIN, DEPLOYER, build_snapshot(excepted, build_environment("other"))
    )
    assert (result.applicable.environments, result.applicable.excepted) == ((), (excepted,))
    assert get_environment_names(evaluate_change(None, ERIN, HUMAN, build_snapshot(excepted))) == {
        "default"
    }
    elsewhere = build_environment("other", exceptions=(build_account_subject("ci", "deployer"),))
    assert get_environment_names(
        evaluate_change(
            None, ERIN, DEPLOYER, build_snapshot(build_environment(registration=CLOSED), elsewhere)
        )
    ) == {"default", "other"}


def test_exempting_a_user_in_the_default_environment_needs_other_environments_approval():
    """Under `protectFrom: Agents`, a human may change `default` without approval.

    That excludes adding exceptions while another environment restricts humans, because exempt users
    can register reviewers, who also approve for that environment.
    """
    default, strict = build_environment(registration=CLOSED), build_environment("prod", PEOPLE)
    world = build_snapshot(default, strict)
    ghost = replace(default, exceptions=(Subject(SubjectKind.USER, "erin@example.com"),))
    assert get_environment_names(evaluate_change(default, ghost, HUMAN, world)) == {"prod"}
    assert (
        get_environment_names(
            evaluate_change(default, replace(default, mode=Mode.AUDIT), HUMAN, world)
        )
        == set()
    )
    assert get_environment_names(evaluate_change(ghost, default, HUMAN, world)) == set()
    assert get_environment_names(evaluate_change(None, ghost, HUMAN, build_snapshot(strict))) == {
        "prod"
    }, "deleted and written anew"
    assert (
        get_environment_names(evaluate_change(None, default, HUMAN, build_snapshot(strict)))
        == set()
    )
    assert (
        get_environment_names(evaluate_change(default, ghost, HUMAN, build_snapshot(default)))
        == set()
    )
    other = replace(strict, exceptions=ghost.exceptions)
    assert get_environment_names(
        evaluate_change(replace(other, exceptions=()), other, HUMAN, world)
    ) == {"prod"}
    assert (
        get_environment_names(
            evaluate_change(
                None, replace(ghost, meta=replace(ghost.meta, name="new")), HUMAN, world
            )
        )
        == set()
    )


def test_adding_a_self_confirmation_key_needs_approval_in_environments_that_accept_such_keys():
    """The key counts there whatever its owner's team is, so Audit mode in `default` must not let it
    be added without approval.
    """
    touched = build_environment("prod", PEOPLE, teams=("sre",), people_confirm=True)
    world = build_snapshot(
        build_environment(mode=Mode.AUDIT), touched, build_environment("web", teams=("web",))
    )
    confirming = replace(
        build_person("bob"),
        confirming_keys=(ReviewerKey("yubikey", get_software_key("more").public_key),),
    )
    result = evaluate_change(build_person("bob"), confirming, HUMAN, world)
    assert get_environment_names(result) == {"default", "prod"}
    assert {each.mode for each in result.applicable.environments} == {Mode.ENFORCE}, (
        "the key stays when the trial ends"
    )


def test_nobody_can_add_a_reviewer_without_the_default_environment():
    result = evaluate_change(
        None,
        ERIN,
        HUMAN,
        build_snapshot(build_environment("other", exceptions=(Subject(SubjectKind.USER, "*"),))),
    )
    assert result.unapprovable
    assert result.weakenings


def test_removing_a_key_or_a_reviewer_needs_no_approval():
    world = build_snapshot(build_environment("default", EVERYONE, registration=CLOSED))
    assert get_environment_names(evaluate_change(BOB, None, HUMAN, world)) == set()
    assert get_environment_names(evaluate_change(BOB, replace(BOB, keys=()), HUMAN, world)) == set()
    assert (
        get_environment_names(
            evaluate_change(BOB, replace(BOB, usernames=("bob@example.com",)), HUMAN, world)
        )
        == set()
    ), "nobody's sponsor"


@pytest.mark.parametrize(("level", "expected"), [(AGENTS, set()), (PEOPLE, {"default"})])
@pytest.mark.parametrize("registration", [None, CLOSED])
def test_removing_a_sponsors_username_is_treated_like_changing_sponsors(
    level, expected, registration
):
    world = build_snapshot(
        build_environment("default", level, registration=registration),
        build_identity(sponsors=("oidc:bob",)),
    )
    assert (
        get_environment_names(
            evaluate_change(BOB, replace(BOB, usernames=("bob@example.com",)), HUMAN, world)
        )
        == expected
    )
    assert (
        get_environment_names(
            evaluate_change(
                BOB, replace(BOB, usernames=("bob@example.com",), keys=()), HUMAN, world
            )
        )
        == set()
    )


def test_exempt_user_still_needs_approval_to_remove_a_sponsors_username():
    """`default.spec.except` lets this user add a team.

    The environments that require approval for removing the username still apply to the same change.
    """
    default = build_environment(
        registration=CLOSED, exceptions=(Subject(SubjectKind.USER, HUMAN.username),)
    )
    world = build_snapshot(
        default,
        build_environment("prod", PEOPLE, teams=("web",)),
        build_identity(sponsors=("oidc:bob",)),
    )
    shed = replace(BOB, usernames=("bob@example.com",))
    for new in (shed, replace(shed, teams=("sre",))):
        result = evaluate_change(BOB, new, HUMAN, world)
        assert get_environment_names(result) == {"prod"}
        assert "a sponsor of kiro is no longer known by that name" in result.weakenings
    assert (
        get_environment_names(evaluate_change(BOB, replace(BOB, teams=("sre",)), HUMAN, world))
        == set()
    )
    assert get_environment_names(
        evaluate_change(
            BOB, replace(shed, teams=("sre",)), build_user_info("dave@example.com"), world
        )
    ) == {
        "default",
        "prod",
    }


# ── Warnings shown to the requester ──


def get_warnings(old, new, who=HUMAN, world=OPEN_WORLD):
    return "\n".join(
        build_config_change_warnings(old, new, evaluate_change(old, new, who, world).weakenings)
    )


def test_warning_shows_the_fingerprint_of_each_newly_registered_key():
    """An agent's mutating policy may have replaced the person's own key with another one."""
    more = build_person("bob", keys=(get_software_key("bob"), get_software_key("more")))
    fingerprints = {
        name: parse_public_key(get_software_key(name).public_key).fingerprint
        for name in ("bob", "more")
    }
    assert (
        get_warnings(None, build_person("bob"))
        == f"bob can now approve with the key key-0 {fingerprints['bob']} (check the fingerprint with ssh-keygen -l)"
    )
    assert fingerprints["more"] in get_warnings(build_person("bob"), more)
    assert fingerprints["bob"] not in get_warnings(build_person("bob"), more)
    assert get_warnings(more, more) == get_warnings(more, build_person("bob")) == ""
    said_otherwise = replace(
        BOB,
        keys=tuple(
            replace(key, public_key=f"{key.public_key.strip()} of my laptop") for key in BOB.keys
        ),
    )
    assert get_warnings(BOB, said_otherwise) == "", "another comment is no other key"
    many = build_person("bob", keys=tuple(get_software_key(f"key{index}") for index in range(8)))
    assert " and 3 more (check the fingerprint" in get_warnings(None, many)
    assert "(unreadable)" in get_warnings(
        None, replace(BOB, keys=(ReviewerKey("odd", "ssh-ed25519 odd"),))
    )


def test_allowed_change_that_removes_protection_causes_a_warning():
    old = build_environment("prod", AGENTS, required=2)
    assert (
        get_warnings(old, replace(old, mode=Mode.AUDIT), world=build_snapshot(old))
        == "this removes protection: it changes to Audit mode"
    )
    assert (
        get_warnings(old, None, world=build_snapshot(old))
        == "this removes protection: an environment is deleted"
    )
    assert get_warnings(old, replace(old, exclude=()), world=build_snapshot(old)) == ""
    assert "its sponsors change" in get_warnings(
        build_identity(), build_identity(sponsors=("bob",)), world=build_snapshot()
    )


def test_warning_lists_the_subjects_of_a_new_agent_identity_and_newly_exempt_users():
    assert (
        get_warnings(None, build_identity())
        == "requests from these identities now count as the agent kiro: ServiceAccount 'agents/kiro'"
    )
    assert get_warnings(None, build_environment("prod")) == ""
    assert (
        get_warnings(
            None, build_environment("prod", exceptions=(build_account_subject("ci", "x"),))
        )
        == "the environment prod lets these identities work without approval: ServiceAccount 'ci/x'"
    )


def test_change_to_our_custom_resources_that_matches_no_rule_is_denied():
    world = build_snapshot()
    assert evaluate_change(
        build_identity(), build_environment(), HUMAN, world, kind="agentidentities"
    ).unapprovable
    assert evaluate_change(BOB, None, HUMAN, world, operation=Operation.UPDATE).unapprovable
    assert evaluate_change(
        None, build_environment(), HUMAN, world, operation=Operation.UPDATE
    ).unapprovable
    assert evaluate_change(None, None, HUMAN, world, kind="reviewers").unapprovable
    for old, new in (
        (build_environment(), None),
        (build_environment(), build_environment()),
        (build_identity(), None),
        (build_identity(), build_identity()),
    ):
        assert evaluate_change(old, new, HUMAN, world, kind="reviewers").unapprovable
    assert evaluate_change(ERIN, BOB, HUMAN, world, kind="agentidentities").unapprovable
