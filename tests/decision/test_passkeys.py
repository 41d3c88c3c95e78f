"""Tests for passkey approvals, which the web UI submits for reviewers who have no cluster
credentials.
"""

from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.types import Meta, Reviewer, ReviewerKey
from countersign.decision.config_validation import validate_reviewer
from countersign.decision.new_approval import validate_new_approval
from countersign.decision.passkeys import WebUiConfig
from countersign.decision.quorum import RequestPhase, evaluate_change_request
from countersign.decision.votes import ApprovalFault, ApprovalRefused
from countersign.signatures.ssh_signature import APPROVE
from countersign.signatures.statement import render_text_to_sign
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import (
    HOUR,
    MINUTE,
    NOW,
    build_approval,
    build_change_request,
    build_environment,
    build_person,
    build_user_info,
)
from tests.support.objects import (
    build_snapshot as snapshot,
)

PAGE = WebUiConfig(
    "countersign.example.com",
    "system:serviceaccount:countersign:countersign-page",
    timedelta(days=90),
)
PHONE = SoftwareAuthenticator("ecdsa", PAGE.host)
REQUEST = build_change_request()
BY_PAGE = build_user_info(PAGE.username, "system:serviceaccounts")


def build_reviewer_bob(phone=PHONE, *, until=NOW + 30 * 24 * HOUR):
    return Reviewer(
        Meta("bob"), ("bob@example.com",), (), (ReviewerKey("phone", phone.public_key, until),)
    )


def build_passkey_approval(phone=PHONE, name="bob"):
    signature = phone.sign_in_browser(render_text_to_sign(REQUEST).encode(), APPROVE)
    return replace(build_approval(REQUEST, name), signature=signature)


def build_snapshot(*objects, page=PAGE):
    return replace(snapshot(REQUEST, *objects), web_ui=page)


def test_passkey_approval_submitted_by_the_web_ui_counts():
    here = build_snapshot(build_reviewer_bob(), build_person("carol"))
    assert (
        validate_new_approval(build_passkey_approval(), REQUEST, BY_PAGE, here, NOW + MINUTE).key
        == "phone"
    )
    assert (
        evaluate_change_request(
            REQUEST,
            build_snapshot(build_reviewer_bob(), build_person("carol"), build_passkey_approval()),
            NOW + 2 * MINUTE,
        ).phase
        is RequestPhase.USABLE
    )


def test_reviewer_may_submit_their_passkey_approval_directly():
    assert (
        validate_new_approval(
            build_passkey_approval(),
            REQUEST,
            build_user_info("bob@example.com"),
            build_snapshot(build_reviewer_bob()),
            NOW + MINUTE,
        ).reviewer
        == "bob"
    )


@pytest.mark.parametrize(
    ("sent", "creator", "page", "fault"),
    [
        # This Approval is signed with an SSH key.
        (build_approval(REQUEST, "carol"), BY_PAGE, PAGE, ApprovalFault.SERVICE_ACCOUNT),
        (build_passkey_approval(), BY_PAGE, None, ApprovalFault.SERVICE_ACCOUNT),
        (
            build_passkey_approval(),
            build_user_info("system:serviceaccount:other:countersign-page"),
            PAGE,
            ApprovalFault.SERVICE_ACCOUNT,
        ),
        (
            build_passkey_approval(),
            build_user_info("bob@example.com"),
            replace(PAGE, host="sign.example.com"),
            ApprovalFault.FOREIGN_PASSKEY,
        ),
        (
            build_passkey_approval(),
            build_user_info("bob@example.com"),
            None,
            ApprovalFault.FOREIGN_PASSKEY,
        ),
        (
            build_passkey_approval(SoftwareAuthenticator("ecdsa", PAGE.host)),
            BY_PAGE,
            PAGE,
            ApprovalFault.UNKNOWN_KEY,
        ),
        (build_passkey_approval(name="alice"), BY_PAGE, PAGE, ApprovalFault.SPONSOR),
    ],
)
def test_invalid_web_ui_approval_is_denied_with_a_specific_cause(sent, creator, page, fault):
    with pytest.raises(ApprovalRefused) as caught:
        validate_new_approval(
            sent,
            REQUEST,
            creator,
            build_snapshot(
                build_reviewer_bob(), build_person("alice"), build_person("carol"), page=page
            ),
            NOW + MINUTE,
        )
    assert caught.value.fault is fault


def test_passkey_approval_stops_counting_when_the_web_ui_host_changes():
    assert (
        evaluate_change_request(
            REQUEST,
            build_snapshot(
                build_reviewer_bob(),
                build_passkey_approval(),
                page=replace(PAGE, host="new.example.com"),
            ),
            NOW + 2 * MINUTE,
        ).phase
        is RequestPhase.PENDING
    )


def test_passkey_approval_is_denied_if_the_environment_accepts_only_hardware_keys():
    """A compromised web UI could show a different text than the one being signed. The CLI does not
    depend on the web UI.
    """
    with pytest.raises(ApprovalRefused) as caught:
        validate_new_approval(
            build_passkey_approval(),
            REQUEST,
            BY_PAGE,
            build_snapshot(build_reviewer_bob(), build_environment(hardware_keys_only=True)),
            NOW + MINUTE,
        )
    assert caught.value.fault is ApprovalFault.SOFTWARE_KEY


@pytest.mark.parametrize(
    ("phone", "until", "page", "says"),
    [
        (PHONE, NOW + 90 * 24 * HOUR, PAGE, ""),
        (PHONE, NOW + 91 * 24 * HOUR, PAGE, "within 90d"),
        (PHONE, NOW + 13 * HOUR, replace(PAGE, max_passkey_lifetime=12 * HOUR), "within 12h"),
        (PHONE, None, PAGE, "so it must expire"),
        (PHONE, NOW + HOUR, None, "has no web UI"),
        (
            SoftwareAuthenticator("ecdsa", "evil.example"),
            NOW + HOUR,
            PAGE,
            "a passkey for evil.example, but this cluster's web UI is at countersign",
        ),
    ],
)
def test_passkey_registration_checks_host_and_expiry(phone, until, page, says):
    errors = validate_reviewer(
        build_reviewer_bob(phone, until=until), build_snapshot(page=page), NOW
    ).errors
    assert says in " ".join(errors)
    assert bool(errors) == bool(says)


def test_passkey_for_self_confirmation_must_have_an_expiry_date():
    """Otherwise it would let its owner read the web UI even after leaving the job."""
    signs = build_reviewer_bob(PHONE, until=None)
    confirms = replace(signs, keys=(), confirming_keys=signs.keys)
    assert "so it must expire" in " ".join(
        validate_reviewer(confirms, build_snapshot(), NOW).errors
    )
