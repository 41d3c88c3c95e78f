"""Tests what `undo` plans and what `changes` prints, based on the webhook's recorded history."""

import argparse
import io
import json

import pytest
import yaml

from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.console.terminal import Terminal
from countersign.features.undo.cli.changes import UNDO_VALUES, show_changes
from countersign.features.undo.cli.filter_flags import add_history_filter_flags
from countersign.features.undo.cli.plan.assess import UndoState, assess_changes
from countersign.features.undo.cli.plan.notes import NoteReason, describe_notes
from countersign.features.undo.cli.plan.objects import plan_undo_step
from countersign.features.undo.cli.plan.step import UndoAction
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.object_names import ObjectNames
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.fields import diff_fields
from countersign.kube.errors import CountersignError
from tests.support.objects import KIRO, NOW


def render_changes(harness, **choice):
    screen = io.StringIO()
    show_changes(harness, Terminal(screen), HistoryFilter(**choice), harness.world.now)
    return screen.getvalue()


def test_undo_reports_and_skips_fields_changed_by_others_since(harness):
    harness.create(data={"a": "1", "b": "1"})
    harness.change(a="2", b="2")
    harness.change(a="3")
    harness.change(b="people's", c="people's", by="")
    step = harness.step()
    assert (step.action, step.wanted["data"]) == (
        UndoAction.REVERT,
        {"a": "1", "b": "people's", "c": "people's"},
    )
    assert (
        describe_notes([*step.notes, *step.obstacles], ObjectNames())
        == "data.a; some of its fields have other values by now, and are not reverted: data.b"
    )
    assert "partly" in render_changes(harness)


def test_second_undo_has_nothing_to_do(harness):
    harness.create(data={"a": "1"})
    for value, by in (("2", KIRO), ("3", KIRO), ("1", "")):
        harness.change(a=value, by=by)
    assert harness.step().action is UndoAction.NOTHING


def test_changed_then_deleted_object_is_restored_to_its_original_state(harness):
    harness.create(data={"a": "1"})
    harness.change(a="2")
    harness.delete(stored=False)
    harness.delete()
    assert (harness.step().action, harness.step().wanted["data"]) == (
        UndoAction.RESTORE,
        {"a": "1"},
    )
    assert render_changes(harness).count("deleted") == 1


def test_changes_that_were_never_stored_are_not_listed(harness):
    harness.create(data={"a": "1"})
    harness.change(a="2", stored=False)
    harness.delete(stored=False)
    harness.send_review(
        "CREATE", "configmaps", None, {"metadata": {"name": "settings", "uid": "another"}}
    )
    assert render_changes(harness).startswith("No recorded change matches")


def test_undo_deletes_agent_created_objects_only_with_the_created_flag(harness):
    harness.create(by=KIRO)
    harness.change(a="1")
    assert (harness.step().action, harness.step(created=True).action) == (
        UndoAction.STAYS,
        UndoAction.DELETE,
    )
    harness.change(b="people's", by="")
    assert harness.step(created=True).action is UndoAction.STAYS
    harness.delete()
    assert len(harness.step().unrestored) == 1


def test_undo_never_deletes_a_new_pvc(harness):
    harness.create("data", "persistentvolumeclaims", by=KIRO)
    assert harness.step(created=True).action is UndoAction.STAYS


@pytest.mark.parametrize(
    ("maker", "touched", "action"),
    [
        (KIRO, False, UndoAction.REPLACE),
        (KIRO, True, UndoAction.DIFFERS),
        ("", False, UndoAction.DIFFERS),
    ],
)
def test_undo_replaces_a_recreated_object_without_a_flag_only_if_the_agent_recreated_it(
    harness, maker, touched, action
):
    harness.create(data={"a": "1"})
    harness.delete()
    harness.create(data={"a": "2"}, by=maker)
    if touched:
        harness.change(b="people's", by="")
    assert (harness.step().action, harness.step(replace=True).action) == (
        action,
        UndoAction.REPLACE,
    )


def test_diff_masks_secret_values(harness):
    harness.create(
        "key", "secrets", data={"a": "hunter1"}, annotations={"kapp.k14s.io/original": "hunter1"}
    )
    harness.change("key", "secrets", a="hunter2")
    harness.delete("key", "secrets")
    said = render_changes(harness, names=["payments/key"])
    assert "-  a: '*** (before)'\n+  a: '*** (after)'\n" in said
    assert "hunter" not in said


def test_undo_status_keeps_its_stable_values_in_yaml_and_is_a_plain_sentence_in_the_table(
    harness, capsys
):
    harness.create(data={"a": "1"})
    harness.change(a="2")
    harness.change(a="people's", by="")
    show_changes(harness, Terminal(), HistoryFilter(), harness.world.now, output_format="yaml")
    [change] = yaml.safe_load(capsys.readouterr().out)["changes"]
    assert change["undo"] == "no: changed since"
    assert "no: the fields have other values now" in render_changes(harness)


def read_undo_fields(harness, capsys):
    capsys.readouterr()
    show_changes(harness, Terminal(), HistoryFilter(), harness.world.now, output_format="json")
    changes = json.loads(capsys.readouterr().out)["changes"]
    return [(each["undo"], each["undoState"]) for each in changes]


def test_every_undo_state_has_a_value_for_older_scripts():
    assert set(UNDO_VALUES) == set(UndoState)


def test_json_says_that_a_new_pvc_is_deleted_with_kubectl(harness, capsys):
    harness.create("data", "persistentvolumeclaims", by=KIRO)
    assert read_undo_fields(harness, capsys) == [("with kubectl", "MayHoldData")]
    assert "no: it may hold data" in render_changes(harness)


