"""Tells whether the requester is an agent, a human or a machine.

Only `userInfo` counts (invariant 5).
"""

import json
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import lru_cache
from typing import Final, TypeAlias

from countersign.api.types import AgentIdentity, Reviewer, Subject, SubjectKind
from countersign.api.usernames import folded
from countersign.decision.request import UserInfo

SERVICE_ACCOUNT: Final = "system:serviceaccount:"

# kube-controller-manager's own accounts (pkg/controller accounts of
# `--use-service-account-credentials`), never `kube-system:*`.
# tests/e2e/test_built_in_controllers.py compares them with the API server's own roles.
_CONTROLLERS: Final = (
    "attachdetach-controller",
    "bootstrap-signer",
    "certificate-controller",
    "cloud-node-controller",
    "cloud-provider",
    "clusterrole-aggregation-controller",
    "cronjob-controller",
    "daemon-set-controller",
    "deployment-controller",
    "device-taint-eviction-controller",
    "disruption-controller",
    "endpoint-controller",
    "endpointslice-controller",
    "endpointslicemirroring-controller",
    "ephemeral-volume-controller",
    "expand-controller",
    "generic-garbage-collector",
    "horizontal-pod-autoscaler",
    "job-controller",
    "kube-apiserver-serving-clustertrustbundle-publisher",
    "legacy-service-account-token-cleaner",
    "namespace-controller",
    "node-controller",
    "persistent-volume-binder",
    "pod-garbage-collector",
    "podcertificaterequestcleaner",
    "podgroup-protection-controller",
    "pv-protection-controller",
    "pvc-protection-controller",
    "replicaset-controller",
    "replication-controller",
    "resource-claim-controller",
    "resourcepoolstatusrequest-controller",
    "resourcequota-controller",
    "root-ca-cert-publisher",
    "route-controller",
    "selinux-warning-controller",
    "service-account-controller",
    "service-cidrs-controller",
    "service-controller",
    "statefulset-controller",
    "storage-version-garbage-collector",
    "storage-version-migrator-controller",
    "taint-eviction-controller",
    "token-cleaner",
    "ttl-after-finished-controller",
    "ttl-controller",
    "validatingadmissionpolicy-status-controller",
    "volumeattributesclass-protection-controller",
)
BUILTIN_CONTROLLERS: Final = frozenset(
    {"system:kube-controller-manager"}
    | {f"{SERVICE_ACCOUNT}kube-system:{name}" for name in _CONTROLLERS}
)

# The clouds' own controllers run outside the cluster, and log in as users. Whole names only: a team
# may call its people `eks:…` too.
_CLOUD_USERS: Final = (
    "arn:aws[a-z-]*:sts::[0-9]+:assumed-role/AWSServiceRoleForAmazonEKS/[^/]+",
    "eks:(managed|addon-manager|node-manager)",
    "(aks|hcp)Service",
    "service-[0-9]+@container-engine-robot[.]iam[.]gserviceaccount[.]com",
)
MACHINES: Final = f"^(?s:system:.*|{'|'.join(_CLOUD_USERS)})$"
"""The usernames of machines, for Python and for the API server's RE2."""

_MOST_NAMED: Final = 10_000  # agents may have another username in each session


@dataclass(frozen=True, slots=True)
class Agent:
    username: str
    identities: tuple[str, ...]
    """Sorted, like `sponsors`."""
    sponsors: tuple[str, ...]
    key: str
    """Names the requester in the act (docs/signed-text.md, The act)."""


@dataclass(frozen=True, slots=True)
class Human:
    """`reviewer` is the registered person of that username, or ""."""

    username: str
    reviewer: str

    @property
    def key(self) -> str:
        return _plain_key(self.username)


@dataclass(frozen=True, slots=True)
class Machine:
    username: str
    builtin: bool

    @property
    def key(self) -> str:
        return _plain_key(self.username)


Actor: TypeAlias = Agent | Human | Machine


_Entry: TypeAlias = tuple[AgentIdentity, Subject]


