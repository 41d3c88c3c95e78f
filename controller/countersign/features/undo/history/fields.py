"""Computes the fields that an update changed, and reverts them.

A field is {"path": […], "old": VALUE, "became": DIGEST, "new": VALUE}. Without "old" the update
added it, and without "became" it removed it. "new" is left out if it is secret or long. A step of a
path is a key, or {"name": NAME, "at": INDEX} in a list of named items, such as containers.

A list item's name was unique when the update was recorded. It may not be later: a container can
mount one volume twice. Nothing then tells which item the path means, so the field is not reverted.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from enum import Enum, auto
from typing import Any, Final

from countersign.api.names import GROUP, LABEL_ACCOUNTS
from countersign.kube.document import (
    Json,
    JsonObject,
    copy_json,
    get_list,
    get_mapping,
    get_string,
    get_string_map,
    render_canonical_json,
)

LAST_APPLIED_ANNOTATION: Final = "kubectl.kubernetes.io/last-applied-configuration"
VALUE_MAPS: Final = ("data", "binaryData")
"""The maps that hold the values of a Secret or ConfigMap."""
_ABSENT: Final = object()
# What a path leads to if several items of a list have the name in one of its steps.
_AMBIGUOUS: Final = object()
# The API server omits these maps while they are empty.
_OMIT_EMPTY_MAPS: Final = ("labels", "annotations", *VALUE_MAPS)
# Argo CD removes these maps from an Application once they are empty.
_DROPPED_WHEN_EMPTY: Final = (
    ["spec", "syncPolicy"],
    ["spec", "source", "directory"],
    ["spec", "source", "helm"],
    ["spec", "source", "kustomize"],
)
# The maximum length of a field's new value in a history entry, in characters. A longer one could
# leave no space for the old value.
_MAX_NEW_VALUE_LENGTH: Final = 8192
# Each field repeats its whole path, so a diff can be thousands of times as large as the objects.
# The plugin's limit is that of an unpacked entry, in which it saves what it overwrites.
PLUGIN_DIFF_BYTES: Final = 32 * 2**20
WEBHOOK_DIFF_BYTES: Final = 8 * 2**20
_BYTES_PER_FIELD: Final = 400


class TooManyChangesError(ValueError):
    """The list of changed fields would take too much memory."""


class FieldState(Enum):
    """How a field compares with the value that an update gave it. Only AS_LEFT may be reverted."""

    AS_LEFT = auto()
    CHANGED_SINCE = auto()
    CANNOT_TELL = auto()


def is_countersign_metadata_key(key: str) -> bool:
    return key.startswith(f"{GROUP}/") and key != LABEL_ACCOUNTS


def strip_metadata_and_status(document: JsonObject) -> Json:
    """An object without its metadata and status."""
    return {
        key: value
        for key, value in document.items()
        if key not in ("apiVersion", "kind", "metadata", "status")
    }


def compute_digest(value: object) -> str:
    from hashlib import sha256  # noqa: PLC0415  # the kubectl plugin starts faster without this import

    return "" if value is _ABSENT else sha256(render_canonical_json(value).encode()).hexdigest()


def matches_digest(stored_value: object, digest: str) -> bool:
    """Whether a value from the API server is the one whose digest admission has recorded."""
    if compute_digest(stored_value) == digest:
        return True
    return compute_digest(_replace_nulls(stored_value)) == digest


def _replace_nulls(value: object) -> object:
    """Put an empty list for each null.

    Admission sees `rules: []` in an emptied Role, but the API server then returns `rules: null`.
    """
    if value is None:
        return []
    if isinstance(value, Mapping):
        return {key: _replace_nulls(each) for key, each in value.items()}
    if isinstance(value, list):
        return [_replace_nulls(each) for each in value]
    return value


def diff_fields(
    old: JsonObject,
    new: JsonObject,
    *,
    omit_new_values: bool = False,
    max_bytes: int = PLUGIN_DIFF_BYTES,
) -> list[Json]:
    """List the fields that differ between two versions of an object.

    With `omit_new_values`, leave out the new values. Raises TooManyChangesError.
    """
    found = []
    size = 0
    for path, before, after in _walk_differences(
        (), select_client_written_fields(old), select_client_written_fields(new)
    ):
        size += _BYTES_PER_FIELD + len(repr(path))
        if size > max_bytes:
            raise TooManyChangesError("too many fields differ")
        field: Json = {"path": list(path)} | ({} if before is _ABSENT else {"old": before})
        if after is not _ABSENT:
            field |= {"became": compute_digest(after)} | (
                {}
                if omit_new_values or len(render_canonical_json(after)) > _MAX_NEW_VALUE_LENGTH
                else {"new": after}
            )
        found.append(field)
    return found


def select_client_written_fields(document: JsonObject) -> Json:
    """Return the parts of an object that clients write.

    The status is left out. Of the metadata, only owners, finalizers, and the labels and annotations
    that are not ours remain.
    """
    metadata = {
        key: value
        for key, value in get_mapping(document, "metadata").items()
        if key in ("ownerReferences", "finalizers")
    }
    for member in ("labels", "annotations"):
        metadata[member] = {
            key: value
            for key, value in get_string_map(document, "metadata", member).items()
            if not is_countersign_metadata_key(key)
        }
    return {**strip_metadata_and_status(document), "metadata": metadata}


def _walk_differences(
    path: tuple[object, ...], old: Any, new: Any
) -> Iterator[tuple[tuple[object, ...], Any, Any]]:
    """Yield the path, the old value and the new value of each smallest part that differs.

    Maps are compared key by key, and lists of named items name by name, unless they were reordered.
    Anything else is compared as a whole. A value that one side lacks is `_ABSENT`.
    """
    if old == new:
        return
    is_omitted_when_empty = bool(path) and path[-1] in _OMIT_EMPTY_MAPS
    if is_omitted_when_empty and _is_map_or_absent(old) and _is_map_or_absent(new):
        # An absent map counts as empty, so that its first label is a field of its own.
        old = get_mapping(old)
        new = get_mapping(new)
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        for key in {**old, **new}:
            yield from _walk_differences((*path, key), old.get(key, _ABSENT), new.get(key, _ABSENT))
        return

    old_items = _index_by_name(old)
    new_items = _index_by_name(new)
    if not _can_compare_by_name(old_items, new_items):
        yield path, old, new
        return
    # Yield added list items first: once an undo has removed them, the old indexes of the other
    # items are correct.
    added = [(0, name) for name in new_items if name not in old_items]
    for index, name in [*added, *enumerate(old_items)]:
        yield from _walk_differences(
            (*path, {"name": name, "at": index}),
            old_items.get(name, _ABSENT),
            new_items.get(name, _ABSENT),
        )


def _is_map_or_absent(value: object) -> bool:
    return value is _ABSENT or isinstance(value, Mapping)


def _can_compare_by_name(old_items: JsonObject, new_items: JsonObject) -> bool:
    """Whether both lists have named items, and those that they share are in the same order."""
    if not old_items or not new_items:
        return False
    old_order = [name for name in old_items if name in new_items]
    new_order = [name for name in new_items if name in old_items]
    return old_order == new_order


def _index_by_name(value: object) -> Json:
    """Index a list's items by name. The result is empty unless every item has a unique name."""
    if not isinstance(value, list):
        return {}
    named = {get_string(each, "name"): each for each in value}
    return named if len(named) == len(value) and "" not in named else {}


