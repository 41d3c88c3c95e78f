"""Tests for which Approvals count, and which may be created (docs/reference/decision-rules.md, Signatures, Quorum and
its time).
"""

from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import (
    Approval,
    Cluster,
    Meta,
    Requester,
    ReviewerKey,
    Subject,
    SubjectKind,
)
from countersign.decision.identify import Agent, Human, Machine
from countersign.decision.new_approval import validate_new_approval
from countersign.decision.quorum import (
    MAX_APPROVALS,
    RequestPhase,
    count_approvals,
)
from countersign.decision.votes import ApprovalFault, ApprovalRefused
from countersign.signatures.ssh_signature import REJECT
from tests.decision._signed import (
    BOTH,
    LATER,
    ONE,
    PEOPLE,
    SRE,
    TEAMS,
    TWO,
    WEB,
    compute_request_state,
)
from tests.support import sshkeygen
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import (
    HOUR,
    KIRO,
    NOW,
    build_account_subject,
    build_approval,
    build_change_request,
    build_environment,
    build_identity,
    build_person,
    build_snapshot,
    build_user_info,
    get_software_key,
)

BOB = build_user_info("bob@example.com")


# ── A single Approval ──


def build_reviewer_with_expiring_key(at):
    return replace(
        build_person("bob"), keys=(ReviewerKey("old", get_software_key("bob").public_key, at),)
    )


TAMPERED = replace(ONE, environments=())
FOREIGN = build_change_request(cluster=Cluster("prod-eu-1", "another"))


OTHER = build_change_request(
    requester=Requester(
        "system:serviceaccount:agents:rogue",
        "system:serviceaccount:agents:rogue",
        ("rogue",),
        ("alice",),
    )
)


EARLIER = build_change_request(target=replace(ONE.target, uid="the-namespace-before"))
LAST_ROUND = build_change_request(round=2)
BY_BOB = build_change_request(requester=Requester("bob@example.com", "bob@example.com"))
HARDWARE = SoftwareAuthenticator()
UNTOUCHED = HARDWARE.sign(ONE.statement.encode(), "approve@kube-countersign.dev", flags=0)
MARKED = build_identity("marks", Subject(SubjectKind.USER, "bob@*"), sponsors=("zoe",))


COUNTING = [
    ("a reviewer's", ONE, (build_approval(ONE),)),
    ("in the last second", ONE, (build_approval(ONE, at=ONE.expires_at),)),
    ("by a key that has a second to live", ONE, (build_approval(ONE), build_reviewer_with_expiring_key(LATER + timedelta(seconds=1)))),
    ("by a hardware key", ONE, (build_approval(ONE, key=HARDWARE), build_person("bob", keys=(HARDWARE,)))),
    ("by a hardware key where one is needed", ONE,
     (build_approval(ONE, key=HARDWARE), build_person("bob", keys=(HARDWARE,)), build_environment(hardware_keys_only=True),
      replace(build_person("carol"), keys=(ReviewerKey("broken", "ssh-ed25519 !"),)))),
    ("by the second of two keys", ONE, (build_approval(ONE), build_person("bob", keys=(get_software_key("other"), get_software_key("bob"))))),
    ("beside a registered key that cannot be read", ONE, (
        build_approval(ONE), replace(build_person("bob"), keys=(ReviewerKey("broken", "ssh-ed25519 !"), *build_person("bob").keys)),
    )),
]  # fmt: skip


