"""The web UI's cache of change requests, and who may sign in."""

from datetime import timedelta
from itertools import starmap

import pytest
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature

from countersign.api.types import Change, Target
from countersign.features.web_ui import session
from countersign.features.web_ui.cache import RequestFilter, WebUiCache
from countersign.features.web_ui.session import (
    SESSION_LIFETIME,
    authenticate_cookie,
    build_sign_in_challenge,
    build_sign_in_text,
    create_session_cookie,
)
from countersign.kube.document import ALTERED
from countersign.kube.times import render_time
from countersign.presentation.batches import group_into_batches
from countersign.signatures.passkey import PasskeyAssertion
from countersign.signatures.ssh_signature import APPROVE, build_sshsig_payload, verify_signature
from tests.features.web_ui._documents import (
    HOST,
    PHONE,
    build_request_document,
    build_reviewer_document,
)
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import HOUR, NOW


@pytest.fixture
def ui_cache():
    ui_cache = WebUiCache(HOST)
    ui_cache.handle_reviewer_event("MODIFIED", build_reviewer_document())
    return ui_cache


def test_cache_separates_pending_from_ended_requests(ui_cache):
    signed = [{"reviewer": "bob.smith", "at": "2026-11-22T12:01:00Z"}]
    ui_cache.handle_request_event("MODIFIED", build_request_document("a"))
    ui_cache.handle_request_event(
        "MODIFIED", build_request_document("b", "Executed", approvals=signed)
    )
    assert [each.name for each in ui_cache.list_pending_requests()] == ["a"]
    assert [entry.name for entry in ui_cache.list_ended_requests(RequestFilter())] == ["b"]
    ui_cache.handle_request_event("MODIFIED", build_request_document("a", "Rejected"))
    assert ui_cache.list_pending_requests() == []
    wanted = {
        RequestFilter(): "ab",
        RequestFilter(agent="KIRO"): "ab",
        RequestFilter(person="bob"): "b",
        RequestFilter(person="alice"): "ab",
    }
    wanted |= {
        RequestFilter(namespace="payments"): "ab",
        RequestFilter(namespace="shop"): "",
        RequestFilter(day="2026-11-22"): "ab",
        RequestFilter(day="2026-11-23"): "",
    }
    assert {
        each: "".join(sorted(entry.name for entry in ui_cache.list_ended_requests(each)))
        for each in wanted
    } == wanted
    ui_cache.handle_request_event("DELETED", {"metadata": {"name": "a"}})
    assert [entry.name for entry in ui_cache.list_ended_requests(RequestFilter())] == ["b"]


def test_request_to_add_a_key_that_can_approve_is_excluded_from_batch_approval(ui_cache):
    """A batch list has no space for the details, so reviewers must read such a registration on its
    own.
    """
    confirms = (
        'spec.usernames: absent -> ["eve@example.com"]',
        'spec.confirmingKeys.sk: absent -> "SHA256:abc"',
    )
    for name, lines in {
        "dave": confirms,
        "erin": confirms,
        "eve": (*confirms, 'spec.keys.ssh: absent -> "SHA256:def"'),
    }.items():
        registration = {
            "operation": "CREATE",
            "target": Target("kube-countersign.dev", "v1alpha1", "reviewers", name),
            "change": Change(new=f"sha256:{'1' * 64}", lines=lines),
        }
        ui_cache.handle_request_event("MODIFIED", build_request_document(name, **registration))
    assert [
        [each.name for each in group]
        for group in group_into_batches(ui_cache.list_pending_requests())
    ] == [["dave", "erin"]]


