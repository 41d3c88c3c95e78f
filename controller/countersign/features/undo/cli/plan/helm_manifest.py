"""Reads which objects the manifest of a Helm release lists.

Whoever may write Secrets in the release's namespace can write its manifest. So `undo` takes only
names from it, and never an object's contents.
"""

from contextlib import suppress
from functools import lru_cache
from typing import Final, NamedTuple

from countersign.kube.document import get_list, get_string

_MAX_DEPTH: Final = 200
_NULLS: Final = ("~", "null", "Null", "NULL")


class Reference(NamedTuple):
    """An object as manifests and ownerReferences name it. `namespace` is "" if they name none."""

    api_version: str
    kind: str
    namespace: str
    name: str


@lru_cache(maxsize=32)
def parse_manifest(manifest: str) -> list[Reference]:
    references = []
    for document in _load_documents(manifest):
        items = [document]
        if get_string(document, "kind").endswith("List"):
            items += get_list(document, "items")
        for item in items:
            namespace = get_string(item, "metadata", "namespace")
            if namespace in _NULLS:
                namespace = ""
            api_version = get_string(item, "apiVersion")
            kind = get_string(item, "kind")
            name = get_string(item, "metadata", "name")
            if api_version and kind and name:
                references.append(Reference(api_version, kind, namespace, name))
    return references


def _load_documents(manifest: str) -> list[object]:
    """Every scalar becomes a string. It stops at an error, for which Helm would have failed too.

    PyYAML's loaders would not do: they reject documents that Helm accepts, such as one that defines
    an anchor twice, and deep nesting crashes the fast ones.
    """
    import yaml  # noqa: PLC0415  # Imported lazily for a fast start

    documents: list[object] = []
    stack = [documents]
    anchors: dict[str | None, str] = {}
    with suppress(yaml.YAMLError, UnicodeError):
        for event in yaml.parse(manifest, getattr(yaml, "CBaseLoader", yaml.BaseLoader)):
            match event:
                case yaml.CollectionStartEvent() if len(stack) > _MAX_DEPTH:
                    break
                case yaml.CollectionStartEvent():
                    stack.append([])
                case yaml.ScalarEvent():
                    anchors[event.anchor] = event.value
                    stack[-1].append(event.value)
                case yaml.AliasEvent():
                    stack[-1].append(anchors.get(event.anchor))
                case yaml.SequenceEndEvent():
                    items = stack.pop()
                    stack[-1].append(items)
                case yaml.MappingEndEvent():
                    items = stack.pop()
                    pairs = zip(items[::2], items[1::2], strict=True)
                    stack[-1].append({key: value for key, value in pairs if isinstance(key, str)})
                case _:  # the start or the end of a document
                    pass
    return documents
