"""Finds ServiceAccounts that are stronger than agents: they may do what Countersign refuses agents,
or take over such an account.

The guards keep agents away from these accounts: their workloads and tokens, the pods that they run
in, and the roles that would make another account as strong.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Final

from countersign.api.data_owners import DATA_OWNERS
from countersign.api.names import GROUP
from countersign.api.protected_kinds import DEFINITIONS, DELETIONS, NAMESPACES
from countersign.api.types import (
    AgentIdentity,
    GroupResource,
    ProtectedEnvironment,
    Subject,
    SubjectKind,
)
from countersign.decision.identify import (
    BUILTIN_CONTROLLERS,
    SERVICE_ACCOUNT,
    Agent,
    Directory,
    exact_username,
    is_glob,
)
from countersign.rbac.assess import user_of
from countersign.rbac.bypasses import BYPASSES, REMOVES, WRITES, Right
from countersign.rbac.evaluate import ANY, Binding, PolicyRule, RoleRef

KUBE_SYSTEM: Final = "kube-system"
"""The namespace of the built-in controllers' accounts."""
EVERY: Final = ("*", "*")

Named = tuple[str, str]
"""The namespace and the name of an account or a Role; `*` matches all."""

BUILT_IN: Final = frozenset(
    (KUBE_SYSTEM, name.rpartition(":")[2])
    for name in BUILTIN_CONTROLLERS
    if name.startswith(SERVICE_ACCOUNT)
)
"""The accounts of the built-in controllers. No guard applies to them."""
_ACCOUNTS: Final = "system:serviceaccounts"
_EVERYBODY: Final = frozenset({_ACCOUNTS, "system:authenticated"})
_HELD_BACK: Final = (
    # A RoleBinding in a namespace can grant the namespace's own deletion.
    *(
        Right(
            row.resource.group,
            (row.resource.resource,),
            REMOVES,
            namespaced=row.namespaced or row.resource == NAMESPACES,
        )
        for row in DELETIONS
        if not row.runs
    ),
    Right(GROUP, ("protectedenvironments", "agentidentities"), (*REMOVES, "update", "patch")),
    Right(GROUP, ("reviewers",), WRITES),
)

_BY_A_CHANGE: Final = (
    # Agents may not change these in a way that makes a controller delete data. An account with
    # these rights may.
    Right("", ("persistentvolumes",), WRITES),
    Right("", ("persistentvolumeclaims",), ("update", "patch"), namespaced=True),
    Right("", ("namespaces/finalize",), ("update", "patch"), namespaced=True),
    Right("apps", ("statefulsets",), ("update", "patch"), namespaced=True),
    Right("snapshot.storage.k8s.io", ("volumesnapshotcontents",), (*WRITES, *REMOVES)),
    Right(DEFINITIONS.group, (DEFINITIONS.resource,), ("update", "patch")),
)
_STRONGER: Final = tuple(bypass for bypass in BYPASSES if bypass.stronger)
LEADING: Final = tuple(
    right for bypass in _STRONGER if bypass.leads for right in (*bypass.rights, *bypass.also)
)
"""Rights to take over other accounts of a namespace.

They matter if a stronger account lives there.
"""
DIRECT: Final = tuple(
    right
    for bypass in BYPASSES
    if bypass.direct
    for right in (*bypass.rights, *bypass.also)
    if right.namespaced
)
"""The direct bypasses that a RoleBinding can grant."""
USUAL: Final = (*_HELD_BACK, *(right for bypass in _STRONGER for right in bypass.rights))
"""Every ordinary role that makes an account stronger than an agent grants at least one of these
rights.
"""


def grave(listed: Iterable[GroupResource] = ()) -> tuple[Right, ...]:
    """Rights that make an account stronger in any namespace, the gravest first.

    `listed`: kinds that environments list.
    """
    known = {(right.group, resource) for right in _HELD_BACK for resource in right.resources}
    more = [
        kind
        for kind in sorted({*listed, *DATA_OWNERS}, key=str)
        if (kind.group, kind.resource) not in known
    ]
    return (
        *_HELD_BACK,
        *(Right(kind.group, (kind.resource,), REMOVES, namespaced=True) for kind in more),
        *_BY_A_CHANGE,
        *(
            right
            for bypass in _STRONGER
            if not bypass.leads
            for right in (*bypass.rights, *bypass.also)
        ),
    )


@dataclass(frozen=True, slots=True)
class Stronger:
    """Why one account is stronger: it may use `right` in `where` ("" everywhere), by a binding."""

    account: Named
    right: Right
    where: str
    binding: Binding

    @property
    def reaches_out(self) -> bool:
        """Whether it reaches beyond its own namespace."""
        return self.where != self.account[0]

    @property
    def sentence(self) -> str:
        namespace, name = self.account
        who = {
            EVERY: "every ServiceAccount",
            (namespace, ANY): f"every ServiceAccount of {namespace}",
        }.get(self.account, f"{namespace}/{name}")
        where = f"in {self.where}" if self.where else "everywhere"
        return f"{who} may {self.right.verbs[0]} {self.right.resources[0]} {where}: {self.binding}"


