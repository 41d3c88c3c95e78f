"""What a suspended agent could still do by its RBAC permissions, and the bindings that grant it
writes.
"""

from dataclasses import dataclass, replace
from typing import Final

from countersign.api.types import AgentIdentity, SubjectKind
from countersign.decision.identify import SERVICE_ACCOUNT, matches
from countersign.decision.request import UserInfo
from countersign.rbac.assess import OpenBypass, PostureTerms, assess, bearers
from countersign.rbac.bypasses import AUTHENTICATION, READS
from countersign.rbac.evaluate import Binding, PolicyRule, Rbac

IMPERSONATES: Final = "CanImpersonate"
WRITES_POLICIES: Final = "CanWritePolicies"
_REVIEWS: Final = frozenset({AUTHENTICATION, "authorization.k8s.io"})
_CONNECTS: Final = ("/exec", "/attach", "/portforward", "/proxy")


@dataclass(frozen=True, slots=True)
class WriteBindings:
    own: tuple[Binding, ...]
    """They name nobody but the agent."""
    shared: tuple[Binding, ...]
    """Others would lose permissions too if these were deleted."""


def gaps(identity: AgentIdentity, rbac: Rbac, terms: PostureTerms) -> tuple[OpenBypass, ...]:
    """The bypasses that no admission policy sees: impersonation, and writes to admission policies.

    Writes to webhook configurations pass admission, so a suspension denies them.
    """
    found = []
    for opening in assess(identity, rbac, terms).open:
        if opening.bypass.name == IMPERSONATES:
            found.append(opening)
        elif opening.bypass.name == WRITES_POLICIES and (
            asks := tuple(ask for ask in opening.asks if "admissionpolic" in ask.resource)
        ):
            found.append(replace(opening, asks=asks))
    return tuple(found)


def write_bindings(identity: AgentIdentity, rbac: Rbac) -> WriteBindings:
    users = bearers(identity, rbac)
    grants = rbac.grants(
        {user.username for user in users}, {group for user in users for group in user.groups}
    )
    bindings = sorted({grant.binding for grant in grants if _writes(grant.rule)}, key=str)
    own = tuple(each for each in bindings if _names_only(each, identity))
    return WriteBindings(own, tuple(each for each in bindings if each not in own))


def _writes(rule: PolicyRule) -> bool:
    if rule.groups <= _REVIEWS and all(each.startswith("selfsubject") for each in rule.resources):
        return False  # everybody may ask what they may do
    return not rule.verbs <= set(READS) or any(each.endswith(_CONNECTS) for each in rule.resources)


def _names_only(binding: Binding, identity: AgentIdentity) -> bool:
    groups = {
        each.name
        for each in identity.subjects
        if each.kind is SubjectKind.GROUP and not each.groups and not each.extra
    } | {
        f"system:serviceaccounts:{each.namespace}"
        for each in identity.subjects
        if each.kind is SubjectKind.SERVICE_ACCOUNT and each.name == "*"
    }
    return set(binding.groups) <= groups and all(
        any(matches(subject, _user(name)) for subject in identity.subjects)
        for name in binding.users
    )


def _user(username: str) -> UserInfo:
    """With the group that follows from the name."""
    if not username.startswith(SERVICE_ACCOUNT):
        return UserInfo(username)
    namespace = username.removeprefix(SERVICE_ACCOUNT).partition(":")[0]
    return UserInfo(username, groups=frozenset({f"system:serviceaccounts:{namespace}"}))
