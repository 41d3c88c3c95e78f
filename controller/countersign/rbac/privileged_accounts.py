"""Finds the privileged ServiceAccounts.

Such an account may do what Countersign denies to agents, or can take over another that may.

Our admission policies and webhook keep agents away from these accounts: from their workloads and
tokens, the pods that run as them, and the roles that would make another account privileged.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, lru_cache, partial
from typing import Final

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.data_owners import DATA_OWNERS, GITOPS_KINDS
from countersign.api.deployers import SOURCES
from countersign.api.names import GROUP, RBAC
from countersign.api.pod_kinds import POD_CREATING_KINDS, REVISIONS
from countersign.api.protected_kinds import (
    AUTOSCALERS,
    DELETIONS,
    FOLLOWED_KINDS,
    KINDS,
    NAMESPACES,
    SCALABLE_KINDS,
)
from countersign.api.types import (
    AgentIdentity,
    GroupResource,
    ProtectedEnvironment,
    Subject,
    SubjectKind,
)
from countersign.decision.identify import (
    BUILTIN_CONTROLLERS,
    SERVICE_ACCOUNT_PREFIX,
    ActorDirectory,
    Agent,
    get_exact_username,
    is_glob,
)
from countersign.kube.syntax import is_dns_subdomain, is_namespace_name
from countersign.rbac.assess import build_service_account_user
from countersign.rbac.bypasses import ADMISSION, BYPASSES, DELETE_VERBS, WRITE_VERBS, RbacPermission
from countersign.rbac.evaluate import ANY, Binding, PolicyRule, RoleRef

KUBE_SYSTEM: Final = "kube-system"
"""The namespace of the built-in controllers' accounts."""
ALL_ACCOUNTS: Final = ("*", "*")

type NamespacedName = tuple[str, str]
"""The namespace and the name of an account or a Role; `*` matches all."""

BUILT_IN_ACCOUNTS: Final = frozenset(
    (KUBE_SYSTEM, name.rpartition(":")[2])
    for name in BUILTIN_CONTROLLERS
    if name.startswith(SERVICE_ACCOUNT_PREFIX)
)
"""The ServiceAccounts of the built-in controllers. They are exempt from all our admission checks.
"""
_SERVICE_ACCOUNTS_GROUP: Final = "system:serviceaccounts"
_GROUPS_OF_ALL_ACCOUNTS: Final = frozenset({_SERVICE_ACCOUNTS_GROUP, "system:authenticated"})
_UPDATE_VERBS: Final = ("update", "patch")


def _build_permission(
    kind: GroupResource, verbs: tuple[str, ...], suffix: str = ""
) -> RbacPermission:
    # A RoleBinding also grants permissions on the Namespace that contains it.
    namespaced = kind not in KINDS or KINDS[kind].namespaced or kind == NAMESPACES
    return RbacPermission(kind.group, (kind.resource + suffix,), verbs, namespaced)


def _list_write_permissions(kind: GroupResource) -> Iterator[RbacPermission]:
    """The permissions that can end an object of a protected kind without the verb `delete`.

    Any write can name an owner, with which the garbage collector then deletes the object. A new
    StatefulSet or PersistentVolume can also adopt existing data, and delete that.
    """
    yield _build_permission(kind, _UPDATE_VERBS)
    yield _build_permission(kind, ("create",))
    # A built-in kind's status accepts a new owner too. GitOps tools prune what their status lists.
    if kind.group in BUILT_IN_GROUPS or kind in GITOPS_KINDS:
        yield _build_permission(kind, _UPDATE_VERBS, "/status")
    if kind in SCALABLE_KINDS:
        yield _build_permission(kind, _UPDATE_VERBS, "/scale")
    if kind == NAMESPACES:
        yield _build_permission(kind, _UPDATE_VERBS, "/finalize")


