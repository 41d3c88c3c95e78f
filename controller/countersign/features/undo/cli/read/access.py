"""Reads the live RBAC and agents, so that a plan can tell who would gain permissions from it.

For example, a restored RoleBinding can make a ServiceAccount *privileged*: able to do what
Countersign denies to agents (rbac/privileged_accounts.py). Everything here raises CountersignError.
"""

from collections import defaultdict
from collections.abc import Mapping
from functools import cached_property, partial
from typing import Final, NamedTuple

from countersign.api.names import API_VERSION
from countersign.cache.store import ClusterCache, parse_or_raise
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.cli.read.live import list_all_pages
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.document import JsonObject, get_name, get_namespace
from countersign.rbac import objects
from countersign.rbac.aggregation import list_parts
from countersign.rbac.evaluate import Binding, PolicyRule, RoleRef
from countersign.rbac.privileged_accounts import (
    NamespacedName,
    PrivilegedAccounts,
    find_privileged_accounts_for_environments,
    list_bound_service_accounts,
)

_COLLECTION_PATHS: Final = {
    "namespaces": "/api/v1/namespaces",
    "agentidentities": f"/apis/{API_VERSION}/agentidentities",
    "protectedenvironments": f"/apis/{API_VERSION}/protectedenvironments",
    **{plural: objects.build_rbac_path(plural) for plural in objects.COLLECTIONS},
}
type _Collection = Mapping[tuple[str, str], JsonObject]


class _ParsedRbac(NamedTuple):
    roles: dict[RoleRef, tuple[PolicyRule, ...]]
    bindings: list[Binding]


class LiveAccess:
    """Reads RBAC, the namespaces and our custom resources once, and only when they are needed."""

    def __init__(self, cluster: KubectlClient) -> None:
        self._cluster = cluster

    @property
    def is_readable(self) -> bool:
        """Whether the user may list all of these kinds. If not, they all count as empty."""
        return bool(self._collections)

    def get_objects(self, plural: str) -> _Collection:
        """Returns the live objects of a resource such as `roles`, by namespace and name."""
        if not self.is_readable:
            return {}
        return self._collections[plural]

    @cached_property
    def snapshot(self) -> Snapshot:
        """The environments, agents and namespaces, in the form in which the webhook uses them."""
        store = ClusterCache("")
        for plural in ("protectedenvironments", "agentidentities", "namespaces"):
            for document in self.get_objects(plural).values():
                # Reject an invalid object first: ClusterCache's error has advice for the webhook.
                parse_or_raise(plural, document)
                store.apply_watch_event(plural, "ADDED", document)
        return store.snapshot()

    @cached_property
    def privileged_accounts(self) -> PrivilegedAccounts:
        return self.find_privileged_accounts_after({})

    def find_privileged_accounts_after(
        self, writes: Mapping[ObjectLocation, JsonObject]
    ) -> PrivilegedAccounts:
        """Returns who is privileged once the roles and bindings in `writes` are written."""
        roles, bindings = self._parse_rbac_after(writes)
        return find_privileged_accounts_for_environments(
            roles, bindings, self.snapshot.identities.values(), self.snapshot.environments.values()
        )

    def find_accounts_with_new_rules(
        self, writes: Mapping[ObjectLocation, JsonObject], after: PrivilegedAccounts
    ) -> set[NamespacedName]:
        """Returns the ServiceAccounts to which the writes give new rules of a privileged role.

        `after` is the result of `find_privileged_accounts_after(writes)`.
        """
        old_rules = self._collect_privileged_rules({}, after)
        return {
            account
            for (account, scope), rules in self._collect_privileged_rules(writes, after).items()
            if not rules <= old_rules[account, scope]
        }

    def _collect_privileged_rules(
        self, writes: Mapping[ObjectLocation, JsonObject], privileged: PrivilegedAccounts
    ) -> defaultdict[tuple[NamespacedName, str], set[PolicyRule]]:
        """Returns the privileged roles' rules, by ServiceAccount and namespace of the binding."""
        roles, bindings = self._parse_rbac_after(writes)
        privileged_roles = {RoleRef(*role) for role in privileged.roles}
        privileged_roles.update(RoleRef("", name) for name in privileged.cluster_wide_roles)
        rules = defaultdict[tuple[NamespacedName, str], set[PolicyRule]](set)
        for binding in bindings:
            if binding.role in privileged_roles:
                for account in list_bound_service_accounts(binding):
                    rules[account, binding.namespace].update(roles.get(binding.role, ()))
        return rules

    def _parse_rbac_after(self, writes: Mapping[ObjectLocation, JsonObject]) -> _ParsedRbac:
        """Returns the live roles and bindings, with those in `writes` added or replaced."""
        documents = {plural: dict(self.get_objects(plural)) for plural in objects.COLLECTIONS}
        for place, document in writes.items():
            documents[place.resource][place.namespace, place.name] = document
        roles: dict[RoleRef, tuple[PolicyRule, ...]] = {}
        for plural in objects.ROLES:
            roles.update(objects.parse_role(role) for role in documents[plural].values())
        # Kubernetes will copy the rules of a written ClusterRole into those that aggregate it.
        cluster_roles = list(documents["clusterroles"].values())
        if any(place.resource == "clusterroles" for place in writes):
            for whole in cluster_roles:
                for part in list_parts(whole, cluster_roles)[1:]:  # The first is `whole` itself.
                    _, rules = objects.parse_role(part)
                    roles[RoleRef("", get_name(whole))] += rules
        bindings = []
        for plural in objects.BINDINGS:
            bindings += [objects.parse_binding(binding) for binding in documents[plural].values()]
        return _ParsedRbac(roles, bindings)

    @cached_property
    def _collections(self) -> Mapping[str, _Collection]:
        def list_collection(path: str) -> _Collection:
            listed = list_all_pages(self._cluster, path)
            return {(get_namespace(document), get_name(document)): document for document in listed}

        calls = [partial(list_collection, path) for path in _COLLECTION_PATHS.values()]
        try:
            collections = run_concurrently(*calls)
        except KubectlError as error:
            if not error.is_forbidden:
                raise
            return {}
        return dict(zip(_COLLECTION_PATHS, collections, strict=True))
