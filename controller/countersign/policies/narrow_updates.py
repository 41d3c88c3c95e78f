"""CEL for updates that may change one thing only, such as an annotation of a ChangeRequest.

It names the exceptions, so that every other field is covered, also one that Kubernetes adds later.
`managedFields` cannot be compared, since the API server rewrites it. But a client may write
anything into it, so its size is limited.
"""

from typing import Final

from countersign.kube.cel import cel

MAX_MANAGED_FIELDS: Final = 16_384
"""In characters."""
_MAX_DEPTH: Final = 4


def build_unchanged_cel(field: str, *except_keys: str) -> str:
    """CEL: whether the update leaves `metadata` or `spec` unchanged, apart from these keys."""
    old = f"oldObject.?{field}.orValue({{}})"
    new = f"object.?{field}.orValue({{}})"
    return cel(t"""
        {new:cel}.all(key, key in {except_keys} || {old:cel}[?key] == {new:cel}[?key])
        && {old:cel}.all(key, key in {except_keys} || key in {new:cel})
    """)


def build_managed_fields_bounded_cel(max_size: str, max_growth: str = "0") -> str:
    """CEL: whether `managedFields` stays small in this update.

    It must have at most `max_size` characters after the update, or have grown by at most
    `max_growth`. Both arguments are CEL.

    The depth is checked first, because the time to measure the size grows with it.
    """
    is_shallow = _build_max_depth_cel("entry.?fieldsV1.orValue({})", _MAX_DEPTH)
    return cel(t"""
        object.metadata.?managedFields.orValue([]).all(entry,
          entry in oldObject.metadata.?managedFields.orValue([]) || {is_shallow:cel})
        && ("%s".format([object.metadata.?managedFields.orValue([])]).size() <= {max_size:cel}
          || "%s".format([object.metadata.?managedFields.orValue([])]).size()
            <= "%s".format([oldObject.metadata.?managedFields.orValue([])]).size() + {max_growth:cel})
    """)


def _build_max_depth_cel(tree: str, depth: int) -> str:
    if depth == 0:
        return f"{tree}.size() == 0"
    key = f"key{depth}"
    return f"{tree}.all({key}, {_build_max_depth_cel(f'{tree}[{key}]', depth - 1)})"
