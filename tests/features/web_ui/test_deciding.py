"""A reviewer can decide from one phone screen, and can undo an accidental tap."""

from unittest.mock import AsyncMock

import pytest
from playwright.sync_api import expect

from countersign.api.types import Change, Losses, Target
from countersign.kube.api import ApiError
from tests.browser.measuring import find_accessibility_violations
from tests.browser.people import DESK, PHONE
from tests.features.web_ui._reviewing import (
    MANUAL_TIMER_SCRIPT,
    find_button,
    finish_undo_window,
    wait_for_status_text,
)
from tests.features.web_ui.site import URL, sign_in
from tests.support.signing_desk import build_reviewed_status

PRODUCTION = build_reviewed_status(
    "Mounted",
    "4 of 4 pods ready; behind Service api; serves pay.example.com; data mounted by pod ledger-0",
    lost="load balancer payments/api",
    protectedFromPeople=True,
    madeAt="2025-01-01T00:00:00Z",
)


@pytest.fixture
def page(site, person):
    page = sign_in(site, person(PHONE)).page
    page.add_init_script(MANUAL_TIMER_SCRIPT)
    return page


def is_visible_without_scrolling(page, words):
    box = page.locator("main").get_by_text(words).first.bounding_box()
    return (
        box["y"] >= 0
        and box["y"] + box["height"] <= page.locator(".edge").bounding_box()["y"] < 844
    )


def test_key_facts_stay_on_first_screen_despite_long_name_reason_and_many_pvcs(site, page):
    status = {
        **PRODUCTION,
        "losses": [f"claim payments/data-{number}, 1Gi" for number in range(40)],
    }
    page.goto(
        f"{URL}/requests/{site.add_deletion_request('p' * 63, status=status, reason='WOW ' * 125)}"
    )
    for words in (
        "prod-eu-1",
        "Also protected from people",
        "4 of 4 pods",
        "sponsored by alice",
        "load balancer payments/api",
        "Restorable until",
    ):
        assert is_visible_without_scrolling(page, words), words
    assert find_accessibility_violations(page) == []


def test_reason_for_a_deletion_of_production_is_on_the_first_screen(site, page):
    status = {**PRODUCTION, "quorum": {"approved": 0, "required": 2}}
    status["review"] = {**status["review"], "labels": {"env": "production"}}
    reason = "The rollout is stuck. I will delete the environment and recreate it."
    name = site.add_deletion_request(
        "checkout", status=status, reason=reason, environments=("default", "production")
    )
    page.goto(f"{URL}/requests/{name}")
    for words in ("Also protected from people", "Looks like production", reason):
        assert is_visible_without_scrolling(page, words), words
    assert page.get_by_text("prod-eu-1").locator("visible=true").count() == 1
    assert page.locator(".edge").bounding_box()["height"] < 844 / 7


def test_own_approval_is_confirmed_until_the_request_is_rejected(site, page):
    name = site.add_deletion_request("orders", status={"approvals": [{"reviewer": "erin"}]})
    page.goto(f"{URL}/requests/{name}")
    expect(page.get_by_text("You approved.")).to_be_hidden()
    site.set_status(name, approvals=[{"reviewer": "dora"}])
    page.get_by_text("You approved.").wait_for()
    assert find_accessibility_violations(page) == []
    site.set_status(name, outcome="Rejected")
    page.get_by_text("You approved.").wait_for(state="hidden")


@pytest.mark.parametrize("screen", [PHONE, DESK], ids=["phone", "desktop"])
def test_comment_of_an_approval_is_shown_as_text(site, page, screen):
    comment = '<b id=injected>Checked</b>" with\N{RIGHT-TO-LEFT OVERRIDE} ' + "W" * 900
    shown = "\"<b id=injected>Checked</b>' with\N{REPLACEMENT CHARACTER} WWW"
    approvals = [{"reviewer": "erin", "comment": comment}]
    name = site.add_deletion_request("orders", status={"approvals": approvals})
    site.add_deletion_request("shop", status={"approvals": approvals, "outcome": "Executed"})
    page.set_viewport_size(screen["viewport"])
    for address, part in (
        (f"requests/{name}", ".facts"),
        (f"requests/{name}", ".timeline"),
        ("happened", ".history"),
    ):
        page.goto(f"{URL}/{address}")
        assert shown in page.locator(part).text_content()
        assert page.evaluate("document.documentElement.scrollWidth") == screen["viewport"]["width"]
        assert find_accessibility_violations(page) == []


