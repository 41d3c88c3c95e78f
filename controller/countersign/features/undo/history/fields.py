"""The fields that an update changed, and how to take them back.

A field is {"path": […], "old": VALUE, "became": DIGEST, "new": VALUE}. Without "old" the update
added it, without "became" it removed it. "new" is only for people to read. A step of a path is a
key, or {"name": NAME, "at": INDEX} in a list of named things, such as containers.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from copy import deepcopy
from typing import Any, Final

from countersign.api.names import GROUP, LABEL_ACCOUNTS
from countersign.kube.document import Json, JsonObject, canonical, items, mapping, strings, text

APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"
_ABSENT: Final = object()
# The API server leaves them out while they are empty.
_MAPS: Final = ("labels", "annotations", "data", "binaryData")
# Characters of a new value: a large one must not leave the old one without room.
_SHOWN: Final = 8192


def is_our_mark(key: str) -> bool:
    return key.startswith(f"{GROUP}/") and key != LABEL_ACCOUNTS


def substance(document: JsonObject) -> Json:
    """An object without its metadata and status."""
    return {
        key: value
        for key, value in document.items()
        if key not in ("apiVersion", "kind", "metadata", "status")
    }


def digest(value: object) -> str:
    from hashlib import sha256  # noqa: PLC0415  # the plugin starts faster without it

    return "" if value is _ABSENT else sha256(canonical(value).encode()).hexdigest()


def changed(old: JsonObject, new: JsonObject, *, secret: bool = False) -> list[Json]:
    """`secret`: leave the new values out."""
    found = []
    for path, before, after in _differences((), written(old), written(new)):
        field: Json = {"path": list(path)} | ({} if before is _ABSENT else {"old": before})
        if after is not _ABSENT:
            field |= {"became": digest(after)} | (
                {} if secret or len(canonical(after)) > _SHOWN else {"new": after}
            )
        found.append(field)
    return found


def written(document: JsonObject) -> Json:
    """What clients write."""
    metadata = {
        key: value
        for key, value in mapping(document, "metadata").items()
        if key in ("ownerReferences", "finalizers")
    }
    for member in ("labels", "annotations"):
        metadata[member] = {
            key: value
            for key, value in strings(document, "metadata", member).items()
            if not is_our_mark(key)
        }
    return {**substance(document), "metadata": metadata}


def _differences(
    path: tuple[object, ...], old: Any, new: Any
) -> Iterator[tuple[tuple[object, ...], Any, Any]]:
    if old == new:
        return
    if (
        path
        and path[-1] in _MAPS
        and all(each is _ABSENT or isinstance(each, Mapping) for each in (old, new))
    ):
        old, new = mapping(old), mapping(new)
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        for key in {**old, **new}:
            yield from _differences((*path, key), old.get(key, _ABSENT), new.get(key, _ABSENT))
        return
    before, after = _by_name(old), _by_name(new)
    if (
        before
        and after
        and [name for name in before if name in after] == [name for name in after if name in before]
    ):
        # What was added comes first: once that is taken back, the old indexes are right again.
        for index, name in [
            *((0, name) for name in after if name not in before),
            *enumerate(before),
        ]:
            yield from _differences(
                (*path, {"name": name, "at": index}),
                before.get(name, _ABSENT),
                after.get(name, _ABSENT),
            )
    else:
        yield path, old, new


def _by_name(value: object) -> Json:
    """Empty unless it is a list of things with different names."""
    if not isinstance(value, list):
        return {}
    named = {text(each, "name"): each for each in value}
    return named if len(named) == len(value) and "" not in named else {}


def _at(tree: Any, path: Sequence[Any]) -> Any:
    for step in path:
        tree = (
            mapping(tree).get(step, _ABSENT)
            if isinstance(step, str)
            else _by_name(tree).get(step["name"], _ABSENT)
        )
    return tree


def by_entries(field: JsonObject) -> list[JsonObject]:
    """A list of named things that was added or removed whole, as one field for each entry.

    So an entry that somebody else has added since is no obstacle.
    """
    if "old" in field and "became" in field:
        return [field]
    entries = _by_name(field.get("old", field.get("new")))
    return [
        {"path": [*field["path"], {"name": name, "at": index}], "whole": True}
        | ({"old": each} if "old" in field else {"became": digest(each)})
        for index, (name, each) in enumerate(entries.items())
    ] or [field]


def is_displaced(
    document: JsonObject, field: JsonObject, others: Sequence[JsonObject], failed: Collection[str]
) -> bool:
    """Whether the update renamed this entry of a list, and the new one has to stay.

    Restoring it would give the list both, such as two containers on one port.
    """
    return (
        not isinstance(field["path"][-1], str)
        and "became" not in field
        and any(
            each["path"][:-1] == field["path"][:-1]
            and "old" not in each
            and in_words(each) in failed
            and not is_as_before(document, each)
            for each in others
        )
    )


def is_as_before(document: JsonObject, field: JsonObject) -> bool:
    return bool(_at(document, field["path"]) == field.get("old", _ABSENT))


def is_as_after(document: JsonObject, field: JsonObject) -> bool:
    return digest(_at(document, field["path"])) == text(field, "became")


def take_back(document: Json, field: JsonObject, *, force: bool = False) -> bool:
    """Give the field its old value, in place.

    False if it no longer has the value that the update gave it, unless `force`.
    """
    if not (force or is_as_after(document, field)):
        return False
    *above, last = field["path"]
    around = _at(document, above[:-1]) if above and above[-1] in _MAPS else None
    parent = around.setdefault(above[-1], {}) if isinstance(around, dict) else _at(document, above)
    if isinstance(last, str) and isinstance(parent, dict):
        if "old" in field:
            parent[last] = deepcopy(field["old"])
        else:
            parent.pop(last, None)
        if isinstance(around, dict) and not parent:
            del around[above[-1]]
        return True
    holder = _at(document, above[:-1]) if field.get("whole") else None
    if isinstance(holder, dict):
        parent = holder.setdefault(above[-1], [])
    if isinstance(last, str) or not isinstance(parent, list):
        return False
    parent[:] = [each for each in parent if text(each, "name") != last["name"]]
    if "old" in field:
        parent.insert(last["at"], deepcopy(field["old"]))
    if isinstance(holder, dict) and not parent:
        del holder[above[-1]]
    return True


def in_words(field: JsonObject) -> str:
    """Such as `spec.containers[web].image`."""
    return "".join(
        f".{step}" if isinstance(step, str) else f"[{step['name']}]"
        for step in items(field, "path")
    ).removeprefix(".")


def side(fields: Sequence[JsonObject], member: str) -> Json:
    """An object with only these fields, for a diff. `member`: "old" or "new"."""
    root: Json = {}
    for field in fields:
        tree: Any = root
        for step, following in zip(field["path"], [*field["path"][1:], None], strict=True):
            if (
                following is None
                and member not in field
                and (member == "old" or "became" not in field)
            ):
                break
            value = (
                field.get(member, "(too long to show)")
                if following is None
                else {}
                if isinstance(following, str)
                else []
            )
            if isinstance(step, str):
                tree = tree.setdefault(step, value)
            else:
                if step["name"] not in _by_name(tree):
                    tree.append({"name": step["name"], **mapping(value)})
                tree = _by_name(tree)[step["name"]]
    return root
