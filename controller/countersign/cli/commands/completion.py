"""Shell completion. kubectl runs `kubectl_complete-countersign` with the words that were typed, and
shows the words that it prints (https://kubernetes.io/docs/tasks/extend-kubectl/kubectl-plugins/).
"""

import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

from countersign.api.names import GROUP
from countersign.cli.arguments import command_parser, kubectl_of
from countersign.cli.kubectl import Cluster
from countersign.cli.request_names import STILL_COUNT
from countersign.kube.errors import CountersignError

NameSources = Mapping[str, Callable[[Cluster], list[str]]]
"""By command, the function that lists the names that it takes."""

_NAMES: Final = {
    **dict.fromkeys(
        ("run", "autorun", "kubeconfig", "suspend", "resume"), ("get", f"agentidentities.{GROUP}")
    ),
    **dict.fromkeys(("show", "approve", "reject", "withdraw"), STILL_COUNT),
}
"""For each command that takes names, the kubectl arguments that list them."""
_FILES: Final = ("--key", "--kubeconfig")
# cobra's ShellCompDirectiveNoFileComp and ShellCompDirectiveDefault.
_NO_FILES, _ALSO_FILES = ":4", ":0"


def complete_words(words: Sequence[str], commands: Mapping[str, str], sources: NameSources) -> int:
    """`words`: the words after `kubectl countersign`; the last one is not finished.

    `commands`: each with its description. `sources`: for the commands of features.
    """
    *before, begun = words or [""]
    if not before:
        return _print(
            (f"{name}\t{does}" for name, does in commands.items() if name.startswith(begun)),
            _NO_FILES,
        )
    if before[-1] in _FILES:
        return _print((), _ALSO_FILES)
    return _print(
        (name for name in _names(words, sources) if name.startswith(begun) and name not in before),
        _NO_FILES,
    )


def _names(words: Sequence[str], sources: NameSources) -> list[str]:
    """The names that may follow.

    Empty if kubectl fails, since an error would appear in the middle of the person's command line.
    """
    if words[0] not in (*_NAMES, *sources) or words[-1].startswith("-"):
        return []
    parser = command_parser(words[0], "")
    parser.add_argument("words", nargs="*")
    options, _ = parser.parse_known_args(words)
    try:
        if words[0] in sources:
            return sources[words[0]](kubectl_of(options))
        listed = kubectl_of(options).text(*_NAMES[words[0]], "-o", "name")
    except CountersignError:
        return []
    return [line.rpartition("/")[2] for line in listed.splitlines()]


def _print(choices: Iterable[str], directive: str) -> int:
    sys.stdout.write("".join(f"{line}\n" for line in (*choices, directive)))
    return 0
