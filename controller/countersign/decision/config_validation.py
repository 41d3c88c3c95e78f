"""Validates AgentIdentities, Reviewers and ProtectedEnvironments.

It finds problems such as lockouts, weak or duplicate keys, and two people with one username.

Each error is a sentence that says what to change. A problem that may disappear over time is only a
warning.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from countersign.api.data_owners import DATA_OWNERS
from countersign.api.names import DEFAULT_ENVIRONMENT, GROUP, MANUAL
from countersign.api.protected_kinds import DATA_KINDS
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
from countersign.api.usernames import casefold_username
from countersign.decision.identify import (
    BUILTIN_CONTROLLERS,
    SERVICE_ACCOUNT_PREFIX,
    Agent,
    format_subject,
    is_glob,
    is_machine_username,
    matches_username_pattern,
    subject_matches_user,
)
from countersign.decision.lockout import People, find_lockouts, has_distinguishing_extra
from countersign.decision.lookalike import describe_confusable_name, describe_invisible_characters
from countersign.decision.passkeys import WebUiConfig, validate_new_passkey
from countersign.decision.request import UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.decision.write_access_selectors import (
    explain_unenforceable_selector,
    list_label_selectors,
)
from countersign.kube.syntax import is_label_key
from countersign.signatures.ssh_key import InvalidKeyError, PublicKey, parse_public_key

_OWN_SERVICE_ACCOUNTS: Final = ("countersign-webhook", "countersign-operator", "countersign-page")
_SERVICE_ACCOUNTS_GROUP_PREFIX: Final = "system:serviceaccounts:"
_KUBE_SYSTEM: Final = "kube-system"
_PODS: Final = GroupResource("", "pods")


@dataclass(frozen=True, slots=True)
class ValidationFindings:
    errors: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()


NO_FINDINGS: Final = ValidationFindings()
_NOBODY: Final = People()


def validate_agent_identity(
    new_identity: AgentIdentity,
    snapshot: Snapshot,
    *,
    our_namespace: str,
    by: UserInfo,
    bound: People = _NOBODY,
) -> ValidationFindings:
    """Checks an AgentIdentity that is being written.

    `by` writes the AgentIdentity. `bound` are the administrators and reviewers in RBAC.
    """
    errors = [
        *_validate_subjects(new_identity, snapshot, our_namespace),
        *_reject_identity_matching_its_author(new_identity, by),
        *find_lockouts(new_identity, bound, by),
        *_find_invisible_character_errors(_list_subject_and_sponsor_names(new_identity)),
    ]
    if not new_identity.sponsors and not new_identity.sponsor_from_username:
        errors.append(
            "Name at least one sponsor: the human who runs this agent (spec.sponsors, or sponsorFrom: Username)."
        )
    people = snapshot.reviewers.values()
    known = set(snapshot.reviewers).union(*(reviewer.known_as for reviewer in people))
    warnings = [
        f"The sponsor {sponsor!r} is not a registered Reviewer. If this person is a Reviewer under another username, they could approve their own agent's requests: add this username to that Reviewer. A sponsor is a person who runs the agent."
        for sponsor in new_identity.sponsors
        if casefold_username(sponsor) not in known
    ]
    written = {
        *snapshot.reviewers,
        *(username for reviewer in people for username in reviewer.usernames),
    }
    warnings.extend(
        _find_confusable_name_warnings(
            _list_subject_and_sponsor_names(new_identity), sorted(written)
        )
    )
    warnings.extend(
        f"{format_subject(subject)} matches other spellings only if they differ in the case of A to Z: compare it with `kubectl auth whoami`."
        for subject in new_identity.subjects
        if subject.kind is SubjectKind.USER and not subject.name.isascii()
    )
    if nobody := _warn_if_all_reviewers_are_sponsors(new_identity, snapshot):
        warnings.append(nobody)
    return ValidationFindings(tuple(errors), tuple(warnings))


def validate_reviewer(
    new_reviewer: Reviewer, snapshot: Snapshot, now: datetime
) -> ValidationFindings:
    others = [
        reviewer for name, reviewer in snapshot.reviewers.items() if name != new_reviewer.meta.name
    ]
    errors = [
        *_validate_usernames(new_reviewer, others, snapshot),
        *_validate_keys(new_reviewer, others, snapshot.web_ui, now),
        *_validate_self_confirmation_keys(new_reviewer, others, snapshot.web_ui, now),
        *_find_invisible_character_errors(new_reviewer.usernames),
    ]
    elsewhere = [username for other in others for username in other.usernames]
    elsewhere += [
        name
        for identity in snapshot.identities.values()
        for name in _list_subject_and_sponsor_names(identity)
    ]
    warnings = [
        *_find_confusable_name_warnings(new_reviewer.usernames, elsewhere),
        *(
            f"The key {key.name!r} has already expired, so it cannot approve anything. Set a later notAfter, or remove the key."
            for key in new_reviewer.keys
            if key.not_after is not None and key.not_after <= now
        ),
    ]
    return ValidationFindings(tuple(errors), tuple(warnings))


def validate_environment(
    new_environment: ProtectedEnvironment,
    snapshot: Snapshot,
    *,
    new_reviewers_need_approval: bool,
    now: datetime,
) -> ValidationFindings:
    """Validates a ProtectedEnvironment that is being created or updated.

    `new_reviewers_need_approval` says whether registering a Reviewer requires approval by now
    (decision/registration.py).
    """
    quorum_findings = _validate_required_approvals(
        new_environment, snapshot, now, new_reviewers_need_approval=new_reviewers_need_approval
    )
    errors = [
        *quorum_findings.errors,
        *_validate_exceptions(new_environment.exceptions, snapshot),
        *_validate_selector(new_environment.selector),
    ]
    creates_default = (
        new_environment.meta.name == DEFAULT_ENVIRONMENT and snapshot.default_environment is None
    )
    if creates_default and new_environment.registration is not Registration.CLOSED:
        errors.extend(_reject_reopening_unapproved_reviewer_signup(snapshot))
    errors.extend(_validate_resources(new_environment))
    name = new_environment.meta.name
    others = (each for each in snapshot.environments.values() if each.meta.name != name)
    taken = list_label_selectors(others)
    if error := explain_unenforceable_selector(new_environment, taken, snapshot):
        errors.append(error)
    return ValidationFindings(tuple(errors), quorum_findings.warnings)


def _validate_required_approvals(
    environment: ProtectedEnvironment,
    snapshot: Snapshot,
    now: datetime,
    *,
    new_reviewers_need_approval: bool,
) -> ValidationFindings:
    """Checks that more reviewers can approve than the environment requires.

    Too few is an error if nobody could register another Reviewer afterwards, and else a warning.
    """
    approvers = list_available_approvers(environment, snapshot, now)
    required = environment.approvals.required
    if len(approvers) > required:
        return NO_FINDINGS

    names = f" ({', '.join(approvers)})" if approvers else ""
    what_to_register = "hardware key" if environment.approvals.hardware_keys_only else "Reviewer"
    message = (
        f"spec.approvals.required is {required}, and the number of eligible reviewers is {len(approvers)}{names}. "
        f"There must be one more than required, because nobody may approve their own request or their own agent's. Register another {what_to_register} first, or require fewer approvals."
    )
    # If every Reviewer has to approve, nobody could ever register another Reviewer, because
    # whoever requests that cannot approve their own request.
    is_stuck = len(approvers) < required or len(approvers) == len(snapshot.reviewers)
    if new_reviewers_need_approval and is_stuck:
        return ValidationFindings(errors=(message,))
    return ValidationFindings(warnings=(message,))


def _validate_exceptions(exceptions: Sequence[Subject], snapshot: Snapshot) -> Iterator[str]:
    """Yields the errors in `spec.except`: agents, and names with invisible characters."""
    for exception in exceptions:
        for identity in snapshot.identities.values():
            if any(
                _exception_overlaps_subject(exception, subject) for subject in identity.subjects
            ):
                yield f"spec.except names {format_subject(exception)}, which is an agent. Agents cannot be exempted. Remove it from the list."
    for exception in exceptions:
        yield from _find_invisible_character_errors(_list_subject_names(exception))


def _validate_resources(environment: ProtectedEnvironment) -> Iterator[str]:
    """Yields the errors in `spec.resources`."""
    for kind in environment.resources:
        # A third-party kind may always be listed, since any release may begin to protect it.
        if kind in DATA_KINDS - DATA_OWNERS.keys() or kind.group == GROUP:
            yield f"spec.resources names {kind}, which is already protected. Remove it from the list."
    if environment.protect_from is ProtectFrom.EVERYONE and _PODS in environment.resources:
        yield "spec.resources names pods under protectFrom: Everyone. Kubelets could then never finish deleting a pod. Remove pods from the list, or set protectFrom: People."


def list_available_approvers(
    environment: ProtectedEnvironment, snapshot: Snapshot, now: datetime
) -> tuple[str, ...]:
    """The reviewers who could approve for an environment, regardless of the requester.

    A person with several Reviewers counts once, under the first name.
    """
    able: list[str] = []
    known_as: set[str] = set()
    for name, reviewer in sorted(snapshot.reviewers.items()):
        is_able = _is_in_approving_team(reviewer, environment) and any(
            _is_key_usable(key, environment, now) for key in _parse_valid_keys(reviewer.keys)
        )
        if is_able and known_as.isdisjoint(reviewer.known_as):
            able.append(name)
            known_as |= reviewer.known_as
    return tuple(able)


def _list_subject_and_sponsor_names(identity: AgentIdentity) -> tuple[str, ...]:
    """All names in an identity's subjects, and its sponsors."""
    return (
        tuple(name for subject in identity.subjects for name in _list_subject_names(subject))
        + identity.sponsors
    )