def test_session_cookie_expires_after_a_month_or_when_the_passkey_is_replaced(ui_cache):
    at = render_time(NOW)
    answer = PasskeyAssertion(*PHONE.build_webauthn_assertion(build_sign_in_challenge(HOST, at)))
    cookie = create_session_cookie(ui_cache, HOST, at, answer, NOW)
    assert authenticate_cookie(ui_cache, HOST, cookie, NOW + HOUR) == "bob.smith"
    assert authenticate_cookie(ui_cache, HOST, cookie.replace("bob~smith", "carol"), NOW) == ""
    assert authenticate_cookie(ui_cache, HOST, cookie, NOW + SESSION_LIFETIME + HOUR) == ""
    for broken in ("", "a.b.c.d.e", cookie[:-9], cookie.replace(at, "2026-11-22T13:00:00Z")):
        assert authenticate_cookie(ui_cache, HOST, broken, NOW) == ""
    ui_cache.handle_reviewer_event("MODIFIED", build_reviewer_document(until=NOW + HOUR))
    assert authenticate_cookie(ui_cache, HOST, cookie, NOW + 2 * HOUR) == "", "the key has expired"
    ui_cache.handle_reviewer_event(
        "MODIFIED", build_reviewer_document(phone=SoftwareAuthenticator("ecdsa", HOST))
    )
    assert authenticate_cookie(ui_cache, HOST, cookie, NOW) == "", "the key was replaced"


@pytest.mark.parametrize("late", [timedelta(minutes=6), -timedelta(minutes=6)])
def test_sign_in_with_a_stale_or_future_timestamp_is_rejected(ui_cache, late):
    at = render_time(NOW)
    assert (
        create_session_cookie(
            ui_cache,
            HOST,
            at,
            PasskeyAssertion(*PHONE.build_webauthn_assertion(build_sign_in_challenge(HOST, at))),
            NOW + late,
        )
        == ""
    )


def test_sign_in_verifies_only_one_passkey_however_many_are_registered(ui_cache, monkeypatch):
    """Otherwise unauthenticated clients could overload the web UI."""
    for number in range(50):
        other = build_reviewer_document(phone=SoftwareAuthenticator("ecdsa", HOST))
        ui_cache.handle_reviewer_event(
            "MODIFIED", {**other, "metadata": {"name": f"other-{number}"}}
        )
    checked = []
    monkeypatch.setattr(
        session,
        "verify_signature",
        lambda *parts: checked.append(parts) or verify_signature(*parts),
    )
    at = render_time(NOW)
    for phone, name, most in (
        (PHONE, "bob~smith", 1),
        (SoftwareAuthenticator("ecdsa", HOST), "", 0),
    ):
        checked.clear()
        assert (
            create_session_cookie(
                ui_cache,
                HOST,
                at,
                PasskeyAssertion(
                    *phone.build_webauthn_assertion(build_sign_in_challenge(HOST, at))
                ),
                NOW,
            ).partition(".")[0]
            == name
        )
        assert len(checked) == most


@pytest.mark.parametrize(
    "signature",
    [
        *starmap(encode_dss_signature, [(0, 1), (1, 0), (2**256, 1), (5, 1)]),
        b"0\6\2\1\xff\2\1\1",
        b"",
    ],
)
def test_sign_in_with_an_invalid_signature_is_rejected(ui_cache, signature):
    at = render_time(NOW)
    answer = PasskeyAssertion(*PHONE.build_webauthn_assertion(build_sign_in_challenge(HOST, at)))
    assert (
        create_session_cookie(ui_cache, HOST, at, answer._replace(signature=signature), NOW) == ""
    )


def test_approval_signature_cannot_be_used_to_sign_in(ui_cache):
    at = render_time(NOW)
    approved = PHONE.build_webauthn_assertion(
        build_sshsig_payload(build_sign_in_text(HOST, at), APPROVE)
    )
    assert create_session_cookie(ui_cache, HOST, at, PasskeyAssertion(*approved), NOW) == ""


def test_altered_reviewer_cannot_sign_in(ui_cache):
    assert ui_cache.list_all_passkeys()
    document = build_reviewer_document()
    document["metadata"][ALTERED] = "it is nested too deeply"
    ui_cache.handle_reviewer_event("MODIFIED", document)
    assert not ui_cache.list_all_passkeys()
