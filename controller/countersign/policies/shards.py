"""Distributes the agents' identities over several CEL expressions, since the API server limits
their length.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from countersign.api.types import AgentIdentity, Subject, SubjectKind
from countersign.decision.identify import BUILTIN_CONTROLLERS, SERVICE_ACCOUNT, is_glob
from countersign.kube.cel import literal, literals, looked_up, some, table
from countersign.policies.matching import ADMISSION, Asker, is_builtin, lower, subject_matches

SHARD_NAMES: Final = 1_500
# The API server allows 100,000 code points in an expression; the rest is for the CEL around the
# names.
SHARD_LETTERS: Final = 90_000
# Code points around one entry: brackets, commas, the colon of a map, the question mark of a
# condition.
_AROUND: Final = 10
# 6 * SHARD_LETTERS, in the webhook configuration and in each policy, stay below etcd's limit of 1.5
# MB for an object.
MAX_SHARDS: Final = 6


@dataclass(frozen=True, slots=True)
class Shard:
    """The agents in one expression."""

    named: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The identities for each exact username, in lower case. The newest comes last."""
    others: Mapping[str, str] = field(default_factory=dict)
    """For each identity with globs or groups, a condition that matches them."""
    asker: Asker = ADMISSION
    agents_only: tuple[str, ...] = ()
    """Namespaces whose accounts are all agents.

    If an account there is not in `named`, its identity has the account's name.
    """

    @property
    def matches(self) -> str:
        """CEL: whether the requester is one of these agents.

        The API server evaluates this for all requests, so one list holds all usernames.
        """
        named = [f"{self.asker.lower} in {literals(self.named)}"] if self.named else []
        return some(*map(self._is_account_in, self.agents_only), *named, *self.others.values())

    @property
    def only(self) -> str:
        """The same, but never one of the cluster's own controllers, whatever an identity names
        (invariant 9).
        """
        if self.others or not BUILTIN_CONTROLLERS.isdisjoint(self.named):
            return f"({self.matches}) && !{is_builtin()}"
        return self.matches

    @property
    def table(self) -> str:
        """CEL, for `identities`."""
        return table(self.named)

    def identities(self, table: str) -> str:
        """CEL: the names of the identities to which the requester's exact username belongs.

        `table`: a variable with the `table`.
        """
        found = "[]"
        for namespace in self.agents_only:
            found = f"({self._is_account_in(namespace)} ? [{self.asker.username}.substring({len(_prefix(namespace))})] : {found})"
        return looked_up(table, self.asker.lower, found) if self.named else found

    def _is_account_in(self, namespace: str) -> str:
        return f"{self.asker.username}.startsWith({literal(_prefix(namespace))})"


@dataclass(frozen=True, slots=True)
class Dealt:
    """`left_out`: the identities that did not fit.

    The operator reports them. The guards never match other requesters to make room.
    """

    shards: tuple[Shard, ...]
    left_out: tuple[str, ...] = ()


def deal(
    identities: Collection[AgentIdentity],
    asker: Asker = ADMISSION,
    agents_only: Collection[str] = (),
) -> Dealt:
    """Fill shard after shard, the oldest identity first, so that a new one changes only the last
    shard.

    A new identity changes no shard at all if its account is in a namespace of `agents_only` and has
    the identity's name.
    """
    hands = [_Hand()] if agents_only else []
    left_out: list[str] = []
    known_by_namespace = _known_by_namespace(identities, tuple(map(_prefix, agents_only)))
    for identity in sorted(identities, key=_age):
        usernames = dict.fromkeys(
            username for subject in identity.subjects for username in exact_usernames(subject)
        )
        entries = [(username, "") for username in usernames if username not in known_by_namespace]
        rest = [
            subject_matches(subject, asker)
            for subject in identity.subjects
            if not exact_usernames(subject)
        ]
        if rest:
            entries.append(("", some(*rest)))
        taken = [
            _dealt_to(hands, identity.meta.name, username, condition)
            for username, condition in entries
        ]
        if not all(taken):
            left_out.append(identity.meta.name)
            for hand in hands:
                hand.forget(identity.meta.name, (username for username, _ in entries))
    prefixed = tuple(sorted(agents_only))
    shards = (
        Shard(hand.named, hand.conditions, asker, () if index else prefixed)
        for index, hand in enumerate(hands)
    )
    return Dealt(
        tuple(each for each in shards if each.named or each.others or each.agents_only),
        tuple(left_out),
    )


def _known_by_namespace(
    identities: Iterable[AgentIdentity], prefixes: tuple[str, ...]
) -> Collection[str]:
    """Usernames of ServiceAccounts that belong to exactly one identity, which has the account's
    name. `prefixes`: the namespaces, as usernames begin.
    """
    found: dict[str, set[str]] = {}
    for identity in identities if prefixes else ():
        for subject in identity.subjects:
            for username in exact_usernames(subject):
                if username.startswith(prefixes):
                    found.setdefault(username, set()).add(identity.meta.name)
    return {username for username, names in found.items() if names == {username.rpartition(":")[2]}}


def _prefix(namespace: str) -> str:
    return f"{SERVICE_ACCOUNT}{namespace}:"


def exact_usernames(subject: Subject) -> tuple[str, ...]:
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
        return (f"{SERVICE_ACCOUNT}{subject.namespace}:{subject.name}",)
    return (lower(subject.name),)


def _age(identity: AgentIdentity) -> tuple[str, str]:
    return (identity.meta.created.isoformat() if identity.meta.created else "", identity.meta.name)


@dataclass(slots=True)
class _Hand:
    """A shard that is being filled.

    `letters`: the length of its table in CEL, which is longer than its list.
    """

    named: dict[str, tuple[str, ...]] = field(default_factory=dict)
    conditions: dict[str, str] = field(default_factory=dict)
    letters: int = 0

    def take(self, identity: str, username: str, condition: str) -> bool:
        """False if it does not fit."""
        more = len(literal(identity)) + _AROUND + len(condition or literal(username))
        if self.letters + more > SHARD_LETTERS or (
            username not in self.named and len(self.named) >= SHARD_NAMES
        ):
            return False
        self.letters += more
        if condition:
            self.conditions[identity] = condition
        else:
            self.named[username] = tuple(sorted({*self.named.get(username, ()), identity}))
        return True

    def forget(self, identity: str, usernames: Iterable[str]) -> None:
        self.conditions.pop(identity, None)
        for username in usernames:
            if others := tuple(name for name in self.named.pop(username, ()) if name != identity):
                self.named[username] = others


def _dealt_to(hands: list[_Hand], identity: str, username: str, condition: str) -> bool:
    """Put one entry into the shard that already has its username, else into the last shard, else
    into a new one. False if it does not fit.
    """
    if username:
        for hand in hands:
            if username in hand.named:
                return hand.take(identity, username, "")
    if hands and hands[-1].take(identity, username, condition):
        return True
    if len(hands) == MAX_SHARDS:
        return False
    hand = _Hand()
    if not hand.take(identity, username, condition):
        return False
    hands.append(hand)
    return True
