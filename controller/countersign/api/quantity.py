"""Parses Kubernetes resource quantities, such as `10Gi`."""

import re
from typing import Final

_UNITS: Final = {
    unit: 1000.0**power for power, unit in enumerate(("", "k", "M", "G", "T", "P", "E"))
} | {
    unit: 1024.0**power for power, unit in enumerate(("Ki", "Mi", "Gi", "Ti", "Pi", "Ei"), start=1)
}


def parse_quantity_bytes(quantity: str) -> float:
    """Return the size in bytes, or 0 for a text that is no quantity.

    https://kubernetes.io/docs/reference/kubernetes-api/common-definitions/quantity/
    """
    found = re.fullmatch(r"(\d+(?:\.\d+)?(?:e\d+)?)([kMGTPE]?|[KMGTPE]i)", quantity)
    return float(found[1]) * _UNITS[found[2]] if found else 0.0
