"""What `undo` would do, and what `changes` says, from what the webhook has kept."""

import argparse
import io

import pytest
import yaml

from countersign.cli.terminal import Terminal
from countersign.features.undo.cli.changes import show_changes
from countersign.features.undo.cli.history_reader import Choice, add_choice
from countersign.features.undo.history.entry import Entry, Place
from countersign.features.undo.history.evidence import Change
from countersign.features.undo.history.fields import changed
from countersign.features.undo.history.plan import Action, step_for
from countersign.kube.errors import CountersignError
from tests.support.objects import KIRO, NOW


def shown(kept, **choice):
    screen = io.StringIO()
    show_changes(kept, Terminal(screen), Choice(**choice), kept.world.now)
    return screen.getvalue()


def test_what_somebody_has_changed_since_is_named_and_left(kept):
    kept.create(data={"a": "1", "b": "1"})
    kept.change(a="2", b="2")
    kept.change(a="3")
    kept.change(b="people's", c="people's", by="")
    step = kept.step()
    assert (step.action, step.wanted["data"]) == (
        Action.CHANGE_BACK,
        {"a": "1", "b": "people's", "c": "people's"},
    )
    assert (
        step.note
        == "data.a; somebody else has changed these fields since, so they are not reverted: data.b. Check their current values yourself"
    )
    assert "partly" in shown(kept)


def test_a_second_undo_finds_nothing(kept):
    kept.create(data={"a": "1"})
    for value, by in (("2", KIRO), ("3", KIRO), ("1", "")):
        kept.change(a=value, by=by)
    assert kept.step().action is Action.NOTHING


def test_changed_and_then_deleted_it_comes_back_as_it_was_at_first(kept):
    kept.create(data={"a": "1"})
    kept.change(a="2")
    kept.delete(stored=False)
    kept.delete()
    assert (kept.step().action, kept.step().wanted["data"]) == (Action.BRING_BACK, {"a": "1"})
    assert shown(kept).count("deleted") == 1


def test_what_was_never_stored_does_not_count(kept):
    kept.create(data={"a": "1"})
    kept.change(a="2", stored=False)
    kept.delete(stored=False)
    kept.show("CREATE", "configmaps", None, {"metadata": {"name": "settings", "uid": "another"}})
    assert shown(kept).startswith("No recorded change matches")


def test_what_the_agent_made_stays_unless_people_say_so(kept):
    kept.create(by=KIRO)
    kept.change(a="1")
    assert (kept.step().action, kept.step(created=True).action) == (Action.STAYS, Action.DELETE)
    kept.change(b="people's", by="")
    assert kept.step(created=True).action is Action.STAYS
    kept.delete()
    assert kept.step().action is Action.NOTHING


def test_a_new_claim_is_never_deleted(kept):
    kept.create("data", "persistentvolumeclaims", by=KIRO)
    assert kept.step(created=True).action is Action.STAYS


@pytest.mark.parametrize(
    ("maker", "touched", "action"),
    [(KIRO, False, Action.REPLACE), (KIRO, True, Action.DIFFERS), ("", False, Action.DIFFERS)],
)
def test_only_the_agents_own_new_object_is_replaced_unasked(kept, maker, touched, action):
    kept.create(data={"a": "1"})
    kept.delete()
    kept.create(data={"a": "2"}, by=maker)
    if touched:
        kept.change(b="people's", by="")
    assert (kept.step().action, kept.step(replace=True).action) == (action, Action.REPLACE)


def test_a_difference_hides_the_values_of_secrets(kept):
    kept.create(
        "key", "secrets", data={"a": "hunter1"}, annotations={"kapp.k14s.io/original": "hunter1"}
    )
    kept.change("key", "secrets", a="hunter2")
    kept.delete("key", "secrets")
    said = shown(kept, names=["payments/key"])
    assert '-  a: "*** (before)"\n+  a: "*** (after)"\n' in said
    assert "hunter" not in said


def test_programs_get_the_released_verdicts_and_people_get_plain_words(kept, capsys):
    kept.create(data={"a": "1"})
    kept.change(a="2")
    kept.change(a="people's", by="")
    show_changes(kept, Terminal(), Choice(), kept.world.now, output="yaml")
    [change] = yaml.safe_load(capsys.readouterr().out)["changes"]
    assert change["undo"] == "no: changed since"
    assert "no: somebody else changed the same fields since" in shown(kept)


def test_people_choose_changes(kept):
    kept.create()
    kept.delete()
    for choice in (
        {"by": "Kiro"},
        {"by": KIRO},
        {"since": NOW},
        {"namespace": "payments", "names": ["settings"]},
    ):
        assert "payments/settings" in shown(kept, **choice)
    for choice in ({"by": "codex"}, {"since": NOW.replace(year=2030)}, {"namespace": "shop"}):
        assert "payments/settings" not in shown(kept, **choice)
    with pytest.raises(
        CountersignError, match="No recorded change or retained deletion matches 'change-0'"
    ):
        shown(kept, names=["change-0"])


def test_since_takes_times_with_any_offset():
    add_choice(parser := argparse.ArgumentParser(exit_on_error=False))
    assert {
        parser.parse_args(["--since", each]).since
        for each in ("2026-11-22t12:00:00z", "2026-11-22 13:00+01:00")
    } == {NOW}
    with pytest.raises(argparse.ArgumentError, match="such as 2h, 7d or"):
        parser.parse_args(["--since", "yesterday"])
    with pytest.raises(argparse.ArgumentError, match="give one name"):
        parser.parse_args(["-n", "shop,mail"])


def test_what_went_with_an_owner_that_a_person_gave_it_comes_back(kept):
    kept.create(data={"a": "1"})
    old = kept.world.get("configmaps", "settings", namespace="payments")
    new = kept.world.update(
        "configmaps",
        "settings",
        lambda each: each["metadata"].update(ownerReferences=[{"uid": "u"}]),
        namespace="payments",
    )
    kept.show("UPDATE", "configmaps", old, new, by="erin")  # agents may not add owners
    assert kept.step().action is Action.CHANGE_BACK
    kept.world.delete("configmaps", "settings", namespace="payments")
    assert (kept.step().action, kept.step().wanted) == (Action.BRING_BACK, old)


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
def test_an_undo_has_no_controller_delete_data(resource, old, new):
    entry = Entry(
        "change-1", NOW, NOW, "UPDATE", Place("", "v1", resource, "shop", "db"), based_on="1"
    )
    step = step_for([Change(entry, {"fields": changed(old, new)})], new)
    assert (step.action, "could delete" in step.note) == (Action.CANNOT, True)


def test_an_earlier_object_of_the_agent_hides_no_change_of_its_successor(kept):
    kept.create(by=KIRO)
    kept.delete()
    kept.create(data={"a": "1"})
    kept.change(a="2")
    assert (kept.step().action, kept.step().wanted["data"]) == (Action.CHANGE_BACK, {"a": "1"})
