"""What is refused when a setting is created or changed: lock-outs, weak or doubled keys, two people
of one name.
"""

from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.types import (
    ApprovalRules,
    GroupResource,
    ProtectFrom,
    Registration,
    Requirement,
    ReviewerKey,
    Selector,
    Subject,
    SubjectKind,
)
from countersign.decision.config_validation import (
    able_to_sign,
    check_environment,
    check_identity,
    check_reviewer,
)
from tests.support import sshkeygen
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import (
    NOW,
    account,
    change_request,
    environment,
    identity,
    key_of,
    person,
    snapshot,
    user,
)

USER, GROUP = SubjectKind.USER, SubjectKind.GROUP
ERIN = user("erin@example.com", "system:authenticated", "staff")  # who writes the identities
WORLD = snapshot(
    environment(),
    person("alice"),
    person("bob", usernames=("bob@example.com", "oidc:bob")),
    identity(),
)


def named(name, **fields):
    return Subject(USER, name, **fields)


def group(name):
    return Subject(GROUP, name)


BAD_SUBJECTS = [
    (named("system:serviceaccount:agents:kiro"), "cluster's own"),
    (named("system:*"), "cluster's own"),
    (named("system:masters"), "cluster's own"),
    (named("*"), "cluster's own"),
    (named("s*"), "cluster's own"),
    (named("?ystem:*"), "cluster's own"),
    (named("*-bot"), "cluster's own"),
    (named("*", groups=("system:authenticated",)), "cluster's own"),
    (named("*", extra={"authentication.kubernetes.io/credential-id": ("*",)}), "cluster's own"),
    (
        named("*", extra={"authentication.kubernetes.io/credential-id": ("X509SHA256=1", "JTI=?")}),
        "cluster's own",
    ),
    (
        named(
            "bob@example.com",
            extra={"authentication.kubernetes.io/credential-id": ("X509SHA256=*",)},
        ),
        "is also the Reviewer bob",
    ),
    (named("erin@*.com", groups=("staff",)), "matches you"),
    (group("staff"), "matches you"),
    (group("system:authenticated"), "cluster's own"),
    (group("system:masters"), "cluster's own"),
    (group("system:serviceaccounts"), "cluster's own"),
    (group("system:serviceaccounts:"), "cluster's own"),
    (group("system:serviceaccounts:kube-system"), "cluster's own"),
    (group("system:nodes"), "cluster's own"),
    (account("kube-system", "*"), "cluster's own"),
    (account("kube-system", "namespace-controller"), "cluster's own"),
    (account("countersign", "countersign-webhook"), "Countersign's own"),
    (account("countersign", "countersign-operator"), "Countersign's own"),
    (account("countersign", "*"), "Countersign's own"),
    (group("system:serviceaccounts:countersign"), "Countersign's own"),
    (account("agents", "ki*"), "exact name"),
    (named("bob@example.com"), "is also the Reviewer bob"),
    (named("oidc:b?b"), "is also the Reviewer bob"),
    (named("OIDC:Bob"), "is also the Reviewer bob"),
    (named("System:*"), "cluster's own"),
    (named("Erin@Example.com"), "matches you"),
    (named("bob@example.com", groups=("system:authenticated",)), "is also the Reviewer bob"),
]
GOOD_SUBJECTS = [
    account("agents", "kiro"),
    account("agents", "*"),
    account("kube-system", "my-agent"),
    account("countersign", "some-agent"),
    group("system:serviceaccounts:agents"),
    group("ai-agents"),
    named("kiro"),
    named("arn:aws:sts::1:assumed-role/kiro/*"),
    named("*", groups=("ai-agents",)),
    named("*", extra={"agent": ("*",)}),
    named("bob@example.com", groups=("ai-agents",)),
    named("bob@example.com", extra={"agent": ("kiro",)}),
    named(
        "bob@example.com", extra={"authentication.kubernetes.io/credential-id": ("X509SHA256=1f",)}
    ),
]


@pytest.mark.parametrize(("subject", "why"), BAD_SUBJECTS)
def test_an_identity_that_would_lock_out_is_refused(subject, why):
    errors = check_identity(
        identity("x", account("agents", "fine"), subject),
        WORLD,
        our_namespace="countersign",
        by=ERIN,
    ).errors
    assert any(why in error for error in errors), errors


@pytest.mark.parametrize("subject", GOOD_SUBJECTS)
def test_an_identity_that_is_well(subject):
    found = check_identity(identity("x", subject), WORLD, our_namespace="countersign", by=ERIN)
    assert (found.errors, found.warnings) == ((), ())


def test_under_sponsor_from_username_the_agent_may_bear_its_humans_name():
    own = identity("x", named("bob@example.com"), sponsors=(), sponsor_from_username=True)
    assert check_identity(own, WORLD, our_namespace="countersign", by=ERIN).errors == ()


def test_an_identity_without_a_sponsor_or_a_subject():
    (error,) = check_identity(
        identity("x", named("kiro"), sponsors=()), WORLD, our_namespace="c", by=ERIN
    ).errors
    assert "sponsor" in error
    (error,) = check_identity(
        replace(identity("x"), subjects=()), WORLD, our_namespace="c", by=ERIN
    ).errors
    assert "subject" in error


