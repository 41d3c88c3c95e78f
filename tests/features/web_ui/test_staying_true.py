"""A page claims only what is so, also when a request changes or the server fails meanwhile."""

from copy import deepcopy
from datetime import timedelta
from unittest.mock import AsyncMock

import pytest
from playwright.sync_api import expect

from countersign.kube.api import ApiError
from countersign.kube.clock import SystemClock
from countersign.kube.times import render_time
from tests.browser.measuring import find_accessibility_violations
from tests.browser.people import DESK, HOST, PHONE
from tests.controlplane import waiting
from tests.features.web_ui._reviewing import (
    MANUAL_TIMER_SCRIPT,
    find_button,
    finish_undo_window,
    wait_for_status_text,
)
from tests.features.web_ui.site import STATUS, URL, sign_in
from tests.support.authenticator import SoftwareAuthenticator

# Makes the pages poll ten times as often.
FAST_POLLING_SCRIPT = """for (const name of ["setTimeout", "setInterval"]) {
  const start = window[name];
  const period = name === "setTimeout" ? 1000 : 5000;
  window[name] = (call, time, ...rest) => start(call, time === period ? time / 10 : time, ...rest);
}"""
STOP = "A rejection stops the agent kiro in the namespace"
ERINS_NO = {"outcome": "Rejected", "message": 'erin rejected it: "it is live"'}


@pytest.fixture
def page(site, person):
    page = sign_in(site, person(PHONE)).page
    page.add_init_script(f"{FAST_POLLING_SCRIPT}\n{MANUAL_TIMER_SCRIPT}")
    return page


def open_batch(site, page, count, **fields):
    names = [site.add_deletion_request(f"preview-{number}", **fields) for number in range(count)]
    page.goto(f"{URL}/together/{names[0]}")
    return names


def select(page, *numbers):
    for number in numbers:
        page.get_by_role("checkbox", name=f"preview-{number}").check()


def test_rejection_first_says_whom_it_stops_and_the_timeline_shows_the_withdrawal(site, page):
    names = open_batch(site, page, 3)
    for number in (0, 1):
        select(page, number)
        find_button(page, f"Reject {number + 1}").click()
        wait_for_status_text(page, f"{STOP} preview-{number}.")
    assert "preview-2" not in page.locator(STATUS).text_content()

    page.goto(f"{URL}/requests/{names[2]}")
    find_button(page, "Reject").click()
    wait_for_status_text(page, f"{STOP} preview-2.")
    assert site.comments == []
    find_button(page, "Reject").click()
    wait_for_status_text(page, "Rejected by dora.")

    withdrawn = deepcopy(site.requests[names[2]])
    withdrawn["metadata"]["annotations"]["kube-countersign.dev/withdrawn-by"] = "alice"
    site.store(withdrawn)
    expect(page.locator(".timeline li").last).to_contain_text("alice withdrew it")


def test_approval_is_cancelled_if_a_request_ends_before_it_is_sent(site, page):
    names = open_batch(site, page, 4)
    select(page, 0, 1)
    find_button(page, "Approve 2").click()
    wait_for_status_text(page, "Sending your approval in 5 seconds")
    site.set_status(names[2], **ERINS_NO)
    expect(page.locator(".state").nth(2)).to_contain_text("it is live")
    assert find_button(page, "Undo").is_visible(), "that request is not selected"
    site.set_status(names[1], **ERINS_NO)
    wait_for_status_text(page, "Nothing was sent, because a selected request has ended.")

    page.goto(f"{URL}/requests/{names[3]}")
    find_button(page, "Approve").click()
    find_button(page, "Undo").wait_for()
    site.set_status(names[3], outcome="Expired", message="It was withdrawn by alice.")
    wait_for_status_text(page, "the request has ended. It was withdrawn by alice.")
    page.evaluate("elapse()")
    expect(find_button(page, "Undo")).to_be_hidden()
    assert site.comments == []


def test_next_page_names_the_approvals_that_were_not_stored(site, page):
    stored, lost, late = (site.add_deletion_request(name) for name in ("stored", "lost", "late"))
    for name in (stored, lost, late):
        page.goto(f"{URL}/requests/{name}")
        find_button(page, "Approve").click()
        find_button(page, "Undo").wait_for()
        page.goto(f"{URL}/happened")
        waiting.until(lambda: site.comments, "the first approval was to be stored")
        site.create = AsyncMock(side_effect=ApiError(502, "Bad Gateway"))
    alert = page.get_by_role("alert")
    expect(alert.get_by_role("link")).to_have_count(2)
    assert sorted(alert.get_by_role("link").all_inner_texts()) == [late, lost]
    assert "Your approval was not stored" in alert.inner_text()
    assert find_accessibility_violations(page) == []
    site.set_status(late, approvals=[{"reviewer": "dora"}])
    expect(alert.get_by_role("link")).to_have_text([lost])
    find_button(page, "Dismiss").click()
    page.wait_for_timeout(300)  # Three polls
    assert alert.inner_text() == ""


def test_page_says_that_it_is_signed_out_or_cannot_reach_the_server(site, page, ingress):
    name, _ = open_batch(site, page, 2)
    alert = page.get_by_role("alert")
    for address in ("", f"together/{name}", f"requests/{name}"):
        page.goto(f"{URL}/{address}")
        del ingress.ports[HOST]
        expect(alert).to_contain_text("Countersign cannot be reached")
        ingress.ports[HOST] = site.port
        expect(page.locator(".stale")).to_be_hidden()
    for answer in (
        lambda route: route.abort(),
        lambda route: route.fulfill(content_type="text/html", body="<h1>Log in to the proxy</h1>"),
    ):
        page.route("**/states?*", answer)
        expect(alert).to_contain_text("Countersign cannot be reached")
        page.unroute("**/states?*")
        expect(page.locator(".stale")).to_be_hidden()
    page.route(page.url, lambda route: route.fulfill(status=502))
    site.set_status(name, **ERINS_NO)
    expect(alert).to_contain_text("Countersign cannot be reached")
    page.context.clear_cookies()
    page.locator(".statement").scroll_into_view_if_needed()
    expect(page.get_by_text("You are signed out")).to_be_in_viewport()