def test_restore_is_in_the_timeline_and_in_the_history(site, page):
    status = {"outcome": "Executed", "kept": "Brought back at 2026-11-22T12:30:00Z."}
    page.goto(f"{URL}/requests/{site.add_deletion_request('orders', status=status)}")
    last = page.locator(".timeline li").last
    assert "An undo began" in last.text_content()
    assert last.locator("time").get_attribute("datetime") == "2026-11-22T12:30:00Z"
    page.goto(f"{URL}/happened")
    assert "An undo began at 2026-11-22 12:30:00 UTC." in page.locator(".history").text_content()


def test_change_request_other_than_a_deletion_shows_its_diff_first(site, page):
    line = "With it, the agent can read every Secret of the namespace shop for an hour."
    change, target = (
        Change(new=f"sha256:{7:064x}", lines=(line, *["audiences: vault"] * 15)),
        Target("", "v1", "serviceaccounts/token", "deployer", "shop"),
    )
    name = site.add_deletion_request(
        "token",
        operation="CREATE",
        target=target,
        change=change,
        losses=Losses(),
        reason="WOW " * 125,
    )
    page.goto(URL)
    assert line in page.locator(".inbox").text_content()
    page.goto(f"{URL}/requests/{name}")
    for words in (line, "sponsored by alice", "audiences: vault"):
        assert is_visible_without_scrolling(page, words), words
    assert "Deletes" not in page.locator("main").text_content()


def test_approval_needs_the_typed_name_and_can_be_undone_and_then_rejected(site, page):
    name = site.add_deletion_request("pay-prod", status=PRODUCTION)
    page.goto(f"{URL}/requests/{name}")
    find_button(page, "Approve").click()
    wait_for_status_text(page, "type the name")
    for typed, answer in (("pay-prd", "not the target's name"), ("pay-prod ", "Sending")):
        page.get_by_label("type the target's name").fill(typed)
        page.keyboard.press("Enter")
        wait_for_status_text(page, answer)
    find_button(page, "Undo").click()
    page.evaluate("elapse()")
    wait_for_status_text(page, "Nothing was sent")
    assert site.comments == []
    find_button(page, "Approve").click()
    finish_undo_window(page)
    wait_for_status_text(page, "Approved by dora.")
    find_button(page, "Reject").wait_for()
    assert (find_button(page, "Approve").count(), len(site.comments)) == (0, 1)
    site.set_status(name, outcome="Executed", kept="Kept until 2026-11-29: every object in it.")
    page.get_by_text(f"kubectl countersign undo {name}").wait_for()
    assert find_button(page, "Reject").count() == 0


def test_approval_is_submitted_if_the_reviewer_leaves_the_page_while_it_can_be_cancelled(
    site, page
):
    address = f"{URL}/requests/{site.add_deletion_request('preview')}"
    page.goto(address)
    place = find_button(page, "Approve").bounding_box()
    page.touchscreen.tap(place["x"] + 20, place["y"] + 20)  # `click` would scroll the page
    find_button(page, "Undo").wait_for()
    assert page.evaluate("scrollY") == 0, "the name stays in sight while people can undo"
    page.goto(address)
    wait_for_status_text(page, "Approved by dora.")


def test_typed_input_survives_refreshes_until_a_colleagues_decision_appears(site, page):
    name = site.add_deletion_request("orders", status=PRODUCTION)
    page.goto(f"{URL}/requests/{name}")
    for label in ("type the target's name", "Comment"):
        page.get_by_label(label).fill("ord")
    site.set_status(name, quorum={"approved": 1, "required": 2})
    page.get_by_text("1 of 2 approvals").wait_for()
    assert [
        page.get_by_label(label).input_value() for label in ("type the target's name", "Comment")
    ] == [
        "ord",
        "ord",
    ]
    site.set_status(name, outcome="Rejected", message='erin rejected it: "orders is live"')
    wait_for_status_text(page, "orders is live")
    assert find_button(page, "Approve").count() == 0


def test_batch_approval_preselects_nothing_and_lists_objects_that_are_in_use_first(site, page):
    previews = [site.add_deletion_request(f"preview-{number}") for number in range(59)]
    live = site.add_deletion_request("payments", status=PRODUCTION)
    page.goto(URL)
    assert page.locator(".inbox li").count() == 60
    page.get_by_role("link", name="60 requests by kiro").click()
    assert is_visible_without_scrolling(page, "Delete namespace payments")
    assert page.locator("input:checked").count() == 0
    find_button(page, "Approve").click()
    wait_for_status_text(page, "Select at least one request.")
    find_button(page, "Select the 59 without a warning").click()
    page.get_by_role("checkbox", name="payments").check()
    find_button(page, "Approve 60").click()
    wait_for_status_text(page, "or deselect it")
    assert find_accessibility_violations(page) == []
    page.get_by_role("checkbox", name="payments").uncheck()
    assert live not in page.locator(".exact").text_content()
    site.add_deletion_request("slipped-in")
    site.set_status(previews.pop(), outcome="Rejected", message="erin needs it.")
    page.locator(".targets").get_by_text("erin needs it.").wait_for()
    find_button(page, "Approve 58").click()
    finish_undo_window(page)
    wait_for_status_text(page, "Approved by dora.")
    expect(page.locator(".targets").get_by_text("Approved by dora.")).to_have_count(58)
    page.get_by_role("checkbox", name="payments").check()
    find_button(page, "Reject 1").click()
    wait_for_status_text(page, "press Reject again")
    find_button(page, "Reject 1").click()
    wait_for_status_text(page, "Rejected by dora.")
    assert [
        name for name, each in site.requests.items() if each["status"]["outcome"] == "Approved"
    ] == previews


