"""Rights in few words, and whether they allow a request."""

from collections.abc import Iterable

from countersign.rbac.evaluate import (
    Binding,
    Grant,
    PolicyRule,
    Rbac,
    RbacRequest,
    RoleRef,
    reaches,
)
from tests.support.objects import KIRO


def rule(verbs: str, resources: str, group: str = "", names: str = "") -> PolicyRule:
    """Verbs, resources and names are separated by blanks."""
    return PolicyRule(
        frozenset(verbs.split()),
        frozenset({group}),
        frozenset(resources.split()),
        frozenset(names.split()),
    )


def rights(
    *rules: PolicyRule, to: str = KIRO, within: str = "", groups: tuple[str, ...] = ()
) -> Rbac:
    """One binding to `to` and to `groups`."""
    role = RoleRef("", "r")
    return Rbac(
        {role: rules}, [Binding(within, "b", role, users=(to,) if to else (), groups=groups)]
    )


def allows(grants: Iterable[Grant], request: RbacRequest) -> bool:
    """What the API server would answer."""
    return any(
        reach.namespace in ("", request.namespace)
        and (not reach.names or request.name in reach.names)
        for reach in reaches(grants, request.verb, request.group, request.resource)
    )
