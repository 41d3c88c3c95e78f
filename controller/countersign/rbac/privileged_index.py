"""Finds the same privileged ServiceAccounts as `find_privileged_accounts`, but incrementally.

It recomputes only what an RBAC change affects.

The unit of work is one namespace with its ServiceAccounts (`home` in the code). Its result depends
on the bindings of its accounts, and on whether the namespaces in which they may take over other
accounts have a privileged one. So a change invalidates the namespaces of a binding's subjects, and
the namespaces that depend on those. All of them are cleared before any is computed again; otherwise
two namespaces that may take over each other would stay privileged after their cause is gone.
"""

from bisect import bisect_left, insort
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, lru_cache
from typing import Final

from countersign.api.types import GroupResource
from countersign.decision.identify import ActorDirectory, Agent
from countersign.rbac.assess import build_service_account_user
from countersign.rbac.cache import RbacChange, RoleChange
from countersign.rbac.evaluate import ANY, Binding, PolicyRule, RoleRef, Roles
from countersign.rbac.packed import Packed
from countersign.rbac.privileged_accounts import (
    BUILT_IN_ACCOUNTS,
    DIRECT_BYPASS_PERMISSIONS,
    KUBE_SYSTEM,
    TAKEOVER_PERMISSIONS,
    NamespacedName,
    PrivilegedAccounts,
    PrivilegedRole,
    PrivilegeReason,
    SeverityKey,
    can_start_pods,
    can_write,
    find_most_severe_permission_of_role,
    list_bound_service_accounts,
    list_privileged_permissions,
    rank_privilege_by_severity,
)

type _AccountsByNamespace = Mapping[str, Sequence[NamespacedName]]

# A webhook replica may not query the index for days. Above this many invalidated namespaces, the
# index recomputes them without waiting for a query.
_MAX_INVALIDATED: Final = 1000


@dataclass(frozen=True, slots=True)
class _IndexedRole:
    permissions: PrivilegedRole
    has_direct_bypass: bool
    """Whether the role grants a direct bypass."""


@dataclass(frozen=True, slots=True)
class _NamespaceResult:
    """The privileged ServiceAccounts of one namespace."""

    reasons: Mapping[NamespacedName, PrivilegeReason] = field(default_factory=dict)
    has_direct_bypass: bool = False
    """Whether one of these ServiceAccounts has a direct bypass."""


_UNPRIVILEGED: Final = _NamespaceResult()


