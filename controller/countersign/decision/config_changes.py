"""Determines which environments require approval for a change to our custom resources.

These are AgentIdentities, Reviewers and ProtectedEnvironments (docs/reference/decision-rules.md,
Removing protection).
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Final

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
from countersign.decision.classify import ConfigResourceWrite
from countersign.decision.coverage import (
    ApplicableEnvironments,
    Environments,
    find_reviewer_environments,
    select_applicable_environments,
)
from countersign.decision.emergency import describe_break_glass
from countersign.decision.identify import Actor, Agent, format_subject, subject_matches_user_exactly
from countersign.decision.registration import do_new_reviewers_need_approval
from countersign.decision.request import Operation, UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.kube.words import format_truncated_list
from countersign.signatures.ssh_key import InvalidKeyError, parse_public_key


@dataclass(frozen=True, slots=True)
class ConfigApprovalRequirement:
    applicable: ApplicableEnvironments
    weakenings: tuple[str, ...] = ()
    """One phrase for each protection that the change removes."""
    unapprovable: bool = False
    """Whether nobody can approve the change.

    Either the environment `default` is missing, or no rule covers this kind of change.
    """
    weakens: bool = True
    """Whether the change may remove protection, even if `weakenings` has no phrase for that."""


type ConfigResource = AgentIdentity | Reviewer | ProtectedEnvironment

_NO_APPROVAL_NEEDED = ConfigApprovalRequirement(ApplicableEnvironments((), ()), weakens=False)
_MAX_NAMES_LISTED: Final = 5  # The maximum number of items in one message


def find_approval_needed_for_config_change(
    change: ConfigResourceWrite,
    old: ConfigResource | None,
    new: ConfigResource | None,
    who: Actor,
    user: UserInfo,
    snapshot: Snapshot,
    now: datetime,
) -> ConfigApprovalRequirement:
    """Returns the approval that a change to one of our custom resources requires.

    `old` and `new` are the parsed objects: `old` is None for a creation, and `new` for a deletion.
    A change that no case below covers cannot be approved.
    """
    match old, new:
        case (ProtectedEnvironment() as before, None) if change.kind == ENVIRONMENTS:
            return ConfigApprovalRequirement(
                select_applicable_environments((before,), who, user),
                ("an environment is deleted",),
            )
        case (ProtectedEnvironment() as before, ProtectedEnvironment() as after) if (
            change.kind == ENVIRONMENTS
        ):
            return _find_approval_needed_for_environment_update(before, after, who, user, snapshot)
        case (None, ProtectedEnvironment() as after) if (
            change.operation is Operation.CREATE
            and _adds_exception_to_default_environment(None, after)
        ):
            return ConfigApprovalRequirement(
                select_applicable_environments(_list_all_environments(snapshot), who, user),
                ("more identities may register Reviewers without approval",),
            )
        case (AgentIdentity(), None) if change.kind == IDENTITIES:
            return ConfigApprovalRequirement(
                select_applicable_environments(_list_all_environments(snapshot), who, user),
                ("an agent is unregistered",),
            )
        case (AgentIdentity() as before, AgentIdentity() as after) if change.kind == IDENTITIES:
            weakenings = weakening.list_changes_weakening_agent_identity(before, after)
            if not weakenings:
                return _NO_APPROVAL_NEEDED
            return ConfigApprovalRequirement(
                select_applicable_environments(_list_all_environments(snapshot), who, user),
                weakenings,
                # A resumed agent needs approval for the same changes as before its suspension.
                weakens=weakenings != (weakening.AGENT_RESUMED,),
            )
        case (Reviewer() | None as before, Reviewer() as after) if change.kind == REVIEWERS:
            return _find_approval_needed_for_reviewer_change(
                before, after, who, user, snapshot, now
            )
        case (Reviewer(), None) if (
            change.kind == REVIEWERS and change.operation is Operation.DELETE
        ):
            return _NO_APPROVAL_NEEDED
        case (None, ProtectedEnvironment() | AgentIdentity()) if (
            change.operation is Operation.CREATE
        ):
            return _NO_APPROVAL_NEEDED
        case _:
            return ConfigApprovalRequirement(ApplicableEnvironments((), ()), unapprovable=True)


def _find_approval_needed_for_environment_update(
    old: ProtectedEnvironment,
    new: ProtectedEnvironment,
    who: Actor,
    user: UserInfo,
    snapshot: Snapshot,
) -> ConfigApprovalRequirement:
    """An update needs approval only if it weakens the environment.

    The environment's own rules from before the update apply. Two updates affect every environment,
    so the rules of all apply: lifting a lockdown, and adding somebody to `default.spec.except`.
    """
    weakenings = weakening.list_changes_weakening_environment(old, new)
    if not weakenings:
        return _NO_APPROVAL_NEEDED
    if weakening.LOCKDOWN_LIFTED in weakenings:
        # Lifting a lockdown of agents always needs a second human, even for an exempt requester and
        # in Audit mode, because the lockdown stays lifted when enforcement begins.
        enforcing = _force_enforce_mode(_list_all_environments(snapshot))
        return ConfigApprovalRequirement(ApplicableEnvironments(enforcing, excepted=()), weakenings)

    if _adds_exception_to_default_environment(old, new):
        affected = _list_all_environments(snapshot)
    else:
        affected = (old,)
    applicable = select_applicable_environments(affected, who, user)
    if not applicable.environments:
        # This requester needs no approval, so the phrases only serve as a warning. Leave out the
        # newly excluded namespaces that another environment still protects.
        still_protected = weakening.find_namespaces_covered_elsewhere(
            old, new, snapshot.environments.values(), snapshot.namespaces
        )
        weakenings = weakening.list_changes_weakening_environment(old, new, still_protected)
    return ConfigApprovalRequirement(applicable, weakenings)


def _list_all_environments(snapshot: Snapshot) -> Environments:
    """Returns all environments, for a change that belongs to no single one.

    Such a change must satisfy every environment, and so the strictest one.
    """
    return tuple(snapshot.environments.values())


def _force_enforce_mode(environments: Environments) -> Environments:
    """Returns copies of the environments with their mode set to Enforce."""
    return tuple(replace(each, mode=Mode.ENFORCE) for each in environments)


def _adds_exception_to_default_environment(
    old_environment: ProtectedEnvironment | None, new_environment: ProtectedEnvironment
) -> bool:
    """Whether the change adds somebody to `default.spec.except`.

    That user could then register reviewers, who can approve for every environment.
    """
    known = old_environment.exceptions if old_environment is not None else ()
    return new_environment.meta.name == DEFAULT_ENVIRONMENT and not weakening.are_subjects_covered(
        new_environment.exceptions, by=known
    )


def build_config_change_warnings(
    old: ConfigResource | None,
    new: ConfigResource | None,
    weakened_protections: tuple[str, ...],
    *,
    is_allowed: bool = True,
) -> tuple[str, ...]:
    """Warnings for the requester about what the change does, or would do if it were allowed.

    A mutating policy or webhook may have rewritten the request, and nobody can tell which parts the
    user wrote. So the warnings name the keys that the change registers, and the protection that it
    removes.
    """
    effect = "this removes protection" if is_allowed else "this would remove protection"
    if isinstance(new, Reviewer):
        effect = "this widens who can approve" if is_allowed else "this would widen who can approve"
    removed = (
        (f"{effect}: {'; '.join(weakened_protections)}",)
        if weakened_protections and (old is not None or new is None)
        else ()
    )
    match new:
        case Reviewer():
            return (
                *_describe_added_keys(
                    old if isinstance(old, Reviewer) else None, new, is_allowed=is_allowed
                ),
                *removed,
            )
        case AgentIdentity() if old is None:
            return (
                _format_prefixed_list(
                    f"requests from these identities {'now' if is_allowed else 'would'} count as the agent {new.meta.name}:",
                    (format_subject(each) for each in new.subjects),
                ),
            )
        case ProtectedEnvironment() if old is None:
            lets = "lets" if is_allowed else "would let"
            let_through = _format_prefixed_list(
                f"the environment {new.meta.name} {lets} these identities work without approval:",
                (format_subject(each) for each in new.exceptions),
            )
            return (
                *_describe_break_glass_announcement(None, new, is_allowed=is_allowed),
                *((let_through,) if new.exceptions else ()),
            )
        case ProtectedEnvironment() if isinstance(old, ProtectedEnvironment):
            return (*_describe_break_glass_announcement(old, new, is_allowed=is_allowed), *removed)
        case _:
            return removed


def _describe_added_keys(
    old: Reviewer | None, new: Reviewer, *, is_allowed: bool
) -> tuple[str, ...]:
    before = (
        {weakening.strip_key_comment(key.public_key) for key in (*old.keys, *old.confirming_keys)}
        if old
        else set()
    )
    added = [
        f"{key.name} {_format_key_fingerprint(key)}"
        for key in (*new.keys, *new.confirming_keys)
        if weakening.strip_key_comment(key.public_key) not in before
    ]
    if not added:
        return ()
    sentence = _format_prefixed_list(
        f"{new.meta.name} can now approve with the key"
        if is_allowed
        else f"{new.meta.name} could approve with the key",
        added,
    )
    return (f"{sentence} (check the fingerprint with ssh-keygen -l)",)


def _describe_break_glass_announcement(
    old: ProtectedEnvironment | None, new: ProtectedEnvironment, *, is_allowed: bool
) -> tuple[str, ...]:
    if new.glass is None or (old is not None and old.glass == new.glass):
        return ()
    announces = "this announces" if is_allowed else "this would announce"
    return (
        f"{announces} break-glass: {describe_break_glass(new.glass)}. To cancel it, remove spec.glass",
    )


def _format_key_fingerprint(key: ReviewerKey) -> str:
    try:
        return parse_public_key(key.public_key).fingerprint
    except InvalidKeyError:
        return "(unreadable)"


def _format_prefixed_list(prefix: str, items: Iterable[str]) -> str:
    return f"{prefix} {format_truncated_list(list(items), _MAX_NAMES_LISTED)}"


def _find_approval_needed_for_reviewer_change(
    old_reviewer: Reviewer | None,
    new_reviewer: Reviewer,
    who: Actor,
    user: UserInfo,
    snapshot: Snapshot,
    now: datetime,
) -> ConfigApprovalRequirement:
    """The approval that a change to a Reviewer requires. It can require one for three reasons:

    1. It widens who can approve (`weaker`). This counts only once registration is closed.
    2. It lets a key confirm this person's own changes (`confirming`).
    3. It drops a username that kept a sponsor from approving their agent's requests (`unbarred`).

    For 1 and 2, `find_reviewer_environments` says which environments apply, and only the users in
    `default.spec.except` are exempt. For 3, every environment applies that requires approval from
    this requester (`freeing`).
    """
    weaker = weakening.list_changes_widening_who_can_approve(old_reviewer, new_reviewer)
    confirming = weakening.adds_self_confirmation_keys(old_reviewer, new_reviewer)
    unbarred = weakening.list_sponsorships_lost_by_reviewer_change(
        old_reviewer, new_reviewer, snapshot.identities.values()
    )
    freeing = (
        select_applicable_environments(_list_all_environments(snapshot), who, user)
        if unbarred
        else ApplicableEnvironments((), ())
    )
    if confirming:
        # A new key for confirming one's own changes requires approval even during initial setup,
        # when adding reviewers needs none, because an agent with a person's credentials could
        # create such a key.
        weaker = (*weaker, "somebody confirms their own changes with a new key")
    elif not weaker or not do_new_reviewers_need_approval(snapshot, now):
        return ConfigApprovalRequirement(freeing, unbarred) if unbarred else _NO_APPROVAL_NEEDED
    default, weaker = snapshot.default_environment, (*weaker, *unbarred)
    if default is None:
        return ConfigApprovalRequirement(ApplicableEnvironments((), ()), weaker, unapprovable=True)
    if not isinstance(who, Agent) and any(
        subject_matches_user_exactly(subject, user) for subject in default.exceptions
    ):
        return ConfigApprovalRequirement(
            ApplicableEnvironments(freeing.environments, (default,)), weaker
        )
    signing = find_reviewer_environments(new_reviewer, snapshot, for_self_confirmation=confirming)
    further = tuple(each for each in freeing.environments if each not in signing)
    # A new self-confirmation key needs approval even in Audit mode, because it outlasts that mode
    if confirming:
        signing = _force_enforce_mode(signing)
    return ConfigApprovalRequirement(ApplicableEnvironments((*signing, *further), ()), weaker)