NOT_COUNTING = [
    ("created after expiry", ONE, (build_approval(ONE, at=ONE.expires_at + timedelta(seconds=1)),), "after the change request expired"),
    ("without a time", ONE, (replace(build_approval(ONE), meta=Meta("x")),), "after the change request expired"),
    ("by nobody registered", ONE, (build_approval(ONE, "nobody"),), "no Reviewer 'nobody'"),
    ("by a sponsor", ONE, (build_approval(ONE, "alice"), *PEOPLE), "is a sponsor"),
    ("by a sponsor whom the spec names by username", build_change_request(requester=replace(ONE.requester, sponsors=("bob@example.com",))),
     (), "is a sponsor"),
    ("by a sponsor who has no username", ONE, (build_approval(ONE, "alice"), replace(build_person("alice"), usernames=())), "is a sponsor"),
    ("by a Reviewer who has a sponsor's other username", ONE,
     (build_identity(sponsors=("zoe@example.com",)), build_person("zoe", usernames=("zoe@example.com", "bob@example.com")), build_person("bob")), "is a sponsor"),
    ("by somebody who is a sponsor now", ONE, (build_approval(ONE), build_identity(sponsors=("alice", "bob"))), "is a sponsor"),
    ("by the sponsor of a second identity of that agent", ONE,
     (build_approval(ONE), build_identity(), build_identity("second", build_account_subject("agents", "*"), sponsors=("bob",))), "is a sponsor"),
    ("by the sponsor of an identity that only the request names", build_change_request(requester=replace(ONE.requester, agents=("gone", "team"))),
     (build_identity("team", Subject(SubjectKind.GROUP, "g"), sponsors=("bob@example.com",)),), "is a sponsor"),
    ("by the requester", BY_BOB, (), "requested this change"),
    ("by the requester under another username", BY_BOB, (build_person("bob", usernames=("bob@example.com", "oidc:bob")),), "requested this change"),
    ("by a sponsor whom the spec names in other letters", build_change_request(requester=replace(ONE.requester, sponsors=("Bob@Example.com",))),
     (), "is a sponsor"),
    ("by a sponsor who is registered in another Unicode form", ONE,
     (build_approval(ONE), build_person("bob", usernames=("bjo\u0308rn@example.com",)), build_identity(sponsors=("BJ\u00d6RN@example.com",))), "is a sponsor"),
    ("by the requester in other letters", BY_BOB, (build_person("bob", usernames=("BOB@example.com",)),), "requested this change"),
    ("by an agent's username in other letters", ONE, (build_approval(ONE), build_person("bob", usernames=("Bob@Example.com",)), MARKED), "belongs to an agent"),
    ("by a machine's username in other letters", ONE, (build_approval(ONE), build_person("bob", usernames=("System:node:a",))), "does not belong to a person"),
    ("by a cloud provider's username", ONE, (build_person("bob", usernames=("aksService",)),), "does not belong to a person"),
    ("by an agent's username", ONE, (build_approval(ONE), MARKED, build_identity()), "belongs to an agent"),
    ("by somebody who is an agent under another username", ONE,
     (build_approval(ONE), build_person("bob", usernames=("oidc:bob", "bob@example.com")), MARKED, build_identity()), "belongs to an agent"),
    ("by a machine's username", ONE, (build_approval(ONE), build_person("bob", usernames=("bob", "system:serviceaccount:a:b"))), "does not belong to a person"),
    ("by a key of somebody else", ONE, (build_approval(ONE, key=get_software_key("carol")),), "is not registered for bob"),
    ("by a key taken away", ONE, (build_approval(ONE), build_person("bob", keys=())), "is not registered for bob"),
    ("by a key that has expired this second", ONE, (build_approval(ONE), build_reviewer_with_expiring_key(LATER)), "expired at"),
    ("for another text", ONE, (build_approval(ONE, text=ONE.statement + "x"),), "does not match the text"),
    ("for another agent's request", ONE, (build_approval(ONE, text=OTHER.statement),), "does not match the text"),
    ("for another object of that name", ONE, (build_approval(ONE, text=EARLIER.statement),), "does not match the text"),
    ("for another round", ONE, (build_approval(ONE, text=LAST_ROUND.statement),), "does not match the text"),
    ("for another cluster", ONE, (build_approval(ONE, text=FOREIGN.statement),), "does not match the text"),
    ("of a request of another cluster", FOREIGN, (), "belongs to another cluster"),
    ("of a tampered request", TAMPERED, (), "contradicts its other fields"),
    ("of a request with a planted statement", replace(ONE, statement=OTHER.statement), (build_approval(ONE, text=OTHER.statement),),
     "contradicts its other fields"),
    ("a rejection's signature", ONE, (build_approval(ONE, namespace=REJECT),), "not for approve@kube-countersign.dev"),
    ("a signature of another program", ONE, (build_approval(ONE, namespace="git"),), "not for approve@kube-countersign.dev"),
    ("a forged rejection", ONE, (build_approval(ONE, verdict=ReviewerVerdict.REJECT, text="x"),), "does not match the text"),
    ("rubbish", ONE, (replace(build_approval(ONE), signature="rubbish"),), "cannot be read"),
    ("by a hardware key nobody touched", ONE, (replace(build_approval(ONE), signature=UNTOUCHED), build_person("bob", keys=(HARDWARE,))),
     "without a touch"),
    ("of another team", ONE, (build_approval(ONE), build_environment(teams=("sre",)), build_person("bob", teams=("web",))), "none of the teams"),
    ("by software where hardware is needed", ONE, (build_approval(ONE), build_environment(hardware_keys_only=True)), "only SSH hardware keys"),
]  # fmt: skip


