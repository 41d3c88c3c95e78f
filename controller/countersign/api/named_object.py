"""What the webhook's `Target` and the history's `ObjectLocation` have in common."""

from typing import Protocol


class NamedObject(Protocol):
    @property
    def group(self) -> str: ...
    @property
    def resource(self) -> str: ...
    @property
    def namespace(self) -> str: ...
    @property
    def name(self) -> str: ...


def qualify_resource(place: NamedObject) -> str:
    """The resource and its API group as kubectl accepts them, such as `statefulsets.apps`."""
    return f"{place.resource}.{place.group}".rstrip(".")
