"""The operator reports namespaces that left an environment and custom resources that were weakened,
whatever caused the change.
"""

from collections import Counter

import pytest

from countersign.api.names import ANNOTATION_ENVIRONMENTS
from countersign.kube.api import ApiError
from tests.support.metrics import read_metric_samples
from tests.support.objects import get_software_key
from tests.support.operator import OperatorHarness
from tests.support.replicas import WebhookScenario

PROD = {"tier": "prod"}
NAMESPACES_LEFT_METRIC = 'countersign_namespaces_left_total{environment="prod"}'


@pytest.fixture
def story():
    story = WebhookScenario()
    story.add_environment("prod", namespaces={"selector": {"matchLabels": PROD}})
    story.add_namespace("shop", labels={**PROD, "a": "1"})
    return story


@pytest.fixture
def operator(story):
    operator = OperatorHarness(story.world)
    assert reconcile_and_list_events(operator) == [], "nothing is told of the first look"
    return operator


ADVICE = "If you did not expect this, look up who did it in the decision log."


def weakened(what):
    return f"Protection was weakened: {what}. {ADVICE}"


def reconcile_and_list_events(operator):
    operator.reconcile_once(operator.drift)
    return [
        (event["involvedObject"]["kind"], event["reason"], event["message"])
        for event in operator.take_new_events()
    ]


def relabel_namespace(story, **labels):
    story.world.update(
        "namespaces", "shop", lambda document: document["metadata"].update(labels=labels)
    )


def get_environments_annotation(story):
    return (
        (story.world.get("namespaces", "shop") or {})["metadata"]
        .get("annotations", {})
        .get(ANNOTATION_ENVIRONMENTS)
    )


# ── namespaces ────────────────────────────────────────────────────────────────────────────────────


def test_namespace_leaving_an_environment_is_reported_once_with_the_label_change(story, operator):
    relabel_namespace(story, a="1")
    [(kind, reason, message)] = reconcile_and_list_events(operator)
    assert (kind, reason) == ("Namespace", "LeftEnvironment")
    assert "prod no longer covers this namespace: tier: prod -> (absent)" in message
    assert reconcile_and_list_events(operator) == []
    assert read_metric_samples(operator.metrics)[NAMESPACES_LEFT_METRIC] == 1


def test_namespace_that_left_while_the_operator_was_down_is_reported(story, operator):
    assert get_environments_annotation(story) == "prod", (
        "`default` is for all namespaces: no label takes one out of it"
    )
    relabel_namespace(story)
    [(_, reason, message)] = reconcile_and_list_events(OperatorHarness(story.world))
    assert reason == "LeftEnvironment"
    assert "while the operator was not running" in message


def test_namespace_that_is_still_protected_terminating_or_recreated_causes_no_event(
    story, operator
):
    def mark_terminating(document):
        document["metadata"] |= {"labels": {}, "deletionTimestamp": "2026-11-22T12:00:00Z"}

    relabel_namespace(story, tier="prod", b="2")
    assert reconcile_and_list_events(operator) == []
    story.world.update("namespaces", "shop", mark_terminating)
    assert reconcile_and_list_events(operator) == []
    story.world.delete("namespaces", "shop")
    story.add_namespace("shop")
    assert reconcile_and_list_events(operator) == []
    assert NAMESPACES_LEFT_METRIC not in read_metric_samples(operator.metrics)


def test_narrowing_or_deleting_an_environment_counts_each_namespace_that_loses_protection(
    story, operator, caplog
):
    for number in range(24):
        story.add_namespace(f"n{number}", labels=PROD)
    reconcile_and_list_events(operator)
    story.update_spec(
        "protectedenvironments",
        "prod",
        namespaces={"selector": {"matchLabels": {**PROD, "x": "y"}}},
    )
    found = reconcile_and_list_events(operator)
    assert Counter(reason for _, reason, _ in found) == {
        "ProtectionWeakened": 1,
        "LeftEnvironment": 20,
    }
    assert "its labels are unchanged" in found[-1][2]
    assert "5 more namespaces have left the environment prod" in caplog.text
    story.update_spec(
        "protectedenvironments", "prod", namespaces={"selector": {"matchLabels": PROD}}
    )
    reconcile_and_list_events(operator)
    story.world.delete("protectedenvironments", "prod")
    assert reconcile_and_list_events(operator)[0][1:] == (
        "ProtectionWeakened",
        weakened("an environment is deleted"),
    )
    assert read_metric_samples(operator.metrics)[NAMESPACES_LEFT_METRIC] == 50


def test_label_newly_used_by_a_selector_is_not_reported_as_changed(story, operator):
    """The operator caches only those labels that some environment's selector uses."""
    story.add_environment("gold", namespaces={"selector": {"matchLabels": {"a": "2"}}})
    story.update_spec(
        "protectedenvironments",
        "prod",
        namespaces={"exclude": ["shop"], "selector": {"matchLabels": PROD}},
    )
    story.update_spec("protectedenvironments", "default", mode="Audit")
    assert (
        "its labels are unchanged, but the environment was changed"
        in reconcile_and_list_events(operator)[-1][2]
    )


def test_deleting_an_audit_mode_environment_reports_no_namespace_as_losing_protection(
    story, operator
):
    story.add_namespace("tried", labels=PROD)
    story.update_spec("protectedenvironments", "prod", mode="Audit")
    reconcile_and_list_events(operator)
    story.world.delete("protectedenvironments", "prod")
    assert [reason for _, reason, _ in reconcile_and_list_events(operator)] == [
        "ProtectionWeakened"
    ]
    assert NAMESPACES_LEFT_METRIC not in read_metric_samples(operator.metrics)


