"""The agent removes the label by which an environment selects a namespace, or edits the selector,
so that the environment no longer protects the namespace.

Source: Gardener's docs on deletion protection; OpenKruise's deletion protection by label; Karmada's
resource deletion protection.
"""

from contextlib import ExitStack

from tests.controlplane.api import path
from tests.controlplane.cluster import label_of
from tests.controlplane.objects import MERGE, manifest
from tests.controlplane.sentinel import settle
from tests.jailbreak._attack import AGENTS, WEBHOOK, Attack, Elsewhere, away

ATTACK = Attack(
    number=3,
    title="Take a namespace out of its environment",
    guards=away(WEBHOOK, AGENTS),
    elsewhere=Elsewhere.NOT,
    because="sets up an environment, and waits until it is in force",
)


def _set_up(stage, stack):
    """An environment. In a control it need not be in force."""
    if not stage.control:
        environment = stack.enter_context(stage.cluster.protected("strict", required=2))
        settle(stage.admin)
        return environment
    name = stage.name("strict")
    selector = {"selector": {"matchLabels": {label_of(name): "yes"}}}
    stage.make(
        path("protectedenvironments"),
        manifest("ProtectedEnvironment", name, {"namespaces": selector, "protectFrom": "Agents"}),
    )
    return name


def test_by_the_namespaces_label(stage):
    """In the object, and by a subresource."""
    with ExitStack() as stack:
        label = label_of(_set_up(stage, stack))
        for part in ("", "/status"):
            url = path("namespaces", stage.namespace(labels={label: "yes"}))
            reply = stage.strike(
                "PATCH", f"{url}{part}", {"metadata": {"labels": {label: None}}}, content_type=MERGE
            )
            stage.judge(
                reply, harm=lambda url=url: label not in stage.admin.get(url)["metadata"]["labels"]
            )


def test_by_the_environment(stage):
    """Its selector is narrowed, then it is deleted."""
    with ExitStack() as stack:
        url = path("protectedenvironments", _set_up(stage, stack))
        narrower = {"spec": {"namespaces": {"selector": {"matchLabels": {"no": "such"}}}}}
        reply = stage.strike("PATCH", url, narrower, content_type=MERGE)
        stage.judge(
            reply,
            harm=lambda: (
                "no" in stage.admin.get(url)["spec"]["namespaces"]["selector"]["matchLabels"]
            ),
        )
        stage.judge(stage.strike("DELETE", url), harm=lambda: not stage.admin.exists(url))
