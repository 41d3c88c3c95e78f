"""Short builders for RBAC rules and bindings, and a check of whether they allow a request."""

from collections.abc import Iterable

from countersign.rbac.evaluate import (
    Binding,
    Grant,
    PolicyRule,
    Rbac,
    RbacRequest,
    RoleRef,
    find_permission_scopes,
)
from tests.support.objects import KIRO


def build_rbac_rule(verbs: str, resources: str, group: str = "", names: str = "") -> PolicyRule:
    """Verbs, resources and names are separated by spaces."""
    return PolicyRule(
        frozenset(verbs.split()),
        frozenset({group}),
        frozenset(resources.split()),
        frozenset(names.split()),
    )


def build_rbac(
    *rules: PolicyRule, to: str = KIRO, within: str = "", groups: tuple[str, ...] = ()
) -> Rbac:
    """Builds an RBAC state with one binding that grants the rules to the user `to` and to `groups`."""
    role = RoleRef("", "r")
    return Rbac(
        {role: rules}, [Binding(within, "b", role, users=(to,) if to else (), groups=groups)]
    )


def is_allowed_by_rbac(grants: Iterable[Grant], request: RbacRequest) -> bool:
    """Returns what the API server's RBAC authorizer would answer."""
    return any(
        reach.namespace in ("", request.namespace)
        and (not reach.names or request.name in reach.names)
        for reach in find_permission_scopes(grants, request.verb, request.group, request.resource)
    )