class Directory:
    """Identities and people, indexed: exact names, groups and namespaces by lookup, only globs one
    by one.
    """

    __slots__ = (
        "_by_group",
        "_by_namespace",
        "_by_username",
        "_globs",
        "_last",
        "_named",
        "_people",
    )

    def __init__(self, identities: Iterable[AgentIdentity], reviewers: Iterable[Reviewer]) -> None:
        self._by_username: dict[str, list[_Entry]] = {}
        self._by_group: dict[str, list[_Entry]] = {}
        self._by_namespace: dict[str, list[_Entry]] = {}
        self._globs: list[tuple[re.Pattern[str], re.Pattern[str], _Entry]] = []
        for identity in identities:
            for subject in identity.subjects:
                self._add(identity, subject)
        self._people = {
            username: reviewer.meta.name
            for reviewer in reviewers
            for username in reviewer.usernames
        }
        self._named: dict[str, Actor] = {}
        self._last: tuple[UserInfo, Actor] | None = None

    def _add(self, identity: AgentIdentity, subject: Subject) -> None:
        entry = (identity, subject)
        match subject.kind:
            case SubjectKind.GROUP:
                self._by_group.setdefault(subject.name, []).append(entry)
            case SubjectKind.USER if is_glob(subject.name):
                self._globs.append((glob(subject.name), glob(folded(subject.name)), entry))
            case SubjectKind.SERVICE_ACCOUNT if subject.name == "*":
                self._by_namespace.setdefault(subject.namespace, []).append(entry)
            case SubjectKind.USER | SubjectKind.SERVICE_ACCOUNT:
                self._by_username.setdefault(folded(exact_username(subject)), []).append(entry)

    def identify(self, user: UserInfo) -> Actor:
        """An agent if an AgentIdentity matches; a machine by its name; else a human.

        The last result is kept, since one decision asks several times about the same user.
        """
        if self._last is None or self._last[0] != user:
            self._last = (user, self._identify(user))
        return self._last[1]

    def _identify(self, user: UserInfo) -> Actor:
        found = [
            (identity, subject)
            for identity, subject in self._candidates(user)
            if matches(subject, user)
        ]
        if found:
            return _agent(user, found)
        if names_a_machine(user.username):
            return Machine(user.username, user.username in BUILTIN_CONTROLLERS)
        return Human(user.username, self._people.get(user.username, ""))

    def _candidates(self, user: UserInfo) -> Iterator[_Entry]:
        """The identities that may match this user."""
        username = folded(user.username)
        yield from self._by_username.get(username, ())
        for group in user.groups:
            yield from self._by_group.get(group, ())
        if user.username.startswith(SERVICE_ACCOUNT):
            yield from self._by_namespace.get(
                user.username.removeprefix(SERVICE_ACCOUNT).partition(":")[0], ()
            )
        for exact, pattern, entry in self._globs:
            if exact.fullmatch(user.username) or pattern.fullmatch(username):
                yield entry

    def named(self, username: str) -> Actor:
        """The requester with this username, without groups.

        Cached, since each count of signatures asks for all who may sign.
        """
        known = self._named.get(username)
        if known is None:
            if len(self._named) >= _MOST_NAMED:
                self._named.clear()
            known = self._named[username] = self._identify(UserInfo(username))
        return known


def names_a_machine(username: str) -> bool:
    """A ServiceAccount, a part of Kubernetes, or a cloud's own controller."""
    return re.fullmatch(MACHINES, username) is not None


def exact_username(subject: Subject) -> str:
    """The one username that a subject names; "" for a glob, a whole namespace or a group."""
    match subject.kind:
        case SubjectKind.SERVICE_ACCOUNT if subject.name != "*":
            return f"{SERVICE_ACCOUNT}{subject.namespace}:{subject.name}"
        case SubjectKind.USER if not is_glob(subject.name):
            return subject.name
        case SubjectKind.SERVICE_ACCOUNT | SubjectKind.USER | SubjectKind.GROUP:
            return ""


def matches(subject: Subject, user: UserInfo) -> bool:
    """Whether all fields of an agent's subject match the user.

    Upper and lower case are the same in usernames.
    """
    is_named = (
        means(subject.name, user.username)
        if subject.kind is SubjectKind.USER
        else _name_matches(subject, user)
    )
    return is_named and _rest_matches(subject, user)


