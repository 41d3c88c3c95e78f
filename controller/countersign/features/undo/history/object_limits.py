"""Limits the objects that agents write, so that the history can copy them later.

The manual has these limits in one table (docs/reference/change-history.md, Limits on objects).
"""

from collections.abc import Iterator
from typing import Any, Final

from countersign.decision.request import Request
from countersign.features.undo.history.fields import strip_metadata_and_status
from countersign.kube.decoder import Oddity, get_dropped_oddity
from countersign.kube.document import (
    JsonObject,
    get_alteration,
    get_mapping,
    get_name,
    get_owner_uids,
    render_canonical_json,
)
from countersign.rbac.objects import GROUP as RBAC_GROUP

MAX_DEPTH: Final = 100
MAX_VALUES: Final = 80_000  # So both objects of an update fit into the memory for one review.
MAX_NAME_LENGTH: Final = 1024
MAX_UID_LENGTH: Final = 64
MAX_RBAC_VALUES: Final = 5000
MAX_RBAC_BYTES: Final = 128 * 1024

_NOT_UNICODE: Final = "An agent's object may contain only valid Unicode."
_TOO_DEEP: Final = f"An agent's object may be nested at most {MAX_DEPTH} levels deep."
_TOO_MANY_VALUES: Final = f"An agent's object may have at most {MAX_VALUES:,} values."
_LONG_NAME: Final = (
    f"The name of an agent's object may have at most {MAX_NAME_LENGTH:,} characters."
)
_LONG_UID: Final = f"The UID of an owner may have at most {MAX_UID_LENGTH} characters."
_LARGE_RBAC: Final = (
    f"An agent's role or binding may have at most {MAX_RBAC_VALUES:,} values "
    f"and {MAX_RBAC_BYTES // 1024} KiB, besides its metadata."
)
LIMITS: Final = (_NOT_UNICODE, _TOO_DEEP, _TOO_MANY_VALUES, _LONG_NAME, _LONG_UID, _LARGE_RBAC)
"""The message for each limit. The manual lists them."""

_LIMIT_BY_ODDITY: Final[dict[str, str]] = {
    Oddity.NOT_UNICODE: _NOT_UNICODE,
    Oddity.TOO_DEEP: _TOO_DEEP,
    Oddity.TOO_MANY_VALUES: _TOO_MANY_VALUES,
}


def find_exceeded_limit(request: Request) -> str:
    """State a limit that the new object exceeds and the old one did not, or return ""."""
    exceeded = list(_list_excesses(request.object or {}, request.group))
    if not exceeded:
        return ""
    before = set(_list_excesses(request.old_object or {}, request.group))
    return next((limit for limit, part in exceeded if (limit, part) not in before), "")


def _list_excesses(document: JsonObject, group: str) -> Iterator[tuple[str, str]]:
    """Yield each limit that the object exceeds, with the part that does.

    So an old excess in `managedFields`, which a copy can omit, allows no new one in the contents.
    """
    if alteration := get_alteration(document):
        yield _LIMIT_BY_ODDITY.get(alteration, _TOO_MANY_VALUES), "unreadable"
    if oddity := get_dropped_oddity(document):
        yield _LIMIT_BY_ODDITY[oddity], "managedFields"
    metadata = dict(get_mapping(document, "metadata"))
    managers = {"metadata": {"managedFields": metadata.pop("managedFields", None)}}
    for part, tree in (
        ("managedFields", managers),
        ("contents", {**document, "metadata": metadata}),
    ):
        if limit := _find_exceeded_size(tree):
            yield limit, part
    if len(get_name(document)) > MAX_NAME_LENGTH:
        yield _LONG_NAME, ""
    for uid in get_owner_uids(document):
        if len(uid) > MAX_UID_LENGTH:
            yield _LONG_UID, uid
    if group == RBAC_GROUP:
        grants = strip_metadata_and_status(document)
        is_too_many = _find_exceeded_size(grants, MAX_RBAC_VALUES)
        if is_too_many or len(render_canonical_json(grants)) > MAX_RBAC_BYTES:
            yield _LARGE_RBAC, ""


def _find_exceeded_size(tree: JsonObject, max_values: int = MAX_VALUES) -> str:
    """Return the exceeded limit on values or depth, or "". The walk needs no recursion."""
    values = 0
    level: list[Any] = [tree]
    for _ in range(MAX_DEPTH):
        values += sum(map(len, level))
        if values > max_values:
            return _TOO_MANY_VALUES
        level = [
            child
            for parent in level
            for child in (parent.values() if isinstance(parent, dict) else parent)
            if isinstance(child, (dict, list))
        ]
        if not level:
            return ""
    return _TOO_DEEP
