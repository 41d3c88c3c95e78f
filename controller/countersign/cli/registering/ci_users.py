"""The checks of `add agent --user` and `protect --exempt`, which name identities of hosted CI.

An AgentIdentity and `spec.except` accept any glob. These options accept only the sessions of one
IAM role, because a wider glob such as `oidc:*` can include people who are not registered anywhere.
"""

import argparse
import re
from collections.abc import Iterator, Sequence
from typing import Final

from countersign.api.names import MANUAL
from countersign.api.views import read_reviewer
from countersign.cli.arguments import parse_text_argument
from countersign.cli.cluster.kubectl import KubectlClient, fetch_username, list_objects
from countersign.cli.reviewing.request_names import REVIEWERS
from countersign.decision.identify import is_glob, matches_username_pattern
from countersign.kube.errors import CountersignError

_SESSIONS_EXAMPLE: Final = "arn:aws:sts::111122223333:assumed-role/ROLE/*"
_SESSIONS_OF_ROLE: Final = re.compile(
    r"arn:aws[a-z-]*:sts::[0-9]+:assumed-role/[\w+=,.@-]+/\*", re.ASCII
)
_LIKELY_MISTAKES: Final = {
    r"^arn:aws[a-z-]*:\w+::[0-9]+:(assumed-)?role/": f"does not cover all sessions of its role, and the others count as people. To cover them, write '{_SESSIONS_EXAMPLE}'.",
    r"[,\s]": "is read as one username. To name several, repeat the option.",
    r"^(serviceAccount|user):.+@": "looks like a member in Google's IAM. On GKE, the username is only the email address.",
    r"^[a-z0-9-]+/[a-z0-9.-]+$": "is read as a username. For a ServiceAccount, use `add agent --account NAMESPACE/NAME`, or `protect --exempt system:serviceaccount:NAMESPACE:NAME`.",
}
"""The patterns of usernames that are valid but rarely meant, each with its warning."""
# A subject of GitHub's OIDC, behind the cluster's username prefix, up to the end of the repository
_GITHUB_REPOSITORY: Final = re.compile(r".*?repo:[^:/]+/[^:]+")
_GITHUB_CONTEXTS: Final = (
    "ref:refs/heads/BRANCH",
    "ref:refs/tags/TAG",
    "pull_request",
    "environment:NAME",
)


def parse_user_argument(value: str) -> str:
    """The argparse `type` for a username, or for the pattern of an IAM role's sessions."""
    user = parse_text_argument(value)
    if not user or user != user.strip():
        raise argparse.ArgumentTypeError(
            f"{user!a} is not a username: copy the one that `kubectl auth whoami` shows in the job"
        )
    # An EKS access entry shows its username as a template that ends in {{SessionName}}.
    if (is_glob(user) or "{{" in user) and not _SESSIONS_OF_ROLE.fullmatch(user):
        raise argparse.ArgumentTypeError(
            f"{user!a}: the only wildcard is * for the whole session name after a literal role, as in '{_SESSIONS_EXAMPLE}'. Otherwise give the exact username"
        )
    return user


def warn_of_likely_mistakes(user: str) -> Iterator[str]:
    for pattern, warning in _LIKELY_MISTAKES.items():
        if re.search(pattern, user) and not is_glob(user):
            yield f"Warning: {user} {warning}"


def warn_of_other_github_subjects(users: Sequence[str]) -> Iterator[str]:
    """A wildcard would be no remedy: a pull request could then use the main branch's approvals."""
    repositories = {match[0] for match in map(_GITHUB_REPOSITORY.match, users) if match}
    if not repositories:
        return
    yield "Warning: GitHub gives one job several usernames. Register each with --user, or it counts as a person:"
    for repository in sorted(repositories):
        for context in _GITHUB_CONTEXTS:
            yield f"  {repository}:{context}"
    yield f"A new or renamed repository has the form repo:OWNER@ID/NAME@ID: {MANUAL}agents/ci.md#githubs-usernames"


def check_users_are_not_people(cluster: KubectlClient, users: Sequence[str]) -> None:
    """Raises CountersignError if a user matches the caller or a reviewer, ignoring case."""
    people = {fetch_username(cluster): "you"}
    for reviewer in map(read_reviewer, list_objects(cluster, REVIEWERS)):
        for alias in reviewer.aliases:
            people.setdefault(alias, f"the Reviewer {reviewer.name}")
    for user in users:
        for username, person in people.items():
            if matches_username_pattern(user, username):
                raise CountersignError(
                    f"{user} matches {person} ({username}). Nothing was changed. Give the job a role or account that no person uses."
                )
