"""Tests for confirmations, with which a human allows their own change by touching a key.

All other requesters still need other people's approvals.
"""

from dataclasses import replace

import pytest

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import (
    Change,
    Losses,
    Meta,
    ProtectFrom,
    Requester,
    Reviewer,
    ReviewerKey,
)
from countersign.decision.classify import Deletion
from countersign.decision.config_validation import validate_reviewer
from countersign.decision.coverage import ApplicableEnvironments
from countersign.decision.decide import DecisionFacts, decide_admission
from countersign.decision.new_approval import validate_new_approval
from countersign.decision.passkeys import WebUiConfig
from countersign.decision.quorum import RequestPhase, evaluate_change_request
from countersign.decision.response import Reason
from countersign.decision.verdict import AllowVerdict, DenyVerdict
from countersign.decision.votes import ApprovalFault, ApprovalRefused
from countersign.decision.weakening import adds_self_confirmation_keys
from countersign.signatures.ssh_signature import APPROVE, CONFIRM
from countersign.signatures.statement import render_text_to_sign
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import (
    HOUR,
    MINUTE,
    NOW,
    build_approval,
    build_change_request,
    build_environment,
    build_identity,
    build_person,
    build_user_info,
)
from tests.support.objects import (
    build_snapshot as snapshot,
)
from tests.support.signing import SoftwareKey

TOKEN = SoftwareAuthenticator("ed25519")
PAGE = WebUiConfig(
    "countersign.example.com", "system:serviceaccount:countersign:countersign-page", 90 * 24 * HOUR
)
DAVE = build_user_info("dave@example.com")
TOUCHED = build_environment(protect_from=ProtectFrom.PEOPLE, people_confirm=True)
BY_DAVE = build_change_request(requester=Requester(DAVE.username, DAVE.username))


def build_reviewer_dave(key=TOKEN, **fields):
    return Reviewer(
        Meta("dave"), (DAVE.username,), (), (), (ReviewerKey("yubikey", key.public_key),), **fields
    )


def build_confirmation(request=BY_DAVE, by="dave", key=TOKEN, **fields):
    signed = build_approval(
        request, by, key=key, namespace=fields.pop("namespace", CONFIRM), **fields
    )
    return replace(signed, verdict=ReviewerVerdict.CONFIRM)


def build_snapshot(*objects, held=TOUCHED, request=BY_DAVE):
    return snapshot(
        build_reviewer_dave(), build_person("bob"), build_person("carol"), held, request, *objects
    )


def compute_request_state(here, request=BY_DAVE):
    return evaluate_change_request(request, here, NOW + 2 * MINUTE)


def test_human_can_confirm_their_own_change_with_a_hardware_key():
    assert compute_request_state(build_snapshot()).phase is RequestPhase.PENDING
    assert compute_request_state(build_snapshot()).tally.confirmer == "dave"
    assert (
        validate_new_approval(
            build_confirmation(), BY_DAVE, DAVE, build_snapshot(), NOW + MINUTE
        ).key
        == "yubikey"
    )
    here = build_snapshot(build_confirmation())
    assert compute_request_state(here).phase is RequestPhase.USABLE
    assert compute_request_state(here).tally.votes == (), "two people stay two people"
    deletion = Deletion(BY_DAVE.target, Change(BY_DAVE.change.old), {}, {}, "")
    who = here.directory.identify_user(DAVE)
    facts = DecisionFacts(
        who,
        deletion,
        here,
        NOW + 2 * MINUTE,
        HOUR,
        ApplicableEnvironments((TOUCHED,), ()),
        losses={BY_DAVE.target: Losses(2, 1)},
    )
    verdict = decide_admission(facts)
    assert isinstance(verdict, AllowVerdict)
    assert verdict.reason is Reason.CONFIRMED
    more = replace(facts, losses={BY_DAVE.target: Losses(3, 1)})
    assert isinstance(decide_admission(more), DenyVerdict), (
        "more would be lost than dave has confirmed"
    )


def test_stored_confirmation_counts_only_if_it_was_created_before_the_request_expired():
    def count(created):
        signed = build_confirmation()
        stored = replace(signed, meta=replace(signed.meta, created=created))
        return compute_request_state(build_snapshot(stored)).tally.confirmation

    assert count(BY_DAVE.expires_at)
    assert not count(BY_DAVE.expires_at + MINUTE)
    assert not count(None)


