"""Identifies the requester as an agent, a human or a machine.

Only the admission request's `userInfo` counts (invariant "the requester's identity").
"""

import json
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from countersign.api.types import AgentIdentity, Reviewer, Subject, SubjectKind
from countersign.api.usernames import casefold_username
from countersign.decision.request import UserInfo

SERVICE_ACCOUNT_PREFIX: Final = "system:serviceaccount:"

# kube-controller-manager's own ServiceAccounts (those of `--use-service-account-credentials`),
# listed by name rather than as `kube-system:*`. tests/e2e/test_built_in_controllers.py compares
# them with the API server's built-in roles.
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
    | {f"{SERVICE_ACCOUNT_PREFIX}kube-system:{name}" for name in _CONTROLLERS}
)

# Cloud providers' controllers run outside the cluster, and authenticate as users. Match whole names
# only, because a team may also give its people usernames like `eks:…`.
_CLOUD_USERS: Final = (
    "arn:aws[a-z-]*:sts::[0-9]+:assumed-role/AWSServiceRoleForAmazonEKS/[^/]+",
    "eks:(managed|addon-manager|node-manager)",
    "eks:(cloud-controller-manager|network-policy-controller|vpc-resource-controller)",
    "(aks|hcp)Service",
    "service-[0-9]+@container-engine-robot[.]iam[.]gserviceaccount[.]com",
)
MACHINE_USERNAME_PATTERN: Final = f"^(?s:system:.*|{'|'.join(_CLOUD_USERS)})$"
"""Matches the usernames of machines, both in Python and in the API server's RE2."""

# Limits the cache, because agents may have a new username in each session
_MAX_CACHED_USERNAMES: Final = 10_000


@dataclass(frozen=True, slots=True)
class Agent:
    username: str
    identities: tuple[str, ...]
    """The sorted names of the matching AgentIdentities."""
    sponsors: tuple[str, ...]
    key: str
    """Identifies the requester in the signed act (docs/reference/signature-format.md, The act)."""
    shared: bool = False
    """Whether any matching AgentIdentity is shared, so that anybody may have prompted it."""

    @property
    def is_registered(self) -> bool:
        """False if only its namespace makes it an agent (`Snapshot.identify`)."""
        return bool(self.identities)


@dataclass(frozen=True, slots=True)
class Human:
    """A human requester. `reviewer` is the name of the Reviewer with this username, or ""."""

    username: str
    reviewer: str

    @property
    def key(self) -> str:
        return _build_username_key(self.username)


@dataclass(frozen=True, slots=True)
class Machine:
    """A requester that is neither a person nor a registered agent, such as a controller."""

    username: str
    builtin: bool
    """Whether it is one of kube-controller-manager's identities (`BUILTIN_CONTROLLERS`)."""

    @property
    def key(self) -> str:
        return _build_username_key(self.username)


type Actor = Agent | Human | Machine


type _Entry = tuple[AgentIdentity, Subject]


