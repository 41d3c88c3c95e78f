"""Writes to AgentIdentities, Reviewers and ProtectedEnvironments: which are denied, which require
approval, and which are allowed.
"""

from dataclasses import replace

import pytest

from countersign.decision.request import Operation
from countersign.decision.response import Reason
from tests.support.objects import HOUR, build_user_info, get_software_key
from tests.support.replicas import KIRO_USER, build_reviewer_spec, get_change_request_name

ADMIN = build_user_info("erin@example.com", "system:authenticated")
DEPLOYER = build_user_info("system:serviceaccount:flux-system:kustomize-controller")
CLOSED = {"registration": "Closed"}


def build_spec_update(**members):
    def update_spec(document):
        document["spec"].update(members)
        document["metadata"]["generation"] += 1

    return update_spec


# ── agents ────────────────────────────────────────────────────────────────────────────────────────

AGENT_WRITES = [
    ("reviewers", "mallory", build_reviewer_spec("mallory")),
    ("agentidentities", "kiro", None),
    ("protectedenvironments", "default", build_spec_update(protectFrom="Everyone")),
]


@pytest.mark.parametrize(("plural", "name", "change"), AGENT_WRITES)
def test_agents_can_never_write_our_custom_resources(story, plural, name, change):
    story.update_spec(
        "protectedenvironments",
        "default",
        **{"except": [{"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"}]},
    )
    answer = story.write(plural, name, change, by=KIRO_USER)
    assert (answer.allowed, answer.reason) == (False, Reason.FORBIDDEN)
    assert "even with approval" in answer.message
    assert story.world.list_change_requests() == []


def test_agents_malformed_custom_resource_is_denied_as_forbidden(story):
    assert story.write("reviewers", "x", {"nonsense": 1}, by=KIRO_USER).reason is Reason.FORBIDDEN


# ── registration ──────────────────────────────────────────────────────────────────────────────────


def test_adding_reviewers_keeps_needing_approval_after_the_first_approval_becomes_invalid(story):
    story.sign(get_change_request_name(story.delete()))
    story.wait(48 * HOUR)
    assert story.write("reviewers", "bob", None, by=ADMIN).allowed
    assert (
        story.write("reviewers", "mallory", build_reviewer_spec("mallory"), by=ADMIN).reason
        is Reason.PENDING
    )
    story.world.delete("protectedenvironments", "default")
    forbidden = story.write("reviewers", "mallory", build_reviewer_spec("mallory"), by=ADMIN)
    assert forbidden.reason is Reason.FORBIDDEN
    assert "helm upgrade" in forbidden.message


def test_approved_reviewer_update_is_allowed_only_once(story):
    story.update_spec("protectedenvironments", "default", **CLOSED)
    more = build_spec_update(
        keys=[{"name": n, "publicKey": get_software_key(n).public_key} for n in ("bob", "second")]
    )
    request = get_change_request_name(story.write("reviewers", "bob", more, by=ADMIN))
    assert story.world.snapshot().requests[request].required == 2, "the admin is nobody registered"
    assert any("keys" in line for line in story.world.snapshot().requests[request].change.lines)
    assert story.sign(request, "alice").allowed
    assert story.sign(request, "carol").allowed
    other = build_spec_update(
        keys=[{"name": n, "publicKey": get_software_key(n).public_key} for n in ("bob", "third")]
    )
    assert story.write("reviewers", "bob", other, by=ADMIN).reason is Reason.PENDING, "another key"
    assert story.write("reviewers", "bob", more, by=ADMIN).reason is Reason.APPROVED
    fewer = build_spec_update(
        keys=[{"name": "bob", "publicKey": get_software_key("bob").public_key}]
    )
    assert story.write("reviewers", "bob", fewer, by=ADMIN).allowed
    assert story.write("reviewers", "bob", more, by=ADMIN).reason is Reason.PENDING, (
        "the generation is another"
    )


@pytest.mark.parametrize("person", ["frank", "bob"], ids=["valid", "invalid"])
def test_generate_name_is_denied_when_the_creation_requires_approval(story, person):
    assert story.write(
        "reviewers", "dave-x7", build_reviewer_spec("dave"), by=ADMIN, generate=True
    ).allowed
    story.update_spec("protectedenvironments", "default", **CLOSED)
    answer = story.write(
        "reviewers", "frank-x7", build_reviewer_spec(person), by=ADMIN, generate=True
    )
    assert answer.reason is Reason.FORBIDDEN
    assert "metadata.name" in answer.message
    assert story.world.list_change_requests() == []


# ── denied at creation ────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(
    ("plural", "body", "why"),
    [
        (
            "agentidentities",
            {"sponsors": ["alice"], "subjects": [{"kind": "User", "name": "bob@example.com"}]},
            "is also the Reviewer bob",
        ),
        ("reviewers", build_reviewer_spec("bob"), "Remove it from one of the two Reviewers"),
        ("protectedenvironments", {"protectFrom": "Nobody"}, "protectFrom"),
    ],
)
def test_invalid_custom_resource_is_denied_with_422_and_a_reason(story, plural, body, why):
    answer = story.write(plural, "x", body, by=ADMIN)
    assert (answer.allowed, answer.reason, answer.code) == (False, Reason.INVALID, 422)
    assert why in answer.message


