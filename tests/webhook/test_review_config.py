"""Writes to identities, reviewers and environments: what is refused, what is held, what passes."""

from dataclasses import replace

import pytest

from countersign.decision.request import Operation
from countersign.decision.response import Reason
from tests.support.objects import HOUR, key_of, user
from tests.support.replicas import KIRO_USER, request_in, reviewer_spec

ADMIN = user("erin@example.com", "system:authenticated")
DEPLOYER = user("system:serviceaccount:flux-system:kustomize-controller")
CLOSED = {"registration": "Closed"}


def spec(**members):
    def change(document):
        document["spec"].update(members)
        document["metadata"]["generation"] += 1

    return change


# ── agents ────────────────────────────────────────────────────────────────────────────────────────

AGENT_WRITES = [
    ("reviewers", "mallory", reviewer_spec("mallory")),
    ("agentidentities", "kiro", None),
    ("protectedenvironments", "default", spec(protectFrom="Everyone")),
]


@pytest.mark.parametrize(("plural", "name", "change"), AGENT_WRITES)
def test_agents_never_write_them(story, plural, name, change):
    story.change(
        "protectedenvironments",
        "default",
        **{"except": [{"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"}]},
    )
    answer = story.write(plural, name, change, by=KIRO_USER)
    assert (answer.allowed, answer.reason) == (False, Reason.FORBIDDEN)
    assert "even with approval" in answer.message
    assert story.world.requests() == []


def test_what_an_agent_writes_need_not_even_be_readable(story):
    assert story.write("reviewers", "x", {"nonsense": 1}, by=KIRO_USER).reason is Reason.FORBIDDEN


# ── registration ──────────────────────────────────────────────────────────────────────────────────


def test_it_stays_closed_whatever_becomes_of_the_signature(story):
    story.sign(request_in(story.delete()))
    story.wait(48 * HOUR)
    assert story.write("reviewers", "bob", None, by=ADMIN).allowed
    assert (
        story.write("reviewers", "mallory", reviewer_spec("mallory"), by=ADMIN).reason
        is Reason.PENDING
    )
    story.world.delete("protectedenvironments", "default")
    forbidden = story.write("reviewers", "mallory", reviewer_spec("mallory"), by=ADMIN)
    assert forbidden.reason is Reason.FORBIDDEN
    assert "helm upgrade" in forbidden.message


def test_a_registration_that_was_signed_for_passes_once(story):
    story.change("protectedenvironments", "default", **CLOSED)
    more = spec(keys=[{"name": n, "publicKey": key_of(n).public_key} for n in ("bob", "second")])
    request = request_in(story.write("reviewers", "bob", more, by=ADMIN))
    assert story.world.snapshot().requests[request].required == 2, "the admin is nobody registered"
    assert any("keys" in line for line in story.world.snapshot().requests[request].change.lines)
    assert story.sign(request, "alice").allowed
    assert story.sign(request, "carol").allowed
    other = spec(keys=[{"name": n, "publicKey": key_of(n).public_key} for n in ("bob", "third")])
    assert story.write("reviewers", "bob", other, by=ADMIN).reason is Reason.PENDING, "another key"
    assert story.write("reviewers", "bob", more, by=ADMIN).reason is Reason.APPROVED
    fewer = spec(keys=[{"name": "bob", "publicKey": key_of("bob").public_key}])
    assert story.write("reviewers", "bob", fewer, by=ADMIN).allowed
    assert story.write("reviewers", "bob", more, by=ADMIN).reason is Reason.PENDING, (
        "the generation is another"
    )


def test_a_generated_name_is_refused_where_it_would_have_to_be_signed_for(story):
    assert story.write(
        "reviewers", "dave-x7", reviewer_spec("dave"), by=ADMIN, generate=True
    ).allowed
    story.change("protectedenvironments", "default", **CLOSED)
    answer = story.write("reviewers", "frank-x7", reviewer_spec("frank"), by=ADMIN, generate=True)
    assert answer.reason is Reason.FORBIDDEN
    assert "metadata.name" in answer.message
    assert story.world.requests() == []


# ── refused at creation ───────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(
    ("plural", "body", "why"),
    [
        (
            "agentidentities",
            {"sponsors": ["alice"], "subjects": [{"kind": "User", "name": "bob@example.com"}]},
            "is also the Reviewer bob",
        ),
        ("reviewers", reviewer_spec("bob"), "Remove it from one of the two Reviewers"),
        ("protectedenvironments", {"protectFrom": "Nobody"}, "protectFrom"),
    ],
)
def test_what_is_refused_with_a_sentence(story, plural, body, why):
    answer = story.write(plural, "x", body, by=ADMIN)
    assert (answer.allowed, answer.reason, answer.code) == (False, Reason.INVALID, 422)
    assert why in answer.message


def test_what_is_ill_formed_is_never_put_up_for_signing(story):
    story.environment("prod", protectFrom="People", approvals={"required": 2})
    kiro = {"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"}
    answer = story.write(
        "protectedenvironments",
        "prod",
        spec(approvals={"required": 1}, **{"except": [kiro]}),
        by=ADMIN,
    )
    assert answer.reason is Reason.INVALID
    assert story.world.requests() == []


