"""Determines which environments require approval for a protected change by a given requester.

There are two steps. A `find_environments_…` function finds the environments that cover the change.
`select_applicable_environments` then keeps those that require approval from this requester.
"""

from dataclasses import dataclass, replace

from countersign.api.cloud import CloudAccount
from countersign.api.finalizers import list_protecting_finalizers
from countersign.api.helm import parse_record_name
from countersign.api.names import ANNOTATION_ENVIRONMENTS, LABEL_HISTORY, LABEL_KEPT
from countersign.api.protected_kinds import (
    CRDS,
    DATA_KINDS,
    NAMESPACES,
    RUNNING_KINDS,
    SHARED_INFRASTRUCTURE_KINDS,
)
from countersign.api.types import (
    Losses,
    Mode,
    Namespace,
    Profile,
    Protect,
    ProtectedEnvironment,
    ProtectFrom,
    Reviewer,
)
from countersign.decision.classify import Deletion, NamespaceRelabel
from countersign.decision.identify import Actor, Agent, Human, Machine, subject_matches_user_exactly
from countersign.decision.request import Request, UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.kube.errors import UnknownNamespaceError

type Environments = tuple[ProtectedEnvironment, ...]


@dataclass(frozen=True, slots=True)
class ApplicableEnvironments:
    environments: Environments
    """The environments that require approval for the change."""
    excepted: Environments
    """The environments that would require approval too, but list the requester in `except`."""


def add_protecting_finalizers(
    deletion: Deletion, request: Request, who: Actor, snapshot: Snapshot
) -> Deletion:
    """A finalizer protects a custom resource only from agents."""
    if not isinstance(who, Agent):
        return deletion
    exempt = snapshot.exempt_finalizers
    finalizers = list_protecting_finalizers(deletion.kind, request.old_object, exempt)
    return replace(deletion, finalizers=finalizers)


def find_environments_for_deletion(
    deletion: Deletion,
    snapshot: Snapshot,
    who: Actor,
    profile: Profile = Profile.STANDARD,
    losses: Losses | None = None,
) -> Environments:
    """The environments that cover a deletion by this requester.

    A namespace is covered by the environments that select it. An object in a namespace is covered
    by all of those if its deletion destroys data, and otherwise by those that protect its kind.
    The ConfigMaps that store data for `undo` have a rule of their own when a person deletes them.

    `losses` are the target's, or None if they were not counted. Raises UnknownNamespaceError, a
    CannotDecideError, if the snapshot lacks the namespace that contains the target.
    """
    target = deletion.target
    kind = deletion.kind
    if kind == NAMESPACES:
        return snapshot.covering.find_for_namespace(target.name, deletion.labels)
    if isinstance(who, Human) and _is_undo_data(deletion):
        return _find_environments_for_undo_data(deletion, snapshot)

    # Every environment protects data. Each one chooses which other kinds it protects.
    deleted_kinds = set() if _is_outdated_helm_record(deletion) else {kind}
    if losses is not None:
        deleted_kinds.update(workload.kind for workload in losses.workloads)
    destroys_data = (
        bool(deletion.finalizers)
        or not deleted_kinds.isdisjoint(DATA_KINDS)
        or _may_destroy_volumes(losses)
    )
    stops_workloads = not deleted_kinds.isdisjoint(RUNNING_KINDS)
    if kind in SHARED_INFRASTRUCTURE_KINDS and isinstance(who, Agent):
        stops_workloads = True  # Workloads may depend on a node, or on a class like StorageClass.

    def protects_kind(environment: ProtectedEnvironment) -> bool:
        if not deleted_kinds.isdisjoint(environment.resources):
            return True
        return stops_workloads and are_workloads_protected(environment, who, profile)

    if target.namespace:
        covering = _find_namespace_environments(deletion.protecting_namespace, snapshot)
        if destroys_data:
            return covering
        return tuple(filter(protects_kind, covering))

    # The target is cluster-scoped, so any environment may protect its kind.
    if kind == CRDS:
        return _find_environments_for_crd(target.name, snapshot)
    if not destroys_data:
        return tuple(filter(protects_kind, snapshot.environments.values()))

    # Data is also protected by `default`, and by the environments of the namespaces that lose it.
    losing_data = _find_namespaces_losing_data(deletion, losses, snapshot)
    found = tuple(
        environment
        for environment in snapshot.environments.values()
        if protects_kind(environment) or _covers_any_namespace(environment, losing_data)
    )
    return _add_default_environment(found, snapshot)


