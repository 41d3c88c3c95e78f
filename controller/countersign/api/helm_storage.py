"""Reads the Secret or ConfigMap in which Helm stores one revision of a release.

Whoever may write Secrets in the release's namespace can forge it. So we take only names from its
manifest, and never an object's contents. A Secret of 80 KiB can inflate to gigabytes of
objects, so every stage of reading it has a limit.
"""

import base64
import re
import zlib
from collections.abc import Iterator, Sequence
from functools import lru_cache
from itertools import count
from typing import Final, NamedTuple

from countersign.api.helm import DELETE_EVENTS, KEEP_ANNOTATION, RevisionName, parse_record_name
from countersign.api.named_object import NamedObject, qualify_resource
from countersign.kube.document import JsonObject, get_list, get_mapping, get_string, parse_json

_SECRET_TYPE: Final = "helm.sh/release.v1"  # noqa: S105  # the type of a Secret, not a password
_MAX_BYTES: Final = 32 * 2**20
_MAX_VALUES: Final = 1_000_000
"""The limit on the values of the release's JSON, and on the keys and values of its manifest."""
MAX_OBJECTS: Final = 5000
_MAX_DELETE_HOOKS: Final = 200
_MAX_DEPTH: Final = 200
_UNPARSED_DOCUMENT: Final = object()
_NULLS: Final = ("~", "null", "Null", "NULL")
LIMITS: Final = f"{_MAX_BYTES // 2**20} MiB, {_MAX_VALUES:,} values or {MAX_OBJECTS:,} objects"


class ReleaseTooLargeError(Exception):
    """A revision exceeds one of the `LIMITS`, so nothing is known about its contents."""


class Reference(NamedTuple):
    """An object as manifests and ownerReferences name it. `namespace` is "" if they name none."""

    api_version: str
    kind: str
    namespace: str
    name: str


UNPARSED: Final = Reference("", "", "", "")
"""A placeholder for the documents of a manifest that Helm accepts, and PyYAML does not."""


class SizeLimits(NamedTuple):
    max_bytes: int = _MAX_BYTES
    max_values: int = _MAX_VALUES


_DEFAULT_LIMITS: Final = SizeLimits()


class UninstallPlan(NamedTuple):
    """What `helm uninstall` would do with a revision."""

    deleted: Sequence[Reference]
    hooks: Sequence[Reference]
    """Its pre-delete and post-delete hooks, except those with a generated name."""
    hook_names: Sequence[str]
    """The names of all those hooks, with "" for a generated name."""


def parse_revision_name(place: NamedObject) -> RevisionName:
    return parse_record_name(qualify_resource(place), place.namespace, place.name)


def read_uninstall_plan(
    place: NamedObject, document: JsonObject, limits: SizeLimits
) -> UninstallPlan:
    """Raises ReleaseTooLargeError."""
    release = _inflate(_decode(place, document), limits)
    hooks = [
        hook
        for hook in get_list(release, "hooks")
        if any(str(event) in DELETE_EVENTS for event in get_list(hook, "events"))
    ]
    if len(hooks) > _MAX_DELETE_HOOKS:
        raise ReleaseTooLargeError
    deleted = parse_manifest(get_string(release, "manifest"), limits, omit_kept=True)
    created = parse_manifest("\n---\n".join(get_string(hook, "manifest") for hook in hooks), limits)
    return UninstallPlan(
        deleted=[each for each in deleted if each != UNPARSED],
        hooks=[each for each in created if each != UNPARSED],
        hook_names=[get_string(hook, "name") for hook in hooks],
    )


def holds_revision(place: NamedObject, document: JsonObject) -> bool:
    """Whether the object holds the revision that its name says. Raises ReleaseTooLargeError."""
    release = unpack_release(place, document)
    return place.name == f"sh.helm.release.v1.{release.get('name')}.v{release.get('version')}"


def unpack_release(place: NamedObject, document: JsonObject) -> JsonObject:
    """Returns Helm's release data in the object, or {} if none. Raises ReleaseTooLargeError."""
    return _inflate(_decode(place, document))


def list_manifest(place: NamedObject, document: JsonObject) -> list[Reference]:
    """Returns the objects that the revision's manifest lists. Raises ReleaseTooLargeError."""
    references = _list_manifest_once(_decode(place, document))
    if references is None:
        raise ReleaseTooLargeError
    return references


