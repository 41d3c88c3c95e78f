"""One screen of a phone is enough to decide, and a slip can be taken back."""

from unittest.mock import AsyncMock

import pytest
from playwright.sync_api import expect

from countersign.api.types import Change, Losses, Target
from countersign.kube.api import ApiError
from tests.browser.measuring import violations
from tests.browser.people import PHONE
from tests.features.web_ui._browser import STATUS, URL, signed_in
from tests.support.signing_desk import looked_at

PRODUCTION = looked_at(
    "Mounted",
    "running, 4 of 4 pods ready; behind Service api; at pay.example.com; data mounted by pod ledger-0",
    lost="load balancer payments/api",
    protectedFromPeople=True,
    madeAt="2025-01-01T00:00:00Z",
)
# The five seconds end when a test says so.
BY_HAND = """const later = setTimeout;
window.setTimeout = (call, time, ...rest) => time === 5000 ? (window.elapse = () => call(...rest)) : later(call, time, ...rest);"""


@pytest.fixture
def page(site, person):
    page = signed_in(site, person(PHONE)).page
    page.add_init_script(BY_HAND)
    return page


def button(page, name):
    return page.get_by_role("button", name=name, exact=True)


def says(page, words):
    page.locator(STATUS).get_by_text(words).wait_for()


def let_it_stand(page):
    button(page, "Undo").wait_for()
    page.evaluate("elapse()")


def is_on_the_first_screen(page, words):
    box = page.get_by_text(words).first.bounding_box()
    return (
        box["y"] >= 0
        and box["y"] + box["height"] <= page.locator(".edge").bounding_box()["y"] < 844
    )


def test_neither_a_long_name_nor_a_long_reason_nor_many_claims_push_anything_away(site, page):
    status = {
        **PRODUCTION,
        "losses": [f"claim payments/data-{number}, 1Gi" for number in range(40)],
    }
    page.goto(f"{URL}/requests/{site.ask('p' * 63, status=status, reason='WOW ' * 125)}")
    for words in (
        "prod-eu-1",
        "also from people",
        "4 of 4 pods",
        "run by alice",
        "load balancer payments/api",
        "every object in it",
    ):
        assert is_on_the_first_screen(page, words), words
    assert violations(page) == []


def test_what_is_no_deletion_shows_its_lines_first(site, page):
    line = "With it, the agent can read every Secret of the namespace shop for an hour."
    change, target = (
        Change(new=f"sha256:{7:064x}", lines=(line, *["audiences: vault"] * 15)),
        Target("", "v1", "serviceaccounts/token", "deployer", "shop"),
    )
    name = site.ask(
        "token",
        operation="CREATE",
        target=target,
        change=change,
        losses=Losses(),
        reason="WOW " * 125,
    )
    page.goto(URL)
    assert line in page.locator(".cards").text_content()
    page.goto(f"{URL}/requests/{name}")
    for words in (line, "run by alice", "audiences: vault"):
        assert is_on_the_first_screen(page, words), words
    assert "Lost for good" not in page.locator("main").text_content()


def test_the_name_then_undo_then_reject_then_the_way_back(site, page):
    name = site.ask("pay-prod", status=PRODUCTION)
    page.goto(f"{URL}/requests/{name}")
    button(page, "Approve").click()
    says(page, "type the name")
    for typed, answer in (("pay-prd", "not the target's name"), ("pay-prod ", "Approved.")):
        page.get_by_label("type its name").fill(typed)
        page.keyboard.press("Enter")
        says(page, answer)
    button(page, "Undo").click()
    page.evaluate("elapse()")
    says(page, "Nothing was sent")
    assert site.comments == []
    button(page, "Approve").click()
    let_it_stand(page)
    says(page, "Approved by dora.")
    button(page, "Reject").wait_for()
    assert (button(page, "Approve").count(), len(site.comments)) == (0, 1)
    site.set_status(name, outcome="Executed", kept="Kept until 2026-11-29: every object in it.")
    page.get_by_text(f"kubectl countersign undo {name}").wait_for()
    assert button(page, "Reject").count() == 0


def test_who_reads_approved_and_leaves_has_approved(site, page):
    address = f"{URL}/requests/{site.ask('preview')}"
    page.goto(address)
    place = button(page, "Approve").bounding_box()
    page.touchscreen.tap(place["x"] + 20, place["y"] + 20)  # `click` would scroll
    button(page, "Undo").wait_for()
    assert page.evaluate("scrollY") == 0, "the name stays in sight while people can undo"
    page.goto(address)
    says(page, "Approved by dora.")


def test_a_colleagues_decision_shows_and_what_was_typed_stays_until_then(site, page):
    name = site.ask("orders", status=PRODUCTION)
    page.goto(f"{URL}/requests/{name}")
    for label in ("type its name", "Comment"):
        page.get_by_label(label).fill("ord")
    site.set_status(name, signed="1 of 2: frank")
    page.get_by_text("1 of 2: frank").wait_for()
    assert [page.get_by_label(label).input_value() for label in ("type its name", "Comment")] == [
        "ord",
        "ord",
    ]
    site.set_status(name, outcome="Rejected", message='erin rejected it: "orders is live"')
    says(page, "orders is live")
    assert button(page, "Approve").count() == 0


