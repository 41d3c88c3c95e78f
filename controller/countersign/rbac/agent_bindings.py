"""Indexes the roles and bindings that affect agents.

Other RBAC changes cannot change an agent's posture.
"""

from collections.abc import Iterable
from dataclasses import replace

from countersign.api.types import AgentIdentity
from countersign.api.usernames import casefold_username
from countersign.decision.identify import is_glob, matches_username_pattern
from countersign.rbac.assess import list_username_patterns, list_users_agent_can_act_as
from countersign.rbac.cache import RbacChange, RoleChange
from countersign.rbac.evaluate import Binding, Rbac, RoleRef, Roles


class AgentRbacIndex:
    """The subset of RBAC that affects these AgentIdentities.

    For them, `find_bypasses_open_to_agent` returns the same result with
    `get_agent_roles_and_bindings` as with all roles and bindings.
    """

    def __init__(
        self, roles: Roles, bindings: Iterable[Binding], identities: Iterable[AgentIdentity]
    ) -> None:
        patterns: set[str] = set()
        self._groups: set[str] = set()
        for identity in identities:
            patterns.update(list_username_patterns(identity))
            for user in list_users_agent_can_act_as(identity, Rbac({}, ())):
                self._groups.update(user.groups)
        self._globs = [pattern for pattern in patterns if is_glob(pattern)]
        self._usernames = {casefold_username(pattern) for pattern in patterns}
        self._roles = dict(roles)
        self._bindings = set(filter(self._has_agent_subject, bindings))
        self._bound: set[RoleRef] = set()
        """The roles that these bindings referred to when `_rbac` was built."""
        self._rbac: Rbac | None = None

    def apply(self, change: RbacChange) -> bool:
        """Apply an RBAC change, and return whether an agent's posture may have changed."""
        if isinstance(change, RoleChange):
            self._roles.pop(change.role, None)
            if change.rules:
                self._roles[change.role] = change.rules
            # A change to any ClusterRole invalidates the result, since an agent may be allowed to
            # bind a ClusterRole that it does not have.
            if not change.role.namespace or change.role in self._bound:
                self._rbac = None
        else:
            if change.old in self._bindings:
                self._bindings.remove(change.old)
                self._rbac = None
            if change.new is not None and self._has_agent_subject(change.new):
                self._bindings.add(change.new)
                self._rbac = None
        return self._rbac is None

    def get_agent_roles_and_bindings(self) -> Rbac:
        """Return the roles and bindings that affect agents.

        It returns the same object until a change affects an agent. Later changes do not modify that
        object.
        """
        if self._rbac is None:
            self._bound = {binding.role for binding in self._bindings}
            self._rbac = Rbac(
                {
                    role: rules
                    for role, rules in self._roles.items()
                    if not role.namespace or role in self._bound
                },
                sorted(
                    map(self._select_agent_subjects, self._bindings),
                    key=lambda binding: (binding.namespace, binding.name),
                ),
            )
        return self._rbac

    def _has_agent_subject(self, binding: Binding) -> bool:
        return not self._groups.isdisjoint(binding.groups) or any(
            map(self._is_agent_username, binding.users)
        )

    def _select_agent_subjects(self, binding: Binding) -> Binding:
        """`Rbac` indexes every subject, and a binding may have tens of thousands of others."""
        return replace(
            binding,
            users=tuple(filter(self._is_agent_username, binding.users)),
            groups=tuple(group for group in binding.groups if group in self._groups),
        )

    def _is_agent_username(self, username: str) -> bool:
        return casefold_username(username) in self._usernames or any(
            matches_username_pattern(each, username) for each in self._globs
        )
