"""Helpers for attacks that act through another user's request, and that Countersign can only
detect. They create an environment to attack, and find the Events and warnings that report it.
"""

from tests.controlplane.api import ApiResponse, path
from tests.controlplane.objects import ENVIRONMENTS, TEAM, environment
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.jailbreak._stage import Stage


def create_watched_environment(stage: Stage) -> tuple[str, str]:
    """Creates an environment and a namespace in it, and returns the name and the path. The operator
    has seen the namespace, except in a control run, which has no operator.
    """
    name = stage.unique_name("watched")
    stage.create(ENVIRONMENTS, environment(name, name, "Agents"))
    namespace = path("namespaces", stage.create_namespace(labels={TEAM: name}))
    if not stage.control:
        assert stage.eventually(lambda: name in get_annotated_environments(stage, namespace)), (
            "the operator did not note where the namespace is"
        )
        url = path("protectedenvironments", name)
        assert stage.eventually(
            lambda: stage.cluster.condition(url, "InForce")["status"] == "True", 30
        ), "the environment is not in force"
        wait_for_admission_reload(stage.admin)
    return name, namespace


def get_annotated_environments(stage: Stage, namespace: str) -> list[str]:
    annotations = stage.admin.get(namespace)["metadata"].get("annotations", {})
    return str(annotations.get("kube-countersign.dev/environments", "")).split(",")


def find_event(stage: Stage, reason: str, name: str) -> str:
    """Returns the operator's Event about an object, or "" if there is none."""
    return next(
        (f"Event {reason}: {each['message']}" for each in stage.cluster.events(name, reason)), ""
    )


def find_warning(answer: ApiResponse, words: str) -> str:
    return next((f"Warning: {each}" for each in answer.warnings if words in each), "")