_CONFIG_PERMISSIONS: Final = (
    RbacPermission(
        GROUP, ("protectedenvironments", "agentidentities"), (*DELETE_VERBS, *_UPDATE_VERBS)
    ),
    RbacPermission(GROUP, ("reviewers",), WRITE_VERBS),
)
_INDIRECT_DELETION_PERMISSIONS: Final = (
    RbacPermission(
        "snapshot.storage.k8s.io", ("volumesnapshotcontents",), (*WRITE_VERBS, *DELETE_VERBS)
    ),
    _build_permission(
        GroupResource("postgresql.cnpg.io", "databases"), (*WRITE_VERBS, *DELETE_VERBS)
    ),
    *(_build_permission(kind, WRITE_VERBS) for kind in AUTOSCALERS),
)
"""These kinds are not protected, but can make a controller delete snapshots, rows or PVCs."""
_RESTRICTED_CLUSTER_RESOURCES: Final = {
    # Whoever may write these can disable Countersign's roles, or delete the ClusterRole that owns
    # its admission policies and webhook configuration.
    RBAC: ("clusterroles", "clusterrolebindings"),
    GROUP: ("agentidentities", "protectedenvironments", "reviewers"),
    ADMISSION: ("mutatingwebhookconfigurations", "validatingwebhookconfigurations"),
    "apiregistration.k8s.io": ("apiservices",),
    "flowcontrol.apiserver.k8s.io": (
        "flowschemas",
        "flowschemas/status",
        "prioritylevelconfigurations",
        "prioritylevelconfigurations/status",
    ),
    "groupsnapshot.storage.k8s.io": ("volumegroupsnapshotcontents",),
}


def _list_restricted_writes() -> Iterator[RbacPermission]:
    """Further writes that agent rules or admission policies deny only to agents.

    An agent could otherwise grant them to an account that it controls. tests/support/grantable.py
    lists those that are left out.
    """
    for group, resources in _RESTRICTED_CLUSTER_RESOURCES.items():
        for resource in resources:
            for verbs in (DELETE_VERBS, _UPDATE_VERBS, ("create",)):
                yield RbacPermission(group, (resource,), verbs)
    for kind in (REVISIONS, *SOURCES.values()):
        yield _build_permission(kind, _UPDATE_VERBS)
        yield _build_permission(kind, ("create",))
    for source in SOURCES.values():
        yield _build_permission(source, _UPDATE_VERBS, "/status")


_RESTRICTED_WRITES: Final = tuple(_list_restricted_writes())
_PRIVILEGED_BYPASSES: Final = tuple(bypass for bypass in BYPASSES if bypass.makes_privileged)
TAKEOVER_PERMISSIONS: Final = tuple(
    right
    for bypass in _PRIVILEGED_BYPASSES
    if bypass.takes_over_accounts
    for right in (*bypass.permissions, *bypass.extra_permissions)
)
"""Permissions to take over other ServiceAccounts of a namespace.

They only matter if the namespace has a privileged ServiceAccount.
"""
DIRECT_BYPASS_PERMISSIONS: Final = tuple(
    right
    for bypass in BYPASSES
    if bypass.direct
    for right in (*bypass.permissions, *bypass.extra_permissions)
    if right.namespaced
)
"""The permissions for direct bypasses that a RoleBinding can grant."""
COMMON_PRIVILEGED_PERMISSIONS: Final = (
    *(
        _build_permission(row.resource, DELETE_VERBS)
        for row in DELETIONS
        if not row.runs or row.resource in FOLLOWED_KINDS
    ),
    *_CONFIG_PERMISSIONS,
    *(right for bypass in _PRIVILEGED_BYPASSES for right in bypass.permissions),
)
"""Most roles that make a ServiceAccount privileged grant at least one of these."""
POD_STARTING_PERMISSIONS: Final = (
    # An update of a pod cannot add access to the node.
    *(
        _build_permission(kind, ("create",) if kind.resource == "pods" else WRITE_VERBS)
        for kind in POD_CREATING_KINDS
    ),
    RbacPermission("", ("pods/ephemeralcontainers",), _UPDATE_VERBS, namespaced=True),
)
"""The permissions to start a container that has access to its node, unless Pod Security denies it.
"""
CHANGING_VERBS: Final = (*WRITE_VERBS, *DELETE_VERBS, ANY)


def can_start_pods(rules: Iterable[PolicyRule]) -> bool:
    return find_most_severe_permission_of_role(rules, POD_STARTING_PERMISSIONS) is not None


def can_write(rules: Iterable[PolicyRule]) -> bool:
    return any(not rule.verbs.isdisjoint(CHANGING_VERBS) for rule in rules)


