"""Finds the parts of a change that remove protection (invariant "removing protection").

It compares two versions of an AgentIdentity, Reviewer or ProtectedEnvironment.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from typing import Final

from countersign.api.types import (
    AgentIdentity,
    Mode,
    Namespace,
    Protect,
    ProtectedEnvironment,
    RecordDeletions,
    Registration,
    RetainVolumes,
    Reviewer,
    Selector,
    SelectorRequirement,
    Subject,
    SubjectKind,
)
from countersign.api.usernames import casefold_username
from countersign.decision.identify import compile_glob, matches_username_pattern
from countersign.kube.words import format_truncated_list

LOCKDOWN_LIFTED: Final = "a lockdown is lifted"
AGENT_RESUMED: Final = "a suspended agent is resumed"
_MAX_NAMES_LISTED: Final = 5  # The maximum number of namespaces that one message lists
_NO_KEY: Final = object()


def list_changes_weakening_environment(
    old: ProtectedEnvironment,
    new: ProtectedEnvironment,
    namespaces_covered_elsewhere: Collection[str] = (),
) -> tuple[str, ...]:
    """One phrase for each way in which the change weakens the environment.

    Excluding the namespaces in `namespaces_covered_elsewhere` does not count as weakening.
    """
    excluded = [
        name
        for name in new.exclude
        if name not in old.exclude and name not in namespaces_covered_elsewhere
    ]
    weakened_accounts = [
        str(old_account)
        for old_account in old.protected_cloud_accounts
        if not any(account.is_as_strict_as(old_account) for account in new.cloud_accounts)
    ]
    retained_always = old.retain_volumes is RetainVolumes.ALWAYS
    # Each row has a phrase, and whether the change weakens the environment in that way.
    rules = (
        (
            "fewer namespaces may match its selector",
            not is_selector_superset(old.selector, new.selector),
        ),
        (
            f"it no longer covers {format_truncated_list(excluded, _MAX_NAMES_LISTED)}, unless another environment does",
            bool(excluded),
        ),
        (
            "it protects from fewer requesters",
            new.protect_from.strictness < old.protect_from.strictness,
        ),
        (
            "more identities are exempted",
            not are_subjects_covered(new.exceptions, by=old.exceptions),
        ),
        ("only data is protected", new.protect is Protect.DATA and old.protect is not Protect.DATA),
        (
            "own work lasts longer",
            new.own_work is not None and (old.own_work is None or new.own_work > old.own_work),
        ),
        (
            "PVCs can be own work",
            new.own_work is not None
            and old.protect is Protect.DATA
            and new.protect is not Protect.DATA,
        ),
        ("it changes to Audit mode", old.mode is Mode.ENFORCE and new.mode is Mode.AUDIT),
        ("fewer approvals are required", new.approvals.required < old.approvals.required),
        ("more people may approve", _allows_more_teams(old.approvals.teams, new.approvals.teams)),
        (
            "software keys are accepted",
            old.approvals.hardware_keys_only and not new.approvals.hardware_keys_only,
        ),
        ("an approval may be used for longer", new.approvals.use_within > old.approvals.use_within),
        ("deleted data is retained for a shorter time", new.keep_deleted < old.keep_deleted),
        (
            "volumes are no longer always retained",
            retained_always and new.retain_volumes is not RetainVolumes.ALWAYS,
        ),
        (
            "the volumes of fewer StorageClasses are always retained",
            retained_always
            and _has_new_items(old.excluded_storage_classes, new.excluded_storage_classes),
        ),
        (
            "deletions are no longer always recorded",
            old.record_deletions is RecordDeletions.ALWAYS
            and new.record_deletions is not RecordDeletions.ALWAYS,
        ),
        (
            "people confirm their own changes, without a reviewer",
            new.people_confirm and not old.people_confirm,
        ),
        ("agents write without approval", bool(old.agent_writes) and not new.agent_writes),
        ("fewer kinds are protected", _has_new_items(new.resources, old.resources)),
        (
            f"the cloud account {format_truncated_list(weakened_accounts, _MAX_NAMES_LISTED)} is removed, or has different settings",
            bool(weakened_accounts),
        ),
        (
            "registration opens again",
            old.registration is Registration.CLOSED and new.registration is not Registration.CLOSED,
        ),
        (LOCKDOWN_LIFTED, lifts_lockdown(old, new)),
    )
    return tuple(phrase for phrase, weaker in rules if weaker)


def find_namespaces_covered_elsewhere(
    old: ProtectedEnvironment,
    new: ProtectedEnvironment,
    environments: Iterable[ProtectedEnvironment],
    namespaces: Mapping[str, Namespace],
) -> frozenset[str]:
    """Returns the newly excluded namespaces that another environment still protects.

    That environment must protect them at least as well as `old` did.

    This only affects the message to users. It never allows a change, because two concurrent changes
    could each rely on the environment that the other one weakens.
    """

    def is_at_least_as_strict(other_environment: ProtectedEnvironment) -> bool:
        same = replace(
            other_environment,
            selector=old.selector,
            exclude=old.exclude,
            registration=old.registration,
            lockdown_lifted=old.lockdown_lifted,
        )
        return (
            other_environment.meta.name != old.meta.name
            and not list_changes_weakening_environment(old, same)
        )

    excluded = [
        namespaces[name] for name in new.exclude if name not in old.exclude and name in namespaces
    ]
    others = tuple(filter(is_at_least_as_strict, environments)) if excluded else ()
    # Add the label `kubernetes.io/metadata.name`: every namespace has it, but our cache stores it
    # only some time after an environment's selector first uses it.
    labels = {
        each.meta.name: {**each.labels, "kubernetes.io/metadata.name": each.meta.name}
        for each in excluded
    }
    return frozenset(
        name
        for name in labels
        if any(other.covers_namespace(name, labels[name]) for other in others)
    )


def lifts_lockdown(old: ProtectedEnvironment, new: ProtectedEnvironment) -> bool:
    """Whether the change sets `spec.lockdownLifted` to a new incident.

    That counts even if no such lockdown exists, so lifting one in advance requires approval too.
    """
    return bool(new.lockdown_lifted) and new.lockdown_lifted != old.lockdown_lifted


def list_changes_weakening_agent_identity(
    old: AgentIdentity, new: AgentIdentity
) -> tuple[str, ...]:
    rules = (
        ("fewer subjects are recognised", not are_subjects_covered(old.subjects, by=new.subjects)),
        (
            "its sponsors change",
            set(old.sponsors) != set(new.sponsors)
            or old.sponsor_from_username != new.sponsor_from_username,
        ),
        ("the agent is no longer shared", old.shared and not new.shared),
        (AGENT_RESUMED, old.suspension is not None and new.suspension is None),
    )
    return tuple(phrase for phrase, weaker in rules if weaker)


def list_changes_widening_who_can_approve(old: Reviewer | None, new: Reviewer) -> tuple[str, ...]:
    """Returns one phrase for each way in which the change widens who can approve.

    The ways are a new reviewer, username, key or team, and a later key expiry.
    """
    if old is None:
        return ("a reviewer is registered",)
    lives = {strip_key_comment(key.public_key): key.not_after for key in old.keys}
    outlives = any(
        (known := strip_key_comment(key.public_key)) in lives
        and (before := lives[known]) is not None
        and (key.not_after is None or key.not_after > before)
        for key in new.keys
    )
    rules = (
        ("a username is added", _has_new_items(old.usernames, new.usernames)),
        (
            "a key is added",
            _has_new_items(lives, (strip_key_comment(key.public_key) for key in new.keys)),
        ),
        ("a key expires later", outlives),
        ("a team is added", _has_new_items(old.teams, new.teams)),
    )
    return tuple(phrase for phrase, more in rules if more)


def adds_self_confirmation_keys(old: Reviewer | None, new: Reviewer) -> bool:
    """Whether the change lets a key confirm this person's own changes.

    Any change of such a key's expiry counts. So does adding a username, because the existing keys
    could then confirm that username's requests.
    """
    before = (
        {strip_key_comment(key.public_key): key.not_after for key in old.confirming_keys}
        if old
        else {}
    )
    return any(
        before.get(strip_key_comment(key.public_key), _NO_KEY) != key.not_after
        for key in new.confirming_keys
    ) or (
        bool(new.confirming_keys)
        and old is not None
        and _has_new_items(old.usernames, new.usernames)
    )


def list_sponsorships_lost_by_reviewer_change(
    old: Reviewer | None, new: Reviewer, identities: Iterable[AgentIdentity]
) -> tuple[str, ...]:
    """Returns one phrase for each AgentIdentity whose sponsor has a username that is dropped.

    The AgentIdentity either lists that username, or takes its sponsor from the requester's
    username. After the change, the person could approve that agent's requests.
    """
    if old is None or not new.keys:
        return ()
    gone, remaining = old.known_as - new.known_as, {new.meta.name, *new.known_as}
    return tuple(
        f"a sponsor of {identity.meta.name} is no longer known by that name"
        for identity in identities
        if (
            gone & (sponsors := set(map(casefold_username, identity.sponsors)))
            and not remaining & sponsors
        )
        or (
            identity.sponsor_from_username
            and any(
                _subject_may_match_username(subject, username)
                for subject in identity.subjects
                for username in gone
            )
        )
    )


def _subject_may_match_username(subject: Subject, username: str) -> bool:
    """Whether a user with this username may match the agent's subject."""
    return subject.kind is SubjectKind.GROUP or (
        subject.kind is SubjectKind.USER and matches_username_pattern(subject.name, username)
    )


