"""A Helm uninstallation is one item of the inbox, and one review with one name."""

import pytest
from playwright.sync_api import expect

from countersign.api.helm import Uninstallation
from countersign.api.types import Losses, Target
from tests.browser.measuring import find_accessibility_violations
from tests.browser.people import PHONE
from tests.features.web_ui._reviewing import (
    MANUAL_TIMER_SCRIPT,
    find_button,
    finish_undo_window,
    wait_for_status_text,
)
from tests.features.web_ui.site import URL, sign_in


@pytest.fixture
def page(site, person):
    page = sign_in(site, person(PHONE)).page
    page.add_init_script(MANUAL_TIMER_SCRIPT)
    return page


def add(site, name, release="wiki", resource="services", within="prod", **fields):
    mark = Uninstallation(f"{within}/{release}", "1", (("secrets", 1),)) if release else None
    target = Target("", "v1", resource, name, within, uid=name)
    return site.add_deletion_request(
        name, target=target, losses=Losses(0, 0), uninstallation=mark, **fields
    )


def list_names(site, outcome):
    return sorted(
        name for name, each in site.requests.items() if each["status"]["outcome"] == outcome
    )


def approve(page):
    find_button(page, "Approve").click()
    finish_undo_window(page)
    wait_for_status_text(page, "Approved by dora.")


def test_inbox_has_one_item_for_each_release_and_batches_only_other_requests(site, page):
    for name, release in (("a", "wiki"), ("b", "wiki"), ("c", "blog"), ("d", ""), ("e", "")):
        add(site, name, release, within="apps")
    page.goto(URL)
    expect(page.locator(".inbox .what > a")).to_have_text(
        [
            "Uninstall Helm release apps/wiki",
            "Uninstall Helm release apps/blog",
            "Delete Service apps/d",
            "Delete Service apps/e",
        ]
    )
    expect(page.locator(".section-heading .button")).to_have_text(
        "Review 2 requests by kiro together"
    )
    page.goto(f"{URL}/?search=wiki")
    expect(page.locator(".inbox li")).to_have_count(1)


@pytest.mark.parametrize("path", ["requests", "together"])
@pytest.mark.parametrize("parts", [["web"], ["api", "web"]])
def test_one_name_approves_a_production_release_and_nothing_else(site, page, path, parts):
    names = [add(site, name) for name in parts]
    add(site, "db", release="")
    page.goto(f"{URL}/{path}/{names[-1]}")
    expect(page.locator("h1")).to_have_text("Uninstall Helm release prod/wiki")
    expect(page.locator(".targets li")).to_have_count(len(parts))
    expect(page.get_by_text("deletes 1 Secret.")).to_be_visible()
    assert not find_accessibility_violations(page)

    page.get_by_label("type the release's name").fill("web")
    find_button(page, "Approve").click()
    wait_for_status_text(page, "That is not the release's name.")
    page.get_by_label("type the release's name").fill("wiki")
    approve(page)
    assert list_names(site, "Approved") == names


def test_row_with_data_needs_its_own_name(site, page):
    names = [add(site, "data", resource="persistentvolumeclaims"), add(site, "web")]
    page.goto(f"{URL}/requests/{names[1]}")
    page.get_by_label("type the release's name").fill("wiki")
    find_button(page, "Approve").click()
    wait_for_status_text(page, "To approve, type the name of the target.")
    page.get_by_label("type the target's name").fill("data")
    approve(page)
    assert list_names(site, "Approved") == names


def test_reviewer_signs_only_what_waits_for_them(site, page):
    add(site, "done", status={"outcome": "Approved"})
    add(site, "erins", status={"eligibleReviewers": ["erin"]})
    page.goto(f"{URL}/requests/{add(site, 'web')}")
    page.get_by_label("type the release's name").fill("wiki")
    approve(page)
    assert len(site.comments) == 1
    assert list_names(site, "Pending") == ["delete-erins"]


def test_rejection_first_says_what_else_ends_and_is_sent_once(site, page):
    site.add_deletion_request("prod")
    add(site, "api")
    page.goto(f"{URL}/requests/{add(site, 'web')}")
    find_button(page, "Reject").click()
    wait_for_status_text(page, "A rejection also ends: Delete namespace prod.")
    assert not site.comments
    find_button(page, "Reject").click()
    wait_for_status_text(page, "Rejected by dora.")
    assert len(site.comments) == 1