@dataclass(frozen=True, slots=True)
class Strength:
    """The accounts that are stronger than agents, and the roles that make an account stronger."""

    found: tuple[Stronger, ...] = ()
    """One reason for each account, the gravest first, without agents and built-in controllers."""
    accounts: frozenset[Named] = BUILT_IN
    """These accounts, and those of the controllers."""
    namespaces: frozenset[str] = frozenset({KUBE_SYSTEM})
    """The namespaces that have a stronger account."""
    deep: frozenset[str] = frozenset({KUBE_SYSTEM})
    """The namespaces that have a stronger account with rights outside its namespace."""
    everywhere: frozenset[str] = frozenset()
    """ClusterRoles that make stronger if bound in the whole cluster, or in `namespaces`."""
    inside: frozenset[str] = frozenset()
    """ClusterRoles that make stronger if bound in any namespace."""
    roles: frozenset[Named] = frozenset()
    """Roles that make stronger."""
    far: frozenset[str] = frozenset({KUBE_SYSTEM})
    """The `deep` namespaces, and those with a cloud account or a stronger account that holds a
    direct bypass. No signature opens a stronger account there.
    """

    def has(self, namespace: str, name: str) -> bool:
        return not self.accounts.isdisjoint({(namespace, name), (namespace, ANY), EVERY})


AT_LEAST: Final = Strength()
"""The accounts that are stronger in any cluster."""


@dataclass(frozen=True, slots=True)
class StrongRole:
    """The gravest right that a role gives if it is bound in the whole cluster, in any namespace, or
    in the namespace of a stronger account.
    """

    everywhere: Right
    inside: Right | None
    leading: Right | None

    def by(self, binding: Binding, *, near: bool) -> Right | None:
        """What this binding of it gives. `near`: its namespace has a privileged account."""
        if not binding.namespace:
            return self.everywhere
        return self.inside or (self.leading if near else None)


Rank = tuple[bool, bool, int, Named, str, str]


def rank(reason: Stronger, order: Mapping[Right, int]) -> Rank:
    """Sorts reasons, the most severe first: permissions everywhere, then in another namespace, then
    in the account's own. Names break ties, so that the order of events does not matter.
    """
    severity = bool(reason.where), not reason.reaches_out, order[reason.right]
    return *severity, reason.account, reason.where, reason.binding.name


@dataclass(slots=True)
class _Search:
    """The search for stronger accounts, which is repeated until it finds nothing new.

    An account that can take over other accounts of a namespace only counts as stronger if one of
    those is stronger.
    """

    roles: Mapping[RoleRef, StrongRole]
    agents: Directory
    order: Mapping[Right, int]
    found: dict[Named, Stronger] = field(default_factory=dict)
    namespaces: set[str] = field(default_factory=lambda: {KUBE_SYSTEM})

    def look(self, binding: Binding) -> None:
        role = self.roles.get(binding.role)
        if role is None:
            return
        near = binding.namespace in self.namespaces or ANY in self.namespaces
        right = role.by(binding, near=near)
        if right is None:
            return
        for account in accounts_of(binding):
            reason, known = (
                Stronger(account, right, binding.namespace, binding),
                self.found.get(account),
            )
            if known is not None and rank(known, self.order) <= rank(reason, self.order):
                continue
            if account not in BUILT_IN and not self._is_agent(account):
                self.found[account] = reason
                self.namespaces.add(account[0])

    def _is_agent(self, account: Named) -> bool:
        namespace, name = account
        user = user_of(namespace, name)
        return isinstance(self.agents.identify(user), Agent)


def strength_for(
    roles: Mapping[RoleRef, Sequence[PolicyRule]],
    bindings: Iterable[Binding],
    identities: Iterable[AgentIdentity],
    environments: Collection[ProtectedEnvironment],
) -> Strength:
    """With the kinds and the cloud accounts that the environments list."""
    return strength(roles, bindings, Directory(identities, ()), *listed_by(environments))


def listed_by(
    environments: Collection[ProtectedEnvironment],
) -> tuple[frozenset[GroupResource], frozenset[str]]:
    """The kinds that the environments list, and the namespaces of their cloud accounts."""
    return (
        frozenset(kind for each in environments for kind in each.resources),
        frozenset(account.namespace for each in environments for account in each.signed_accounts),
    )


