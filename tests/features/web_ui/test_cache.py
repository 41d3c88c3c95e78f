"""What the page knows of change requests, and who may sign in."""

from datetime import timedelta
from itertools import starmap

import pytest
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature

from countersign.api.types import Change, Target
from countersign.features.web_ui import session
from countersign.features.web_ui.cache import Book, Filter
from countersign.features.web_ui.session import STAYS, begin, challenge, sign_in_text, who
from countersign.kube.times import render_time
from countersign.presentation.batches import group_into_batches
from countersign.signatures.passkey import Answer
from countersign.signatures.ssh_signature import APPROVE, verify, wrap
from tests.features.web_ui._documents import HOST, PHONE, document, reviewer
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import HOUR, NOW


@pytest.fixture
def book():
    book = Book(HOST)
    book.take_reviewer("MODIFIED", reviewer())
    return book


def test_what_waits_and_what_happened(book):
    signed = [{"reviewer": "bob.smith", "at": "2026-11-22T12:01:00Z"}]
    book.take_request("MODIFIED", document("a"))
    book.take_request("MODIFIED", document("b", "Executed", approvals=signed))
    assert [each.name for each in book.waiting()] == ["a"]
    assert [entry.name for entry in book.ended(Filter())] == ["b"]
    book.take_request("MODIFIED", document("a", "Rejected"))
    assert book.waiting() == []
    wanted = {
        Filter(): "ab",
        Filter(agent="KIRO"): "ab",
        Filter(person="bob"): "b",
        Filter(person="alice"): "ab",
    }
    wanted |= {
        Filter(namespace="payments"): "ab",
        Filter(namespace="shop"): "",
        Filter(day="2026-11-22"): "ab",
        Filter(day="2026-11-23"): "",
    }
    assert {
        each: "".join(sorted(entry.name for entry in book.ended(each))) for each in wanted
    } == wanted
    book.take_request("DELETED", {"metadata": {"name": "a"}})
    assert [entry.name for entry in book.ended(Filter())] == ["b"]


def test_a_key_that_signs_for_others_is_not_hidden_among_those_that_only_confirm(book):
    """A list has no room for it, so people read such a registration alone."""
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
        book.take_request("MODIFIED", document(name, **registration))
    assert [[each.name for each in group] for group in group_into_batches(book.waiting())] == [
        ["dave", "erin"]
    ]


def test_a_cookie_lasts_as_long_as_the_key_and_a_month(book):
    at = render_time(NOW)
    answer = Answer(*PHONE.answer(challenge(HOST, at)))
    cookie = begin(book, HOST, at, answer, NOW)
    assert who(book, HOST, cookie, NOW + HOUR) == "bob.smith"
    assert who(book, HOST, cookie.replace("bob~smith", "carol"), NOW) == ""
    assert who(book, HOST, cookie, NOW + STAYS + HOUR) == ""
    for broken in ("", "a.b.c.d.e", cookie[:-9], cookie.replace(at, "2026-11-22T13:00:00Z")):
        assert who(book, HOST, broken, NOW) == ""
    book.take_reviewer("MODIFIED", reviewer(until=NOW + HOUR))
    assert who(book, HOST, cookie, NOW + 2 * HOUR) == "", "the key has expired"
    book.take_reviewer("MODIFIED", reviewer(phone=SoftwareAuthenticator("ecdsa", HOST)))
    assert who(book, HOST, cookie, NOW) == "", "the key was replaced"


@pytest.mark.parametrize("late", [timedelta(minutes=6), -timedelta(minutes=6)])
def test_an_old_sign_in_or_one_for_later_is_refused(book, late):
    at = render_time(NOW)
    assert begin(book, HOST, at, Answer(*PHONE.answer(challenge(HOST, at))), NOW + late) == ""


def test_a_sign_in_checks_one_passkey_however_many_there_are(book, monkeypatch):
    """Else strangers could keep the page busy."""
    for number in range(50):
        other = reviewer(phone=SoftwareAuthenticator("ecdsa", HOST))
        book.take_reviewer("MODIFIED", {**other, "metadata": {"name": f"other-{number}"}})
    checked = []
    monkeypatch.setattr(session, "verify", lambda *parts: checked.append(parts) or verify(*parts))
    at = render_time(NOW)
    for phone, name, most in (
        (PHONE, "bob~smith", 1),
        (SoftwareAuthenticator("ecdsa", HOST), "", 0),
    ):
        checked.clear()
        assert (
            begin(book, HOST, at, Answer(*phone.answer(challenge(HOST, at))), NOW).partition(".")[0]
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
def test_a_signature_by_no_key_is_no_sign_in(book, signature):
    at = render_time(NOW)
    answer = Answer(*PHONE.answer(challenge(HOST, at)))
    assert begin(book, HOST, at, answer._replace(signature=signature), NOW) == ""


def test_an_approval_is_no_sign_in(book):
    at = render_time(NOW)
    approved = PHONE.answer(wrap(sign_in_text(HOST, at), APPROVE))
    assert begin(book, HOST, at, Answer(*approved), NOW) == ""
