"""Caches all roles and bindings of the cluster, using watches."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from countersign.cache.views import Watches
from countersign.kube.document import JsonObject, get_name, get_namespace
from countersign.kube.errors import CannotDecideError
from countersign.rbac.evaluate import Binding, PolicyRule, RoleRef
from countersign.rbac.objects import (
    BINDINGS,
    COLLECTIONS,
    ROLES,
    build_rbac_path,
    parse_binding_for_cache,
    parse_role_for_cache,
)

_PATHS: Final = [build_rbac_path(plural) for plural in COLLECTIONS]


@dataclass(frozen=True, slots=True)
class RoleChange:
    role: RoleRef
    rules: Sequence[PolicyRule]
    """Empty if the role was deleted."""


@dataclass(frozen=True, slots=True)
class BindingChange:
    """A change of one RoleBinding or ClusterRoleBinding.

    `old` is None for a new binding, `new` for a deleted one.
    """

    old: Binding | None
    new: Binding | None


type RbacChange = RoleChange | BindingChange


class RbacCache:
    def __init__(self, watches: Watches) -> None:
        self._watches = watches
        self._roles: dict[RoleRef, Sequence[PolicyRule]] = {}
        self._bindings: dict[tuple[str, str], Binding] = {}
        self._subscribers: list[Callable[[RbacChange], None]] = []
        for plural in ROLES:
            watches.add_listener(
                build_rbac_path(plural), partial(self._handle_watch_event, self._apply_role_event)
            )
        for plural in BINDINGS:
            watches.add_listener(
                build_rbac_path(plural),
                partial(self._handle_watch_event, self._apply_binding_event),
            )

    def subscribe(self, subscriber: Callable[[RbacChange], None]) -> None:
        """Call `subscriber` when rules or subjects change, but not labels or annotations."""
        self._subscribers.append(subscriber)

    @property
    def watch_error(self) -> str:
        """Why roles or bindings are unknown; "" if they are known or still loading."""
        return next(
            (
                self._watches.watch_errors_by_path[path]
                for path in _PATHS
                if path in self._watches.watch_errors_by_path
            ),
            "",
        )

    def is_synced(self) -> bool:
        """Whether all roles and bindings were listed, and no watch has been silent for too long."""
        try:
            self._watches.check(_PATHS)
        except CannotDecideError:
            return False
        return True

    def get_roles_and_bindings(
        self,
    ) -> tuple[Mapping[RoleRef, Sequence[PolicyRule]], Sequence[Binding]] | None:
        """Copies of all roles and bindings. None unless `is_synced`."""
        return (dict(self._roles), list(self._bindings.values())) if self.is_synced() else None

    def _handle_watch_event(
        self,
        apply: Callable[[str, JsonObject], RbacChange | None],
        event: str,
        document: JsonObject,
    ) -> None:
        if (change := apply(event, document)) is not None:
            for subscriber in self._subscribers:
                subscriber(change)

    def _apply_role_event(self, event: str, document: JsonObject) -> RoleChange | None:
        role, rules = parse_role_for_cache(document)
        old = self._roles.pop(role, ())
        if event == "DELETED":
            rules = ()
        else:
            self._roles[role] = rules
        return None if rules == old else RoleChange(role, rules)

    def _apply_binding_event(self, event: str, document: JsonObject) -> BindingChange | None:
        old = self._bindings.pop((get_namespace(document), get_name(document)), None)
        new = None if event == "DELETED" else parse_binding_for_cache(document)
        if new is not None:
            self._bindings[new.namespace, new.name] = new
        return None if new == old else BindingChange(old, new)
