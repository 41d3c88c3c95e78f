"""Finds the bypasses that an agent's permissions open (docs/security/check-for-bypasses.md).

The permissions come from RBAC, and from the API server's other authorizers.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from countersign.api import sentences
from countersign.api.status_types import ReportedBypass
from countersign.api.types import AgentIdentity, Profile, Subject, SubjectKind
from countersign.decision.identify import (
    SERVICE_ACCOUNT_PREFIX,
    matches_username_pattern,
    subject_matches_user,
)
from countersign.decision.request import UserInfo
from countersign.kube.words import format_truncated_list
from countersign.rbac.bypasses import BYPASSES, READ_VERBS, BlockedBy, Bypass, RbacPermission
from countersign.rbac.evaluate import (
    ANY,
    Grant,
    PermissionScope,
    PolicyRule,
    Rbac,
    RbacRequest,
    RoleRef,
    find_permission_scopes,
)

_ACCOUNT_GROUP_PREFIX: Final = "system:serviceaccounts:"
HUMAN_PERMISSIONS_MESSAGE: Final = "The agent has the permissions of the person whose credentials it uses. If that person may impersonate others, the agent can bypass Countersign. To rule that out, give it a ServiceAccount of its own."
UNKNOWN_GROUPS_MESSAGE: Final = "Whether the agent can bypass Countersign is unknown, because a user's groups, and the permissions that come with them, cannot be seen from inside the cluster."
_MAX_LISTED_NAMES: Final = 3  # the maximum number of names in one message
# subresources that are harmless to read
_READ_ONLY_SUBRESOURCES: Final = frozenset({"", "log", "scale", "status"})
# An agent can send requests without credentials, so it has the permissions of anonymous users too.
_ANONYMOUS: Final = UserInfo("system:anonymous", groups=frozenset({"system:unauthenticated"}))


@dataclass(frozen=True, slots=True)
class PostureContext:
    """What an agent's posture depends on besides its permissions."""

    our_namespace: str
    profile: Profile = Profile.STANDARD
    enforced: bool = True
    """Whether any environment is in Enforce mode."""
    jailed: frozenset[str] = frozenset()
    """The agents whose writes to admission policies are throttled by the `policy_jail` FlowSchema.
    """

    def is_bypass_blocked(self, bypass: Bypass, agent: str) -> bool:
        match bypass.blocked_by:
            case BlockedBy.ALWAYS:
                return True
            case BlockedBy.ENFORCED:
                return self.enforced
            case BlockedBy.HARDENED:
                return self.profile is Profile.HARDENED
            case BlockedBy.JAIL:
                return agent in self.jailed
            case BlockedBy.NOWHERE:
                return False


@dataclass(frozen=True, slots=True)
class OpenBypass:
    bypass: Bypass
    where: str
    bindings: tuple[str, ...] = ()
    """The bindings that grant the permission. Empty if an authorizer other than RBAC allows it."""
    access_requests: tuple[RbacRequest, ...] = ()
    """The SubjectAccessReview requests that decide whether the bypass is open."""
    namespaces: tuple[str, ...] = ()
    """The namespaces in which roles grant it."""

    @property
    def report(self) -> ReportedBypass:
        by = format_truncated_list(self.bindings, _MAX_LISTED_NAMES) or sentences.OTHER_AUTHORIZER
        return ReportedBypass(
            self.bypass.name,
            f"{self.bypass.name} {self.where}: it may {self.bypass.lets}. Granted by {by}.",
            f"{self.bypass.remedy}.",
            is_cluster_wide=self.where == sentences.EVERYWHERE,
            namespaces=self.namespaces,
            is_granted_by_rbac=bool(self.bindings),
        )

    @property
    def description(self) -> str:
        return sentences.render_agent_bypass_message(self.report)


