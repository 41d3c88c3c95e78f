"""Which environments hold back a change to our settings (docs/rules.md, Removing protection: from
whom).
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Final, TypeAlias

from countersign.api.names import DEFAULT_ENVIRONMENT
from countersign.api.protected_kinds import ENVIRONMENTS, IDENTITIES, REVIEWERS
from countersign.api.types import (
    AgentIdentity,
    Mode,
    ProtectedEnvironment,
    Reviewer,
    ReviewerKey,
)
from countersign.decision import weakening
from countersign.decision.classify import Setting
from countersign.decision.coverage import Environments, Hold, hold, signing_for
from countersign.decision.emergency import describe
from countersign.decision.identify import Actor, Agent, matches_exactly, shown
from countersign.decision.registration import registration_is_closed
from countersign.decision.request import Operation, UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.kube.words import listed
from countersign.signatures.ssh_key import KeyRefused, parse_public_key


@dataclass(frozen=True, slots=True)
class SettingHold:
    hold: Hold
    weaker: tuple[str, ...] = ()
    """The protection that the change removes."""
    closed_for_good: bool = False
    """Nobody can sign for the change, since no environment says who may."""


Writable: TypeAlias = AgentIdentity | Reviewer | ProtectedEnvironment

_FREE = SettingHold(Hold((), ()))
_SHOWN: Final = 5  # things that one sentence names


def setting_hold(
    change: Setting,
    old: Writable | None,
    new: Writable | None,
    who: Actor,
    user: UserInfo,
    snapshot: Snapshot,
    now: datetime,
) -> SettingHold:
    """What holds back one change to a setting; `old` and `new` are the parsed objects."""
    match old, new:
        case (ProtectedEnvironment() as before, None) if change.kind == ENVIRONMENTS:
            return SettingHold(hold((before,), who, user), ("an environment is deleted",))
        case (ProtectedEnvironment() as before, ProtectedEnvironment() as after) if (
            change.kind == ENVIRONMENTS
        ):
            weaker = weakening.of_environment(before, after)
            if weakening.LIFTS in weaker:
                # Always a second human, also for a requester in `except`, and in a trial: the
                # lockdown stays lifted when the trial ends.
                return SettingHold(Hold(_enforcing(_all_of(snapshot)), ()), weaker)
            if not weaker:
                return _FREE
            held = hold(
                _all_of(snapshot) if _lets_others_register(before, after) else (before,), who, user
            )
            if not held.environments:
                others = weakening.taken_over(
                    before, after, snapshot.environments.values(), snapshot.namespaces
                )
                weaker = weakening.of_environment(before, after, others)
            return SettingHold(held, weaker)
        case (None, ProtectedEnvironment() as after) if (
            change.operation is Operation.CREATE and _lets_others_register(None, after)
        ):
            return SettingHold(
                hold(_all_of(snapshot), who, user),
                ("more identities may register Reviewers without approval",),
            )
        case (AgentIdentity(), None) if change.kind == IDENTITIES:
            return SettingHold(hold(_all_of(snapshot), who, user), ("an agent is unregistered",))
        case (AgentIdentity() as before, AgentIdentity() as after) if change.kind == IDENTITIES:
            weaker = weakening.of_identity(before, after)
            return SettingHold(hold(_all_of(snapshot), who, user), weaker) if weaker else _FREE
        case (Reviewer() | None as before, Reviewer() as after) if change.kind == REVIEWERS:
            return _registration(before, after, who, user, snapshot, now)
        case (Reviewer(), None) if (
            change.kind == REVIEWERS and change.operation is Operation.DELETE
        ):
            return _FREE
        case (None, ProtectedEnvironment() | AgentIdentity()) if (
            change.operation is Operation.CREATE
        ):
            return _FREE
        case _:
            return SettingHold(Hold((), ()), closed_for_good=True)


def _all_of(snapshot: Snapshot) -> Environments:
    """Settings that belong to no single environment are held like the strictest one."""
    return tuple(snapshot.environments.values())


def _enforcing(environments: Environments) -> Environments:
    """The environments as they are without a trial."""
    return tuple(replace(each, mode=Mode.ENFORCE) for each in environments)


def _lets_others_register(before: ProtectedEnvironment | None, after: ProtectedEnvironment) -> bool:
    """Whether the change adds somebody to `default.spec.except`.

    They could then register reviewers, who sign for every environment.
    """
    known = before.exceptions if before is not None else ()
    return after.meta.name == DEFAULT_ENVIRONMENT and not weakening.all_covered(
        after.exceptions, by=known
    )


def notes(
    old: Writable | None, new: Writable | None, weaker: tuple[str, ...], *, passes: bool = True
) -> tuple[str, ...]:
    """Warnings for the requester: what the change does, or would do if the request did not fail.

    A mutating policy or webhook may have rewritten the request, and nobody can tell which parts the
    person wrote. So the warning names the key that the change registers, and the protection that it
    removes.
    """
    removes = "this removes" if passes else "this would remove"
    removed = (
        (f"{removes} protection: {'; '.join(weaker)}",)
        if weaker and (old is not None or new is None)
        else ()
    )
    match new:
        case Reviewer():
            return (
                *_keys_registered(old if isinstance(old, Reviewer) else None, new, passes=passes),
                *removed,
            )
        case AgentIdentity() if old is None:
            return (
                _said_of(
                    f"requests from these identities {'now' if passes else 'would'} count as the agent {new.meta.name}:",
                    (shown(each) for each in new.subjects),
                ),
            )
        case ProtectedEnvironment() if old is None:
            lets = "lets" if passes else "would let"
            let_through = _said_of(
                f"the environment {new.meta.name} {lets} these identities work without approval:",
                (shown(each) for each in new.exceptions),
            )
            return (
                *_glass_announced(None, new, passes=passes),
                *((let_through,) if new.exceptions else ()),
            )
        case ProtectedEnvironment() if isinstance(old, ProtectedEnvironment):
            return (*_glass_announced(old, new, passes=passes), *removed)
        case _:
            return removed


def _keys_registered(old: Reviewer | None, new: Reviewer, *, passes: bool) -> tuple[str, ...]:
    before = (
        {weakening.material(key.public_key) for key in (*old.keys, *old.confirming_keys)}
        if old
        else set()
    )
    added = [
        f"{key.name} {_fingerprint(key)}"
        for key in (*new.keys, *new.confirming_keys)
        if weakening.material(key.public_key) not in before
    ]
    if not added:
        return ()
    sentence = _said_of(
        f"{new.meta.name} can now approve with the key"
        if passes
        else f"{new.meta.name} could approve with the key",
        added,
    )
    return (f"{sentence} (check the fingerprint with ssh-keygen -l)",)


def _glass_announced(
    old: ProtectedEnvironment | None, new: ProtectedEnvironment, *, passes: bool
) -> tuple[str, ...]:
    if new.glass is None or (old is not None and old.glass == new.glass):
        return ()
    announces = "this announces" if passes else "this would announce"
    return (f"{announces} break-glass: {describe(new.glass)}. To cancel it, remove spec.glass",)


def _fingerprint(key: ReviewerKey) -> str:
    try:
        return parse_public_key(key.public_key).fingerprint
    except KeyRefused:
        return "(unreadable)"


def _said_of(beginning: str, things: Iterable[str]) -> str:
    return f"{beginning} {listed(list(things), _SHOWN)}"


def _registration(
    before: Reviewer | None,
    after: Reviewer,
    who: Actor,
    user: UserInfo,
    snapshot: Snapshot,
    now: datetime,
) -> SettingHold:
    """What holds back a change to a Reviewer.

    Once registration is closed, only people in `default.spec.except` register others without
    signatures.
    """
    weaker = weakening.of_reviewer(before, after)
    confirming = weakening.adds_confirming_keys(before, after)
    unbarred = weakening.frees_a_sponsor(before, after, snapshot.identities.values())
    freeing = hold(_all_of(snapshot), who, user) if unbarred else Hold((), ())
    if confirming:
        # Also while registration is open: an agent with a person's login could make such a key.
        weaker = (*weaker, "somebody confirms their own changes with a new key")
    elif not weaker or not registration_is_closed(snapshot, now):
        return SettingHold(freeing, unbarred) if unbarred else _FREE
    default, weaker = snapshot.default, (*weaker, *unbarred)
    if default is None:
        return SettingHold(Hold((), ()), weaker, closed_for_good=True)
    if not isinstance(who, Agent) and any(
        matches_exactly(subject, user) for subject in default.exceptions
    ):
        return SettingHold(Hold(freeing.environments, (default,)), weaker)
    signing = signing_for(after, snapshot, confirming=confirming)
    further = tuple(each for each in freeing.environments if each not in signing)
    if confirming:  # also in a trial: the key stays when the trial ends
        signing = _enforcing(signing)
    return SettingHold(Hold((*signing, *further), ()), weaker)
