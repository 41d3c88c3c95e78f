"""Determines which environments require approval for a protected change by a given requester."""

from dataclasses import dataclass
from typing import TypeAlias

from countersign.api.cloud import CloudAccount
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
    Profile,
    Protect,
    ProtectedEnvironment,
    ProtectFrom,
    Reviewer,
)
from countersign.decision.classify import Deletion, NamespaceRelabel
from countersign.decision.identify import Actor, Agent, Human, Machine, subject_matches_user_exactly
from countersign.decision.request import UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.kube.errors import UnknownNamespaceError

Environments: TypeAlias = tuple[ProtectedEnvironment, ...]


@dataclass(frozen=True, slots=True)
class ApplicableEnvironments:
    environments: Environments
    """The environments that require approval for the change."""
    excepted: Environments
    """The environments that would require approval too, but list the requester in `except`."""


def find_environments_for_deletion(
    deletion: Deletion,
    snapshot: Snapshot,
    who: Actor,
    profile: Profile = Profile.STANDARD,
    losses: Losses | None = None,
) -> Environments:
    """The environments that apply to a deletion by this requester.

    Raises CannotDecideError if a namespace's labels are unknown.

    `losses` are the target's, or None if they were not counted.
    """
    everything, kind = snapshot.environments.values(), deletion.kind
    if kind == NAMESPACES:
        return snapshot.covering.find_for_namespace(deletion.target.name, deletion.labels)
    if (
        str(kind) == "configmaps"
        and isinstance(who, Human)
        and not deletion.labels.keys().isdisjoint((LABEL_KEPT, LABEL_HISTORY))
    ):
        # This ConfigMap stores data for `undo`, and the `discard` command deletes it. Its
        # annotation names the environments that protect it.
        retaining_environments = deletion.annotations.get(ANNOTATION_ENVIRONMENTS, "").split(",")
        return _add_default_environment(
            tuple(
                e
                for e in everything
                if e.meta.name in retaining_environments or kind in e.resources
            ),
            snapshot,
        )
    takes_data = kind in DATA_KINDS or (losses is not None and losses.volumes != 0)
    kinds = {kind, *(each.kind for each in (losses.workloads if losses else ()))}
    runs = not kinds.isdisjoint(RUNNING_KINDS) or (
        kind in SHARED_INFRASTRUCTURE_KINDS and isinstance(who, Agent)
    )

    def protects_kind(environment: ProtectedEnvironment) -> bool:
        return not kinds.isdisjoint(environment.resources) or (
            runs and are_workloads_protected(environment, who, profile)
        )

    def applies_to_deletion(environment: ProtectedEnvironment) -> bool:
        return takes_data or protects_kind(environment)

    if deletion.target.namespace:
        return tuple(
            filter(
                applies_to_deletion,
                _find_namespace_environments(deletion.protecting_namespace, snapshot),
            )
        )
    if kind == CRDS:
        defining = (
            e
            for e in everything
            if any(str(each) == deletion.target.name for each in (*DATA_KINDS, *e.resources))
        )
        return _add_default_environment(tuple(defining), snapshot)
    if takes_data:
        named = {deletion.protecting_namespace, *(losses.namespaces if losses else ())}
        affected = [
            each
            for each in snapshot.namespaces.values()
            if each.meta.name in named or deletion.target.uid in each.owners
        ]
        touched = (
            e
            for e in everything
            if protects_kind(e)
            or any(e.covers_namespace(each.meta.name, each.labels) for each in affected)
        )
        return _add_default_environment(tuple(touched), snapshot)
    return tuple(filter(applies_to_deletion, everything))


def find_environments_exited_by_label_change(
    namespace_label_change: NamespaceRelabel, snapshot: Snapshot
) -> Environments:
    """The environments that a namespace would leave because of its new labels (invariant 10)."""
    name = namespace_label_change.target.name
    return tuple(
        e
        for e in snapshot.covering.find_for_namespace(name, namespace_label_change.before)
        if not e.covers_namespace(name, namespace_label_change.after)
    )


def find_environments_for_service_account_use(namespace: str, snapshot: Snapshot) -> Environments:
    """The environments whose reviewers approve the use of a ServiceAccount: those of its namespace,
    else `default`, else all that enforce.

    Those that list a cloud account in the namespace are added.
    """
    everything = tuple(snapshot.environments.values())
    choices = (
        _find_namespace_environments(namespace, snapshot),
        _add_default_environment((), snapshot),
    )
    found = next(
        (each for each in choices if any(e.mode is Mode.ENFORCE for e in each)), everything
    )
    return (
        *found,
        *(e for e in find_environments_with_cloud_account(namespace, snapshot) if e not in found),
    )


def find_environments_with_cloud_account(
    namespace: str, snapshot: Snapshot, name: str = ""
) -> Environments:
    """The environments that require approval for this cloud account or, without a name, for any
    cloud account in the namespace.
    """
    with_any = (e for e in snapshot.environments.values() if e.cloud_accounts)
    return tuple(
        e
        for e in with_any
        if any(
            each.namespace == namespace and name in ("", each.name)
            for each in e.protected_cloud_accounts
        )
    )


def find_protected_cloud_accounts(
    namespace: str, account_name: str, snapshot: Snapshot
) -> list[CloudAccount]:
    """The environments' entries for one cloud account that require approval."""
    return [
        each
        for e in find_environments_with_cloud_account(namespace, snapshot)
        for each in e.protected_cloud_accounts
        if (each.namespace, each.name) == (namespace, account_name)
    ]


def select_applicable_environments(
    environments: Environments, who: Actor, user: UserInfo
) -> ApplicableEnvironments:
    """Selects the environments that require approval from this requester, and those that exempt the
    requester.
    """
    barring = tuple(e for e in environments if does_actor_need_approval(e.protect_from, who))
    excepted = tuple(e for e in barring if _is_exempt_from_environment(e, who, user))
    return ApplicableEnvironments(
        tuple(environment for environment in barring if environment not in excepted), excepted
    )


def does_actor_need_approval(protection_level: ProtectFrom, who: Actor) -> bool:
    match who:
        case Agent():
            return True
        case Human():
            return protection_level in (ProtectFrom.PEOPLE, ProtectFrom.EVERYONE)
        case Machine(builtin=builtin):
            return protection_level is ProtectFrom.EVERYONE and not builtin


def are_workloads_protected(
    environment: ProtectedEnvironment, who: Actor, profile: Profile
) -> bool:
    """Whether this requester needs approval to delete workloads, and the Services and routes that
    expose them.

    Machines never do, because they replace these objects routinely.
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
    """The environments for which this Reviewer could approve, always including `default`.

    With `for_self_confirmation`, also those that accept confirmations, regardless of teams.
    """
    return tuple(
        e
        for e in snapshot.environments.values()
        if e is snapshot.default_environment
        or (for_self_confirmation and e.people_confirm)
        or not e.approvals.teams
        or any(team in e.approvals.teams for team in reviewer.teams)
    )


def _find_namespace_environments(namespace: str, snapshot: Snapshot) -> Environments:
    known = snapshot.namespaces.get(namespace)
    if known is None:
        raise UnknownNamespaceError(namespace)
    return snapshot.covering.find_for_namespace(namespace, known.labels)


def _add_default_environment(environments: Environments, snapshot: Snapshot) -> Environments:
    default = snapshot.default_environment
    return environments if default is None or default in environments else (default, *environments)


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
