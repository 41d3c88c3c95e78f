"""Warns if an agent's sponsor is no Reviewer.

If the name is misspelt, the real sponsor could sign for their own agent.
"""

from collections.abc import Sequence
from difflib import get_close_matches
from typing import Final

from countersign.kube.document import JsonObject, items, name_of
from countersign.kube.words import listed
from countersign.resources.names import GROUP
from countersign.resources.usernames import folded
from countersign.workstation.kubectl import Cluster, list_all
from countersign.workstation.terminal import Terminal, yellow

_SHOWN: Final = 5


def warn_of_strangers(
    cluster: Cluster, terminal: Terminal, identities: Sequence[JsonObject]
) -> None:
    """Raises KubectlError."""
    reviewers = list_all(cluster, f"reviewers.{GROUP}")
    known = [
        folded(name)
        for each in reviewers
        for name in (name_of(each), *items(each, "spec", "usernames"))
    ]
    strangers = [
        name
        for each in identities
        for name in items(each, "spec", "sponsors")
        if folded(name) not in known
    ]
    if strangers:
        near = get_close_matches(folded(strangers[0]), known, n=1) if len(strangers) == 1 else []
        terminal.say(
            yellow(
                f"Not registered as reviewers: {listed(strangers, _SHOWN)}.{f' Did you mean {near[0]}?' if near else ''}"
            ),
            " A sponsor who can sign under another name can sign for their own agent.",
        )
