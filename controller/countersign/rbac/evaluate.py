"""What RBAC allows: roles and bindings as the API server evaluates them.

This follows k8s.io/kubernetes 1.36 pkg/registry/rbac/validation/rule.go (the subjects and rules of
a binding) and pkg/apis/rbac/v1/evaluation_helpers.go (what a rule matches). An aggregated
ClusterRole already has all its rules, since a controller copies them. Other authorizers (Node,
webhooks, those of clouds) do not count here.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, override

from countersign.presentation.printable import sanitize_line

ANY: Final = "*"


@dataclass(frozen=True, slots=True)
class PolicyRule:
    """One RBAC PolicyRule about resources. If `names` is empty, it covers every object."""

    verbs: frozenset[str]
    groups: frozenset[str]
    resources: frozenset[str]
    names: frozenset[str] = frozenset()
    is_widened: bool = False
    """Whether the stored rule may allow less, because its names or the role are not known."""


@dataclass(frozen=True, slots=True)
class RoleRef:
    """Identifies a Role, or a ClusterRole if `namespace` is ""."""

    namespace: str
    name: str

    @override
    def __str__(self) -> str:
        kind = "Role" if self.namespace else "ClusterRole"
        return f"{kind}/{sanitize_line(self.name)}"


@dataclass(frozen=True, slots=True)
class Binding:
    namespace: str
    """Empty for a ClusterRoleBinding."""
    name: str
    role: RoleRef
    users: Sequence[str] = ()
    """The bound usernames, including those of ServiceAccounts."""
    groups: Sequence[str] = ()
    is_widened: bool = False
    """Whether the stored binding may grant less, because it could not be read."""

    @override
    def __str__(self) -> str:
        kind, where = (
            ("RoleBinding", f" in {self.namespace}")
            if self.namespace
            else ("ClusterRoleBinding", "")
        )
        return f"{kind}/{sanitize_line(self.name)}{where} ({self.role})"


@dataclass(frozen=True, slots=True)
class RbacRequest:
    """One request to check against an authorizer, as in a SubjectAccessReview."""

    verb: str
    group: str
    resource: str
    """May be `resource/subresource`."""
    namespace: str = ""
    """Empty for a cluster-wide request."""
    name: str = ""
    """Empty for any object."""


@dataclass(frozen=True, slots=True)
class Grant:
    """One rule that a binding grants in `namespace`, or cluster-wide if that is ""."""

    namespace: str
    rule: PolicyRule
    binding: Binding


@dataclass(frozen=True, slots=True)
class PermissionScope:
    """Where one permission applies, and which binding grants it."""

    namespace: str
    """Empty if the permission is cluster-wide."""
    names: frozenset[str]
    """Empty if the permission covers all objects."""
    binding: Binding
    is_widened: bool = False
    """Whether the permission may cover only some objects, whose names are not known."""


type Roles = Mapping[RoleRef, Sequence[PolicyRule]]


class Rbac:
    """Roles, with their bindings indexed by user and by group. It is never changed once built."""

    __slots__ = ("_by_group", "_by_user", "_roles")

    def __init__(self, roles: Roles, bindings: Iterable[Binding]) -> None:
        self._roles = roles
        self._by_user: dict[str, list[Binding]] = {}
        self._by_group: dict[str, list[Binding]] = {}
        for binding in bindings:
            for user in binding.users:
                self._by_user.setdefault(user, []).append(binding)
            for group in binding.groups:
                self._by_group.setdefault(group, []).append(binding)

    @property
    def bound_usernames(self) -> Iterable[str]:
        """Every username that a binding names."""
        return self._by_user.keys()

    def get_rules(self, role: RoleRef) -> Sequence[PolicyRule]:
        """The role's rules, or none if the role does not exist."""
        return self._roles.get(role, ())

    def list_grants(self, users: Iterable[str], groups: Iterable[str]) -> tuple[Grant, ...]:
        """Everything that bindings grant to any of these users and groups.

        Each binding counts once.
        """
        bindings = {id(binding): binding for binding in self._find_bindings(users, groups)}
        # Unpack each role only once, however many bindings it has.
        roles = {binding.role for binding in bindings.values()}
        rules = {role: tuple(self.get_rules(role)) for role in roles}
        return tuple(
            Grant(binding.namespace, rule, binding)
            for binding in bindings.values()
            for rule in rules[binding.role]
        )

    def _find_bindings(self, users: Iterable[str], groups: Iterable[str]) -> Iterator[Binding]:
        for user in users:
            yield from self._by_user.get(user, ())
        for group in groups:
            yield from self._by_group.get(group, ())


def find_permission_scopes(
    grants: Iterable[Grant], verb: str, group: str, resource: str
) -> tuple[PermissionScope, ...]:
    """Each scope in which the permission is granted, even if only for some objects.

    A rule may name `resource/subresource` as `*/subresource`.

    With ANY as group and resource, it returns each scope in which the verb is granted for some
    kind.
    """
    _, slash, subresource = resource.partition("/")
    of_everything = f"*/{subresource}" if slash else resource
    return tuple(
        [
            PermissionScope(grant.namespace, rule.names, grant.binding, rule.is_widened)
            for grant in grants
            if (verb in (rule := grant.rule).verbs or ANY in rule.verbs)
            and (
                resource == ANY
                or resource in rule.resources
                or ANY in rule.resources
                or of_everything in rule.resources
            )
            and (group == ANY or group in rule.groups or ANY in rule.groups)
        ]
    )
