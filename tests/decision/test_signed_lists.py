"""Tests for one signature that covers several change requests (docs/reference/decision-rules.md, Several at once)."""

from dataclasses import replace

import pytest

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Meta, Target
from countersign.decision.new_approval import validate_new_approval
from countersign.decision.quorum import RequestPhase
from countersign.decision.votes import ApprovalRefused
from countersign.signatures.ssh_signature import APPROVE, APPROVE_LIST, REJECT_LIST
from countersign.signatures.statement_list import format_checksum_line, render_checksum_list_to_sign
from tests.decision._signed import LATER, ONE, compute_request_state
from tests.support.objects import (
    NOW,
    build_approval,
    build_change_request,
    build_environment,
    build_identity,
    build_person,
    build_snapshot,
    build_user_info,
)


def build_deletion_request(name, **fields):
    target = Target("", "v1", "namespaces", name, uid=f"uid-of-{name}")
    return build_change_request(
        target=target, meta=Meta(f"delete-namespace-{name}-00000000", created=NOW), **fields
    )


SHOP, CRM, PRODUCTION = (
    build_deletion_request("shop"),
    build_deletion_request("crm"),
    build_deletion_request("production"),
)
BOB = build_user_info("bob@example.com")


def build_list_line(request):
    return format_checksum_line(request.meta.name, request.statement.encode())


def build_list_approval(request, *signed, says=(), namespace=APPROVE_LIST):
    """Returns an Approval of `request` whose signature covers the list of `signed`.

    `says` overrides its `statements` field, which is otherwise the signed list.
    """
    text = render_checksum_list_to_sign(map(build_list_line, signed))
    return replace(
        build_approval(request, text=text, namespace=namespace),
        statements=says or tuple(map(build_list_line, signed)),
    )


@pytest.mark.parametrize("request_", [SHOP, CRM])
def test_batch_signature_counts_for_each_request_in_the_batch(request_):
    signed = build_list_approval(request_, SHOP, CRM)
    assert (
        validate_new_approval(signed, request_, BOB, build_snapshot(request_), LATER).reviewer
        == "bob"
    )
    assert compute_request_state(request_, signed).phase is RequestPhase.USABLE


def test_batch_approval_need_not_list_its_own_request_among_the_signed_requests():
    assert (
        compute_request_state(
            SHOP, build_list_approval(SHOP, SHOP, CRM, says=(build_list_line(CRM),))
        ).phase
        is RequestPhase.USABLE
    )


def test_batch_signature_can_reject_several_requests():
    rejection = replace(
        build_list_approval(SHOP, SHOP, CRM, namespace=REJECT_LIST), verdict=ReviewerVerdict.REJECT
    )
    validate_new_approval(rejection, SHOP, BOB, build_snapshot(SHOP), LATER)
    assert compute_request_state(SHOP, rejection).phase is RequestPhase.REJECTED


RENAMED = replace(PRODUCTION, meta=Meta("delete-namespace-preview-7-00000000"))
REPLAYED = {
    "the request was not in the list": build_list_approval(PRODUCTION, SHOP, CRM),
    "it was added to the field afterwards": build_list_approval(
        PRODUCTION, SHOP, CRM, says=tuple(map(build_list_line, (SHOP, CRM, PRODUCTION)))
    ),
    "it was signed under another name": build_list_approval(PRODUCTION, SHOP, RENAMED),
    "one line of the list is missing from the field": build_list_approval(
        SHOP, SHOP, CRM, PRODUCTION, says=(build_list_line(SHOP), build_list_line(CRM))
    ),
    "the list was signed as a single statement": build_list_approval(
        SHOP, SHOP, CRM, namespace=APPROVE
    ),
    "a single signature with a list beside it": replace(
        build_approval(SHOP), statements=(build_list_line(SHOP), build_list_line(CRM))
    ),
    "a rejection's list": build_list_approval(SHOP, SHOP, CRM, namespace=REJECT_LIST),
    "a signed list without its field": replace(build_list_approval(SHOP, SHOP, CRM), statements=()),
    "an earlier round was in the list": build_list_approval(
        build_deletion_request("shop", round=2), SHOP, CRM
    ),
}


@pytest.mark.parametrize("signed", REPLAYED.values(), ids=REPLAYED)
def test_batch_signature_does_not_count_for_an_unlisted_or_altered_request(signed):
    request = next(each for each in (SHOP, PRODUCTION) if each.meta.name == signed.change_request)
    if signed is REPLAYED["an earlier round was in the list"]:
        request = build_deletion_request("shop", round=2)
    assert compute_request_state(request, signed).phase is RequestPhase.PENDING
    with pytest.raises(ApprovalRefused, match=r"spec\.statements|sign again with"):
        validate_new_approval(signed, request, BOB, build_snapshot(request), LATER)


def test_batch_approval_without_the_statements_field_is_denied_and_the_field_is_named():
    with pytest.raises(
        ApprovalRefused, match=r"Write the lines of that list into spec\.statements"
    ):
        validate_new_approval(
            REPLAYED["a signed list without its field"], SHOP, BOB, build_snapshot(SHOP), LATER
        )


def test_batch_signature_is_still_subject_to_each_requests_own_rules():
    """Bob is the sponsor of the agent that made one of the two requests."""
    bobs = build_deletion_request("shop", requester=replace(ONE.requester, sponsors=("bob",)))
    assert (
        compute_request_state(CRM, build_list_approval(CRM, bobs, CRM)).phase is RequestPhase.USABLE
    )
    assert (
        compute_request_state(bobs, build_list_approval(bobs, bobs, CRM)).phase
        is RequestPhase.PENDING
    )
    assert (
        compute_request_state(
            CRM, build_list_approval(CRM, SHOP, CRM), build_person("bob", keys=())
        ).phase
        is RequestPhase.PENDING
    )
    assert (
        compute_request_state(
            CRM, build_list_approval(CRM, SHOP, CRM), build_environment(teams=("sre",))
        ).phase
        is RequestPhase.PENDING
    )
    assert (
        compute_request_state(
            CRM, build_list_approval(CRM, SHOP, CRM), build_identity(sponsors=("bob",))
        ).phase
        is RequestPhase.PENDING
    )