def _list_subject_names(subject: Subject) -> tuple[str, ...]:
    return (
        subject.name,
        *subject.groups,
        *subject.extra,
        *(value for values in subject.extra.values() for value in values),
    )


def _find_invisible_character_errors(names: Iterable[str]) -> Iterator[str]:
    for name in names:
        if why := describe_invisible_characters(name):
            yield f"The name {name!a} {why}. Write the name as the API server sees it, or give that person another name."


def _find_confusable_name_warnings(
    names: Iterable[str], known_names: Iterable[str]
) -> Iterator[str]:
    known_names = tuple(known_names)
    for name in names:
        if why := describe_confusable_name(name, known_names):
            yield f"The name {name!a} {why}. Check that it is spelled correctly."


def _parse_valid_keys(keys: Iterable[ReviewerKey]) -> Iterator[tuple[PublicKey, datetime | None]]:
    for key in keys:
        try:
            yield parse_public_key(key.public_key), key.not_after
        except InvalidKeyError:
            continue


def _is_key_usable(
    key: tuple[PublicKey, datetime | None], environment: ProtectedEnvironment, now: datetime
) -> bool:
    public, not_after = key
    return (not_after is None or now < not_after) and (
        public.hardware or not environment.approvals.hardware_keys_only
    )


def _is_in_approving_team(reviewer: Reviewer, environment: ProtectedEnvironment) -> bool:
    teams = environment.approvals.teams
    return not teams or any(team in teams for team in reviewer.teams)


