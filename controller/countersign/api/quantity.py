"""Parses Kubernetes resource quantities, such as `10Gi`."""

import re
from typing import Final

_DECIMAL: Final = ("n", "u", "m", "", "k", "M", "G", "T", "P", "E")
_BINARY: Final = ("Ki", "Mi", "Gi", "Ti", "Pi", "Ei")
_UNITS: Final = {unit: 1000.0**power for power, unit in enumerate(_DECIMAL, start=-3)}
_UNITS.update({unit: 1024.0**power for power, unit in enumerate(_BINARY, start=1)})
# A number and a unit, as in `10Gi`, `1.5G` or `5e3`. The limits on digits keep the result finite.
_QUANTITY: Final = r"(\+?(?:\d{1,40}\.?|\d{0,40}\.\d+)(?:[eE][+-]?\d{1,2})?)([A-Za-z]*)"


def parse_quantity_bytes(quantity: str) -> float:
    """Return the size in bytes, or 0 for a text that is no quantity, or is negative.

    Kubernetes writes a size with a fraction of a byte in smaller units: 1.2Gi is 1288490188800m.
    https://kubernetes.io/docs/reference/kubernetes-api/common-definitions/quantity/
    """
    found = re.fullmatch(_QUANTITY, quantity)
    if found is None:
        return 0.0
    return float(found[1]) * _UNITS.get(found[2], 0.0)