@pytest.mark.parametrize(
    ("request_", "objects"), [pytest.param(*row[1:], id=row[0]) for row in COUNTING]
)
def test_valid_approval_counts_towards_the_quorum(request_, objects):
    found = compute_request_state(request_, *objects)
    assert found.phase is RequestPhase.USABLE
    assert [vote.reviewer for vote in found.tally.votes] == ["bob"]


@pytest.mark.parametrize(
    ("request_", "objects", "why"), [pytest.param(*row[1:], id=row[0]) for row in NOT_COUNTING]
)
def test_invalid_approval_does_not_count_and_gets_an_explanation(request_, objects, why):
    if not any(isinstance(each, Approval) for each in objects):
        objects = (build_approval(request_), *objects)
    found = compute_request_state(request_, *objects)
    assert found.phase is RequestPhase.PENDING
    assert found.tally.votes == ()
    assert found.tally.usable_until is None
    (sentence,) = found.tally.invalid.values()
    assert why in sentence


def test_sponsor_cannot_approve_through_a_second_reviewer_object():
    """The AgentIdentity names one of the two Reviewers.

    The other has additional usernames, and shares one in a different case.
    """
    other = build_person("alice-2", usernames=("alice-2", "Alice@Example.com"))
    for sponsors in (("alice",), ("alice-2",)):
        found = compute_request_state(
            ONE,
            build_approval(ONE, "alice-2"),
            build_person("alice"),
            other,
            build_identity(sponsors=sponsors),
        ).tally
        assert found.votes == ()
        assert "and so cannot approve" in "".join(found.invalid.values())


def test_person_with_two_reviewer_objects_counts_once():
    """The usernames differ only in case, and each Reviewer was registered before the webhook knew
    the other.
    """
    twins = (build_person("bob"), build_person("bob-2", usernames=("Bob@Example.com",)))
    first, second = (
        build_approval(TWO, name="first"),
        build_approval(TWO, "bob-2", at=LATER, name="second"),
    )
    tally = compute_request_state(TWO, first, second, *twins).tally
    assert [vote.reviewer for vote in tally.votes] == ["bob"]
    assert tally.invalid == {
        "second": "bob has already approved, and each person counts once. Ask another reviewer."
    }
    assert (
        get_creation_fault(
            first, *twins, request=TWO, brought=second, creator=build_user_info("Bob@Example.com")
        )
        is ApprovalFault.AGAIN
    )


# ── The current requester ──

SHARED = build_change_request(
    requester=Requester("session-1", '["team/Group:g"]', ("team",), ("alice",))
)


@pytest.mark.parametrize(
    ("who", "counts"),
    [
        (Agent("session-2", ("team",), ("alice",), SHARED.requester.key), True),
        (Agent("session-2", ("team",), ("alice", "bob"), SHARED.requester.key), False),
        (Agent("bob@example.com", ("team",), ("alice",), SHARED.requester.key), False),
        (Agent("session-2", ("team",), ("bob@example.com",), SHARED.requester.key), False),
        (Human("bob@example.com", "bob"), False),
        (Human("Bob@Example.com", ""), False),
        (Machine("system:serviceaccount:a:b", builtin=False), False),
        (None, True),
    ],
)
def test_approval_by_the_current_requester_does_not_count(who, counts):
    """Agents that match only by glob or group share one act, so another session may use the
    approval that the first one requested.
    """
    team = build_identity("team", Subject(SubjectKind.GROUP, "g"))
    assert (
        compute_request_state(SHARED, build_approval(SHARED), team, who=who).phase
        is RequestPhase.USABLE
    ) is counts


# ── Eligible reviewers ──


def test_reviewer_accepted_by_any_one_environment_is_eligible():
    assert count_approvals(BOTH, build_snapshot(BOTH, SRE, WEB, *TEAMS), now=NOW).eligible == (
        "bob",
        "carol",
        "dave",
    )