class ActorDirectory:
    """An index of AgentIdentities and Reviewers.

    Exact names, groups and namespaces are found by lookup; only globs are tried one by one.
    """

    __slots__ = (
        "_by_group",
        "_by_namespace",
        "_by_username",
        "_globs",
        "_identified",
        "_last",
        "_reviewer_by_username",
    )

    def __init__(self, identities: Iterable[AgentIdentity], reviewers: Iterable[Reviewer]) -> None:
        self._by_username: dict[str, list[_Entry]] = {}
        self._by_group: dict[str, list[_Entry]] = {}
        self._by_namespace: dict[str, list[_Entry]] = {}
        self._globs: list[tuple[re.Pattern[str], re.Pattern[str], _Entry]] = []
        for identity in identities:
            for subject in identity.subjects:
                self._index_subject(identity, subject)
        self._reviewer_by_username = {
            username: reviewer.meta.name
            for reviewer in reviewers
            for username in reviewer.usernames
        }
        self._identified: dict[str, Actor] = {}
        self._last: tuple[UserInfo, Actor] | None = None

    def _index_subject(self, identity: AgentIdentity, subject: Subject) -> None:
        entry = (identity, subject)
        match subject.kind:
            case SubjectKind.GROUP:
                self._by_group.setdefault(subject.name, []).append(entry)
            case SubjectKind.USER if is_glob(subject.name):
                exact = compile_glob(subject.name)
                casefolded = compile_glob(casefold_username(subject.name))
                self._globs.append((exact, casefolded, entry))
            case SubjectKind.SERVICE_ACCOUNT if subject.name == "*":
                self._by_namespace.setdefault(subject.namespace, []).append(entry)
            case SubjectKind.USER | SubjectKind.SERVICE_ACCOUNT:
                username = casefold_username(get_exact_username(subject))
                self._by_username.setdefault(username, []).append(entry)

    def identify_user(self, user: UserInfo) -> Actor:
        """An agent if an AgentIdentity matches; else a machine or a human, by the username.

        It knows only registered agents. To find out who sends a request, use `Snapshot.identify`.

        The last result is cached, because one decision asks several times about the same user.
        """
        if self._last is None or self._last[0] != user:
            self._last = (user, self._identify_uncached(user))
        return self._last[1]

    def _identify_uncached(self, user: UserInfo) -> Actor:
        found = [
            (identity, subject)
            for identity, subject in self._find_candidate_identities(user)
            if subject_matches_user(subject, user)
        ]
        if found:
            return _build_agent(user, found)
        if is_machine_username(user.username):
            return Machine(user.username, user.username in BUILTIN_CONTROLLERS)
        return Human(user.username, self._reviewer_by_username.get(user.username, ""))

    def _find_candidate_identities(self, user: UserInfo) -> Iterator[_Entry]:
        """The identities that may match this user."""
        username = casefold_username(user.username)
        yield from self._by_username.get(username, ())
        for group in user.groups:
            yield from self._by_group.get(group, ())
        if user.username.startswith(SERVICE_ACCOUNT_PREFIX):
            namespace, _, _ = user.username.removeprefix(SERVICE_ACCOUNT_PREFIX).partition(":")
            yield from self._by_namespace.get(namespace, ())
        for exact, casefolded, entry in self._globs:
            if exact.fullmatch(user.username) or casefolded.fullmatch(username):
                yield entry

    def identify_username(self, username: str) -> Actor:
        """Identifies a requester by username alone, without groups.

        Cached, because each count of approvals looks up everybody who may approve.
        """
        known = self._identified.get(username)
        if known is None:
            if len(self._identified) >= _MAX_CACHED_USERNAMES:
                self._identified.clear()
            known = self._identify_uncached(UserInfo(username))
            self._identified[username] = known
        return known


def is_shared_agent(who: Actor | None) -> bool:
    return isinstance(who, Agent) and who.shared


def get_service_account_namespace(username: str) -> str:
    """The namespace of a ServiceAccount; "" for other users."""
    if not username.startswith(SERVICE_ACCOUNT_PREFIX):
        return ""
    return username.split(":")[2]


def is_machine_username(username: str) -> bool:
    """Whether it is a ServiceAccount, a Kubernetes component, or a cloud provider's controller."""
    return re.fullmatch(MACHINE_USERNAME_PATTERN, username) is not None


def get_exact_username(subject: Subject) -> str:
    """The one username that a subject names; "" for a glob, a whole namespace or a group."""
    match subject.kind:
        case SubjectKind.SERVICE_ACCOUNT if subject.name != "*":
            return f"{SERVICE_ACCOUNT_PREFIX}{subject.namespace}:{subject.name}"
        case SubjectKind.USER if not is_glob(subject.name):
            return subject.name
        case SubjectKind.SERVICE_ACCOUNT | SubjectKind.USER | SubjectKind.GROUP:
            return ""


def subject_matches_user(subject: Subject, user: UserInfo) -> bool:
    """Whether all fields of an agent's subject match the user.

    The name of a User ignores case. ServiceAccounts, groups and `extra` values must match exactly.
    """
    if subject.kind is SubjectKind.USER:
        is_named = matches_username_pattern(subject.name, user.username)
    else:
        is_named = _subject_name_matches(subject, user)
    return is_named and _groups_and_extra_match(subject, user)


def subject_matches_user_exactly(subject: Subject, user: UserInfo) -> bool:
    """Like `subject_matches_user`, but case-sensitive.

    This is for an environment's `except`, which must not exempt more users than it lists.
    """
    return _subject_name_matches(subject, user) and _groups_and_extra_match(subject, user)


def matches_username_pattern(pattern: str, username: str) -> bool:
    """Whether an agent's username or glob matches a username, ignoring case."""
    return bool(
        compile_glob(pattern).fullmatch(username)
        or compile_glob(casefold_username(pattern)).fullmatch(casefold_username(username))
    )


