"""Finds out which ServiceAccounts could be the operator of a terminating custom resource.

A finalizer does not say who runs it, but removing it takes the permission to update its object. So
RBAC shows whether any pod could finish the deletion of a *held* object, which only a finalizer
keeps (terminating.py), and whether restoring a workload, a role or a binding could let a pod do so.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from functools import cache, partial
from typing import Final

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.decision.identify import get_service_account_namespace
from countersign.features.undo.cli.read.live import list_all_pages
from countersign.features.undo.cli.read.presence import Unreadable
from countersign.features.undo.cli.read.terminating import HeldObject
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.validation import MALFORMED_DATA_ERRORS
from countersign.kube.document import (
    JsonObject,
    get_name,
    get_namespace,
    get_string,
    is_terminating,
)
from countersign.rbac import objects
from countersign.rbac.aggregation import list_parts
from countersign.rbac.assess import build_service_account_user
from countersign.rbac.evaluate import (
    ANY,
    Binding,
    Grant,
    PolicyRule,
    Rbac,
    RoleRef,
    find_permission_scopes,
)

_UPDATING_VERBS: Final = ("update", "patch", ANY)
_GROUPS_OF_ACCOUNTS: Final = ("system:authenticated", "system:serviceaccounts")
_LONGEST_USUAL_FINALIZER: Final = timedelta(minutes=2)


class Operators:
    """The permissions to update custom resources that ServiceAccounts have, or would get.

    `planned` has the objects that `undo` would write. A write may fail, so both the planned and the
    live version of a role or binding count. `unreadable` is set if listing the live RBAC failed.
    """

    def __init__(
        self, cluster: KubectlClient, planned: Mapping[ObjectLocation, JsonObject]
    ) -> None:
        self._cluster = cluster
        self.unreadable: Unreadable | None = None
        documents = self._list_rbac(planned)
        self._rules: defaultdict[RoleRef, list[PolicyRule]] = defaultdict(list)
        # The parts of a role are the role itself, and the ClusterRoles that it aggregates.
        parts: defaultdict[RoleRef, set[RoleRef]] = defaultdict(set)
        for role in (*documents["clusterroles"], *documents["roles"]):
            whole = RoleRef(get_namespace(role), get_name(role))
            for part in list_parts(role, documents["clusterroles"]):
                with suppress(*MALFORMED_DATA_ERRORS):  # A malformed copy cannot be restored.
                    part_ref, rules = objects.parse_role(part)
                    self._rules[whole] += filter(_updates_custom_resources, rules)
                    parts[whole].add(part_ref)
        binding_documents = (*documents["clusterrolebindings"], *documents["rolebindings"])
        parsed = [objects.parse_binding(document) for document in binding_documents]
        bindings = [binding for binding in parsed if _binds_accounts(binding)]
        self._bindings_by_part: defaultdict[RoleRef, list[Binding]] = defaultdict(list)
        for binding in bindings:
            for part_ref in parts[binding.role]:
                self._bindings_by_part[part_ref].append(binding)
        self._rbac = Rbac(self._rules, bindings)

    def _list_rbac(
        self, planned: Mapping[ObjectLocation, JsonObject]
    ) -> dict[str, list[JsonObject]]:
        """Returns the live and the planned roles and bindings, by resource."""
        listed = run_concurrently(*(partial(self._list, plural) for plural in objects.COLLECTIONS))
        documents = dict(zip(objects.COLLECTIONS, listed, strict=True))
        for place, document in planned.items():
            if place.group == objects.GROUP and place.resource in documents:
                documents[place.resource].append(document)
        return documents

    def _list(self, plural: str) -> list[JsonObject]:
        try:
            return list(list_all_pages(self._cluster, objects.build_rbac_path(plural)))
        except KubectlError as error:
            if self.unreadable is None or not error.is_forbidden:  # A server error wins over a 403.
                self.unreadable = Unreadable(error)
            return []

    def list_grants_of_account(self, namespace: str, name: str) -> Sequence[Grant]:
        user = build_service_account_user(namespace, name)
        return self._rbac.list_grants([user.username], user.groups)

    def list_grants_through(self, place: ObjectLocation, document: JsonObject) -> Sequence[Grant]:
        """Returns what ServiceAccounts get through this role or binding."""
        if place.resource in objects.BINDINGS:
            bindings = [objects.parse_binding(document)]
            role = bindings[0].role
        else:
            role = RoleRef(place.namespace, place.name)
            bindings = self._bindings_by_part[role]
        grants = []
        for binding in filter(_binds_accounts, bindings):
            grants += [Grant(binding.namespace, rule, binding) for rule in self._rules[role]]
        return grants

    def may_all_be_finalized(self, held: Sequence[HeldObject], now: datetime) -> bool:
        """Whether each object has a pod that may be its operator. True if that cannot be read.

        A pod whose role names the object's API group counts unless it has ended. `apiGroups: ["*"]`
        is weak evidence, because most clusters have a pod with such a role. That pod counts only if
        it is running, and the deletion is recent.
        """
        if self.unreadable:
            return True
        grants_by_account = {}
        for username in self._rbac.bound_usernames:
            namespace = get_service_account_namespace(username)
            name = username.rpartition(":")[2]
            if namespace and (grants := self.list_grants_of_account(namespace, name)):
                grants_by_account[namespace, name] = grants
        list_phases = cache(self._list_phases_of_pods)

        def may_be_operator(account: tuple[str, str], target: HeldObject) -> bool:
            grants = grants_by_account[account]
            if may_update(grants, target, by_wildcard=False):
                return bool(list_phases(*account) - {"Succeeded", "Failed"})
            is_recent = now - target.since < _LONGEST_USUAL_FINALIZER
            counts_by_wildcard = is_recent and may_update(grants, target, by_wildcard=True)
            return counts_by_wildcard and "Running" in list_phases(*account)

        with suppress(KubectlError):
            for target in held:
                if not any(may_be_operator(account, target) for account in grants_by_account):
                    return False
        return True

    def _list_phases_of_pods(self, namespace: str, account: str) -> set[str]:
        path = ObjectLocation("", "v1", "pods", namespace, "").collection_path
        pods = list_all_pages(
            self._cluster, path, fieldSelector=f"spec.serviceAccountName={account}"
        )
        return {get_string(pod, "status", "phase") for pod in pods if not is_terminating(pod)}


def may_update(grants: Iterable[Grant], held: HeldObject, *, by_wildcard: bool) -> bool:
    """Whether the grants allow updating the held object.

    Without `by_wildcard`, a rule counts only if it names the object's API group. `held` may stand
    for objects that could not be read: it then lacks a name, and perhaps a namespace or a group.
    What is unknown matches every grant.
    """
    place = held.place
    counts_all = by_wildcard or place.group == ANY
    counted = [grant for grant in grants if counts_all or place.group in grant.rule.groups]
    is_anywhere = not (place.namespace or place.name)
    for verb in _UPDATING_VERBS:
        for scope in find_permission_scopes(counted, verb, place.group, place.resource):
            has_namespace = is_anywhere or scope.namespace in ("", place.namespace)
            has_name = not (scope.names and place.name) or place.name in scope.names
            if has_namespace and has_name:
                return True
    return False


def _updates_custom_resources(rule: PolicyRule) -> bool:
    # A CRD's group has a dot, unlike the removed group `extensions` that some roles still name.
    others = rule.groups.difference(BUILT_IN_GROUPS)
    is_custom = any(group == ANY or "." in group for group in others)
    return is_custom and not rule.verbs.isdisjoint(_UPDATING_VERBS)


def _binds_accounts(binding: Binding) -> bool:
    """Whether the binding applies to any ServiceAccount, by its name or through a group."""
    has_group = any(group.startswith(_GROUPS_OF_ACCOUNTS) for group in binding.groups)
    return has_group or any(map(get_service_account_namespace, binding.users))
