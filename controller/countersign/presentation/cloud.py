"""Computes the latest time at which approved cloud credentials can still be used.

The signed statement contains only the duration, since the time of approval is not known when it is
written.
"""

import re
from datetime import datetime
from typing import Final

from countersign.api.names import CLOUD_LOGIN_RESOURCE
from countersign.kube.durations import parse_duration
from countersign.kube.times import format_time
from countersign.presentation.request_view import RequestView

ACCESS_DURATION_TEMPLATE: Final = "It can change the cloud for {} after signing"


def describe_credential_expiry(change_request: RequestView, now: datetime) -> str:
    """Says until when the cloud credentials of this request can be used.

    Returns "" if the request is not for cloud credentials, or ended without an approval. The
    duration, such as `2h15m`, is read from the second line of the change (agent_rules/cloud.py).
    """
    target = change_request.target
    lines = (
        change_request.change_lines[1:2]
        if f"{target.resource}/{target.subresource}" == CLOUD_LOGIN_RESOURCE
        else ()
    )
    length = re.match(
        ACCESS_DURATION_TEMPLATE.format("((?:[0-9]{1,5}[dhms]){1,4})"), "".join(lines)
    )
    approved = (
        [now]
        if change_request.is_pending
        else [each.at for each in change_request.approvals if each.at]
    )
    if not length or not approved:
        return ""
    end = max(approved) + parse_duration(length[1])
    condition = ", if it is approved now" if change_request.is_pending else ""
    return f"{format_time(end)} at the latest{condition}."
