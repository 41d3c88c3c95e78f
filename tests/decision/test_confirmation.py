"""A person lets their own change through by a touch.

Everybody else needs other people's signatures, as before.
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
from countersign.decision.config_validation import check_reviewer
from countersign.decision.coverage import Hold
from countersign.decision.decide import Facts, Permit, Withhold, decide
from countersign.decision.passkeys import Page
from countersign.decision.quorum import Phase, check, standing
from countersign.decision.response import Reason
from countersign.decision.votes import ApprovalRefused, Fault
from countersign.decision.weakening import adds_confirming_keys
from countersign.signatures.ssh_signature import APPROVE, CONFIRM
from countersign.signatures.statement import render
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import (
    HOUR,
    MINUTE,
    NOW,
    approval,
    change_request,
    environment,
    identity,
    person,
    snapshot,
    user,
)
from tests.support.signing import SoftwareKey

TOKEN = SoftwareAuthenticator("ed25519")
PAGE = Page(
    "countersign.example.com", "system:serviceaccount:countersign:countersign-page", 90 * 24 * HOUR
)
DAVE = user("dave@example.com")
TOUCHED = environment(protect_from=ProtectFrom.PEOPLE, people_confirm=True)
BY_DAVE = change_request(requester=Requester(DAVE.username, DAVE.username))


def dave(key=TOKEN, **fields):
    return Reviewer(
        Meta("dave"), (DAVE.username,), (), (), (ReviewerKey("yubikey", key.public_key),), **fields
    )


def confirmation(request=BY_DAVE, by="dave", key=TOKEN, **fields):
    signed = approval(request, by, key=key, namespace=fields.pop("namespace", CONFIRM), **fields)
    return replace(signed, verdict=ReviewerVerdict.CONFIRM)


def world(*objects, held=TOUCHED, request=BY_DAVE):
    return snapshot(dave(), person("bob"), person("carol"), held, request, *objects)


def state(here, request=BY_DAVE):
    return standing(request, here, NOW + 2 * MINUTE)


def test_a_touch_lets_ones_own_change_through():
    assert state(world()).phase is Phase.PENDING
    assert state(world()).tally.confirmer == "dave"
    assert check(confirmation(), BY_DAVE, DAVE, world(), NOW + MINUTE).key == "yubikey"
    here = world(confirmation())
    assert state(here).phase is Phase.USABLE
    assert state(here).tally.votes == (), "two people stay two people"
    deletion = Deletion(BY_DAVE.target, Change(BY_DAVE.change.old), {}, {}, "")
    who = here.directory.identify(DAVE)
    facts = Facts(
        who,
        DAVE,
        deletion,
        here,
        NOW + 2 * MINUTE,
        HOUR,
        Hold((TOUCHED,), ()),
        losses={BY_DAVE.target: Losses(2, 1)},
    )
    verdict = decide(facts)
    assert isinstance(verdict, Permit)
    assert verdict.reason is Reason.CONFIRMED
    more = replace(facts, losses={BY_DAVE.target: Losses(3, 1)})
    assert isinstance(decide(more), Withhold), "more would be lost than dave has confirmed"


def test_other_people_may_still_sign_for_it():
    assert state(world(approval(BY_DAVE, "bob"))).phase is Phase.USABLE


def test_whichever_came_later_may_be_used_for_longer():
    touched, signed = confirmation(at=NOW + MINUTE), approval(BY_DAVE, "bob", at=NOW + 50 * MINUTE)
    after = standing(BY_DAVE, world(touched, signed), NOW + HOUR + 5 * MINUTE)
    assert (after.phase, after.tally.confirmation) == (Phase.USABLE, None)
    touched, signed = confirmation(at=NOW + 50 * MINUTE), approval(BY_DAVE, "bob", at=NOW + MINUTE)
    after = standing(BY_DAVE, world(touched, signed), NOW + HOUR + 5 * MINUTE)
    assert after.phase is Phase.USABLE
    assert after.tally.confirmation is not None


def test_whose_only_key_has_expired_is_told_who_else_can_sign():
    """Passkeys expire after 90 days. Nobody may wait for a touch that would not count."""
    expired = replace(dave(), confirming_keys=(replace(dave().confirming_keys[0], not_after=NOW),))
    of_another_site = dave(SoftwareAuthenticator("ecdsa", "old.example.com"))
    for owner in (expired, of_another_site):
        here = snapshot(owner, person("bob"), person("carol"), TOUCHED, BY_DAVE)
        assert state(here).tally.confirmer == ""
        assert state(here).tally.eligible == ("bob", "carol")


def test_where_only_hardware_keys_sign_no_passkey_confirms():
    """It may be a copy on another device (docs/page.md)."""
    passkey = SoftwareAuthenticator("ecdsa", PAGE.host)
    signed = replace(
        confirmation(), signature=passkey.sign_in_browser(render(BY_DAVE).encode(), CONFIRM)
    )
    both = replace(
        dave(), confirming_keys=(*dave().confirming_keys, ReviewerKey("phone", passkey.public_key))
    )
    for strict in (False, True):
        held = environment(
            protect_from=ProtectFrom.PEOPLE, people_confirm=True, hardware_keys_only=strict
        )
        alone, here = (
            replace(snapshot(each, person("bob"), held, BY_DAVE, signed), page=PAGE)
            for each in (dave(passkey), both)
        )
        assert state(here).phase is (Phase.PENDING if strict else Phase.USABLE)
        assert state(alone).tally.confirmer == ("" if strict else "dave")
    with pytest.raises(ApprovalRefused) as caught:
        check(signed, BY_DAVE, DAVE, here, NOW + MINUTE)
    assert caught.value.fault is Fault.SOFTWARE_KEY


KIROS = change_request()
SETTING = replace(
    BY_DAVE.target, group="kube-countersign.dev", resource="protectedenvironments", name="default"
)


@pytest.mark.parametrize(
    ("request_", "signed", "creator", "held", "fault"),
    [
        pytest.param(KIROS, confirmation(KIROS), DAVE, TOUCHED, Fault.NOT_OWN, id="for an agent"),
        pytest.param(
            BY_DAVE,
            confirmation(by="bob", key=None),
            user("bob@example.com"),
            TOUCHED,
            Fault.NOT_OWN,
            id="by somebody else",
        ),
        pytest.param(
            BY_DAVE,
            confirmation(),
            DAVE,
            environment(protect_from=ProtectFrom.PEOPLE),
            Fault.NOT_OWN,
            id="where two people must agree",
        ),
        pytest.param(
            BY_DAVE,
            confirmation(namespace=APPROVE),
            DAVE,
            TOUCHED,
            Fault.SIGNATURE,
            id="signed as an approval",
        ),
        pytest.param(
            BY_DAVE,
            confirmation(text="another"),
            DAVE,
            TOUCHED,
            Fault.SIGNATURE,
            id="of another text",
        ),
        pytest.param(
            BY_DAVE,
            confirmation(key=SoftwareAuthenticator("ed25519")),
            DAVE,
            TOUCHED,
            Fault.UNKNOWN_KEY,
            id="a key made in software",
        ),
        pytest.param(
            change_request(requester=BY_DAVE.requester, target=SETTING),
            confirmation(),
            DAVE,
            TOUCHED,
            Fault.NOT_OWN,
            id="of our own settings",
        ),
    ],
)
def test_what_no_touch_lets_through(request_, signed, creator, held, fault):
    signed = replace(signed, change_request=request_.meta.name)
    with pytest.raises(ApprovalRefused) as caught:
        check(signed, request_, creator, world(held=held, request=request_), NOW + MINUTE)
    assert caught.value.fault is fault
    assert state(world(signed, held=held, request=request_), request_).phase is Phase.PENDING, (
        "nor does it count if it is there"
    )


def test_nobody_else_sends_it():
    with pytest.raises(ApprovalRefused) as caught:
        check(confirmation(), BY_DAVE, user("bob@example.com"), world(), NOW + MINUTE)
    assert caught.value.fault is Fault.NOT_THIS_REVIEWER


def test_a_confirmation_is_no_approval_and_an_approval_no_confirmation():
    """Neither by its words nor by its key: dave approves nobody else's changes."""
    kiros = change_request()
    here = world(replace(confirmation(kiros), change_request=kiros.meta.name), request=kiros)
    assert state(here, kiros).tally.votes == ()
    with pytest.raises(ApprovalRefused) as caught:
        check(approval(kiros, "dave", key=TOKEN), kiros, DAVE, here, NOW + MINUTE)
    assert caught.value.fault is Fault.UNKNOWN_KEY