@dataclass(frozen=True, slots=True)
class Posture:
    """The bypasses that are open to one agent, and whether we can see all of its permissions."""

    open: tuple[OpenBypass, ...]
    """The open bypasses, the most severe first."""
    has_human_permissions: bool = False
    """Whether the agent also has the permissions of humans.

    Their groups are only known when they authenticate.
    """
    has_unknown_groups: bool = False
    """Whether one of its subjects is a user, whose groups only the authenticator knows."""

    @property
    def is_conclusive(self) -> bool:
        """Whether `has_no_direct_bypass` is certain."""
        is_incomplete = self.has_human_permissions or self.has_unknown_groups
        return not (is_incomplete and self.has_no_direct_bypass)

    @property
    def why_inconclusive(self) -> str:
        return HUMAN_PERMISSIONS_MESSAGE if self.has_human_permissions else UNKNOWN_GROUPS_MESSAGE

    @property
    def worst_direct_bypass(self) -> OpenBypass | None:
        """The most severe open bypass that needs nothing but the API server."""
        return next((opening for opening in self.open if opening.bypass.direct), None)

    @property
    def has_no_direct_bypass(self) -> bool:
        return self.worst_direct_bypass is None


def find_bypasses_open_to_agent(
    identity: AgentIdentity,
    rbac: Rbac,
    installation_settings: PostureContext,
    answers: Mapping[RbacRequest, bool] | None = None,
) -> Posture:
    """Find the bypasses that are open to one agent.

    `answers` has the results of SubjectAccessReviews for this agent, if any were sent.
    """
    users = list_users_agent_can_act_as(identity, rbac)
    grants = rbac.list_grants(
        {user.username for user in users}, {group for user in users for group in user.groups}
    )
    found = (
        _check_if_agent_can_use_bypass(
            bypass, identity, grants, rbac, installation_settings, answers or {}
        )
        for bypass in BYPASSES
        if not installation_settings.is_bypass_blocked(bypass, identity.meta.name)
    )
    borrowed = identity.sponsor_from_username or any(map(_can_match_humans, identity.subjects))
    is_user = any(subject.kind is SubjectKind.USER for subject in identity.subjects)
    return Posture(tuple(opening for opening in found if opening is not None), borrowed, is_user)


def _can_match_humans(subject: Subject) -> bool:
    if subject.kind is SubjectKind.GROUP:
        return not subject.name.startswith(_ACCOUNT_GROUP_PREFIX)
    return subject.kind is SubjectKind.USER and bool(subject.groups or subject.extra)


def list_subject_access_reviews_to_send(bypass_assessment: Posture) -> tuple[RbacRequest, ...]:
    """The SubjectAccessReviews to send for an agent.

    They show whether the authorizers deny what RBAC allows, and whether they allow more.
    """
    asks = [
        ask
        for opening in bypass_assessment.open
        if opening.bypass.direct
        for ask in opening.access_requests
    ]
    return tuple(
        dict.fromkeys(
            [
                *asks,
                *(
                    probe
                    for bypass in BYPASSES
                    if bypass.direct
                    for probe in _list_access_checks_for_bypass(bypass)
                ),
            ]
        )
    )


def list_users_agent_can_act_as(identity: AgentIdentity, rbac: Rbac) -> tuple[UserInfo, ...]:
    """The users as which this agent can send requests.

    For a glob or a whole namespace, these are the matching users in bindings, or else an example.
    """
    return (
        _ANONYMOUS,
        *(user for subject in identity.subjects for user in _list_subject_users(subject, rbac)),
    )


def build_service_account_groups(namespace: str) -> frozenset[str]:
    return frozenset(
        {"system:authenticated", "system:serviceaccounts", f"{_ACCOUNT_GROUP_PREFIX}{namespace}"}
    )


def build_service_account_user(namespace: str, name: str) -> UserInfo:
    """The UserInfo that a ServiceAccount's token authenticates as."""
    return UserInfo(
        f"{SERVICE_ACCOUNT_PREFIX}{namespace}:{name}",
        groups=build_service_account_groups(namespace),
    )