def test_more_signatures_than_people(story):
    early = story.write(
        "protectedenvironments",
        "a",
        {"protectFrom": "Agents", "approvals": {"required": 9}},
        by=ADMIN,
    )
    assert early.allowed
    assert "required is 9, and the number of eligible reviewers is 3" in early.warnings[0]
    story.change("protectedenvironments", "default", **CLOSED)
    late = story.write(
        "protectedenvironments",
        "b",
        {"protectFrom": "Agents", "approvals": {"required": 9}},
        by=ADMIN,
    )
    assert late.reason is Reason.INVALID


def test_what_was_wrong_before_does_not_stop_another_change(story):
    story.change("protectedenvironments", "default", **CLOSED)
    story.environment("old", approvals={"required": 9})
    assert story.write(
        "protectedenvironments", "old", spec(approvals={"required": 9}, ownWork="1h"), by=ADMIN
    ).allowed
    worse = story.write("protectedenvironments", "old", spec(approvals={"required": 10}), by=ADMIN)
    assert worse.reason is Reason.INVALID


def test_an_old_object_that_cannot_be_read_is_a_refusal(story):
    new = story.world.get("protectedenvironments", "default")
    old = {**(new or {}), "spec": {"protectFrom": "Somebody"}}
    asked = story.world.review(
        ADMIN, Operation.UPDATE, "protectedenvironments", "default", old=old, new=new
    )
    assert not story.main.ask(asked).allowed


@pytest.mark.parametrize("who", [ADMIN, DEPLOYER])
def test_what_is_not_ours_to_judge_is_refused(story, who):
    for plural in ("changerequests", "approvals"):
        old = {"metadata": {"name": "x", "uid": "u"}, "spec": {}}
        for operation in (Operation.UPDATE, Operation.DELETE):
            assert (
                story.main.ask(
                    story.world.review(who, operation, plural, "x", old=old, new=old)
                ).reason
                is Reason.UNKNOWN
            )


def test_who_is_held_back_is_told_what_may_be_wrong_all_the_same(story):
    """The statement that people sign shows the name escaped; whoever asks reads why it is odd."""
    story.change("protectedenvironments", "default", **CLOSED)
    twin = reviewer_spec("twin", usernames=["b\u043eb@example.com"], keys=[])
    answer = story.write("reviewers", "twin", twin, by=ADMIN)
    assert answer.reason is Reason.PENDING
    assert any("only by characters that look alike" in warning for warning in answer.warnings)


def test_whoever_writes_is_told_whose_key_it_is_and_what_is_taken_away(story):
    """A mutating policy of somebody else's may have changed what the person sent."""
    registered = story.write("reviewers", "dave", reviewer_spec("dave"), by=ADMIN)
    assert registered.allowed
    assert any(
        "dave can now approve with the key" in warning and "SHA256:" in warning
        for warning in registered.warnings
    ), registered.warnings
    weakened = story.write("protectedenvironments", "default", spec(mode="Audit"), by=ADMIN)
    assert weakened.allowed
    assert "countersign: this removes protection: it changes to Audit mode" in weakened.warnings


def test_what_is_refused_would_and_does_not(story):
    story.change("protectedenvironments", "default", protectFrom="People", **CLOSED)
    for plural, name, change, told in (
        (
            "reviewers",
            "dave",
            reviewer_spec("dave"),
            "dave could approve with the key main SHA256:",
        ),
        (
            "protectedenvironments",
            "default",
            spec(mode="Audit"),
            "this would remove protection: it changes to Audit mode",
        ),
    ):
        refused = story.write(plural, name, change, by=ADMIN)
        assert refused.reason is Reason.PENDING
        assert any(told in warning for warning in refused.warnings), refused.warnings
        assert not any(
            "from now on" in warning or "this removes" in warning for warning in refused.warnings
        )


def test_a_dry_run_would_too(story):
    document = {"metadata": {"name": "dave"}, "spec": reviewer_spec("dave")}
    answer = story.main.ask(
        replace(
            story.world.review(ADMIN, Operation.CREATE, "reviewers", "dave", new=document),
            dry_run=True,
        )
    )
    assert answer.allowed
    assert any("dave could approve with the key" in warning for warning in answer.warnings), (
        answer.warnings
    )


def test_a_field_without_effect_is_taken_and_named(story):
    answer = story.write(
        "protectedenvironments",
        "more",
        {"protectFrom": "Agents", "whenAgentsCanImpersonate": "Widen"},
        by=ADMIN,
    )
    assert answer.allowed
    assert any(
        "whenAgentsCanImpersonate has no effect" in warning for warning in answer.warnings
    ), answer.warnings
    assert not any(
        "no effect" in warning
        for warning in story.write(
            "protectedenvironments", "else", {"protectFrom": "Agents"}, by=ADMIN
        ).warnings
    )
