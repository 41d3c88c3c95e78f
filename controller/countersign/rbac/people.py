"""Finds the administrators and reviewers whom ClusterRoleBindings name.

Nobody may register these people as an agent (decision/lockout.py).
"""

from collections.abc import Sequence
from typing import Final

from countersign.api.names import GROUP
from countersign.decision.lockout import People
from countersign.rbac.cache import RbacCache
from countersign.rbac.evaluate import Binding, Grant, RoleRef, Roles, find_permission_scopes
from countersign.rbac.objects import UNREADABLE_RULE

_REVIEWER_ROLE: Final = RoleRef("", "countersign-reviewer")


def read_people(cache: RbacCache) -> People:
    """Return the administrators and reviewers, or nobody while roles and bindings are not known.

    Unknown roles and bindings must not keep anybody from registering an agent.
    """
    found = cache.get_roles_and_bindings()
    if found is None:
        return People()
    return find_people(*found)


def find_people(roles: Roles, bindings: Sequence[Binding]) -> People:
    """Whoever may use break-glass counts as an administrator.

    An unreadable role or binding makes nobody one, since administrators are exempt from a check.
    """
    cluster_wide = [each for each in bindings if not each.namespace and not each.is_widened]
    grants = (
        Grant("", rule, binding)
        for binding in cluster_wide
        for rule in roles.get(binding.role, ())
        if rule is not UNREADABLE_RULE
    )
    scopes = find_permission_scopes(grants, "break-glass", GROUP, "protectedenvironments")
    reviewing = [binding for binding in cluster_wide if binding.role == _REVIEWER_ROLE]
    return People(
        admin_users=frozenset(user for scope in scopes for user in scope.binding.users),
        admin_groups=frozenset(group for scope in scopes for group in scope.binding.groups),
        reviewer_groups=frozenset(group for binding in reviewing for group in binding.groups),
    )