def _is_outdated_helm_record(deletion: Deletion) -> bool:
    """Whether it is a record that Helm deletes in ordinary upgrades, or after an uninstallation."""
    target = deletion.target
    record = parse_record_name(str(target.kind), target.namespace, target.name)
    return bool(record.release) and deletion.labels.get("status", "deployed") != "deployed"


def _covers_any_namespace(environment: ProtectedEnvironment, namespaces: list[Namespace]) -> bool:
    return any(
        environment.covers_namespace(namespace.meta.name, namespace.labels)
        for namespace in namespaces
    )


def _may_destroy_volumes(losses: Losses | None) -> bool:
    if losses is None:
        # A live read counts the losses before a deletion is allowed. A scale to zero has none.
        return False
    if losses.volumes is None:
        return True  # Counting has given no number, so assume that there is data.
    return losses.volumes > 0


def _is_undo_data(deletion: Deletion) -> bool:
    """Whether the target is a ConfigMap that stores data for `undo`, which `discard` deletes."""
    if str(deletion.kind) != "configmaps":
        return False
    return LABEL_KEPT in deletion.labels or LABEL_HISTORY in deletion.labels


def _find_environments_for_undo_data(deletion: Deletion, snapshot: Snapshot) -> Environments:
    """`default`, the environments in `ANNOTATION_ENVIRONMENTS`, and those that list ConfigMaps."""
    named = deletion.annotations.get(ANNOTATION_ENVIRONMENTS, "").split(",")
    found = tuple(
        each
        for each in snapshot.environments.values()
        if each.meta.name in named or deletion.kind in each.resources
    )
    return _add_default_environment(found, snapshot)


def _find_environments_for_crd(name: str, snapshot: Snapshot) -> Environments:
    """The environment `default`, and those that list the kind whose objects go with the CRD.

    If the kind is known to own data, all environments apply.
    """
    found = tuple(
        each
        for each in snapshot.environments.values()
        if any(str(kind) == name for kind in (*DATA_KINDS, *each.resources))
    )
    return _add_default_environment(found, snapshot)


def _find_namespaces_losing_data(
    deletion: Deletion, losses: Losses | None, snapshot: Snapshot
) -> list[Namespace]:
    """The namespaces whose data is deleted with a cluster-scoped target, and those that it owns."""
    names = {deletion.protecting_namespace}
    if losses is not None:
        names.update(losses.namespaces)
    return [
        each
        for each in snapshot.namespaces.values()
        if each.meta.name in names or deletion.target.uid in each.owners
    ]


def find_environments_exited_by_label_change(
    relabel: NamespaceRelabel, snapshot: Snapshot
) -> Environments:
    """The environments that a namespace's new labels leave (invariant "removing protection")."""
    name = relabel.target.name
    before = snapshot.covering.find_for_namespace(name, relabel.before)
    return tuple(each for each in before if not each.covers_namespace(name, relabel.after))


def find_environments_for_access(namespace: str, snapshot: Snapshot) -> Environments:
    """The environments that cover an `AccessRequest`, such as the use of a ServiceAccount.

    These are the namespace's environments, if one of them enforces; else `default`, if it enforces;
    else all environments. Those that list a cloud account in the namespace are added.
    """
    found = _find_namespace_environments(namespace, snapshot)
    if not _does_any_enforce(found):
        found = _add_default_environment((), snapshot)
    if not _does_any_enforce(found):
        found = tuple(snapshot.environments.values())
    with_account = find_environments_with_cloud_account(namespace, snapshot)
    return found + tuple(each for each in with_account if each not in found)


def find_environments_for_write_access(
    namespace: str, who: Actor, snapshot: Snapshot
) -> Environments:
    """The environments whose `agentWrites` applies. Raises UnknownNamespaceError."""
    if not isinstance(who, Agent) or namespace == "kube-system":
        return ()
    covering = _find_namespace_environments(namespace, snapshot)
    return tuple(each for each in covering if each.requires_write_access)


