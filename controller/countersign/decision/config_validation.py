"""Validates changes to Countersign's settings: lock-outs, weak or duplicate keys, two people with
one name.

Each fault is a sentence that says what to change. A fault that may disappear with time is only a
warning.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from countersign.api.data_owners import DEPLOYERS
from countersign.api.names import DEFAULT_ENVIRONMENT, GROUP
from countersign.api.protected_kinds import BUILT_IN
from countersign.api.types import (
    AgentIdentity,
    GroupResource,
    ProtectedEnvironment,
    ProtectFrom,
    Registration,
    Reviewer,
    ReviewerKey,
    Selector,
    Subject,
    SubjectKind,
)
from countersign.api.usernames import folded
from countersign.decision.identify import (
    BUILTIN_CONTROLLERS,
    SERVICE_ACCOUNT,
    Agent,
    is_glob,
    matches,
    means,
    names_a_machine,
    shown,
)
from countersign.decision.lookalike import mistakable, unseen
from countersign.decision.passkeys import Page, passkey_errors
from countersign.decision.request import UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.signatures.ssh_key import KeyRefused, PublicKey, parse_public_key

_OURS: Final = ("countersign-webhook", "countersign-operator", "countersign-page")
_ACCOUNTS_OF: Final = "system:serviceaccounts:"
_KUBE_SYSTEM: Final = "kube-system"
_PODS: Final = GroupResource("", "pods")
_SERVER_EXTRA: Final = (
    # credential-id, pod-name, …: the API server adds them for ServiceAccounts and certificates.
    "authentication.kubernetes.io/"
)


@dataclass(frozen=True, slots=True)
class Findings:
    errors: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()


NOTHING_FOUND: Final = Findings()


def check_identity(
    new: AgentIdentity, snapshot: Snapshot, *, our_namespace: str, by: UserInfo
) -> Findings:
    """`by` is the requester."""
    errors = [
        *_subject_errors(new, snapshot, our_namespace),
        *_self_errors(new, by),
        *_unseen_errors(_names_in(new)),
    ]
    if not new.sponsors and not new.sponsor_from_username:
        errors.append(
            "Name at least one sponsor: the human who runs this agent (spec.sponsors, or sponsorFrom: Username)."
        )
    people = snapshot.reviewers.values()
    known = set(snapshot.reviewers).union(*(reviewer.known_as for reviewer in people))
    warnings = [
        f"The sponsor {sponsor!r} is not a registered Reviewer. If this person is a Reviewer under another username, they could approve their own agent's requests: add this username to that Reviewer."
        for sponsor in new.sponsors
        if folded(sponsor) not in known
    ]
    written = {
        *snapshot.reviewers,
        *(username for reviewer in people for username in reviewer.usernames),
    }
    warnings.extend(_mistakable_warnings(_names_in(new), sorted(written)))
    warnings.extend(
        f"{shown(subject)} matches other spellings only if they differ in the case of A to Z: compare it with `kubectl auth whoami`."
        for subject in new.subjects
        if subject.kind is SubjectKind.USER and not subject.name.isascii()
    )
    if nobody := _nobody_left(new, snapshot):
        warnings.append(nobody)
    return Findings(tuple(errors), tuple(warnings))


def check_reviewer(new: Reviewer, snapshot: Snapshot, now: datetime) -> Findings:
    others = [reviewer for name, reviewer in snapshot.reviewers.items() if name != new.meta.name]
    errors = [
        *_username_errors(new, others, snapshot),
        *_key_errors(new, others, snapshot.page, now),
        *_confirming_key_errors(new, others, snapshot.page, now),
        *_unseen_errors(new.usernames),
    ]
    elsewhere = [username for other in others for username in other.usernames]
    elsewhere += [name for identity in snapshot.identities.values() for name in _names_in(identity)]
    warnings = [
        *_mistakable_warnings(new.usernames, elsewhere),
        *(
            f"The key {key.name!r} has already expired, so it cannot approve anything. Set a later notAfter, or remove the key."
            for key in new.keys
            if key.not_after is not None and key.not_after <= now
        ),
    ]
    return Findings(tuple(errors), tuple(warnings))


def check_environment(
    new: ProtectedEnvironment, snapshot: Snapshot, *, closed: bool, now: datetime
) -> Findings:
    errors: list[str] = []
    warnings: list[str] = []
    people = able_to_sign(new, snapshot, now)
    if new.approvals.required >= len(people):
        # If every Reviewer has to sign, nobody could ever register another: the person who asks for
        # it cannot sign.
        is_stuck = new.approvals.required > len(people) or len(people) == len(snapshot.reviewers)
        who = "hardware key" if new.approvals.hardware_keys_only else "Reviewer"
        (errors if closed and is_stuck else warnings).append(
            f"spec.approvals.required is {new.approvals.required}, and the number of eligible reviewers is {len(people)}{' (' + ', '.join(people) + ')' if people else ''}. "
            f"There must be one more than required, because nobody may approve their own request or their own agent's. Register another {who} first, or require fewer approvals."
        )
    errors.extend(
        f"spec.except names {shown(exception)}, which is an agent. Agents cannot be exempted. Remove it from the list."
        for exception in new.exceptions
        for identity in snapshot.identities.values()
        if any(_overlap(exception, subject) for subject in identity.subjects)
    )
    errors.extend(
        _unseen_errors(name for exception in new.exceptions for name in _names_of(exception))
    )
    errors.extend(_selector_errors(new.selector))
    if (
        new.meta.name == DEFAULT_ENVIRONMENT
        and snapshot.default is None
        and new.registration is not Registration.CLOSED
    ):
        errors.extend(_reopening_errors(snapshot))
    errors.extend(
        f"spec.resources names {kind}, which is already protected. Remove it from the list."
        for kind in new.resources
        if kind in BUILT_IN - DEPLOYERS or kind.group == GROUP  # stored environments list deployers
    )
    if new.protect_from is ProtectFrom.EVERYONE and _PODS in new.resources:
        errors.append(
            "spec.resources names pods under protectFrom: Everyone. Kubelets could then never finish deleting a pod. Remove pods from the list, or set protectFrom: People."
        )
    return Findings(tuple(errors), tuple(warnings))


def able_to_sign(
    environment: ProtectedEnvironment, snapshot: Snapshot, now: datetime
) -> tuple[str, ...]:
    """The people who could sign for an environment, for any requester.

    A person with several Reviewers counts once, by the first.
    """
    able: list[str] = []
    known_as: set[str] = set()
    for name, reviewer in sorted(snapshot.reviewers.items()):
        is_able = _is_in_team(reviewer, environment) and any(
            _is_usable(key, environment, now) for key in _keys(reviewer.keys)
        )
        if is_able and known_as.isdisjoint(reviewer.known_as):
            able.append(name)
            known_as |= reviewer.known_as
    return tuple(able)


def _names_in(identity: AgentIdentity) -> tuple[str, ...]:
    """All names in an identity's subjects."""
    return (
        tuple(name for subject in identity.subjects for name in _names_of(subject))
        + identity.sponsors
    )


