"""Only an agent's sponsors, and users who cannot approve, may get a token of its ServiceAccount."""

import json
from dataclasses import replace

import pytest

from countersign.api.types import Meta, Mode, Reviewer, Subject, SubjectKind
from countersign.policies.agent_tokens import NAME
from countersign.policies.shards import MAX_SHARD_NAMES
from tests.policies._cluster import (
    ADMIN,
    AGENT_LABELS,
    ALICE,
    DEFAULT,
    DEPLOYER,
    IDENTITIES,
    KIRO,
    ROGUE,
    SITE,
)
from tests.support.admission import (
    SimulatedRequest,
    collect_denials,
    list_matching_admission_objects,
)
from tests.support.agent_rules import compile_admission_objects
from tests.support.objects import build_account_subject, build_identity

BOB, CAROL = "bob@example.com", "carol@example.com"
REVIEWERS = (
    Reviewer(Meta("alice"), (ALICE, "alice-admin")),
    Reviewer(Meta("bob"), (BOB,)),
    Reviewer(Meta("carol"), (CAROL,)),
)
KUBELET = "system:node:worker-1"


def build_token_policies(*identities, reviewers=REVIEWERS):
    return tuple(
        guard
        for guard in compile_admission_objects(
            SITE, identities or IDENTITIES, (DEFAULT,), reviewers
        )
        if guard.name == NAME
    )


ALL = build_token_policies()


def build_token_request(user, name, place="agents"):
    return SimulatedRequest(
        user, "CREATE", "serviceaccounts/token", {"spec": {}}, namespace=place, name=name
    )


def build_token_secret_request(
    user, account, operation="CREATE", kind="kubernetes.io/service-account-token"
):
    body = {
        "metadata": {"name": "x", "annotations": {"kubernetes.io/service-account.name": account}},
        "type": kind,
    }
    return SimulatedRequest(
        user,
        operation,
        "secrets",
        body,
        body if operation == "UPDATE" else None,
        namespace="agents",
        name="x",
    )


def test_reviewer_is_denied_tokens_of_agents_they_do_not_sponsor():
    for asked in (
        build_token_request(BOB, "kiro"),
        build_token_request(CAROL, "rogue"),
        build_token_secret_request(BOB, "kiro"),
        build_token_secret_request(BOB, "kiro", "UPDATE"),
    ):
        [said] = collect_denials(ALL, asked)
        assert "Ask a sponsor of this agent" in said


def test_sponsor_gets_agent_tokens_under_any_of_their_usernames():
    for asked in (
        build_token_request(ALICE, "kiro"),
        build_token_request("alice-admin", "kiro"),
        build_token_request(BOB, "rogue"),
        build_token_secret_request(ALICE, "kiro"),
    ):
        assert collect_denials(ALL, asked) == []


def test_sponsor_can_be_named_by_username():
    by_username = replace(IDENTITIES[0], sponsors=("alice-admin",))
    assert (
        collect_denials(build_token_policies(by_username), build_token_request(ALICE, "kiro")) == []
    )
    assert collect_denials(build_token_policies(by_username), build_token_request(BOB, "kiro"))


def test_reviewer_usernames_match_case_insensitively():
    shouted = replace(IDENTITIES[0], sponsors=("Alice-Admin",))
    assert (
        collect_denials(build_token_policies(shouted), build_token_request(ALICE.title(), "kiro"))
        == []
    )
    assert collect_denials(build_token_policies(shouted), build_token_request(BOB.title(), "kiro"))


@pytest.mark.parametrize("user", [ADMIN, DEPLOYER, KIRO, KUBELET, "somebody@example.com"])
def test_non_reviewers_are_not_denied_agent_tokens(user):
    assert (
        collect_denials(ALL, build_token_request(user, "kiro"))
        == collect_denials(ALL, build_token_secret_request(user, "kiro"))
        == []
    )


def test_reviewers_may_get_non_agent_tokens_and_create_opaque_secrets():
    for asked in (
        build_token_request(BOB, "builder"),
        build_token_secret_request(BOB, "builder"),
        build_token_secret_request(BOB, "kiro", kind="Opaque"),
    ):
        assert collect_denials(ALL, asked) == []


