"""The object that a record is about, and how to recognise it in other records and in statements."""

from sys import intern

from countersign.api.protected_kinds import NAMESPACES
from countersign.api.types import Target
from countersign.kube.document import JsonObject, get_string


def parse_logged_target(record: JsonObject) -> Target:
    """The record's `target`. Text that many records have in common is stored only once."""
    return Target(
        group=intern(get_string(record, "target", "group")),
        version=intern(get_string(record, "target", "version")),
        resource=intern(get_string(record, "target", "resource")),
        namespace=intern(get_string(record, "target", "namespace")),
        name=get_string(record, "target", "name"),
        uid=get_string(record, "target", "uid"),
    )


def identify_object(target: Target) -> tuple[str, ...]:
    """A key that is equal for all targets that name one object.

    The UID alone would not do: whoever edits the log could keep it, and change the name.
    """
    # A record gives a Namespace its own name as its namespace, and a statement gives it none.
    namespace = "" if target.kind == NAMESPACES else target.namespace
    return target.group, target.resource, namespace, target.name, target.uid
