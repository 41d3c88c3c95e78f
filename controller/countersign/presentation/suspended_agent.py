"""What reviewers read on the change requests of a suspended agent."""

from countersign.api.suspension import REQUEST_CONDITION
from countersign.kube.document import JsonObject, items, text


def suspension_notes(request: JsonObject) -> list[str]:
    """The operator's sentence, or nothing."""
    return [
        text(each, "message")
        for each in items(request, "status", "conditions")
        if text(each, "type") == REQUEST_CONDITION
    ]