@lru_cache(maxsize=32)
def _list_manifest_once(compressed: bytes) -> list[Reference] | None:
    """Returns the manifest's objects, or None if it is too large: the cache keeps no exceptions."""
    try:
        release = _inflate(compressed)
        references = parse_manifest(get_string(release, "manifest"))
    except ReleaseTooLargeError:
        return None
    # Flux may store a release in another namespace than the one that it deploys to.
    target_namespace = get_string(release, "namespace")
    for index, reference in enumerate(references):
        if not reference.namespace and reference != UNPARSED:
            references[index] = reference._replace(namespace=target_namespace)
    return references


def _decode(place: NamedObject, document: JsonObject) -> bytes:
    """Returns the gzipped JSON in `data.release`, or b"" if the object is not in Helm's format."""
    is_secret = place.resource == "secrets"
    if is_secret and get_string(document, "type") != _SECRET_TYPE:
        return b""
    try:
        compressed = base64.b64decode(get_string(document, "data", "release"))
        if is_secret:
            compressed = base64.b64decode(compressed)
    except ValueError:
        return b""
    return compressed


def _inflate(compressed: bytes, limits: SizeLimits = _DEFAULT_LIMITS) -> JsonObject:
    """Decompresses and parses a release. Returns {} if corrupt. Raises ReleaseTooLargeError."""
    try:
        text = zlib.decompressobj(16 + zlib.MAX_WBITS).decompress(compressed, limits.max_bytes + 1)
        # Estimate before parsing: each JSON value but the first follows one of these characters.
        values = text.count(b",") + text.count(b"[") + text.count(b"{")
        if len(text) > limits.max_bytes or values > limits.max_values:
            raise ReleaseTooLargeError
        return get_mapping(parse_json(text))
    except ValueError, zlib.error:
        return {}


def parse_manifest(
    manifest: str, limits: SizeLimits = _DEFAULT_LIMITS, *, omit_kept: bool = False
) -> list[Reference]:
    """Returns the objects that a manifest in YAML lists. Raises ReleaseTooLargeError.

    `omit_kept` leaves out the documents with a resource policy. Whatever its value is, an
    uninstallation does not delete them.
    """
    references = []
    for document in _load_documents(manifest, limits.max_values):
        if omit_kept and KEEP_ANNOTATION in get_mapping(document, "metadata", "annotations"):
            continue
        if document is _UNPARSED_DOCUMENT and UNPARSED not in references:
            references.append(UNPARSED)
        items = [document]
        if get_string(document, "kind").endswith("List"):
            items += get_list(document, "items")
        for item in items:
            namespace = get_string(item, "metadata", "namespace")
            if namespace in _NULLS:  # `_load_document` returns YAML's null as text.
                namespace = ""
            api_version = get_string(item, "apiVersion")
            kind = get_string(item, "kind")
            name = get_string(item, "metadata", "name")
            if api_version and kind and name:
                references.append(Reference(api_version, kind, namespace, name))
    if len(references) > MAX_OBJECTS:
        raise ReleaseTooLargeError
    return references


def _load_documents(manifest: str, max_values: int) -> list[object]:
    """Parses each YAML document alone, so that an error in one does not hide the others."""
    import yaml  # noqa: PLC0415  # Imported lazily for a fast start

    if manifest.count("\n---") > 2 * MAX_OBJECTS:
        raise ReleaseTooLargeError
    documents: list[object] = []
    values = count()
    for text in re.split(r"(?m)^---(?=\s|$)", manifest):
        try:
            documents += _load_document(text, values, max_values)
        except yaml.YAMLError, UnicodeError, RecursionError:
            documents.append(_UNPARSED_DOCUMENT)
    return documents


def _load_document(text: str, values: Iterator[int], max_values: int) -> list[object]:
    """Parses YAML, with every scalar as a string. `values` is the whole manifest's counter.

    PyYAML's loaders would not do: they reject documents that Helm accepts, such as one that defines
    an anchor twice, and deep nesting crashes the fast ones.
    """
    import yaml  # noqa: PLC0415  # Imported lazily for a fast start

    documents: list[object] = []
    stack = [documents]  # The items of each open collection. A mapping's keys and values alternate.
    anchors: dict[str | None, str] = {}
    for event in yaml.parse(text, getattr(yaml, "CBaseLoader", yaml.BaseLoader)):
        if next(values) > max_values:
            raise ReleaseTooLargeError
        match event:
            case yaml.CollectionStartEvent() if len(stack) > _MAX_DEPTH:
                raise RecursionError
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
