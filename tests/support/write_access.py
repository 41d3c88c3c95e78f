"""Sets up `agentWrites` in a `WebhookScenario`, and sends an agent's writes."""

from dataclasses import replace

from countersign.decision.request import Operation
from tests.support.replicas import KIRO_USER, get_change_request_name

PRODUCTION = {"tier": "production"}


def require_access(story, **spec):
    """Creates the namespace shop, in the environment production."""
    story.add_namespace("shop", labels=PRODUCTION)
    selector = {"selector": {"matchLabels": PRODUCTION}}
    story.add_environment("production", namespaces=selector, agentWrites="OnApproval", **spec)


def build_write(story, by=KIRO_USER, **changed):
    """The creation of a ConfigMap in shop, with the `changed` fields of the request."""
    new = {"metadata": {"name": "settings"}}
    request = story.world.build_admission_request(
        by, Operation.CREATE, "configmaps", "settings", namespace="shop", new=new
    )
    return replace(request, **changed)


def check_access(story, request=None):
    """The answer of /access."""
    return story.main.ask(replace(request or build_write(story), is_access_check=True))


def grant_access(story, by=KIRO_USER):
    """Returns the name of the change request, which bob has approved."""
    name = get_change_request_name(check_access(story, build_write(story, by)))
    assert story.sign(name).allowed
    return name