def _names_of(subject: Subject) -> tuple[str, ...]:
    return (
        subject.name,
        *subject.groups,
        *subject.extra,
        *(value for values in subject.extra.values() for value in values),
    )


def _unseen_errors(names: Iterable[str]) -> Iterator[str]:
    for name in names:
        if why := unseen(name):
            yield f"The name {name!a} {why}. Write the name as the API server sees it, or give that person another name."


def _mistakable_warnings(names: Iterable[str], known: Iterable[str]) -> Iterator[str]:
    known = tuple(known)
    for name in names:
        if why := mistakable(name, known):
            yield f"The name {name!a} {why}. Check that it is spelled correctly."


def _keys(keys: Iterable[ReviewerKey]) -> Iterator[tuple[PublicKey, datetime | None]]:
    for key in keys:
        try:
            yield parse_public_key(key.public_key), key.not_after
        except KeyRefused:
            continue


def _is_usable(
    key: tuple[PublicKey, datetime | None], environment: ProtectedEnvironment, now: datetime
) -> bool:
    public, not_after = key
    return (not_after is None or now < not_after) and (
        public.hardware or not environment.approvals.hardware_keys_only
    )


def _is_in_team(reviewer: Reviewer, environment: ProtectedEnvironment) -> bool:
    teams = environment.approvals.teams
    return not teams or any(team in teams for team in reviewer.teams)


