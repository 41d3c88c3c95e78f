"""Only what the API server stored counts, and nobody else's change is reverted."""

from datetime import timedelta

import pytest

from countersign.features.undo.cli.history_reader import is_called
from countersign.features.undo.history.bodies import body_of
from countersign.features.undo.history.entry import DELETE, UPDATE, Entry, Place
from countersign.features.undo.history.evidence import Change
from countersign.features.undo.history.kinds import starts_a_run
from countersign.features.undo.history.manifests import without_conditions_since
from countersign.features.undo.history.plan import Action, plan
from countersign.kube.times import render_time
from tests.support.objects import HOUR, NOW

PLACE = Place("example.com", "v1", "things", "shop", "web")


def thing(version, **spec):
    return {"metadata": {"uid": "u", "resourceVersion": str(version)}, "spec": spec}


def step(live, *attempts, **marks):
    """`attempts`: each the old object, and what was asked for; None for a deletion."""
    changes = []
    for number, (old, spec) in enumerate(attempts):
        operation, at = DELETE if spec is None else UPDATE, NOW + timedelta(seconds=number)
        version = old["metadata"]["resourceVersion"]
        entry = Entry(f"change-{number}", at, at, operation, PLACE, "u", (), "kiro", version)
        body = body_of(operation, PLACE, old, {**old, "spec": spec})
        changes.append(Change(entry, body, **marks))
    [found] = plan(changes, {PLACE: live})
    return found


def test_an_attempt_on_a_stale_version_hides_no_change():
    first, second = thing(1, a=0, b=0), thing(2, a=1, b=0)
    both = {"a": 1, "b": 1}
    found = step(
        thing(3, **both), (first, second["spec"]), (first, {"a": 0, "b": 1}), (second, both)
    )
    assert [each.entry.name for each in found.changes] == ["change-0", "change-2"]
    assert (found.wanted["spec"], found.left) == (first["spec"], "")


def test_a_person_who_goes_back_to_an_older_value_of_the_agent_keeps_it():
    attempts = [(thing(number, a=number), {"a": number + 1}) for number in (1, 2, 3)]
    found = step(thing(5, a=2), *attempts)
    assert (found.action, found.left) == (
        Action.STAYS,
        "somebody else has changed these fields since, so they are not reverted: spec.a. Check their current values yourself",
    )


def test_a_deletion_that_the_object_outlived_does_not_count():
    found = step({}, (thing(1, a=1), None), (thing(2, a=2), {"a": 3}))
    assert (found.action, found.left) == (
        Action.STAYS,
        "somebody has deleted it since. Recreate it from your own manifests if you need it",
    )


@pytest.mark.parametrize(("live", "asked"), [(thing(4, a=2), {"a": 2}), ({}, None)])
def test_an_undone_change_is_finished_although_somebody_repeats_it(live, asked):
    assert step(live, (thing(1, a=1), asked)).action in (Action.CHANGE_BACK, Action.BRING_BACK)
    assert step(live, (thing(1, a=1), asked), undone=True).action is Action.NOTHING


def test_others_entries_of_a_new_list_stay():
    ours, theirs = {"name": "A"}, {"name": "B"}
    attempt = (thing(1), {"env": [ours]})
    assert step(thing(3, env=[ours, theirs]), attempt).wanted["spec"] == {"env": [theirs]}
    assert step(thing(2, env=[ours]), attempt).wanted["spec"] == {}
    removed = (thing(1, env=[ours]), {})
    assert step(thing(3, env=[theirs]), removed).wanted["spec"] == {"env": [ours, theirs]}


def test_a_renamed_container_that_somebody_changed_gets_no_twin():
    renamed = (thing(1, all=[{"name": "web"}]), {"all": [{"name": "app"}]})
    live = thing(3, all=[{"name": "app", "image": "hers"}])
    assert step(live, renamed).wanted == live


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
def test_kinds_that_start_a_run(kind, starts):
    resource, _, group = kind.partition(".")
    assert starts_a_run(Place(group, "v1", resource, "shop", "x")) == starts


def test_conditions_from_the_deletion_are_dropped():
    ready, issuing = ({"lastTransitionTime": render_time(at)} for at in (NOW - HOUR, NOW))
    body = {"object": {"status": {"conditions": [ready, issuing]}}}
    change = without_conditions_since(Change(Entry("x", NOW, NOW, DELETE, PLACE), body), NOW)
    assert change.body["object"]["status"]["conditions"] == [ready]


def test_kinds_are_named_as_kubectl_takes_them():
    web = Place("apps", "v1", "deployments", "shop", "web")
    names = ["deploy/web", "Deployment/web", "deployments.apps/web", "shop/web", "svc/web"]
    assert [is_called(each, web) for each in names] == [True, True, True, True, False]
