"""A refusal is short, and fits the job."""

import pytest

from tests.support.objects import MINUTE
from tests.support.replicas import request_in
from tests.webhook._workloads import ERIN, delete, put, scale


def test_twenty_objects_take_twenty_one_lines(story):
    for number in range(20):
        put(story, "deployments", f"web-{number}", by=None)
    answers = [delete(story, "deployments", f"web-{number}") for number in range(20)]
    said = "\n".join(each.message for each in answers)
    assert len(said.splitlines()) == 21
    assert len(said) <= 3000
    assert all(
        each.message.startswith(f"WAITING FOR HUMAN SIGNATURES: {request_in(each)}. ")
        for each in answers
    )
    assert (
        "countersign wait" in delete(story, "deployments", "web-3", by=story.agent("other")).message
    )
    story.wait(MINUTE)
    assert "countersign wait" in delete(story, "deployments", "web-3").message


def test_helm_shows_only_warnings_so_they_name_each_request_and_the_repair(story):
    for name in ("web", "worker"):
        put(
            story,
            "deployments",
            name,
            by=None,
            annotations={"meta.helm.sh/release-name": "shop; rm -rf"},
        )
        answer = delete(story, "deployments", name)
        warned = "\n".join(answer.warnings)
        assert request_in(answer) in warned
        assert "helm rollback" in warned
        assert f"kubectl delete deployments.apps {name} -n payments" in warned
        assert "rm -rf" not in warned


def test_a_stop_names_the_restart_and_a_file_its_repair(story):
    put(
        story,
        "deployments",
        by=None,
        annotations={"kubectl.kubernetes.io/last-applied-configuration": "{}"},
    )
    assert "rollout restart" in story.main.ask(scale(story, "deployments", None)).message
    assert "kubectl apply -f FILE" in delete(story, "deployments").message


@pytest.mark.parametrize("confirm", [True, False])
def test_a_person_without_a_key_reads_how_to_get_one(story, confirm):
    story.change("protectedenvironments", "default", protectFrom="People", peopleConfirm=confirm)
    assert ("confirming key" in story.delete(by=ERIN).message) is confirm
