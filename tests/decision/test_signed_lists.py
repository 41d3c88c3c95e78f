"""One signature for several change requests (docs/rules.md, Several at once)."""

from dataclasses import replace

import pytest

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Meta, Target
from countersign.decision.quorum import Phase, check
from countersign.decision.votes import ApprovalRefused
from countersign.signatures.ssh_signature import APPROVE, APPROVE_LIST, REJECT_LIST
from countersign.signatures.statement_list import line_of, render_list
from tests.decision._signed import LATER, ONE, state
from tests.support.objects import (
    NOW,
    approval,
    change_request,
    environment,
    identity,
    person,
    snapshot,
    user,
)


def asked(name, **fields):
    target = Target("", "v1", "namespaces", name, uid=f"uid-of-{name}")
    return change_request(
        target=target, meta=Meta(f"delete-namespace-{name}-00000000", created=NOW), **fields
    )


SHOP, CRM, PRODUCTION = asked("shop"), asked("crm"), asked("production")
BOB = user("bob@example.com")


def line(request):
    return line_of(request.meta.name, request.statement.encode())


def listed(request, *signed, says=(), namespace=APPROVE_LIST):
    """The Approval of `request`, with a signature over the list of `signed`.

    `says`: its field, if that is not the signed list.
    """
    text = render_list(map(line, signed))
    return replace(
        approval(request, text=text, namespace=namespace),
        statements=says or tuple(map(line, signed)),
    )


@pytest.mark.parametrize("request_", [SHOP, CRM])
def test_one_signature_counts_for_each_in_the_list(request_):
    signed = listed(request_, SHOP, CRM)
    assert check(signed, request_, BOB, snapshot(request_), LATER).reviewer == "bob"
    assert state(request_, signed).phase is Phase.USABLE


def test_the_field_may_leave_out_the_request_itself():
    assert state(SHOP, listed(SHOP, SHOP, CRM, says=(line(CRM),))).phase is Phase.USABLE


def test_a_rejection_of_several():
    rejection = replace(
        listed(SHOP, SHOP, CRM, namespace=REJECT_LIST), verdict=ReviewerVerdict.REJECT
    )
    check(rejection, SHOP, BOB, snapshot(SHOP), LATER)
    assert state(SHOP, rejection).phase is Phase.REJECTED


RENAMED = replace(PRODUCTION, meta=Meta("delete-namespace-preview-7-00000000"))
REPLAYED = {
    "the request was not in the list": listed(PRODUCTION, SHOP, CRM),
    "it was added to the field afterwards": listed(
        PRODUCTION, SHOP, CRM, says=tuple(map(line, (SHOP, CRM, PRODUCTION)))
    ),
    "it was signed under another name": listed(PRODUCTION, SHOP, RENAMED),
    "one line of the list is missing from the field": listed(
        SHOP, SHOP, CRM, PRODUCTION, says=(line(SHOP), line(CRM))
    ),
    "the list was signed as a single statement": listed(SHOP, SHOP, CRM, namespace=APPROVE),
    "a single signature with a list beside it": replace(
        approval(SHOP), statements=(line(SHOP), line(CRM))
    ),
    "a rejection's list": listed(SHOP, SHOP, CRM, namespace=REJECT_LIST),
    "a signed list without its field": replace(listed(SHOP, SHOP, CRM), statements=()),
    "an earlier round was in the list": listed(asked("shop", round=2), SHOP, CRM),
}


@pytest.mark.parametrize("signed", REPLAYED.values(), ids=REPLAYED)
def test_a_signature_does_not_count(signed):
    request = next(each for each in (SHOP, PRODUCTION) if each.meta.name == signed.change_request)
    if signed is REPLAYED["an earlier round was in the list"]:
        request = asked("shop", round=2)
    assert state(request, signed).phase is Phase.PENDING
    with pytest.raises(ApprovalRefused, match=r"spec\.statements|sign again with"):
        check(signed, request, BOB, snapshot(request), LATER)


def test_a_forgotten_field_is_named():
    with pytest.raises(
        ApprovalRefused, match=r"Write the lines of that list into spec\.statements"
    ):
        check(REPLAYED["a signed list without its field"], SHOP, BOB, snapshot(SHOP), LATER)


def test_all_other_rules_stay_those_of_each_request():
    """Bob runs the agent that asked for one of the two."""
    bobs = asked("shop", requester=replace(ONE.requester, sponsors=("bob",)))
    assert state(CRM, listed(CRM, bobs, CRM)).phase is Phase.USABLE
    assert state(bobs, listed(bobs, bobs, CRM)).phase is Phase.PENDING
    assert state(CRM, listed(CRM, SHOP, CRM), person("bob", keys=())).phase is Phase.PENDING
    assert state(CRM, listed(CRM, SHOP, CRM), environment(teams=("sre",))).phase is Phase.PENDING
    assert state(CRM, listed(CRM, SHOP, CRM), identity(sponsors=("bob",))).phase is Phase.PENDING