def test_a_sponsor_nobody_knows_is_a_warning():
    found = check_identity(
        identity("x", named("kiro"), sponsors=("alice", "oidc:bob", "alcie")),
        WORLD,
        our_namespace="c",
        by=ERIN,
    )
    assert found.errors == ()
    (unknown, _) = found.warnings
    assert "'alcie'" in unknown


def test_a_sponsor_in_other_letters_is_known():
    assert (
        check_identity(
            identity("x", sponsors=("Bob@Example.com",)), WORLD, our_namespace="c", by=ERIN
        ).warnings
        == ()
    )


def test_an_agents_name_that_the_api_server_compares_more_narrowly_is_a_warning():
    (warning,) = check_identity(
        identity("x", named("agent-bj\u00f6rn")), WORLD, our_namespace="c", by=ERIN
    ).warnings
    assert "kubectl auth whoami" in warning


def test_sponsors_who_leave_nobody_to_sign_are_a_warning():
    found = check_identity(
        identity("x", sponsors=("alice", "oidc:bob")), WORLD, our_namespace="c", by=ERIN
    )
    (warning,) = found.warnings
    assert "Every reviewer is a sponsor" in warning
    keyless = snapshot(environment(), person("alice"), person("bob", keys=()))
    assert "Every reviewer" in "".join(
        check_identity(identity("x"), keyless, our_namespace="c", by=ERIN).warnings
    )
    nobody = snapshot(environment(), person("alice", keys=()))
    assert check_identity(identity("x"), nobody, our_namespace="c", by=ERIN).warnings == (), (
        "there is nobody yet"
    )


# ── reviewers ─────────────────────────────────────────────────────────────────────────────────────

SESSIONS = snapshot(
    environment(), person("bob"), identity("team", named("kiro-*"), named("dave", groups=("ai",)))
)
OWN_NAME = snapshot(
    environment(),
    person("bob"),
    identity("own", named("*@example.com"), sponsors=(), sponsor_from_username=True),
)


def with_keys(*keys):
    return replace(person("erin"), keys=tuple(ReviewerKey(name, text) for name, text in keys))


@pytest.mark.parametrize(
    ("new", "world", "why"),
    [
        (person("erin", usernames=("oidc:bob",)), WORLD, "belongs to the Reviewer bob"),
        (person("erin", usernames=("Bob@Example.com",)), WORLD, "belongs to the Reviewer bob"),
        (person("erin", usernames=("System:node:a",)), WORLD, "does not belong to a person"),
        (person("erin", usernames=("KIRO-7",)), SESSIONS, "belongs to an agent (team)"),
        (person("erin", keys=(key_of("bob"),)), WORLD, "belongs to the Reviewer bob"),
        (person("erin", keys=(key_of("a"), key_of("a"))), WORLD, "are the same"),
        (
            person("erin", usernames=("system:serviceaccount:a:b",)),
            WORLD,
            "does not belong to a person",
        ),
        (person("erin", usernames=("kiro-7",)), SESSIONS, "belongs to an agent (team)"),
        (with_keys(("a", "ssh-ed25519 rubbish")), WORLD, "The key 'a':"),
        (with_keys(("a", sshkeygen.pair("rsa-2048").public_key)), WORLD, "the minimum is 3072"),
        (
            with_keys(("a", key_of("a").public_key), ("a", key_of("b").public_key)),
            WORLD,
            "Two keys are called 'a'",
        ),
        (
            with_keys(("a", key_of("bob").public_key + " another comment")),
            WORLD,
            "belongs to the Reviewer bob",
        ),
    ],
)
def test_a_reviewer_is_refused(new, world, why):
    errors = check_reviewer(new, world, NOW).errors
    assert any(why in error for error in errors), errors


@pytest.mark.parametrize(
    ("new", "world"),
    [
        (person("erin"), WORLD),
        (person("erin", keys=()), WORLD),
        (person("bob", usernames=("bob@example.com", "third")), WORLD),
        (person("dave", usernames=("dave",)), SESSIONS),
        (person("erin"), OWN_NAME),
        (with_keys(("a", SoftwareAuthenticator().public_key)), WORLD),
    ],
)
def test_a_reviewer_that_is_well(new, world):
    assert check_reviewer(new, world, NOW).errors == ()


def test_an_expired_key_is_a_warning():
    expired = replace(person("erin"), keys=(ReviewerKey("old", key_of("erin").public_key, NOW),))
    found = check_reviewer(expired, WORLD, NOW)
    assert found.errors == ()
    assert "'old' has already expired" in found.warnings[0]
    assert check_reviewer(expired, WORLD, NOW - timedelta(seconds=1)).warnings == ()


# ── environments ──────────────────────────────────────────────────────────────────────────────────


