"""An agent cannot `kubectl exec` into a pod in which it would have more permissions than its own."""

from dataclasses import replace

import pytest

from countersign.decision.request import Operation
from countersign.decision.response import Reason
from tests.support.objects import build_user_info
from tests.support.oddities import keep_only_metadata
from tests.support.replicas import KIRO_USER

NODE, ANOTHER = "have host access", "pods of another agent"


def request_exec(story, spec=None, *, by=KIRO_USER, namespace="payments", name="app"):
    """Returns whether the exec is allowed, and the message and warnings."""
    if spec is not None:
        story.world.create("pods", name, namespace=namespace, spec=spec)
    answer = story.main.ask(
        replace(
            story.world.build_admission_request(
                by, Operation.CONNECT, "pods", name, namespace=namespace
            ),
            subresource="exec",
        )
    )
    return answer.allowed, " ".join((answer.message, *answer.warnings))


def test_agent_may_exec_into_an_ordinary_pod(story):
    assert request_exec(story, {"containers": [{"name": "a"}]}) == (True, "")


def test_exec_into_a_pod_with_node_access_is_denied_only_for_agents(story):
    allowed, said = request_exec(story, {"hostPID": True})
    assert not allowed
    assert (
        f'NOT ALLOWED. No access: pods "payments/app" on prod-eu-1. Agents may not exec into pods that {NODE}'
        in said
    )
    assert request_exec(story, by=build_user_info("erin@example.com")) == (True, "")
    assert story.world.list_change_requests() == [], "nobody can sign for it"


@pytest.mark.parametrize(("identity", "is_open"), [("kiro", True), ("other", False)])
def test_agent_may_exec_into_its_own_pod_but_not_another_agents(story, identity, is_open):
    story.add_agent("other", sponsors=("bob",))
    allowed, said = request_exec(story, {"serviceAccountName": identity}, namespace="agents")
    assert (allowed, ANOTHER in said) == (is_open, not is_open)


def test_exec_is_denied_if_the_pods_serviceaccount_belongs_to_another_agent_through_a_group(story):
    story.add_agent("team", subjects=[{"kind": "Group", "name": "system:serviceaccounts:payments"}])
    allowed, said = request_exec(story, {"containers": []})
    assert not allowed
    assert ANOTHER in said


def test_exec_into_a_pod_that_does_not_exist_yet_is_denied(story):
    """A controller may create the pod before the API server connects to it."""
    allowed, said = request_exec(story)
    assert not allowed
    assert "no such pod" in said


def test_forbidden_exec_only_warns_while_all_environments_are_in_audit_mode(story):
    story.world.update(
        "protectedenvironments", "default", lambda each: each["spec"].update(mode="Audit")
    )
    allowed, said = request_exec(story, {"hostNetwork": True})
    assert allowed
    assert NODE in said


def test_exec_is_denied_when_the_pod_cannot_be_read(story):
    story.main.live.broken = "read_target"
    answer = story.main.ask(
        replace(
            story.world.build_admission_request(
                KIRO_USER, Operation.CONNECT, "pods", "app", namespace="payments"
            ),
            subresource="exec",
        )
    )
    assert (answer.allowed, answer.reason) == (False, Reason.UNABLE)


def test_unreadable_pod_is_closed_only_to_agents_in_enforce_mode(story):
    story.world.create("pods", "app", namespace="payments", spec={"hostPID": True})
    story.world.update("pods", "app", keep_only_metadata, namespace="payments")
    allowed, said = request_exec(story)
    assert not allowed
    assert "only the metadata of pods payments/app" in said
    assert request_exec(story, {"containers": []}, name="other") == (True, "")
    assert request_exec(story, by=build_user_info("erin@example.com")) == (True, "")
    story.update_spec("protectedenvironments", "default", mode="Audit")
    assert request_exec(story)[0]
