"""What the operator tells of: namespaces that left an environment, settings that were weakened;
however that came about.
"""

from collections import Counter

import pytest

from countersign.api.names import ANNOTATION_ENVIRONMENTS
from countersign.kube.api import ApiError
from tests.support.metrics import shown
from tests.support.objects import key_of
from tests.support.operator import Operator
from tests.support.replicas import Story

PROD = {"tier": "prod"}
LEFT = 'countersign_namespaces_left_total{environment="prod"}'


@pytest.fixture
def story():
    story = Story()
    story.environment("prod", namespaces={"selector": {"matchLabels": PROD}})
    story.namespace("shop", labels={**PROD, "a": "1"})
    return story


@pytest.fixture
def operator(story):
    operator = Operator(story.world)
    assert told(operator) == [], "nothing is told of the first look"
    return operator


ADVICE = "If you did not expect this, look up who did it in the decision log."


def weakened(what):
    return f"Protection was weakened: {what}. {ADVICE}"


def told(operator):
    operator.look(operator.drift)
    return [
        (event["involvedObject"]["kind"], event["reason"], event["message"])
        for event in operator.told()
    ]


def relabel(story, **labels):
    story.world.update(
        "namespaces", "shop", lambda document: document["metadata"].update(labels=labels)
    )


def noted(story):
    return (
        (story.world.get("namespaces", "shop") or {})["metadata"]
        .get("annotations", {})
        .get(ANNOTATION_ENVIRONMENTS)
    )


# ── namespaces ────────────────────────────────────────────────────────────────────────────────────


def test_a_namespace_that_loses_its_label_is_told_of_once_with_before_and_after(story, operator):
    relabel(story, a="1")
    [(kind, reason, message)] = told(operator)
    assert (kind, reason) == ("Namespace", "LeftEnvironment")
    assert "prod no longer covers this namespace: tier: prod -> (absent)" in message
    assert told(operator) == []
    assert shown(operator.metrics)[LEFT] == 1


def test_also_over_a_restart_of_the_operator(story, operator):
    assert noted(story) == "prod", "`default` is for all namespaces: no label takes one out of it"
    relabel(story)
    [(_, reason, message)] = told(Operator(story.world))
    assert reason == "LeftEnvironment"
    assert "while the operator was not running" in message


def test_what_stays_goes_or_is_another_is_not_told(story, operator):
    def terminate(document):
        document["metadata"] |= {"labels": {}, "deletionTimestamp": "2026-11-22T12:00:00Z"}

    relabel(story, tier="prod", b="2")
    assert told(operator) == []
    story.world.update("namespaces", "shop", terminate)
    assert told(operator) == []
    story.world.delete("namespaces", "shop")
    story.namespace("shop")
    assert told(operator) == []
    assert LEFT not in shown(operator.metrics)


def test_an_environment_that_is_narrowed_or_deleted_loses_them_all(story, operator, caplog):
    for number in range(24):
        story.namespace(f"n{number}", labels=PROD)
    told(operator)
    story.change(
        "protectedenvironments",
        "prod",
        namespaces={"selector": {"matchLabels": {**PROD, "x": "y"}}},
    )
    found = told(operator)
    assert Counter(reason for _, reason, _ in found) == {
        "ProtectionWeakened": 1,
        "LeftEnvironment": 20,
    }
    assert "its labels are unchanged" in found[-1][2]
    assert "5 more namespaces have left the environment prod" in caplog.text
    story.change("protectedenvironments", "prod", namespaces={"selector": {"matchLabels": PROD}})
    told(operator)
    story.world.delete("protectedenvironments", "prod")
    assert told(operator)[0][1:] == ("ProtectionWeakened", weakened("an environment is deleted"))
    assert shown(operator.metrics)[LEFT] == 50


def test_a_label_that_became_visible_did_not_change(story, operator):
    """The operator only knows labels by which some environment selects."""
    story.environment("gold", namespaces={"selector": {"matchLabels": {"a": "2"}}})
    story.change(
        "protectedenvironments",
        "prod",
        namespaces={"exclude": ["shop"], "selector": {"matchLabels": PROD}},
    )
    story.change("protectedenvironments", "default", mode="Audit")
    assert "its labels are unchanged, but the environment was changed" in told(operator)[-1][2]


