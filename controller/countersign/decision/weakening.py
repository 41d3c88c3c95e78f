"""Finds the parts of a change to our settings that remove protection (invariant 10)."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from typing import Final

from countersign.api.types import (
    AgentIdentity,
    Mode,
    Namespace,
    Protect,
    ProtectedEnvironment,
    Registration,
    Requirement,
    Reviewer,
    Selector,
    Subject,
    SubjectKind,
)
from countersign.api.usernames import folded
from countersign.decision.identify import glob, means
from countersign.kube.words import listed

LIFTS: Final = "a lockdown is lifted"
_NAMED: Final = 5  # namespaces in one phrase
_NO_KEY: Final = object()


def of_environment(
    old: ProtectedEnvironment, new: ProtectedEnvironment, taken_over: Collection[str] = ()
) -> tuple[str, ...]:
    """What the change would weaken, one phrase each.

    `taken_over`: namespaces that it may exclude.
    """
    excluded = [name for name in new.exclude if name not in old.exclude and name not in taken_over]
    freed = [
        str(was)
        for was in old.signed_accounts
        if not any(each.holds_like(was) for each in new.cloud_accounts)
    ]
    rules = (
        ("fewer namespaces may match its selector", not widens(old.selector, new.selector)),
        (
            f"it no longer covers {listed(excluded, _NAMED)}, unless another environment does",
            bool(excluded),
        ),
        (
            "it protects from fewer requesters",
            new.protect_from.strictness < old.protect_from.strictness,
        ),
        ("more identities are exempted", not all_covered(new.exceptions, by=old.exceptions)),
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
        ("more people may approve", _more_teams(old.approvals.teams, new.approvals.teams)),
        (
            "software keys are accepted",
            old.approvals.hardware_keys_only and not new.approvals.hardware_keys_only,
        ),
        ("an approval may be used for longer", new.approvals.use_within > old.approvals.use_within),
        ("deleted data is retained for a shorter time", new.keep_deleted < old.keep_deleted),
        (
            "people confirm their own changes, without a reviewer",
            new.people_confirm and not old.people_confirm,
        ),
        ("fewer kinds are protected", _adds(new.resources, old.resources)),
        (
            f"the cloud account {listed(freed, _NAMED)} is removed, or has different settings",
            bool(freed),
        ),
        (
            "registration opens again",
            old.registration is Registration.CLOSED and new.registration is not Registration.CLOSED,
        ),
        (LIFTS, lifts_lockdown(old, new)),
    )
    return tuple(phrase for phrase, weaker in rules if weaker)


def taken_over(
    old: ProtectedEnvironment,
    new: ProtectedEnvironment,
    environments: Iterable[ProtectedEnvironment],
    namespaces: Mapping[str, Namespace],
) -> frozenset[str]:
    """The namespaces that `new` excludes, and that another environment protects at least as well as
    `old` did.

    This only says what to tell people. It lets nothing through: two changes at once could each rely
    on the environment that the other one weakens.
    """

    def as_strict(other: ProtectedEnvironment) -> bool:
        same = replace(
            other,
            selector=old.selector,
            exclude=old.exclude,
            registration=old.registration,
            lockdown_lifted=old.lockdown_lifted,
        )
        return other.meta.name != old.meta.name and not of_environment(old, same)

    excluded = [
        namespaces[name] for name in new.exclude if name not in old.exclude and name in namespaces
    ]
    others = tuple(filter(as_strict, environments)) if excluded else ()
    # Every namespace has this label, but our view shows it only some time after the first
    # environment that selects by it.
    labels = {
        each.meta.name: {**each.labels, "kubernetes.io/metadata.name": each.meta.name}
        for each in excluded
    }
    return frozenset(
        name for name in labels if any(other.covers(name, labels[name]) for other in others)
    )


def lifts_lockdown(old: ProtectedEnvironment, new: ProtectedEnvironment) -> bool:
    """Whether the change lifts a lockdown. Nobody may lift one in advance either."""
    return bool(new.lockdown_lifted) and new.lockdown_lifted != old.lockdown_lifted


def of_identity(old: AgentIdentity, new: AgentIdentity) -> tuple[str, ...]:
    rules = (
        ("fewer subjects are recognised", not all_covered(old.subjects, by=new.subjects)),
        (
            "its sponsors change",
            set(old.sponsors) != set(new.sponsors)
            or old.sponsor_from_username != new.sponsor_from_username,
        ),
        ("a suspended agent is resumed", old.suspension is not None and new.suspension is None),
    )
    return tuple(phrase for phrase, weaker in rules if weaker)


def of_reviewer(old: Reviewer | None, new: Reviewer) -> tuple[str, ...]:
    """What the change adds for signing, one phrase each: a person, a username, a key, a longer life
    of a key, a team.
    """
    if old is None:
        return ("a reviewer is registered",)
    lives = {material(key.public_key): key.not_after for key in old.keys}
    outlives = any(
        (known := material(key.public_key)) in lives
        and (before := lives[known]) is not None
        and (key.not_after is None or key.not_after > before)
        for key in new.keys
    )
    rules = (
        ("a username is added", _adds(old.usernames, new.usernames)),
        ("a key is added", _adds(lives, (material(key.public_key) for key in new.keys))),
        ("a key expires later", outlives),
        ("a team is added", _adds(old.teams, new.teams)),
    )
    return tuple(phrase for phrase, more in rules if more)


def adds_confirming_keys(old: Reviewer | None, new: Reviewer) -> bool:
    """Whether a key is to let this person's own changes through.

    What a new username asks for, the old keys would confirm.
    """
    before = {material(key.public_key): key.not_after for key in old.confirming_keys} if old else {}
    return any(
        before.get(material(key.public_key), _NO_KEY) != key.not_after
        for key in new.confirming_keys
    ) or (bool(new.confirming_keys) and old is not None and _adds(old.usernames, new.usernames))


def frees_a_sponsor(
    old: Reviewer | None, new: Reviewer, identities: Iterable[AgentIdentity]
) -> tuple[str, ...]:
    """Whether a person drops a username that an identity names as sponsor.

    Afterwards they could sign for that agent.
    """
    if old is None or not new.keys:
        return ()
    gone, kept = old.known_as - new.known_as, {new.meta.name, *new.known_as}
    return tuple(
        f"a sponsor of {identity.meta.name} is no longer known by that name"
        for identity in identities
        if (gone & (sponsors := set(map(folded, identity.sponsors))) and not kept & sponsors)
        or (
            identity.sponsor_from_username
            and any(
                _may_match(subject, username) for subject in identity.subjects for username in gone
            )
        )
    )


def _may_match(subject: Subject, username: str) -> bool:
    """Whether somebody of this username may be one of the agents."""
    return subject.kind is SubjectKind.GROUP or (
        subject.kind is SubjectKind.USER and means(subject.name, username)
    )


def all_covered(subjects: Iterable[Subject], *, by: Iterable[Subject]) -> bool:
    """Whether `by` surely matches everybody that one of the subjects matches."""
    wide = tuple(by)
    return all(any(covers(each, subject) for each in wide) for subject in subjects)


def covers(wide: Subject, narrow: Subject) -> bool:
    """Whether `wide` certainly matches everybody that `narrow` matches. In doubt, no."""
    return (
        wide.kind is narrow.kind
        and _name_covers(wide, narrow)
        and set(wide.groups) <= set(narrow.groups)
        and all(
            _values_covered(globs, narrow.extra.get(key, ())) for key, globs in wide.extra.items()
        )
    )


def _name_covers(wide: Subject, narrow: Subject) -> bool:
    match wide.kind:
        case SubjectKind.SERVICE_ACCOUNT:
            return wide.namespace == narrow.namespace and wide.name in ("*", narrow.name)
        case SubjectKind.GROUP:
            return wide.name == narrow.name
        case SubjectKind.USER:
            return _glob_covers(wide.name, narrow.name)


def _values_covered(wide: Iterable[str], narrow: Iterable[str]) -> bool:
    """Whether the `wide` globs match every value that a `narrow` glob matches.

    Without narrow globs, any value may come, or none.
    """
    globs, values = tuple(wide), tuple(narrow)
    return bool(values) and all(
        any(_glob_covers(each, value) for each in globs) for value in values
    )


def _glob_covers(wide: str, narrow: str) -> bool:
    """Whether `wide` matches everything that `narrow` matches.

    In the text of `narrow`, `*` matches all characters, and `?` every character but a star.
    """
    return wide == narrow or bool(glob(wide, one="[^*]").fullmatch(narrow))


def material(public_key: str) -> str:
    """Type and key of an OpenSSH public key line, without the comment."""
    return " ".join(public_key.split()[:2])


def widens(old: Selector, new: Selector) -> bool:
    """Whether everything that the old selector matches is surely matched by the new one: each new
    term follows from an old one.
    """
    before = _terms(old)
    return all(any(_follows(term, known) for known in before) for term in _terms(new))


def _terms(selector: Selector) -> tuple[Requirement, ...]:
    return (
        *(Requirement(key, "In", (value,)) for key, value in selector.match_labels.items()),
        *selector.match_expressions,
    )


def _follows(term: Requirement, known: Requirement) -> bool:
    if term.key != known.key:
        return False
    wanted, had = set(term.values), set(known.values)
    match known.operator, term.operator:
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


def _adds(old: Iterable[object], new: Iterable[object]) -> bool:
    before = list(old)
    return any(item not in before for item in new)


def _more_teams(old: tuple[str, ...], new: tuple[str, ...]) -> bool:
    """An empty list of teams means everybody."""
    return bool(old) and (not new or _adds(old, new))
