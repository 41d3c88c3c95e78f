"""A Helm uninstallation is one item of `list`, one review, one answer and one signature."""

import pytest

from countersign.api.helm import Uninstallation
from countersign.api.names import ANNOTATION_REASON
from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Losses, Meta, Target
from countersign.cli.commands.approve import sign_change_requests
from countersign.cli.commands.list import print_pending_requests
from countersign.cli.commands.show import show_change_requests
from countersign.presentation.request_view import parse_change_request_view
from tests.support.objects import NOW, build_change_request
from tests.support.signing_desk import FakeReviewKubectl, build_reviewed_status, write_key_files

CONTENTS = (("configmaps", 2), ("secrets", 1), ("services", 2))


@pytest.fixture(autouse=True)
def _home(tmp_path, monkeypatch):
    (tmp_path / ".ssh").mkdir()
    write_key_files(tmp_path / ".ssh", "bob")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("NO_COLOR", "1")
    monkeypatch.setenv("COLUMNS", "200")
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)


def build_request(name, resource="services", *, within="apps", release="apps/shop", volumes=0):
    return build_change_request(
        meta=Meta(f"delete-{name}-0000000{len(name)}", created=NOW),
        target=Target("", "v1", resource, name, within, uid=name),
        losses=Losses(volumes, 0),
        uninstallation=Uninstallation(release, "1", CONTENTS) if release else None,
    )


def build_desk(*more, within="apps"):
    """The release shop has the Services web and cart. The Service db is no part of it."""
    release = f"{within}/shop"
    parts = [build_request(name, within=within, release=release) for name in ("web", "cart")]
    desk = FakeReviewKubectl(*parts, build_request("db", within=within, release=""), *more)
    for name in desk.requests:
        desk.set_status(name, **build_reviewed_status("Serving", "1 endpoint"))
    return desk


def vote(desk, *typed, names=("web",), verdict=ReviewerVerdict.APPROVE):
    terminal = desk.build_interactive_terminal(*typed)
    return sign_change_requests(verdict, names, desk, terminal, NOW, timeout_seconds=0)


def list_targets(desk, outcome):
    views = (
        parse_change_request_view(desk.objects["changerequests", "", name])
        for name in desk.requests
    )
    return sorted(view.target.name for view in views if view.outcome == outcome)


@pytest.mark.parametrize("within", ["apps", "prod"])
def test_one_name_and_one_signature_approve_the_release_and_nothing_else(within):
    desk = build_desk(within=within)
    assert vote(desk, "shop") == 0
    assert list_targets(desk, "Approved") == ["cart", "web"]
    assert len({approval.signature for approval in desk.approvals}) == 1
    assert desk.shown.startswith(f"Uninstall Helm release {within}/shop on prod-eu-1\n")
    assert desk.shown.count("In use: 1 endpoint.") == 2
    assert desk.shown.count("Looks like production") == (within == "prod")
    assert desk.shown.lower().count("restorable until") == 1
    assert "deletes 2 ConfigMap, 1 Secret." in desk.shown


@pytest.mark.parametrize("typed", ["", "y", "web"])
def test_nothing_but_the_releases_name_approves_it(typed):
    desk = build_desk()
    assert vote(desk, typed) == 1
    assert not desk.approvals


def test_other_requests_get_a_review_of_their_own():
    desk = build_desk()
    assert vote(desk, "db", "shop", names=("web", "db", "cart")) == 0
    assert len({approval.signature for approval in desk.approvals}) == 2


@pytest.mark.parametrize(
    "posed",
    [
        build_request("orders", "persistentvolumeclaims", volumes=1),
        build_request("orders", within="billing"),
        build_request("pay-prod"),
    ],
    ids=["data", "another namespace", "production"],
)
def test_releases_name_does_not_cover_a_row_that_stands_out(posed):
    desk = build_desk(posed)
    assert vote(desk, "shop", "shop") == 1
    assert not desk.approvals
    assert vote(desk, "shop", posed.target.name) == 0
    assert len(desk.approvals) == 3


def test_releases_name_does_not_cover_a_row_that_the_operator_has_not_read():
    desk = build_desk()
    desk.set_status("delete-cart-00000004", review={})
    assert vote(desk, "shop", "") == 1


def test_production_row_stands_out_also_if_it_joins_after_the_approval():
    desk = build_desk()
    vote(desk, "shop")
    later = build_desk(build_request("pay-prod"))
    later.approvals = desk.approvals
    later.write_status()
    assert vote(later, "shop", "") == 1
    assert vote(later, "shop", "pay-prod") == 0
    assert list_targets(later, "Approved") == ["cart", "pay-prod", "web"]


def test_approving_again_says_so_once():
    desk = build_desk()
    vote(desk, "shop")
    before = desk.shown
    assert vote(desk) == 0
    assert len(desk.shown.removeprefix(before).splitlines()) == 1


def test_one_rejection_ends_the_release_and_says_beforehand_what_else_ends():
    namespace = build_change_request(target=Target("", "v1", "namespaces", "apps", uid="apps"))
    desk = build_desk(namespace)
    assert vote(desk, "no", verdict=ReviewerVerdict.REJECT) == 0
    assert len(desk.approvals) == 1
    assert list_targets(desk, "Rejected") == ["apps", "cart", "web"]
    ends = desk.shown.index("A rejection also ends: Delete namespace apps.")
    assert ends < desk.shown.index("Why do you reject it?")


def test_show_describes_the_whole_release_with_the_reason_of_any_request():
    desk = build_desk()
    annotations = desk.objects["changerequests", "", "delete-cart-00000004"]["metadata"][
        "annotations"
    ]
    annotations[ANNOTATION_REASON] = "merged"
    assert show_change_requests(desk, desk.build_interactive_terminal(), ["web"], NOW) == 0
    assert "Service apps/cart" in desk.shown
    assert "apps/db" not in desk.shown
    assert desk.shown.count("Reason") == desk.shown.count('"merged"') == 1
    assert "Pending, 0 of 1 approval" in desk.shown


def test_list_has_one_row_for_the_release_with_the_warnings_of_all_its_requests():
    desk = build_desk(build_request("pay-prod"))
    pending = [
        parse_change_request_view(desk.objects["changerequests", "", name])
        for name in desk.requests
    ]
    print_pending_requests(pending, "bob", desk.build_interactive_terminal(), NOW)
    release, db = (line for line in desk.shown.splitlines() if line.startswith("delete-"))
    assert "apps/shop" in release
    assert "Looks like production" in release
    assert db.startswith("delete-db-")