def list_privileged_permissions(
    protected_kinds: Iterable[GroupResource] = (),
) -> tuple[RbacPermission, ...]:
    """The permissions that make a ServiceAccount privileged in any namespace, most severe first.

    They include every write to a protected kind, so that an agent cannot hand on what requires
    approval. `protected_kinds` are the kinds that environments list under `resources`.
    """
    built_in = [row.resource for row in DELETIONS]
    kinds = [*built_in, *sorted({*protected_kinds, *DATA_OWNERS} - {*built_in}, key=str)]
    return (
        *(_build_permission(kind, DELETE_VERBS) for kind in kinds),
        *_CONFIG_PERMISSIONS,
        *(permission for kind in kinds for permission in _list_write_permissions(kind)),
        *_INDIRECT_DELETION_PERMISSIONS,
        *(
            right
            for bypass in _PRIVILEGED_BYPASSES
            if not bypass.takes_over_accounts
            for right in (*bypass.permissions, *bypass.extra_permissions)
        ),
        *_RESTRICTED_WRITES,
    )


@dataclass(frozen=True, slots=True)
class PrivilegeReason:
    """Why one ServiceAccount is privileged.

    `binding` grants it `permission` in the namespace `scope`, or cluster-wide if that is "".
    """

    account: NamespacedName
    permission: RbacPermission
    scope: str
    binding: Binding

    @property
    def applies_beyond_own_namespace(self) -> bool:
        """Whether the permission applies outside the ServiceAccount's own namespace."""
        return self.scope != self.account[0]

    @property
    def description(self) -> str:
        namespace, name = self.account
        who = {
            (namespace, ANY): f"every ServiceAccount of {namespace}",
            ALL_ACCOUNTS: "every ServiceAccount",
        }.get(self.account, f"{namespace}/{name}")
        where = f"in {self.scope}" if self.scope else "everywhere"
        return f"{who} may {self.permission.verbs[0]} {self.permission.resources[0]} {where}: {self.binding}"


@dataclass(frozen=True, slots=True)
class PrivilegedAccounts:
    """The privileged ServiceAccounts, and the roles that make a ServiceAccount privileged."""

    reasons: tuple[PrivilegeReason, ...] = ()
    """One reason for each privileged ServiceAccount, the most severe first.

    Agents and built-in controllers are left out.
    """
    accounts: frozenset[NamespacedName] = BUILT_IN_ACCOUNTS
    """All privileged ServiceAccounts, including those of the built-in controllers."""
    namespaces: frozenset[str] = frozenset({KUBE_SYSTEM})
    """The namespaces that have a privileged ServiceAccount."""
    cross_namespace: frozenset[str] = frozenset({KUBE_SYSTEM})
    """The namespaces that have a ServiceAccount with privileged permissions outside its namespace.
    """
    cluster_wide_roles: frozenset[str] = frozenset()
    """ClusterRoles that make a ServiceAccount privileged, depending on where they are bound.

    They do so if they are bound cluster-wide, or in one of `namespaces`.
    """
    any_namespace_roles: frozenset[str] = frozenset()
    """ClusterRoles that make a ServiceAccount privileged in whichever namespace they are bound."""
    roles: frozenset[NamespacedName] = frozenset()
    """Roles that make a ServiceAccount privileged."""
    unapprovable_namespaces: frozenset[str] = frozenset({KUBE_SYSTEM})
    """The namespaces in which no approval lets an agent use a privileged ServiceAccount.

    They are those in `cross_namespace`, those with a cloud account, and those with a privileged
    ServiceAccount that has a direct bypass.
    """
    pod_starting_roles: frozenset[RoleRef] = frozenset()
    """The Roles and ClusterRoles for which `can_start_pods` is true."""
    writing_cluster_roles: frozenset[RoleRef] = frozenset()
    """The ClusterRoles for which `can_write` is true."""

    def is_privileged(self, namespace: str, name: str) -> bool:
        return not self.accounts.isdisjoint({(namespace, name), (namespace, ANY), ALL_ACCOUNTS})


BASELINE_PRIVILEGED_ACCOUNTS: Final = PrivilegedAccounts()
"""The ServiceAccounts that are privileged in every cluster."""


@dataclass(frozen=True, slots=True)
class PrivilegedRole:
    """The most severe permission that a role grants, for each place in which it can be bound.

    It can be bound cluster-wide, in any namespace, or in the namespace of a privileged
    ServiceAccount.
    """

    cluster_wide: RbacPermission
    in_any_namespace: RbacPermission | None
    takeover: RbacPermission | None

    def get_granted_permission(
        self, binding: Binding, *, in_privileged_namespace: bool
    ) -> RbacPermission | None:
        """The most severe permission that this binding of the role grants.

        `in_privileged_namespace` says whether the binding's namespace has a privileged
        ServiceAccount.
        """
        if not binding.namespace:
            return self.cluster_wide
        return self.in_any_namespace or (self.takeover if in_privileged_namespace else None)