def _get_at_path(tree: Any, path: Sequence[Any]) -> Any:
    """The value at the path, or `_ABSENT`, or `_AMBIGUOUS`."""
    for step in path:
        if tree is _AMBIGUOUS:
            break
        if isinstance(step, str):
            tree = get_mapping(tree).get(step, _ABSENT)
        else:
            tree = _get_item(tree, step["name"])
    return tree


def _get_item(items: object, name: str) -> object:
    if not isinstance(items, list):
        return _ABSENT
    matches = [each for each in items if get_string(each, "name") == name]
    if len(matches) > 1:
        return _AMBIGUOUS
    return matches[0] if matches else _ABSENT


def split_list_change_into_items(field_change: JsonObject) -> list[JsonObject]:
    """If a whole list of named items was added or removed, return one field for each item.

    So an item that somebody else has added since does not block the revert.
    """
    if "old" in field_change and "became" in field_change:
        return [field_change]
    entries = _index_by_name(field_change.get("old", field_change.get("new")))
    fields: list[JsonObject] = []
    for index, (name, item) in enumerate(entries.items()):
        path = [*field_change["path"], {"name": name, "at": index}]
        if "old" in field_change:
            fields.append({"path": path, "whole": True, "old": item})
        else:
            fields.append(
                {"path": path, "whole": True, "became": compute_digest(item), "new": item}
            )
    return fields or [field_change]


