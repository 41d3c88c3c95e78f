"""The last moment at which a login can change a cloud.

The signed text has only its length: nobody knows yet when people will sign.
"""

import re
from datetime import UTC, datetime, timedelta
from typing import Final

from countersign.api.names import LOGIN
from countersign.api.outcomes import Outcome
from countersign.kube.document import JsonObject, items, text
from countersign.kube.durations import parse_duration
from countersign.kube.times import parse_time

LASTS: Final = "It can change the cloud for {} after signing"


def last_moment(request: JsonObject, now: datetime) -> list[str]:
    """One line. None for other requests, and for those that ended without a signature."""
    lines = (
        items(request, "spec", "change", "lines")[1:2]
        if text(request, "spec", "target", "resource") == LOGIN
        else ()
    )
    length = re.match(LASTS.format("((?:[0-9]{1,5}[dhms]){1,4})"), "".join(lines))
    if not length:
        return []
    waits = text(request, "status", "outcome") in ("", Outcome.PENDING)
    signed = (
        [now]
        if waits
        else [
            parse_time(at)
            for each in items(request, "status", "approvals")
            if (at := text(each, "at"))
        ]
    )
    if not signed:
        return []
    end = (max(signed) + parse_duration(length[1]) + timedelta(seconds=59)).astimezone(UTC)
    return [
        f"{end.day} {end:%B, %H:%M} UTC at the latest{', if it is approved now' if waits else ''}"
    ]
