"""Finds change requests by a part of their name, and runs a command's action on each of them."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from shlex import quote
from typing import Final

from countersign.api.names import GROUP
from countersign.cli.cluster.kubectl import KubectlClient, list_countersign_objects
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import NoTerminalError, print_error
from countersign.kube.document import JsonObject, get_list, get_name
from countersign.kube.errors import CountersignError
from countersign.presentation.change_requests import drop_superseded_requests, group_into_jobs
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


def fetch_change_requests(cluster: KubectlClient, names: Sequence[str]) -> list[RequestView]:
    """The requests with these whole names. Raises KubectlError."""
    found: JsonObject = cluster.run_json("get", CHANGE_REQUESTS, *names)
    documents = get_list(found, "items") if len(names) > 1 else [found]
    return [parse_change_request_view(document) for document in documents]


def find_change_requests(
    cluster: KubectlClient, names: Sequence[str], *, whole_releases: bool = False
) -> Iterator[JsonObject | CountersignError]:
    """Yields the change request, or an error, for each name.

    A part of a name is enough if it matches only one request. Open requests take precedence. If a
    newer request for the same change (a later round) has replaced one, the newer one is yielded.

    With `whole_releases`, an open request of a Helm uninstallation stands for all of them.

    Raises KubectlError.
    """
    open_ones = fetch_open_requests(cluster)
    by_name = {get_name(each): each for each in open_ones}
    latest = drop_superseded_requests(map(parse_change_request_view, open_ones))
    jobs = group_into_jobs(latest) if whole_releases else [[request] for request in latest]
    jobs_by_act = {request.act: job for job in jobs for request in job}
    every: Sequence[JsonObject] = ()
    found: set[str] = set()
    for name in names:
        if not name.rpartition("/")[2]:  # It would be a part of every name.
            yield CountersignError("A NAME is empty. In a script, check that the variable is set.")
            continue
        matches: dict[str, list[JsonObject]] = {}  # Each job, by the name of one of its requests
        for document in _match_requests_by_name(name, open_ones):
            job = jobs_by_act[identify_requested_change(document)]
            matches[job[0].name] = [by_name[request.name] for request in job]
        if not matches:
            every = every or list_countersign_objects(cluster, "changerequests")
            matches = {get_name(each): [each] for each in _match_requests_by_name(name, every)}
        if not matches:
            yield CountersignError(
                f"No change request has {name!a} in its name. It may have been cleaned up, or be in another cluster. Check your context, and list the pending requests with: {get_program_name()} list"
            )
        elif len(matches) > 1:
            advice = f"{name!a} matches several change requests. Run the command again with one of these names:"
            yield CountersignError("\n  ".join([advice, *matches]))
        elif found.isdisjoint(matches):
            found.update(matches)
            yield from next(iter(matches.values()))


def collect_documents(
    found: Iterable[JsonObject | CountersignError],
) -> tuple[list[JsonObject], int]:
    """Prints the errors of `find_change_requests`. Returns the rest, and the exit status."""
    documents: list[JsonObject] = []

    def collect(document: JsonObject) -> int:
        documents.append(document)
        return 0

    status = process_each_request(found, collect)
    return documents, status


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
    """The command that reviews these requests. For several jobs, it has only the ends of names.

    `flags`: kubectl's own, with which this person has found them.
    """
    names = [job[0].name for job in group_into_jobs(requests)]
    short_names = names if len(names) == 1 else [name.rpartition("-")[2] for name in names]
    return " ".join([get_program_name(), verb, *short_names, *map(quote, flags)])
