"""Judges the roles and bindings that `undo` writes by who would hold them today.

A binding that was harmless when it was deleted may not be so now. Its agent may have been removed,
or an agent may have started a workload under its ServiceAccount.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

from countersign.api.names import ANNOTATION_CREATED_BY, PERSON_PREFIX, RBAC
from countersign.api.types import SubjectKind
from countersign.cli.agent_setup import AGENT_ROLE
from countersign.cli.kubectl import KubectlError
from countersign.decision.identify import (
    SERVICE_ACCOUNT_PREFIX,
    Agent,
    get_service_account_namespace,
)
from countersign.decision.request import UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.compare import is_regenerated
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.access import LiveAccess
from countersign.features.undo.cli.read.claims import get_pod_spec
from countersign.features.undo.cli.read.history import EVERYTHING, History, build_scope
from countersign.features.undo.cli.read.live import list_all_pages
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation
from countersign.features.undo.history.validation import MALFORMED_DATA_ERRORS
from countersign.kube.document import JsonObject, get_name, get_namespace, get_string, get_uid
from countersign.presentation.printable import sanitize_line
from countersign.rbac import objects
from countersign.rbac.assess import build_service_account_groups
from countersign.rbac.evaluate import ANY, Binding, RoleRef

_AGENT_ROLES: Final = frozenset(
    RoleRef("", AGENT_ROLE + suffix) for suffix in ("", "-builtin", "-secrets")
)
_ACCOUNTS_GROUP_PREFIX: Final = "system:serviceaccounts:"
_WORKLOADS: Final = {
    "": ("pods", "replicationcontrollers"),
    "apps": ("daemonsets", "deployments", "replicasets", "statefulsets"),
    "batch": ("cronjobs", "jobs"),
}


class GrantChecker:
    """`steps` are those that write. The methods raise KubectlError."""

    def __init__(
        self, context: Context, history: History, access: LiveAccess, steps: Sequence[UndoStep]
    ) -> None:
        self._context = context
        self._history = history
        self._access = access
        self._steps = [
            step
            for step in steps
            if step.place.group == RBAC and step.place.resource in objects.COLLECTIONS
            if step.action is not UndoAction.DELETE
        ]
        self._entries_by_namespace: dict[str, list[HistoryEntry]] = {}

    def find_bindings_of_removed_agents(self) -> dict[ObjectLocation, str]:
        """The bindings whose subjects would work without needing approval, each with the reason."""
        found = {}
        for step in self._steps:
            if step.place.resource not in objects.BINDINGS:
                continue
            # A malformed binding is forged, so it gets the question anyway (privileges.py).
            with suppress(*MALFORMED_DATA_ERRORS):
                if subjects := sorted(set(self._list_removed_agents(step))):
                    found[step.place] = self._explain_removal(sanitize_line(", ".join(subjects)))
        return found

    def _explain_removal(self, subjects: str) -> str:
        if not self._access.is_readable:
            return f"you may not list roles and agents, so it is unknown whether {subjects} is still an agent"
        return f"it gives an agent's permissions to {subjects}, which is not a registered agent now, so its deletions may need no approval"

    def _list_removed_agents(self, step: UndoStep) -> Iterator[str]:
        binding = objects.parse_binding(step.wanted)
        held = objects.parse_binding(step.live)
        if held.role != binding.role:
            held = Binding(binding.namespace, binding.name, binding.role)
        if binding.role in _AGENT_ROLES:
            for username in set(binding.users).difference(held.users):
                if not self._is_registered(_build_user(username)):
                    yield username
            for group in set(binding.groups).difference(held.groups):
                if not self._is_registered(_build_member(group)):
                    yield f"the group {group}"
        authors = {
            (entry.username, entry.agents)
            for entry in self._list_entries_by_agents(step.place.namespace)
        }
        for username, agents in authors:
            user = _build_user(username)
            if not _applies_to(binding, user) or _applies_to(held, user):
                continue
            if not (self._is_registered(user) or _matches_by_claims(self._access.snapshot, agents)):
                yield username

    def _is_registered(self, user: UserInfo) -> bool:
        return isinstance(self._access.snapshot.directory.identify_user(user), Agent)

    def describe_privileged_workloads(self) -> list[str]:
        """Names the agents' workloads whose ServiceAccounts the steps would make privileged."""
        if not (self._steps and self._access.is_readable):
            return []
        try:
            writes = {step.place: step.wanted for step in self._steps}
            after = self._access.find_privileged_accounts_after(writes)
        except MALFORMED_DATA_ERRORS:
            return []
        before = self._access.privileged_accounts
        namespaces = {namespace for namespace, _ in after.accounts - before.accounts}
        if ANY in namespaces:
            namespaces = {""}
        lines = []
        for namespace in sorted(namespaces):
            for place, workload, agent in self._list_agents_workloads(namespace):
                account = get_string(get_pod_spec(workload), "serviceAccountName") or "default"
                key = (place.namespace, account)
                if after.is_privileged(*key) and not before.is_privileged(*key):
                    line = f"This undo would make the ServiceAccount {account} privileged, and with it {place.display_name}, which the agent {agent} created or changed. Check that workload, or delete it first."
                    lines.append(sanitize_line(line))
        return lines

    def _list_agents_workloads(
        self, namespace: str
    ) -> Iterator[tuple[ObjectLocation, JsonObject, str]]:
        """Yields each with its agent. The namespace "" means all."""
        writers = {entry.uid: entry.username for entry in self._list_entries_by_agents(namespace)}
        for place, workload in _list_workloads(self._context, namespace):
            creator = get_string(workload, "metadata", "annotations", ANNOTATION_CREATED_BY)
            if creator and not creator.startswith(PERSON_PREFIX):
                yield place, workload, creator
            elif writer := writers.get(get_uid(workload)):
                yield place, workload, writer

    def _list_entries_by_agents(self, namespace: str) -> list[HistoryEntry]:
        """The namespace "" means all, since a ClusterRoleBinding applies everywhere."""
        if namespace not in self._entries_by_namespace:
            scope = build_scope([namespace]) if namespace else EVERYTHING
            self._history = self._context.reader.widen(self._history, scope)
            self._history.check_readable()
            entries = self._history.list_ordinary_entries(scope)
            self._entries_by_namespace[namespace] = [entry for entry in entries if entry.agents]
        return self._entries_by_namespace[namespace]


