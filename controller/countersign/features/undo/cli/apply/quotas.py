"""Reads the denial of a ResourceQuota, which has its figures only in its message.

replacement.py tries a creation while the object to replace still exists, so a quota counts both.
The figures show whether there will be room once that object is deleted.
"""

import re
from http import HTTPStatus
from typing import Final

from countersign.api.quantity import parse_quantity_bytes
from countersign.cli.cluster.status import Status
from countersign.kube.document import JsonObject, get_list, get_string

# For example: `... is forbidden: exceeded quota: disks, requested: requests.storage=5Gi,
# used: requests.storage=8Gi, limited: requests.storage=10Gi`
_DENIAL: Final = re.compile(
    r"is forbidden: exceeded quota: \S+, requested: (\S+), used: (\S+), limited: (\S+)$"
)
_CLASS_SUFFIX: Final = ".storageclass.storage.k8s.io"


def is_quota_denial(status: Status) -> bool:
    return status.code == HTTPStatus.FORBIDDEN and bool(_DENIAL.search(status.message))


def fits_quota_without(status: Status, live: JsonObject) -> bool:
    """Whether a quota has denied the creation only because it counts the live object too."""
    denial = _DENIAL.search(status.message)
    if not (denial and is_quota_denial(status)):
        return False
    requested, used, limited = map(_parse_amounts, denial.groups())
    for resource, amount in requested.items():
        remaining = used.get(resource, 0) - _measure(live, resource)
        if remaining + amount > limited.get(resource, 0):
            return False
    return True


def _parse_amounts(text: str) -> dict[str, float]:
    pairs = (pair.partition("=") for pair in text.split(","))
    return {resource: parse_quantity_bytes(amount) for resource, _, amount in pairs}


def _measure(live: JsonObject, resource: str) -> float:
    """Returns how much the object uses of a quota's resource, such as `requests.storage`."""
    scope, _, name = resource.rpartition("/")
    class_scope = get_string(live, "spec", "storageClassName") + _CLASS_SUFFIX
    if scope.endswith(_CLASS_SUFFIX) and scope != class_scope:
        return 0
    if name == "requests.storage":
        return parse_quantity_bytes(get_string(live, "spec", "resources", "requests", "storage"))
    if name == "services.nodeports":
        return len([port for port in get_list(live, "spec", "ports") if "nodePort" in port])
    if name == "services.loadbalancers":
        return 0  # A Service with a load balancer is never deleted for a replacement.
    return 1  # The other resources count objects, such as `count/secrets`.
