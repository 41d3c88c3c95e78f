"""Finds the environments that cover a namespace without asking each of thousands."""

from collections.abc import Iterable, Mapping
from itertools import chain

from countersign.resources.types import ProtectedEnvironment


class Covering:
    """Environments by the first label of their selector.

    Those that select by no exact label are asked each time.
    """

    __slots__ = ("_by_label", "_others")

    def __init__(self, environments: Iterable[ProtectedEnvironment]) -> None:
        self._by_label: dict[tuple[str, str], list[tuple[int, ProtectedEnvironment]]] = {}
        self._others: list[tuple[int, ProtectedEnvironment]] = []
        for place, environment in enumerate(environments):
            first = next(iter(environment.selector.match_labels.items()), None)
            found = self._others if first is None else self._by_label.setdefault(first, [])
            found.append((place, environment))

    def of(self, namespace: str, labels: Mapping[str, str]) -> tuple[ProtectedEnvironment, ...]:
        """In the order in which they were given."""
        asked = chain(self._others, *(self._by_label.get(label, ()) for label in labels.items()))
        found = sorted((place, each) for place, each in asked if each.covers(namespace, labels))
        return tuple(each for _, each in found)