def test_eligible_reviewers_exclude_those_whose_approval_would_not_count():
    request = build_change_request(environments=("a",))
    people = (
        build_person("alice", teams=("sre",)),  # Alice is the sponsor.
        build_person("bob", teams=("sre",)),
        build_person("carol", teams=("web",)),
        build_person("dave", teams=("sre",), keys=()),
        build_person("erin", teams=("web", "sre")),
        build_person("robot", teams=("sre",), usernames=("kiro-session",)),
    )
    agent = build_identity("sessions", Subject(SubjectKind.USER, "kiro-*"))
    assert count_approvals(
        request, build_snapshot(request, SRE, agent, build_identity(), *people), now=NOW
    ).eligible == (
        "bob",
        "erin",
    )
    gone = build_change_request(environments=("gone",))
    assert count_approvals(
        gone, build_snapshot(gone, SRE, agent, build_identity(), *people), now=NOW
    ).eligible == (
        "bob",
        "carol",
        "erin",
    )


# ── Creating an Approval ──


def get_creation_fault(*objects, request=ONE, brought=None, creator=BOB, now=LATER):
    with pytest.raises(ApprovalRefused) as refused:
        validate_new_approval(
            brought or build_approval(request),
            request,
            creator,
            build_snapshot(request, *objects),
            now,
        )
    assert str(refused.value).endswith(".")
    return refused.value.fault


def test_valid_approval_may_be_created():
    # The request need not be in the cache yet.
    validate_new_approval(build_approval(ONE), ONE, BOB, build_snapshot(), LATER)
    vote = validate_new_approval(build_approval(ONE), ONE, BOB, build_snapshot(ONE), LATER)
    assert (vote.reviewer, vote.key, vote.hardware) == ("bob", "key-0", False)
    validate_new_approval(
        build_approval(ONE, verdict=ReviewerVerdict.REJECT), ONE, BOB, build_snapshot(ONE), LATER
    )
    validate_new_approval(
        build_approval(ONE),
        ONE,
        build_user_info("oidc:bob"),
        build_snapshot(ONE, build_person("bob", usernames=("bob@example.com", "oidc:bob"))),
        LATER,
    )


def test_approval_signed_by_real_ssh_keygen_may_be_created():
    pair = sshkeygen.get_key_pair("ed25519/approval")
    bob = replace(build_person("bob"), keys=(ReviewerKey("real", pair.public_key),))
    signed = replace(
        build_approval(ONE),
        signature=pair.sign(ONE.statement.encode(), "approve@kube-countersign.dev"),
    )
    assert validate_new_approval(signed, ONE, BOB, build_snapshot(ONE, bob), LATER).key == "real"


Row = tuple[str, Callable[[], ApprovalFault], ApprovalFault]


