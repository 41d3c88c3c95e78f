"""Judges the roles and bindings that `undo` writes by who would hold them today.

A binding that was harmless when it was deleted may not be so now. Its agent may have been removed,
or an agent may have started or changed a pod under its ServiceAccount. Nothing tells reliably whose
code a pod runs, so `undo` names all pods and workloads that would gain privileged permissions.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from countersign.api.names import RBAC
from countersign.api.types import Subject, SubjectKind
from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.registering.agent_setup import AGENT_ROLE
from countersign.decision.identify import (
    SERVICE_ACCOUNT_PREFIX,
    Agent,
    get_service_account_namespace,
)
from countersign.decision.request import UserInfo
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.access import LiveAccess
from countersign.features.undo.cli.read.claims import get_pod_spec
from countersign.features.undo.cli.read.history import EVERYTHING, History, build_scope
from countersign.features.undo.cli.read.live import list_all_pages
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation
from countersign.features.undo.history.validation import MALFORMED_DATA_ERRORS
from countersign.kube.document import (
    JsonObject,
    get_alteration,
    get_name,
    get_namespace,
    get_string,
)
from countersign.kube.errors import CountersignError
from countersign.presentation.printable import sanitize_line
from countersign.rbac import objects
from countersign.rbac.assess import build_service_account_groups
from countersign.rbac.evaluate import ANY, Binding, RoleRef
from countersign.rbac.privileged_accounts import NamespacedName, PrivilegedAccounts

_AGENT_ROLES: Final = frozenset(
    RoleRef("", AGENT_ROLE + suffix) for suffix in ("", "-builtin", "-secrets")
)
_ACCOUNTS_GROUP_PREFIX: Final = "system:serviceaccounts:"
_WORKLOADS: Final = {
    "": ("pods", "replicationcontrollers"),
    "apps": ("daemonsets", "deployments", "replicasets", "statefulsets"),
    "batch": ("cronjobs", "jobs"),
}
_CANNOT_TELL: Final = "Warning: undo cannot tell which pods would gain privileged permissions"


class GrantChecker:
    """Finds who would gain permissions through `steps`, which are the plan's steps that write."""

    def __init__(
        self, context: Context, history: History, access: LiveAccess, steps: Sequence[UndoStep]
    ) -> None:
        self._context = context
        self._history = history
        self._access = access
        self._rbac_steps: list[UndoStep] = []
        self._restored_accounts: set[NamespacedName] = set()
        for step in steps:
            place = step.place
            is_rbac = place.group == RBAC and place.resource in objects.COLLECTIONS
            if is_rbac and step.action is not UndoAction.DELETE:
                self._rbac_steps.append(step)
            if place.qualified_resource == "serviceaccounts" and step.action is UndoAction.RESTORE:
                self._restored_accounts.add((place.namespace, place.name))
        self._entries_by_namespace: dict[str, list[HistoryEntry]] = {}

    def find_bindings_of_removed_agents(self) -> dict[ObjectLocation, str]:
        """Returns the bindings that would let a former agent work without approval, with reasons.

        Raises KubectlError.
        """
        reasons = {}
        for step in self._rbac_steps:
            if step.place.resource not in objects.BINDINGS:
                continue
            # A malformed binding is forged, so it gets the question anyway (privileges.py).
            with suppress(*MALFORMED_DATA_ERRORS):
                if subjects := sorted(set(self._list_removed_agents(step))):
                    reasons[step.place] = self._explain_removal(sanitize_line(", ".join(subjects)))
        return reasons

    def _explain_removal(self, subjects: str) -> str:
        if not self._access.is_readable:
            return (
                "you may not list roles and agents, "
                f"so it is unknown whether {subjects} is still an agent"
            )
        return (
            f"it gives an agent's permissions to {subjects}, which is not a registered agent now, "
            "so its deletions may need no approval"
        )

    def _list_removed_agents(self, step: UndoStep) -> Iterator[str]:
        """Yields the subjects that the step newly binds, and that seem to be former agents.

        Such a subject is not registered now, but gets an agent's role, or has entries as an agent.
        """
        binding = objects.parse_binding(step.wanted)
        live = objects.parse_binding(step.live)
        if live.role != binding.role:  # Then no subject has this role through the binding yet.
            live = Binding(binding.namespace, binding.name, binding.role)
        if binding.role in _AGENT_ROLES:
            for username in set(binding.users).difference(live.users):
                if not self._is_registered(build_user(username)):
                    yield username
            for group in set(binding.groups).difference(live.groups):
                if not self._is_registered(_build_member(group)):
                    yield f"the group {group}"
        # Whatever the role is, look for users whom the history shows as agents.
        entries = self._list_entries_by_agents(step.place.namespace)
        authors = {(entry.username, entry.agents) for entry in entries}
        for username, agents in authors:
            user = build_user(username)
            if not _applies_to(binding, user) or _applies_to(live, user):
                continue
            if not (self._is_registered(user) or _uses_groups_or_extra(self._access, agents)):
                yield username

    def _is_registered(self, user: UserInfo) -> bool:
        if not self._access.is_readable:
            return False
        return isinstance(self._access.snapshot.directory.identify_user(user), Agent)

    def describe_privileged_workloads(self) -> Iterator[str]:
        """Names every pod and workload to which the steps would give privileged permissions.

        No step depends on the answer, so a failed read yields a warning.
        """
        if not (self._rbac_steps or self._restored_accounts):
            return
        try:
            if self._access.is_readable:
                yield from self._describe_gains()
            else:
                yield f"{_CANNOT_TELL}: you may not list roles and agents."
        except CountersignError as error:
            yield f"{_CANNOT_TELL}: {error}"

    def _describe_gains(self) -> Iterator[str]:
        """Finds the ServiceAccounts that would gain privileges, and describes their workloads."""
        writes = {step.place: step.wanted for step in self._rbac_steps}
        try:
            after = self._access.find_privileged_accounts_after(writes)
            accounts = self._access.find_accounts_with_new_rules(writes, after)
        except MALFORMED_DATA_ERRORS:
            yield f"{_CANNOT_TELL}: a role or binding is malformed."
            return
        accounts |= after.accounts - self._access.privileged_accounts.accounts
        # A restored ServiceAccount regains the permissions of the bindings that have survived it.
        accounts |= {
            account for account in self._restored_accounts if after.is_privileged(*account)
        }
        yield from self._describe_workloads(accounts, after)

    def _describe_workloads(
        self, accounts: set[NamespacedName], after: PrivilegedAccounts
    ) -> Iterator[str]:
        """Yields lines for the workloads of the accounts that are privileged `after` the undo."""
        # Unlike `in accounts`, this test also matches `*` as a namespace or a name.
        is_in_accounts = PrivilegedAccounts(accounts=frozenset(accounts)).is_privileged
        namespaces = {namespace for namespace, _ in accounts}
        if ANY in namespaces:
            namespaces = {""}  # One list covers all namespaces.
        lines = []
        warnings = []
        for namespace in sorted(namespaces):
            workloads, unreadable = _list_workloads(self._context, namespace)
            for place, account in workloads.items():
                if account is None:
                    lines.append(f"  {place.display_name} (its ServiceAccount cannot be read)")
                elif is_in_accounts(*account) and after.is_privileged(*account):
                    lines.append(f"  {place.display_name} (ServiceAccount {account[1]})")
            if unreadable:
                warnings.append(
                    f"{_CANNOT_TELL}: it could not list {', '.join(unreadable)} "
                    f"in {namespace or 'all namespaces'}."
                )
        if lines:
            yield (
                "This undo gives privileged permissions to these pods and workloads. "
                "An agent may have created or changed any of them, "
                "so check what they run, or delete them:"
            )
        yield from lines
        yield from warnings

    def _list_entries_by_agents(self, namespace: str) -> list[HistoryEntry]:
        """Returns the entries of agents in a namespace, or in all for "" (a ClusterRoleBinding)."""
        if namespace not in self._entries_by_namespace:
            scope = build_scope([namespace]) if namespace else EVERYTHING
            self._history = self._context.reader.widen(self._history, scope)
            self._history.check_readable()
            entries = self._history.list_ordinary_entries(scope)
            self._entries_by_namespace[namespace] = [entry for entry in entries if entry.agents]
        return self._entries_by_namespace[namespace]