def find_environments_of_place(namespace: str, snapshot: Snapshot) -> Environments:
    """Those that cover the namespace. For "", or one that is not cached, that is `default`."""
    if namespace in snapshot.namespaces:
        return _find_namespace_environments(namespace, snapshot)
    return _add_default_environment((), snapshot)


def is_enforced_in(namespace: str, snapshot: Snapshot) -> bool:
    return _does_any_enforce(find_environments_of_place(namespace, snapshot))


def _does_any_enforce(environments: Environments) -> bool:
    return any(each.mode is Mode.ENFORCE for each in environments)


def find_environments_with_cloud_account(
    namespace: str, snapshot: Snapshot, name: str = ""
) -> Environments:
    """The environments that require approval for this cloud account.

    Without a name, any cloud account in the namespace counts.
    """
    with_any = (each for each in snapshot.environments.values() if each.cloud_accounts)
    return tuple(
        environment
        for environment in with_any
        if any(
            each.namespace == namespace and name in ("", each.name)
            for each in environment.protected_cloud_accounts
        )
    )


def find_protected_cloud_accounts(
    namespace: str, account_name: str, snapshot: Snapshot
) -> list[CloudAccount]:
    """The environments' entries for one cloud account that require approval."""
    return [
        each
        for environment in find_environments_with_cloud_account(namespace, snapshot)
        for each in environment.protected_cloud_accounts
        if (each.namespace, each.name) == (namespace, account_name)
    ]


def select_applicable_environments(
    environments: Environments, who: Actor, user: UserInfo
) -> ApplicableEnvironments:
    """Select the environments that require approval from this requester, or exempt it."""
    requiring = []
    excepted = []
    for environment in environments:
        if not does_actor_need_approval(environment.protect_from, who):
            continue
        if _is_exempt_from_environment(environment, who, user):
            excepted.append(environment)
        else:
            requiring.append(environment)
    return ApplicableEnvironments(tuple(requiring), tuple(excepted))


def does_actor_need_approval(protect_from: ProtectFrom, who: Actor) -> bool:
    match who:
        case Agent():
            return True
        case Human():
            return protect_from in (ProtectFrom.PEOPLE, ProtectFrom.EVERYONE)
        case Machine(builtin=builtin):
            return protect_from is ProtectFrom.EVERYONE and not builtin


def are_workloads_protected(
    environment: ProtectedEnvironment, who: Actor, profile: Profile
) -> bool:
    """Whether this requester needs approval to delete workloads, and their Services and routes.

    Machines do not, because they replace these objects routinely. An object that owns data, or
    whose kind the environment lists, is protected whatever this returns.
    """
    match who:
        case Agent():
            return environment.protect is Protect.EVERYTHING or profile is Profile.HARDENED
        case Human():
            return environment.protect is Protect.EVERYTHING
        case Machine():
            return False


def find_reviewer_environments(
    reviewer: Reviewer, snapshot: Snapshot, *, for_self_confirmation: bool = False
) -> Environments:
    """The environments for which this Reviewer could approve, and `default` if it exists.

    With `for_self_confirmation`, also those that accept confirmations, regardless of teams.
    """
    return tuple(
        environment
        for environment in snapshot.environments.values()
        if environment is snapshot.default_environment
        or (for_self_confirmation and environment.people_confirm)
        or not environment.approvals.teams
        or any(team in environment.approvals.teams for team in reviewer.teams)
    )


def _find_namespace_environments(namespace: str, snapshot: Snapshot) -> Environments:
    known = snapshot.namespaces.get(namespace)
    if known is None:
        raise UnknownNamespaceError(namespace)
    return snapshot.covering.find_for_namespace(namespace, known.labels)


def _add_default_environment(environments: Environments, snapshot: Snapshot) -> Environments:
    default = snapshot.default_environment
    if default is None or default in environments:
        return environments
    return (default, *environments)


def _is_exempt_from_environment(
    environment: ProtectedEnvironment, who: Actor, user: UserInfo
) -> bool:
    match who:
        case Agent():
            return False
        case Human() | Machine():
            return any(
                subject_matches_user_exactly(subject, user) for subject in environment.exceptions
            )