def test_the_end_of_a_trial_takes_no_protection_from_a_namespace(story, operator):
    story.namespace("tried", labels=PROD)
    story.change("protectedenvironments", "prod", mode="Audit")
    told(operator)
    story.world.delete("protectedenvironments", "prod")
    assert [reason for _, reason, _ in told(operator)] == ["ProtectionWeakened"]
    assert LEFT not in shown(operator.metrics)


@pytest.mark.parametrize(("level", "is_told"), [("Agents", False), ("People", True)])
def test_a_namespace_that_another_environment_takes_over_is_told_only_if_that_is_weaker(
    story, operator, level, is_told
):
    """So the chart holds people back: `default` leaves out the cluster's own namespaces, and
    `system-namespaces` covers them.
    """
    story.change("protectedenvironments", "default", protectFrom=level)
    told(operator)
    story.environment("system-namespaces", namespaces={"selector": {"matchLabels": PROD}})
    story.change(
        "protectedenvironments",
        "default",
        protectFrom="People",
        namespaces={"exclude": ["kube-system", "shop"]},
    )
    assert [reason for _, reason, _ in told(operator)] == [
        "ProtectionWeakened",
        "LeftEnvironment",
    ] * is_told


def test_an_annotation_that_names_anything_makes_no_noise(story):
    story.namespace("odd", annotations={ANNOTATION_ENVIRONMENTS: "default,evil,,x"})
    assert told(Operator(story.world)) == []


def test_only_news_is_noted_and_on_nothing_that_goes_or_is_another(story, operator):
    before = len(operator.api.writes())
    told(operator)
    assert len(operator.api.writes()) == before
    story.namespace("going")
    story.world.update(
        "namespaces",
        "going",
        lambda document: document["metadata"].update(deletionTimestamp="2026-11-22T12:00:00Z"),
    )
    told(operator)
    assert len(operator.api.writes()) == before
    relabel(story)
    memory = story.world.snapshot()
    story.world.delete("namespaces", "shop")
    story.namespace("shop")
    operator.look(operator.drift, memory)
    assert noted(story) is None


def test_a_very_long_note_is_cut_between_names(story, operator):
    for number in range(40):
        story.environment(
            f"{number:03}-{'e' * 200}", namespaces={"selector": {"matchLabels": PROD}}
        )
    told(operator)
    assert len(noted(story)) <= 4000
    assert {len(name) for name in noted(story).split(",")} == {204}


def test_what_cannot_be_noted_is_tried_again_and_tells_nothing_twice(story, operator):
    relabel(story)
    operator.api.failing["PATCH", "/api/v1/namespaces/shop"] = ApiError(500, "no")
    with pytest.raises(ApiError):
        operator.look(operator.drift)
    assert len(operator.told()) == 1
    operator.api.failing.clear()
    assert told(operator) == []
    assert noted(story) is None


# ── settings ──────────────────────────────────────────────────────────────────────────────────────


def test_weakened_deleted_and_registered(story, operator):
    story.change("protectedenvironments", "prod", mode="Audit")
    assert told(operator) == [
        (
            "ProtectedEnvironment",
            "ProtectionWeakened",
            weakened("it changes to Audit mode"),
        )
    ]
    story.change("agentidentities", "kiro", sponsors=["carol"])
    assert told(operator) == [
        ("AgentIdentity", "ProtectionWeakened", weakened("its sponsors change"))
    ]
    story.world.delete("agentidentities", "kiro")
    story.change(
        "reviewers",
        "bob",
        keys=[{"name": name, "publicKey": key_of(name).public_key} for name in ("bob", "more")],
    )
    operator.look(operator.drift)
    assert [(event["reason"], event["type"], event["message"]) for event in operator.told()] == [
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
    metrics = shown(operator.metrics)
    kinds = ("protectedenvironments", "agentidentities", "reviewers")
    assert [
        metrics[f'countersign_protection_weakened_total{{kind="{kind}"}}'] for kind in kinds
    ] == [1, 2, 1]


def test_deleted_and_written_anew_between_two_looks(story, operator):
    story.change("protectedenvironments", "prod", approvals={"required": 2})
    told(operator)
    story.world.delete("protectedenvironments", "prod")
    story.environment("prod", namespaces={"selector": {"matchLabels": PROD}})
    assert [reason for _, reason, _ in told(operator)] == ["ProtectionWeakened"]
