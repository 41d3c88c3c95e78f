"""Denies agents some API requests that admission never sees, and that ordinary work does not need.

Admission does not see reads, impersonation, writes to admission policies and webhook
configurations, and direct calls to a kubelet. The API server asks its authorizers about all of
these. Ours denies a request, or has no opinion. It never allows one: RBAC still decides.

This module has the rule in two languages, both derived from `BYPASSES`. The CEL is a match
condition: the API server only asks us about requests that it matches. The Python code finds the
matching bypass again, since the denial message, the log and the metric name it. It also helps if a
host still has an outdated file with old conditions: a request that we no longer deny must pass
there too.
"""

from dataclasses import dataclass

from countersign.api.history import get_history_namespace
from countersign.decision.identify import Actor, Agent
from countersign.kube.cel import cel, join_with_and, join_with_or
from countersign.rbac.bypasses import (
    BYPASSES,
    OUR_NAMESPACE_PLACEHOLDER,
    AuthorizerDenyRule,
    AuthorizerReason,
)


@dataclass(frozen=True, slots=True)
class ResourceAttributes:
    """The `resourceAttributes` of a SubjectAccessReview.

    Selectors are ignored: if listing in all namespaces is denied, so is listing with a selector.
    """

    verb: str
    group: str = ""
    resource: str = ""
    version: str = ""
    subresource: str = ""
    namespace: str = ""
    name: str = ""


@dataclass(frozen=True, slots=True)
class DenyOpinion:
    """The authorizer denies the request. The API server shows `sentence` to the requester."""

    ground: AuthorizerReason
    sentence: str


@dataclass(frozen=True, slots=True)
class NoOpinion:
    """The authorizer does not decide, so the API server asks the next authorizer."""

    ground: AuthorizerReason


type Opinion = DenyOpinion | NoOpinion


def authorize(resource_attributes: ResourceAttributes, actor: Actor, our_namespace: str) -> Opinion:
    """Deny one API request of one requester, or return no opinion."""
    if not isinstance(actor, Agent):
        return NoOpinion(AuthorizerReason.NO_AGENT)
    for bypass in BYPASSES:
        for denied in bypass.deny_rules:
            if _matches_deny_rule(denied, resource_attributes, our_namespace):
                return DenyOpinion(
                    denied.ground,
                    _format_denial_message(
                        bypass.lets, _resolve_denied_namespaces(denied, our_namespace)
                    ),
                )
    return NoOpinion(AuthorizerReason.ORDINARY)


def _matches_deny_rule(
    rule: AuthorizerDenyRule, resource_attributes: ResourceAttributes, our_namespace: str
) -> bool:
    return (
        (not rule.groups or resource_attributes.group in rule.groups)
        and (not rule.verbs or resource_attributes.verb.startswith(rule.verbs))
        and resource_attributes.verb not in rule.exempt_verbs
        and (
            not rule.resources
            or resource_attributes.resource in rule.resources
            or f"{resource_attributes.resource}/{resource_attributes.subresource}" in rule.resources
        )
        and (
            not rule.namespaces
            or resource_attributes.namespace in _resolve_denied_namespaces(rule, our_namespace)
        )
    )


def build_match_condition(our_namespace: str) -> str:
    """A CEL expression that matches the API requests that agents are denied."""
    denials = (
        _build_deny_rule_cel(denied, our_namespace)
        for bypass in BYPASSES
        for denied in bypass.deny_rules
    )
    return cel(t"has(request.resourceAttributes) && {join_with_or(*denials):cel}")


def _build_deny_rule_cel(rule: AuthorizerDenyRule, our_namespace: str) -> str:
    """Returns the CEL expression that matches the requests that one rule denies.

    The API server evaluates it for every request, so the condition that is most often false comes
    first.
    """
    conditions = []
    if rule.groups:
        conditions.append(cel(t"request.resourceAttributes.group in {rule.groups}"))
    if rule.resources:
        conditions.append(join_with_or(*map(_build_resource_cel, rule.resources)))
    if rule.verbs:
        verbs = [cel(t"request.resourceAttributes.verb.startsWith({verb})") for verb in rule.verbs]
        conditions.append(join_with_or(*verbs))
    if rule.exempt_verbs:
        conditions.append(cel(t"!(request.resourceAttributes.verb in {rule.exempt_verbs})"))
    if rule.namespaces:
        namespaces = _resolve_denied_namespaces(rule, our_namespace)
        conditions.append(cel(t"request.resourceAttributes.namespace in {namespaces}"))
    return join_with_and(*conditions)


def _build_resource_cel(resource: str) -> str:
    name, _, subresource = resource.partition("/")
    if not subresource:
        return cel(t"request.resourceAttributes.resource == {name}")
    return cel(t"""
        request.resourceAttributes.resource == {name}
        && request.resourceAttributes.subresource == {subresource}
    """)


def _resolve_denied_namespaces(rule: AuthorizerDenyRule, our_namespace: str) -> tuple[str, ...]:
    return tuple(
        each
        for name in rule.namespaces
        for each in (
            (our_namespace, get_history_namespace(our_namespace))
            if name == OUR_NAMESPACE_PLACEHOLDER
            else (name,)
        )
    )


def _format_denial_message(action: str, namespaces: tuple[str, ...]) -> str:
    places = " or ".join(
        f"in {namespace}" if namespace else "in all namespaces at once" for namespace in namespaces
    )
    return (
        f"countersign authorizer: agents may not {action}{' ' + places if places else ''}. "
        "Changing RBAC does not help. Ask the person you work for to do it."
    )
