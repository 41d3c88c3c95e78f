"""Gives reverted fields back to their previous field managers.

If `undo` reverts a Deployment's image, it becomes the manager of that field in `managedFields`.
Helm's next server-side apply of another image would then fail with a conflict.
"""

from collections.abc import Iterator, Sequence

from countersign.kube.document import Json, JsonObject, get_mapping, get_string

type _FieldPath = tuple[str, ...]


def _list_paths(tree: JsonObject, path: _FieldPath = ()) -> Iterator[_FieldPath]:
    """Yields the path of each field in a `fieldsV1` tree, where the key "." means its parent."""
    for key, below in tree.items():
        if below:
            yield from _list_paths(below, (*path, key))
        else:
            yield path if key == "." else (*path, key)


def _build_tree(paths: set[_FieldPath]) -> Json:
    tree: Json = {}
    for path in paths:
        node = tree
        for key in (*path, "."):
            node = node.setdefault(key, {})
    return tree


def get_field_manager_key(manager: JsonObject) -> tuple[str, ...]:
    return tuple(get_string(manager, member) for member in ("manager", "operation", "subresource"))


def restore_field_managers(
    current_managed_fields: Sequence[JsonObject],
    earlier_managed_fields: Sequence[Sequence[JsonObject]],
    our_manager: str,
) -> list[JsonObject]:
    """Returns `current_managed_fields` without `our_manager`.

    Each field of that manager goes to its owners in the first snapshot of `earlier_managed_fields`
    that has the field.
    """
    managers = {}
    our_paths: set[_FieldPath] = set()
    for manager in current_managed_fields:
        if get_string(manager, "manager") == our_manager:
            our_paths.update(_list_paths(get_mapping(manager, "fieldsV1")))
        else:
            managers[get_field_manager_key(manager)] = manager
    for snapshot in earlier_managed_fields:
        given_back: set[_FieldPath] = set()
        for old_manager in snapshot:
            if get_string(old_manager, "manager") == our_manager:
                continue
            if paths := our_paths.intersection(_list_paths(get_mapping(old_manager, "fieldsV1"))):
                given_back |= paths
                key = get_field_manager_key(old_manager)
                current_paths = _list_paths(get_mapping(managers.get(key), "fieldsV1"))
                tree = _build_tree(paths.union(current_paths))
                managers[key] = {**managers.get(key, old_manager), "fieldsV1": tree}
        our_paths -= given_back
    return list(managers.values())