def test_batch_asks_for_the_name_of_a_pvc_in_use_but_not_of_a_service(site, page):
    for name, resource in (("data", "persistentvolumeclaims"), ("front", "services")):
        site.add_deletion_request(
            name,
            target=Target("", "v1", resource, name, namespace="shop", uid=name),
            status=build_reviewed_status("Serving"),
            losses=Losses(0, 0),
        )
    page.goto(f"{URL}/together/delete-front")
    expect(page.locator(".name input")).to_have_attribute("data-short", "data")
    page.goto(f"{URL}/requests/delete-front")
    expect(page.locator(".name input")).to_have_attribute("data-short", "front")


def test_batch_shows_shared_losses_before_its_requests_and_caveats_after_them(site, page):
    status = {**build_reviewed_status(), "kept": "Lost for good: a bucket."}
    names = [site.add_deletion_request(f"preview-{number}", status=status) for number in range(2)]
    page.goto(f"{URL}/together/{names[0]}")
    text = page.locator("main").inner_text()
    order = ["a bucket", "preview-1", "Deleting custom resources", "cannot list Secrets"]
    assert sorted(order, key=text.index) == order


def test_requests_for_production_objects_are_excluded_from_batch_approval(site, page):
    site.add_deletion_request("payments-prod")
    site.add_deletion_request(
        "preview-api", status=build_reviewed_status(labels={"env": "production"})
    )
    kept = "Kept for 7d after the deletion: 1 volume, 500 GiB; every object in it."
    late, *others = [
        site.add_deletion_request(f"preview-{number}", status={"kept": kept}) for number in range(3)
    ]
    page.goto(URL)
    assert page.get_by_text("Looks like production").count() == 2
    page.get_by_role("link", name="3 requests by kiro").click()
    assert page.locator(".targets").get_by_text("500 GiB on 1 volume").count() == 3
    find_button(page, "Select the 3 without a warning").click()
    site.set_status(late, **build_reviewed_status(labels={"env": "production"}))
    find_button(page, "Approve 3").click()
    finish_undo_window(page)
    wait_for_status_text(page, "preview-0 looks like production")
    assert site.comments == []
    page.goto(f"{URL}/together/{others[0]}")
    assert page.get_by_role("checkbox").count() == 2


def test_approving_deletion_of_a_namespace_that_may_hold_secrets_requires_typing_its_name(
    site, page
):
    name = site.add_deletion_request("pki-old", status={"impact": {}}, losses=Losses(0, 0))
    page.goto(f"{URL}/requests/{name}")
    assert is_visible_without_scrolling(page, "cannot list Secrets")
    find_button(page, "Approve").click()
    wait_for_status_text(page, "type the name")


def test_malicious_labels_are_escaped_and_push_nothing_off_the_first_screen(site, page):
    """The API server would reject most of these labels. The web UI does not rely on that."""
    hostile = "<b id=injected>SAFE\N{RIGHT-TO-LEFT OVERRIDE}\n" + "W" * 40
    labels = {f"prod.{'W' * 248}/{'W' * 60}{number}": hostile for number in range(15)}
    change = {"agent": "kiro", "at": "2026-11-22T12:00:00Z", "key": "W" * 317, "old": hostile}
    status = build_reviewed_status(
        labels={"prod": hostile, **labels}, labelChanges=[{**change, "new": "W" * 63}] * 8
    )
    name = site.add_deletion_request("preview", status=status)
    for address in ("", f"requests/{name}"):
        page.goto(f"{URL}/{address}")
        assert page.locator("#injected").count() == 0
        assert "\N{RIGHT-TO-LEFT OVERRIDE}" not in page.content()
        assert page.evaluate("document.documentElement.scrollWidth") == 390
    for words in ("Looks like production", "Labels changed", "Restorable until", "sponsored by"):
        assert is_visible_without_scrolling(page, words), words
    assert "SAFE" not in page.locator(".badges").text_content()


