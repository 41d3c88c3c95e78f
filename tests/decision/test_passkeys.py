"""Signatures by passkey, which the page sends for people without a login to the cluster."""

from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.types import Meta, Reviewer, ReviewerKey
from countersign.decision.config_validation import check_reviewer
from countersign.decision.passkeys import Page
from countersign.decision.quorum import Phase, check, standing
from countersign.decision.votes import ApprovalRefused, Fault
from countersign.signatures.ssh_signature import APPROVE
from countersign.signatures.statement import render
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import (
    HOUR,
    MINUTE,
    NOW,
    approval,
    change_request,
    environment,
    person,
    snapshot,
    user,
)

PAGE = Page(
    "countersign.example.com",
    "system:serviceaccount:countersign:countersign-page",
    timedelta(days=90),
)
PHONE = SoftwareAuthenticator("ecdsa", PAGE.host)
REQUEST = change_request()
BY_PAGE = user(PAGE.username, "system:serviceaccounts")


def bob(phone=PHONE, *, until=NOW + 30 * 24 * HOUR):
    return Reviewer(
        Meta("bob"), ("bob@example.com",), (), (ReviewerKey("phone", phone.public_key, until),)
    )


def touched(phone=PHONE, name="bob"):
    signature = phone.sign_in_browser(render(REQUEST).encode(), APPROVE)
    return replace(approval(REQUEST, name), signature=signature)


def world(*objects, page=PAGE):
    return replace(snapshot(REQUEST, *objects), page=page)


def test_the_page_sends_what_a_passkey_signed():
    here = world(bob(), person("carol"))
    assert check(touched(), REQUEST, BY_PAGE, here, NOW + MINUTE).key == "phone"
    assert (
        standing(REQUEST, world(bob(), person("carol"), touched()), NOW + 2 * MINUTE).phase
        is Phase.USABLE
    )


def test_the_reviewer_may_send_it_in_person():
    assert (
        check(touched(), REQUEST, user("bob@example.com"), world(bob()), NOW + MINUTE).reviewer
        == "bob"
    )


@pytest.mark.parametrize(
    ("sent", "creator", "page", "fault"),
    [
        (approval(REQUEST, "carol"), BY_PAGE, PAGE, Fault.SERVICE_ACCOUNT),  # by an SSH key
        (touched(), BY_PAGE, None, Fault.SERVICE_ACCOUNT),
        (
            touched(),
            user("system:serviceaccount:other:countersign-page"),
            PAGE,
            Fault.SERVICE_ACCOUNT,
        ),
        (
            touched(),
            user("bob@example.com"),
            replace(PAGE, host="sign.example.com"),
            Fault.FOREIGN_PASSKEY,
        ),
        (touched(), user("bob@example.com"), None, Fault.FOREIGN_PASSKEY),
        (touched(SoftwareAuthenticator("ecdsa", PAGE.host)), BY_PAGE, PAGE, Fault.UNKNOWN_KEY),
        (touched(name="alice"), BY_PAGE, PAGE, Fault.SPONSOR),
    ],
)
def test_what_does_not_count(sent, creator, page, fault):
    with pytest.raises(ApprovalRefused) as caught:
        check(
            sent,
            REQUEST,
            creator,
            world(bob(), person("alice"), person("carol"), page=page),
            NOW + MINUTE,
        )
    assert caught.value.fault is fault


def test_a_signature_counts_no_longer_once_the_page_has_moved():
    assert (
        standing(
            REQUEST,
            world(bob(), touched(), page=replace(PAGE, host="new.example.com")),
            NOW + 2 * MINUTE,
        ).phase
        is Phase.PENDING
    )


def test_where_hardware_keys_are_asked_for_a_passkey_does_not_count():
    """A page that somebody took over could show another text. A terminal does not ask the page."""
    with pytest.raises(ApprovalRefused) as caught:
        check(
            touched(),
            REQUEST,
            BY_PAGE,
            world(bob(), environment(hardware_keys_only=True)),
            NOW + MINUTE,
        )
    assert caught.value.fault is Fault.SOFTWARE_KEY


@pytest.mark.parametrize(
    ("phone", "until", "page", "says"),
    [
        (PHONE, NOW + 90 * 24 * HOUR, PAGE, ""),
        (PHONE, NOW + 91 * 24 * HOUR, PAGE, "within 90d"),
        (PHONE, NOW + 13 * HOUR, replace(PAGE, keys_last=12 * HOUR), "within 12h"),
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
def test_registration(phone, until, page, says):
    errors = check_reviewer(bob(phone, until=until), world(page=page), NOW).errors
    assert says in " ".join(errors)
    assert bool(errors) == bool(says)


def test_a_passkey_that_only_confirms_has_to_expire_too():
    """It lets its owner read the page, after the job too."""
    signs = bob(PHONE, until=None)
    confirms = replace(signs, keys=(), confirming_keys=signs.keys)
    assert "so it must expire" in " ".join(check_reviewer(confirms, world(), NOW).errors)
