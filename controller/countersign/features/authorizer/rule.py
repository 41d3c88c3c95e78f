"""Denies agents some accesses that admission never sees, and that ordinary work does not need.

Admission does not see reads, impersonation, writes to policies and webhook configurations, and
direct calls to a kubelet. The API server asks its authorizers about all of these. Ours denies an
access, or has no opinion. It never allows one: RBAC still decides.

This module has the rule in two languages, both made from the rows of `BYPASSES`. The CEL is a match
condition: the API server only asks us about accesses that it matches. The Python code finds the row
again, since refusal, log and metric name it. It also helps if a host still has an old file with old
conditions: an access that we no longer deny must pass there too.
"""

from dataclasses import dataclass
from typing import TypeAlias

from countersign.api.history import store_of
from countersign.decision.identify import Actor, Agent
from countersign.kube.cel import every, literal, literals, negated, some
from countersign.rbac.bypasses import BYPASSES, OURS, Denied, Ground


@dataclass(frozen=True, slots=True)
class Access:
    """An access to a resource, as in a SubjectAccessReview.

    Selectors do not count: if listing all namespaces is denied, listing with a selector is too.
    """

    verb: str
    group: str = ""
    resource: str = ""
    version: str = ""
    subresource: str = ""
    namespace: str = ""
    name: str = ""


@dataclass(frozen=True, slots=True)
class Deny:
    """The API server shows the `sentence` to the requester."""

    ground: Ground
    sentence: str


@dataclass(frozen=True, slots=True)
class NoOpinion:
    """The API server asks the next authorizer."""

    ground: Ground


Opinion: TypeAlias = Deny | NoOpinion


def authorize(access: Access, who: Actor, our_namespace: str) -> Opinion:
    """The opinion on one access of one requester."""
    if not isinstance(who, Agent):
        return NoOpinion(Ground.NO_AGENT)
    for bypass in BYPASSES:
        for denied in bypass.denied:
            if _denies(denied, access, our_namespace):
                return Deny(
                    denied.ground, _sentence(bypass.lets, _namespaces(denied, our_namespace))
                )
    return NoOpinion(Ground.ORDINARY)


def _denies(denied: Denied, access: Access, our_namespace: str) -> bool:
    return (
        (not denied.groups or access.group in denied.groups)
        and (not denied.verbs or access.verb.startswith(denied.verbs))
        and access.verb not in denied.free
        and (
            not denied.resources
            or access.resource in denied.resources
            or f"{access.resource}/{access.subresource}" in denied.resources
        )
        and (not denied.namespaces or access.namespace in _namespaces(denied, our_namespace))
    )


def match_condition(our_namespace: str) -> str:
    """CEL: whether agents are denied this access."""
    denials = (
        _denies_in_cel(denied, our_namespace) for bypass in BYPASSES for denied in bypass.denied
    )
    return every("has(request.resourceAttributes)", some(*denials))


def _denies_in_cel(denied: Denied, our_namespace: str) -> str:
    """The API server evaluates this for every request, so the condition that is most often false
    comes first.
    """
    verb, group, namespace = (
        f"request.resourceAttributes.{name}" for name in ("verb", "group", "namespace")
    )
    return every(
        *([f"{group} in {literals(denied.groups)}"] if denied.groups else []),
        *(
            [some(*(_is_about(resource) for resource in denied.resources))]
            if denied.resources
            else []
        ),
        *(
            [some(*(f"{verb}.startsWith({literal(prefix)})" for prefix in denied.verbs))]
            if denied.verbs
            else []
        ),
        *([negated(f"{verb} in {literals(denied.free)}")] if denied.free else []),
        *(
            [f"{namespace} in {literals(_namespaces(denied, our_namespace))}"]
            if denied.namespaces
            else []
        ),
    )


def _is_about(resource: str) -> str:
    name, _, subresource = resource.partition("/")
    found = f"request.resourceAttributes.resource == {literal(name)}"
    return (
        every(found, f"request.resourceAttributes.subresource == {literal(subresource)}")
        if subresource
        else found
    )


def _namespaces(denied: Denied, our_namespace: str) -> tuple[str, ...]:
    return tuple(
        each
        for name in denied.namespaces
        for each in ((our_namespace, store_of(our_namespace)) if name == OURS else (name,))
    )


def _sentence(lets: str, namespaces: tuple[str, ...]) -> str:
    places = " or ".join(
        f"in {namespace}" if namespace else "in all namespaces at once" for namespace in namespaces
    )
    return (
        f"countersign authorizer: agents may not {lets}{' ' + places if places else ''}. "
        "Changing RBAC does not help. Ask the person you work for to do it."
    )
