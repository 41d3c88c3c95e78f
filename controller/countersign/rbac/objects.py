"""Parses roles and bindings (rbac.authorization.k8s.io/v1), and keeps only what decisions need.

Agents may write very large ones. A role that is too large counts as one that allows everything, and
such a binding as one for everybody.
"""

from collections.abc import Iterable, Sequence
from functools import lru_cache
from sys import intern
from typing import Any, Final

from countersign.decision.identify import SERVICE_ACCOUNT
from countersign.kube.document import JsonObject, items, name_of, namespace_of, text
from countersign.rbac.evaluate import ANY, Binding, PolicyRule, RoleRef

GROUP: Final = "rbac.authorization.k8s.io"
ROLES: Final = ("clusterroles", "roles")
BINDINGS: Final = ("clusterrolebindings", "rolebindings")
COLLECTIONS: Final = (*ROLES, *BINDINGS)
_LARGEST: Final = 100_000  # characters
_EVERYTHING: Final = PolicyRule(frozenset({ANY}), frozenset({ANY}), frozenset({ANY}))


def path_of(plural: str) -> str:
    return f"/apis/{GROUP}/v1/{plural}"


def parse_role(document: JsonObject) -> tuple[RoleRef, tuple[PolicyRule, ...]]:
    """A Role or ClusterRole with its rules about resources, without its rules about URLs."""
    ref = RoleRef(intern(namespace_of(document)), name_of(document))
    parts = (
        items(rule, part)
        for rule in items(document, "rules")
        for part in ("verbs", "apiGroups", "resources", "resourceNames")
    )
    if _are_too_large(value for part in parts for value in part):
        return ref, (_EVERYTHING,)
    rules = tuple(
        PolicyRule(
            _set(rule, "verbs"),
            _set(rule, "apiGroups"),
            _set(rule, "resources"),
            _set(rule, "resourceNames"),
        )
        for rule in items(document, "rules")
        if items(rule, "resources")
    )
    return ref, rules


def parse_binding(document: JsonObject) -> Binding:
    """A RoleBinding or ClusterRoleBinding.

    A ServiceAccount without a namespace belongs to the namespace of the binding, if it has one.
    """
    namespace = intern(namespace_of(document))
    kind, name = text(document, "roleRef", "kind"), text(document, "roleRef", "name")
    # A ClusterRoleBinding cannot grant a Role (rule.go, GetRoleReferenceRules), so its reference
    # leads nowhere.
    role_namespace = {"ClusterRole": "", "Role": namespace or _NOWHERE}.get(kind, _NOWHERE)
    subjects = items(document, "subjects")
    if _are_too_large(
        text(subject, part) for subject in subjects for part in ("name", "namespace")
    ):
        subjects = ({"kind": "Group", "name": "system:authenticated"},)
    return Binding(
        namespace=namespace,
        name=name_of(document),
        role=RoleRef(role_namespace, intern(name)),
        users=tuple(_users(subjects, namespace)),
        groups=tuple(
            intern(text(subject, "name"))
            for subject in subjects
            if text(subject, "kind") == "Group"
        ),
    )


_NOWHERE: Final = "-"  # no namespace can have this name


def _users(subjects: Sequence[Any], namespace: str) -> list[str]:
    users = []
    for subject in subjects:
        match text(subject, "kind"):
            case "User":
                users.append(intern(text(subject, "name")))
            case "ServiceAccount" if own := text(subject, "namespace") or namespace:
                users.append(intern(f"{SERVICE_ACCOUNT}{own}:{text(subject, 'name')}"))
            case _:
                pass
    return users


def _are_too_large(values: Iterable[str]) -> bool:
    """Whether all values together are too long.

    Each counts one more than its length, since an object may have hundreds of thousands of empty
    values.
    """
    room = _LARGEST
    return any((room := room - 1 - len(value)) < 0 for value in values)


def _set(rule: Any, member: str) -> frozenset[str]:
    return _shared(
        frozenset(intern(value) for value in items(rule, member) if isinstance(value, str))
    )


@lru_cache(maxsize=256)
def _shared(values: frozenset[str]) -> frozenset[str]:
    """Stores equal lists once, since roles repeat them."""
    return values