def test_more_signatures_than_people_is_a_warning_until_registration_closes():
    too_many = environment("x", required=3)
    early, late = (
        check_environment(too_many, WORLD, closed=closed, now=NOW) for closed in (False, True)
    )
    assert (len(early.errors), len(early.warnings)) == (0, 1)
    assert (len(late.errors), len(late.warnings)) == (1, 0)
    assert "required is 3, and the number of eligible reviewers is 2 (alice, bob)" in late.errors[0]
    assert (
        len(check_environment(environment("x", required=2), WORLD, closed=True, now=NOW).errors)
        == 1
    ), "nobody signs for themselves"


HARD = SoftwareAuthenticator()
EXPIRED = replace(person("old"), keys=(ReviewerKey("k", key_of("old").public_key, NOW),))
PEOPLE = snapshot(
    person("a", teams=("sre",)),
    person("b", teams=("web", "sre"), keys=(HARD,)),
    person("c", keys=()),
    EXPIRED,
    replace(person("e"), keys=(ReviewerKey("k", "rubbish"),)),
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
def test_who_could_sign(rules, people):
    assert able_to_sign(replace(environment(), approvals=rules), PEOPLE, NOW) == people
    if "a" in people:
        assert "old" in able_to_sign(
            replace(environment(), approvals=ApprovalRules()), PEOPLE, NOW - timedelta(seconds=1)
        )


def test_one_person_with_two_reviewers_is_one_who_could_sign():
    twins = snapshot(person("bob"), person("bob-2", usernames=("Bob@Example.com",)))
    assert able_to_sign(environment(), twins, NOW) == ("bob",)


BROAD = snapshot(
    environment(),
    person("bob"),
    identity("x", account("agents", "*"), group("ai"), named("kiro-*")),
)


@pytest.mark.parametrize(
    ("new", "why"),
    [
        (
            environment("x", exceptions=(account("agents", "kiro"),)),
            "Agents cannot be exempted",
        ),
        (
            environment("x", exceptions=(account("agents", "*"),)),
            "Agents cannot be exempted",
        ),
        (environment("x", exceptions=(group("ai"),)), "Agents cannot be exempted"),
        (environment("x", exceptions=(named("kiro-7"),)), "Agents cannot be exempted"),
        (environment("x", exceptions=(named("Kiro-7"),)), "Agents cannot be exempted"),
        (environment("x", exceptions=(named("kiro-*"),)), "Agents cannot be exempted"),
        (
            environment("x", selector=Selector({"kube-countersign.dev/agent": "kiro"})),
            "a label that Countersign writes itself",
        ),
        (
            environment(
                "x",
                selector=Selector({}, (Requirement("kube-countersign.dev/protected", "Exists"),)),
            ),
            "writes itself",
        ),
        (environment("x", resources=(GroupResource("", "namespaces"),)), "already protected"),
        (
            environment("x", resources=(GroupResource("kube-countersign.dev", "approvals"),)),
            "already protected",
        ),
        (
            environment("x", ProtectFrom.EVERYONE, resources=(GroupResource("", "pods"),)),
            "Kubelets could then never finish deleting a pod",
        ),
    ],
)
def test_an_environment_is_refused(new, why):
    errors = check_environment(new, BROAD, closed=False, now=NOW).errors
    assert any(why in error for error in errors), errors


@pytest.mark.parametrize(
    "new",
    [
        environment(
            "x",
            ProtectFrom.EVERYONE,
            exceptions=(account("ci", "deployer"), group("ops"), named("bob@*")),
        ),
        environment(
            "x",
            selector=Selector({"team": "payments"}),
            resources=(GroupResource("argoproj.io", "applications"),),
        ),
        environment(),
    ],
)
def test_an_environment_that_is_well(new):
    found = check_environment(new, replace(BROAD, reviewers=PEOPLE.reviewers), closed=True, now=NOW)
    assert (found.errors, found.warnings) == ((), ())


def test_one_person_may_have_to_sign_where_another_can_ask():
    world = snapshot(environment(), person("alice"), person("bob", teams=("dba",)))
    found = check_environment(environment("x", teams=("dba",)), world, closed=True, now=NOW)
    assert (found.errors, len(found.warnings)) == ((), 1)


WITHOUT_DEFAULT = snapshot(environment("other"), person("bob"))
AFTER_REQUESTS = replace(WITHOUT_DEFAULT, reviewers={}, requests={"x": change_request()})


@pytest.mark.parametrize(
    ("new", "world", "refused"),
    [
        (environment(), WITHOUT_DEFAULT, True),
        (environment(registration=Registration.OPEN), WITHOUT_DEFAULT, True),
        (environment(), AFTER_REQUESTS, True),
        (environment(registration=Registration.CLOSED), WITHOUT_DEFAULT, False),
        (environment("more"), WITHOUT_DEFAULT, False),
        (environment(), replace(WITHOUT_DEFAULT, reviewers={}), False),
        (environment(), WORLD, False),
    ],
)
def test_default_cannot_be_written_anew_with_registration_open(new, world, refused):
    errors = check_environment(new, world, closed=False, now=NOW).errors
    assert any("register Reviewers without approval again" in error for error in errors) is refused