def strength(
    roles: Mapping[RoleRef, Sequence[PolicyRule]],
    bindings: Iterable[Binding],
    agents: Directory,
    listed: Iterable[GroupResource] = (),
    cloud: Collection[str] = (),
) -> Strength:
    """Computes it from all roles and bindings of the cluster.

    `cloud`: namespaces with a cloud account, which others could take over.
    """
    rights = (*grave(listed), *LEADING)
    given = {
        ref: role
        for ref, rules in roles.items()
        if (role := role_of(tuple(rules), rights)) is not None
    }
    search = _Search(
        given, agents, {right: place for place, right in reversed(list(enumerate(rights)))}
    )
    search.namespaces.update(cloud)
    relevant = [binding for binding in bindings if binding.role in given]
    before = -1
    while len(search.namespaces) != before:
        before = len(search.namespaces)
        for binding in relevant:
            search.look(binding)
    found = sorted(search.found.values(), key=lambda reason: rank(reason, search.order))
    namespaces = frozenset(search.namespaces)
    deep = frozenset({KUBE_SYSTEM, *(reason.account[0] for reason in found if reason.reaches_out)})
    bypassing = {
        account
        for binding in relevant
        if role_of(tuple(roles[binding.role]), DIRECT)
        for account in accounts_of(binding)
    }
    return Strength(
        far=deep | {*cloud} | {namespace for namespace, _ in bypassing & search.found.keys()},
        found=tuple(found),
        accounts=BUILT_IN | search.found.keys(),
        namespaces=namespaces,
        deep=deep,
        everywhere=frozenset(ref.name for ref in given if not ref.namespace),
        inside=frozenset(
            ref.name for ref, role in given.items() if not ref.namespace and role.inside
        ),
        roles=frozenset(
            (ref.namespace, ref.name)
            for ref, role in given.items()
            if ref.namespace
            and (
                role.inside or (role.leading and (ref.namespace in namespaces or ANY in namespaces))
            )
        ),
    )


@lru_cache(maxsize=1024)
def role_of(rules: tuple[PolicyRule, ...], rights: tuple[Right, ...]) -> StrongRole | None:
    """None if the role gives none of the rights.

    Cached, since many roles have the same rules, and few of them change.
    """
    given = sorted(
        {place for rule in rules for place, right in _near(rule, rights) if _gives(rule, right)}
    )
    if not given:
        return None
    found = [rights[place] for place in given]
    return StrongRole(
        everywhere=found[0],
        inside=next((right for right in found if right.namespaced and right not in LEADING), None),
        leading=next((right for right in found if right in LEADING), None),
    )


def _near(rule: PolicyRule, rights: tuple[Right, ...]) -> Iterable[tuple[int, Right]]:
    """The rights in the rule's API groups, with their places in the order."""
    by_group = _by_group(rights)
    return (
        each
        for group in (by_group if ANY in rule.groups else rule.groups)
        for each in by_group.get(group, ())
    )


@lru_cache(maxsize=4)
def _by_group(rights: tuple[Right, ...]) -> Mapping[str, Sequence[tuple[int, Right]]]:
    found: dict[str, list[tuple[int, Right]]] = {}
    for place, right in enumerate(rights):
        found.setdefault(right.group, []).append((place, right))
    return found


def _gives(rule: PolicyRule, right: Right) -> bool:
    """Whether the rule grants any part of the right, even for some objects only.

    The caller has compared the API groups.
    """
    return (ANY in rule.verbs or not rule.verbs.isdisjoint(right.verbs)) and (
        ANY in rule.resources or any(_names(rule, resource) for resource in right.resources)
    )


def _names(rule: PolicyRule, resource: str) -> bool:
    _, slash, sub = resource.partition("/")
    return resource in rule.resources or (bool(slash) and f"*/{sub}" in rule.resources)


def agent_accounts(identities: Iterable[AgentIdentity]) -> set[Named]:
    """The ServiceAccounts that may be agents."""
    return {
        (namespace, exact_username(subject).rpartition(":")[2].lower() or ANY)
        for identity in identities
        for subject in identity.subjects
        for namespace in _namespaces_of(subject)
    }


def _namespaces_of(subject: Subject) -> Collection[str]:
    """The namespaces whose ServiceAccounts a subject may match; `*` for all."""
    match subject.kind:
        case SubjectKind.SERVICE_ACCOUNT:
            return (subject.namespace,)
        case SubjectKind.GROUP:
            if subject.name in (_ACCOUNTS, "system:authenticated"):
                return ("*",)
            return (
                (subject.name.removeprefix(f"{_ACCOUNTS}:"),)
                if subject.name.startswith(f"{_ACCOUNTS}:")
                else ()
            )
        case SubjectKind.USER:
            fixed = subject.name.partition("*")[0].partition("?")[0]
            namespace, colon, _ = fixed.removeprefix(SERVICE_ACCOUNT).partition(":")
            if fixed.startswith(SERVICE_ACCOUNT) and colon:
                return (namespace,)
            return (
                ("*",)
                if is_glob(subject.name)
                and (fixed.startswith(SERVICE_ACCOUNT) or SERVICE_ACCOUNT.startswith(fixed))
                else ()
            )


def accounts_of(binding: Binding) -> Iterable[Named]:
    """The accounts that a binding is for."""
    for user in binding.users:
        if user.startswith(SERVICE_ACCOUNT):
            namespace, _, name = user.removeprefix(SERVICE_ACCOUNT).partition(":")
            yield namespace, name
    for group in binding.groups:
        if group in _EVERYBODY:
            yield EVERY
        elif group.startswith(f"{_ACCOUNTS}:"):
            yield group.removeprefix(f"{_ACCOUNTS}:"), ANY
