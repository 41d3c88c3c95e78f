"""Judges the roles and bindings that `undo` writes by who would hold them today.

A binding that was harmless when it was deleted may not be so now. Its agent may have been removed,
or an agent may have started a workload under its ServiceAccount.
"""

from collections.abc import Iterator, Mapping, Sequence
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
    get_name,
    get_namespace,
    get_owner_uids,
    get_string,
    get_uid,
)
from countersign.kube.errors import CountersignError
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
_CANNOT_TELL: Final = (
    "Warning: undo cannot tell whether these roles and bindings make an agent's workload privileged"
)


class GrantChecker:
    """`steps` are those that write."""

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
        """The bindings whose subjects would work without needing approval, each with the reason.

        Raises KubectlError.
        """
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
                if not self._is_registered(build_user(username)):
                    yield username
            for group in set(binding.groups).difference(held.groups):
                if not self._is_registered(_build_member(group)):
                    yield f"the group {group}"
        authors = {
            (entry.username, entry.agents)
            for entry in self._list_entries_by_agents(step.place.namespace)
        }
        for username, agents in authors:
            user = build_user(username)
            if not _applies_to(binding, user) or _applies_to(held, user):
                continue
            if not (self._is_registered(user) or _matches_by_claims(self._access, agents)):
                yield username

    def _is_registered(self, user: UserInfo) -> bool:
        if not self._access.is_readable:
            return False
        return isinstance(self._access.snapshot.directory.identify_user(user), Agent)

    def describe_privileged_workloads(self) -> Iterator[str]:
        """Names the agents' workloads whose ServiceAccounts the steps would make privileged.

        No step depends on the answer, so a failed read yields a warning.
        """
        if not self._steps:
            return
        try:
            if self._access.is_readable:
                yield from self._describe_gains()
            else:
                yield f"{_CANNOT_TELL}: you may not list roles and agents."
        except CountersignError as error:
            yield f"{_CANNOT_TELL}: {error}"

    def _describe_gains(self) -> Iterator[str]:
        try:
            writes = {step.place: step.wanted for step in self._steps}
            after = self._access.find_privileged_accounts_after(writes)
        except MALFORMED_DATA_ERRORS:
            yield f"{_CANNOT_TELL}: one of them is malformed."
            return
        before = self._access.privileged_accounts
        namespaces = {namespace for namespace, _ in after.accounts - before.accounts}
        if ANY in namespaces:
            namespaces = {""}
        for namespace in sorted(namespaces):
            workloads, unreadable = _list_workloads(self._context, namespace)
            gaining = {}
            for place, workload in workloads.items():
                account = (place.namespace, _get_account(workload))
                if after.is_privileged(*account) and not before.is_privileged(*account):
                    gaining[place] = workload
            for place, agent in self._find_agents_of(gaining, namespace).items():
                yield f"This undo makes the ServiceAccount {_get_account(gaining[place])} privileged, and with it {place.display_name}, which the agent {agent} created or changed. Check that workload, or delete it."
            if unreadable:
                yield f"{_CANNOT_TELL}: it could not list {', '.join(unreadable)} in {namespace or 'all namespaces'}."

    def _find_agents_of(
        self, workloads: Mapping[ObjectLocation, JsonObject], namespace: str
    ) -> dict[ObjectLocation, str]:
        """Returns the agent that wrote each workload, if any. The namespace "" means all.

        An agent can give its workload any owner. So an owner hides only what has a copied
        annotation, such as a ReplicaSet, and only if that owner is in the result itself.
        """
        writers = {entry.uid: entry.username for entry in self._list_entries_by_agents(namespace)}
        recorded = writers.keys() & map(get_uid, workloads.values())
        agents = {}
        for place, workload in workloads.items():
            creator = get_string(workload, "metadata", "annotations", ANNOTATION_CREATED_BY)
            is_by_agent = creator and not creator.startswith(PERSON_PREFIX)
            if get_uid(workload) in recorded:
                agents[place] = writers[get_uid(workload)]
            elif is_by_agent and recorded.isdisjoint(get_owner_uids(workload)):
                agents[place] = creator
        return agents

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
) -> tuple[dict[ObjectLocation, JsonObject], list[str]]:
    """Returns the workloads, and the resources that could not be listed."""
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
                    workloads[place] = workload
            except KubectlError:
                unreadable.append(resource)
    return workloads, unreadable


def _get_account(workload: JsonObject) -> str:
    return get_string(get_pod_spec(workload), "serviceAccountName") or "default"


def build_user(username: str) -> UserInfo:
    if namespace := get_service_account_namespace(username):
        return UserInfo(username, groups=build_service_account_groups(namespace))
    return UserInfo(username)


def _build_member(group: str) -> UserInfo:
    """A user who is an agent only if every member of the group is."""
    if group.startswith(_ACCOUNTS_GROUP_PREFIX):
        namespace = group.removeprefix(_ACCOUNTS_GROUP_PREFIX)
        return build_user(f"{SERVICE_ACCOUNT_PREFIX}{namespace}:{ANY}")
    return UserInfo("", groups=frozenset({group}))


def _applies_to(binding: Binding, user: UserInfo) -> bool:
    return user.username in binding.users or not user.groups.isdisjoint(binding.groups)


def _matches_by_claims(access: LiveAccess, agents: Sequence[str]) -> bool:
    """Whether one of these agents is still recognised by groups or `extra`, which no entry has."""
    if not access.is_readable:
        return False
    identities = filter(None, map(access.snapshot.identities.get, agents))
    subjects = [subject for identity in identities for subject in identity.subjects]
    return any(
        subject.kind is SubjectKind.GROUP or subject.groups or subject.extra for subject in subjects
    )