type SeverityKey = tuple[bool, bool, int, NamespacedName, str, str]


def rank_privilege_by_severity(
    privilege: PrivilegeReason, permission_ranks: Mapping[RbacPermission, int]
) -> SeverityKey:
    """The sort key for reasons, the most severe first.

    Cluster-wide permissions come first, then those in another namespace, then those in the
    account's own. Names break ties, so that the order of events does not matter.
    """
    severity = (
        bool(privilege.scope),
        not privilege.applies_beyond_own_namespace,
        permission_ranks[privilege.permission],
    )
    return *severity, privilege.account, privilege.scope, privilege.binding.name


@dataclass(slots=True)
class _PrivilegedAccountSearch:
    """The search for privileged ServiceAccounts, which is repeated until it finds nothing new.

    An account that can take over other accounts of a namespace only counts as privileged if one of
    those is privileged.
    """

    roles: Mapping[RoleRef, PrivilegedRole]
    agents: ActorDirectory
    order: Mapping[RbacPermission, int]
    found: dict[NamespacedName, PrivilegeReason] = field(default_factory=dict)
    namespaces: set[str] = field(default_factory=lambda: {KUBE_SYSTEM})

    def visit_bindings_until_stable(self, bindings: Sequence[Binding]) -> None:
        """Visit all bindings, and do so again whenever that has added to `namespaces`."""
        while True:
            count_before = len(self.namespaces)
            for binding in bindings:
                self.visit_binding(binding)
            if len(self.namespaces) == count_before:
                return

    def visit_binding(self, binding: Binding) -> None:
        role = self.roles.get(binding.role)
        if role is None:
            return
        near = binding.namespace in self.namespaces or ANY in self.namespaces
        right = role.get_granted_permission(binding, in_privileged_namespace=near)
        if right is None:
            return
        for account in list_bound_service_accounts(binding):
            reason, known = (
                PrivilegeReason(account, right, binding.namespace, binding),
                self.found.get(account),
            )
            if known is not None and rank_privilege_by_severity(
                known, self.order
            ) <= rank_privilege_by_severity(reason, self.order):
                continue
            if account not in BUILT_IN_ACCOUNTS and not self._is_agent(account):
                self.found[account] = reason
                self.namespaces.add(account[0])

    def _is_agent(self, account: NamespacedName) -> bool:
        namespace, name = account
        user = build_service_account_user(namespace, name)
        return isinstance(self.agents.identify_user(user), Agent)


def find_privileged_accounts_for_environments(
    roles: Mapping[RoleRef, Sequence[PolicyRule]],
    bindings: Iterable[Binding],
    identities: Iterable[AgentIdentity],
    environments: Collection[ProtectedEnvironment],
) -> PrivilegedAccounts:
    """Find the privileged ServiceAccounts, given the environments' kinds and cloud accounts."""
    return find_privileged_accounts(
        roles,
        bindings,
        ActorDirectory(identities, ()),
        *collect_protected_kinds_and_cloud_namespaces(environments),
    )


def collect_protected_kinds_and_cloud_namespaces(
    environments: Collection[ProtectedEnvironment],
) -> tuple[frozenset[GroupResource], frozenset[str]]:
    """The kinds that the environments list, and the namespaces of their cloud accounts."""
    return (
        frozenset(kind for each in environments for kind in each.resources),
        frozenset(
            account.namespace for each in environments for account in each.protected_cloud_accounts
        ),
    )


