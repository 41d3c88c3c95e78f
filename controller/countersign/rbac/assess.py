"""Which bypasses an agent has, by RBAC and the API server's other authorizers (docs/posture.md)."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from countersign.api import sentences
from countersign.api.status_types import ReportedBypass
from countersign.api.types import AgentIdentity, Profile, Subject, SubjectKind
from countersign.decision.identify import SERVICE_ACCOUNT, matches, means
from countersign.decision.request import UserInfo
from countersign.kube.words import listed
from countersign.rbac.bypasses import BYPASSES, READS, Bypass, Refused, Right
from countersign.rbac.evaluate import (
    ANY,
    Grant,
    PolicyRule,
    Rbac,
    RbacRequest,
    Reach,
    RoleRef,
    reaches,
)

_ACCOUNTS_OF: Final = "system:serviceaccounts:"
BORROWED: Final = "The agent has the permissions of the person whose credentials it uses. If that person may impersonate others, the agent can bypass Countersign. To rule that out, give it a ServiceAccount of its own."
_NAMED: Final = 3  # names that one sentence lists
_READABLE: Final = frozenset({"", "log", "scale", "status"})  # subresources
# An agent may send requests without credentials. So it has the rights of anonymous users too.
_ANYBODY: Final = UserInfo("system:anonymous", groups=frozenset({"system:unauthenticated"}))


@dataclass(frozen=True, slots=True)
class PostureTerms:
    """What the posture depends on besides rights."""

    our_namespace: str
    profile: Profile = Profile.STANDARD
    enforced: bool = True
    """Whether any environment is in Enforce mode."""
    jailed: frozenset[str] = frozenset()
    """The agents whose writes to admission policies the policy jail stops."""

    def refuse(self, bypass: Bypass, agent: str) -> bool:
        match bypass.refused:
            case Refused.ALWAYS:
                return True
            case Refused.ENFORCED:
                return self.enforced
            case Refused.HARDENED:
                return self.profile is Profile.HARDENED
            case Refused.JAIL:
                return agent in self.jailed
            case Refused.NOWHERE:
                return False


@dataclass(frozen=True, slots=True)
class OpenBypass:
    bypass: Bypass
    where: str
    by: tuple[str, ...] = ()
    """The binding. Empty if another authorizer allows it."""
    asks: tuple[RbacRequest, ...] = ()
    """The question that decides it."""
    namespaces: tuple[str, ...] = ()
    """The namespaces in which roles grant it."""

    @property
    def report(self) -> ReportedBypass:
        by = listed(self.by, _NAMED) or sentences.OTHER_AUTHORIZER
        return ReportedBypass(
            self.bypass.name,
            f"{self.bypass.name} {self.where}: it may {self.bypass.lets}. Granted by {by}.",
            f"{self.bypass.remedy}.",
            is_cluster_wide=self.where == sentences.EVERYWHERE,
            namespaces=self.namespaces,
            is_granted_by_rbac=bool(self.by),
        )

    @property
    def sentence(self) -> str:
        return sentences.render_bypass(self.report)


@dataclass(frozen=True, slots=True)
class Posture:
    open: tuple[OpenBypass, ...]
    """The gravest comes first."""
    borrowed: bool = False
    """The agent also has the rights of people. Only their logins show their groups."""

    @property
    def known(self) -> bool:
        """Whether `held` is certain."""
        return not (self.borrowed and self.held)

    @property
    def worst(self) -> OpenBypass | None:
        """The gravest one that needs nothing but the API server."""
        return next((opening for opening in self.open if opening.bypass.direct), None)

    @property
    def held(self) -> bool:
        return self.worst is None


def assess(
    identity: AgentIdentity,
    rbac: Rbac,
    terms: PostureTerms,
    answers: Mapping[RbacRequest, bool] | None = None,
) -> Posture:
    """`answers`: what all authorizers of the API server said about this agent, if they were
    asked.
    """
    users = bearers(identity, rbac)
    grants = rbac.grants(
        {user.username for user in users}, {group for user in users for group in user.groups}
    )
    found = (
        _opening(bypass, identity, grants, rbac, terms, answers or {})
        for bypass in BYPASSES
        if not terms.refuse(bypass, identity.meta.name)
    )
    borrowed = identity.sponsor_from_username or any(map(_marks_people, identity.subjects))
    return Posture(tuple(opening for opening in found if opening is not None), borrowed)


def _marks_people(subject: Subject) -> bool:
    if subject.kind is SubjectKind.GROUP:
        return not subject.name.startswith(_ACCOUNTS_OF)
    return subject.kind is SubjectKind.USER and bool(subject.groups or subject.extra)


def questions(posture: Posture) -> tuple[RbacRequest, ...]:
    """Questions about an agent for the authorizers: do they refuse what RBAC allows, and do they
    allow more?
    """
    asks = [ask for opening in posture.open if opening.bypass.direct for ask in opening.asks]
    return tuple(
        dict.fromkeys(
            [*asks, *(probe for bypass in BYPASSES if bypass.direct for probe in _probes(bypass))]
        )
    )


def bearers(identity: AgentIdentity, rbac: Rbac) -> tuple[UserInfo, ...]:
    """Usernames of this agent.

    For a glob or a whole namespace, those in bindings, or an example.
    """
    return (_ANYBODY, *(user for subject in identity.subjects for user in _bearers(subject, rbac)))


def account_groups(namespace: str) -> frozenset[str]:
    return frozenset(
        {"system:authenticated", "system:serviceaccounts", f"{_ACCOUNTS_OF}{namespace}"}
    )


def user_of(namespace: str, name: str) -> UserInfo:
    """A ServiceAccount, as its token names it."""
    return UserInfo(f"{SERVICE_ACCOUNT}{namespace}:{name}", groups=account_groups(namespace))


def username_patterns(identity: AgentIdentity) -> tuple[str, ...]:
    """Names and globs that match each username of `bearers`."""
    return (_ANYBODY.username, *(_pattern(subject)[1] for subject in identity.subjects))


def _pattern(subject: Subject) -> tuple[str, str]:
    """The namespace of the subject's ServiceAccounts, if any, and its username or glob."""
    is_group = subject.kind is SubjectKind.GROUP
    of_accounts = is_group and subject.name.startswith(_ACCOUNTS_OF)
    namespace = subject.name.removeprefix(_ACCOUNTS_OF) if of_accounts else subject.namespace
    name = "*" if of_accounts else "countersign-posture" if is_group else subject.name
    return namespace, f"{SERVICE_ACCOUNT}{namespace}:{name}" if namespace else name