def _list_workloads(
    context: Context, namespace: str
) -> Iterator[tuple[ObjectLocation, JsonObject]]:
    """Leaves out the kinds that the user may not list."""
    for group, resources in _WORKLOADS.items():
        for resource in resources:
            kind = ObjectLocation(group, "v1", resource, namespace, "")
            try:
                for workload in list_all_pages(context.cluster, kind.collection_path):
                    place = kind._replace(
                        namespace=get_namespace(workload), name=get_name(workload)
                    )
                    if not is_regenerated(place, workload):
                        yield place, workload
            except KubectlError as error:
                if not error.is_forbidden:
                    raise


def _build_user(username: str) -> UserInfo:
    if namespace := get_service_account_namespace(username):
        return UserInfo(username, groups=build_service_account_groups(namespace))
    return UserInfo(username)


def _build_member(group: str) -> UserInfo:
    """A user who is an agent only if every member of the group is."""
    if group.startswith(_ACCOUNTS_GROUP_PREFIX):
        namespace = group.removeprefix(_ACCOUNTS_GROUP_PREFIX)
        return _build_user(f"{SERVICE_ACCOUNT_PREFIX}{namespace}:{ANY}")
    return UserInfo("", groups=frozenset({group}))


def _applies_to(binding: Binding, user: UserInfo) -> bool:
    return user.username in binding.users or not user.groups.isdisjoint(binding.groups)


def _matches_by_claims(snapshot: Snapshot, agents: Sequence[str]) -> bool:
    """Whether one of these agents is still recognised by groups or `extra`, which no entry has."""
    identities = filter(None, map(snapshot.identities.get, agents))
    subjects = [subject for identity in identities for subject in identity.subjects]
    return any(
        subject.kind is SubjectKind.GROUP or subject.groups or subject.extra for subject in subjects
    )