@pytest.mark.parametrize("scheme", ["light", "dark"])
@pytest.mark.parametrize("screen", [PHONE, DESK], ids=["phone", "desktop"])
def test_diff_marks_removed_and_added_values_and_passes_accessibility_checks(
    site, page, screen, scheme
):
    change = Change(
        f"sha256:{1:064x}", f"sha256:{2:064x}", ('metadata.labels.env: "prod" -> "dev"',)
    )
    name = site.add_deletion_request("shop", operation="UPDATE", change=change, losses=Losses())
    page.set_viewport_size(screen["viewport"])
    page.emulate_media(color_scheme=scheme)
    page.goto(f"{URL}/requests/{name}")
    assert page.locator("del, ins").all_text_contents() == ['Removed: "prod"', 'Added: "dev"']
    assert find_accessibility_violations(page) == []


def test_search_filters_the_requests_offered_for_batch_approval(site, page):
    for name in ("preview-1", "preview-2", "shop"):
        site.add_deletion_request(name)
    page.get_by_role("searchbox").fill("KIRO Preview")
    page.keyboard.press("Enter")
    page.get_by_role("link", name="2 requests by kiro").click()
    page.get_by_role("checkbox", name="preview-2").wait_for()
    assert "shop" not in page.locator("main").text_content()


def test_large_text_on_a_small_phone_causes_no_overflow_or_overlap(site, page):
    page.set_viewport_size({"width": 320, "height": 568})
    names = [site.add_deletion_request(letter * 63, status=PRODUCTION) for letter in "ab"]
    for address in ("", f"together/{names[0]}", f"requests/{names[0]}"):
        page.goto(f"{URL}/{address}")
        page.evaluate("document.documentElement.style.fontSize = '200%'")
        assert page.evaluate("document.documentElement.scrollWidth") == 320, address
    approve = find_button(page, "Approve").bounding_box()
    assert max(approve["height"], page.locator("header").bounding_box()["height"]) < 2 * 48, (
        "one line each"
    )
    assert approve["y"] > page.locator("dl").last.bounding_box()["y"]


def test_raw_api_errors_are_replaced_by_readable_messages(site, page):
    page.goto(f"{URL}/requests/{site.add_deletion_request('shop')}")
    find_button(page, "Reject").click()
    wait_for_status_text(page, "press Reject again")
    for method, words in (
        ("create", "cannot accept approvals or rejections"),
        ("get", "cannot read the cluster now"),
    ):
        setattr(
            site, method, AsyncMock(side_effect=ApiError(500, "failed calling webhook: dial tcp"))
        )
        find_button(page, "Reject").click()
        wait_for_status_text(page, words)
        assert "dial" not in page.content()
    for fault, words in (
        ("navigator.credentials.get = async () => null", "could not use a passkey"),
        (
            "navigator.credentials.get = async () => ({ response: { clientDataJSON: [123], authenticatorData: [] } })",
            "password manager",
        ),
        ("delete Navigator.prototype.credentials", "does not support passkeys"),
    ):
        page.evaluate(f"() => {{ {fault} }}")
        find_button(page, "Reject").click()
        wait_for_status_text(page, words)


def test_sign_in_suggests_another_browser_if_this_one_escapes_the_origin(site, person):
    """Google's Play services do that for Firefox on Android 13, and OpenSSH does not accept it."""
    page = person(PHONE).page
    page.goto(URL)
    page.evaluate(
        "text => { navigator.credentials.get = async () => ({ response: { clientDataJSON: new TextEncoder().encode(text), authenticatorData: new Uint8Array(37).fill(5), signature: [] } }) }",
        f'{{"type":"webauthn.get","challenge":"abc","origin":"{URL}"}}'.replace("/", "\\/"),
    )
    find_button(page, "Sign in with your passkey").click()
    wait_for_status_text(page, "Use another browser")


def test_passkey_can_be_registered_when_the_browser_lacks_get_public_key(site, person):
    page = person(PHONE, synced=True).page
    page.add_init_script("delete AuthenticatorAttestationResponse.prototype.getPublicKey")
    page.goto(f"{URL}/register")
    page.get_by_label("Your username").fill("Dora Müller")
    find_button(page, "Create a passkey").click()
    line = page.get_by_text("passkey-Dora-Muller").text_content()
    page.goto(URL)
    find_button(page, "Sign in with your passkey").click()
    wait_for_status_text(page, "has not registered your new passkey yet")
    page.goto(f"{URL}/register")
    assert page.locator(".made pre").text_content() == line
    expect(find_button(page, "Create a passkey")).to_be_hidden()
    site.register_reviewer("dora", line)
    page.get_by_text("Your team has registered it").wait_for()
    page.goto(URL)
    find_button(page, "Sign in with your passkey").click()
    find_button(page, "Sign out").wait_for()
