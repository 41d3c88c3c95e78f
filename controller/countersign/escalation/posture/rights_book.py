"""All roles and bindings of the cluster, from watches."""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

from countersign.cluster_state.views import Watches
from countersign.escalation.posture.rbac import Binding, PolicyRule, RoleRef
from countersign.escalation.posture.rbac_objects import (
    COLLECTIONS,
    ROLES,
    parse_binding,
    parse_role,
    path_of,
)
from countersign.kube.document import JsonObject, name_of, namespace_of
from countersign.kube.errors import UnableError

_PATHS: Final = [path_of(plural) for plural in COLLECTIONS]


class RightsBook:
    def __init__(self, watches: Watches) -> None:
        self._watches = watches
        self._roles: dict[RoleRef, Sequence[PolicyRule]] = {}
        self._bindings: dict[tuple[str, str], Binding] = {}
        self.version = 0
        """Counts up with each change."""
        for plural in COLLECTIONS:
            watches.follow(path_of(plural), partial(self._apply, plural))

    @property
    def fault(self) -> str:
        """Why roles or bindings are unknown; "" if they are known or still loading."""
        return next(
            (self._watches.faults[path] for path in _PATHS if path in self._watches.faults), ""
        )

    def known(self) -> tuple[Mapping[RoleRef, Sequence[PolicyRule]], Sequence[Binding]] | None:
        """Copies of all roles and bindings.

        None until all have been listed, or if the watches have been silent for too long.
        """
        try:
            self._watches.check(_PATHS)
        except UnableError:
            return None
        return dict(self._roles), list(self._bindings.values())

    def _apply(self, plural: str, event: str, document: JsonObject) -> None:
        self.version += 1
        namespace, name = (
            namespace_of(document),
            name_of(document),
        )
        if event == "DELETED":
            if plural in ROLES:
                self._roles.pop(RoleRef(namespace, name), None)
            else:
                self._bindings.pop((namespace, name), None)
        elif plural in ROLES:
            ref, rules = parse_role(document)
            self._roles[ref] = rules
        else:
            self._bindings[namespace, name] = parse_binding(document)