REFUSED = [
    ("an agent brings it", lambda: get_creation_fault(creator=build_user_info(KIRO)), ApprovalFault.AGENT),
    ("an agent under a reviewer's name", lambda: get_creation_fault(build_identity("g", Subject(SubjectKind.GROUP, "ai")), creator=build_user_info("bob@example.com", "ai")), ApprovalFault.AGENT),
    ("a ServiceAccount brings it", lambda: get_creation_fault(creator=build_user_info("system:serviceaccount:ci:x")), ApprovalFault.SERVICE_ACCOUNT),
    ("a node brings it", lambda: get_creation_fault(creator=build_user_info("system:node:x")), ApprovalFault.SERVICE_ACCOUNT),
    ("a stranger brings it", lambda: get_creation_fault(creator=build_user_info("mallory")), ApprovalFault.STRANGER),
    ("another reviewer brings it", lambda: get_creation_fault(creator=build_user_info("carol@example.com")), ApprovalFault.NOT_THIS_REVIEWER),
    ("the sponsor signs", lambda: get_creation_fault(brought=build_approval(ONE, "alice"), creator=build_user_info("alice@example.com")), ApprovalFault.SPONSOR),
    ("a sponsor of now signs", lambda: get_creation_fault(build_identity(sponsors=("alice", "bob"))), ApprovalFault.SPONSOR),
    ("a sponsor of then signs", lambda: get_creation_fault(request=build_change_request(requester=replace(ONE.requester, sponsors=("bob",)))), ApprovalFault.SPONSOR),
    ("the requester signs", lambda: get_creation_fault(request=BY_BOB), ApprovalFault.REQUESTER),
    ("a tampered statement", lambda: get_creation_fault(request=TAMPERED), ApprovalFault.TAMPERED),
    ("another cluster", lambda: get_creation_fault(request=FOREIGN), ApprovalFault.OTHER_CLUSTER),
    ("the wrong team", lambda: get_creation_fault(build_environment(teams=("sre",))), ApprovalFault.WRONG_TEAM),
    ("the wrong team rejects", lambda: get_creation_fault(build_environment(teams=("sre",)), brought=build_approval(ONE, verdict=ReviewerVerdict.REJECT)), ApprovalFault.WRONG_TEAM),
    ("a software key where hardware is needed", lambda: get_creation_fault(build_environment(hardware_keys_only=True)), ApprovalFault.SOFTWARE_KEY),
    ("a key that is not registered", lambda: get_creation_fault(brought=build_approval(ONE, key=get_software_key("lost"))), ApprovalFault.UNKNOWN_KEY),
    ("a key that has expired", lambda: get_creation_fault(build_reviewer_with_expiring_key(LATER)), ApprovalFault.EXPIRED_KEY),
    ("an approval's signature under a rejection", lambda: get_creation_fault(brought=replace(build_approval(ONE), verdict=ReviewerVerdict.REJECT)), ApprovalFault.SIGNATURE),
    ("another text", lambda: get_creation_fault(brought=build_approval(ONE, text="x")), ApprovalFault.SIGNATURE),
    ("a malformed signature", lambda: get_creation_fault(brought=replace(build_approval(ONE), signature="x")), ApprovalFault.SIGNATURE),
    ("a second time", lambda: get_creation_fault(build_approval(TWO, name="first"), request=TWO), ApprovalFault.AGAIN),
    ("a second time, with another key", lambda: get_creation_fault(
        build_person("bob", keys=(get_software_key("bob"), get_software_key("spare"))), build_approval(TWO, name="first"), request=TWO, brought=build_approval(TWO, key=get_software_key("spare"))
    ), ApprovalFault.AGAIN),
    ("one too many", lambda: get_creation_fault(
        *(replace(build_approval(TWO, "carol", name="c"), meta=Meta(f"c-{number}", created=NOW)) for number in range(MAX_APPROVALS)), request=TWO
    ), ApprovalFault.CROWDED),
    ("after expiry", lambda: get_creation_fault(now=ONE.expires_at), ApprovalFault.ENDED),
    ("after a rejection", lambda: get_creation_fault(build_approval(ONE, "carol", verdict=ReviewerVerdict.REJECT)), ApprovalFault.ENDED),
    ("after the window has passed", lambda: get_creation_fault(build_approval(ONE, "carol", at=NOW), now=NOW + HOUR), ApprovalFault.ENDED),
    ("after the change was made", lambda: get_creation_fault(request=replace(build_change_request(operation="CREATE"), executed=True)), ApprovalFault.ENDED),
    ("after a later round was opened", lambda: get_creation_fault(replace(build_change_request(round=2), meta=Meta("next"))), ApprovalFault.ENDED),
]  # fmt: skip


@pytest.mark.parametrize(
    ("attempt", "fault"), [pytest.param(*row[1:], id=row[0]) for row in REFUSED]
)
def test_invalid_approval_is_denied_at_creation_with_a_specific_cause(attempt, fault):
    assert attempt() is fault


def test_denial_asks_for_a_hardware_key_only_if_the_reviewer_is_in_an_accepted_team():
    hard = build_environment("a", teams=("sre",), hardware_keys_only=True)
    assert (
        get_creation_fault(hard, WEB, build_person("bob", teams=("sre",)), request=BOTH)
        is ApprovalFault.SOFTWARE_KEY
    )
    assert (
        get_creation_fault(hard, WEB, build_person("bob", teams=("dba",)), request=BOTH)
        is ApprovalFault.WRONG_TEAM
    )


def test_username_in_different_case_cannot_approve_and_is_told_why():
    with pytest.raises(
        ApprovalRefused,
        match=r"Bob@Example\.com is not a username .* in the Reviewer bob, which has it with other upper and lower case letters",
    ):
        validate_new_approval(
            build_approval(ONE), ONE, build_user_info("Bob@Example.com"), build_snapshot(ONE), LATER
        )


def test_approval_for_a_nonexistent_request_is_denied():
    with pytest.raises(ApprovalRefused) as refused:
        validate_new_approval(build_approval(ONE), None, BOB, build_snapshot(), LATER)
    assert refused.value.fault is ApprovalFault.NO_REQUEST
