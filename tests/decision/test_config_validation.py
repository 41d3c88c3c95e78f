"""Tests for validating AgentIdentities, Reviewers and ProtectedEnvironments. It denies lock-outs,
weak or duplicate keys, and two people with one username.
"""

from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.types import (
    ApprovalRules,
    GroupResource,
    ProtectFrom,
    Registration,
    ReviewerKey,
    Selector,
    SelectorRequirement,
    Subject,
    SubjectKind,
)
from countersign.decision.config_validation import (
    list_available_approvers,
    validate_agent_identity,
    validate_environment,
    validate_reviewer,
)
from tests.support import sshkeygen
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import (
    NOW,
    build_account_subject,
    build_change_request,
    build_environment,
    build_identity,
    build_person,
    build_snapshot,
    build_user_info,
    get_software_key,
)

USER, GROUP = SubjectKind.USER, SubjectKind.GROUP
# Erin is the user who writes the identities.
ERIN = build_user_info("erin@example.com", "system:authenticated", "staff")
WORLD = build_snapshot(
    build_environment(),
    build_person("alice"),
    build_person("bob", usernames=("bob@example.com", "oidc:bob")),
    build_identity(),
)


def build_user_subject(name, **fields):
    return Subject(USER, name, **fields)


def build_group_subject(name):
    return Subject(GROUP, name)


BAD_SUBJECTS = [
    (build_user_subject("system:serviceaccount:agents:kiro"), "cluster's own"),
    (build_user_subject("system:*"), "cluster's own"),
    (build_user_subject("system:masters"), "cluster's own"),
    (build_user_subject("*"), "cluster's own"),
    (build_user_subject("s*"), "cluster's own"),
    (build_user_subject("?ystem:*"), "cluster's own"),
    (build_user_subject("*-bot"), "cluster's own"),
    (build_user_subject("*", groups=("system:authenticated",)), "cluster's own"),
    (
        build_user_subject("*", extra={"authentication.kubernetes.io/credential-id": ("*",)}),
        "cluster's own",
    ),
    (
        build_user_subject(
            "*", extra={"authentication.kubernetes.io/credential-id": ("X509SHA256=1", "JTI=?")}
        ),
        "cluster's own",
    ),
    (
        build_user_subject(
            "bob@example.com",
            extra={"authentication.kubernetes.io/credential-id": ("X509SHA256=*",)},
        ),
        "is also the Reviewer bob",
    ),
    (build_user_subject("erin@*.com", groups=("staff",)), "matches you"),
    (build_group_subject("staff"), "matches you"),
    (build_group_subject("system:authenticated"), "cluster's own"),
    (build_group_subject("system:masters"), "cluster's own"),
    (build_group_subject("system:serviceaccounts"), "cluster's own"),
    (build_group_subject("system:serviceaccounts:"), "cluster's own"),
    (build_group_subject("system:serviceaccounts:kube-system"), "cluster's own"),
    (build_group_subject("system:nodes"), "cluster's own"),
    (build_account_subject("kube-system", "*"), "cluster's own"),
    (build_account_subject("kube-system", "namespace-controller"), "cluster's own"),
    (build_account_subject("countersign", "countersign-webhook"), "Countersign's own"),
    (build_account_subject("countersign", "countersign-operator"), "Countersign's own"),
    (build_account_subject("countersign", "*"), "Countersign's own"),
    (build_group_subject("system:serviceaccounts:countersign"), "Countersign's own"),
    (build_account_subject("agents", "ki*"), "exact name"),
    (build_user_subject("bob@example.com"), "is also the Reviewer bob"),
    (build_user_subject("oidc:b?b"), "is also the Reviewer bob"),
    (build_user_subject("OIDC:Bob"), "is also the Reviewer bob"),
    (build_user_subject("System:*"), "cluster's own"),
    (build_user_subject("Erin@Example.com"), "matches you"),
    (
        build_user_subject("bob@example.com", groups=("system:authenticated",)),
        "is also the Reviewer bob",
    ),
]
GOOD_SUBJECTS = [
    build_account_subject("agents", "kiro"),
    build_account_subject("agents", "*"),
    build_account_subject("kube-system", "my-agent"),
    build_account_subject("countersign", "some-agent"),
    build_group_subject("system:serviceaccounts:agents"),
    build_group_subject("ai-agents"),
    build_user_subject("kiro"),
    build_user_subject("arn:aws:sts::1:assumed-role/kiro/*"),
    build_user_subject("*", groups=("ai-agents",)),
    build_user_subject("*", extra={"agent": ("*",)}),
    build_user_subject("bob@example.com", groups=("ai-agents",)),
    build_user_subject("bob@example.com", extra={"agent": ("kiro",)}),
    build_user_subject(
        "bob@example.com", extra={"authentication.kubernetes.io/credential-id": ("X509SHA256=1f",)}
    ),
]


