"""The list has one row for a deletion, and names only somebody who may have made it."""

import re

import pytest

from countersign.api.names import ANNOTATION_UNUSED, OWN_WORK_PREFIX
from countersign.kube.document import get_uid
from countersign.kube.times import render_time
from tests.features.undo.cli._databases import CLAIM, build_claim, delete_claim, retain
from tests.features.undo.cli._deletions import (
    SHOP,
    create,
    delete,
    delete_namespace,
    list_rows,
    run_printed,
)
from tests.features.undo.cli._retained import HOME
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import HOUR, KIRO, MINUTE

APPROVED = f"{KIRO} (approved by bob)"
PAUSES = pytest.mark.parametrize("pause", [10 * MINUTE, 2 * HOUR], ids=["valid", "lapsed"])


def list_deleters(shop):
    """The columns BY and COMMAND."""
    commands = list_rows(shop)
    return list(zip(re.findall(r" ago +(.+?)  ", shop.shown), commands, strict=True))


def deny(shop, document):
    """Countersign records the agent's request, and then another webhook denies it."""
    shop.record("DELETE", shop.read(document), {}, KIRO, is_approved=True)


def delete_approved_namespace(shop, *contents):
    shop.approve_deletion(shop.read(SHOP))
    shop.record("DELETE", shop.read(SHOP), {}, KIRO, is_approved=True)
    for document in contents:
        shop.delete(document, COLLECTOR)
    shop.delete(SHOP, by="")


def mark_unused(shop, record, pause=2 * HOUR):
    shop.time += pause
    annotations = shop.objects["configmaps", HOME, record]["metadata"]["annotations"]
    annotations[ANNOTATION_UNUSED] = render_time(shop.time)


@PAUSES
@pytest.mark.parametrize("was_denied", [False, True])
def test_persons_deletion_is_theirs_alone_and_leaves_the_list(shop, pause, was_denied):
    web = create(shop, "web", "Deployment")
    shop.approve_deletion(web)
    if was_denied:
        deny(shop, web)
    shop.time += pause
    delete(shop, web, "erin")
    assert list_deleters(shop) == [("erin", "shop/web")]
    assert run_printed(shop, "shop/web") == 0
    assert list_rows(shop) == []


@PAUSES
@pytest.mark.parametrize("was_denied", [False, True])
def test_object_that_went_with_a_persons_namespace_has_no_row(shop, pause, was_denied):
    web = create(shop, "web", "Deployment")
    shop.approve_deletion(web)
    if was_denied:
        deny(shop, web)
    shop.time += pause
    delete_namespace(shop)
    assert list_deleters(shop) == [("argo", "shop")]


@PAUSES
def test_object_that_went_with_an_approved_namespace_has_no_row(shop, pause):
    web = create(shop, "web", "Deployment")
    shop.approve_deletion(web)
    shop.time += pause
    delete_approved_namespace(shop, web)
    assert list_deleters(shop) == [(APPROVED, "shop")]


@PAUSES
@pytest.mark.parametrize("was_denied", [False, True])
def test_namespace_that_went_under_a_later_request_is_one_deletion(shop, pause, was_denied):
    key = create(shop, "key")
    shop.approve_deletion(shop.read(SHOP))
    if was_denied:
        deny(shop, SHOP)
    shop.time += pause
    delete_approved_namespace(shop, key)
    assert list_deleters(shop) == [(APPROVED, "shop")]
    assert shop.undo("shop") == 0
    assert "deletions of shop are retained" not in shop.shown
    assert list_rows(shop) == []


def test_object_that_was_collected_before_its_namespace_went_keeps_its_row(shop):
    web = create(shop, "web", "Deployment")
    shop.approve_deletion(web)
    shop.delete(web, COLLECTOR)
    shop.time += HOUR
    delete_namespace(shop)
    assert list_deleters(shop) == [("argo", "shop"), ("unknown (approved by bob)", "shop/web")]


def test_emptied_namespace_that_a_person_then_deleted_has_a_row_for_each(shop):
    record = shop.approve_deletion(shop.read(SHOP))
    shop.add_deleted_configmap()
    mark_unused(shop, record)
    delete_namespace(shop)
    assert list_deleters(shop) == [("argo", "shop"), (APPROVED, record)]
    assert " 1 object in namespace shop " in shop.shown