def test_json_says_that_an_update_is_back_also_if_it_may_never_have_been_stored(harness, capsys):
    harness.create(data={"a": "1"})
    harness.change(a="2")
    assert read_undo_fields(harness, capsys) == [("yes", "Possible")]
    harness.change(a="1", by="")
    assert read_undo_fields(harness, capsys) == [("is back", "UndoneOrNeverApplied")]
    assert "already undone, or never applied" in render_changes(harness)


def test_json_has_no_advice_for_a_user_who_may_not_read_recorded_secrets(
    harness, capsys, monkeypatch
):
    harness.create("key", "secrets", data={"a": "1"})
    harness.delete("key", "secrets")
    send = harness.send_raw_request

    def deny_recorded_secrets(verb, path):
        if "countersign-history/secrets" in path:
            raise KubectlError("", "Error from server (Forbidden)")
        return send(verb, path)

    monkeypatch.setattr(harness, "send_raw_request", deny_recorded_secrets)
    undo = "no: you may not read the Secrets in countersign-history"
    assert read_undo_fields(harness, capsys) == [(undo, "NotRecorded")]
    assert f"{undo}, but a cluster administrator can" in render_changes(harness)


@pytest.mark.parametrize(
    ("resource", "old", "new", "undo"),
    [
        (
            "persistentvolumes",
            {"spec": {"persistentVolumeReclaimPolicy": "Delete"}},
            {"spec": {"persistentVolumeReclaimPolicy": "Retain"}},
            "by hand",
        ),
        (
            "persistentvolumeclaims",
            {"spec": {"resources": {"requests": {"storage": "1Gi"}}}},
            {"spec": {"resources": {"requests": {"storage": "2Gi"}}}},
            "no: a volume cannot shrink",
        ),
        ("configmaps", {"immutable": False}, {"immutable": True}, "no: it is immutable"),
    ],
)
def test_json_says_why_an_update_is_not_reverted(resource, old, new, undo):
    place = ObjectLocation("", "v1", resource, "shop", "db")
    entry = HistoryEntry("change-1", NOW, NOW, "UPDATE", place, based_on="1")
    changes = [RecordedChange(entry, {"fields": diff_fields(old, new)})]
    [(_, state)] = assess_changes(plan_undo_step(changes, new), changes)
    assert UNDO_VALUES[state] == undo


def test_filters_select_the_listed_changes(harness):
    harness.create()
    harness.delete()
    for choice in (
        {"by": "Kiro"},
        {"by": KIRO},
        {"since": NOW},
        {"namespace": "payments", "names": ["settings"]},
    ):
        assert "payments/settings" in render_changes(harness, **choice)
    for choice in ({"by": "codex"}, {"since": NOW.replace(year=2030)}, {"namespace": "shop"}):
        assert "payments/settings" not in render_changes(harness, **choice)
    with pytest.raises(
        CountersignError, match="No recorded change or retained deletion matches 'change-0'"
    ):
        render_changes(harness, names=["change-0"])


def test_since_accepts_timestamps_with_any_utc_offset():
    add_history_filter_flags(parser := argparse.ArgumentParser(exit_on_error=False))
    assert {
        parser.parse_args(["--since", each]).since
        for each in ("2026-11-22t12:00:00z", "2026-11-22 13:00+01:00")
    } == {NOW}
    with pytest.raises(argparse.ArgumentError, match="such as 2h, 7d or"):
        parser.parse_args(["--since", "yesterday"])
    with pytest.raises(argparse.ArgumentError, match="give one name"):
        parser.parse_args(["-n", "shop,mail"])


def test_undo_restores_an_object_deleted_through_an_owner_reference_that_a_human_added(harness):
    harness.create(data={"a": "1"})
    old = harness.world.get("configmaps", "settings", namespace="payments")
    new = harness.world.update(
        "configmaps",
        "settings",
        lambda each: each["metadata"].update(ownerReferences=[{"uid": "u"}]),
        namespace="payments",
    )
    harness.send_review("UPDATE", "configmaps", old, new, by="erin")  # agents may not add owners
    assert harness.step().action is UndoAction.REVERT
    harness.world.delete("configmaps", "settings", namespace="payments")
    assert (harness.step().action, harness.step().wanted) == (UndoAction.RESTORE, old)


@pytest.mark.parametrize(
    ("resource", "old", "new"),
    [
        (
            "statefulsets",
            *(
                {
                    "spec": {
                        "replicas": count,
                        "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"},
                    }
                }
                for count in (1, 3)
            ),
        ),
        (
            "persistentvolumes",
            *(
                {"spec": {"persistentVolumeReclaimPolicy": policy}}
                for policy in ("Delete", "Retain")
            ),
        ),
        ("secrets", {"metadata": {"ownerReferences": [{"uid": "gone"}]}}, {"metadata": {}}),
    ],
)
def test_undo_skips_changes_that_would_make_a_controller_delete_data(resource, old, new):
    entry = HistoryEntry(
        "change-1",
        NOW,
        NOW,
        "UPDATE",
        ObjectLocation("", "v1", resource, "shop", "db"),
        based_on="1",
    )
    step = plan_undo_step([RecordedChange(entry, {"fields": diff_fields(old, new)})], new)
    assert (step.action, step.note_reasons) == (UndoAction.CANNOT, {NoteReason.MAY_DELETE_DATA})


def test_deleted_earlier_object_does_not_hide_changes_to_a_new_object_with_the_same_name(harness):
    harness.create(by=KIRO)
    harness.delete()
    harness.create(data={"a": "1"})
    harness.change(a="2")
    assert (harness.step().action, harness.step().wanted["data"]) == (UndoAction.REVERT, {"a": "1"})
