"""Computes the `protected` label of namespaces.

The API server uses it to select the namespaces in which people or machines also need approval.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import Final

from countersign.api.types import Mode, Namespace, ProtectedEnvironment, ProtectFrom

_AGENTS, _PEOPLE, _EVERYONE = ProtectFrom
_LABEL_VALUES: Final[Mapping[tuple[ProtectFrom, ProtectFrom], str]] = {
    (_PEOPLE, _PEOPLE): "People",
    (_EVERYONE, _EVERYONE): "Everyone",
    (_AGENTS, _PEOPLE): "People-on-trial",
    (_AGENTS, _EVERYONE): "Everyone-on-trial",
    (_PEOPLE, _EVERYONE): "People-and-Everyone-on-trial",
}
"""The label value for each pair of `protectFrom` levels.

The first level is the strictest among the environments in Enforce mode. The second is the strictest
among all environments.
"""


def compute_namespace_protection_label(
    namespace: Namespace, environments: Iterable[ProtectedEnvironment]
) -> str | None:
    """Return the value of the namespace's `protected` label.

    Return None if only agents need approval there, since the admission policies and webhooks match
    agents by name.
    """
    covering = [
        each
        for each in environments
        if each.protect_from is not _AGENTS
        and each.covers_namespace(namespace.meta.name, namespace.labels)
    ]
    # fast path for the usual case, since each reconcile computes this label for every namespace
    if not covering:
        return None
    return _LABEL_VALUES.get(
        (
            _find_strictest_protection_level(
                each for each in covering if each.mode is Mode.ENFORCE
            ),
            _find_strictest_protection_level(covering),
        )
    )


def _find_strictest_protection_level(environments: Iterable[ProtectedEnvironment]) -> ProtectFrom:
    return max(
        (each.protect_from for each in environments),
        key=lambda level: level.strictness,
        default=ProtectFrom.AGENTS,
    )


def list_label_values_for_enforce_mode(protection_levels: Collection[ProtectFrom]) -> list[str]:
    """Return the label values of namespaces in which one of these levels is in Enforce mode."""
    return [value for (strict, _), value in _LABEL_VALUES.items() if strict in protection_levels]


def list_label_values_for_audit_mode(protection_levels: Collection[ProtectFrom]) -> list[str]:
    """Return the label values of namespaces in which these levels are only in Audit mode."""
    return [
        value
        for (strict, whole), value in _LABEL_VALUES.items()
        if whole in protection_levels and strict not in protection_levels
    ]