def _subject_errors(
    identity: AgentIdentity, snapshot: Snapshot, our_namespace: str
) -> Iterator[str]:
    if not identity.subjects:
        yield "spec.subjects is empty. Add the agent's ServiceAccount, user or group."
    for subject in identity.subjects:
        named = shown(subject)
        if (
            subject.kind is SubjectKind.SERVICE_ACCOUNT
            and "*" in subject.name
            and subject.name != "*"
        ):
            yield f'{named}: write the exact name of a ServiceAccount, or "*" for all accounts in its namespace.'
        if _locks_out(subject):
            yield f"{named} would turn the cluster's own identities into agents. Name the agent's own ServiceAccount, user or group."
        if _is_ours(subject, our_namespace):
            yield f"{named} is Countersign's own ServiceAccount, which cannot be an agent. Remove it from spec.subjects."
        if not identity.sponsor_from_username and (person := _same_as_a_person(subject, snapshot)):
            yield (
                f"{named} is also the Reviewer {person}. Add `groups` or `extra` that only the agent's credentials have, "
                "or set sponsorFrom: Username."
            )


def _self_errors(identity: AgentIdentity, by: UserInfo) -> Iterator[str]:
    """Agents cannot change identities. So nobody may turn their own account into an agent."""
    for subject in identity.subjects:
        if matches(subject, by):
            yield f"{shown(subject)} matches you ({by.username}): you would become an agent, and could not undo that. Make the subject narrower, or let somebody else write it."


def _nobody_left(identity: AgentIdentity, snapshot: Snapshot) -> str:
    able = [reviewer for reviewer in snapshot.reviewers.values() if reviewer.keys]
    sponsors = set(map(folded, identity.sponsors))
    if not able or any(
        not {reviewer.meta.name, *reviewer.known_as} & sponsors for reviewer in able
    ):
        return ""
    return f"Every reviewer is a sponsor of {identity.meta.name}, so nobody can approve its requests. Register another Reviewer."


def _locks_out(subject: Subject) -> bool:
    """Whether the subject matches identities of the cluster itself: all `system:*` names but
    system:serviceaccounts:<namespace>.
    """
    match subject.kind:
        case SubjectKind.SERVICE_ACCOUNT:
            username = f"{SERVICE_ACCOUNT}{subject.namespace}:{subject.name}"
            return username in BUILTIN_CONTROLLERS or (
                subject.namespace == _KUBE_SYSTEM and subject.name == "*"
            )
        case SubjectKind.GROUP:
            namespace = subject.name.removeprefix(_ACCOUNTS_OF)
            whole_namespace = subject.name.startswith(_ACCOUNTS_OF) and namespace not in (
                "",
                _KUBE_SYSTEM,
            )
            return subject.name.startswith("system:") and not whole_namespace
        case SubjectKind.USER:
            prefix = folded(subject.name.partition("*")[0].partition("?")[0])
            if prefix.startswith("system:"):
                return True
            return (
                is_glob(subject.name)
                and "system:".startswith(prefix)
                and not _has_own_mark(subject)
            )


def _has_own_mark(subject: Subject) -> bool:
    """Whether a group or an extra value tells the agent from other users.

    `system:` groups and the extra values of the API server do not count.
    """
    return any(not group.startswith("system:") for group in subject.groups) or any(
        not key.startswith(_SERVER_EXTRA) or not any(is_glob(value) for value in values)
        for key, values in subject.extra.items()
    )


def _is_ours(subject: Subject, our_namespace: str) -> bool:
    match subject.kind:
        case SubjectKind.SERVICE_ACCOUNT:
            return subject.namespace == our_namespace and subject.name in (*_OURS, "*")
        case SubjectKind.GROUP:
            return subject.name == f"{_ACCOUNTS_OF}{our_namespace}"
        case SubjectKind.USER:
            return False


def _same_as_a_person(subject: Subject, snapshot: Snapshot) -> str:
    if subject.kind is not SubjectKind.USER or _has_own_mark(subject):
        return ""
    return next(
        (
            name
            for name, reviewer in snapshot.reviewers.items()
            if any(means(subject.name, username) for username in reviewer.usernames)
        ),
        "",
    )


