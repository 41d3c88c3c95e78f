"""Distributes the AgentIdentities over several CEL expressions (shards).

The API server limits the length of one expression.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from countersign.api.types import AgentIdentity, Namespace, Subject, SubjectKind
from countersign.decision.identify import BUILTIN_CONTROLLERS, SERVICE_ACCOUNT_PREFIX, is_glob
from countersign.kube.cel import (
    build_cel_lookup_table,
    build_cel_table_lookup,
    cel,
    join_with_or,
    quote_string,
    quote_string_list,
)
from countersign.policies.matching import (
    ADMISSION_REQUESTER,
    IS_BUILTIN_CONTROLLER,
    RequesterFields,
    build_subject_match_cel,
    lower_ascii,
)

MAX_SHARD_NAMES: Final = 1_500
# The maximum length of the agent names in one CEL expression. The API server allows 100,000 code
# points; the rest is for the CEL around the names.
MAX_SHARD_LENGTH: Final = 90_000
# The code points of CEL syntax around one agent's entry: brackets, commas, the colon of a map, the
# question mark of a condition.
_ENTRY_OVERHEAD: Final = 10
# The agent list is split into shards of one CEL expression each. Six full shards keep the webhook
# configuration and each policy below etcd's limit of 1.5 MB for an object.
MAX_SHARDS: Final = 6
# The maximum length of the first shard's list of namespaces, which tenants may be able to extend.
# With more, the agent rules would no longer fit the webhook (agent_rules/match_conditions.py).
MAX_NAMESPACES_LENGTH: Final = 36_000


@dataclass(frozen=True, slots=True)
class AgentShard:
    """The agents that one CEL expression matches."""

    named: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The names of the AgentIdentities for each exact username.

    The usernames are in lower case, and the newest one comes last.
    """
    others: Mapping[str, str] = field(default_factory=dict)
    """For each AgentIdentity with globs or groups, a CEL condition that matches them."""
    requester: RequesterFields = ADMISSION_REQUESTER
    agents_only: tuple[str, ...] = ()
    """Namespaces whose ServiceAccounts are all agents.

    If an account there is not in `named`, its AgentIdentity has the account's name.
    """

    @property
    def match_cel(self) -> str:
        """CEL: whether the requester is one of these agents.

        The API server evaluates this for all requests, so one list holds all usernames.
        """
        conditions = []
        if self.agents_only:
            conditions.append(self._build_in_namespace_of_agents_cel())
        if self.named:
            username = self.requester.lowercase_username
            conditions.append(f"{username} in {quote_string_list(self.named)}")
        return join_with_or(*conditions, *self.others.values())

    @property
    def match_except_controllers_cel(self) -> str:
        """Like `match_cel`, but it never matches a built-in controller.

        That holds whatever an AgentIdentity names (invariant "built-in controllers").
        """
        if self.others or not BUILTIN_CONTROLLERS.isdisjoint(self.named):
            return cel(t"{self.match_cel:cel} && !{IS_BUILTIN_CONTROLLER:cel}")
        return self.match_cel

    @property
    def username_table_cel(self) -> str:
        """The CEL lookup table from usernames to AgentIdentities.

        `build_matching_identity_names_cel` reads it.
        """
        return build_cel_lookup_table(self.named)

    def build_matching_identity_names_cel(self, table_variable: str) -> str:
        """CEL: the names of the AgentIdentities to which the requester's exact username belongs.

        `table_variable` is a CEL variable that holds `username_table_cel`.
        """
        found = "[]"
        if self.agents_only:
            username = self.requester.username
            account = f'{username}.substring({username}.lastIndexOf(":") + 1)'
            found = f"({self._build_in_namespace_of_agents_cel()} ? [{account}] : [])"
        return (
            build_cel_table_lookup(table_variable, self.requester.lowercase_username, found)
            if self.named
            else found
        )

    def _build_in_namespace_of_agents_cel(self) -> str:
        username = self.requester.username
        is_account = f"{username}.startsWith({quote_string(SERVICE_ACCOUNT_PREFIX)})"
        return f'{is_account} && {username}.split(":")[2] in {quote_string_list(self.agents_only)}'


@dataclass(frozen=True, slots=True)
class ShardAssignment:
    """The shards, and in `left_out` the AgentIdentities that did not fit.

    The operator reports those. It never widens a match to other requesters to save space.
    """

    shards: tuple[AgentShard, ...]
    left_out: tuple[str, ...] = ()


def select_namespaces_that_fit(namespaces_of_agents: Iterable[Namespace]) -> list[str]:
    """The names for `agents_only`. The oldest come first, so that a new one pushes out no other."""
    names = []
    length = 0
    for namespace in sorted(namespaces_of_agents, key=_get_creation_sort_key):
        length += len(quote_string_list([namespace.meta.name]))
        if length <= MAX_NAMESPACES_LENGTH:
            names.append(namespace.meta.name)
    return names


