"""Describes a manifest of `add`, `protect` or `remove` in one line."""

from collections.abc import Iterable, Iterator, Mapping

from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_namespace,
    get_string,
)


def format_object(document: JsonObject) -> str:
    return f"{document['kind']} {_join_name(get_namespace(document), get_name(document))}"


def format_subjects(subjects: Iterable[JsonObject]) -> str:
    return ", ".join(map(format_item, subjects))


def summarize_manifest(document: JsonObject) -> str:
    """The object, and what it grants or sets."""
    details = list(_list_fields(get_mapping(document, "spec")))
    if role := get_string(document, "roleRef", "name"):
        details.append(f"{role} for {format_subjects(get_list(document, 'subjects'))}")
    for rule in get_list(document, "rules"):
        parts = (",".join(get_list(rule, key)) for key in ("verbs", "resources", "resourceNames"))
        details.append(" ".join(parts))
    details += _list_fields(get_mapping(document, "metadata", "annotations"))
    if not details:
        return format_object(document)
    return f"{format_object(document)}: {'; '.join(details)}"


def _list_fields(fields: JsonObject) -> Iterator[str]:
    for key, value in fields.items():
        if isinstance(value, Mapping):
            yield from _list_fields(value)
        elif isinstance(value, list):
            yield f"{key}={','.join(map(format_item, value))}"
        else:
            yield f"{key}={format_item(value)}"


def format_item(item: object) -> str:
    if isinstance(item, bool):
        return str(item).lower()
    if not isinstance(item, Mapping):
        return str(item)
    if item.get("kind") == "Group":
        return f"group {item['name']}"
    if "kind" in item or "publicKey" in item:  # a subject, or a key whose fingerprint was printed
        return _join_name(get_string(item, "namespace"), get_string(item, "name"))
    return f"({', '.join(_list_fields(item))})"


def _join_name(namespace: str, name: str) -> str:
    return f"{namespace}/{name}".removeprefix("/")