def _username_errors(
    new: Reviewer, others: Iterable[Reviewer], snapshot: Snapshot
) -> Iterator[str]:
    taken = {username: other.meta.name for other in others for username in other.known_as}
    for username in new.usernames:
        if owner := taken.get(folded(username)):
            yield f"The username {username!r} already belongs to the Reviewer {owner} (case is ignored). Remove it from one of the two Reviewers."
        if names_a_machine(username) or names_a_machine(folded(username)):
            yield f"The username {username!r} does not belong to a person. Register the name that `kubectl auth whoami` shows to that person. To register a ServiceAccount as an agent, use `add agent NAME --account NAMESPACE/NAME`."
        if isinstance(agent := snapshot.directory.identify(UserInfo(username)), Agent):
            if any(snapshot.identities[name].sponsor_from_username for name in agent.identities):
                continue
            yield f"The username {username!r} belongs to an agent ({', '.join(agent.identities)}). Agents cannot be reviewers: use a person's username."


def _key_errors(
    new: Reviewer, others: Iterable[Reviewer], page: Page | None, now: datetime
) -> Iterator[str]:
    registered = {
        public.blob: other.meta.name
        for other in others
        for public, _ in _keys((*other.keys, *other.confirming_keys))
    }
    seen: dict[bytes, str] = {}
    names: set[str] = set()
    for key in new.keys:
        if key.name in names:
            yield f"Two keys are called {key.name!r}. Give each its own name."
        names.add(key.name)
        try:
            public = parse_public_key(key.public_key)
        except KeyRefused as refusal:
            yield f"The key {key.name!r}: {refusal}"
            continue
        yield from passkey_errors(key, public, page, now)
        if public.blob in seen:
            yield f"The keys {seen[public.blob]!r} and {key.name!r} are the same. Keep one."
        if public.blob in registered:
            yield f"The key {key.name!r} already belongs to the Reviewer {registered[public.blob]}. Reviewers cannot share a key: register another one."
        seen[public.blob] = key.name


def _confirming_key_errors(
    new: Reviewer, others: Iterable[Reviewer], page: Page | None, now: datetime
) -> Iterator[str]:
    """An agent with this person's login must not be able to use the key.

    The person may also sign with it.
    """
    registered = {
        public.blob: other.meta.name
        for other in others
        for public, _ in _keys((*other.keys, *other.confirming_keys))
    }
    for key in new.confirming_keys:
        try:
            public = parse_public_key(key.public_key)
        except KeyRefused as refusal:
            yield f"The confirming key {key.name!r}: {refusal}"
            continue
        yield from passkey_errors(key, public, page, now)
        if not public.is_touched:
            yield (
                f"The confirming key {key.name!r} is a software key, which an agent on this person's machine could use. "
                "Register a key that needs a touch: a hardware key (`ssh-keygen -t ed25519-sk`), or a passkey from the web UI."
            )
        if public.blob in registered:
            yield f"The confirming key {key.name!r} already belongs to the Reviewer {registered[public.blob]}. Reviewers cannot share a key: register another one."


def _selector_errors(selector: Selector) -> Iterator[str]:
    for key in [
        *selector.match_labels,
        *(requirement.key for requirement in selector.match_expressions),
    ]:
        if key.partition("/")[0] == GROUP:
            yield f"The selector uses {key!r}, a label that Countersign writes itself. Select by a label of your own."


def _reopening_errors(snapshot: Snapshot) -> Iterator[str]:
    """Registration closes for good. Deleting and recreating `default` must not reopen it."""
    if snapshot.reviewers or snapshot.requests:
        yield "This would let people register Reviewers without approval again, because registration counts as closed while the ProtectedEnvironment `default` is missing. Create it with spec.registration: Closed."


def _overlap(exception: Subject, subject: Subject) -> bool:
    """Whether an exception names what an agent's subject names."""
    if exception.kind is not subject.kind:
        return False
    match exception.kind:
        case SubjectKind.SERVICE_ACCOUNT:
            return exception.namespace == subject.namespace and (
                exception.name == subject.name or "*" in (exception.name, subject.name)
            )
        case SubjectKind.GROUP:
            return exception.name == subject.name
        case SubjectKind.USER:
            return means(subject.name, exception.name) or means(exception.name, subject.name)