def test_invalid_custom_resource_never_opens_a_change_request(story):
    story.add_environment("prod", protectFrom="People", approvals={"required": 2})
    kiro = {"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"}
    answer = story.write(
        "protectedenvironments",
        "prod",
        build_spec_update(approvals={"required": 1}, **{"except": [kiro]}),
        by=ADMIN,
    )
    assert answer.reason is Reason.INVALID
    assert story.world.list_change_requests() == []


def test_requiring_more_approvals_than_reviewers_warns_during_setup_and_is_denied_later(story):
    early = story.write(
        "protectedenvironments",
        "a",
        {"protectFrom": "Agents", "approvals": {"required": 9}},
        by=ADMIN,
    )
    assert early.allowed
    assert "required is 9, and the number of eligible reviewers is 3" in early.warnings[0]
    story.update_spec("protectedenvironments", "default", **CLOSED)
    late = story.write(
        "protectedenvironments",
        "b",
        {"protectFrom": "Agents", "approvals": {"required": 9}},
        by=ADMIN,
    )
    assert late.reason is Reason.INVALID


def test_existing_validation_error_does_not_block_an_unrelated_update(story):
    story.update_spec("protectedenvironments", "default", **CLOSED)
    story.add_environment("old", approvals={"required": 9})
    assert story.write(
        "protectedenvironments",
        "old",
        build_spec_update(approvals={"required": 9}, ownWork="1h"),
        by=ADMIN,
    ).allowed
    worse = story.write(
        "protectedenvironments", "old", build_spec_update(approvals={"required": 10}), by=ADMIN
    )
    assert worse.reason is Reason.INVALID


def test_update_is_denied_if_the_stored_object_cannot_be_parsed(story):
    new = story.world.get("protectedenvironments", "default")
    old = {**(new or {}), "spec": {"protectFrom": "Somebody"}}
    asked = story.world.build_admission_request(
        ADMIN, Operation.UPDATE, "protectedenvironments", "default", old=old, new=new
    )
    assert not story.main.ask(asked).allowed


@pytest.mark.parametrize("who", [ADMIN, DEPLOYER])
def test_webhook_denies_updates_and_deletions_of_change_requests_and_approvals(story, who):
    for plural in ("changerequests", "approvals"):
        old = {"metadata": {"name": "x", "uid": "u"}, "spec": {}}
        for operation in (Operation.UPDATE, Operation.DELETE):
            assert (
                story.main.ask(
                    story.world.build_admission_request(
                        who, operation, plural, "x", old=old, new=old
                    )
                ).reason
                is Reason.UNKNOWN
            )


def test_write_that_requires_approval_still_gets_validation_warnings(story):
    """The statement that reviewers sign shows the name escaped, and the warning tells the requester
    why the name is suspicious.
    """
    story.update_spec("protectedenvironments", "default", **CLOSED)
    twin = build_reviewer_spec("twin", usernames=["b\u043eb@example.com"], keys=[])
    answer = story.write("reviewers", "twin", twin, by=ADMIN)
    assert answer.reason is Reason.PENDING
    assert any("only by characters that look alike" in warning for warning in answer.warnings)


def test_allowed_write_warns_about_added_keys_and_removed_protection(story):
    """A third party's mutating policy may have changed what the person sent."""
    registered = story.write("reviewers", "dave", build_reviewer_spec("dave"), by=ADMIN)
    assert registered.allowed
    assert any(
        "dave can now approve with the key" in warning and "SHA256:" in warning
        for warning in registered.warnings
    ), registered.warnings
    weakened = story.write(
        "protectedenvironments", "default", build_spec_update(mode="Audit"), by=ADMIN
    )
    assert weakened.allowed
    assert "countersign: this removes protection: it changes to Audit mode" in weakened.warnings


def test_warnings_of_a_denied_write_say_what_would_happen_not_what_happened(story):
    story.update_spec("protectedenvironments", "default", protectFrom="People", **CLOSED)
    for plural, name, change, told in (
        (
            "reviewers",
            "dave",
            build_reviewer_spec("dave"),
            "dave could approve with the key main SHA256:",
        ),
        (
            "protectedenvironments",
            "default",
            build_spec_update(mode="Audit"),
            "this would remove protection: it changes to Audit mode",
        ),
    ):
        refused = story.write(plural, name, change, by=ADMIN)
        assert refused.reason is Reason.PENDING
        assert any(told in warning for warning in refused.warnings), refused.warnings
        assert not any(
            "from now on" in warning or "this removes" in warning for warning in refused.warnings
        )


def test_warnings_of_a_dry_run_say_what_would_happen(story):
    document = {"metadata": {"name": "dave"}, "spec": build_reviewer_spec("dave")}
    answer = story.main.ask(
        replace(
            story.world.build_admission_request(
                ADMIN, Operation.CREATE, "reviewers", "dave", new=document
            ),
            dry_run=True,
        )
    )
    assert answer.allowed
    assert any("dave could approve with the key" in warning for warning in answer.warnings), (
        answer.warnings
    )


def test_obsolete_field_is_accepted_with_a_warning(story):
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