def _validate_subjects(
    identity: AgentIdentity, snapshot: Snapshot, our_namespace: str
) -> Iterator[str]:
    if not identity.subjects:
        yield "spec.subjects is empty. Add the agent's ServiceAccount, user or group."
    for subject in identity.subjects:
        named = format_subject(subject)
        if (
            subject.kind is SubjectKind.SERVICE_ACCOUNT
            and "*" in subject.name
            and subject.name != "*"
        ):
            yield f'{named}: write the exact name of a ServiceAccount, or "*" for all accounts in its namespace.'
        if _matches_system_identities(subject):
            yield f"{named} would turn the cluster's own identities into agents. Name the agent's own ServiceAccount, user or group."
        if _matches_countersign_service_account(subject, our_namespace):
            yield f"{named} is Countersign's own ServiceAccount, which cannot be an agent. Remove it from spec.subjects."
        if not identity.sponsor_from_username and (
            person := _find_reviewer_matching_subject(subject, snapshot)
        ):
            yield (
                f"{named} is also the Reviewer {person}. Add `groups` or `extra` that only the agent's credentials have, "
                "or set sponsorFrom: Username."
            )


def _reject_identity_matching_its_author(
    identity: AgentIdentity, requester: UserInfo
) -> Iterator[str]:
    """Yields an error for each subject that would turn the requester into an agent.

    Agents cannot change AgentIdentities, so the requester could not revert that.
    """
    for subject in identity.subjects:
        if subject_matches_user(subject, requester):
            yield f"{format_subject(subject)} matches you ({requester.username}): you would become an agent, and could not undo that. Make the subject narrower, or let somebody else write it."