def test_reviewers_can_still_approve_a_change_that_its_requester_could_confirm_alone():
    assert (
        compute_request_state(build_snapshot(build_approval(BY_DAVE, "bob"))).phase
        is RequestPhase.USABLE
    )


def test_validity_period_starts_at_the_later_of_self_confirmation_and_reviewer_approval():
    touched, signed = (
        build_confirmation(at=NOW + MINUTE),
        build_approval(BY_DAVE, "bob", at=NOW + 50 * MINUTE),
    )
    after = evaluate_change_request(
        BY_DAVE, build_snapshot(touched, signed), NOW + HOUR + 5 * MINUTE
    )
    assert (after.phase, after.tally.confirmation) == (RequestPhase.USABLE, None)
    touched, signed = (
        build_confirmation(at=NOW + 50 * MINUTE),
        build_approval(BY_DAVE, "bob", at=NOW + MINUTE),
    )
    after = evaluate_change_request(
        BY_DAVE, build_snapshot(touched, signed), NOW + HOUR + 5 * MINUTE
    )
    assert after.phase is RequestPhase.USABLE
    assert after.tally.confirmation is not None


def test_requester_without_a_valid_self_confirmation_key_needs_approval_from_reviewers():
    """Passkeys expire after 90 days. A user must not be asked for a confirmation that would not
    count.
    """
    expired = replace(
        build_reviewer_dave(),
        confirming_keys=(replace(build_reviewer_dave().confirming_keys[0], not_after=NOW),),
    )
    of_another_site = build_reviewer_dave(SoftwareAuthenticator("ecdsa", "old.example.com"))
    for owner in (expired, of_another_site):
        here = snapshot(owner, build_person("bob"), build_person("carol"), TOUCHED, BY_DAVE)
        assert compute_request_state(here).tally.confirmer == ""
        assert compute_request_state(here).tally.eligible == ("bob", "carol")


def test_passkey_cannot_confirm_a_change_if_the_environment_accepts_only_hardware_keys():
    """A passkey may be synced to another device (docs/administration/set-up-web-ui.md)."""
    passkey = SoftwareAuthenticator("ecdsa", PAGE.host)
    signed = replace(
        build_confirmation(),
        signature=passkey.sign_in_browser(render_text_to_sign(BY_DAVE).encode(), CONFIRM),
    )
    both = replace(
        build_reviewer_dave(),
        confirming_keys=(
            *build_reviewer_dave().confirming_keys,
            ReviewerKey("phone", passkey.public_key),
        ),
    )
    for strict in (False, True):
        held = build_environment(
            protect_from=ProtectFrom.PEOPLE, people_confirm=True, hardware_keys_only=strict
        )
        alone, here = (
            replace(snapshot(each, build_person("bob"), held, BY_DAVE, signed), web_ui=PAGE)
            for each in (build_reviewer_dave(passkey), both)
        )
        assert compute_request_state(here).phase is (
            RequestPhase.PENDING if strict else RequestPhase.USABLE
        )
        assert compute_request_state(alone).tally.confirmer == ("" if strict else "dave")
    with pytest.raises(ApprovalRefused) as caught:
        validate_new_approval(signed, BY_DAVE, DAVE, here, NOW + MINUTE)
    assert caught.value.fault is ApprovalFault.SOFTWARE_KEY


KIROS = build_change_request()
SETTING = replace(
    BY_DAVE.target, group="kube-countersign.dev", resource="protectedenvironments", name="default"
)