def split_identities_into_cel_shards(
    identities: Collection[AgentIdentity],
    requester: RequesterFields = ADMISSION_REQUESTER,
    agents_only: Collection[str] = (),
) -> ShardAssignment:
    """Fill one shard after another, the oldest AgentIdentity first.

    A new identity therefore changes only the last shard. It changes no shard at all if its
    ServiceAccount is in a namespace of `agents_only` and has the identity's name. An identity that
    does not fit completely is left out completely, and takes no space.
    """
    # The first shard matches the namespaces of `agents_only`, so it exists even without identities.
    builders = [_ShardBuilder(length=len(quote_string_list(agents_only)))] if agents_only else []
    left_out: list[str] = []
    implied_usernames = _find_accounts_named_after_identity(
        identities, tuple(map(_build_username_prefix, agents_only))
    )
    for identity in sorted(identities, key=_get_creation_sort_key):
        name = identity.meta.name
        entries = _list_shard_entries(identity, requester, implied_usernames)
        lengths_before = [builder.length for builder in builders]
        fits = True
        for username, condition in entries:
            if not _add_username_or_condition_to_shard(builders, name, username, condition):
                fits = False
        if not fits:
            left_out.append(name)
            usernames = [username for username, _ in entries]
            del builders[len(lengths_before) :]
            for builder, length in zip(builders, lengths_before, strict=True):
                builder.remove_identity(name, usernames)
                builder.length = length

    shards = []
    for index, builder in enumerate(builders):
        namespaces = tuple(sorted(agents_only)) if index == 0 else ()
        shards.append(AgentShard(builder.named, builder.conditions, requester, namespaces))
    return ShardAssignment(tuple(shards), tuple(left_out))


def _list_shard_entries(
    identity: AgentIdentity, requester: RequesterFields, implied_usernames: Collection[str]
) -> list[tuple[str, str]]:
    """The entries that match an AgentIdentity, as pairs of a username and a CEL condition.

    Each exact username gets an entry `(username, "")`. All other subjects, such as globs and
    groups, share one last entry `("", condition)`. The `implied_usernames` need no entry, because
    `AgentShard.agents_only` already matches them, and gives the name of their AgentIdentity.
    """
    usernames: list[str] = []
    conditions: list[str] = []
    for subject in identity.subjects:
        if exact_usernames := get_exact_usernames(subject):
            usernames.extend(exact_usernames)
        else:
            conditions.append(build_subject_match_cel(subject, requester))

    entries = [
        (username, "") for username in dict.fromkeys(usernames) if username not in implied_usernames
    ]
    if conditions:
        entries.append(("", join_with_or(*conditions)))
    return entries


def _find_accounts_named_after_identity(
    identities: Iterable[AgentIdentity], username_prefixes: tuple[str, ...]
) -> Collection[str]:
    """The usernames of the ServiceAccounts that have the name of their only AgentIdentity.

    `username_prefixes` are the username prefixes of the namespaces to consider.
    """
    found: dict[str, set[str]] = {}
    for identity in identities if username_prefixes else ():
        for subject in identity.subjects:
            for username in get_exact_usernames(subject):
                if username.startswith(username_prefixes):
                    found.setdefault(username, set()).add(identity.meta.name)
    return {username for username, names in found.items() if names == {username.rpartition(":")[2]}}


def _build_username_prefix(namespace: str) -> str:
    return f"{SERVICE_ACCOUNT_PREFIX}{namespace}:"


def get_exact_usernames(subject: Subject) -> tuple[str, ...]:
    """The username that a subject names, in lower case.

    Empty if the subject may match several usernames, or has further conditions.
    """
    if (
        subject.groups
        or subject.extra
        or subject.kind is SubjectKind.GROUP
        or is_glob(subject.name)
    ):
        return ()
    if subject.kind is SubjectKind.SERVICE_ACCOUNT:
        return (f"{SERVICE_ACCOUNT_PREFIX}{subject.namespace}:{subject.name}",)
    return (lower_ascii(subject.name),)


def _get_creation_sort_key(resource: AgentIdentity | Namespace) -> tuple[str, str]:
    return (resource.meta.created.isoformat() if resource.meta.created else "", resource.meta.name)


@dataclass(slots=True)
class _ShardBuilder:
    """A shard that is being filled.

    `length` is that of its lookup table in CEL, which is longer than its list of usernames.
    """

    named: dict[str, tuple[str, ...]] = field(default_factory=dict)
    conditions: dict[str, str] = field(default_factory=dict)
    length: int = 0

    def try_add_username_or_condition(self, identity: str, username: str, condition: str) -> bool:
        """Add a username or a condition for an AgentIdentity. Return False if it does not fit."""
        more = (
            len(quote_string(identity)) + _ENTRY_OVERHEAD + len(condition or quote_string(username))
        )
        if self.length + more > MAX_SHARD_LENGTH or (
            username not in self.named and len(self.named) >= MAX_SHARD_NAMES
        ):
            return False
        self.length += more
        if condition:
            self.conditions[identity] = condition
        else:
            self.named[username] = tuple(sorted({*self.named.get(username, ()), identity}))
        return True

    def remove_identity(self, identity: str, usernames: Iterable[str]) -> None:
        self.conditions.pop(identity, None)
        for username in usernames:
            if others := tuple(name for name in self.named.pop(username, ()) if name != identity):
                self.named[username] = others


def _add_username_or_condition_to_shard(
    builders: list[_ShardBuilder], identity: str, username: str, condition: str
) -> bool:
    """Add one entry to a shard. Return False if it does not fit.

    The entry goes into the shard that already has its username, else into the last shard, else into
    a new one.
    """
    if username:
        for builder in builders:
            if username in builder.named:
                return builder.try_add_username_or_condition(identity, username, "")
    if builders and builders[-1].try_add_username_or_condition(identity, username, condition):
        return True
    if len(builders) == MAX_SHARDS:
        return False
    builder = _ShardBuilder()
    if not builder.try_add_username_or_condition(identity, username, condition):
        return False
    builders.append(builder)
    return True