def _warn_if_all_reviewers_are_sponsors(identity: AgentIdentity, snapshot: Snapshot) -> str:
    able = [reviewer for reviewer in snapshot.reviewers.values() if reviewer.keys]
    sponsors = set(map(casefold_username, identity.sponsors))
    if not able or any(
        not {reviewer.meta.name, *reviewer.known_as} & sponsors for reviewer in able
    ):
        return ""
    return f"Every reviewer is a sponsor of {identity.meta.name}, so nobody can approve its requests. Register another Reviewer. It must be somebody who does not run this agent (spec.sponsors)."


def _matches_system_identities(subject: Subject) -> bool:
    """Whether the subject matches identities of the cluster itself.

    These are the built-in controllers' ServiceAccounts, kube-system's ServiceAccounts as a whole,
    and the users and groups whose names begin with `system:`. The group
    system:serviceaccounts:<namespace> is an exception, unless the namespace is kube-system.
    """
    match subject.kind:
        case SubjectKind.SERVICE_ACCOUNT:
            username = f"{SERVICE_ACCOUNT_PREFIX}{subject.namespace}:{subject.name}"
            return username in BUILTIN_CONTROLLERS or (
                subject.namespace == _KUBE_SYSTEM and subject.name == "*"
            )
        case SubjectKind.GROUP:
            namespace = subject.name.removeprefix(_SERVICE_ACCOUNTS_GROUP_PREFIX)
            whole_namespace = subject.name.startswith(
                _SERVICE_ACCOUNTS_GROUP_PREFIX
            ) and namespace not in (
                "",
                _KUBE_SYSTEM,
            )
            return subject.name.startswith("system:") and not whole_namespace
        case SubjectKind.USER:
            # The name up to its first wildcard. For example, `sys*` could match `system:admin`.
            prefix = casefold_username(subject.name.partition("*")[0].partition("?")[0])
            if prefix.startswith("system:"):
                return True
            return (
                is_glob(subject.name)
                and "system:".startswith(prefix)
                and not _has_agent_specific_group_or_extra(subject)
            )


def _has_agent_specific_group_or_extra(subject: Subject) -> bool:
    """Whether a group or an extra value distinguishes the agent from other users.

    `system:` groups do not count. An extra value that the API server adds counts only if the
    subject gives it exactly, without a glob.
    """
    has_group = any(not group.startswith("system:") for group in subject.groups)
    return has_group or has_distinguishing_extra(subject)


def _matches_countersign_service_account(subject: Subject, our_namespace: str) -> bool:
    match subject.kind:
        case SubjectKind.SERVICE_ACCOUNT:
            return subject.namespace == our_namespace and subject.name in (
                *_OWN_SERVICE_ACCOUNTS,
                "*",
            )
        case SubjectKind.GROUP:
            return subject.name == f"{_SERVICE_ACCOUNTS_GROUP_PREFIX}{our_namespace}"
        case SubjectKind.USER:
            return False


def _find_reviewer_matching_subject(subject: Subject, snapshot: Snapshot) -> str:
    if subject.kind is not SubjectKind.USER or _has_agent_specific_group_or_extra(subject):
        return ""
    return next(
        (
            name
            for name, reviewer in snapshot.reviewers.items()
            if any(
                matches_username_pattern(subject.name, username) for username in reviewer.usernames
            )
        ),
        "",
    )


def _validate_usernames(
    new_reviewer: Reviewer, other_reviewers: Iterable[Reviewer], snapshot: Snapshot
) -> Iterator[str]:
    taken = {username: other.meta.name for other in other_reviewers for username in other.known_as}
    for username in new_reviewer.usernames:
        if owner := taken.get(casefold_username(username)):
            yield f"The username {username!r} already belongs to the Reviewer {owner} (case is ignored). Remove it from one of the two Reviewers."
        if is_machine_username(username) or is_machine_username(casefold_username(username)):
            yield f"The username {username!r} does not belong to a person. Register the name that `kubectl auth whoami` shows to that person. If people share this name, give each a certificate or single sign-on: {MANUAL}installation/supported-clusters.md#give-each-person-a-username. To register a ServiceAccount as an agent, use `add agent NAME --account NAMESPACE/NAME`."
        if isinstance(agent := snapshot.directory.identify_user(UserInfo(username)), Agent):
            if any(snapshot.identities[name].sponsor_from_username for name in agent.identities):
                continue
            yield f"The username {username!r} belongs to an agent ({', '.join(agent.identities)}). Agents cannot be reviewers: use a person's username."


