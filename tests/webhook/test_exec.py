"""`kubectl exec` by an agent: into no pod where it would find more rights than its own."""

from dataclasses import replace

import pytest

from countersign.decision.request import Operation
from countersign.decision.response import Reason
from tests.support.objects import user
from tests.support.replicas import KIRO_USER

NODE, ANOTHER = "have host access", "pods of another agent"


def enter(story, spec=None, *, by=KIRO_USER, namespace="payments", name="app"):
    """Whether it is let in, and what it is told."""
    if spec is not None:
        story.world.create("pods", name, namespace=namespace, spec=spec)
    answer = story.main.ask(
        replace(
            story.world.review(by, Operation.CONNECT, "pods", name, namespace=namespace),
            subresource="exec",
        )
    )
    return answer.allowed, " ".join((answer.message, *answer.warnings))


def test_an_ordinary_pod_is_open(story):
    assert enter(story, {"containers": [{"name": "a"}]}) == (True, "")


def test_a_pod_that_reaches_into_its_node_is_closed_to_agents_alone(story):
    allowed, said = enter(story, {"hostPID": True})
    assert not allowed
    assert (
        f'NOT ALLOWED. No access: pods "payments/app" on prod-eu-1. Agents may not exec into pods that {NODE}'
        in said
    )
    assert enter(story, by=user("erin@example.com")) == (True, "")
    assert story.world.requests() == [], "nobody can sign for it"


@pytest.mark.parametrize(("identity", "is_open"), [("kiro", True), ("other", False)])
def test_a_pod_of_an_agent_is_open_to_that_agent(story, identity, is_open):
    story.agent("other", sponsors=("bob",))
    allowed, said = enter(story, {"serviceAccountName": identity}, namespace="agents")
    assert (allowed, ANOTHER in said) == (is_open, not is_open)


def test_the_group_of_a_namespaces_accounts_counts_too(story):
    story.agent("team", subjects=[{"kind": "Group", "name": "system:serviceaccounts:payments"}])
    allowed, said = enter(story, {"containers": []})
    assert not allowed
    assert ANOTHER in said


def test_a_pod_that_does_not_exist_yet_is_closed(story):
    """A controller may create it before the API server connects."""
    allowed, said = enter(story)
    assert not allowed
    assert "no such pod" in said


def test_while_all_environments_only_audit_it_is_a_warning(story):
    story.world.update(
        "protectedenvironments", "default", lambda each: each["spec"].update(mode="Audit")
    )
    allowed, said = enter(story, {"hostNetwork": True})
    assert allowed
    assert NODE in said


def test_without_the_cluster_nobody_is_let_in(story):
    story.main.live.broken = "target"
    answer = story.main.ask(
        replace(
            story.world.review(KIRO_USER, Operation.CONNECT, "pods", "app", namespace="payments"),
            subresource="exec",
        )
    )
    assert (answer.allowed, answer.reason) == (False, Reason.UNABLE)