def are_subjects_covered(subjects: Iterable[Subject], *, by: Iterable[Subject]) -> bool:
    """Whether the subjects in `by` certainly match every user that one of `subjects` matches."""
    wide = tuple(by)
    return all(any(subject_covers(each, subject) for each in wide) for subject in subjects)


def subject_covers(broader_subject: Subject, narrower_subject: Subject) -> bool:
    """Whether `broader_subject` certainly matches every user that `narrower_subject` matches.

    Returns False in case of doubt.
    """
    return (
        broader_subject.kind is narrower_subject.kind
        and _subject_name_covers(broader_subject, narrower_subject)
        and set(broader_subject.groups) <= set(narrower_subject.groups)
        and all(
            _globs_cover_values(globs, narrower_subject.extra.get(key, ()))
            for key, globs in broader_subject.extra.items()
        )
    )


def _subject_name_covers(broader_subject: Subject, narrower_subject: Subject) -> bool:
    match broader_subject.kind:
        case SubjectKind.SERVICE_ACCOUNT:
            return (
                broader_subject.namespace == narrower_subject.namespace
                and broader_subject.name in ("*", narrower_subject.name)
            )
        case SubjectKind.GROUP:
            return broader_subject.name == narrower_subject.name
        case SubjectKind.USER:
            return _glob_covers(broader_subject.name, narrower_subject.name)


