"""Denials of writes to Flux and Argo CD objects.

Each names the fields that caused it, and the form that agents may use if there is one.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from countersign.agent_rules.deployer_argo_cd import (
    APPLICATION_RESTRICTIONS,
    APPLICATION_SET_RESTRICTIONS,
    Restriction,
)
from countersign.agent_rules.deployer_changes import (
    HARMLESS_KUSTOMIZATION_FIELDS,
    HARMLESS_RELEASE_FIELDS,
    HARMLESS_SOURCE_FIELDS,
    RELEASE_TRIGGERS,
    changes_fields_except,
    sets_annotation,
)
from countersign.agent_rules.deployer_zero_values import drop_zero_values
from countersign.agent_rules.rule import build_cel_variables_for_request
from countersign.api.deployers import APPLICATIONS, ARGO_CD, HELM_RELEASES, KUSTOMIZATIONS
from countersign.decision.request import Request
from countersign.kube.document import get_mapping
from countersign.kube.words import format_truncated_list

PROPOSE_IN_GIT_HINT: Final = "Propose the change in Git, or ask the person you work for to make it."
_RECONCILE_HINT: Final = "To reconcile it, set only the annotation reconcile.fluxcd.io/requestedAt, as flux reconcile does without --force and --reset."
_MAX_LISTED_FIELDS: Final = 5
_MAX_FIELD_LENGTH: Final = 100


def _restrict_spec(harmless: tuple[str, ...]) -> Restriction:
    return Restriction("spec", changes_fields_except("spec", harmless), except_members=harmless)


_SOURCE_RESTRICTIONS: Final = (_restrict_spec(HARMLESS_SOURCE_FIELDS),)
_RESTRICTIONS: Final = {
    **dict.fromkeys(ARGO_CD, APPLICATION_SET_RESTRICTIONS),
    APPLICATIONS: APPLICATION_RESTRICTIONS,
    KUSTOMIZATIONS: (_restrict_spec(HARMLESS_KUSTOMIZATION_FIELDS),),
    HELM_RELEASES: (
        _restrict_spec(HARMLESS_RELEASE_FIELDS),
        *(
            Restriction(f"the annotation {key}", sets_annotation(key), _RECONCILE_HINT)
            for key in RELEASE_TRIGGERS
        ),
    ),
}


def explain_restricted_fields(request: Request) -> str:
    """Name the restricted fields that the request writes, and say what to do.

    Return "" if it writes none.
    """
    if request.old_object is None or request.object is None:
        return f"Denied because of: the spec of a new object. {PROPOSE_IN_GIT_HINT}"
    if request.kind == APPLICATIONS:
        request = replace(
            request,
            object=drop_zero_values(request.object),
            old_object=drop_zero_values(request.old_object),
        )
    scope = build_cel_variables_for_request(request)
    restrictions: Sequence[Restriction] = _RESTRICTIONS.get(request.kind, _SOURCE_RESTRICTIONS)
    violated = [each for each in restrictions if each.when.evaluate(scope)]
    if not violated:
        return ""
    fields = dict.fromkeys(field for each in violated for field in _name_fields(each, request))
    hints = dict.fromkeys(each.hint or PROPOSE_IN_GIT_HINT for each in violated)
    listed = format_truncated_list(list(fields), _MAX_LISTED_FIELDS)
    return f"Denied because of: {listed}. {' '.join(hints)}"


def _name_fields(restriction: Restriction, request: Request) -> list[str]:
    if restriction.except_members is None:
        return [restriction.field]
    path = restriction.field.split(".")
    old = get_mapping(request.old_object, *path)
    new = get_mapping(request.object, *path)
    changed = _list_changed_paths(restriction.field, old, new, restriction.except_members)
    return list(changed) or [restriction.field]


def _list_changed_paths(
    path: str, old: Any, new: Any, ignored: Collection[str] = ()
) -> Iterator[str]:
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        for key in sorted({*old, *new} - {*ignored}):
            # Cut it here, or else each field below a long key would hold a copy of that key.
            inner = f"{path}.{key}"[:_MAX_FIELD_LENGTH]
            yield from _list_changed_paths(inner, old.get(key), new.get(key))
    elif old != new:
        yield path