@pytest.mark.parametrize("was_rejected", [False, True])
def test_approval_that_ended_unused_has_no_part_in_the_namespaces_deletion(shop, was_rejected):
    key = create(shop, "key")
    first = shop.approve_deletion(shop.read(SHOP))
    mark_unused(shop, first, MINUTE if was_rejected else 2 * HOUR)
    delete_claim(shop, by="", listed_by=first)
    delete_approved_namespace(shop, key)
    assert list_deleters(shop) == [(APPROVED, "shop")]
    shop.undo("shop", dry_run=True)
    assert "are retained" not in shop.shown


def test_denied_request_is_not_named_if_the_namespace_outlived_the_approval(shop):
    record = shop.approve_deletion(shop.read(SHOP))
    deny(shop, SHOP)
    mark_unused(shop, record)
    delete_claim(shop, by="", listed_by=record)
    retain(shop, CLAIM)
    shop.delete(SHOP, by="")
    assert list_deleters(shop) == [("unknown", f"shop/{CLAIM}")]


def test_disk_of_an_unused_approval_is_listed_with_the_persons_deletion(shop):
    claim = build_claim(CLAIM, f"old-{CLAIM}", uid=CLAIM)
    record = shop.approve_deletion(claim)
    delete_claim(shop, by="erin", listed_by=record)
    assert list_deleters(shop) == [("erin", f"shop/{CLAIM}")]
    assert "1 volume" in shop.shown
    assert run_printed(shop, f"shop/{CLAIM}") == 0
    assert (shop.get_bound_pvcs(), list_rows(shop)) == ({CLAIM: f"old-{CLAIM}"}, [])


def test_disk_of_an_unused_approval_is_listed_with_the_namespace(shop):
    claim = build_claim(CLAIM, f"old-{CLAIM}", uid=CLAIM)
    record = shop.approve_deletion(claim)
    shop.record("DELETE", shop.read(SHOP), {}, "erin", always=True)
    delete_claim(shop, by=COLLECTOR, listed_by=record)
    shop.delete(SHOP, by="")
    assert list_deleters(shop) == [("erin", "shop")]
    assert "1 volume" in shop.shown


@PAUSES
def test_two_approvals_of_one_deletion_are_not_called_two_deletions(shop, pause):
    web = create(shop, "web", "Deployment")
    shop.approve_deletion(web)
    shop.time += pause
    shop.approve_deletion(web)
    shop.delete(web)
    assert shop.undo("shop/web") == 0
    assert "are retained" not in shop.shown


def test_namespace_that_was_emptied_twice_is_two_deletions(shop):
    for name in ("first", "second"):
        record = shop.approve_deletion(shop.read(SHOP))
        shop.add_deleted_configmap(name)
        mark_unused(shop, record)
    shop.undo("shop", dry_run=True)
    assert "2 deletions of shop are retained" in shop.shown


def retain_own_work(shop, owner):
    namespace = shop.read(SHOP)["metadata"]
    stored = {"requester": KIRO, "owners": [get_uid(owner)], "namespace": namespace}
    retain(shop, CLAIM, OWN_WORK_PREFIX, stored=stored)


@pytest.mark.parametrize("by", [KIRO, "erin"])
@pytest.mark.parametrize("cause", ["PVC", "owner", "namespace"])
def test_row_of_own_work_names_who_deleted_it(shop, by, cause):
    owner = create(shop, "db", "StatefulSet")
    causes = {"PVC": build_claim(CLAIM, uid=CLAIM), "owner": owner, "namespace": shop.read(SHOP)}
    shop.record("DELETE", causes[cause], {}, by)
    retain_own_work(shop, owner)
    assert list_deleters(shop) == [(by, f"shop/{CLAIM}")]
    shop.undo(f"shop/{CLAIM}", dry_run=True)
    assert f"ago by {by}\n" in shop.shown


def test_creator_is_not_named_for_own_work_that_was_gone_before(shop):
    owner = create(shop, "db", "StatefulSet")
    retain_own_work(shop, owner)
    shop.delete(owner)
    assert list_deleters(shop) == [("unknown", f"shop/{CLAIM}")]
    shop.undo(f"shop/{CLAIM}", dry_run=True)
    assert " ago\n" in shop.shown