def is_item_renamed_and_not_revertible(
    document: JsonObject,
    field_change: JsonObject,
    other_changes: Sequence[JsonObject],
    failed_paths: Collection[str],
) -> bool:
    """Whether the update renamed this list item, and the item with the new name cannot be reverted.

    Restoring the old item would leave both in the list, such as two containers on one port.
    """
    return (
        not isinstance(field_change["path"][-1], str)
        and "became" not in field_change
        and any(
            each["path"][:-1] == field_change["path"][:-1]
            and "old" not in each
            and format_field_path(each) in failed_paths
            and not has_value_from_before_change(document, each)
            for each in other_changes
        )
    )


def has_value_from_before_change(document: JsonObject, field_change: JsonObject) -> bool:
    """Whether the field is known to have its old value."""
    value = _get_at_path(document, field_change["path"])
    if value is _AMBIGUOUS:
        return False
    return _replace_nulls(value) == _replace_nulls(field_change.get("old", _ABSENT))


def rewind_old_value(field: JsonObject, earlier: JsonObject) -> JsonObject:
    """The field, with the old value that it had before the `earlier` change too.

    Either may be a part of the other: one update changes a limit, and the next removes all limits.
    """
    path = field["path"]
    earlier_path = earlier["path"]
    if any(_name_step(a) != _name_step(b) for a, b in zip(path, earlier_path, strict=False)):
        return field
    if len(earlier_path) <= len(path):
        old = _get_at_path(earlier.get("old", _ABSENT), path[len(earlier_path) :])
    else:
        holder = {"old": copy_json(field["old"])} if "old" in field else {}
        write_old_value(holder, {**earlier, "path": ["old", *earlier_path[len(path) :]]})
        old = holder.get("old", _ABSENT)
    if old is _ABSENT:
        return {"path": path}
    return {"path": path, "old": old}


def _name_step(step: Any) -> Any:
    """Return a step of a path without a list item's index, which differs between updates."""
    return step if isinstance(step, str) else [step["name"]]


def compare_field(document: JsonObject, field: JsonObject) -> FieldState:
    value = _get_at_path(document, field["path"])
    if value is _AMBIGUOUS:
        return FieldState.CANNOT_TELL
    if matches_digest(value, get_string(field, "became")) or _was_false_dropped(document, field):
        return FieldState.AS_LEFT
    # The recorded digest cannot match if the update wrote both nulls and empty lists.
    if "new" in field and matches_digest(value, compute_digest(_replace_nulls(field["new"]))):
        return FieldState.AS_LEFT
    return FieldState.CHANGED_SINCE


def with_new_value_from(document: JsonObject, field: JsonObject) -> JsonObject:
    """The field, as if the update had given it the value that it has in the document."""
    value = _get_at_path(document, field["path"])
    if value is _AMBIGUOUS:
        return field
    changed = {key: each for key, each in field.items() if key not in ("became", "new")}
    if value is not _ABSENT:
        changed["became"] = compute_digest(value)
    return changed


def revert_field(document: Json, field: JsonObject) -> bool:
    """Give the field its old value, in place, if it is as the update left it.

    Return False for a conflict. The document is then unchanged.
    """
    if compare_field(document, field) is not FieldState.AS_LEFT:
        return False
    return write_old_value(document, field)


