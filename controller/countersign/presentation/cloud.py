"""The last moment at which a login can change a cloud.

The signed text has only its length: nobody knows yet when people will sign.
"""

import re
from datetime import UTC, datetime, timedelta
from typing import Final

from countersign.api.names import LOGIN
from countersign.kube.durations import parse_duration
from countersign.presentation.request_view import RequestView

LASTS: Final = "It can change the cloud for {} after signing"


def describe_credential_expiry(request: RequestView, now: datetime) -> str:
    """Empty for other requests, and for those that ended without an approval."""
    target = request.target
    lines = request.change_lines[1:2] if f"{target.resource}/{target.subresource}" == LOGIN else ()
    length = re.match(LASTS.format("((?:[0-9]{1,5}[dhms]){1,4})"), "".join(lines))
    approved = [now] if request.is_pending else [each.at for each in request.approvals if each.at]
    if not length or not approved:
        return ""
    end = (max(approved) + parse_duration(length[1]) + timedelta(seconds=59)).astimezone(UTC)
    condition = ", if it is approved now" if request.is_pending else ""
    return f"{end.day} {end:%B, %H:%M} UTC at the latest{condition}."