def list_username_patterns(identity: AgentIdentity) -> tuple[str, ...]:
    """Names and globs that match every username returned by `list_users_agent_can_act_as`."""
    return (
        _ANONYMOUS.username,
        *(_build_username_pattern(subject)[1] for subject in identity.subjects),
    )


def _build_username_pattern(subject: Subject) -> tuple[str, str]:
    """The namespace of the subject's ServiceAccounts, if any, and its username or glob."""
    namespace = subject.namespace
    if subject.kind is not SubjectKind.GROUP:
        name = subject.name
    elif subject.name.startswith(_ACCOUNT_GROUP_PREFIX):
        namespace = subject.name.removeprefix(_ACCOUNT_GROUP_PREFIX)
        name = "*"
    else:
        name = "countersign-posture"  # The group's members are unknown, so this stands for one.
    if namespace:
        return namespace, f"{SERVICE_ACCOUNT_PREFIX}{namespace}:{name}"
    return "", name


def _list_subject_users(subject: Subject, rbac: Rbac) -> Iterable[UserInfo]:
    is_group = subject.kind is SubjectKind.GROUP
    namespace, pattern = _build_username_pattern(subject)
    groups = {
        "system:authenticated",
        *subject.groups,
        *(build_service_account_groups(namespace) if namespace else ()),
        *([subject.name] if is_group else []),
    }
    extra = {key: (_expand_glob_to_example(values[0]),) for key, values in subject.extra.items()}
    known = sorted(user for user in rbac.bound_usernames if matches_username_pattern(pattern, user))
    for username in known or [_expand_glob_to_example(pattern)]:
        yield UserInfo(username, groups=frozenset(groups), extra=extra)


def _expand_glob_to_example(pattern: str) -> str:
    return pattern.replace("*", "x").replace("?", "x")


def _check_if_agent_can_use_bypass(
    bypass: Bypass,
    identity: AgentIdentity,
    grants: Sequence[Grant],
    rbac: Rbac,
    installation_settings: PostureContext,
    access_review_results: Mapping[RbacRequest, bool],
) -> OpenBypass | None:
    """Returns where the bypass is open to the agent, or None if it is closed.

    It is open where RBAC grants one of its permissions, unless that grant is harmless. For a direct
    bypass, SubjectAccessReviews can overrule RBAC in both directions. A request that has no result
    in `access_review_results` changes nothing.
    """
    scopes: list[PermissionScope] = []
    requests: list[RbacRequest] = []
    for permission in (*bypass.permissions, *bypass.extra_permissions):
        for scope, request in find_granted_scopes(permission, grants):
            if _is_harmless_grant(scope, request, identity, installation_settings):
                continue
            if _can_bind_only_read_only_roles(scope, request, rbac):
                continue
            scopes.append(scope)
            requests.append(request)

    # For a widened rule, the review has asked about all objects, and not about the named ones.
    is_denied_despite_rbac = (
        bypass.direct
        and all(access_review_results.get(request) is False for request in requests)
        and not any(scope.is_widened for scope in scopes)
    )
    if not scopes or is_denied_despite_rbac:
        return _check_if_other_authorizer_opens_bypass(bypass, access_review_results)
    return OpenBypass(
        bypass,
        where=_describe_permission_scopes(scopes),
        bindings=tuple(dict.fromkeys(str(scope.binding) for scope in scopes)),
        access_requests=tuple(dict.fromkeys(requests)),
        namespaces=tuple(sorted({scope.namespace for scope in scopes if scope.namespace})),
    )


def _check_if_other_authorizer_opens_bypass(
    bypass: Bypass, access_review_results: Mapping[RbacRequest, bool]
) -> OpenBypass | None:
    """Returns a direct bypass as open if a SubjectAccessReview has allowed it cluster-wide."""
    if not bypass.direct:
        return None
    checks = _list_access_checks_for_bypass(bypass)
    allowed = tuple(request for request in checks if access_review_results.get(request))
    if not allowed:
        return None
    return OpenBypass(bypass, sentences.EVERYWHERE, access_requests=allowed)