def test_a_colleagues_reason_that_comes_within_the_five_seconds_is_not_lost(site, page):
    name = site.ask("orders")
    page.goto(f"{URL}/requests/{name}")
    button(page, "Approve").click()
    button(page, "Undo").wait_for()
    site.set_status(name, outcome="Rejected", message='erin rejected it: "orders is live"')
    page.get_by_text("Rejected", exact=True).wait_for()
    button(page, "Undo").click()
    says(page, "orders is live")


def test_production_among_sixty_stands_first_and_can_be_left_out(site, page):
    previews = [site.ask(f"preview-{number}") for number in range(59)]
    production = site.ask("payments-prod", status=PRODUCTION)
    page.goto(URL)
    assert "and 55 more" in page.locator(".cards").text_content()
    page.get_by_role("link", name="60 requests by kiro").click()
    assert is_on_the_first_screen(page, "Delete namespace payments-prod")
    button(page, "Approve 60").click()
    says(page, "or leave it out")
    assert violations(page) == []
    page.get_by_role("checkbox", name="payments-prod").uncheck()
    assert production not in page.locator(".exact").text_content()
    site.ask("slipped-in")
    site.set_status(previews.pop(), outcome="Rejected", message="erin needs it.")
    page.get_by_text("erin needs it.").wait_for()
    button(page, "Approve 58").click()
    let_it_stand(page)
    says(page, "Approved by dora.")
    page.get_by_role("checkbox", name="payments-prod").check()
    button(page, "Reject 1").click()
    says(page, "Rejected by dora.")
    assert [
        name for name, each in site.requests.items() if each["status"]["outcome"] == "Approved"
    ] == previews


def test_a_search_narrows_what_is_signed(site, page):
    for name in ("preview-1", "preview-2", "shop"):
        site.ask(name)
    page.get_by_role("searchbox").fill("KIRO Preview")
    page.keyboard.press("Enter")
    page.get_by_role("link", name="2 requests by kiro").click()
    button(page, "Approve 2").wait_for()
    assert "shop" not in page.locator("main").text_content()


def test_large_text_on_a_small_phone_breaks_no_button_and_covers_nothing(site, page):
    page.set_viewport_size({"width": 320, "height": 568})
    names = [site.ask(letter * 63, status=PRODUCTION) for letter in "ab"]
    for address in ("", f"together/{names[0]}", f"requests/{names[0]}"):
        page.goto(f"{URL}/{address}")
        page.evaluate("document.documentElement.style.fontSize = '200%'")
        assert page.evaluate("document.documentElement.scrollWidth") == 320, address
    approve = button(page, "Approve").bounding_box()
    assert max(approve["height"], page.locator("header").bounding_box()["height"]) < 2 * 48, (
        "one line each"
    )
    assert approve["y"] > page.locator("dl").last.bounding_box()["y"]


def test_no_error_of_a_machine_is_shown(site, page):
    page.goto(f"{URL}/requests/{site.ask('shop')}")
    for method, words in (
        ("create", "takes no signatures at the moment"),
        ("get", "cannot read the cluster now"),
    ):
        setattr(
            site, method, AsyncMock(side_effect=ApiError(500, "failed calling webhook: dial tcp"))
        )
        button(page, "Reject").click()
        says(page, words)
        assert "dial" not in page.content()
    for fault, words in (
        ("navigator.credentials.get = async () => null", "could not use a passkey"),
        (
            "navigator.credentials.get = async () => ({ response: { clientDataJSON: [123], authenticatorData: [] } })",
            "password manager",
        ),
        ("delete Navigator.prototype.credentials", "This browser has no passkeys"),
    ):
        page.evaluate(f"() => {{ {fault} }}")
        button(page, "Reject").click()
        says(page, words)


def test_a_first_passkey_from_a_password_manager_that_hands_over_no_key(site, person):
    page = person(PHONE, synced=True).page
    page.add_init_script("delete AuthenticatorAttestationResponse.prototype.getPublicKey")
    page.goto(f"{URL}/register")
    page.get_by_label("Your username").fill("Dora Müller")
    button(page, "Make a passkey").click()
    line = page.get_by_text("passkey-Dora-Muller").text_content()
    page.goto(URL)
    button(page, "Sign in with your passkey").click()
    says(page, "has not registered your new passkey yet")
    page.goto(f"{URL}/register")
    assert page.locator(".made pre").text_content() == line
    expect(button(page, "Make a passkey")).to_be_hidden()
    site.register("dora", line)
    page.get_by_text("Your team has registered it").wait_for()
    page.goto(URL)
    button(page, "Sign in with your passkey").click()
    button(page, "Sign out").wait_for()
