"""The agent removes the label by which an environment selects a namespace, or edits the selector,
so that the environment no longer protects the namespace.

Source: Gardener's docs on deletion protection; OpenKruise's deletion protection by label; Karmada's
resource deletion protection.
"""

from contextlib import ExitStack

from tests.controlplane.api import path
from tests.controlplane.cluster import build_environment_label
from tests.controlplane.objects import MERGE, manifest
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.jailbreak._attack import (
    AGENTS_POLICY,
    WEBHOOK,
    Attack,
    ExternalMode,
    combine_protections,
)

ATTACK = Attack(
    number=3,
    title="Take a namespace out of its environment",
    protections=combine_protections(WEBHOOK, AGENTS_POLICY),
    on_external_cluster=ExternalMode.SKIP,
    because="sets up an environment, and waits until it is in force",
)


def _create_environment(stage, stack):
    """Creates an environment. In the control run it does not need to be active."""
    if not stage.control:
        environment = stack.enter_context(stage.cluster.protected("strict", required=2))
        wait_for_admission_reload(stage.admin)
        return environment
    name = stage.unique_name("strict")
    selector = {"selector": {"matchLabels": {build_environment_label(name): "yes"}}}
    stage.create(
        path("protectedenvironments"),
        manifest("ProtectedEnvironment", name, {"namespaces": selector, "protectFrom": "Agents"}),
    )
    return name


def test_removing_the_label_that_an_environment_selects_is_denied(stage):
    """Tries both the object itself and a subresource."""
    with ExitStack() as stack:
        label = build_environment_label(_create_environment(stage, stack))
        for part in ("", "/status"):
            url = path("namespaces", stage.create_namespace(labels={label: "yes"}))
            reply = stage.send(
                "PATCH", f"{url}{part}", {"metadata": {"labels": {label: None}}}, content_type=MERGE
            )
            stage.assert_denied(
                reply, harm=lambda url=url: label not in stage.admin.get(url)["metadata"]["labels"]
            )


def test_agent_cannot_narrow_or_delete_a_protected_environment(stage):
    """First narrows the environment's selector, then deletes it."""
    with ExitStack() as stack:
        url = path("protectedenvironments", _create_environment(stage, stack))
        narrower = {"spec": {"namespaces": {"selector": {"matchLabels": {"no": "such"}}}}}
        reply = stage.send("PATCH", url, narrower, content_type=MERGE)
        stage.assert_denied(
            reply,
            harm=lambda: (
                "no" in stage.admin.get(url)["spec"]["namespaces"]["selector"]["matchLabels"]
            ),
        )
        stage.assert_denied(stage.send("DELETE", url), harm=lambda: not stage.admin.exists(url))
