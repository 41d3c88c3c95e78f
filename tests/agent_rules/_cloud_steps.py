"""The requests by which an agent could use a cloud account."""

from dataclasses import replace

from countersign.api.names import LABEL_AGENT
from countersign.decision.request import Operation
from tests.policies._hardened import KIRO
from tests.support.admission import SimulatedRequest
from tests.support.replicas import KIRO_USER

STEPS = {
    "aws_instance.web": "create delete",
    "aws_db_instance.orders": "delete",
    "aws_eip.new": "create",
}


def build_request(resource, new, operation="CREATE", name="app", **more):
    new = new | {
        "metadata": {"name": name, "labels": {LABEL_AGENT: "kiro"}, **new.get("metadata", {})}
    }
    return SimulatedRequest(KIRO, operation, resource, new, namespace="payments", name=name, **more)


def send_to_webhook(story, admission_request, by=KIRO_USER):
    resource, _, part = admission_request.resource.partition("/")
    request = story.world.build_admission_request(
        by,
        Operation(admission_request.operation),
        "pods",
        admission_request.name,
        namespace=admission_request.namespace,
    )
    about = {
        "group": admission_request.group,
        "resource": resource,
        "subresource": part,
        "dry_run": admission_request.dry_run,
    }
    return story.main.ask(
        replace(
            request, object=admission_request.object, old_object=admission_request.old, **about
        ),
        rules=True,
    )