def matches_exactly(subject: Subject, user: UserInfo) -> bool:
    """Like `matches`, but upper and lower case differ.

    This is for exceptions, which must not match more people than the team wrote.
    """
    return _name_matches(subject, user) and _rest_matches(subject, user)


def means(pattern: str, username: str) -> bool:
    """Whether an agent's username or glob matches a username, in upper or lower case."""
    return bool(
        glob(pattern).fullmatch(username) or glob(folded(pattern)).fullmatch(folded(username))
    )


def shown(subject: Subject) -> str:
    """A subject, for people."""
    name = f"{subject.namespace}/{subject.name}" if subject.namespace else subject.name
    return f"{subject.kind} {name!r}"


def is_glob(name: str) -> bool:
    return "*" in name or "?" in name


@lru_cache(maxsize=4096)
def glob(pattern: str, *, one: str = ".") -> re.Pattern[str]:
    """An anchored glob: `*` matches any characters, `?` one character (`one`, a regex); everything
    else matches itself.

    The text between two stars is an atomic group, which is searched only once. So a pattern with
    many stars is not slow.
    """
    first, *others = (
        "".join(one if char == "?" else re.escape(char) for char in part)
        for part in pattern.split("*")
    )
    if not others:
        return re.compile(first, re.DOTALL)
    *middle, last = others
    return re.compile(
        first + "".join(f"(?>.*?{part})" for part in middle if part) + ".*" + last, re.DOTALL
    )


def _name_matches(subject: Subject, user: UserInfo) -> bool:
    match subject.kind:
        case SubjectKind.SERVICE_ACCOUNT:
            prefix = f"{SERVICE_ACCOUNT}{subject.namespace}:"
            return (
                user.username.startswith(prefix)
                if subject.name == "*"
                else user.username == prefix + subject.name
            )
        case SubjectKind.USER:
            return bool(glob(subject.name).fullmatch(user.username))
        case SubjectKind.GROUP:
            return subject.name in user.groups


def _rest_matches(subject: Subject, user: UserInfo) -> bool:
    return all(group in user.groups for group in subject.groups) and all(
        _any_matches(globs, user.extra.get(key, ())) for key, globs in subject.extra.items()
    )


def _any_matches(globs: Iterable[str], values: Iterable[str]) -> bool:
    values = tuple(values)
    return any(glob(pattern).fullmatch(value) for pattern in globs for value in values)


def _agent(user: UserInfo, found: list[tuple[AgentIdentity, Subject]]) -> Agent:
    identities = {identity.meta.name: identity for identity, _ in found}
    sponsors = {sponsor for identity in identities.values() for sponsor in identity.sponsors}
    if any(identity.sponsor_from_username for identity in identities.values()):
        sponsors.add(user.username)
    return Agent(
        username=user.username,
        identities=tuple(sorted(identities)),
        sponsors=tuple(sorted(sponsors)),
        key=_agent_key(user.username, found),
    )


def _agent_key(username: str, found: list[tuple[AgentIdentity, Subject]]) -> str:
    """The username. If it changes with each session, or if humans have it too, the matched subjects
    instead.
    """
    if any(_names_one(subject) and not _is_conditional(subject) for _, subject in found):
        return _plain_key(username)
    return json.dumps(
        sorted({_matched(username, identity, subject) for identity, subject in found})
    )


def _matched(username: str, identity: AgentIdentity, subject: Subject) -> str:
    return (
        f"{identity.meta.name}/{subject.kind}:{username if _names_one(subject) else subject.name}"
    )


def _names_one(subject: Subject) -> bool:
    return subject.kind is SubjectKind.SERVICE_ACCOUNT or (
        subject.kind is SubjectKind.USER and not is_glob(subject.name)
    )


def _is_conditional(subject: Subject) -> bool:
    """Whether others may have the same username.

    An approval for this agent must not cover them (invariant 2).
    """
    return bool(subject.groups or subject.extra)


def _plain_key(username: str) -> str:
    """Quotes a username that looks like a list of subjects."""
    return json.dumps(username) if username.startswith(("[", '"')) else username