def _bearers(subject: Subject, rbac: Rbac) -> Iterable[UserInfo]:
    is_group = subject.kind is SubjectKind.GROUP
    namespace, pattern = _pattern(subject)
    groups = {
        "system:authenticated",
        *subject.groups,
        *(account_groups(namespace) if namespace else ()),
        *([subject.name] if is_group else []),
    }
    extra = {key: (_example(values[0]),) for key, values in subject.extra.items()}
    known = sorted(user for user in rbac.users if means(pattern, user))
    for username in known or [_example(pattern)]:
        yield UserInfo(username, groups=frozenset(groups), extra=extra)


def _example(pattern: str) -> str:
    return pattern.replace("*", "x").replace("?", "x")


def _opening(
    bypass: Bypass,
    identity: AgentIdentity,
    grants: Sequence[Grant],
    rbac: Rbac,
    terms: PostureTerms,
    answers: Mapping[RbacRequest, bool],
) -> OpenBypass | None:
    found = [
        each
        for right in (*bypass.rights, *bypass.also)
        for each in _granted(right, grants)
        if not (_is_harmless(*each, identity, terms) or _binds_only_reads(*each, rbac))
    ]
    asks = tuple(dict.fromkeys(ask for _, ask in found))
    if found and not (bypass.direct and all(answers.get(ask) is False for ask in asks)):
        return OpenBypass(
            bypass,
            _where([reach for reach, _ in found]),
            tuple(dict.fromkeys(str(reach.binding) for reach, _ in found)),
            asks,
            tuple(sorted({reach.namespace for reach, _ in found if reach.namespace})),
        )
    allowed = tuple(probe for probe in _probes(bypass) if bypass.direct and answers.get(probe))
    return OpenBypass(bypass, sentences.EVERYWHERE, asks=allowed) if allowed else None


def _probes(bypass: Bypass) -> Iterable[RbacRequest]:
    """Rights that another authorizer than RBAC (a cloud's own) may grant: one question for each row
    of the table.
    """
    return (RbacRequest(right.verbs[0], right.group, right.resources[0]) for right in bypass.rights)


def _granted(right: Right, grants: Sequence[Grant]) -> Iterable[tuple[Reach, RbacRequest]]:
    """Each place where the right is granted, with the question that an authorizer decides."""
    for resource in right.resources:
        for verb in right.verbs:
            for reach in reaches(grants, verb, right.group, resource):
                if right.namespaced or not reach.namespace:
                    yield (
                        reach,
                        RbacRequest(
                            verb,
                            right.group,
                            resource,
                            reach.namespace,
                            min(reach.names, default=""),
                        ),
                    )


def _is_harmless(
    reach: Reach, request: RbacRequest, identity: AgentIdentity, terms: PostureTerms
) -> bool:
    """Whether the right helps the agent nothing: it only leads to ServiceAccounts of this same
    agent, or to writes in our namespace, which guards refuse.
    """
    if not reach.namespace:
        return False
    if reach.namespace == terms.our_namespace:
        return request.resource != "secrets" or request.verb not in READS
    accounts = reach.names if request.resource.startswith("serviceaccounts") else ()
    return all(_is_agent(identity, reach.namespace, name) for name in accounts or (ANY,))


def _binds_only_reads(reach: Reach, request: RbacRequest, rbac: Rbac) -> bool:
    """Whether the right is to bind certain ClusterRoles, such as `view`, that change nothing and
    open no bypass.
    """
    if request.verb != "bind" or request.resource != "clusterroles" or not reach.names:
        return False
    roles = [rbac.rules(RoleRef("", name)) for name in reach.names]
    return all(rules and all(_only_reads(rule) for rule in rules) for rules in roles)


def _only_reads(rule: PolicyRule) -> bool:
    """A kubelet runs commands for whoever may `get` its proxy, and a pod for whoever may `get` its
    exec: no subresource but logs, scales and status.
    """
    harmless = all(
        resource != ANY and resource.partition("/")[2] in _READABLE for resource in rule.resources
    )
    return harmless and rule.verbs <= set(READS) and "secrets" not in rule.resources


def _is_agent(identity: AgentIdentity, namespace: str, name: str) -> bool:
    """Whether an account is this agent; with the name "*", whether all accounts of the namespace
    are.
    """
    user = user_of(namespace, name)
    return any(matches(subject, user) for subject in identity.subjects)


def _where(found: Sequence[Reach]) -> str:
    if any(not reach.namespace and not reach.names for reach in found):
        return sentences.EVERYWHERE
    namespaces = sorted({reach.namespace for reach in found if reach.namespace})
    names = sorted({name for reach in found if not reach.namespace for name in reach.names})
    return " and ".join(
        [
            *([f"in {listed(namespaces, _NAMED)}"] if namespaces else []),
            *([f"for {listed(names, _NAMED)}"] if names else []),
        ]
    )