@pytest.mark.parametrize(("subject", "why"), BAD_SUBJECTS)
def test_agent_identity_that_would_lock_out_others_is_denied(subject, why):
    errors = validate_agent_identity(
        build_identity("x", build_account_subject("agents", "fine"), subject),
        WORLD,
        our_namespace="countersign",
        by=ERIN,
    ).errors
    assert any(why in error for error in errors), errors


@pytest.mark.parametrize("subject", GOOD_SUBJECTS)
def test_valid_agent_identity_has_no_errors_or_warnings(subject):
    found = validate_agent_identity(
        build_identity("x", subject), WORLD, our_namespace="countersign", by=ERIN
    )
    assert (found.errors, found.warnings) == ((), ())


def test_agent_may_use_a_reviewers_username_if_its_sponsor_is_taken_from_the_username():
    own = build_identity(
        "x", build_user_subject("bob@example.com"), sponsors=(), sponsor_from_username=True
    )
    assert validate_agent_identity(own, WORLD, our_namespace="countersign", by=ERIN).errors == ()


def test_agent_identity_without_sponsor_or_subject_is_denied():
    (error,) = validate_agent_identity(
        build_identity("x", build_user_subject("kiro"), sponsors=()),
        WORLD,
        our_namespace="c",
        by=ERIN,
    ).errors
    assert "sponsor" in error
    (error,) = validate_agent_identity(
        replace(build_identity("x"), subjects=()), WORLD, our_namespace="c", by=ERIN
    ).errors
    assert "subject" in error


def test_unknown_sponsor_causes_a_warning():
    found = validate_agent_identity(
        build_identity("x", build_user_subject("kiro"), sponsors=("alice", "oidc:bob", "alcie")),
        WORLD,
        our_namespace="c",
        by=ERIN,
    )
    assert found.errors == ()
    (unknown, _) = found.warnings
    assert "'alcie'" in unknown


def test_sponsor_in_different_case_is_recognized():
    assert (
        validate_agent_identity(
            build_identity("x", sponsors=("Bob@Example.com",)), WORLD, our_namespace="c", by=ERIN
        ).warnings
        == ()
    )


def test_non_ascii_agent_username_causes_a_warning():
    (warning,) = validate_agent_identity(
        build_identity("x", build_user_subject("agent-bj\u00f6rn")),
        WORLD,
        our_namespace="c",
        by=ERIN,
    ).warnings
    assert "kubectl auth whoami" in warning


def test_making_all_reviewers_sponsors_causes_a_warning():
    found = validate_agent_identity(
        build_identity("x", sponsors=("alice", "oidc:bob")), WORLD, our_namespace="c", by=ERIN
    )
    (warning,) = found.warnings
    assert "Every reviewer is a sponsor" in warning
    keyless = build_snapshot(
        build_environment(), build_person("alice"), build_person("bob", keys=())
    )
    assert "Every reviewer" in "".join(
        validate_agent_identity(build_identity("x"), keyless, our_namespace="c", by=ERIN).warnings
    )
    nobody = build_snapshot(build_environment(), build_person("alice", keys=()))
    assert (
        validate_agent_identity(build_identity("x"), nobody, our_namespace="c", by=ERIN).warnings
        == ()
    ), "there is nobody yet"


# ── reviewers ─────────────────────────────────────────────────────────────────────────────────────

SESSIONS = build_snapshot(
    build_environment(),
    build_person("bob"),
    build_identity(
        "team", build_user_subject("kiro-*"), build_user_subject("dave", groups=("ai",))
    ),
)
OWN_NAME = build_snapshot(
    build_environment(),
    build_person("bob"),
    build_identity(
        "own", build_user_subject("*@example.com"), sponsors=(), sponsor_from_username=True
    ),
)


def build_reviewer_with_keys(*keys):
    return replace(build_person("erin"), keys=tuple(ReviewerKey(name, text) for name, text in keys))


