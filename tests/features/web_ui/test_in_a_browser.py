"""Browser tests of the web UI as reviewers use it: on a phone, with only a keyboard, and with a
screen reader.
"""

import pytest
from playwright.sync_api import expect

from countersign.api.types import Requester
from tests.browser.measuring import find_accessibility_violations
from tests.browser.people import PHONE
from tests.features.web_ui.site import STATUS, URL, sign_in

FOCUSED = "document.activeElement"


@pytest.fixture
def dora(site, person):
    """A signed-in reviewer with a small phone."""
    return sign_in(site, person({**PHONE, "viewport": {"width": 320, "height": 568}}))


def test_result_of_an_approval_is_visible_and_receives_focus(site, dora):
    page = dora.page
    page.goto(f"{URL}/requests/{site.add_deletion_request('payments')}")
    dora.authenticator.set_user_verified(False)
    page.get_by_role("button", name="Approve").press("Enter")
    page.get_by_text("no passkey was used").wait_for()
    assert page.locator(STATUS).evaluate(IN_SIGHT), (
        "with the buttons at the lower edge, at the top of the page"
    )
    assert page.evaluate(f"{FOCUSED}.textContent") == "Approve"
    dora.authenticator.set_user_verified(True)
    page.keyboard.press("Enter")
    page.get_by_text("Approved by dora.").wait_for()
    expect(page.locator(":focus")).to_have_text("Approved by dora.")
    assert page.locator(STATUS).evaluate(IN_SIGHT)
    assert "Pending" not in page.locator(".heading").text_content()
    assert find_accessibility_violations(page) == []


# JavaScript that checks that no other element covers the centre of an element.
IN_SIGHT = """element => {
    const { x, y, width, height } = element.getBoundingClientRect();
    return document.elementFromPoint(x + width / 2, y + height / 2) === element;
}"""


def test_typed_comment_survives_an_expired_session(site, dora):
    page = dora.page
    page.goto(f"{URL}/requests/{site.add_deletion_request('payments')}")
    page.get_by_label("Comment").fill("Billing is live.")
    cookies = page.context.cookies()
    page.context.clear_cookies()
    page.get_by_role("button", name="Reject").click()
    page.get_by_text("sign in on another tab").wait_for()
    page.context.add_cookies(cookies)
    page.get_by_role("button", name="Reject").click()
    page.locator(STATUS).get_by_text("Rejected by dora.").wait_for()
    assert site.comments == ["Billing is live."]


def test_list_refresh_preserves_focus_and_scroll_position(site, dora):
    page = dora.page
    name = "a-name-as-long-as-kubernetes-takes-it-" + "x" * 25
    status = {"eligibleReviewers": ["erin"], "remainingReviewers": ["erin"]}
    site.add_deletion_request(name, status=status)
    page.goto(URL)
    link = page.get_by_role("link", name=name)
    link.focus()
    site.add_deletion_request("payments")
    page.get_by_role("link", name="Delete namespace payments").wait_for(timeout=10_000)
    assert link.evaluate(f"link => link === {FOCUSED}")
    assert page.locator("main > [role=status]").text_content().startswith("1 waiting")


def test_approved_batch_stays_visible_after_approval(site, dora):
    # An AgentIdentity may match its usernames with a glob. They then count as one requester.
    for user, name in {"kiro-1": "orders", "kiro-2": "payments", "kiro-3": "shop"}.items():
        site.add_deletion_request(name, requester=Requester(user, "kiro", ("kiro",), ("alice",)))
    page = dora.page
    page.goto(URL)
    assert page.locator(".inbox li").count() == 3
    page.get_by_role("link", name="3 requests by kiro").click()
    page.get_by_role("button", name="Select the 3 without a warning").click()
    page.get_by_role("button", name="Approve").click()
    page.locator(STATUS).get_by_text("Approved by dora.").wait_for()
    assert "Delete namespace payments" in page.locator("ol").text_content()
    page.get_by_role("link", name="Inbox").click()
    page.get_by_role("heading", name="Nothing is waiting for you").wait_for()


def test_failed_sign_out_shows_an_alert(dora):
    """Somebody else may use this device next, so the user must know that they are still signed in."""
    page = dora.page
    page.route("**/sign-out", lambda route: route.abort())
    page.on("dialog", lambda dialog: dialog.accept())  # While it is open, the click cannot return.
    with page.expect_event("dialog") as shown:
        page.get_by_role("button", name="Sign out").click()
    assert shown.value.message.startswith("Countersign did not answer.")


@pytest.mark.parametrize(
    ("allowed", "told"),
    [([], "Selected. Copy it manually"), (["clipboard-read", "clipboard-write"], "Copied")],
)
def test_passkey_registration_command_can_be_copied(site, person, allowed, told):
    page = person().page
    page.context.grant_permissions(allowed)
    page.goto(f"{URL}/register")
    page.get_by_label("Your username").fill("dora")
    page.get_by_role("button", name="Create a passkey").click()
    page.get_by_role("button", name="Copy the public key").click()
    page.get_by_role("button", name=told).wait_for()
    assert page.evaluate("getSelection().toString()") == page.locator(".made pre").text_content()


def test_small_phone_wraps_no_navigation_link_and_shows_the_outcome(site, dora):
    heights = dora.page.locator("nav a").evaluate_all(
        "links => links.map(link => link.clientHeight)"
    )
    assert heights == [40, 40, 40], "a line each"
    assert dora.page.evaluate("document.documentElement.scrollWidth") == 320
    site.add_deletion_request(
        "payments", status={"outcome": "Rejected", "message": "Rejected by erin."}
    )
    dora.page.goto(f"{URL}/happened")
    dora.page.get_by_role("link", name="Delete namespace payments").scroll_into_view_if_needed()
    expect(dora.page.get_by_text("Rejected", exact=True)).to_be_in_viewport(ratio=1)
    assert dora.page.evaluate("document.documentElement.scrollWidth") == 320


def test_long_names_do_not_break_a_kinds_name_in_two(site, person):
    page = sign_in(site, person({"viewport": {"width": 700, "height": 800}})).page
    names = [letter * 60 for letter in "abcde"]
    status = {"impact": {"statefulsets": 5}, "review": {"objectNames": {"statefulsets": names}}}
    page.goto(f"{URL}/requests/{site.add_deletion_request('payments', status=status)}")
    lines = page.get_by_role("cell", name="StatefulSet", exact=True).evaluate(
        "cell => { const text = new Range(); text.selectNodeContents(cell); return text.getClientRects().length }"
    )
    assert lines == 1