def format_subject(subject: Subject) -> str:
    """A subject as it is shown in messages."""
    name = f"{subject.namespace}/{subject.name}" if subject.namespace else subject.name
    return f"{subject.kind} {name!r}"


def is_glob(name: str) -> bool:
    return "*" in name or "?" in name


@lru_cache(maxsize=4096)
def compile_glob(pattern: str, *, single_character_regex: str = ".") -> re.Pattern[str]:
    """Compile a glob for `fullmatch`.

    `*` matches any characters, `?` what `single_character_regex` matches, and the rest itself.
    The text between two stars is an atomic group, which is searched only once. So a pattern with
    many stars is not slow. For example, `a*b*c` becomes `a(?>.*?b).*c`.
    """
    first, *others = (
        "".join(single_character_regex if char == "?" else re.escape(char) for char in part)
        for part in pattern.split("*")
    )
    if not others:
        return re.compile(first, re.DOTALL)
    *middle, last = others
    between = "".join(f"(?>.*?{part})" for part in middle if part)
    return re.compile(first + between + ".*" + last, re.DOTALL)


def _subject_name_matches(subject: Subject, user: UserInfo) -> bool:
    match subject.kind:
        case SubjectKind.SERVICE_ACCOUNT:
            prefix = f"{SERVICE_ACCOUNT_PREFIX}{subject.namespace}:"
            if subject.name == "*":
                return user.username.startswith(prefix)
            return user.username == prefix + subject.name
        case SubjectKind.USER:
            return bool(compile_glob(subject.name).fullmatch(user.username))
        case SubjectKind.GROUP:
            return subject.name in user.groups


def _groups_and_extra_match(subject: Subject, user: UserInfo) -> bool:
    if not all(group in user.groups for group in subject.groups):
        return False
    return all(
        _any_glob_matches(globs, user.extra.get(key, ())) for key, globs in subject.extra.items()
    )


def _any_glob_matches(globs: Iterable[str], values: Iterable[str]) -> bool:
    values = tuple(values)
    return any(compile_glob(pattern).fullmatch(value) for pattern in globs for value in values)


def _build_agent(user: UserInfo, matched: list[_Entry]) -> Agent:
    identities = {identity.meta.name: identity for identity, _ in matched}
    sponsors = {sponsor for identity in identities.values() for sponsor in identity.sponsors}
    if any(identity.sponsor_from_username for identity in identities.values()):
        sponsors.add(user.username)
    return Agent(
        username=user.username,
        identities=tuple(sorted(identities)),
        sponsors=tuple(sorted(sponsors)),
        key=_build_agent_key(user.username, matched),
        shared=any(identity.shared for identity in identities.values()),
    )


def _build_agent_key(username: str, matched: list[_Entry]) -> str:
    """The agent's name in the act: normally its username.

    If every matched subject is a glob or a group, or has further conditions, the username may
    change with each session, or people may have it too. The key is then a JSON list of the matched
    subjects, such as `["bot/Group:agents"]` for the AgentIdentity `bot`.
    """
    for _, subject in matched:
        if _is_single_user_subject(subject) and not _has_group_or_extra_condition(subject):
            return _build_username_key(username)
    subjects = {_format_matched_subject(username, *entry) for entry in matched}
    return json.dumps(sorted(subjects))


def _format_matched_subject(username: str, identity: AgentIdentity, subject: Subject) -> str:
    name = username if _is_single_user_subject(subject) else subject.name
    return f"{identity.meta.name}/{subject.kind}:{name}"


def _is_single_user_subject(subject: Subject) -> bool:
    """Whether whoever matches the subject has the same username in every session.

    That is so for a User without a glob, and for a ServiceAccount, even if the subject names `*`.
    """
    return subject.kind is SubjectKind.SERVICE_ACCOUNT or (
        subject.kind is SubjectKind.USER and not is_glob(subject.name)
    )


def _has_group_or_extra_condition(subject: Subject) -> bool:
    """Whether the subject also requires groups or `extra` values.

    Other users may then have the same username, and an approval for this agent must not cover them
    (invariant "one act").
    """
    return bool(subject.groups or subject.extra)


def _build_username_key(username: str) -> str:
    """The username, quoted if it could be mistaken for the JSON list of `_build_agent_key`."""
    return json.dumps(username) if username.startswith(("[", '"')) else username
