"""Which environments hold a guarded change back from a requester."""

from dataclasses import dataclass
from typing import TypeAlias

from countersign.api.cloud import CloudAccount
from countersign.api.names import ANNOTATION_ENVIRONMENTS, LABEL_HISTORY, LABEL_KEPT
from countersign.api.protected_kinds import BUILT_IN, DEFINITIONS, NAMESPACES, RUNNING, SHARED
from countersign.api.types import (
    Losses,
    Mode,
    Profile,
    Protect,
    ProtectedEnvironment,
    ProtectFrom,
    Reviewer,
)
from countersign.decision.classify import Deletion, Relabelling
from countersign.decision.identify import Actor, Agent, Human, Machine, matches_exactly
from countersign.decision.request import UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.kube.errors import UnableError

Environments: TypeAlias = tuple[ProtectedEnvironment, ...]


@dataclass(frozen=True, slots=True)
class Hold:
    environments: Environments
    """They hold the change back."""
    excepted: Environments
    """They would hold it back too, but name the requester in `except`."""


def matching(
    deletion: Deletion,
    snapshot: Snapshot,
    who: Actor,
    profile: Profile = Profile.STANDARD,
    losses: Losses | None = None,
) -> Environments:
    """The environments that a deletion by this requester would touch.

    Raises UnableError if a namespace's labels are unknown.

    `losses`: of the target, None if they were not counted.
    """
    everything, kind = snapshot.environments.values(), deletion.kind
    if kind == NAMESPACES:
        return snapshot.covering.of(deletion.target.name, deletion.labels)
    if (
        str(kind) == "configmaps"
        and isinstance(who, Human)
        and not deletion.labels.keys().isdisjoint((LABEL_KEPT, LABEL_HISTORY))
    ):
        kept_for = deletion.annotations.get(ANNOTATION_ENVIRONMENTS, "").split(",")  # `discard`
        return _with_default(
            tuple(e for e in everything if e.meta.name in kept_for or kind in e.resources), snapshot
        )
    takes_data = kind in BUILT_IN or (losses is not None and losses.volumes != 0)
    runs = kind in RUNNING or (kind in SHARED and isinstance(who, Agent))

    def by_kind(e: ProtectedEnvironment) -> bool:
        return kind in e.resources or (runs and protects_running(e, who, profile))

    def concerned(e: ProtectedEnvironment) -> bool:
        return takes_data or by_kind(e)

    if deletion.target.namespace:
        return tuple(filter(concerned, _around(deletion.held_in, snapshot)))
    if kind == DEFINITIONS:
        defining = (
            e
            for e in everything
            if any(str(each) == deletion.target.name for each in (*BUILT_IN, *e.resources))
        )
        return _with_default(tuple(defining), snapshot)
    if takes_data:
        named = {deletion.held_in, *(losses.namespaces if losses else ())}
        affected = [
            each
            for each in snapshot.namespaces.values()
            if each.meta.name in named or deletion.target.uid in each.owners
        ]
        touched = (
            e
            for e in everything
            if by_kind(e) or any(e.covers(each.meta.name, each.labels) for each in affected)
        )
        return _with_default(tuple(touched), snapshot)
    return tuple(filter(concerned, everything))


def losing(relabelling: Relabelling, snapshot: Snapshot) -> Environments:
    """The environments that a namespace would leave by its new labels (invariant 10)."""
    name = relabelling.target.name
    return tuple(
        e
        for e in snapshot.covering.of(name, relabelling.before)
        if not e.covers(name, relabelling.after)
    )


def guarding(namespace: str, snapshot: Snapshot) -> Environments:
    """The environments whose people sign for the use of an account: those of its namespace, else
    `default`, else all that enforce.

    Also those that list a cloud account there.
    """
    everything = tuple(snapshot.environments.values())
    choices = (_around(namespace, snapshot), _with_default((), snapshot))
    found = next(
        (each for each in choices if any(e.mode is Mode.ENFORCE for e in each)), everything
    )
    return (*found, *(e for e in listing(namespace, snapshot) if e not in found))


def listing(namespace: str, snapshot: Snapshot, name: str = "") -> Environments:
    """The environments that demand signatures for this cloud account, or for any of the
    namespace.
    """
    with_any = (e for e in snapshot.environments.values() if e.cloud_accounts)
    return tuple(
        e
        for e in with_any
        if any(
            each.namespace == namespace and name in ("", each.name) for each in e.signed_accounts
        )
    )


def cloud_accounts(namespace: str, name: str, snapshot: Snapshot) -> list[CloudAccount]:
    """The entries of one account that demand signatures."""
    return [
        each
        for e in listing(namespace, snapshot)
        for each in e.signed_accounts
        if (each.namespace, each.name) == (namespace, name)
    ]


def hold(environments: Environments, who: Actor, user: UserInfo) -> Hold:
    """Which of the environments hold the change back from this requester."""
    barring = tuple(e for e in environments if protects_from(e.protect_from, who))
    excepted = tuple(e for e in barring if _is_excepted(e, who, user))
    return Hold(
        tuple(environment for environment in barring if environment not in excepted), excepted
    )


def protects_from(scope: ProtectFrom, who: Actor) -> bool:
    match who:
        case Agent():
            return True
        case Human():
            return scope in (ProtectFrom.PEOPLE, ProtectFrom.EVERYONE)
        case Machine(builtin=builtin):
            return scope is ProtectFrom.EVERYONE and not builtin


def protects_running(environment: ProtectedEnvironment, who: Actor, profile: Profile) -> bool:
    """Whether this requester needs signatures to delete workloads, and what makes them reachable.

    Machines replace these all day.
    """
    match who:
        case Agent():
            return environment.protect is Protect.EVERYTHING or profile is Profile.HARDENED
        case Human():
            return environment.protect is Protect.EVERYTHING
        case Machine():
            return False


def signing_for(
    reviewer: Reviewer, snapshot: Snapshot, *, confirming: bool = False
) -> Environments:
    """The environments for which this Reviewer could sign; always with `default`.

    `confirming`: also those where people confirm, whatever their team.
    """
    return tuple(
        e
        for e in snapshot.environments.values()
        if e is snapshot.default
        or (confirming and e.people_confirm)
        or not e.approvals.teams
        or any(team in e.approvals.teams for team in reviewer.teams)
    )


def _around(namespace: str, snapshot: Snapshot) -> Environments:
    known = snapshot.namespaces.get(namespace)
    if known is None:
        raise UnableError(f"The namespace {namespace!r} is not in the webhook's cache yet.")
    return snapshot.covering.of(namespace, known.labels)


def _with_default(environments: Environments, snapshot: Snapshot) -> Environments:
    default = snapshot.default
    return environments if default is None or default in environments else (default, *environments)


def _is_excepted(environment: ProtectedEnvironment, who: Actor, user: UserInfo) -> bool:
    match who:
        case Agent():
            return False
        case Human() | Machine():
            return any(matches_exactly(subject, user) for subject in environment.exceptions)
