"""Who gets a token of an agent's account: its sponsors, and whoever cannot sign."""

import json
from dataclasses import replace

import pytest

from countersign.api.types import Meta, Mode, Reviewer, Subject, SubjectKind
from countersign.policies.agent_tokens import NAME
from countersign.policies.shards import SHARD_NAMES
from tests.policies._cluster import (
    ADMIN,
    ALICE,
    DEFAULT,
    DEPLOYER,
    IDENTITIES,
    KIRO,
    MARKED,
    ROGUE,
    SITE,
)
from tests.support.admission import Ask, paid_for, refusals
from tests.support.agent_rules import guards
from tests.support.objects import account, identity

BOB, CAROL = "bob@example.com", "carol@example.com"
REVIEWERS = (
    Reviewer(Meta("alice"), (ALICE, "alice-admin")),
    Reviewer(Meta("bob"), (BOB,)),
    Reviewer(Meta("carol"), (CAROL,)),
)
KUBELET = "system:node:worker-1"


def built(*identities, reviewers=REVIEWERS):
    return tuple(
        guard
        for guard in guards(SITE, identities or IDENTITIES, (DEFAULT,), reviewers)
        if guard.name == NAME
    )


ALL = built()


def token(user, name, place="agents"):
    return Ask(user, "CREATE", "serviceaccounts/token", {"spec": {}}, namespace=place, name=name)


def secret(user, account, operation="CREATE", kind="kubernetes.io/service-account-token"):
    body = {
        "metadata": {"name": "x", "annotations": {"kubernetes.io/service-account.name": account}},
        "type": kind,
    }
    return Ask(
        user,
        operation,
        "secrets",
        body,
        body if operation == "UPDATE" else None,
        namespace="agents",
        name="x",
    )


def test_a_reviewer_gets_no_token_of_anothers_agent():
    for asked in (
        token(BOB, "kiro"),
        token(CAROL, "rogue"),
        secret(BOB, "kiro"),
        secret(BOB, "kiro", "UPDATE"),
    ):
        [said] = refusals(ALL, asked)
        assert "Ask a sponsor of this agent" in said


def test_a_sponsor_does_under_each_username():
    for asked in (
        token(ALICE, "kiro"),
        token("alice-admin", "kiro"),
        token(BOB, "rogue"),
        secret(ALICE, "kiro"),
    ):
        assert refusals(ALL, asked) == []


def test_a_sponsor_may_be_named_by_a_username():
    by_username = replace(IDENTITIES[0], sponsors=("alice-admin",))
    assert refusals(built(by_username), token(ALICE, "kiro")) == []
    assert refusals(built(by_username), token(BOB, "kiro"))


def test_a_reviewer_in_other_letters_is_the_same_person():
    shouted = replace(IDENTITIES[0], sponsors=("Alice-Admin",))
    assert refusals(built(shouted), token(ALICE.title(), "kiro")) == []
    assert refusals(built(shouted), token(BOB.title(), "kiro"))


@pytest.mark.parametrize("user", [ADMIN, DEPLOYER, KIRO, KUBELET, "somebody@example.com"])
def test_nobody_else_is_refused(user):
    assert refusals(ALL, token(user, "kiro")) == refusals(ALL, secret(user, "kiro")) == []


def test_other_accounts_and_other_secrets():
    for asked in (
        token(BOB, "builder"),
        secret(BOB, "builder"),
        secret(BOB, "kiro", kind="Opaque"),
    ):
        assert refusals(ALL, asked) == []


def test_only_namespaces_with_agents_pay():
    whole = guards(SITE, IDENTITIES, (DEFAULT,), REVIEWERS)
    assert NAME in paid_for(whole, token(KUBELET, "default"))
    assert NAME not in paid_for(whole, token(KUBELET, "default", "shop"))
    assert built(IDENTITIES[2]) == built(reviewers=()) == ()


