"""Warns if an agent's ServiceAccount or sponsor does not exist.

If the account's name is misspelt, the real agent can delete without signatures.
"""

from collections.abc import Collection, Sequence
from difflib import get_close_matches
from typing import Final

from countersign.api.names import GROUP
from countersign.api.usernames import folded
from countersign.api.views import read_agent, read_reviewer
from countersign.cli.kubectl import Cluster, list_all, list_if_allowed
from countersign.cli.terminal import Terminal, yellow
from countersign.kube.document import JsonObject, full_name_of
from countersign.kube.words import listed

_ALIKE: Final = 0.8
_SHOWN: Final = 5


def accounts_in(cluster: Cluster) -> frozenset[str] | None:
    """All ServiceAccounts, as NAMESPACE/NAME. None if this person may not list them.

    Raises KubectlError.
    """
    return names_of(list_if_allowed(cluster, "serviceaccounts", "--all-namespaces"))


def names_of(found: Collection[JsonObject] | None) -> frozenset[str] | None:
    return None if found is None else frozenset(full_name_of(each) for each in found)


def absent_accounts(identity: JsonObject, accounts: Collection[str]) -> list[str]:
    """A sentence for each account that the identity names and that is not among these."""
    return [
        _sentence(name, accounts) for name in _accounts_of(identity) if not _exists(name, accounts)
    ]


def warn_of_absent_accounts(
    cluster: Cluster, terminal: Terminal, identity: JsonObject, created: Collection[str]
) -> None:
    """`created`: the accounts that are created together with the identity. Raises KubectlError."""
    if all(name in created for name in _accounts_of(identity)):
        return
    accounts = accounts_in(cluster)
    if accounts is None:
        terminal.say(
            yellow(
                "You do not have permission to list ServiceAccounts, so the agent's ServiceAccount was not verified. Check its spelling yourself."
            )
        )
        return
    for sentence in absent_accounts(identity, {*accounts, *created}):
        terminal.say(yellow(sentence))


def _accounts_of(identity: JsonObject) -> list[str]:
    return [f"{each.namespace}/{each.name}" for each in read_agent(identity).service_accounts]


def _exists(name: str, accounts: Collection[str]) -> bool:
    return name in accounts or (
        name.endswith("/*") and any(each.startswith(name[:-1]) for each in accounts)
    )


def _sentence(name: str, accounts: Collection[str]) -> str:
    near = get_close_matches(name, accounts, n=1, cutoff=_ALIKE)
    return f"There is no ServiceAccount {name}, so the AgentIdentity does not match anyone by that name. Correct it if it is misspelt.{f' Did you mean {near[0]}?' if near else ''}"


def warn_of_strangers(
    cluster: Cluster, terminal: Terminal, identities: Sequence[JsonObject]
) -> None:
    """Warn if a sponsor is no Reviewer. Raises KubectlError.

    If the name is misspelt, the real sponsor could sign for their own agent.
    """
    reviewers = list_all(cluster, f"reviewers.{GROUP}")
    known = [folded(name) for each in reviewers for name in read_reviewer(each).aliases]
    strangers = [
        name
        for each in identities
        for name in read_agent(each).sponsors
        if folded(name) not in known
    ]
    if strangers:
        near = get_close_matches(folded(strangers[0]), known, n=1) if len(strangers) == 1 else []
        terminal.say(
            yellow(
                f"These sponsors are not registered as reviewers: {listed(strangers, _SHOWN)}.{f' Did you mean {near[0]}?' if near else ''}"
            ),
            " Check the spelling: a sponsor who is a reviewer under a different name could approve their own agent's requests.",
        )
