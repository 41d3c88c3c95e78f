"""Recognises the errors that usually pass within seconds."""

import re
from typing import Final

from countersign.cli.cluster.status import UNREACHABLE, Status

RETRY_PAUSES: Final = (0.5, 1, 2, 4, 8)
"""In seconds. Together they outlast an election in etcd, or the restart of a webhook's pod."""
RETRY_SECONDS: Final = 90
"""A call that has taken longer is not repeated. One timeout of the API server takes 60 seconds."""

# A webhook that cannot decide just now, as ours under load, denies with one of these reasons too.
_BUSY: Final = ("TooManyRequests", "ServiceUnavailable")
_FAILING: Final = ("InternalError", "Timeout", "ServerTimeout")
# Errors that a retry cannot fix: a denial, whichever errors it quotes, and a Service's health check
# port that is already in use. The API server reports the second as an internal error.
_FINAL: Final = re.compile(r"denied (the )?request|is already allocated")
# Transient errors that have no Status reason of their own, so that only their text shows them.
# A new ResourceQuota denies creations until its controller has counted the objects.
_PASSING: Final = re.compile(
    r'failed calling webhook "[^"]*"|status unknown for quota'
    r"|etcdserver: (leader changed|no leader|request timed out|too many requests)"
    r"|rpc error: code = (Unavailable|DeadlineExceeded)"
)


def find_transient_cause(status: Status, *, was_reachable: bool) -> str | None:
    """Return a name for the error if it is transient. Errors with one cause get the same name.

    A failed connection counts only if the API server `was_reachable`. Otherwise the address is
    probably wrong or the VPN is off, and the user should learn that at once.
    """
    if status.reason in _BUSY or (status.reason == UNREACHABLE and was_reachable):
        return status.reason
    if not status.code or status.reason == "Invalid" or _FINAL.search(status.message):
        return None
    if passing := _PASSING.search(status.message):
        return passing[0]
    if status.reason in _FAILING:
        return status.reason
    return None