def test_token_policy_is_evaluated_only_in_namespaces_with_agents():
    whole = compile_admission_objects(SITE, IDENTITIES, (DEFAULT,), REVIEWERS)
    assert NAME in list_matching_admission_objects(whole, build_token_request(KUBELET, "default"))
    assert NAME not in list_matching_admission_objects(
        whole, build_token_request(KUBELET, "default", "shop")
    )
    assert build_token_policies(IDENTITIES[2]) == build_token_policies(reviewers=()) == ()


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
def test_token_policy_applies_for_every_kind_of_agent_subject(subject):
    whole = build_token_policies(build_identity("all", subject))
    assert collect_denials(whole, build_token_request(BOB, "kiro"))
    assert collect_denials(whole, build_token_request(ALICE, "kiro")) == []
    assert collect_denials(whole, build_token_secret_request(BOB, "kiro", kind="Opaque")) == [], (
        "a Secret without a token is nobody's account"
    )


def test_sponsor_of_any_agent_identity_that_matches_a_serviceaccount_may_get_its_token():
    """No sponsor of the account can approve its requests (docs/reference/decision-rules.md), whichever identity names
    them.
    """
    whole = build_token_policies(
        IDENTITIES[0],
        build_identity("fleet", build_account_subject("agents", "*"), sponsors=("bob",)),
    )
    assert (
        collect_denials(whole, build_token_request(BOB, "kiro"))
        == collect_denials(whole, build_token_request(ALICE, "kiro"))
        == []
    )
    assert collect_denials(whole, build_token_request(CAROL, "kiro"))


def test_token_policy_only_warns_when_no_environment_enforces():
    trial = compile_admission_objects(
        SITE, IDENTITIES, (replace(DEFAULT, mode=Mode.AUDIT),), REVIEWERS
    )
    [binding] = [guard for guard in trial if guard.name == NAME and guard.kind.endswith("Binding")]
    assert binding.body["spec"]["validationActions"] == ["Warn", "Audit"]


def test_token_policy_scales_to_thousands_of_agents_and_reviewers():
    many = [
        build_identity(f"a{index:05}", sponsors=("alice", f"r{index % 3000}"))
        for index in range(MAX_SHARD_NAMES * 4)
    ]
    people = (
        *REVIEWERS,
        *(Reviewer(Meta(f"r{index}"), (f"reviewer-{index}@example.com",)) for index in range(3000)),
    )
    whole = build_token_policies(*many, reviewers=people)
    last = f"a{MAX_SHARD_NAMES * 4 - 1:05}"
    assert (
        collect_denials(whole, build_token_request(ALICE, last))
        == collect_denials(whole, build_token_request("reviewer-2999@example.com", last))
        == []
    )
    assert collect_denials(whole, build_token_request(BOB, last))
    assert collect_denials(whole, build_token_request(KUBELET, last)) == []
    [spec] = [guard.body["spec"] for guard in whole if not guard.kind.endswith("Binding")]
    assert (
        max(
            len(each["expression"])
            for each in [*spec["variables"], *spec["matchConditions"], *spec["validations"]]
        )
        < 100_000
    )
    assert len(json.dumps(spec)) < 1_500_000


# --- agents acting as other agents ---


def build_all_policies(*identities):
    return compile_admission_objects(SITE, identities or IDENTITIES, (DEFAULT,))


def build_pod_request(user, account):
    body = {
        "metadata": {"name": "x", "labels": AGENT_LABELS},
        "spec": {"serviceAccountName": account, "containers": []},
    }
    return SimulatedRequest(user, "CREATE", "pods", body, namespace="agents", name="x")


@pytest.mark.parametrize(
    "ask", [build_token_request, build_token_secret_request, build_pod_request]
)
def test_agent_cannot_act_as_another_agent(ask):
    built = build_all_policies()
    for user, name in ((KIRO, "kiro"), (ROGUE, "rogue"), (KIRO, "builder"), (ROGUE, "builder")):
        assert collect_denials(built, ask(user, name)) == []
    for user, name in ((ROGUE, "kiro"), (KIRO, "rogue")):
        [said] = collect_denials(built, ask(user, name))
        assert "could then approve their own agent" in said
    for user in (ADMIN, ALICE, BOB, DEPLOYER, KUBELET):
        assert collect_denials(built, ask(user, "kiro")) == []


def test_serviceaccounts_of_one_agent_identity_count_as_one_agent():
    both = replace(IDENTITIES[0], subjects=(*IDENTITIES[0].subjects, *IDENTITIES[1].subjects))
    assert (
        collect_denials(build_all_policies(both), build_token_request(ROGUE, "kiro"))
        == collect_denials(build_all_policies(both), build_token_request(KIRO, "rogue"))
        == []
    )
    assert collect_denials(
        build_all_policies(both, IDENTITIES[1]), build_token_request(ROGUE, "kiro")
    ), "others may sign for rogue as what else it is"
