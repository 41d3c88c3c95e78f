"""Prints who has write access to a namespace, for `list` and `undo`."""

from collections.abc import Iterable

from countersign.cli.console.layout import print_text
from countersign.cli.console.printed_commands import format_command
from countersign.cli.console.terminal import Terminal
from countersign.presentation.details import describe_open_access
from countersign.presentation.request_view import RequestView
from countersign.presentation.text import Strong


def print_open_access(requests: Iterable[RequestView], terminal: Terminal) -> None:
    """Prints those of the requests that are open access, each with the commands that end it."""
    for request in requests:
        if not request.is_open_access:
            continue
        terminal.print_line()
        print_text(terminal, Strong(f"Open access of agent {request.requester.short_name}:"))
        print_text(terminal, describe_open_access(request), indent=2)
        for who, verb in (("its sponsor", "withdraw"), ("a reviewer", "reject")):
            terminal.print_line(f"  To end it as {who}: {format_command(verb, request.name)}")
