"""A refusal is short, and fits the job."""

import pytest

from tests.support.objects import MINUTE
from tests.support.replicas import request_in
from tests.webhook._workloads import ERIN, delete, put, scale

IN_PLACE = "If you only need to change it, update it in place; most updates need no approval."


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
        assert "ask the person you work for to undo the uninstall" in warned
        assert f"deployments.apps {name} is left over" in warned
        assert "kubectl delete" not in warned
        assert "rm -rf" not in warned


def test_a_stop_names_the_restart_and_a_file_its_repair(story):
    put(
        story,
        "deployments",
        by=None,
        annotations={"kubectl.kubernetes.io/last-applied-configuration": "{}"},
    )
    assert "rollout restart" in story.main.ask(scale(story, "deployments", None)).message
    message = delete(story, "deployments").message
    assert "do not recreate them: ask the person you work for to undo that" in message
    assert "kubectl apply" not in message


@pytest.mark.parametrize(
    ("kind", "is_workload"),
    [
        ("deployments", True),
        ("statefulsets", True),
        ("daemonsets", True),
        ("cronjobs", True),
        ("services", False),
        ("persistentvolumeclaims", False),
    ],
)
def test_only_the_deletion_of_a_workload_suggests_an_update_in_place(story, kind, is_workload):
    put(story, kind, by=None)
    message = delete(story, kind).message
    assert message.startswith("WAITING FOR HUMAN SIGNATURES")
    assert (IN_PLACE in message) is is_workload


def test_scaling_to_zero_does_not_suggest_an_update_in_place(story):
    put(story, "deployments", by=None)
    assert IN_PLACE not in story.main.ask(scale(story, "deployments", None)).message


def test_one_command_suggests_an_update_in_place_once_even_if_a_service_comes_first(story):
    objects = (("services", "web"), ("deployments", "web"), ("deployments", "worker"))
    for kind, name in objects:
        put(story, kind, name, by=None)
    assert [IN_PLACE in delete(story, *each).message for each in objects] == [False, True, False]


def test_a_person_who_deletes_a_workload_is_told_to_update_it_in_place(story):
    story.change("protectedenvironments", "default", protectFrom="People")
    put(story, "deployments", by=None)
    assert IN_PLACE in delete(story, "deployments", by=ERIN).message


@pytest.mark.parametrize("confirm", [True, False])
def test_a_person_without_a_key_reads_how_to_get_one(story, confirm):
    story.change("protectedenvironments", "default", protectFrom="People", peopleConfirm=confirm)
    assert ("confirming key" in story.delete(by=ERIN).message) is confirm
