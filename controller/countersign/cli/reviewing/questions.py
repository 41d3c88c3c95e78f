"""Asks a reviewer which of the requests on the screen they approve."""

from collections.abc import Sequence
from datetime import datetime
from typing import Final

from countersign.api.helm import Uninstallation
from countersign.cli.console.layout import print_labelled_values
from countersign.cli.console.terminal import Terminal
from countersign.presentation.batches import BatchRow, describe_batch
from countersign.presentation.request_view import RequestView
from countersign.presentation.severity import (
    list_names_accepted_as_confirmation,
    must_reviewer_name_row,
    must_reviewer_type_target_name,
)
from countersign.presentation.text import Caution

_YES: Final = ("y", "yes")


def ask_which_to_approve(
    requests: Sequence[RequestView], terminal: Terminal, now: datetime
) -> Sequence[RequestView]:
    """`requests` are a single one, all of one Helm uninstallation, or another batch."""
    if uninstallation := requests[0].uninstallation:
        is_approved = _ask_about_release(uninstallation, requests, terminal, now)
    elif len(requests) == 1:
        is_approved = _ask_about_request(requests[0], terminal, now)
    else:
        return _ask_about_batch(requests, terminal, now)
    return requests if is_approved else ()


def _ask_about_request(request: RequestView, terminal: Terminal, now: datetime) -> bool:
    names = list_names_accepted_as_confirmation(request)
    if must_reviewer_type_target_name(request, now):
        return _ask_for_name("To approve", "target", names, terminal)
    return terminal.prompt("Approve it? [y/N] ").lower() in (*_YES, *names)


def _ask_about_release(
    uninstallation: Uninstallation,
    requests: Sequence[RequestView],
    terminal: Terminal,
    now: datetime,
) -> bool:
    """Helm needs all of the requests, so none can be skipped."""
    names = (uninstallation.name, uninstallation.release)
    if not _ask_for_name("To approve", "release", names, terminal):
        return False
    for position, row in enumerate(describe_batch(requests, now).rows, 1):
        needs_name = row.request.is_pending and must_reviewer_name_row(row.request, requests)
        if needs_name and not _ask_about_row(position, row, "To approve this too", terminal):
            return False
    return True


def _ask_about_batch(
    requests: Sequence[RequestView], terminal: Terminal, now: datetime
) -> Sequence[RequestView]:
    """One answer covers the batch, but its most severe requests need their targets' names."""
    named = []
    rest = []
    for position, row in enumerate(describe_batch(requests, now).rows, 1):
        if not must_reviewer_type_target_name(row.request, now, in_batch=True):
            rest.append(row.request)
        elif _ask_about_row(position, row, "Press Enter to skip it. To approve", terminal):
            named.append(row.request)
    if not rest:
        return named
    chosen = [*named, *rest]
    which = f"all {len(chosen)} requests"
    if len(chosen) < len(requests):
        which = f"the {len(chosen)} that you did not skip"
    answer = terminal.prompt(f"Approve {which}? [y/N] ")
    return chosen if answer.lower() in (*_YES, str(len(chosen))) else ()


def _ask_about_row(position: int, row: BatchRow, opening: str, terminal: Terminal) -> bool:
    """Prints the row again, because the list may have scrolled off the screen."""
    terminal.print_line()
    print_labelled_values(terminal, [row.to_numbered_fact(position)])
    names = list_names_accepted_as_confirmation(row.request)
    return _ask_for_name(opening, "target", names, terminal)


def _ask_for_name(opening: str, noun: str, names: Sequence[str], terminal: Terminal) -> bool:
    typed = terminal.prompt(f"{opening}, type the name of the {noun}: ")
    if typed and typed not in names:
        mistake = f"That is not the {noun}'s name. Check that this is the {noun} you mean."
        terminal.print_line(Caution(mistake))
    return typed in names