def _list_access_checks_for_bypass(bypass: Bypass) -> Iterable[RbacRequest]:
    """One request for each permission of the bypass.

    Each tests whether an authorizer other than RBAC, such as a cloud provider's, grants that
    permission.
    """
    return (
        RbacRequest(right.verbs[0], right.group, right.resources[0]) for right in bypass.permissions
    )


def find_granted_scopes(
    permission: RbacPermission, grants: Sequence[Grant]
) -> Iterable[tuple[PermissionScope, RbacRequest]]:
    """Each scope in which the permission is granted, with its request for a SubjectAccessReview."""
    for resource in permission.resources:
        for verb in permission.verbs:
            for reach in find_permission_scopes(grants, verb, permission.group, resource):
                if permission.namespaced or not reach.namespace:
                    yield (
                        reach,
                        RbacRequest(
                            verb,
                            permission.group,
                            resource,
                            reach.namespace,
                            min(reach.names, default=""),
                        ),
                    )


def _is_harmless_grant(
    scope: PermissionScope,
    request: RbacRequest,
    identity: AgentIdentity,
    installation_settings: PostureContext,
) -> bool:
    """Whether the permission gains the agent nothing.

    That is so if it only leads to ServiceAccounts of this same agent. In our namespace, everything
    but reading Secrets is harmless, because our admission policies deny agents' writes there.
    """
    if not scope.namespace:
        return False
    if scope.namespace == installation_settings.our_namespace:
        return request.resource != "secrets" or request.verb not in READ_VERBS
    accounts = scope.names if request.resource.startswith("serviceaccounts") else ()
    return all(_is_account_of_agent(identity, scope.namespace, name) for name in accounts or (ANY,))


def _can_bind_only_read_only_roles(
    scope: PermissionScope, request: RbacRequest, rbac: Rbac
) -> bool:
    """Whether the permission only binds named ClusterRoles that are harmless, such as `view`.

    A harmless role allows no writes, and opens no bypass.
    """
    if request.verb != "bind" or request.resource != "clusterroles" or not scope.names:
        return False
    roles = [rbac.get_rules(RoleRef("", name)) for name in scope.names]
    return all(rules and all(_is_read_only_rule(rule) for rule in rules) for rules in roles)


def _is_read_only_rule(rule: PolicyRule) -> bool:
    """Whether the rule only allows harmless reads.

    The verb `get` on `nodes/proxy` or `pods/exec` runs commands, so only the subresources log,
    scale and status count as read-only.
    """
    harmless = all(
        resource != ANY and resource.partition("/")[2] in _READ_ONLY_SUBRESOURCES
        for resource in rule.resources
    )
    return harmless and rule.verbs <= set(READ_VERBS) and "secrets" not in rule.resources


def _is_account_of_agent(identity: AgentIdentity, namespace: str, name: str) -> bool:
    """Whether a ServiceAccount belongs to this agent.

    With the name "*", it says whether all ServiceAccounts of the namespace do.
    """
    user = build_service_account_user(namespace, name)
    return any(subject_matches_user(subject, user) for subject in identity.subjects)


def _describe_permission_scopes(scopes: Sequence[PermissionScope]) -> str:
    if any(not reach.namespace and not reach.names for reach in scopes):
        return sentences.EVERYWHERE
    namespaces = sorted({reach.namespace for reach in scopes if reach.namespace})
    names = sorted({name for reach in scopes if not reach.namespace for name in reach.names})
    return " and ".join(
        [
            *([f"in {format_truncated_list(namespaces, _MAX_LISTED_NAMES)}"] if namespaces else []),
            *([f"for {format_truncated_list(names, _MAX_LISTED_NAMES)}"] if names else []),
        ]
    )
