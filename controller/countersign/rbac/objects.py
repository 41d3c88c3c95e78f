"""Parses roles and bindings (rbac.authorization.k8s.io/v1), and keeps only what decisions need.

Agents can write very large ones. An oversized role is treated as allowing everything, and an
oversized binding as applying to everybody.
"""

from collections.abc import Iterable, Sequence
from functools import lru_cache
from sys import intern
from typing import Any, Final

from countersign.decision.identify import SERVICE_ACCOUNT_PREFIX
from countersign.kube.document import JsonObject, get_list, get_name, get_namespace, get_string
from countersign.rbac.evaluate import ANY, Binding, PolicyRule, RoleRef

GROUP: Final = "rbac.authorization.k8s.io"
ROLES: Final = ("clusterroles", "roles")
BINDINGS: Final = ("clusterrolebindings", "rolebindings")
COLLECTIONS: Final = (*ROLES, *BINDINGS)
_MAX_CHARACTERS: Final = 100_000  # a size limit for the RBAC objects that are cached, in characters
_ALLOW_ALL_RULE: Final = PolicyRule(frozenset({ANY}), frozenset({ANY}), frozenset({ANY}))


def build_rbac_path(plural: str) -> str:
    return f"/apis/{GROUP}/v1/{plural}"


def parse_role(document: JsonObject) -> tuple[RoleRef, tuple[PolicyRule, ...]]:
    """Parse the resource rules of a Role or ClusterRole, and drop those for non-resource URLs."""
    ref = RoleRef(intern(get_namespace(document)), get_name(document))
    parts = (
        get_list(rule, part)
        for rule in get_list(document, "rules")
        for part in ("verbs", "apiGroups", "resources", "resourceNames")
    )
    if _exceeds_size_limit(value for part in parts for value in part):
        return ref, (_ALLOW_ALL_RULE,)
    rules = tuple(
        PolicyRule(
            _parse_string_set(rule, "verbs"),
            _parse_string_set(rule, "apiGroups"),
            _parse_string_set(rule, "resources"),
            _parse_string_set(rule, "resourceNames"),
        )
        for rule in get_list(document, "rules")
        if get_list(rule, "resources")
    )
    return ref, rules


def parse_binding(document: JsonObject) -> Binding:
    """A RoleBinding or ClusterRoleBinding.

    A ServiceAccount without a namespace belongs to the namespace of the binding, if it has one.
    """
    namespace = intern(get_namespace(document))
    kind, name = get_string(document, "roleRef", "kind"), get_string(document, "roleRef", "name")
    # A ClusterRoleBinding cannot grant a Role (rule.go, GetRoleReferenceRules), so such a reference
    # must match no role.
    role_namespace = {"ClusterRole": "", "Role": namespace or _INVALID_NAMESPACE}.get(
        kind, _INVALID_NAMESPACE
    )
    subjects = get_list(document, "subjects")
    if _exceeds_size_limit(
        get_string(subject, part) for subject in subjects for part in ("name", "namespace")
    ):
        subjects = ({"kind": "Group", "name": "system:authenticated"},)
    return Binding(
        namespace=namespace,
        name=get_name(document),
        role=RoleRef(role_namespace, intern(name)),
        users=tuple(_parse_usernames(subjects, namespace)),
        groups=tuple(
            intern(get_string(subject, "name"))
            for subject in subjects
            if get_string(subject, "kind") == "Group"
        ),
    )


_INVALID_NAMESPACE: Final = "-"  # no namespace can have this name


def _parse_usernames(subjects: Sequence[Any], namespace: str) -> list[str]:
    users = []
    for subject in subjects:
        match get_string(subject, "kind"):
            case "User":
                users.append(intern(get_string(subject, "name")))
            case "ServiceAccount" if own := get_string(subject, "namespace") or namespace:
                users.append(intern(f"{SERVICE_ACCOUNT_PREFIX}{own}:{get_string(subject, 'name')}"))
            case _:
                pass
    return users


def _exceeds_size_limit(values: Iterable[str]) -> bool:
    """Whether all values together are too long.

    Each counts one more than its length, since an object may have hundreds of thousands of empty
    values.
    """
    remaining = _MAX_CHARACTERS
    return any((remaining := remaining - 1 - len(value)) < 0 for value in values)


def _parse_string_set(rule: Any, key: str) -> frozenset[str]:
    return _intern_set(
        frozenset(intern(value) for value in get_list(rule, key) if isinstance(value, str))
    )


@lru_cache(maxsize=256)
def _intern_set(values: frozenset[str]) -> frozenset[str]:
    """Return one shared instance for equal sets, to save memory, since roles repeat them."""
    return values