def test_batch_follows_its_rows_and_keeps_the_remaining_ones_after_a_reload(site, page):
    names = open_batch(site, page, 4)
    select(page, 0, 1)
    find_button(page, "Approve 2").click()
    finish_undo_window(page)
    wait_for_status_text(page, "Approved by dora.")
    expect(page.locator(".select")).to_have_text("Select the 2 without a warning")
    site.set_status(names[1], outcome="Pending", message="Waiting for approval.")
    expect(page.locator(".state")).to_have_text(
        ["Approved by dora.", "You approved. Waiting for approval.", "", ""]
    )
    site.set_status(names[0], **ERINS_NO)
    expect(page.locator(STATUS)).to_have_text(f"Delete namespace preview-0: {ERINS_NO['message']}")
    page.reload()
    assert page.locator(".targets a").all_inner_texts() == [
        "Delete namespace preview-2",
        "Delete namespace preview-3",
    ]


def test_history_finds_rejections_and_ignores_case_and_spaces(site, page):
    for name, outcome, message in (
        ("orders", "Rejected", "dora rejected it: no comment"),
        ("gone", "Rejected", "The target has been deleted, although dora rejected it: no comment"),
        ("late", "Executed", "Approved by erin. dora's rejection did not prevent that."),
        ("access", "Rejected", "erin approved write access. dora ended it at noon: no comment"),
        ("quoted", "Rejected", 'erin rejected it: "dora rejected it before"'),
    ):
        site.add_deletion_request(name, status={"outcome": outcome, "message": message})
    page.goto(f"{URL}/happened")
    page.get_by_role("link", name="Only my reviews and requests").click()
    rows = page.locator(".history a")
    expect(rows).to_have_count(4)
    assert "Delete namespace quoted" not in rows.all_inner_texts()
    page.get_by_label("Person").fill("Dora ")
    page.get_by_label("Namespace").fill("Orders ")
    page.keyboard.press("Enter")
    expect(rows).to_have_text(["Delete namespace orders"])
    assert page.get_by_label("Namespace").get_attribute("autocapitalize") == "none"


def test_session_lasts_twelve_hours_and_the_sign_in_page_says_so(page):
    (cookie,) = page.context.cookies()
    assert cookie["expires"] - SystemClock().now().timestamp() == pytest.approx(12 * 3600, abs=600)
    find_button(page, "Sign out").click()
    expect(page.locator("main")).to_contain_text("at most twelve hours")


def test_replaced_request_links_the_new_one(site, page):
    old = site.add_deletion_request("orders", status={"outcome": "Expired"})
    site.add_deletion_request("shop", round=2)
    new = deepcopy(site.requests[old])
    new["metadata"]["name"] = "delete-orders-2"
    new["spec"]["round"] = 2
    new["status"]["outcome"] = "Pending"
    site.store(new)
    page.goto(f"{URL}/requests/{old}")
    assert page.locator(".edge a").all_inner_texts() == ["delete-orders-2"]
    assert page.locator(".edge a").get_attribute("href") == "/requests/delete-orders-2"


def test_timeline_has_the_time_of_a_rejection_after_an_approval(site, page):
    earlier, rejected = "2026-11-22T12:00:00Z", "2026-11-22T12:30:00Z"
    # Which condition the rejection changes depends on whether the quorum had been reached.
    for changed, unchanged in (("Approved", "Settled"), ("Settled", "Approved")):
        conditions = [
            {"type": changed, "lastTransitionTime": rejected},
            {"type": unchanged, "lastTransitionTime": earlier},
        ]
        status = {**ERINS_NO, "approvals": [{"reviewer": "dora"}], "conditions": conditions}
        page.goto(f"{URL}/requests/{site.add_deletion_request(changed.lower(), status=status)}")
        expect(page.locator(".timeline .rejected time")).to_have_attribute("datetime", rejected)


def test_passkeys_expiry_is_in_sight_and_the_inbox_warns_its_owner(site, page):
    page.goto(f"{URL}/passkeys")
    expect(page.get_by_role("cell", name="UTC")).to_be_in_viewport(ratio=1)
    page.goto(URL)
    assert "Your passkey" not in page.locator("main").inner_text()
    (own,) = site.cache.list_all_passkeys()
    soon = render_time(SystemClock().now() + timedelta(days=13))
    site.register_reviewer("dora", site.public_keys["dora"][0], until=soon)
    site.register_reviewer("erin", SoftwareAuthenticator("ecdsa", HOST).public_key, until=soon)
    page.reload()
    expect(page.get_by_text(f"Your passkey {own.name} expires at {soon[:10]}")).to_have_count(1)


def test_long_batch_on_a_desktop_keeps_its_buttons_in_sight_and_folds_only_cut_text(site, page):
    page.set_viewport_size(DESK["viewport"])
    open_batch(site, page, 20, reason="It is no longer in use. " * 6)
    fold = page.locator(".shared .folded summary", has_text="no longer in use")
    hint = "summary => getComputedStyle(summary, '::after').content"
    assert fold.evaluate(hint) == "none"
    page.locator(".targets li").last.scroll_into_view_if_needed()
    expect(find_button(page, "Approve")).to_be_in_viewport(ratio=1)
    page.set_viewport_size(PHONE["viewport"])
    expect(fold).not_to_have_class("whole")
    assert fold.evaluate(hint) == '"Show all"'
