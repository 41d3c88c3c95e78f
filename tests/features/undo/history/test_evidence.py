"""Undo counts only changes that the API server stored, and never reverts another user's change."""

from datetime import timedelta

import pytest

from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.objects import plan_undo
from countersign.features.undo.cli.plan.step import UndoAction
from countersign.features.undo.cli.read.history_filter import is_name_of_object
from countersign.features.undo.cli.read.presence import Absent, Present
from countersign.features.undo.history.bodies import build_history_entry_body
from countersign.features.undo.history.entry import DELETE, UPDATE, HistoryEntry, ObjectLocation
from countersign.features.undo.history.evidence import (
    RecordedChange,
    select_changes_persisted_by_api_server,
)
from countersign.features.undo.history.kinds import would_creation_start_backup_or_job
from countersign.features.undo.history.manifests import drop_status_conditions_set_since
from countersign.kube.times import render_time
from tests.support.objects import HOUR, NOW

PLACE = ObjectLocation("example.com", "v1", "things", "shop", "web")


def build_object(version, **spec):
    return {"metadata": {"uid": "u", "resourceVersion": str(version)}, "spec": spec}


def plan_undo_step(live, *attempts, **marks):
    """Each of `attempts` is a pair of the old object and the requested spec, or None for a
    deletion.
    """
    changes = []
    for number, (old, spec) in enumerate(attempts):
        operation, at = DELETE if spec is None else UPDATE, NOW + timedelta(seconds=number)
        version = old["metadata"]["resourceVersion"]
        entry = HistoryEntry(f"change-{number}", at, at, operation, PLACE, "u", (), "kiro", version)
        body = build_history_entry_body(operation, PLACE, old, {**old, "spec": spec})
        changes.append(RecordedChange(entry, body, **marks))
    [found] = plan_undo(changes, {PLACE: Present(live) if live else Absent()})
    return found


def test_update_that_failed_on_a_stale_version_does_not_hide_successful_updates_from_undo():
    first, second = build_object(1, a=0, b=0), build_object(2, a=1, b=0)
    both = {"a": 1, "b": 1}
    found = plan_undo_step(
        build_object(3, **both), (first, second["spec"]), (first, {"a": 0, "b": 1}), (second, both)
    )
    assert [each.entry.name for each in found.changes] == ["change-0", "change-2"]
    assert (found.wanted["spec"], found.obstacles) == (first["spec"], [])


def test_undo_keeps_an_agents_older_value_that_a_human_restored():
    attempts = [(build_object(number, a=number), {"a": number + 1}) for number in (1, 2, 3)]
    found = plan_undo_step(build_object(5, a=2), *attempts)
    assert (found.action, *found.obstacles) == (
        UndoAction.STAYS,
        NoteReason.CHANGED_SINCE.of(["spec.a"]),
    )


@pytest.mark.parametrize(("generation", "value"), [(1, 0), (9, 2)])
def test_newer_object_with_the_name_neither_proves_nor_rules_out_an_update(generation, value):
    old = {"metadata": {"uid": "u", "generation": 4}, "spec": {"a": 1}}
    new = {"metadata": {"uid": "u", "generation": 5}, "spec": {"a": 2}}
    entry = HistoryEntry("change", NOW, NOW, UPDATE, PLACE, "u")
    update = RecordedChange(entry, build_history_entry_body(UPDATE, PLACE, old, new))
    newer = {"metadata": {"uid": "other", "generation": generation}, "spec": {"a": value}}
    stored = select_changes_persisted_by_api_server([update], newer)
    assert stored == [update._replace(proven=False)]


def test_undo_ignores_a_recorded_delete_request_if_the_object_was_not_deleted():
    found = plan_undo_step({}, (build_object(1, a=1), None), (build_object(2, a=2), {"a": 3}))
    assert (found.action, *found.obstacles) == (
        UndoAction.STAYS,
        NoteReason.NOT_FOUND.of(),
    )


@pytest.mark.parametrize(("live", "asked"), [(build_object(4, a=2), {"a": 2}), ({}, None)])
def test_undone_change_is_not_undone_again_if_somebody_repeats_it(live, asked):
    assert plan_undo_step(live, (build_object(1, a=1), asked)).action in (
        UndoAction.REVERT,
        UndoAction.RESTORE,
    )
    assert plan_undo_step(live, (build_object(1, a=1), asked), undone=True).action is (
        UndoAction.NOTHING if live else UndoAction.STAYS
    )


def test_undo_keeps_other_users_items_in_a_list_the_agent_added():
    ours, theirs = {"name": "A"}, {"name": "B"}
    attempt = (build_object(1), {"env": [ours]})
    assert plan_undo_step(build_object(3, env=[ours, theirs]), attempt).wanted["spec"] == {
        "env": [theirs]
    }
    assert plan_undo_step(build_object(2, env=[ours]), attempt).wanted["spec"] == {}
    removed = (build_object(1, env=[ours]), {})
    assert plan_undo_step(build_object(3, env=[theirs]), removed).wanted["spec"] == {
        "env": [ours, theirs]
    }


def test_undo_does_not_duplicate_a_renamed_container_changed_since():
    renamed = (build_object(1, all=[{"name": "web"}]), {"all": [{"name": "app"}]})
    live = build_object(3, all=[{"name": "app", "image": "hers"}])
    assert plan_undo_step(live, renamed).wanted == live


@pytest.mark.parametrize(
    ("kind", "starts"),
    [
        ("restores.k8up.io", True),
        ("perconaxtradbclusterrestores.pxc.percona.com", True),
        ("certificaterequests.cert-manager.io", True),
        ("scheduledbackups.postgresql.cnpg.io", False),
        ("backupstoragelocations.velero.io", False),
    ],
)
def test_kinds_that_start_a_job_or_pipeline_when_created_are_recognised(kind, starts):
    resource, _, group = kind.partition(".")
    assert (
        would_creation_start_backup_or_job(ObjectLocation(group, "v1", resource, "shop", "x"))
        == starts
    )


def test_conditions_set_during_the_deletion_are_dropped_on_restore():
    ready, issuing = ({"lastTransitionTime": render_time(at)} for at in (NOW - HOUR, NOW))
    body = {"object": {"status": {"conditions": [ready, issuing]}}}
    change = drop_status_conditions_set_since(
        RecordedChange(HistoryEntry("x", NOW, NOW, DELETE, PLACE), body), NOW
    )
    assert change.body["object"]["status"]["conditions"] == [ready]


def test_objects_can_be_selected_by_kubectl_style_names():
    web = ObjectLocation("apps", "v1", "deployments", "shop", "web")
    names = ["deploy/web", "Deployment/web", "deployments.apps/web", "shop/web", "svc/web"]
    assert [is_name_of_object(each, web) for each in names] == [True, True, True, True, False]
