"""The requests by which an agent could use a cloud account."""

from dataclasses import replace

from countersign.api.names import LABEL_AGENT
from countersign.decision.request import Operation
from tests.policies._hardened import KIRO
from tests.support.admission import Ask
from tests.support.replicas import KIRO_USER

STEPS = {
    "aws_instance.web": "create delete",
    "aws_db_instance.orders": "delete",
    "aws_eip.new": "create",
}


def asked(resource, new, operation="CREATE", name="app", **more):
    new = new | {
        "metadata": {"name": name, "labels": {LABEL_AGENT: "kiro"}, **new.get("metadata", {})}
    }
    return Ask(KIRO, operation, resource, new, namespace="payments", name=name, **more)


def send(story, one, by=KIRO_USER):
    resource, _, part = one.resource.partition("/")
    request = story.world.review(
        by, Operation(one.operation), "pods", one.name, namespace=one.namespace
    )
    about = {"group": one.group, "resource": resource, "subresource": part, "dry_run": one.dry_run}
    return story.main.ask(
        replace(request, object=one.object, old_object=one.old, **about), rules=True
    )
