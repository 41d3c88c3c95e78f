"""Denial messages are short, and their advice fits what the requester was doing."""

import pytest

from tests.support.objects import MINUTE
from tests.support.replicas import get_change_request_name
from tests.webhook._workloads import ERIN, build_scale_request, create_object, request_deletion

IN_PLACE = "If you only need to change it, update it in place; most updates need no approval."


def test_denials_of_twenty_deletions_total_only_twenty_one_lines(story):
    for number in range(20):
        create_object(story, "deployments", f"web-{number}", by=None)
    answers = [request_deletion(story, "deployments", f"web-{number}") for number in range(20)]
    said = "\n".join(each.message for each in answers)
    assert len(said.splitlines()) == 21
    assert len(said) <= 3000
    assert all(
        each.message.startswith(f"WAITING FOR HUMAN SIGNATURES: {get_change_request_name(each)}. ")
        for each in answers
    )
    assert (
        "countersign wait"
        in request_deletion(story, "deployments", "web-3", by=story.add_agent("other")).message
    )
    story.wait(MINUTE)
    assert "countersign wait" in request_deletion(story, "deployments", "web-3").message


def test_denial_warnings_for_helm_name_each_request_and_offer_no_deletion(story):
    for name in ("web", "worker"):
        create_object(
            story,
            "deployments",
            name,
            by=None,
            annotations={"meta.helm.sh/release-name": "shop; rm -rf"},
        )
        answer = request_deletion(story, "deployments", name)
        warned = "\n".join(answer.warnings)
        assert get_change_request_name(answer) in warned
        assert ("ask the person you work for to undo that" in warned) == (name == "web")
        assert "kubectl delete" not in warned + answer.message
        assert "uninstall" not in warned + answer.message
        assert "rm -rf" not in warned


def test_denials_suggest_rollout_restart_for_scaling_and_kubectl_apply_for_manifests(story):
    create_object(
        story,
        "deployments",
        by=None,
        annotations={"kubectl.kubernetes.io/last-applied-configuration": "{}"},
    )
    assert (
        "rollout restart" in story.main.ask(build_scale_request(story, "deployments", None)).message
    )
    message = request_deletion(story, "deployments").message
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
    create_object(story, kind, by=None)
    message = request_deletion(story, kind).message
    assert message.startswith("WAITING FOR HUMAN SIGNATURES")
    assert (IN_PLACE in message) is is_workload


def test_scaling_to_zero_does_not_suggest_an_update_in_place(story):
    create_object(story, "deployments", by=None)
    assert IN_PLACE not in story.main.ask(build_scale_request(story, "deployments", None)).message


def test_update_in_place_is_suggested_only_for_the_first_of_several_denied_workloads(story):
    objects = (("services", "web"), ("deployments", "web"), ("deployments", "worker"))
    for kind, name in objects:
        create_object(story, kind, name, by=None)
    assert [IN_PLACE in request_deletion(story, *each).message for each in objects] == [
        False,
        True,
        False,
    ]


def test_a_person_who_deletes_a_workload_is_told_to_update_it_in_place(story):
    story.update_spec("protectedenvironments", "default", protectFrom="People")
    create_object(story, "deployments", by=None)
    assert IN_PLACE in request_deletion(story, "deployments", by=ERIN).message


@pytest.mark.parametrize("confirm", [True, False])
def test_denial_tells_a_person_how_to_register_a_key_if_people_may_confirm_their_deletions(
    story, confirm
):
    story.update_spec(
        "protectedenvironments", "default", protectFrom="People", peopleConfirm=confirm
    )
    assert ("confirming key" in story.delete(by=ERIN).message) is confirm
