"""The identity of an owner, as an entry of `metadata.ownerReferences` gives it."""

from typing import NamedTuple

from countersign.kube.document import JsonObject, get_list, get_string


class OwnerReference(NamedTuple):
    """The owner that a reference names.

    Never identify an owner by its UID alone. Kubernetes stores any reference unchecked, and one
    with a real owner's UID and a false name or kind stands for an owner that is gone.
    """

    group: str
    version: str
    kind: str
    name: str
    uid: str

    @property
    def api_version(self) -> str:
        """Like the garbage collector, it reads `/v1` as `v1`."""
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def qualified_kind(self) -> str:
        """The kind with its group, such as `Deployment.apps`."""
        return f"{self.kind}.{self.group}" if self.group else self.kind


def parse_owner_reference(reference: JsonObject) -> OwnerReference:
    group, _, version = get_string(reference, "apiVersion").rpartition("/")
    return OwnerReference(
        group,
        version,
        kind=get_string(reference, "kind"),
        name=get_string(reference, "name"),
        uid=get_string(reference, "uid"),
    )


def list_owners(document: JsonObject | None) -> list[OwnerReference]:
    references = get_list(document, "metadata", "ownerReferences")
    return [parse_owner_reference(reference) for reference in references]