def _globs_cover_values(broader_globs: Iterable[str], narrower_globs: Iterable[str]) -> bool:
    """Whether `broader_globs` match every value that one of `narrower_globs` matches.

    If `narrower_globs` is empty, a user may have any value or none, so the result is False.
    """
    globs, values = tuple(broader_globs), tuple(narrower_globs)
    return bool(values) and all(
        any(_glob_covers(each, value) for each in globs) for value in values
    )


def _glob_covers(broader_glob: str, narrower_glob: str) -> bool:
    """Whether `broader_glob` matches everything that `narrower_glob` matches.

    It matches the broader glob against the text of the narrower one. There, its `*` matches any
    characters, and its `?` matches any one character except a `*`.
    """
    return broader_glob == narrower_glob or bool(
        compile_glob(broader_glob, single_character_regex="[^*]").fullmatch(narrower_glob)
    )


def strip_key_comment(public_key: str) -> str:
    """Type and key of an OpenSSH public key line, without the comment."""
    return " ".join(public_key.split()[:2])


def is_selector_superset(old: Selector, new: Selector) -> bool:
    """Whether the new selector certainly matches everything that the old one does.

    That is so if each new requirement follows from an old one.
    """
    before = _list_selector_requirements(old)
    return all(
        any(_is_requirement_implied(term, known) for known in before)
        for term in _list_selector_requirements(new)
    )


def _list_selector_requirements(selector: Selector) -> tuple[SelectorRequirement, ...]:
    return (
        *(SelectorRequirement(key, "In", (value,)) for key, value in selector.match_labels.items()),
        *selector.match_expressions,
    )


def _is_requirement_implied(
    requirement: SelectorRequirement, known_requirement: SelectorRequirement
) -> bool:
    if requirement.key != known_requirement.key:
        return False
    wanted, had = set(requirement.values), set(known_requirement.values)
    match known_requirement.operator, requirement.operator:
        case "In", "In":
            return had <= wanted
        case "In", "NotIn":
            return not had & wanted
        case "In" | "Exists", "Exists":
            return True
        case "NotIn", "NotIn":
            return wanted <= had
        case "DoesNotExist", "NotIn" | "DoesNotExist":
            return True
        case _:
            return False


def _has_new_items(old: Iterable[object], new: Iterable[object]) -> bool:
    before = list(old)
    return any(item not in before for item in new)


def _allows_more_teams(old: tuple[str, ...], new: tuple[str, ...]) -> bool:
    """An empty list of teams means everybody."""
    return bool(old) and (not new or _has_new_items(old, new))
