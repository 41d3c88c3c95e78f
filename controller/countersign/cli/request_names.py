"""Finds change requests by parts of their names, and processes several."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from shlex import quote
from typing import Final, TypeVar

from countersign.api.names import GROUP
from countersign.cli.kubectl import Cluster, list_all
from countersign.cli.program_name import program
from countersign.cli.terminal import NoTerminalError, complain
from countersign.kube.document import JsonObject, items, name_of
from countersign.kube.errors import CountersignError
from countersign.presentation.change_requests import select_latest_rounds
from countersign.presentation.request_view import RequestView, identify_act, read_request

CHANGE_REQUESTS: Final = f"changerequests.{GROUP}"
REVIEWERS: Final = f"reviewers.{GROUP}"
STILL_COUNT: Final = (
    "get",
    CHANGE_REQUESTS,
    "--field-selector=status.outcome!=Executed,status.outcome!=Expired,status.outcome!=Rejected",
)
"""The kubectl arguments for change requests that people can still sign or use."""


_Acted = TypeVar("_Acted")


class NoKeyError(CountersignError):
    """No key on this machine counts for this person, for any request."""


def find(cluster: Cluster, names: Sequence[str]) -> Iterator[JsonObject | CountersignError]:
    """The change request for each name.

    A part of a name is enough if it fits only one. Open requests have priority, in their latest
    round.

    Raises KubectlError.
    """
    open_ones = items(cluster.read(*STILL_COUNT), "items")
    by_name = {name_of(each): each for each in open_ones}
    latest = {
        each.act: by_name[each.name] for each in select_latest_rounds(map(read_request, open_ones))
    }
    every: Sequence[JsonObject] = ()
    found = set()
    for name in names:
        matching = list(
            {
                name_of(each): each
                for each in [latest[identify_act(each)] for each in _matching(name, open_ones)]
            }.values()
        )
        if not matching:
            every = every or list_all(cluster, CHANGE_REQUESTS)
            matching = list(_matching(name, every))
        if not matching:
            yield CountersignError(
                f"No change request has {name!a} in its name. It may have been cleaned up, or be in another cluster. Check your context, and list the pending requests with: {program()} list"
            )
        elif len(matching) > 1:
            yield CountersignError(
                "\n  ".join(
                    [
                        f"{name!a} matches several change requests. Run the command again with one of these names:",
                        *map(name_of, matching),
                    ]
                )
            )
        elif name_of(matching[0]) not in found:
            found.add(name_of(matching[0]))
            yield matching[0]


def each_by_itself(found: Iterable[_Acted | CountersignError], act: Callable[[_Acted], int]) -> int:
    """Process each request, also after an error. Returns the worst exit status.

    Raises NoTerminalError and NoKeyError, since all other requests would fail too.
    """
    worst = 0
    for each in found:
        try:
            if isinstance(each, CountersignError):
                raise each
            worst = max(worst, act(each))
        except (NoTerminalError, NoKeyError):
            raise
        except CountersignError as error:
            complain(error)
            worst = 1
    return worst


def _matching(part: str, requests: Sequence[JsonObject]) -> Sequence[JsonObject]:
    part = part.rpartition("/")[2]  # as `kubectl get -o name` writes it
    ways: Sequence[Callable[[str], bool]] = (
        part.__eq__,
        lambda name: name.endswith(f"-{part}"),
        lambda name: part in name,
    )
    return next(
        filter(None, ([each for each in requests if fits(name_of(each))] for fits in ways)), []
    )


def format_command(
    requests: Sequence[RequestView], verb: str = "approve", flags: Sequence[str] = ()
) -> str:
    """The command that reviews these requests. For several, it has only the ends of their names.

    `flags`: kubectl's own, with which this person has found them.
    """
    names = [request.name for request in requests]
    shown = names if len(names) == 1 else [name.rpartition("-")[2] for name in names]
    return " ".join([program(), verb, *shown, *map(quote, flags)])