def _validate_keys(
    new_reviewer: Reviewer,
    other_reviewers: Iterable[Reviewer],
    web_ui_config: WebUiConfig | None,
    now: datetime,
) -> Iterator[str]:
    registered = {
        public.blob: other.meta.name
        for other in other_reviewers
        for public, _ in _parse_valid_keys((*other.keys, *other.confirming_keys))
    }
    seen: dict[bytes, str] = {}
    names: set[str] = set()
    for key in new_reviewer.keys:
        if key.name in names:
            yield f"Two keys are called {key.name!r}. Give each its own name."
        names.add(key.name)
        try:
            public = parse_public_key(key.public_key)
        except InvalidKeyError as refusal:
            yield f"The key {key.name!r}: {refusal}"
            continue
        yield from validate_new_passkey(key, public, web_ui_config, now)
        if public.blob in seen:
            yield f"The keys {seen[public.blob]!r} and {key.name!r} are the same. Keep one."
        if public.blob in registered:
            yield f"The key {key.name!r} already belongs to the Reviewer {registered[public.blob]}. Reviewers cannot share a key: register another one."
        seen[public.blob] = key.name


def _validate_self_confirmation_keys(
    new_reviewer: Reviewer,
    other_reviewers: Iterable[Reviewer],
    web_ui_config: WebUiConfig | None,
    now: datetime,
) -> Iterator[str]:
    """Yields the errors in a Reviewer's confirming keys.

    A confirming key must require a touch, so that an agent with this person's credentials cannot
    use it. The same key may also be registered for approving.
    """
    registered = {
        public.blob: other.meta.name
        for other in other_reviewers
        for public, _ in _parse_valid_keys((*other.keys, *other.confirming_keys))
    }
    for key in new_reviewer.confirming_keys:
        try:
            public = parse_public_key(key.public_key)
        except InvalidKeyError as refusal:
            yield f"The confirming key {key.name!r}: {refusal}"
            continue
        yield from validate_new_passkey(key, public, web_ui_config, now)
        if not public.requires_touch:
            yield (
                f"The confirming key {key.name!r} is a software key, which an agent on this person's machine could use. "
                "Register a key that needs a touch: a hardware key (`ssh-keygen -t ed25519-sk`), or a passkey from the web UI."
            )
        if public.blob in registered:
            yield f"The confirming key {key.name!r} already belongs to the Reviewer {registered[public.blob]}. Reviewers cannot share a key: register another one."


def _validate_selector(selector: Selector) -> Iterator[str]:
    for key in [
        *selector.match_labels,
        *(requirement.key for requirement in selector.match_expressions),
    ]:
        if key.partition("/")[0] == GROUP:
            yield f"The selector uses {key!r}, a label that Countersign writes itself. Select by a label of your own."
        if not is_label_key(key):  # The CRD's schema checks the values.
            yield f"The selector uses {key[:320]!r}, which no label can have as its key. Write a key such as team or example.com/team, with at most 63 characters after the slash."


def _reject_reopening_unapproved_reviewer_signup(snapshot: Snapshot) -> Iterator[str]:
    """Yields an error if the cluster already has Reviewers or change requests.

    This is for a new `default` with open registration. Registration closes permanently, so deleting
    and recreating `default` must not reopen it.
    """
    if snapshot.reviewers or snapshot.requests:
        yield "This would let people register Reviewers without approval again, because registration counts as closed while the ProtectedEnvironment `default` is missing. Create it with spec.registration: Closed."


def _exception_overlaps_subject(exempted_subject: Subject, agent_subject: Subject) -> bool:
    """Whether an environment's exception matches some of the same users as an agent's subject.

    Only subjects of the same kind are compared, and only by name and namespace.
    """
    if exempted_subject.kind is not agent_subject.kind:
        return False
    match exempted_subject.kind:
        case SubjectKind.SERVICE_ACCOUNT:
            return exempted_subject.namespace == agent_subject.namespace and (
                exempted_subject.name == agent_subject.name
                or "*" in (exempted_subject.name, agent_subject.name)
            )
        case SubjectKind.GROUP:
            return exempted_subject.name == agent_subject.name
        case SubjectKind.USER:
            return matches_username_pattern(
                agent_subject.name, exempted_subject.name
            ) or matches_username_pattern(exempted_subject.name, agent_subject.name)