def test_whoever_is_an_agent_now_confirms_nothing():
    here = snapshot(
        dave(),
        person("bob"),
        TOUCHED,
        BY_DAVE,
        confirmation(),
        identity(
            "bot", *[replace(identity().subjects[0], kind="User", namespace="", name=DAVE.username)]
        ),
    )
    assert state(here).phase is Phase.PENDING


def test_each_such_key_needs_a_second_person():
    without = replace(dave(), confirming_keys=())
    assert adds_confirming_keys(None, dave())
    assert adds_confirming_keys(without, dave())
    assert adds_confirming_keys(dave(), dave(SoftwareAuthenticator("ed25519")))
    assert adds_confirming_keys(dave(), replace(dave(), usernames=(DAVE.username, "root"))), (
        "root's changes would pass by dave's key"
    )
    assert not adds_confirming_keys(dave(), dave())
    assert not adds_confirming_keys(dave(), without)
    assert not adds_confirming_keys(None, person("erin"))


def test_it_has_to_be_a_key_that_somebody_touches():
    (error,) = check_reviewer(dave(SoftwareKey.of("dave")), world(), NOW).errors
    assert "which an agent on this person's machine could use" in error
    assert check_reviewer(dave(), world(), NOW).errors == ()
    (taken,) = check_reviewer(
        replace(dave(), meta=Meta("eve"), usernames=("eve",)), world(), NOW
    ).errors
    assert "already belongs to the Reviewer dave" in taken