@pytest.mark.parametrize(
    "subject",
    [
        Subject(SubjectKind.SERVICE_ACCOUNT, "*", "agents"),
        Subject(SubjectKind.USER, "system:serviceaccount:agents:kiro"),
        Subject(SubjectKind.USER, "system:serviceaccount:agents:k*"),
        Subject(SubjectKind.USER, "system:serviceaccount:ag*"),
        Subject(SubjectKind.USER, "*:kiro"),
        Subject(SubjectKind.GROUP, "system:serviceaccounts:agents"),
        Subject(SubjectKind.GROUP, "system:serviceaccounts"),
    ],
)
def test_however_the_account_is_known(subject):
    whole = built(identity("all", subject))
    assert refusals(whole, token(BOB, "kiro"))
    assert refusals(whole, token(ALICE, "kiro")) == []
    assert refusals(whole, secret(BOB, "kiro", kind="Opaque")) == [], (
        "a Secret without a token is nobody's account"
    )


def test_sponsor_of_one_of_its_identities_is_enough():
    """None of its sponsors can sign for it (docs/rules.md), whichever identity names them."""
    whole = built(IDENTITIES[0], identity("fleet", account("agents", "*"), sponsors=("bob",)))
    assert refusals(whole, token(BOB, "kiro")) == refusals(whole, token(ALICE, "kiro")) == []
    assert refusals(whole, token(CAROL, "kiro"))


def test_while_nothing_is_enforced_it_only_warns():
    trial = guards(SITE, IDENTITIES, (replace(DEFAULT, mode=Mode.AUDIT),), REVIEWERS)
    [binding] = [guard for guard in trial if guard.name == NAME and guard.kind.endswith("Binding")]
    assert binding.body["spec"]["validationActions"] == ["Warn", "Audit"]


def test_of_very_many_agents_and_reviewers():
    many = [
        identity(f"a{index:05}", sponsors=("alice", f"r{index % 3000}"))
        for index in range(SHARD_NAMES * 4)
    ]
    people = (
        *REVIEWERS,
        *(Reviewer(Meta(f"r{index}"), (f"reviewer-{index}@example.com",)) for index in range(3000)),
    )
    whole = built(*many, reviewers=people)
    last = f"a{SHARD_NAMES * 4 - 1:05}"
    assert (
        refusals(whole, token(ALICE, last))
        == refusals(whole, token("reviewer-2999@example.com", last))
        == []
    )
    assert refusals(whole, token(BOB, last))
    assert refusals(whole, token(KUBELET, last)) == []
    [spec] = [guard.body["spec"] for guard in whole if not guard.kind.endswith("Binding")]
    assert (
        max(
            len(each["expression"])
            for each in [*spec["variables"], *spec["matchConditions"], *spec["validations"]]
        )
        < 100_000
    )
    assert len(json.dumps(spec)) < 1_500_000


# --- agents as other agents -------------------------------------------------------------------


def borrowing(*identities):
    return guards(SITE, identities or IDENTITIES, (DEFAULT,))


def pod(user, account):
    body = {
        "metadata": {"name": "x", "labels": MARKED},
        "spec": {"serviceAccountName": account, "containers": []},
    }
    return Ask(user, "CREATE", "pods", body, namespace="agents", name="x")


@pytest.mark.parametrize("ask", [token, secret, pod])
def test_an_agent_becomes_no_other(ask):
    built = borrowing()
    for user, name in ((KIRO, "kiro"), (ROGUE, "rogue"), (KIRO, "builder"), (ROGUE, "builder")):
        assert refusals(built, ask(user, name)) == []
    for user, name in ((ROGUE, "kiro"), (KIRO, "rogue")):
        [said] = refusals(built, ask(user, name))
        assert "could then approve their own agent" in said
    for user in (ADMIN, ALICE, BOB, DEPLOYER, KUBELET):
        assert refusals(built, ask(user, "kiro")) == []


def test_accounts_of_one_identity_are_one_agent():
    both = replace(IDENTITIES[0], subjects=(*IDENTITIES[0].subjects, *IDENTITIES[1].subjects))
    assert (
        refusals(borrowing(both), token(ROGUE, "kiro"))
        == refusals(borrowing(both), token(KIRO, "rogue"))
        == []
    )
    assert refusals(borrowing(both, IDENTITIES[1]), token(ROGUE, "kiro")), (
        "others may sign for rogue as what else it is"
    )