def find_privileged_accounts(
    roles: Mapping[RoleRef, Sequence[PolicyRule]],
    bindings: Iterable[Binding],
    agents: ActorDirectory,
    protected_kinds: Iterable[GroupResource] = (),
    cloud_namespaces: Collection[str] = (),
) -> PrivilegedAccounts:
    """Find the privileged ServiceAccounts from all roles and bindings of the cluster.

    `cloud_namespaces` are the namespaces with a cloud account, which others could take over.
    """
    # 1. Find the roles that grant a privileged permission. The most severe one has the rank 0.
    permissions = (*list_privileged_permissions(protected_kinds), *TAKEOVER_PERMISSIONS)
    ranks: dict[RbacPermission, int] = {}
    for rank, permission in enumerate(permissions):
        ranks.setdefault(permission, rank)
    privileged_roles: dict[RoleRef, PrivilegedRole] = {}
    # Many roles have the same rules.
    classify = cache(partial(find_most_severe_permission_of_role, permissions=permissions))
    for ref, rules in roles.items():
        if role := classify(tuple(rules)):
            privileged_roles[ref] = role

    # 2. Find the ServiceAccounts that the bindings of these roles make privileged.
    privileged_bindings = [binding for binding in bindings if binding.role in privileged_roles]
    search = _PrivilegedAccountSearch(privileged_roles, agents, ranks)
    search.namespaces.update(cloud_namespaces)
    search.visit_bindings_until_stable(privileged_bindings)
    reasons = sorted(
        search.found.values(), key=lambda reason: rank_privilege_by_severity(reason, ranks)
    )

    # 3. Find the namespaces in which no approval lets an agent use these accounts.
    cross_namespace = {KUBE_SYSTEM}
    unapprovable = set(cloud_namespaces)
    with_direct_bypass = _find_accounts_with_direct_bypass(roles, privileged_bindings)
    for reason in reasons:
        namespace, _ = reason.account
        if reason.applies_beyond_own_namespace:
            cross_namespace.add(namespace)
        if reason.account in with_direct_bypass:
            unapprovable.add(namespace)

    cluster_roles = {ref.name: role for ref, role in privileged_roles.items() if not ref.namespace}
    return PrivilegedAccounts(
        reasons=tuple(reasons),
        accounts=BUILT_IN_ACCOUNTS | search.found.keys(),
        namespaces=frozenset(search.namespaces),
        cross_namespace=frozenset(cross_namespace),
        cluster_wide_roles=frozenset(cluster_roles),
        any_namespace_roles=frozenset(
            name for name, role in cluster_roles.items() if role.in_any_namespace
        ),
        roles=_select_namespaced_roles(privileged_roles, search.namespaces),
        unapprovable_namespaces=frozenset(unapprovable | cross_namespace),
        pod_starting_roles=frozenset(ref for ref in roles if can_start_pods(roles[ref])),
        writing_cluster_roles=frozenset(
            ref for ref in roles if not ref.namespace and can_write(roles[ref])
        ),
    )


def _find_accounts_with_direct_bypass(
    roles: Mapping[RoleRef, Sequence[PolicyRule]], bindings: Iterable[Binding]
) -> set[NamespacedName]:
    """The ServiceAccounts to which these bindings grant one of `DIRECT_BYPASS_PERMISSIONS`."""
    accounts: set[NamespacedName] = set()
    for binding in bindings:
        rules = tuple(roles[binding.role])
        if find_most_severe_permission_of_role(rules, DIRECT_BYPASS_PERMISSIONS):
            accounts.update(list_bound_service_accounts(binding))
    return accounts


def _select_namespaced_roles(
    privileged_roles: Mapping[RoleRef, PrivilegedRole], privileged_namespaces: Collection[str]
) -> frozenset[NamespacedName]:
    """The Roles, without ClusterRoles, that make a ServiceAccount privileged if it is bound to one.

    A Role that only allows taking over other accounts counts in `privileged_namespaces` alone.
    """
    selected = set()
    for ref, role in privileged_roles.items():
        if not ref.namespace:
            continue
        has_account_to_take = ref.namespace in privileged_namespaces or ANY in privileged_namespaces
        if role.in_any_namespace or (role.takeover and has_account_to_take):
            selected.add((ref.namespace, ref.name))
    return frozenset(selected)


def find_most_severe_permission_of_role(
    rules: Iterable[PolicyRule], permissions: tuple[RbacPermission, ...]
) -> PrivilegedRole | None:
    """Return the most severe of `permissions` that the role grants, or None if it grants none."""
    by_group = _index_by_api_group(permissions)
    given = sorted(
        {
            place
            for rule in rules
            for place, right in _select_permissions_in_api_groups(rule, by_group)
            if _grants_permission(rule, right)
        }
    )
    if not given:
        return None
    found = [permissions[place] for place in given]
    return PrivilegedRole(
        cluster_wide=found[0],
        in_any_namespace=next(
            (right for right in found if right.namespaced and right not in TAKEOVER_PERMISSIONS),
            None,
        ),
        takeover=next((right for right in found if right in TAKEOVER_PERMISSIONS), None),
    )


