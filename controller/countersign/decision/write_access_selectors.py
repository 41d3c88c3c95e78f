"""Says for which selectors the API server can enforce `agentWrites`.

A webhook entry has one namespaceSelector, and repeats the names of all agents. So the environments
that select namespaces by name share one entry, and only a few label selectors get their own.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from countersign.api.types import ProtectedEnvironment, SelectorRequirement
from countersign.decision.snapshot import Snapshot

MAX_LABEL_SELECTORS: Final = 3
_NAME_LABEL: Final = "kubernetes.io/metadata.name"
_KUBE_SYSTEM: Final = "kube-system"

type Requirements = frozenset[SelectorRequirement]
"""A namespaceSelector, in a form that does not depend on how it was written."""


def list_enforced_selectors(environments: Sequence[ProtectedEnvironment]) -> list[Requirements]:
    """The namespaceSelector of each webhook entry. None of them matches kube-system."""
    enforcing = [each for each in environments if each.requires_write_access]
    names: set[str] = set()
    for environment in enforcing:
        names |= _list_selected_names(environment) - {_KUBE_SYSTEM, *environment.exclude}
    selectors = []
    if names:
        selectors.append(frozenset({_require(_NAME_LABEL, "In", names)}))
    enforced = set(map(_build_selector, enforcing))
    return selectors + [each for each in list_label_selectors(environments) if each in enforced]


def list_label_selectors(environments: Iterable[ProtectedEnvironment]) -> list[Requirements]:
    """The label selectors for which there is room: those of the oldest environments.

    An environment in Audit mode has its room too, so that it can change to Enforce.
    """
    by_label = [
        each
        for each in environments
        if each.agent_writes and not (each.selector.is_empty or _list_selected_names(each))
    ]
    by_label.sort(key=lambda each: (str(each.meta.created), each.meta.name))
    return list(dict.fromkeys(map(_build_selector, by_label)))[:MAX_LABEL_SELECTORS]


def explain_unenforceable_selector(
    environment: ProtectedEnvironment, taken: Sequence[Requirements], snapshot: Snapshot
) -> str:
    """Why `agentWrites` cannot hold in all the environment's namespaces, or "".

    `taken` is a result of `list_label_selectors`.
    """
    if not environment.agent_writes:
        return ""
    if environment.selector.is_empty:
        return "spec.agentWrites requires spec.namespaces.selector. Set it in an environment that selects namespaces by name or by label."
    labels = {_NAME_LABEL: _KUBE_SYSTEM}
    if system := snapshot.namespaces.get(_KUBE_SYSTEM):
        labels.update(system.labels)
    if environment.covers_namespace(_KUBE_SYSTEM, labels):
        return "spec.agentWrites cannot cover kube-system. Change the selector, or add kube-system to spec.namespaces.exclude."
    has_room = len(taken) < MAX_LABEL_SELECTORS or _build_selector(environment) in taken
    if has_room or _list_selected_names(environment):
        return ""
    return f"spec.agentWrites supports {MAX_LABEL_SELECTORS} different label selectors, and other environments have that many. Use the spec.namespaces of one of them, or select namespaces by name, with the label {_NAME_LABEL}."


def _list_selected_names(environment: ProtectedEnvironment) -> set[str]:
    """The names in a selector that is nothing but a list of names. Empty for any other."""
    match list(_list_requirements(environment)):
        case [only] if (only.key, only.operator) == (_NAME_LABEL, "In"):
            return set(only.values)
        case _:
            return set()


def _build_selector(environment: ProtectedEnvironment) -> Requirements:
    excluded = _require(_NAME_LABEL, "NotIn", (_KUBE_SYSTEM, *environment.exclude))
    return _list_requirements(environment) | {excluded}


def _list_requirements(environment: ProtectedEnvironment) -> Requirements:
    selector = environment.selector
    labels = [_require(key, "In", [value]) for key, value in selector.match_labels.items()]
    others = [_require(each.key, each.operator, each.values) for each in selector.match_expressions]
    return frozenset(labels + others)


def _require(key: str, operator: str, values: Iterable[str]) -> SelectorRequirement:
    return SelectorRequirement(key, operator, tuple(sorted(set(values))))
