"""What looks like production, and what an agent can do about it with labels.

Each scenario runs through the real webhook, history and operator.
"""

import pytest

from countersign.features.undo.history.label_writes import MAX_BODIES
from countersign.presentation.batches import can_be_approved_in_batch
from countersign.presentation.production import find_signs_of_production, looks_like_production
from countersign.presentation.request_view import parse_change_request_view
from countersign.presentation.severity import must_reviewer_type_target_name
from countersign.presentation.warnings import list_warnings
from tests.browser.scenarios import Stage
from tests.support.objects import NOW

NAMESPACE = {"kind": "Namespace", "name": "shop"}
DEPLOYMENT = {"kind": "Deployment", "name": "web", "namespace": "shop"}
PRODUCTION = {"env": "production"}


@pytest.mark.parametrize(
    "text",
    [
        "prod",
        "shop-prd",
        "PRODUCTION",
        "prod2",
        "shopProd",
        "is_prod",
        "example.com/prod",
        "canon-prod",
    ],
)
def test_production_is_recognised_in_any_spelling(text):
    assert looks_like_production(text)


@pytest.mark.parametrize(
    "text",
    [
        "products",
        "reproduce",
        "producer",
        "non-prod",
        "shop_non_prod",
        "nonProd",
        "preprod",
        "pre-prod",
    ],
)
def test_similar_words_are_not_taken_for_production(text):
    assert not looks_like_production(text)


def relabel(target, labels):
    return {**target, "patch": {"metadata": {"labels": labels}}}


def review(request=NAMESPACE, *, labels=None, deployment_labels=None, updates=()):
    """The warnings on the deletion of something idle and restorable; whether it needs a typed
    name; and whether it can be part of a batch.
    """
    stage = Stage(NOW)
    deployment = {"name": "web", "namespace": "shop", "labels": deployment_labels or {}}
    objects = [
        {"kind": "Namespace", "metadata": {"name": "shop", "labels": labels or {}}},
        {"kind": "Deployment", "metadata": deployment, "spec": {"replicas": 0}},
    ]
    name = stage.play({"objects": objects, "agentUpdates": updates, "request": request})
    view, now = parse_change_request_view(stage.world.get("changerequests", name)), stage.world.now
    warnings = ["".join(each.line) for each in list_warnings(view, now)]
    return warnings, must_reviewer_type_target_name(view, now), can_be_approved_in_batch(view)


def test_ordinary_labels_raise_no_warning():
    labels = {"env": "preview", "kube-countersign.dev/agent": "prod-bot"}
    assert review(labels=labels) == ([], False, True)


@pytest.mark.parametrize(
    ("arguments", "sign"),
    [
        ({"labels": PRODUCTION}, "label env=production"),
        ({"labels": {"example.com/prod": ""}}, "label example.com/prod="),
        (
            {"labels": {**PRODUCTION, "safe-to-delete": "true", "tier": "non-prod"}},
            "label env=production",
        ),
        ({"labels": {**{f"a{n}": "x" for n in range(200)}, "zone": "prod"}}, "label zone=prod"),
        ({"request": DEPLOYMENT, "labels": PRODUCTION}, "namespace label env=production"),
        ({"request": DEPLOYMENT, "deployment_labels": PRODUCTION}, "label env=production"),
    ],
)
def test_production_target_needs_its_name_typed_and_is_never_batched(arguments, sign):
    assert review(**arguments) == ([f"Looks like production: {sign}"], True, False)


@pytest.mark.parametrize(
    ("target", "updates", "change"),
    [
        (NAMESPACE, [{"env": None}], "removed label env=production 3 minutes ago."),
        (NAMESPACE, [{"env": "dev"}], "changed label env=production to dev 3 minutes ago."),
        (NAMESPACE, [{"env": "dev"}, {"env": None}], "removed label env=production 6 minutes ago."),
        (
            NAMESPACE,
            [{f"a{n}": "x" for n in range(30)}, {"env": None}],
            "removed label env=production",
        ),
        (DEPLOYMENT, [{"env": None}], "removed namespace label env=production"),
    ],
)
def test_production_warning_stays_if_the_agent_removed_the_production_label_beforehand(
    target, updates, change
):
    warnings, needs_name, is_batched = review(
        target, labels=PRODUCTION, updates=[relabel(NAMESPACE, each) for each in updates]
    )
    assert warnings[0].startswith("Looks like production: former ")
    assert warnings[1].startswith(f"Labels changed: Agent kiro {change}")
    assert (needs_name, is_batched) == (True, False)


def test_reviewers_are_warned_if_an_agent_added_a_label_that_looks_non_production():
    warnings, needs_name, _ = review(updates=[relabel(NAMESPACE, {"env": "preview"})])
    assert warnings == ["Labels changed: Agent kiro added label env=preview 3 minutes ago."]
    assert needs_name


def test_updates_that_leave_the_labels_as_they_were_raise_no_warning():
    annotate = {**NAMESPACE, "patch": {"metadata": {"annotations": {"note": "a"}}}}
    there_and_back = [relabel(NAMESPACE, {"a": "b"}), relabel(NAMESPACE, {"a": None})]
    assert review(updates=[annotate]) == ([], False, True)
    assert review(updates=there_and_back) == ([], False, True)


def test_a_flood_of_updates_does_not_hide_a_change_of_labels():
    flood = [
        {**NAMESPACE, "before": "1s", "patch": {"metadata": {"annotations": {"n": str(number)}}}}
        for number in range(MAX_BODIES)
    ]
    warnings, needs_name, is_batched = review(
        labels=PRODUCTION, updates=[relabel(NAMESPACE, {"env": None}), *flood]
    )
    assert warnings[0].startswith("Labels not verified: Agent kiro updated it")
    assert (needs_name, is_batched) == (True, False)


@pytest.mark.parametrize(
    ("environment", "signs"),
    [("prod-eu", [("ProtectedEnvironment", "prod-eu")]), ("non-prod", [])],
)
def test_environment_that_is_named_like_production_counts_as_production(environment, signs):
    spec = {
        "operation": "DELETE",
        "target": {"resource": "namespaces", "name": "shop"},
        "environments": ["default", environment],
    }
    view = parse_change_request_view({"spec": spec})
    assert find_signs_of_production(view) == signs
    assert can_be_approved_in_batch(view) == (not signs)
