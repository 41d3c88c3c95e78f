"""Parses kubectl's error text into a Status, which has the error's code, reason and causes."""

import re
from typing import Final

from countersign.api.names import GROUP
from countersign.cli.cluster.status import (
    CODES,
    LOGIN_FAILED,
    NOT_CONFIGURED,
    UNKNOWN_KIND,
    UNREACHABLE,
    Status,
    StatusCause,
)

_LOG_LINE: Final = re.compile(r"(?m)^([EIW]\d{4} [\d:.]+|\d{4}/\d\d/\d\d [\d:]+ http\w*:) .*\n")
# Finds `Error from server (NotFound): MESSAGE`, or `The Service "web" is invalid: CAUSES`. Either
# may follow a login prompt on the same line.
_SERVER_ERROR: Final = re.compile(
    r"(?s)Error from server(?: \((?P<reason>\w+)\))?:? ?(?P<message>.*)"
    r'|(?P<invalid>The (?:request|\S+ "[^"]*") is invalid(?:: ?(?P<causes>.*))?)'
)
_CAUSE: Final = re.compile(r"(?s)([^\s:]*): (.*)")
_OTHER_ERRORS: Final = (
    (LOGIN_FAILED, r"getting credentials"),
    # Subcommands such as `create token` wrap the API server's error, which loses its reason.
    ("Forbidden", r" is forbidden: "),
    ("NotFound", r'failed to create token: \S+ "[^"]*" not found'),
    ("Unauthorized", r"You must be logged in|Unauthorized$"),
    (NOT_CONFIGURED, r"localhost:8080 was refused|(127\.0\.0\.1|\[::1\]):8080: connect: "),
    (NOT_CONFIGURED, r"no configuration has been provided|Missing or incomplete configuration"),
    (NOT_CONFIGURED, r"current-context must exist"),
    (UNKNOWN_KIND, r"the server doesn't have a resource type"),
    (UNKNOWN_KIND, rf"no matches for kind.*{re.escape(GROUP)}"),
    (UNREACHABLE, r"Unable to connect to the server|connection to the server \S+ was refused"),
    (UNREACHABLE, r"connection refused|connection reset by peer|broken pipe|: (unexpected )?EOF\b"),
    (UNREACHABLE, r"http2: (client connection lost|server sent GOAWAY)|stream error: "),
    (UNREACHABLE, r"i/o timeout|TLS handshake timeout|Client\.Timeout|context deadline exceeded"),
)


def drop_log_lines(stderr: str) -> str:
    """Removes the lines that kubectl logs before it reports the same error in plain words.

    They begin like `E1122 21:00:00.123456` or `2026/11/22 21:00:00 http:`.
    """
    return _LOG_LINE.sub("", stderr)


def parse_error_text(stderr: str) -> Status:
    """The Status of the first error that kubectl has printed.

    The API server's own answer is looked for first, since a denial may quote any other error.
    """
    found = _SERVER_ERROR.search(stderr)
    if found and found["invalid"]:
        causes = _parse_causes(found["causes"] or "")
        return Status(CODES["Invalid"], "Invalid", found["invalid"], causes)
    if found:
        reason = found["reason"] or ""
        # Without a reason, the text does not tell a webhook's denial from an error of etcd.
        return Status(CODES.get(reason, CODES["InternalError"]), reason, found["message"])
    for reason, pattern in _OTHER_ERRORS:
        if re.search(pattern, stderr):
            return Status(CODES.get(reason, 0), reason, stderr)
    return Status(message=stderr)


def _parse_causes(text: str) -> list[StatusCause]:
    """One cause stands on the first line. Several are listed below it, each after a star."""
    listed = [text]
    if text.startswith("\n* "):
        listed = text.split("\n* ")[1:]
    return [StatusCause(*found.groups()) for cause in listed if (found := _CAUSE.fullmatch(cause))]
