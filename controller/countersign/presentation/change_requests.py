"""Small helpers for displaying change requests: rounds, lists of names, and times."""

import re
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Final

from countersign.api.helm import Uninstallation
from countersign.api.views import read_reviewer
from countersign.kube.document import JsonObject
from countersign.kube.words import format_count
from countersign.presentation.request_view import RequestView

TRUNCATION_PATTERN: Final = re.compile(r" \(cut, [0-9a-f]{8}\)$|^and \d+ more lines$")
"""Matches a truncated line of a change, and the line that replaces omitted lines.

signatures/change_lines.py writes both.
"""

_CONFIRMING_KEY: Final = re.compile(
    r'spec\.(confirmingKeys\.[-\w.]+|usernames): absent -> ("SHA256:[\w+/]+"|SHA256:[\w+/]+|\[[^]]*\])( until .*)?'
)
"""Matches the lines that register a person, or a key, only to confirm that person's own changes.

For example, `spec.usernames: absent -> ["dave"]` and `spec.confirmingKeys.sk: absent -> SHA256:ab`.
"""


def drop_superseded_requests(requests: Iterable[RequestView]) -> list[RequestView]:
    """Returns only the latest round of each change by each requester (`RequestView.act`).

    If a deletion would now destroy more than its request says, there is a new request, and only
    that one can be approved.
    """
    ordered = sorted(requests, key=lambda request: request.round)
    return list({request.act: request for request in ordered}.values())


def group_into_jobs(requests: Iterable[RequestView]) -> list[list[RequestView]]:
    """The requests of each Helm uninstallation together, and each other request alone."""
    jobs: dict[Uninstallation | str, list[RequestView]] = {}
    for request in requests:
        jobs.setdefault(request.uninstallation or request.name, []).append(request)
    return list(jobs.values())


def select_explained(job: Sequence[RequestView]) -> RequestView:
    """The job's first request that has a reason, since an agent gives its reason to only one."""
    return max(job, key=lambda request: bool(request.reason))


def adds_only_self_confirmation_keys(change_request: RequestView) -> bool:
    lines = change_request.change_lines
    return any("confirmingKeys" in line for line in lines) and all(
        map(_CONFIRMING_KEY.fullmatch, lines)
    )


def find_reviewer(username: str, reviewers: Sequence[JsonObject]) -> JsonObject:
    """The Reviewer with this username, or an empty object."""
    return next((each for each in reviewers if username in read_reviewer(each).usernames), {})


def format_data_loss_counts(losses: Mapping[str, int]) -> str:
    """Formats the counts of `spec.losses`, such as "2 volumes, 1 load balancer".

    Returns "" if nothing is lost.
    """
    words = (("volumes", "volume"), ("loadBalancers", "load balancer"))
    return ", ".join(
        format_count(losses[field], word) for field, word in words if losses.get(field)
    )


def format_short_duration(duration: timedelta) -> str:
    seconds = int(duration.total_seconds())
    for unit, length in (("d", 86_400), ("h", 3_600), ("m", 60)):
        if seconds >= 2 * length:
            return f"{seconds // length}{unit}"
    return f"{max(seconds, 0)}s"


def format_time_ago(time: datetime, now: datetime) -> str:
    minutes = (now - time) // timedelta(minutes=1)
    units = (("years", 525_600), ("months", 43_800), ("days", 1_440), ("hours", 60), ("minutes", 1))
    return next(
        (f"{minutes // length} {unit} ago" for unit, length in units if minutes >= 2 * length),
        "just now",
    )