def write_old_value(document: Json, field: JsonObject) -> bool:
    """Give the field its old value, in place, whichever value it has now.

    Return False if the path is ambiguous, or if what contained the field is gone.
    """
    if _get_at_path(document, field["path"]) is _AMBIGUOUS:
        return False
    *parent_path, step = field["path"]
    _restore_omitted_parent(document, field)
    parent = _get_at_path(document, parent_path)

    if isinstance(step, str) and isinstance(parent, dict):
        _write_old_member(parent, step, field)
    elif isinstance(step, Mapping) and isinstance(parent, list):
        _write_old_item(parent, step, field)
    else:
        return False

    if not parent and _is_parent_omitted_when_empty(field):
        del _get_at_path(document, parent_path[:-1])[parent_path[-1]]
    return True


def _write_old_member(members: Json, key: str, field: JsonObject) -> None:
    if "old" in field:
        members[key] = copy_json(field["old"])
    else:
        members.pop(key, None)


def _write_old_item(items: list[Any], step: JsonObject, field: JsonObject) -> None:
    items[:] = [each for each in items if get_string(each, "name") != step["name"]]
    if "old" in field:
        items.insert(step["at"], copy_json(field["old"]))


def _is_parent_omitted_when_empty(field: JsonObject) -> bool:
    """Whether the map or list that contains the field exists only while it has members."""
    match field["path"]:
        case [*_, str(parent), str()]:
            return parent in _OMIT_EMPTY_MAPS
        case [*_, str(), _]:
            return "whole" in field
        case _:
            return False


def _restore_omitted_parent(document: Json, field: JsonObject) -> None:
    """Recreate the map or list that contained the field, if it is only gone for being empty.

    Any other one stays away, since somebody may have removed it on purpose.
    """
    *parent_path, step = field["path"]
    was_removed = "old" in field and "became" not in field
    was_dropped = was_removed and parent_path in _DROPPED_WHEN_EMPTY
    if not (was_dropped or _is_parent_omitted_when_empty(field)):
        return
    holder = _get_at_path(document, parent_path[:-1])
    if isinstance(holder, dict) and holder.get(parent_path[-1]) is None:
        holder[parent_path[-1]] = {} if isinstance(step, str) else []


def _was_false_dropped(document: JsonObject, field: JsonObject) -> bool:
    """Whether the update set a flag of Argo CD's automated sync to false, and the flag is now gone.

    Older versions of Argo CD omit such a flag when they rewrite the Application.
    """
    return (
        field["path"][:-1] == ["spec", "syncPolicy", "automated"]
        and field["path"][-1] != "enabled"
        and field.get("became") == compute_digest(value=False)
        and _get_at_path(document, field["path"]) is _ABSENT
    )


def format_field_path(field: JsonObject) -> str:
    """The field's path as text, such as `spec.containers[web].image`."""
    return "".join(
        f".{step}" if isinstance(step, str) else f"[{step['name']}]"
        for step in get_list(field, "path")
    ).removeprefix(".")


def build_old_or_new_side_of_diff(fields: Sequence[JsonObject], side: str) -> Json:
    """Build an object with only these fields, as one side of a diff.

    `side` is "old" or "new".
    """
    root: Json = {}
    for field in fields:
        # A new value may exist although it was not recorded. "became" then has its digest.
        exists_on_side = side in field or (side != "old" and "became" in field)
        tree: Any = root
        for step, following in zip(field["path"], [*field["path"][1:], None], strict=True):
            value: Any
            if following is None:
                if not exists_on_side:
                    break
                value = field.get(side, "(too long to show)")
            elif isinstance(following, str):
                value = {}
            else:
                value = []
            if isinstance(step, str):
                tree = tree.setdefault(step, value)
            else:
                if step["name"] not in _index_by_name(tree):
                    tree.append({"name": step["name"], **get_mapping(value)})
                tree = _index_by_name(tree)[step["name"]]
    return root