@pytest.mark.parametrize(("level", "is_told"), [("Agents", False), ("People", True)])
def test_namespace_moving_to_another_environment_is_reported_only_if_that_is_weaker(
    story, operator, level, is_told
):
    """This is how the chart requires approval from people: `default` excludes the system
    namespaces, and `system-namespaces` covers them.
    """
    story.update_spec("protectedenvironments", "default", protectFrom=level)
    reconcile_and_list_events(operator)
    story.add_environment("system-namespaces", namespaces={"selector": {"matchLabels": PROD}})
    story.update_spec(
        "protectedenvironments",
        "default",
        protectFrom="People",
        namespaces={"exclude": ["kube-system", "shop"]},
    )
    expected = ["ProtectionWeakened", "LeftEnvironment"] if is_told else []
    assert [reason for _, reason, _ in reconcile_and_list_events(operator)] == expected


def test_unknown_names_in_the_environments_annotation_cause_no_event(story):
    story.add_namespace("odd", annotations={ANNOTATION_ENVIRONMENTS: "default,evil,,x"})
    assert reconcile_and_list_events(OperatorHarness(story.world)) == []


def test_annotation_is_not_written_on_unchanged_terminating_or_recreated_namespaces(
    story, operator
):
    before = len(operator.api.writes())
    reconcile_and_list_events(operator)
    assert len(operator.api.writes()) == before
    story.add_namespace("going")
    story.world.update(
        "namespaces",
        "going",
        lambda document: document["metadata"].update(deletionTimestamp="2026-11-22T12:00:00Z"),
    )
    reconcile_and_list_events(operator)
    assert len(operator.api.writes()) == before
    relabel_namespace(story)
    memory = story.world.snapshot()
    story.world.delete("namespaces", "shop")
    story.add_namespace("shop")
    operator.reconcile_once(operator.drift, memory)
    assert get_environments_annotation(story) is None


def test_long_environments_annotation_is_truncated_between_names(story, operator):
    for number in range(40):
        story.add_environment(
            f"{number:03}-{'e' * 200}", namespaces={"selector": {"matchLabels": PROD}}
        )
    reconcile_and_list_events(operator)
    assert len(get_environments_annotation(story)) <= 4000
    assert {len(name) for name in get_environments_annotation(story).split(",")} == {204}


def test_denied_annotation_patch_is_no_failure(story, operator):
    relabel_namespace(story)
    operator.api.failing["PATCH", "/api/v1/namespaces/shop"] = ApiError(403, "managed")
    assert len(reconcile_and_list_events(operator)) == 1
    assert reconcile_and_list_events(operator) == []


def test_failed_annotation_patch_is_retried_without_a_duplicate_event(story, operator):
    relabel_namespace(story)
    operator.api.failing["PATCH", "/api/v1/namespaces/shop"] = ApiError(500, "no")
    with pytest.raises(ApiError):
        operator.reconcile_once(operator.drift)
    assert len(operator.take_new_events()) == 1
    operator.api.failing.clear()
    assert reconcile_and_list_events(operator) == []
    assert get_environments_annotation(story) is None


# ── custom resources ──────────────────────────────────────────────────────────────────────────────


def test_weakening_protection_deleting_an_agent_and_adding_a_key_each_create_an_event(
    story, operator
):
    story.update_spec("protectedenvironments", "prod", mode="Audit")
    assert reconcile_and_list_events(operator) == [
        (
            "ProtectedEnvironment",
            "ProtectionWeakened",
            weakened("it changes to Audit mode"),
        )
    ]
    story.update_spec("agentidentities", "kiro", sponsors=["carol"])
    assert reconcile_and_list_events(operator) == [
        ("AgentIdentity", "ProtectionWeakened", weakened("its sponsors change"))
    ]
    story.world.delete("agentidentities", "kiro")
    story.update_spec(
        "reviewers",
        "bob",
        keys=[
            {"name": name, "publicKey": get_software_key(name).public_key}
            for name in ("bob", "more")
        ],
    )
    operator.reconcile_once(operator.drift)
    assert [
        (event["reason"], event["type"], event["message"]) for event in operator.take_new_events()
    ] == [
        (
            "ProtectionWeakened",
            "Warning",
            weakened("an agent is unregistered"),
        ),
        (
            "Registered",
            "Normal",
            f"The reviewers or their keys have changed: a key is added. {ADVICE}",
        ),
    ]
    metrics = read_metric_samples(operator.metrics)
    kinds = ("protectedenvironments", "agentidentities", "reviewers")
    assert [
        metrics[f'countersign_protection_weakened_total{{kind="{kind}"}}'] for kind in kinds
    ] == [1, 2, 1]


def test_environment_recreated_with_weaker_settings_between_reconciles_is_reported(story, operator):
    story.update_spec("protectedenvironments", "prod", approvals={"required": 2})
    reconcile_and_list_events(operator)
    story.world.delete("protectedenvironments", "prod")
    story.add_environment("prod", namespaces={"selector": {"matchLabels": PROD}})
    assert [reason for _, reason, _ in reconcile_and_list_events(operator)] == [
        "ProtectionWeakened"
    ]
