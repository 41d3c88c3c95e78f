"""Parses roles and bindings (rbac.authorization.k8s.io/v1), and keeps only what decisions need.

A role that could not be read as it is stored allows everything, and such a binding applies to
everybody. The caches hold a compact form, which never allows less than the stored object.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import lru_cache
from sys import intern
from typing import Any, Final

from countersign.decision.identify import SERVICE_ACCOUNT_PREFIX
from countersign.kube.document import (
    JsonObject,
    get_alteration,
    get_list,
    get_name,
    get_namespace,
    get_string,
)
from countersign.rbac.evaluate import ANY, Binding, PolicyRule, RoleRef
from countersign.rbac.packed import pack_if_long

GROUP: Final = "rbac.authorization.k8s.io"
ROLES: Final = ("clusterroles", "roles")
BINDINGS: Final = ("clusterrolebindings", "rolebindings")
COLLECTIONS: Final = (*ROLES, *BINDINGS)
UNREADABLE_RULE: Final = PolicyRule(
    frozenset({ANY}), frozenset({ANY}), frozenset({ANY}), is_widened=True
)
"""The only rule of a role that could not be read."""
# The memory for all `resourceNames` of one role, which is enough for about 200 names.
_MAX_CACHED_NAME_BYTES: Final = 24 * 1024
_BYTES_PER_NAME: Final = 100  # besides its characters
_MAX_SHARED_SET_CHARACTERS: Final = 512

type _RuleFields = tuple[list[str], list[str], list[str], list[str], bool]
"""The fields of a PolicyRule as JSON."""


def build_rbac_path(plural: str) -> str:
    return f"/apis/{GROUP}/v1/{plural}"


def parse_role(document: JsonObject) -> tuple[RoleRef, tuple[PolicyRule, ...]]:
    """Parse the resource rules of a Role or ClusterRole, and drop those for non-resource URLs."""
    ref = RoleRef(intern(get_namespace(document)), get_name(document))
    if get_alteration(document):
        return ref, (UNREADABLE_RULE,)
    return ref, tuple(map(_build_rule, _read_rules(document, drop_names=False)))


def parse_role_for_cache(document: JsonObject) -> tuple[RoleRef, Sequence[PolicyRule]]:
    """Like `parse_role`, but if the role has too many names, its rules cover all names."""
    if get_alteration(document):
        return parse_role(document)
    size = sum(
        len(name) + _BYTES_PER_NAME
        for rule in get_list(document, "rules")
        for name in _read_strings(rule, "resourceNames")
    )
    rules = _read_rules(document, drop_names=size > _MAX_CACHED_NAME_BYTES)
    ref = RoleRef(intern(get_namespace(document)), get_name(document))
    return ref, pack_if_long(rules, _build_rule)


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
    role = RoleRef(role_namespace, intern(name))
    is_altered = bool(get_alteration(document))
    if is_altered:
        subjects = (*subjects, {"kind": "Group", "name": "system:authenticated"})
        if not name:
            role = RoleRef("", "cluster-admin")
    return Binding(
        namespace=namespace,
        name=get_name(document),
        role=role,
        users=tuple(_parse_usernames(subjects, namespace)),
        groups=tuple(
            intern(get_string(subject, "name"))
            for subject in subjects
            if get_string(subject, "kind") == "Group"
        ),
        is_widened=is_altered,
    )


def parse_binding_for_cache(document: JsonObject) -> Binding:
    binding = parse_binding(document)
    return replace(
        binding,
        users=pack_if_long(binding.users, intern),
        groups=pack_if_long(binding.groups, intern),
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


def _read_rules(role: JsonObject, *, drop_names: bool) -> Iterator[_RuleFields]:
    for rule in get_list(role, "rules"):
        if get_list(rule, "resources"):
            is_widened = drop_names and bool(get_list(rule, "resourceNames"))
            yield (
                _read_strings(rule, "verbs"),
                _read_strings(rule, "apiGroups"),
                _read_strings(rule, "resources"),
                [] if is_widened else _read_strings(rule, "resourceNames"),
                is_widened,
            )


def _read_strings(rule: Any, key: str) -> list[str]:
    return [value for value in get_list(rule, key) if isinstance(value, str)]


def _build_rule(fields: _RuleFields) -> PolicyRule:
    verbs, groups, resources, names = map(_build_set, fields[:4])
    return PolicyRule(verbs, groups, resources, names, is_widened=fields[4])


def _build_set(values: Sequence[str]) -> frozenset[str]:
    if len(values) + sum(map(len, values)) > _MAX_SHARED_SET_CHARACTERS:
        return frozenset(values)
    return _intern_set(frozenset(map(intern, values)))


@lru_cache(maxsize=256)
def _intern_set(values: frozenset[str]) -> frozenset[str]:
    """Return one shared instance for equal sets, to save memory, since roles repeat them."""
    return values
