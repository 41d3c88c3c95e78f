"""`kubectl countersign show` describes change requests.

It shows the same facts in the same order as the web UI.
"""

import re
from collections.abc import Sequence
from datetime import datetime
from typing import Final

from countersign.cli.arguments import build_command_parser, build_kubectl
from countersign.cli.cluster.kubectl import KubectlClient, list_countersign_objects
from countersign.cli.console.layout import print_labelled_values, print_text
from countersign.cli.console.output import add_output_flag, print_document
from countersign.cli.console.terminal import Terminal
from countersign.cli.reviewing.request_names import (
    collect_documents,
    find_change_requests,
    process_each_request,
)
from countersign.kube.clock import SystemClock
from countersign.presentation.batches import describe_batch
from countersign.presentation.change_requests import group_into_jobs
from countersign.presentation.comments import describe_comments
from countersign.presentation.contents import list_deleted_resources_for_table
from countersign.presentation.details import describe_status, list_request_details
from countersign.presentation.facts import describe_environments, list_key_facts_for_reviewer
from countersign.presentation.request_view import RequestView, parse_change_request_view
from countersign.presentation.text import Fact, Strong, make_titled_fact
from countersign.presentation.titles import format_title_with_cluster

_EXAMPLES: Final = """\
  {program} show delete-namespace-payments-3f9a1c2e
  {program} show 3f9a            a unique part of the name is enough
  {program} show 3f9a -o yaml    the ChangeRequest itself"""


def show_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "show", "Describe a change request, and print the statement that reviewers sign.", _EXAMPLES
    )
    parser.add_argument(
        "names", nargs="+", metavar="NAME", help="a change request, or a unique part of its name"
    )
    add_output_flag(parser, "the ChangeRequest")
    options = parser.parse_args(arguments)
    if options.output:
        return print_documents(build_kubectl(options), options.names, options.output)
    return show_change_requests(
        build_kubectl(options), Terminal(), options.names, SystemClock().now()
    )


def print_documents(cluster: KubectlClient, names: Sequence[str], output_format: str) -> int:
    """As `kubectl get` does, print the object for one name, and a List for several."""
    documents, status = collect_documents(find_change_requests(cluster, names))
    if len(names) > 1:
        print_document({"apiVersion": "v1", "kind": "List", "items": documents}, output_format)
    elif documents:
        print_document(documents[0], output_format)
    return status


def show_change_requests(
    cluster: KubectlClient, terminal: Terminal, names: Sequence[str], now: datetime
) -> int:
    def show_job(job: Sequence[RequestView]) -> int:
        request = job[0]
        if request.uninstallation and request.is_open:
            print_request_batch(job, terminal, now)
            print_labelled_values(terminal, [_describe_status_of_release(job, now)])
            return 0
        for each in job:
            show_request(each)
        return 0

    def show_request(request: RequestView) -> None:
        # Usernames from AWS and LDAP contain characters that are special in selectors.
        username = re.sub(r"[\\,=]", r"\\\g<0>", request.requester.username)
        selector = f"spec.requester.username={username}"
        by_requester = list_countersign_objects(cluster, "changerequests", selector)
        others = map(parse_change_request_view, by_requester)
        print_request(
            request, terminal, now, [each.state for each in others if each.name != request.name]
        )
        terminal.print_lines(f"\n{request.statement}")

    with cluster.share_slow_login():
        found = find_change_requests(cluster, names, whole_releases=True)
        documents, status = collect_documents(found)
        jobs = group_into_jobs(map(parse_change_request_view, documents))
        return max(status, process_each_request(jobs, show_job))


def print_request(
    request: RequestView,
    terminal: Terminal,
    now: datetime,
    other_request_states: Sequence[str] = (),
) -> None:
    print_text(terminal, Strong(format_title_with_cluster(request)))
    print_labelled_values(
        terminal,
        [
            describe_status(request, now),
            describe_environments(request),
            *list_key_facts_for_reviewer(request, now),
            describe_comments(request.approvals),
            _describe_affected_resources(request),
            *list_request_details(request, other_request_states, now),
        ],
    )


def print_request_batch(requests: Sequence[RequestView], terminal: Terminal, now: datetime) -> None:
    batch = describe_batch(requests, now)
    print_text(terminal, Strong(f"{batch.title} on {requests[0].cluster}"))
    rows = [row.to_numbered_fact(position) for position, row in enumerate(batch.rows, 1)]
    print_labelled_values(terminal, rows)
    print_labelled_values(terminal, batch.shared)


def _describe_status_of_release(requests: Sequence[RequestView], now: datetime) -> Fact:
    """That of the request which lacks the most approvals."""
    return describe_status(max(requests, key=lambda each: each.required - each.approved), now)


def _describe_affected_resources(request: RequestView) -> Fact:
    """Lists what the change deletes.

    The list is empty for a single object other than a namespace, which the key facts already show.
    """
    rows = list_deleted_resources_for_table(request)
    lines = [
        f"{row.kind}: {row.names} ({row.amount})"
        if row.names and row.amount
        else f"{row.kind}: {row.names or row.amount}"
        for row in rows
    ]
    if len(rows) == 1 and not request.target.is_namespace:
        return Fact("Resources", [])
    return make_titled_fact("Resources", *lines)