@pytest.mark.parametrize(
    ("new", "world", "why"),
    [
        (build_person("erin", usernames=("oidc:bob",)), WORLD, "belongs to the Reviewer bob"),
        (
            build_person("erin", usernames=("Bob@Example.com",)),
            WORLD,
            "belongs to the Reviewer bob",
        ),
        (build_person("erin", usernames=("System:node:a",)), WORLD, "does not belong to a person"),
        (build_person("erin", usernames=("KIRO-7",)), SESSIONS, "belongs to an agent (team)"),
        (
            build_person("erin", keys=(get_software_key("bob"),)),
            WORLD,
            "belongs to the Reviewer bob",
        ),
        (
            build_person("erin", keys=(get_software_key("a"), get_software_key("a"))),
            WORLD,
            "are the same",
        ),
        (
            build_person("erin", usernames=("system:serviceaccount:a:b",)),
            WORLD,
            "does not belong to a person",
        ),
        (build_person("erin", usernames=("kiro-7",)), SESSIONS, "belongs to an agent (team)"),
        (build_reviewer_with_keys(("a", "ssh-ed25519 rubbish")), WORLD, "The key 'a':"),
        (
            build_reviewer_with_keys(("a", sshkeygen.get_key_pair("rsa-2048").public_key)),
            WORLD,
            "the minimum is 3072",
        ),
        (
            build_reviewer_with_keys(
                ("a", get_software_key("a").public_key), ("a", get_software_key("b").public_key)
            ),
            WORLD,
            "Two keys are called 'a'",
        ),
        (
            build_reviewer_with_keys(
                ("a", get_software_key("bob").public_key + " another comment")
            ),
            WORLD,
            "belongs to the Reviewer bob",
        ),
    ],
)
def test_invalid_reviewer_is_denied_with_a_specific_message(new, world, why):
    errors = validate_reviewer(new, world, NOW).errors
    assert any(why in error for error in errors), errors


@pytest.mark.parametrize(
    ("new", "world"),
    [
        (build_person("erin"), WORLD),
        (build_person("erin", keys=()), WORLD),
        (build_person("bob", usernames=("bob@example.com", "third")), WORLD),
        (build_person("dave", usernames=("dave",)), SESSIONS),
        (build_person("erin"), OWN_NAME),
        (build_reviewer_with_keys(("a", SoftwareAuthenticator().public_key)), WORLD),
    ],
)
def test_valid_reviewer_has_no_errors(new, world):
    assert validate_reviewer(new, world, NOW).errors == ()


def test_expired_reviewer_key_causes_a_warning():
    expired = replace(
        build_person("erin"), keys=(ReviewerKey("old", get_software_key("erin").public_key, NOW),)
    )
    found = validate_reviewer(expired, WORLD, NOW)
    assert found.errors == ()
    assert "'old' has already expired" in found.warnings[0]
    assert validate_reviewer(expired, WORLD, NOW - timedelta(seconds=1)).warnings == ()


# ── environments ──────────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(("required", "errors", "warnings"), [(1, 0, 1), (2, 1, 0)])
def test_quorum_that_a_team_cannot_reach_is_an_error_even_if_there_are_other_reviewers(
    required, errors, warnings
):
    world = build_snapshot(build_person("alice"), build_person("bob", teams=("sre",)))
    environment = build_environment("x", required=required, teams=("sre",))
    found = validate_environment(environment, world, new_reviewers_need_approval=True, now=NOW)
    assert (len(found.errors), len(found.warnings)) == (errors, warnings)


def test_too_few_reviewers_for_the_quorum_is_only_a_warning_during_initial_reviewer_setup():
    too_many = build_environment("x", required=3)
    early, late = (
        validate_environment(too_many, WORLD, new_reviewers_need_approval=closed, now=NOW)
        for closed in (False, True)
    )
    assert (len(early.errors), len(early.warnings)) == (0, 1)
    assert (len(late.errors), len(late.warnings)) == (1, 0)
    assert "required is 3, and the number of eligible reviewers is 2 (alice, bob)" in late.errors[0]
    assert (
        len(
            validate_environment(
                build_environment("x", required=2), WORLD, new_reviewers_need_approval=True, now=NOW
            ).errors
        )
        == 1
    ), "nobody signs for themselves"


HARD = SoftwareAuthenticator()
EXPIRED = replace(
    build_person("old"), keys=(ReviewerKey("k", get_software_key("old").public_key, NOW),)
)
PEOPLE = build_snapshot(
    build_person("a", teams=("sre",)),
    build_person("b", teams=("web", "sre"), keys=(HARD,)),
    build_person("c", keys=()),
    EXPIRED,
    replace(build_person("e"), keys=(ReviewerKey("k", "rubbish"),)),
)


@pytest.mark.parametrize(
    ("rules", "people"),
    [
        (ApprovalRules(), ("a", "b")),
        (ApprovalRules(teams=("sre",)), ("a", "b")),
        (ApprovalRules(teams=("web",)), ("b",)),
        (ApprovalRules(hardware_keys_only=True), ("b",)),
        (ApprovalRules(teams=("none",)), ()),
    ],
)
def test_only_reviewers_with_an_accepted_team_and_key_can_approve(rules, people):
    assert (
        list_available_approvers(replace(build_environment(), approvals=rules), PEOPLE, NOW)
        == people
    )
    if "a" in people:
        assert "old" in list_available_approvers(
            replace(build_environment(), approvals=ApprovalRules()),
            PEOPLE,
            NOW - timedelta(seconds=1),
        )


def test_person_with_two_reviewer_objects_is_one_possible_approver():
    twins = build_snapshot(
        build_person("bob"), build_person("bob-2", usernames=("Bob@Example.com",))
    )
    assert list_available_approvers(build_environment(), twins, NOW) == ("bob",)


