"""Decodes whatever the API server stores (invariant "one object harms nobody else").

Kubernetes stores some fields without looking into them, such as `managedFields`. So an object can
have invalid Unicode, be nested more deeply than Python can parse, or fill a pod's memory once it is
parsed. Such an object is never skipped, since it would count as absent. It is read in two steps:

1. Odd `managedFields` are dropped. They become `DroppedFields`, and the rest is as it is stored.
2. If the rest is odd too, it is altered until it can be read, and `get_alteration` says so.
"""

from enum import StrEnum
from typing import Any, Final

from countersign.kube.document import ALTERED, Json, JsonObject, get_mapping, parse_json
from countersign.kube.json_text import JsonText, cut_deep_values, replace_invalid_unicode

MAX_DEPTH: Final = 200
"""Objects and lists at this depth become null. Everything above can be copied and rendered."""

_MAX_PARSED_BYTES: Final = 48 * 2**20


class Oddity(StrEnum):
    """Why an object cannot be read as it is stored."""

    TOO_MANY_VALUES = "it has too many values"
    TOO_DEEP = "it is nested too deeply"
    NOT_UNICODE = "it contains invalid Unicode"


class DroppedFields(list[Any]):
    """Stands for odd `managedFields`. In an update, the empty list leaves them as they are."""

    def __init__(self, oddity: Oddity) -> None:
        super().__init__()
        self.oddity = oddity


def get_dropped_oddity(document: JsonObject | None) -> Oddity | None:
    """Why the object's `managedFields` were dropped, or None if they were not."""
    fields = get_mapping(document, "metadata").get("managedFields")
    return fields.oddity if isinstance(fields, DroppedFields) else None


def find_oddity(
    text: JsonText, max_parsed_bytes: int = _MAX_PARSED_BYTES, max_depth: int = MAX_DEPTH
) -> Oddity | None:
    if text.estimate_parsed_bytes() > max_parsed_bytes:
        return Oddity.TOO_MANY_VALUES
    if text.reaches_depth(max_depth):
        return Oddity.TOO_DEEP
    return None if text.is_unicode() else Oddity.NOT_UNICODE


def parse_api_json(raw: bytes | bytearray) -> Any:
    """Parse an object, a list of objects, or a watch event. Raises ValueError for invalid JSON."""
    text = JsonText.scan(raw)
    if not find_oddity(text):
        del text
        return parse_json(raw)
    # A custom resource may have a field `items` or `object`, but only an object has a UID.
    if not text.find("metadata", "uid"):
        if items := text.find("items"):
            page = decode_object(text.replace([items], b"null"))
            return {**page, "items": [decode_object(item) for item in items.list_objects()]}
        if subject := text.find("object"):
            event = decode_object(text.replace([subject], b"null"))
            return {**event, "object": decode_object(subject)}
    return decode_object(text)


def decode_object(
    text: JsonText, max_parsed_bytes: int = _MAX_PARSED_BYTES, max_depth: int = MAX_DEPTH
) -> Json:
    """Decodes a JSON object, within limits on its size and depth.

    Raises ValueError for anything but a JSON object.

    The object is cut only if it reaches `max_depth`, but then at MAX_DEPTH.
    """
    oddity = find_oddity(text, max_parsed_bytes)
    if oddity is None:
        return _parse_object(bytes(text))

    # Step 1
    managers = text.find("metadata", "managedFields")
    dropped: Oddity | None = None
    if managers and oddity is Oddity.TOO_MANY_VALUES:
        dropped = oddity
    elif managers:
        dropped = find_oddity(managers, max_parsed_bytes, MAX_DEPTH - 2)
    if managers and dropped:
        text = text.replace([managers], b"[]")

    # Step 2
    alteration = find_oddity(text, max_parsed_bytes, max_depth)
    if alteration is Oddity.TOO_MANY_VALUES:
        kept = ((key, text.find(key)) for key in ("apiVersion", "kind", "metadata"))
        members = [b'"%s":%s' % (key.encode(), bytes(value)) for key, value in kept if value]
        text = JsonText.scan(b"{%s}" % b",".join(members))
    readable = replace_invalid_unicode(bytes(text))
    if alteration and text.reaches_depth(MAX_DEPTH):
        # In Latin-1, no character takes more than one byte of memory.
        readable = cut_deep_values(readable.decode("latin-1"), MAX_DEPTH).encode("latin-1")
    document = _parse_object(readable)

    metadata = dict(get_mapping(document, "metadata"))
    if dropped:
        metadata["managedFields"] = DroppedFields(dropped)
    if alteration:
        metadata[ALTERED] = alteration.value
    return {**document, "metadata": metadata} if metadata else document


def _parse_object(raw: bytes) -> Json:
    document = parse_json(raw)
    if not isinstance(document, dict):
        raise ValueError("expected a JSON object")  # noqa: TRY004  # like any other invalid JSON
    return document
