"""Returns reverted fields to their old field managers, so that server-side apply goes on."""

from collections.abc import Iterator, Sequence

from countersign.kube.document import Json, JsonObject, mapping, text


def _members(tree: JsonObject, path: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    for key, below in tree.items():
        if below:
            yield from _members(below, (*path, key))
        else:
            yield path if key == "." else (*path, key)


def _key(manager: JsonObject) -> tuple[str, ...]:
    return tuple(text(manager, member) for member in ("manager", "operation", "subresource"))


def handed_back(
    now: Sequence[JsonObject], earlier: Sequence[Sequence[JsonObject]], ours: str
) -> list[JsonObject]:
    """`now` without the manager `ours`, whose fields go to the first owners in `earlier`."""
    managers = {_key(each): each for each in now if text(each, "manager") != ours}
    free = {
        path
        for each in now
        if text(each, "manager") == ours
        for path in _members(mapping(each, "fieldsV1"))
    }
    for snapshot in earlier:
        taken: set[tuple[str, ...]] = set()
        for old in (each for each in snapshot if text(each, "manager") != ours):
            if paths := free.intersection(_members(mapping(old, "fieldsV1"))):
                taken |= paths
                tree: Json = {}
                for path in paths.union(_members(mapping(managers.get(_key(old)), "fieldsV1"))):
                    node = tree
                    for step in (*path, "."):
                        node = node.setdefault(step, {})
                managers[_key(old)] = {**managers.get(_key(old), old), "fieldsV1": tree}
        free -= taken
    return list(managers.values())
