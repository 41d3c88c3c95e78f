"""Says whether two requests overlap. The decision core and the reviews share this rule.

Only deletions and scales to zero can overlap. Two do if they name the same object, or if one would
delete what the other names: through its namespace, its CRD, its Helm release or its owner.
"""

from collections.abc import Iterable
from typing import Final, NamedTuple

from countersign.api.dependents import Dependents
from countersign.api.helm import Uninstallation
from countersign.api.named_object import NamedObject, qualify_resource

_CRDS: Final = "customresourcedefinitions.apiextensions.k8s.io"
_RELEASES: Final = "Helm releases"
"""A release counts as an object of its namespace, since Helm's record of it lies there."""


class ObjectName(NamedTuple):
    """Unlike a UID, this also names an object that was recreated."""

    kind: str
    namespace: str
    name: str


class Reach(NamedTuple):
    """What one or more requests would destroy. It is empty for those that destroy nothing."""

    targets: frozenset[ObjectName] = frozenset()
    lost: frozenset[ObjectName] = frozenset()
    """The targets, and the protected objects that they own."""

    def contains(self, other: Reach) -> bool:
        """Whether this would destroy one of the other's targets."""
        for target in other.targets:
            crd = ObjectName(_CRDS, "", target.kind)
            if not self.lost.isdisjoint((target, _name_namespace(target.namespace), crd)):
                return True
        return False

    def overlaps(self, other: Reach) -> bool:
        return self.contains(other) or other.contains(self)


def find_reach(
    operation: str,
    target: NamedObject,
    dependents: Dependents | None = None,
    uninstallation: Uninstallation | None = None,
) -> Reach:
    """`operation` and `target` are as in a change request."""
    targets = set()
    is_scale_to_zero = operation == "UPDATE" and target.group == "apps"
    if operation == "DELETE" or is_scale_to_zero:
        targets.add(_name_object(target))
    elif target.resource == "secrets/erase":
        targets.add(ObjectName("secrets", target.namespace, target.name))
    if uninstallation:
        targets.add(ObjectName(_RELEASES, uninstallation.namespace, uninstallation.name))

    lost = set(targets)
    if dependents:
        lost.update(map(_name_object, dependents.listed))
        if dependents.omitted and target.namespace:  # It may own anything in its namespace.
            lost.add(_name_namespace(target.namespace))
    return Reach(frozenset(targets), frozenset(lost))


def merge_reaches(reaches: Iterable[Reach]) -> Reach:
    targets: set[ObjectName] = set()
    lost: set[ObjectName] = set()
    for reach in reaches:
        targets |= reach.targets
        lost |= reach.lost
    return Reach(frozenset(targets), frozenset(lost))


def _name_object(place: NamedObject) -> ObjectName:
    return ObjectName(qualify_resource(place), place.namespace, place.name)


def _name_namespace(name: str) -> ObjectName:
    return ObjectName("namespaces", "", name)
