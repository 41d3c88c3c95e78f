"""The label `protected` on namespaces.

With it, the API server selects the namespaces where people or machines need signatures too.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import Final

from countersign.api.types import Mode, Namespace, ProtectedEnvironment, ProtectFrom

_AGENTS, _PEOPLE, _EVERYONE = ProtectFrom
_VALUES: Final[Mapping[tuple[ProtectFrom, ProtectFrom], str]] = {
    (_PEOPLE, _PEOPLE): "People",
    (_EVERYONE, _EVERYONE): "Everyone",
    (_AGENTS, _PEOPLE): "People-on-trial",
    (_AGENTS, _EVERYONE): "Everyone-on-trial",
    (_PEOPLE, _EVERYONE): "People-and-Everyone-on-trial",
}
"""The label's value for two levels: the strictest of the environments in Enforce mode, and the
strictest of all environments.
"""


def level_of(namespace: Namespace, environments: Iterable[ProtectedEnvironment]) -> str | None:
    """The label's value.

    None if only agents are held back there, since the guards find agents by their names.
    """
    covering = [
        each
        for each in environments
        if each.protect_from is not _AGENTS and each.covers(namespace.meta.name, namespace.labels)
    ]
    if not covering:  # the usual case, and each round asks about each namespace
        return None
    return _VALUES.get(
        (_strictest(each for each in covering if each.mode is Mode.ENFORCE), _strictest(covering))
    )


def _strictest(environments: Iterable[ProtectedEnvironment]) -> ProtectFrom:
    return max(
        (each.protect_from for each in environments),
        key=lambda level: level.strictness,
        default=ProtectFrom.AGENTS,
    )


def enforced(levels: Collection[ProtectFrom]) -> list[str]:
    """The values of namespaces where an environment of one of these levels enforces."""
    return [value for (strict, _), value in _VALUES.items() if strict in levels]


def on_trial(levels: Collection[ProtectFrom]) -> list[str]:
    """The values of namespaces where environments of these levels only record."""
    return [
        value
        for (strict, whole), value in _VALUES.items()
        if whole in levels and strict not in levels
    ]
