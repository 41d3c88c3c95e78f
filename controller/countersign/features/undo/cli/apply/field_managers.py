"""Gives reverted fields back to their previous field managers.

If `undo` reverts a Deployment's image, it becomes the manager of that field in `managedFields`.
Helm's next server-side apply of another image would then fail with a conflict.
"""

from collections.abc import Iterator, Sequence

from countersign.kube.document import Json, JsonObject, get_mapping, get_string


def _list_managed_field_paths(
    tree: JsonObject, path: tuple[str, ...] = ()
) -> Iterator[tuple[str, ...]]:
    """Yields the path of each field in a `fieldsV1` tree, where the key "." means its parent."""
    for key, below in tree.items():
        if below:
            yield from _list_managed_field_paths(below, (*path, key))
        else:
            yield path if key == "." else (*path, key)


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
    managers = {
        get_field_manager_key(each): each
        for each in current_managed_fields
        if get_string(each, "manager") != our_manager
    }
    free = {
        path
        for each in current_managed_fields
        if get_string(each, "manager") == our_manager
        for path in _list_managed_field_paths(get_mapping(each, "fieldsV1"))
    }
    for snapshot in earlier_managed_fields:
        taken: set[tuple[str, ...]] = set()
        for old in (each for each in snapshot if get_string(each, "manager") != our_manager):
            if paths := free.intersection(_list_managed_field_paths(get_mapping(old, "fieldsV1"))):
                taken |= paths
                tree: Json = {}
                for path in paths.union(
                    _list_managed_field_paths(
                        get_mapping(managers.get(get_field_manager_key(old)), "fieldsV1")
                    )
                ):
                    node = tree
                    for step in (*path, "."):
                        node = node.setdefault(step, {})
                managers[get_field_manager_key(old)] = {
                    **managers.get(get_field_manager_key(old), old),
                    "fieldsV1": tree,
                }
        free -= taken
    return list(managers.values())
