"""Finds the privileged ServiceAccounts as `strength` does, but recomputes only what a change touches.

The unit of work is a *home*: a namespace with the ServiceAccounts in it. A home's result depends on
the bindings of its accounts, and on whether the namespaces in which they may take over other
accounts have a privileged one. So a change invalidates the homes of a binding's subjects, and the
homes that depend on those. All of them are cleared before any is computed again; otherwise two
namespaces that may take over each other would stay privileged after their cause is gone.
"""

from bisect import bisect_left, insort
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Final, TypeVar

from countersign.api.types import GroupResource
from countersign.decision.identify import Agent, Directory
from countersign.rbac.assess import user_of
from countersign.rbac.cache import RbacChange, RoleChange
from countersign.rbac.evaluate import ANY, Binding, PolicyRule, RoleRef, Roles
from countersign.rbac.privileged_accounts import (
    BUILT_IN,
    DIRECT,
    KUBE_SYSTEM,
    LEADING,
    Named,
    Rank,
    Strength,
    Stronger,
    StrongRole,
    accounts_of,
    grave,
    rank,
    role_of,
)

K = TypeVar("K")
V = TypeVar("V")

# A webhook may not be asked for days. Past this, invalid homes are computed without a question.
_MOST_INVALID: Final = 1000


@dataclass(frozen=True, slots=True)
class _Role:
    gives: StrongRole
    bypasses: bool
    """Whether it grants a direct bypass."""


@dataclass(frozen=True, slots=True)
class _Home:
    """The result for one namespace."""

    reasons: Mapping[Named, Stronger] = field(default_factory=dict)
    bypasses: bool = False
    """Whether one of these accounts holds a direct bypass."""


_UNPRIVILEGED: Final = _Home()