BROAD = build_snapshot(
    build_environment(),
    build_person("bob"),
    build_identity(
        "x",
        build_account_subject("agents", "*"),
        build_group_subject("ai"),
        build_user_subject("kiro-*"),
    ),
)


@pytest.mark.parametrize(
    ("new", "why"),
    [
        (
            build_environment("x", exceptions=(build_account_subject("agents", "kiro"),)),
            "Agents cannot be exempted",
        ),
        (
            build_environment("x", exceptions=(build_account_subject("agents", "*"),)),
            "Agents cannot be exempted",
        ),
        (
            build_environment("x", exceptions=(build_group_subject("ai"),)),
            "Agents cannot be exempted",
        ),
        (
            build_environment("x", exceptions=(build_user_subject("kiro-7"),)),
            "Agents cannot be exempted",
        ),
        (
            build_environment("x", exceptions=(build_user_subject("Kiro-7"),)),
            "Agents cannot be exempted",
        ),
        (
            build_environment("x", exceptions=(build_user_subject("kiro-*"),)),
            "Agents cannot be exempted",
        ),
        (
            build_environment("x", selector=Selector({"kube-countersign.dev/agent": "kiro"})),
            "a label that Countersign writes itself",
        ),
        (
            build_environment(
                "x",
                selector=Selector(
                    {}, (SelectorRequirement("kube-countersign.dev/protected", "Exists"),)
                ),
            ),
            "writes itself",
        ),
        *(
            (build_environment("x", selector=Selector({key: "shop"})), "which no label can have")
            for key in ("${TEAM_LABEL}", "", "team\n", "/team", "a/b/c", "Example.com/a", "a" * 64)
        ),
        (
            build_environment(
                "x", selector=Selector({}, (SelectorRequirement("example..com/team", "Exists"),))
            ),
            "which no label can have",
        ),
        (build_environment("x", resources=(GroupResource("", "namespaces"),)), "already protected"),
        (
            build_environment("x", resources=(GroupResource("kube-countersign.dev", "approvals"),)),
            "already protected",
        ),
        (
            build_environment("x", ProtectFrom.EVERYONE, resources=(GroupResource("", "pods"),)),
            "Kubelets could then never finish deleting a pod",
        ),
    ],
)
def test_invalid_environment_is_denied_with_a_specific_message(new, why):
    errors = validate_environment(new, BROAD, new_reviewers_need_approval=False, now=NOW).errors
    assert any(why in error for error in errors), errors


@pytest.mark.parametrize(
    "new",
    [
        build_environment(
            "x",
            ProtectFrom.EVERYONE,
            exceptions=(
                build_account_subject("ci", "deployer"),
                build_group_subject("ops"),
                build_user_subject("bob@*"),
            ),
        ),
        build_environment(
            "x",
            selector=Selector({"team": "payments"}),
            resources=(GroupResource("argoproj.io", "applications"),),
        ),
        build_environment(),
    ],
)
def test_valid_environment_has_no_errors_or_warnings(new):
    found = validate_environment(
        new, replace(BROAD, reviewers=PEOPLE.reviewers), new_reviewers_need_approval=True, now=NOW
    )
    assert (found.errors, found.warnings) == ((), ())


def test_single_eligible_reviewer_is_only_a_warning_if_a_reviewer_of_another_team_exists():
    world = build_snapshot(
        build_environment(), build_person("alice"), build_person("bob", teams=("dba",))
    )
    found = validate_environment(
        build_environment("x", teams=("dba",)), world, new_reviewers_need_approval=True, now=NOW
    )
    assert (found.errors, len(found.warnings)) == ((), 1)


WITHOUT_DEFAULT = build_snapshot(build_environment("other"), build_person("bob"))
AFTER_REQUESTS = replace(WITHOUT_DEFAULT, reviewers={}, requests={"x": build_change_request()})


@pytest.mark.parametrize(
    ("new", "world", "refused"),
    [
        (build_environment(), WITHOUT_DEFAULT, True),
        (build_environment(registration=Registration.OPEN), WITHOUT_DEFAULT, True),
        (build_environment(), AFTER_REQUESTS, True),
        (build_environment(registration=Registration.CLOSED), WITHOUT_DEFAULT, False),
        (build_environment("more"), WITHOUT_DEFAULT, False),
        (build_environment(), replace(WITHOUT_DEFAULT, reviewers={}), False),
        (build_environment(), WORLD, False),
    ],
)
def test_recreating_the_default_environment_cannot_reopen_unapproved_reviewer_registration(
    new, world, refused
):
    errors = validate_environment(new, world, new_reviewers_need_approval=False, now=NOW).errors
    assert any("register Reviewers without approval again" in error for error in errors) is refused
