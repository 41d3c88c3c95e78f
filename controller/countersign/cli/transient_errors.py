"""Recognises the errors that usually pass within seconds. kubectl reports them only as text."""

import re
from typing import Final

RETRY_PAUSES: Final = (0.5, 1, 2, 4, 8)
"""In seconds. Together they outlast an election in etcd, or the restart of a webhook's pod."""
RETRY_SECONDS: Final = 90
"""A call that has taken longer is not repeated. One timeout of the API server takes 60 seconds."""

_SERVER_ERRORS: Final = (
    r'failed calling webhook "[^"]*"',
    r"etcdserver: (leader changed|no leader|request timed out|too many requests)",
    r"rpc error: code = (Unavailable|DeadlineExceeded)",
    r"Error from server \((TooManyRequests|InternalError|ServiceUnavailable|(Server)?Timeout)\)",
    # A new ResourceQuota denies creations until its controller has counted the objects.
    r"status unknown for quota",
)
_CONNECTION_ERRORS: Final = (
    r"connection to the server \S+ was refused|connection refused",
    r"connection reset by peer|broken pipe|: (unexpected )?EOF\b",
    r"http2: (client connection lost|server sent GOAWAY)|stream error: ",
    r"i/o timeout|TLS handshake timeout|Client\.Timeout|context deadline exceeded",
)
# A webhook that cannot decide just now, as ours under load, denies with one of these statuses.
_BUSY_WEBHOOK: Final = r'\((?:ServiceUnavailable|TooManyRequests)\): .*?(admission webhook "[^"]*")'
# Otherwise these are final, whichever errors their text quotes.
_FINAL_ANSWERS: Final = r"denied (the )?request| is invalid|getting credentials"


def find_transient_error(stderr: str, *, was_reachable: bool) -> str | None:
    """Return the words that show the error to be transient, if there are any.

    A failed connection counts only if the API server `was_reachable`. Otherwise the address is
    probably wrong or the VPN is off, and the user should learn that at once.
    """
    if busy := re.search(_BUSY_WEBHOOK, stderr):
        return busy[1]
    if re.search(_FINAL_ANSWERS, stderr):
        return None
    patterns = list(_SERVER_ERRORS)
    if was_reachable:
        patterns += _CONNECTION_ERRORS
    for pattern in patterns:
        if found := re.search(pattern, stderr):
            return found[0]
    return None
