"""Warns if an agent's ServiceAccount or sponsor does not exist.

If the ServiceAccount's name is misspelt, the real agent can delete without approval.
"""

from collections.abc import Collection, Sequence
from difflib import get_close_matches
from typing import Final

from countersign.api.names import GROUP
from countersign.api.usernames import casefold_username
from countersign.api.views import read_agent, read_reviewer
from countersign.cli.cluster.kubectl import KubectlClient, list_if_allowed, list_objects
from countersign.cli.console.terminal import Terminal
from countersign.kube.document import JsonObject, get_namespaced_name
from countersign.kube.words import format_truncated_list
from countersign.presentation.text import Caution

_SIMILARITY_CUTOFF: Final = 0.8
_MAX_NAMES_SHOWN: Final = 5


def list_service_accounts(cluster: KubectlClient) -> frozenset[str] | None:
    """Return all ServiceAccounts as NAMESPACE/NAME, or None if the user may not list them.

    Raises KubectlError.
    """
    return collect_namespaced_names(list_if_allowed(cluster, "serviceaccounts", "--all-namespaces"))


def collect_namespaced_names(objects: Collection[JsonObject] | None) -> frozenset[str] | None:
    return None if objects is None else frozenset(get_namespaced_name(each) for each in objects)


def describe_missing_accounts(identity: JsonObject, accounts: Collection[str]) -> list[str]:
    """Returns a warning for each of the identity's ServiceAccounts that is not in `accounts`."""
    return [
        _describe_missing_account(name, accounts)
        for name in _list_subject_service_accounts(identity)
        if not _account_exists(name, accounts)
    ]


def warn_of_missing_accounts(
    cluster: KubectlClient,
    terminal: Terminal,
    identity: JsonObject,
    accounts_being_created: Collection[str],
) -> None:
    """Warns if the AgentIdentity names a ServiceAccount that does not exist.

    `accounts_being_created` are those that are created together with it. Raises KubectlError.
    """
    if all(name in accounts_being_created for name in _list_subject_service_accounts(identity)):
        return
    accounts = list_service_accounts(cluster)
    if accounts is None:
        terminal.print_line(
            Caution(
                "You do not have permission to list ServiceAccounts, so the agent's ServiceAccount was not verified. Check its spelling yourself."
            )
        )
        return
    for sentence in describe_missing_accounts(identity, {*accounts, *accounts_being_created}):
        terminal.print_line(Caution(sentence))


def _list_subject_service_accounts(identity: JsonObject) -> list[str]:
    return [f"{each.namespace}/{each.name}" for each in read_agent(identity).service_accounts]


def _account_exists(name: str, accounts: Collection[str]) -> bool:
    return name in accounts or (
        name.endswith("/*") and any(each.startswith(name[:-1]) for each in accounts)
    )


def _describe_missing_account(name: str, accounts: Collection[str]) -> str:
    near = get_close_matches(name, accounts, n=1, cutoff=_SIMILARITY_CUTOFF)
    return f"There is no ServiceAccount {name}, so the AgentIdentity does not match anyone by that name. Correct it if it is misspelt.{f' Did you mean {near[0]}?' if near else ''}"


def warn_of_unregistered_sponsors(
    cluster: KubectlClient, terminal: Terminal, identities: Sequence[JsonObject]
) -> None:
    """Warn if a sponsor is not a registered Reviewer. Raises KubectlError.

    If the name is misspelt, the real sponsor could approve their own agent's requests.
    """
    reviewers = list_objects(cluster, f"reviewers.{GROUP}")
    known = [casefold_username(name) for each in reviewers for name in read_reviewer(each).aliases]
    unregistered = [
        name
        for each in identities
        for name in read_agent(each).sponsors
        if casefold_username(name) not in known
    ]
    # Without reviewers there is no spelling to compare, and the webhook's own warning is enough.
    if unregistered and reviewers:
        near = (
            get_close_matches(casefold_username(unregistered[0]), known, n=1)
            if len(unregistered) == 1
            else []
        )
        terminal.print_line(
            Caution(
                f"These sponsors are not registered as reviewers: {format_truncated_list(unregistered, _MAX_NAMES_SHOWN)}.{f' Did you mean {near[0]}?' if near else ''}"
            ),
            " Check the spelling: a sponsor who is a reviewer under a different name could approve their own agent's requests. A sponsor is a person who runs the agent.",
        )