class StrengthIndex:
    """The arguments are those of `strength`."""

    def __init__(
        self,
        roles: Roles,
        bindings: Iterable[Binding],
        agents: Directory,
        listed: Iterable[GroupResource] = (),
        cloud: Collection[str] = (),
    ) -> None:
        self._agents = agents
        self._rights = (*grave(listed), *LEADING)
        self._order = {right: place for place, right in reversed(list(enumerate(self._rights)))}
        self._always = frozenset({KUBE_SYSTEM, *cloud})
        self._classify = lru_cache(maxsize=256)(self._classified)
        # The input: roles that give any of the rights, by namespace and name, and the bindings of
        # ServiceAccounts. Those of other roles are only in `_by_role`, since a role may change.
        self._roles: dict[str, dict[str, _Role]] = {}
        self._by_role: dict[RoleRef, set[Binding]] = {}
        self._by_home: dict[str, set[Binding]] = {}
        self._takeovers: dict[str, set[Binding]] = {}
        """By their namespace: the bindings that count only if it has a privileged account."""
        # What must be computed again.
        self._invalid_homes: set[str] = set()
        self._invalid_roles: set[str] = set()
        # The output, in parts.
        self._homes: dict[str, _Home] = {}
        self._namespaces = set(self._always)
        self._found: list[Stronger] = []
        self._accounts = set(BUILT_IN)
        self._deep: set[str] = set()
        self._bypassing: set[str] = set()
        self._role_names: dict[str, frozenset[Named]] = {}
        self._strong_roles: set[Named] = set()
        self._result: Strength | None = None
        for role, rules in roles.items():
            self._set_role(role, rules)
        for binding in bindings:
            self._add(binding)
        self._recompute()

    def apply(self, change: RbacChange) -> bool:
        """Returns whether the result may differ now."""
        if isinstance(change, RoleChange):
            matters = self._set_role(change.role, change.rules)
        else:
            removed = change.old is not None and self._remove(change.old)
            added = change.new is not None and self._add(change.new)
            matters = removed or added
        if len(self._invalid_homes) + len(self._invalid_roles) > _MOST_INVALID:
            self._recompute()
        return matters

    def result(self) -> Strength:
        """The same object as long as nothing in it changes."""
        self._recompute()
        if self._result is None:
            cluster_roles = self._roles.get("", {})
            self._result = Strength(
                found=tuple(self._found),
                accounts=frozenset(self._accounts),
                namespaces=frozenset(self._namespaces),
                deep=frozenset({KUBE_SYSTEM, *self._deep}),
                everywhere=frozenset(cluster_roles),
                inside=frozenset(name for name, role in cluster_roles.items() if role.gives.inside),
                roles=frozenset(self._strong_roles),
                far=self._always | self._deep | self._bypassing,
            )
        return self._result

    # ── the input ─────────────────────────────────────────────────────────────────────────────────

    def _classified(self, rules: tuple[PolicyRule, ...]) -> _Role | None:
        gives = role_of(rules, self._rights)
        return _Role(gives, role_of(rules, DIRECT) is not None) if gives else None

    def _role(self, role: RoleRef) -> _Role | None:
        return self._roles.get(role.namespace, {}).get(role.name)

    def _set_role(self, role: RoleRef, rules: Sequence[PolicyRule]) -> bool:
        new = self._classify(tuple(rules))
        if new == self._role(role):
            return False
        bindings = self._by_role.get(role, ())
        for binding in bindings:
            self._unlink(binding)
        if new is not None:
            self._roles.setdefault(role.namespace, {})[role.name] = new
        else:
            del self._roles[role.namespace][role.name]
            if not self._roles[role.namespace]:
                del self._roles[role.namespace]
        for binding in bindings:
            self._link(binding)
        if role.namespace:
            self._invalid_roles.add(role.namespace)
        else:
            self._result = None
        return True

    def _add(self, binding: Binding) -> bool:
        if not _homes_of(binding):
            return False
        self._by_role.setdefault(binding.role, set()).add(binding)
        return self._link(binding)

    def _remove(self, binding: Binding) -> bool:
        if not _homes_of(binding):
            return False
        _discard(self._by_role, binding.role, binding)
        return self._unlink(binding)

    def _link(self, binding: Binding) -> bool:
        if (role := self._role(binding.role)) is None:
            return False
        for home in _homes_of(binding):
            self._by_home.setdefault(home, set()).add(binding)
            self._invalid_homes.add(home)
        if binding.namespace and role.gives.leading and not role.gives.inside:
            self._takeovers.setdefault(binding.namespace, set()).add(binding)
        return True

    def _unlink(self, binding: Binding) -> bool:
        if self._role(binding.role) is None:
            return False
        for home in _homes_of(binding):
            _discard(self._by_home, home, binding)
            self._invalid_homes.add(home)
        _discard(self._takeovers, binding.namespace, binding)
        return True

    # ── the output ────────────────────────────────────────────────────────────────────────────────

    def _recompute(self) -> None:
        had_any = ANY in self._namespaces
        homes = self._with_dependents(self._invalid_homes)
        self._namespaces -= homes - self._always
        computed, todo = dict[str, _Home](), set(homes)
        while todo:
            home = todo.pop()
            computed[home] = self._computed(home)
            if computed[home].reasons and home not in self._namespaces:
                self._namespaces.add(home)
                todo |= self._dependents(home)
        for home, result in computed.items():
            self._store(home, result)
        everywhere = self._roles.keys() if had_any != (ANY in self._namespaces) else ()
        for namespace in {*homes, *self._invalid_roles, *everywhere} - {""}:
            self._store_roles(namespace)
        self._invalid_homes, self._invalid_roles = set(), set()

    def _dependents(self, home: str) -> set[str]:
        """The homes whose result depends on whether this one has a privileged account."""
        if home in self._always:
            return set()
        groups = self._takeovers.values() if home == ANY else [self._takeovers.get(home, set())]
        return {other for bindings in groups for each in bindings for other in _homes_of(each)}

    def _with_dependents(self, homes: Collection[str]) -> set[str]:
        found, todo = set(homes), list(homes)
        while todo:
            more = self._dependents(todo.pop()) - found
            found |= more
            todo += more
        return found

    def _is_privileged(self, namespace: str) -> bool:
        return namespace in self._namespaces or ANY in self._namespaces

    def _computed(self, home: str) -> _Home:
        best: dict[Named, Stronger] = {}
        bypassing: set[Named] = set()
        for binding in self._by_home.get(home, ()):
            role = self._roles[binding.role.namespace][binding.role.name]
            right = role.gives.by(binding, near=self._is_privileged(binding.namespace))
            for account in accounts_of(binding):
                if account[0] != home:
                    continue
                if role.bypasses:
                    bypassing.add(account)
                if right is not None:
                    reason = Stronger(account, right, binding.namespace, binding)
                    best[account] = min(best.get(account, reason), reason, key=self._rank)
        reasons = {account: each for account, each in best.items() if self._counts(account)}
        return _Home(reasons, not bypassing.isdisjoint(reasons)) if reasons else _UNPRIVILEGED

    def _counts(self, account: Named) -> bool:
        return account not in BUILT_IN and not isinstance(
            self._agents.identify(user_of(*account)), Agent
        )

    def _rank(self, reason: Stronger) -> Rank:
        return rank(reason, self._order)

    def _store(self, home: str, new: _Home) -> None:
        old = self._homes.pop(home, _UNPRIVILEGED)
        if new.reasons:
            self._homes[home] = new
        if new == old:
            return
        self._result = None
        for account, reason in old.reasons.items():
            if new.reasons.get(account) != reason:
                del self._found[bisect_left(self._found, self._rank(reason), key=self._rank)]
                self._accounts.remove(account)
        for account, reason in new.reasons.items():
            if old.reasons.get(account) != reason:
                insort(self._found, reason, key=self._rank)
                self._accounts.add(account)
        is_deep = any(reason.reaches_out for reason in new.reasons.values())
        for members, is_member in ((self._deep, is_deep), (self._bypassing, new.bypasses)):
            members.discard(home)
            if is_member:
                members.add(home)

    def _store_roles(self, namespace: str) -> None:
        near = self._is_privileged(namespace)
        new = frozenset(
            (namespace, name)
            for name, role in self._roles.get(namespace, {}).items()
            if role.gives.inside or (role.gives.leading and near)
        )
        old = self._role_names.pop(namespace, frozenset())
        if new:
            self._role_names[namespace] = new
        if new != old:
            self._strong_roles -= old
            self._strong_roles |= new
            self._result = None


def _homes_of(binding: Binding) -> set[str]:
    return {namespace for namespace, _ in accounts_of(binding)}


def _discard(index: dict[K, set[V]], key: K, value: V) -> None:
    """An empty set goes too, or each namespace that ever existed would take memory."""
    values = index.get(key, set())
    values.discard(value)
    if not values:
        index.pop(key, None)
