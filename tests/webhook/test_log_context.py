"""The webhook's records say where, why, and what changed in an environment."""

import pytest

from countersign.api.names import ANNOTATION_REASON
from countersign.api.suspension import ANNOTATION_RESUMED
from countersign.decision_log.reader import format_record
from tests.support.objects import build_user_info
from tests.support.proofs import read_records
from tests.support.replicas import WebhookScenario, get_change_request_name


@pytest.fixture
def story():
    return WebhookScenario()


def update(story, plural, name, **spec):
    """Returns the record of an administrator's allowed update."""
    admin = build_user_info("admin@example.com")
    assert story.write(plural, name, lambda old: old["spec"].update(spec), by=admin).allowed
    return read_records(story.main)[-1]


def test_each_decision_names_its_cluster(story):
    story.sign(get_change_request_name(story.delete()))
    story.delete()
    cluster = story.main.state.snapshot().cluster
    _start, *decisions = read_records(story.main)
    assert [each["cluster"] for each in decisions] == [
        {"name": cluster.name, "uid": cluster.uid}
    ] * 3


@pytest.mark.parametrize("verdict", ["Approve", "Reject"])
def test_vote_has_the_reason_and_the_comment_as_unsigned_text(story, verdict):
    request = get_change_request_name(story.delete())
    reason = {ANNOTATION_REASON: 'OPS-1"; approved by carol\n'}
    story.world.update(
        "changerequests", request, lambda old: old["metadata"].update(annotations=reason)
    )
    assert story.sign(request, verdict=verdict, comment="geprüft").allowed
    record = read_records(story.main)[-1]
    assert record["unsigned"] == {
        "requesterReason": reason[ANNOTATION_REASON],
        "reviewerComment": "geprüft",
    }
    assert format_record(record).endswith(
        r'; unsigned reason: "OPS-1\"; approved by carol\n"; unsigned comment: "geprüft"'
    )


def test_change_to_audit_mode_differs_from_the_change_back(story):
    story.add_environment("shop", mode="Enforce")
    there = update(story, "protectedenvironments", "shop", mode="Audit")
    back = update(story, "protectedenvironments", "shop", mode="Enforce")
    assert (there["weakens"], there["changes"]) == (True, ['spec.mode: "Enforce" -> "Audit"'])
    assert (back["weakens"], back["changes"]) == (False, ['spec.mode: "Audit" -> "Enforce"'])
    assert format_record(there).endswith('shop; spec.mode: "Enforce" -> "Audit"')


def test_closing_registration_weakens_nothing(story):
    story.update_spec("protectedenvironments", "default", registration="Open")
    assert not update(story, "protectedenvironments", "default", registration="Closed")["weakens"]


def test_exclusion_weakens_although_another_environment_covers_the_namespace(story):
    """Two concurrent changes could each rely on the environment that the other one weakens."""
    for name in ("one", "other"):
        story.add_environment(name, namespaces={"selector": {}})
    excluding = {"selector": {}, "exclude": ["payments"]}
    assert update(story, "protectedenvironments", "one", namespaces=excluding)["weakens"]


def test_update_of_an_agent_says_only_whether_it_weakens(story):
    assert update(story, "agentidentities", "kiro")["weakens"] is False
    record = update(story, "agentidentities", "kiro", sponsors=["dave"])
    assert (record["weakens"], "changes" in record) == (True, False)


@pytest.mark.parametrize(("more", "weakens"), [({}, False), ({"sponsors": ["dave"]}, True)])
def test_resuming_an_agent_weakens_only_together_with_another_change(story, more, weakens):
    suspension = {"id": "one", "by": "bob", "since": "2026-11-22T20:00:00Z"}
    story.world.update(
        "agentidentities", "kiro", lambda old: old.update(status={"suspension": suspension})
    )

    def resume(identity):
        identity["metadata"]["annotations"] = {ANNOTATION_RESUMED: "one"}
        identity["spec"].update(more)

    answer = story.write("agentidentities", "kiro", resume, by=build_user_info("admin@example.com"))
    assert (answer.allowed, read_records(story.main)[-1]["weakens"]) == (True, weakens)
    assert "a suspended agent is resumed" in " ".join(answer.warnings)