class PrivilegedAccountIndex:
    """An incremental index of the privileged ServiceAccounts.

    It takes the same inputs as `find_privileged_accounts`.
    """

    def __init__(
        self,
        roles: Roles,
        bindings: Iterable[Binding],
        agents: ActorDirectory,
        listed: Iterable[GroupResource] = (),
        cloud: Collection[str] = (),
    ) -> None:
        self._agents = agents
        self._permissions = (*list_privileged_permissions(listed), *TAKEOVER_PERMISSIONS)
        self._order = {
            right: place for place, right in reversed(list(enumerate(self._permissions)))
        }
        self._always_privileged = frozenset({KUBE_SYSTEM, *cloud})
        self._classify = lru_cache(maxsize=256)(self._classify_rules)
        # The index's input: the roles that grant a privileged permission, by namespace and name,
        # and the bindings of ServiceAccounts. Bindings of other roles are stored only in
        # `_by_role`, in case their role changes.
        self._roles: dict[str, dict[str, _IndexedRole]] = {}
        self._by_role: dict[RoleRef, set[Binding]] = {}
        self._by_home: dict[str, set[Binding]] = {}
        self._takeovers: dict[str, set[Binding]] = {}
        """By namespace, the bindings that only count if it has a privileged ServiceAccount."""
        # The namespaces whose accounts or roles must be recomputed.
        self._invalid_homes: set[str] = set()
        self._invalid_roles: set[str] = set()
        # Partial results, from which `get_indexed_privileged_accounts` builds the set of privileged
        # ServiceAccounts.
        self._homes: dict[str, _NamespaceResult] = {}
        self._namespaces = set(self._always_privileged)
        self._reasons: list[PrivilegeReason] = []
        self._accounts = set(BUILT_IN_ACCOUNTS)
        self._cross_namespace: set[str] = set()
        self._bypassing: set[str] = set()
        self._role_names: dict[str, frozenset[NamespacedName]] = {}
        self._privileged_roles: set[NamespacedName] = set()
        self._pod_starting_roles: set[RoleRef] = set()
        self._writing_cluster_roles: set[RoleRef] = set()
        self._result: PrivilegedAccounts | None = None
        for role, rules in roles.items():
            self._update_role_sets(role, rules)
            self._set_role(role, rules)
        for binding in bindings:
            self._add_binding(binding)
        self._recompute_stale_namespaces()

    def apply(self, change: RbacChange) -> bool:
        """Apply an RBAC change, and return whether the result may have changed."""
        if isinstance(change, RoleChange):
            matters = self._update_role_sets(change.role, change.rules)
            matters |= self._set_role(change.role, change.rules)
        else:
            removed = change.old is not None and self._remove_binding(change.old)
            added = change.new is not None and self._add_binding(change.new)
            matters = removed or added
        if len(self._invalid_homes) + len(self._invalid_roles) > _MAX_INVALIDATED:
            self._recompute_stale_namespaces()
        return matters

    def get_indexed_privileged_accounts(self) -> PrivilegedAccounts:
        """Return the privileged ServiceAccounts. It returns the same object until they change."""
        self._recompute_stale_namespaces()
        if self._result is None:
            cluster_roles = self._roles.get("", {})
            self._result = PrivilegedAccounts(
                reasons=tuple(self._reasons),
                accounts=frozenset(self._accounts),
                namespaces=frozenset(self._namespaces),
                cross_namespace=frozenset({KUBE_SYSTEM, *self._cross_namespace}),
                cluster_wide_roles=frozenset(cluster_roles),
                any_namespace_roles=frozenset(
                    name
                    for name, role in cluster_roles.items()
                    if role.permissions.in_any_namespace
                ),
                roles=frozenset(self._privileged_roles),
                unapprovable_namespaces=self._always_privileged
                | self._cross_namespace
                | self._bypassing,
                pod_starting_roles=frozenset(self._pod_starting_roles),
                writing_cluster_roles=frozenset(self._writing_cluster_roles),
            )
        return self._result

    # ── the input ─────────────────────────────────────────────────────────────────────────────────

    def _classify_rules(self, rules: Sequence[PolicyRule]) -> _IndexedRole | None:
        gives = find_most_severe_permission_of_role(rules, self._permissions)
        return (
            _IndexedRole(
                gives,
                find_most_severe_permission_of_role(rules, DIRECT_BYPASS_PERMISSIONS) is not None,
            )
            if gives
            else None
        )

    def _get_role(self, role: RoleRef) -> _IndexedRole | None:
        return self._roles.get(role.namespace, {}).get(role.name)

    def _update_role_sets(self, role: RoleRef, rules: Sequence[PolicyRule]) -> bool:
        """Update the sets of roles that depend on no binding, and return whether one changed."""
        has_changed = False
        for members, is_member in (
            (self._pod_starting_roles, can_start_pods(rules)),
            (self._writing_cluster_roles, not role.namespace and can_write(rules)),
        ):
            if is_member != (role in members):
                members.symmetric_difference_update({role})
                self._result = None
                has_changed = True
        return has_changed

    def _set_role(self, role: RoleRef, rules: Sequence[PolicyRule]) -> bool:
        # The cache must not keep large roles alive.
        is_large = isinstance(rules, Packed)
        new = self._classify_rules(rules) if is_large else self._classify(tuple(rules))
        if new == self._get_role(role):
            return False
        bindings = self._by_role.get(role, ())
        for binding in bindings:
            self._unindex_binding(binding)
        if new is not None:
            self._roles.setdefault(role.namespace, {})[role.name] = new
        else:
            del self._roles[role.namespace][role.name]
            if not self._roles[role.namespace]:
                del self._roles[role.namespace]
        for binding in bindings:
            self._index_binding(binding)
        if role.namespace:
            self._invalid_roles.add(role.namespace)
        else:
            self._result = None
        return True

    def _add_binding(self, binding: Binding) -> bool:
        if not _get_subject_namespaces(binding):
            return False
        self._by_role.setdefault(binding.role, set()).add(binding)
        return self._index_binding(binding)

    def _remove_binding(self, binding: Binding) -> bool:
        if not _get_subject_namespaces(binding):
            return False
        _discard_from_index(self._by_role, binding.role, binding)
        return self._unindex_binding(binding)

    def _index_binding(self, binding: Binding) -> bool:
        if (role := self._get_role(binding.role)) is None:
            return False
        for home in _get_subject_namespaces(binding):
            self._by_home.setdefault(home, set()).add(binding)
            self._invalid_homes.add(home)
        if (
            binding.namespace
            and role.permissions.takeover
            and not role.permissions.in_any_namespace
        ):
            self._takeovers.setdefault(binding.namespace, set()).add(binding)
        return True

    def _unindex_binding(self, binding: Binding) -> bool:
        if self._get_role(binding.role) is None:
            return False
        for home in _get_subject_namespaces(binding):
            _discard_from_index(self._by_home, home, binding)
            self._invalid_homes.add(home)
        _discard_from_index(self._takeovers, binding.namespace, binding)
        return True

    # ── the output ────────────────────────────────────────────────────────────────────────────────

    def _recompute_stale_namespaces(self) -> None:
        had_any = ANY in self._namespaces
        homes = self._add_transitively_dependent_namespaces(self._invalid_homes)
        self._namespaces -= homes - self._always_privileged
        computed, todo = dict[str, _NamespaceResult](), set(homes)
        # One binding may name accounts of thousands of namespaces, so read it only once.
        group_accounts = cache(_group_accounts_by_namespace)
        while todo:
            home = todo.pop()
            computed[home] = self._find_privileged_accounts_in_namespace(home, group_accounts)
            if computed[home].reasons and home not in self._namespaces:
                self._namespaces.add(home)
                todo |= self._find_dependent_namespaces(home)
        for home, result in computed.items():
            self._store_namespace_privileged_accounts(home, result)
        everywhere = self._roles.keys() if had_any != (ANY in self._namespaces) else ()
        for namespace in {*homes, *self._invalid_roles, *everywhere} - {""}:
            self._store_privileged_roles(namespace)
        self._invalid_homes, self._invalid_roles = set(), set()

    def _find_dependent_namespaces(self, account_namespace: str) -> set[str]:
        """The namespaces whose result depends on whether this one has a privileged account."""
        if account_namespace in self._always_privileged:
            return set()
        groups = (
            self._takeovers.values()
            if account_namespace == ANY
            else [self._takeovers.get(account_namespace, set())]
        )
        return {
            other
            for bindings in groups
            for each in bindings
            for other in _get_subject_namespaces(each)
        }

    def _add_transitively_dependent_namespaces(
        self, account_namespaces: Collection[str]
    ) -> set[str]:
        found, todo = set(account_namespaces), list(account_namespaces)
        while todo:
            more = self._find_dependent_namespaces(todo.pop()) - found
            found |= more
            todo += more
        return found

    def _has_privileged_account(self, namespace: str) -> bool:
        return namespace in self._namespaces or ANY in self._namespaces

    def _find_privileged_accounts_in_namespace(
        self, account_namespace: str, group_accounts: Callable[[Binding], _AccountsByNamespace]
    ) -> _NamespaceResult:
        best: dict[NamespacedName, PrivilegeReason] = {}
        bypassing: set[NamespacedName] = set()
        for binding in self._by_home.get(account_namespace, ()):
            role = self._roles[binding.role.namespace][binding.role.name]
            right = role.permissions.get_granted_permission(
                binding, in_privileged_namespace=self._has_privileged_account(binding.namespace)
            )
            for account in group_accounts(binding)[account_namespace]:
                if role.has_direct_bypass:
                    bypassing.add(account)
                if right is not None:
                    reason = PrivilegeReason(account, right, binding.namespace, binding)
                    best[account] = min(
                        best.get(account, reason), reason, key=self._rank_privilege_by_severity
                    )
        reasons = {
            account: each for account, each in best.items() if self._can_be_privileged(account)
        }
        return (
            _NamespaceResult(reasons, not bypassing.isdisjoint(reasons))
            if reasons
            else _UNPRIVILEGED
        )

    def _can_be_privileged(self, account: NamespacedName) -> bool:
        """Whether a binding can make it privileged. Built-in controllers are so without one."""
        return account not in BUILT_IN_ACCOUNTS and not isinstance(
            self._agents.identify_user(build_service_account_user(*account)), Agent
        )

    def _rank_privilege_by_severity(self, reason: PrivilegeReason) -> SeverityKey:
        return rank_privilege_by_severity(reason, self._order)

    def _store_namespace_privileged_accounts(
        self, account_namespace: str, new_result: _NamespaceResult
    ) -> None:
        old = self._homes.pop(account_namespace, _UNPRIVILEGED)
        if new_result.reasons:
            self._homes[account_namespace] = new_result
        if new_result == old:
            return
        self._result = None
        for account, reason in old.reasons.items():
            if new_result.reasons.get(account) != reason:
                del self._reasons[
                    bisect_left(
                        self._reasons,
                        self._rank_privilege_by_severity(reason),
                        key=self._rank_privilege_by_severity,
                    )
                ]
                self._accounts.remove(account)
        for account, reason in new_result.reasons.items():
            if old.reasons.get(account) != reason:
                insort(self._reasons, reason, key=self._rank_privilege_by_severity)
                self._accounts.add(account)
        is_deep = any(reason.applies_beyond_own_namespace for reason in new_result.reasons.values())
        for members, is_member in (
            (self._cross_namespace, is_deep),
            (self._bypassing, new_result.has_direct_bypass),
        ):
            members.discard(account_namespace)
            if is_member:
                members.add(account_namespace)

    def _store_privileged_roles(self, namespace: str) -> None:
        near = self._has_privileged_account(namespace)
        new = frozenset(
            (namespace, name)
            for name, role in self._roles.get(namespace, {}).items()
            if role.permissions.in_any_namespace or (role.permissions.takeover and near)
        )
        old = self._role_names.pop(namespace, frozenset())
        if new:
            self._role_names[namespace] = new
        if new != old:
            self._privileged_roles -= old
            self._privileged_roles |= new
            self._result = None


def _group_accounts_by_namespace(binding: Binding) -> _AccountsByNamespace:
    accounts: dict[str, list[NamespacedName]] = {}
    for account in list_bound_service_accounts(binding):
        accounts.setdefault(account[0], []).append(account)
    return accounts


def _get_subject_namespaces(binding: Binding) -> set[str]:
    return {namespace for namespace, _ in list_bound_service_accounts(binding)}


def _discard_from_index[K, V](index: dict[K, set[V]], key: K, value: V) -> None:
    """Remove the value, and the key too if its set is then empty.

    Otherwise every namespace that ever existed would use memory.
    """
    values = index.get(key, set())
    values.discard(value)
    if not values:
        index.pop(key, None)
