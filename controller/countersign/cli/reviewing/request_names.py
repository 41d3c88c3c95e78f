"""Finds change requests by a part of their name, and runs a command's action on each of them."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from shlex import quote
from typing import Final

from countersign.api.names import GROUP
from countersign.cli.cluster.kubectl import KubectlClient, list_countersign_objects
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import NoTerminalError, print_error
from countersign.kube.document import JsonObject, get_name
from countersign.kube.errors import CountersignError
from countersign.presentation.change_requests import drop_superseded_requests
from countersign.presentation.request_view import (
    RequestView,
    identify_requested_change,
    parse_change_request_view,
)

CHANGE_REQUESTS: Final = f"changerequests.{GROUP}"
REVIEWERS: Final = f"reviewers.{GROUP}"
_IS_OPEN: Final = "status.outcome!=Executed,status.outcome!=Expired,status.outcome!=Rejected"
GET_OPEN_REQUESTS: Final = ("get", CHANGE_REQUESTS, f"--field-selector={_IS_OPEN}")
"""The kubectl arguments that list the change requests which can still be approved or used."""


class NoKeyError(CountersignError):
    """None of the reviewer's registered keys is on this machine, so no request can be signed."""


def fetch_open_requests(cluster: KubectlClient) -> Sequence[JsonObject]:
    return list_countersign_objects(cluster, "changerequests", _IS_OPEN)


def find_change_requests(
    cluster: KubectlClient, names: Sequence[str]
) -> Iterator[JsonObject | CountersignError]:
    """Yields the change request, or an error, for each name.

    A part of a name is enough if it matches only one request. Open requests take precedence. If a
    newer request for the same change (a later round) has replaced one, the newer one is yielded.

    Raises KubectlError.
    """
    open_ones = fetch_open_requests(cluster)
    by_name = {get_name(each): each for each in open_ones}
    latest = {
        each.act: by_name[each.name]
        for each in drop_superseded_requests(map(parse_change_request_view, open_ones))
    }
    every: Sequence[JsonObject] = ()
    found = set()
    for name in names:
        if not name.rpartition("/")[2]:  # It would be a part of every name.
            yield CountersignError("A NAME is empty. In a script, check that the variable is set.")
            continue
        matching = list(
            {
                get_name(each): each
                for each in [
                    latest[identify_requested_change(each)]
                    for each in _match_requests_by_name(name, open_ones)
                ]
            }.values()
        )
        if not matching:
            every = every or list_countersign_objects(cluster, "changerequests")
            matching = list(_match_requests_by_name(name, every))
        if not matching:
            yield CountersignError(
                f"No change request has {name!a} in its name. It may have been cleaned up, or be in another cluster. Check your context, and list the pending requests with: {get_program_name()} list"
            )
        elif len(matching) > 1:
            yield CountersignError(
                "\n  ".join(
                    [
                        f"{name!a} matches several change requests. Run the command again with one of these names:",
                        *map(get_name, matching),
                    ]
                )
            )
        elif get_name(matching[0]) not in found:
            found.add(get_name(matching[0]))
            yield matching[0]


def process_each_request[T](
    requests: Iterable[T | CountersignError], action: Callable[[T], int]
) -> int:
    """Runs the action on each request, and continues after errors. Returns the highest exit status.

    Raises NoTerminalError and NoKeyError, because all other requests would fail too.
    """
    worst = 0
    for each in requests:
        try:
            if isinstance(each, CountersignError):
                raise each
            worst = max(worst, action(each))
        except NoTerminalError, NoKeyError:
            raise
        except CountersignError as error:
            print_error(error)
            worst = 1
    return worst


def _match_requests_by_name(
    partial_name: str, requests: Sequence[JsonObject]
) -> Sequence[JsonObject]:
    """The requests with this exact name, else those that end in it, else those that contain it."""
    partial_name = partial_name.rpartition("/")[
        2
    ]  # Strip the prefix that `kubectl get -o name` prints
    ways: Sequence[Callable[[str], bool]] = (
        partial_name.__eq__,
        lambda name: name.endswith(f"-{partial_name}"),
        lambda name: partial_name in name,
    )
    return next(
        filter(None, ([each for each in requests if fits(get_name(each))] for fits in ways)), []
    )


def format_review_command(
    requests: Sequence[RequestView], verb: str = "approve", flags: Sequence[str] = ()
) -> str:
    """The command that reviews these requests. For several, it has only the ends of their names.

    `flags`: kubectl's own, with which this person has found them.
    """
    names = [request.name for request in requests]
    short_names = names if len(names) == 1 else [name.rpartition("-")[2] for name in names]
    return " ".join([get_program_name(), verb, *short_names, *map(quote, flags)])
