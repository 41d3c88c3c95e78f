"""The part of RBAC that concerns agents. A change of any other part leaves their postures alone."""

from collections.abc import Iterable

from countersign.api.types import AgentIdentity
from countersign.api.usernames import folded
from countersign.decision.identify import is_glob, means
from countersign.rbac.assess import bearers, username_patterns
from countersign.rbac.cache import RbacChange, RoleChange
from countersign.rbac.evaluate import Binding, Rbac, RoleRef, Roles


class AgentsRbac:
    """For these identities, `assess` gives the same with `rbac()` as with all of RBAC."""

    def __init__(
        self, roles: Roles, bindings: Iterable[Binding], identities: Iterable[AgentIdentity]
    ) -> None:
        patterns: set[str] = set()
        self._groups: set[str] = set()
        for identity in identities:
            patterns.update(username_patterns(identity))
            for user in bearers(identity, Rbac({}, ())):
                self._groups.update(user.groups)
        self._globs = [pattern for pattern in patterns if is_glob(pattern)]
        self._usernames = {folded(pattern) for pattern in patterns}
        self._roles = dict(roles)
        self._bindings = set(filter(self._concerns_agents, bindings))
        self._bound: set[RoleRef] = set()
        """The roles of these bindings when `_rbac` was built."""
        self._rbac: Rbac | None = None

    def apply(self, change: RbacChange) -> bool:
        """Returns whether an agent's posture may differ now."""
        if isinstance(change, RoleChange):
            self._roles.pop(change.role, None)
            if change.rules:
                self._roles[change.role] = change.rules
            # An agent may be allowed to bind a ClusterRole that it does not have.
            if not change.role.namespace or change.role in self._bound:
                self._rbac = None
        else:
            if change.old in self._bindings:
                self._bindings.remove(change.old)
                self._rbac = None
            if change.new is not None and self._concerns_agents(change.new):
                self._bindings.add(change.new)
                self._rbac = None
        return self._rbac is None

    def rbac(self) -> Rbac:
        """The same object until a change concerns an agent. Later changes do not alter it."""
        if self._rbac is None:
            self._bound = {binding.role for binding in self._bindings}
            self._rbac = Rbac(
                {
                    role: rules
                    for role, rules in self._roles.items()
                    if not role.namespace or role in self._bound
                },
                sorted(self._bindings, key=lambda binding: (binding.namespace, binding.name)),
            )
        return self._rbac

    def _concerns_agents(self, binding: Binding) -> bool:
        return not self._groups.isdisjoint(binding.groups) or any(
            folded(user) in self._usernames or any(means(each, user) for each in self._globs)
            for user in binding.users
        )
