"""Keeps an AgentIdentity from turning administrators or reviewers into agents.

They could then neither delete the AgentIdentity nor approve its deletion.

This module knows only the names in RBAC. It knows neither who is in a group, nor what a cloud
provider grants. docs/operations/break-glass.md says how to recover in those cases.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from typing import Final

from countersign.api.types import AgentIdentity, Subject, SubjectKind
from countersign.decision.identify import (
    format_subject,
    is_glob,
    is_machine_username,
    matches_username_pattern,
)
from countersign.decision.request import UserInfo

_API_SERVER_EXTRA_PREFIX: Final = (
    # The API server adds extra values with this prefix, such as credential-id and pod-name, for
    # ServiceAccounts and certificates.
    "authentication.kubernetes.io/"
)


@dataclass(frozen=True, slots=True)
class People:
    """The subjects that ClusterRoleBindings make administrators or reviewers."""

    admin_users: frozenset[str] = frozenset()
    admin_groups: frozenset[str] = frozenset()
    reviewer_groups: frozenset[str] = frozenset()

    def is_admin(self, user: UserInfo) -> bool:
        return user.username in self.admin_users or not user.groups.isdisjoint(
            {"system:masters", *self.admin_groups}
        )


def find_lockouts(identity: AgentIdentity, people: People, author: UserInfo) -> Iterator[str]:
    """Yields an error for each subject that would turn reviewers or administrators into agents.

    An administrator may register other administrators, because an agent may really have such
    permissions. One administrator then remains: config_validation.py denies an AgentIdentity that
    matches its own author.
    """
    for subject in identity.subjects:
        if subject.kind is SubjectKind.SERVICE_ACCOUNT or has_distinguishing_extra(subject):
            continue
        groups = _list_required_groups(subject)
        if not groups <= people.admin_groups | people.reviewer_groups:
            continue
        if reviewers := groups & people.reviewer_groups:
            yield (
                f"{format_subject(subject)} would turn reviewers into agents: the group {min(reviewers)!r} has the ClusterRole countersign-reviewer. "
                "Name a group that only agents have."
            )
        elif not people.is_admin(author) and (groups or _matches_any(subject, people.admin_users)):
            yield (
                f"{format_subject(subject)} would turn cluster administrators into agents. Name credentials that only the agent has. "
                "If the agent itself has such permissions, remove its ClusterRoleBinding first, or let a cluster administrator register it."
            )


def has_distinguishing_extra(subject: Subject) -> bool:
    """Whether the subject requires an extra value that not every credential has."""
    return any(
        not key.startswith(_API_SERVER_EXTRA_PREFIX) or not any(is_glob(value) for value in values)
        for key, values in subject.extra.items()
    )


def _list_required_groups(subject: Subject) -> set[str]:
    """Returns the subject's groups, except the `system:` groups, which distinguish nobody."""
    groups = set(subject.groups)
    if subject.kind is SubjectKind.GROUP:
        groups.add(subject.name)
    return {group for group in groups if not group.startswith("system:")}


def _matches_any(subject: Subject, usernames: Collection[str]) -> bool:
    return subject.kind is SubjectKind.USER and any(
        matches_username_pattern(subject.name, name) and not is_machine_username(name)
        for name in usernames
    )
