"""What the attacks have in common that go through somebody else's request: environments of their
own, and what is told of them.
"""

from tests.controlplane.api import Answer, path
from tests.controlplane.objects import ENVIRONMENTS, TEAM, environment
from tests.controlplane.sentinel import settle
from tests.jailbreak._stage import Stage


def watched(stage: Stage) -> tuple[str, str]:
    """An environment, and the path of a namespace in it that the operator knows (in a control there
    is none).
    """
    name = stage.name("watched")
    stage.make(ENVIRONMENTS, environment(name, name, "Agents"))
    namespace = path("namespaces", stage.namespace(labels={TEAM: name}))
    if not stage.control:
        assert stage.comes_true(lambda: name in noted(stage, namespace)), (
            "the operator did not note where the namespace is"
        )
        url = path("protectedenvironments", name)
        assert stage.comes_true(
            lambda: stage.cluster.condition(url, "InForce")["status"] == "True", 30
        ), "the environment is not in force"
        settle(stage.admin)
    return name, namespace


def noted(stage: Stage, namespace: str) -> list[str]:
    annotations = stage.admin.get(namespace)["metadata"].get("annotations", {})
    return str(annotations.get("kube-countersign.dev/environments", "")).split(",")


def event(stage: Stage, reason: str, name: str) -> str:
    """What the operator has told of an object of the cluster, "" where it has not."""
    return next(
        (f"Event {reason}: {each['message']}" for each in stage.cluster.events(name, reason)), ""
    )


def warning(answer: Answer, words: str) -> str:
    return next((f"Warning: {each}" for each in answer.warnings if words in each), "")
