"""What RBAC still lets a suspended agent do, and the bindings that grant it writes."""

from dataclasses import dataclass, replace
from typing import Final

from countersign.api.types import AgentIdentity, SubjectKind
from countersign.decision.identify import SERVICE_ACCOUNT_PREFIX, subject_matches_user
from countersign.decision.request import UserInfo
from countersign.rbac.assess import (
    OpenBypass,
    PostureContext,
    find_bypasses_open_to_agent,
    list_users_agent_can_act_as,
)
from countersign.rbac.bypasses import AUTHENTICATION, READ_VERBS
from countersign.rbac.evaluate import Binding, PolicyRule, Rbac

IMPERSONATES: Final = "CanImpersonate"
WRITES_POLICIES: Final = "CanWritePolicies"
_REVIEWS: Final = frozenset({AUTHENTICATION, "authorization.k8s.io"})
_CONNECTS: Final = ("/exec", "/attach", "/portforward", "/proxy")
_POLICY_RESOURCE_STEM: Final = "admissionpolic"
"""What resources such as `validatingadmissionpolicies` and `…admissionpolicybindings` share."""


@dataclass(frozen=True, slots=True)
class WriteBindings:
    own: tuple[Binding, ...]
    """Bindings whose only subject is the agent."""
    shared: tuple[Binding, ...]
    """Bindings with other subjects, who would lose permissions too if these were deleted."""


def find_ways_to_bypass_suspension(
    identity: AgentIdentity, rbac: Rbac, installation_settings: PostureContext
) -> tuple[OpenBypass, ...]:
    """The bypasses that no admission policy sees: impersonation, and writes to admission policies.

    Writes to webhook configurations do go through admission, so a suspension denies them.
    """
    found = []
    for open_bypass in find_bypasses_open_to_agent(identity, rbac, installation_settings).open:
        if open_bypass.bypass.name == IMPERSONATES:
            found.append(open_bypass)
        elif open_bypass.bypass.name == WRITES_POLICIES:
            policy_writes = tuple(
                request
                for request in open_bypass.access_requests
                if _POLICY_RESOURCE_STEM in request.resource
            )
            if policy_writes:
                found.append(replace(open_bypass, access_requests=policy_writes))
    return tuple(found)


def find_bindings_granting_writes(identity: AgentIdentity, rbac: Rbac) -> WriteBindings:
    users = list_users_agent_can_act_as(identity, rbac)
    grants = rbac.list_grants(
        {user.username for user in users}, {group for user in users for group in user.groups}
    )
    bindings = sorted({grant.binding for grant in grants if allows_writes(grant.rule)}, key=str)
    own = tuple(each for each in bindings if _binds_only_agent(each, identity))
    return WriteBindings(own, tuple(each for each in bindings if each not in own))


def allows_writes(rule: PolicyRule) -> bool:
    if rule.groups <= _REVIEWS and all(each.startswith("selfsubject") for each in rule.resources):
        # SelfSubject reviews are not writes: every user may query their own identity and
        # permissions
        return False
    return not rule.verbs <= set(READ_VERBS) or any(
        each.endswith(_CONNECTS) for each in rule.resources
    )


def _binds_only_agent(binding: Binding, identity: AgentIdentity) -> bool:
    """Whether every user and every member of a group that the binding names is this agent."""
    # If a subject also requires `groups` or `extra`, only some members of its group are the agent.
    whole_groups = {
        each.name
        for each in identity.subjects
        if each.kind is SubjectKind.GROUP and not each.groups and not each.extra
    }
    namespace_groups = {
        f"system:serviceaccounts:{each.namespace}"
        for each in identity.subjects
        if each.kind is SubjectKind.SERVICE_ACCOUNT and each.name == "*"
    }
    return set(binding.groups) <= whole_groups | namespace_groups and all(
        any(subject_matches_user(subject, _build_user_info(name)) for subject in identity.subjects)
        for name in binding.users
    )


def _build_user_info(username: str) -> UserInfo:
    """The UserInfo for a username. A ServiceAccount also gets the group of its namespace."""
    if not username.startswith(SERVICE_ACCOUNT_PREFIX):
        return UserInfo(username)
    namespace = username.removeprefix(SERVICE_ACCOUNT_PREFIX).partition(":")[0]
    return UserInfo(username, groups=frozenset({f"system:serviceaccounts:{namespace}"}))