@pytest.mark.parametrize(
    ("request_", "signed", "creator", "held", "fault"),
    [
        pytest.param(
            KIROS,
            build_confirmation(KIROS),
            DAVE,
            TOUCHED,
            ApprovalFault.NOT_OWN,
            id="for an agent",
        ),
        pytest.param(
            BY_DAVE,
            build_confirmation(by="bob", key=None),
            build_user_info("bob@example.com"),
            TOUCHED,
            ApprovalFault.NOT_OWN,
            id="by somebody else",
        ),
        pytest.param(
            BY_DAVE,
            build_confirmation(),
            DAVE,
            build_environment(protect_from=ProtectFrom.PEOPLE),
            ApprovalFault.NOT_OWN,
            id="where two people must agree",
        ),
        pytest.param(
            BY_DAVE,
            build_confirmation(namespace=APPROVE),
            DAVE,
            TOUCHED,
            ApprovalFault.SIGNATURE,
            id="signed as an approval",
        ),
        pytest.param(
            BY_DAVE,
            build_confirmation(text="another"),
            DAVE,
            TOUCHED,
            ApprovalFault.SIGNATURE,
            id="of another text",
        ),
        pytest.param(
            BY_DAVE,
            build_confirmation(key=SoftwareAuthenticator("ed25519")),
            DAVE,
            TOUCHED,
            ApprovalFault.UNKNOWN_KEY,
            id="a key made in software",
        ),
        pytest.param(
            build_change_request(requester=BY_DAVE.requester, target=SETTING),
            build_confirmation(),
            DAVE,
            TOUCHED,
            ApprovalFault.NOT_OWN,
            id="of our own settings",
        ),
    ],
)
def test_self_confirmation_that_is_not_allowed_is_denied_and_does_not_count(
    request_, signed, creator, held, fault
):
    signed = replace(signed, change_request=request_.meta.name)
    with pytest.raises(ApprovalRefused) as caught:
        validate_new_approval(
            signed, request_, creator, build_snapshot(held=held, request=request_), NOW + MINUTE
        )
    assert caught.value.fault is fault
    assert (
        compute_request_state(build_snapshot(signed, held=held, request=request_), request_).phase
        is RequestPhase.PENDING
    ), "nor does it count if it is there"


def test_self_confirmation_submitted_by_someone_other_than_the_requester_is_denied():
    with pytest.raises(ApprovalRefused) as caught:
        validate_new_approval(
            build_confirmation(),
            BY_DAVE,
            build_user_info("bob@example.com"),
            build_snapshot(),
            NOW + MINUTE,
        )
    assert caught.value.fault is ApprovalFault.NOT_THIS_REVIEWER


def test_self_confirmation_and_reviewer_approval_are_not_interchangeable():
    """Neither Dave's confirmation nor his confirming key can approve another requester's change."""
    kiros = build_change_request()
    here = build_snapshot(
        replace(build_confirmation(kiros), change_request=kiros.meta.name), request=kiros
    )
    assert compute_request_state(here, kiros).tally.votes == ()
    with pytest.raises(ApprovalRefused) as caught:
        validate_new_approval(
            build_approval(kiros, "dave", key=TOKEN), kiros, DAVE, here, NOW + MINUTE
        )
    assert caught.value.fault is ApprovalFault.UNKNOWN_KEY


def test_self_confirmation_stops_counting_once_its_user_is_registered_as_an_agent():
    here = snapshot(
        build_reviewer_dave(),
        build_person("bob"),
        TOUCHED,
        BY_DAVE,
        build_confirmation(),
        build_identity(
            "bot",
            *[replace(build_identity().subjects[0], kind="User", namespace="", name=DAVE.username)],
        ),
    )
    assert compute_request_state(here).phase is RequestPhase.PENDING


def test_adding_or_replacing_a_self_confirmation_key_requires_approval():
    without = replace(build_reviewer_dave(), confirming_keys=())
    assert adds_self_confirmation_keys(None, build_reviewer_dave())
    assert adds_self_confirmation_keys(without, build_reviewer_dave())
    assert adds_self_confirmation_keys(
        build_reviewer_dave(), build_reviewer_dave(SoftwareAuthenticator("ed25519"))
    )
    assert adds_self_confirmation_keys(
        build_reviewer_dave(), replace(build_reviewer_dave(), usernames=(DAVE.username, "root"))
    ), "root's changes would pass by dave's key"
    assert not adds_self_confirmation_keys(build_reviewer_dave(), build_reviewer_dave())
    assert not adds_self_confirmation_keys(build_reviewer_dave(), without)
    assert not adds_self_confirmation_keys(None, build_person("erin"))


def test_self_confirmation_key_must_be_unique_and_require_a_physical_touch():
    (error,) = validate_reviewer(
        build_reviewer_dave(SoftwareKey.from_seed("dave")), build_snapshot(), NOW
    ).errors
    assert "which an agent on this person's machine could use" in error
    assert validate_reviewer(build_reviewer_dave(), build_snapshot(), NOW).errors == ()
    (taken,) = validate_reviewer(
        replace(build_reviewer_dave(), meta=Meta("eve"), usernames=("eve",)), build_snapshot(), NOW
    ).errors
    assert "already belongs to the Reviewer dave" in taken