class _Workloads(NamedTuple):
    accounts: dict[ObjectLocation, NamespacedName | None]
    unreadable_resources: list[str]


def _list_workloads(context: Context, namespace: str) -> _Workloads:
    """Returns each workload's ServiceAccount if known, and the resources that cannot be listed."""
    workloads = {}
    unreadable = []
    for group, resources in _WORKLOADS.items():
        for resource in resources:
            kind = ObjectLocation(group, "v1", resource, namespace, "")
            try:
                for workload in list_all_pages(context.cluster, kind.collection_path):
                    place = kind._replace(
                        namespace=get_namespace(workload), name=get_name(workload)
                    )
                    workloads[place] = _get_account(workload)
            except KubectlError:
                unreadable.append(resource)
    return _Workloads(workloads, unreadable)


def _get_account(workload: JsonObject) -> NamespacedName | None:
    """Returns the workload's ServiceAccount, or None if it is unknown.

    An *altered* object has lost fields when it was decoded, as when it was nested too deeply.
    """
    name = get_string(get_pod_spec(workload), "serviceAccountName")
    if get_alteration(workload) and not name:
        return None
    return get_namespace(workload), name or "default"


def build_user(username: str) -> UserInfo:
    if namespace := get_service_account_namespace(username):
        return UserInfo(username, groups=build_service_account_groups(namespace))
    return UserInfo(username)


def _build_member(group: str) -> UserInfo:
    """Returns a made-up member of the group, who is an agent only if every member is."""
    if group.startswith(_ACCOUNTS_GROUP_PREFIX):
        namespace = group.removeprefix(_ACCOUNTS_GROUP_PREFIX)
        return build_user(f"{SERVICE_ACCOUNT_PREFIX}{namespace}:{ANY}")
    return UserInfo("", groups=frozenset({group}))


def _applies_to(binding: Binding, user: UserInfo) -> bool:
    return user.username in binding.users or not user.groups.isdisjoint(binding.groups)


def _uses_groups_or_extra(access: LiveAccess, agents: Sequence[str]) -> bool:
    """Whether one of the agents is registered by a user's groups or `extra` fields.

    Entries store neither, so `_is_registered` cannot recognise such an agent from an entry.
    """
    if not access.is_readable:
        return False
    subjects: list[Subject] = []
    for agent in agents:
        if identity := access.snapshot.identities.get(agent):
            subjects += identity.subjects
    return any(
        subject.kind is SubjectKind.GROUP or subject.groups or subject.extra for subject in subjects
    )
