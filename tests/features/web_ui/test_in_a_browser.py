"""The page in the hands of reviewers: with a phone, with a keyboard alone, and with a screen
reader.
"""

import pytest
from playwright.sync_api import expect

from countersign.api.types import Requester
from tests.browser.measuring import violations
from tests.browser.people import PHONE
from tests.features.web_ui.site import STATUS, URL, sign_in

FOCUSED = "document.activeElement"


@pytest.fixture
def dora(site, person):
    """Somebody with a small phone, who has signed in."""
    return sign_in(site, person({**PHONE, "viewport": {"width": 320, "height": 568}}))


def test_what_a_signature_did_is_in_sight_and_in_focus(site, dora):
    page = dora.page
    page.goto(f"{URL}/requests/{site.ask('payments')}")
    dora.authenticator.verify(False)
    page.get_by_role("button", name="Approve").press("Enter")
    page.get_by_text("no passkey was used").wait_for()
    assert page.locator(STATUS).evaluate(IN_SIGHT), (
        "with the buttons at the lower edge, at the top of the page"
    )
    assert page.evaluate(f"{FOCUSED}.textContent") == "Approve"
    dora.authenticator.verify(True)
    page.keyboard.press("Enter")
    page.get_by_text("Approved by dora.").wait_for()
    page.wait_for_function(f"{FOCUSED}.textContent === 'Approved by dora.'")
    assert page.locator(STATUS).evaluate(IN_SIGHT)
    assert "Pending" not in page.locator(".heading").text_content()
    assert violations(page) == []


# Whether nothing covers the middle of an element.
IN_SIGHT = """element => {
    const { x, y, width, height } = element.getBoundingClientRect();
    return document.elementFromPoint(x + width / 2, y + height / 2) === element;
}"""


def test_who_is_signed_out_in_the_middle_loses_no_word(site, dora):
    page = dora.page
    page.goto(f"{URL}/requests/{site.ask('payments')}")
    page.get_by_label("Comment").fill("Billing is live.")
    cookies = page.context.cookies()
    page.context.clear_cookies()
    page.get_by_role("button", name="Reject").click()
    page.get_by_text("sign in on another tab").wait_for()
    page.context.add_cookies(cookies)
    page.get_by_role("button", name="Reject").click()
    page.locator(STATUS).get_by_text("Rejected by dora.").wait_for()
    assert site.comments == ["Billing is live."]


def test_a_list_that_changes_leaves_people_where_they_are(site, dora):
    page = dora.page
    name = "a-name-as-long-as-kubernetes-takes-it-" + "x" * 25
    site.ask(name, status={"eligibleReviewers": ["erin"]})
    page.goto(URL)
    link = page.get_by_role("link", name=name)
    link.focus()
    site.ask("payments")
    page.get_by_role("link", name="Delete namespace payments").wait_for(timeout=10_000)
    assert link.evaluate(f"link => link === {FOCUSED}")
    assert page.locator("main > [role=status]").text_content().startswith("1 waiting")


def test_whoever_signs_for_several_still_reads_what_they_signed(site, dora):
    # An identity may name its users by a glob: they are one requester.
    for user, name in {"kiro-1": "orders", "kiro-2": "payments", "kiro-3": "shop"}.items():
        site.ask(name, requester=Requester(user, "kiro", ("kiro",), ("alice",)))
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


def test_whoever_is_not_signed_out_is_told(dora):
    """Somebody else may use this device next."""
    page = dora.page
    page.route("**/sign-out", lambda route: route.abort())
    with page.expect_event("dialog") as shown:
        page.get_by_role("button", name="Sign out").click()
    assert shown.value.message.startswith("Countersign did not answer.")
    shown.value.accept()


@pytest.mark.parametrize(
    ("allowed", "told"),
    [([], "Selected. Copy it manually"), (["clipboard-read", "clipboard-write"], "Copied")],
)
def test_the_line_to_register_can_be_copied(site, person, allowed, told):
    page = person().page
    page.context.grant_permissions(allowed)
    page.goto(f"{URL}/register")
    page.get_by_label("Your username").fill("dora")
    page.get_by_role("button", name="Create a passkey").click()
    page.get_by_role("button", name="Copy the public key").click()
    page.get_by_role("button", name=told).wait_for()
    assert page.evaluate("getSelection().toString()") == page.locator(".made pre").text_content()


def test_on_a_small_phone_no_word_is_broken_and_the_result_is_in_sight(site, dora):
    heights = dora.page.locator("nav a").evaluate_all(
        "links => links.map(link => link.clientHeight)"
    )
    assert heights == [40, 40, 40], "a line each"
    assert dora.page.evaluate("document.documentElement.scrollWidth") == 320
    site.ask("payments", status={"outcome": "Rejected", "message": "Rejected by erin."})
    dora.page.goto(f"{URL}/happened")
    dora.page.get_by_role("link", name="Delete namespace payments").scroll_into_view_if_needed()
    expect(dora.page.get_by_text("Rejected", exact=True)).to_be_in_viewport(ratio=1)
    assert dora.page.evaluate("document.documentElement.scrollWidth") == 320