def _select_permissions_in_api_groups(
    rule: PolicyRule, by_group: Mapping[str, Sequence[tuple[int, RbacPermission]]]
) -> Iterable[tuple[int, RbacPermission]]:
    """The permissions in the rule's API groups, each with its rank by severity."""
    return (
        each
        for group in (by_group if ANY in rule.groups else rule.groups)
        for each in by_group.get(group, ())
    )


@lru_cache(maxsize=8)
def _index_by_api_group(
    permissions: tuple[RbacPermission, ...],
) -> Mapping[str, Sequence[tuple[int, RbacPermission]]]:
    found: dict[str, list[tuple[int, RbacPermission]]] = {}
    for place, right in enumerate(permissions):
        found.setdefault(right.group, []).append((place, right))
    return found


def _grants_permission(rule: PolicyRule, permission: RbacPermission) -> bool:
    """Whether the rule grants any part of the permission, even for some objects only.

    The caller has already compared the API groups.
    """
    return (ANY in rule.verbs or not rule.verbs.isdisjoint(permission.verbs)) and (
        ANY in rule.resources
        or any(_matches_resource(rule, resource) for resource in permission.resources)
    )


def _matches_resource(rule: PolicyRule, resource: str) -> bool:
    _, slash, sub = resource.partition("/")
    return resource in rule.resources or (bool(slash) and f"*/{sub}" in rule.resources)


def list_agent_service_accounts(identities: Iterable[AgentIdentity]) -> set[NamespacedName]:
    """The ServiceAccounts that may be agents. The name is `*` unless the subject names one user."""
    return {
        (namespace, get_exact_username(subject).rpartition(":")[2].lower() or ANY)
        for identity in identities
        for subject in identity.subjects
        for namespace in _list_subject_namespaces(subject)
        if namespace == ANY or is_namespace_name(namespace)
    }


def _list_subject_namespaces(subject: Subject) -> Collection[str]:
    """The namespaces whose ServiceAccounts a subject may match; `*` for all."""
    match subject.kind:
        case SubjectKind.SERVICE_ACCOUNT:
            return (subject.namespace,)
        case SubjectKind.GROUP:
            if subject.name in (_SERVICE_ACCOUNTS_GROUP, "system:authenticated"):
                return ("*",)
            return (
                (subject.name.removeprefix(f"{_SERVICE_ACCOUNTS_GROUP}:"),)
                if subject.name.startswith(f"{_SERVICE_ACCOUNTS_GROUP}:")
                else ()
            )
        case SubjectKind.USER:
            # `fixed` is the name up to its first wildcard. `system:serviceaccount:ci:*` can match
            # only accounts of `ci`, but `system:serviceaccount:c*` and `sys*` count for all.
            fixed = subject.name.partition("*")[0].partition("?")[0]
            namespace, colon, _ = fixed.removeprefix(SERVICE_ACCOUNT_PREFIX).partition(":")
            if fixed.startswith(SERVICE_ACCOUNT_PREFIX) and colon:
                return (namespace,)
            return (
                ("*",)
                if is_glob(subject.name)
                and (
                    fixed.startswith(SERVICE_ACCOUNT_PREFIX)
                    or SERVICE_ACCOUNT_PREFIX.startswith(fixed)
                )
                else ()
            )


def list_bound_service_accounts(binding: Binding) -> Iterable[NamespacedName]:
    """The ServiceAccounts among a binding's subjects, including those in its groups.

    Kubernetes accepts any text in a subject, such as `${NAMESPACE}` or `*`. One that no account can
    have grants nothing, and is left out.
    """
    for user in binding.users:
        if user.startswith(SERVICE_ACCOUNT_PREFIX):
            namespace, _, name = user.removeprefix(SERVICE_ACCOUNT_PREFIX).partition(":")
            if is_namespace_name(namespace) and is_dns_subdomain(name):
                yield namespace, name
    for group in binding.groups:
        if group in _GROUPS_OF_ALL_ACCOUNTS:
            yield ALL_ACCOUNTS
        elif group.startswith(f"{_SERVICE_ACCOUNTS_GROUP}:"):
            namespace = group.removeprefix(f"{_SERVICE_ACCOUNTS_GROUP}:")
            if is_namespace_name(namespace):
                yield namespace, ANY
