"""An object that an earlier run has restored, and that is absent again, is not called restored."""

import pytest

from tests.features.undo.cli._deletions import PRUNE, SHOP, create, delete, delete_namespace
from tests.features.undo.cli._history import build, build_helm_revision, refer_to
from tests.support.objects import KIRO, NOW


def run_remedy(shop, **options):
    assert "was deleted again" in shop.shown
    return shop.undo(*shop.shown.rpartition(" undo ")[2].split(), **options)


@pytest.mark.parametrize("dry_run", [False, True])
def test_agents_deletion_returns_a_second_time_only_by_name(shop, dry_run):
    key = create(shop, "key")
    shop.update(key, data={"a": "bmV3"})
    shop.delete(key)
    assert shop.undo() == 0
    shop.delete(key, by="")
    assert (shop.undo(since=NOW, dry_run=dry_run), shop.read(key)) == (1, {})
    assert (run_remedy(shop), shop.read(key)["data"], shop.undo()) == (0, key["data"], 0)


@pytest.mark.parametrize("by", ["", "erin"])
def test_pruned_objects_are_reported_whether_or_not_their_next_deletion_is_recorded(shop, by):
    keys = [create(shop, name) for name in ("first", "second")]
    for key in keys:
        delete(shop, key)
    assert shop.undo(**PRUNE) == 0
    for key in keys:
        shop.delete(key, by)
    assert shop.undo(**PRUNE) == 1
    assert (run_remedy(shop), all(map(shop.read, keys))) == (0, True)


def test_contents_of_a_namespace_that_exists_again_are_reported(shop):
    key = create(shop, "key")
    deletion = delete_namespace(shop)
    assert shop.undo(deletion) == 0
    for document in (key, SHOP):
        shop.delete(document, by="")
    shop.add_namespace("shop")
    assert shop.undo(deletion) == 1
    assert (run_remedy(shop, answers=["y", "y"]), bool(shop.read(key))) == (0, True)


def test_approved_deletion_is_reported(shop):
    web = shop.create(build("Deployment", "web"))
    record = shop.approve_deletion(web)
    shop.delete(web)
    assert shop.undo(record) == 0
    shop.delete(web, by="")
    assert shop.undo(record) == 1
    assert (run_remedy(shop), bool(shop.read(web))) == (0, True)


def test_scratch_object_and_job_that_its_controller_removed_are_not_missed(shop):
    shop.delete(create(shop, "scratch", by=KIRO))
    owner = refer_to(create(shop, "nightly")) | {"controller": True}
    job = shop.create(build("Job", "nightly-1", metadata={"ownerReferences": [owner]}, spec={}))
    shop.delete(job)
    assert shop.undo() == 0
    shop.delete(job, by="")
    assert shop.undo(since=NOW) == 0


@pytest.mark.parametrize("by", ["erin", KIRO])
def test_printed_command_restores_the_latest_copy(shop, by):
    key = create(shop, "key")
    shop.delete(key)
    assert shop.undo() == 0
    shop.update(key, "", data={"a": "bmV3"})
    shop.delete(key, by)
    if by == KIRO:
        shop.undo()
        shop.delete(key, by="")
    assert shop.undo(since=NOW) == 1
    assert (run_remedy(shop), shop.read(key)["data"]) == (0, {"a": "bmV3"})


@pytest.mark.parametrize(
    ("document", "status"),
    [
        (build_helm_revision(1, "superseded"), 0),
        (build_helm_revision(1, "deployed"), 1),
        (build("Job", "a", spec={"ttlSecondsAfterFinished": 0}), 0),
        (build("Job", "a", spec={}, metadata={"annotations": {"helm.sh/hook": "test"}}), 0),
        (build("Job", "a", spec={}), 1),
    ],
)
def test_routine_clean_up_is_no_second_deletion(shop, document, status):
    shop.delete(shop.create(document))
    assert shop.undo() == 0
    shop.delete(document, by="")
    assert shop.undo(since=NOW) == status


@pytest.mark.parametrize("flags", [{}, {"namespace": "shop"}, {"dry_run": True}])
def test_object_retired_since_an_earlier_incident_is_only_a_warning(shop, flags):
    retired = shop.add_deleted_configmap("campaign")
    assert shop.undo() == 0
    shop.delete(retired, by="")
    shop.add_deleted_configmap()
    assert (shop.undo(**flags), shop.read(retired)) == (0, {})
    assert "previous state" not in shop.shown
    [warning] = [line for line in shop.shown.splitlines() if "deleted again" in line]
    assert (shop.undo(warning.split()[-1]), bool(shop.read(retired))) == (0, True)
