"""Each step carries its reason, and the exit status and the last line follow from the verdict."""

from datetime import timedelta

import pytest

from countersign.features.undo.cli import run
from countersign.features.undo.cli.plan.joins import _JOINS
from countersign.features.undo.cli.plan.notes import NoteReason, Rerun
from countersign.features.undo.cli.plan.step import JoinReason
from countersign.features.undo.cli.verify.verdict import FindingReason
from tests.features.undo.cli._deletions import create, delete
from tests.features.undo.cli._history import build
from tests.features.undo.history._recorded import COLLECTOR

MOUNTS_KEY = {"template": {"spec": {"volumes": [{"secret": {"secretName": "key"}}]}}}


def capture(monkeypatch, name):
    """Collects the arguments with which run.py calls one of the functions that print."""
    calls = []
    original = getattr(run, name)
    monkeypatch.setattr(run, name, lambda *sent: calls.append(sent) or original(*sent))
    return calls


def test_every_reason_has_one_row_in_its_own_order():
    added_by_planner = (JoinReason.NAMESPACE_OF_OBJECT, JoinReason.POLICY_OF_NAMESPACE)
    assert [*(join.reason for join in _JOINS), *added_by_planner] == list(JoinReason)


def test_step_has_the_first_reason_for_which_its_object_joined(shop, monkeypatch):
    shop.add_deleted_configmap()
    web = shop.create(build("Deployment", "web", spec=MOUNTS_KEY))
    parts = [create(shop, name, owner=web) for name in ("approved", "recorded")]
    unrecorded = create(shop, "unrecorded", "ConfigMap")
    shop.approve_deletion(web, [unrecorded])
    shop.delete(web)
    shop.record("DELETE", parts[0], {}, COLLECTOR, owners=(web["metadata"]["uid"],))
    shop.delete(parts[0], by="")
    delete(shop, parts[1], COLLECTOR)
    shop.delete(unrecorded, by="")
    delete(shop, create(shop, "key"), "erin")
    calls = capture(monkeypatch, "print_plan")
    shop.undo(dry_run=True)
    [(_, _, plan, _)] = calls
    assert {step.place.name: step.reason for step in plan.steps} == {
        "settings": JoinReason.SELECTED,
        "web": JoinReason.SELECTED,
        "approved": JoinReason.IN_RECORD,
        "recorded": JoinReason.IN_CASCADE,
        "unrecorded": JoinReason.IN_INVENTORY,
        "key": JoinReason.NEEDED,
    }


@pytest.mark.parametrize(
    ("dry_run", "printer"), [(True, "print_forecast"), (False, "print_verdict")]
)
def test_failure_has_its_object_cause_and_remedy(shop, monkeypatch, dry_run, printer):
    shop.delete(shop.create(build("Deployment", "web", spec=MOUNTS_KEY)))
    shop.add_deleted_configmap()
    shop.create(build("ConfigMap", "settings", data={"a": "newer"}))
    calls = capture(monkeypatch, printer)
    assert shop.undo(dry_run=dry_run, privileged=True) == 1
    conflict, missing = calls[0][-1].failures
    assert conflict.subject == "ConfigMap shop/settings"
    assert conflict.rerun is Rerun.REPLACE
    assert missing.subject == "Secret shop/key"
    assert missing.reason is FindingReason.NEED_ABSENT
    assert "A needed object is missing (see above)" in shop.shown.splitlines()[-4]
    assert shop.shown.splitlines()[-3:-1] == [
        f"Next, for {missing.subject}: {missing.remedy}",
        f"Next, for {conflict.subject}: {conflict.remedy}",
    ]


def test_last_line_after_waiting_does_not_hide_an_earlier_failure(shop):
    shop.add_deleted_configmap()
    shop.create(build("ConfigMap", "settings", data={"a": "newer"}))
    assert shop.undo(wait=timedelta(minutes=1)) == 1
    assert shop.shown.endswith(" --replace --wait=1m\n")


def test_reason_needs_an_administrator_exactly_if_its_remedy_says_so():
    saying = {reason for reason in NoteReason if reason.remedy.endswith("administrator to run:")}
    assert {reason for reason in NoteReason if reason.needs_administrator} == saying
