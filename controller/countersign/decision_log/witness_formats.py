"""Extracts witnesses from ChangeRequests and from the API server's audit log.

Providers export an audit event as JSON, as JSON text inside other JSON (CloudWatch, Azure Monitor,
Loki), after a timestamp, or in a CSV cell. All of these wrappers are opened. Of an event or a
Kubernetes object, only the annotations are read: requesters write the rest, so an agent could put
a false witness there and cause a tampering alarm.
"""

import json
import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Final

from countersign.api.names import ANNOTATION_LOG, GROUP
from countersign.decision_log.witnesses import Witness
from countersign.kube.document import JsonObject, get_mapping

_POSITION: Final = re.compile(r"([^:]+):([0-9]{1,18}):([0-9a-f]{64})")
_ANNOTATIONS_FIELDS: Final = {
    "auditID": "annotations",  # Kubernetes
    "AuditId": "Annotations",  # Azure Monitor's tables AKSAudit and AKSAuditAdmin
    "protoPayload": "labels",  # Google Cloud Logging
}
"""The field by which an audit event is recognized, and the field with its annotations."""
_VALUE_START: Final = re.compile(r'"(?P<cell>\{\s*""(?>[^"]|"")*+)|\{\s*"')
"""Matches a CSV cell with a JSON object, whose quotes are doubled, or the start of an object."""
_ANNOTATION_LINE: Final = re.compile(rf'[^{{"]*"[^"]*{re.escape(ANNOTATION_LOG)}": ?"([^"]*)"')
"""Matches the annotation alone, as grep prints it from indented JSON."""
_DECODER: Final = json.JSONDecoder()


def extract_witnesses(
    entries: Iterable[str], on_unreadable: Callable[[], object] = lambda: None
) -> Iterator[Witness]:
    """Yields the witnesses in the events of an audit log.

    `entries` are lines, or the parts of a JSON document.

    `on_unreadable` is called for each broken or truncated event that may have had a witness.
    """
    for entry in entries:
        pending: list[object] = [entry]
        while pending:
            match pending.pop():
                case str(text) if text.endswith(ANNOTATION_LOG):
                    on_unreadable()  # The key alone is left of a broken object in a document.
                case str(text) if GROUP in text or _looks_truncated(text):
                    pending.append(_parse_json_values(text, on_unreadable))
                case list(items):
                    pending.extend(reversed(items))
                case dict(members):
                    annotations = _find_annotations(members)
                    if annotations is None:
                        pending.append(list(members.values()))
                    else:
                        yield from _read_witnesses(annotations)
                case _:
                    pass


def _looks_truncated(text: str) -> bool:
    """Whether the text is an audit event without its end, and so may have lost a witness.

    An event's annotations come last, so a log store that cuts long lines removes them.
    """
    return "auditID" in text and text.count("{") > text.count("}")


def _find_annotations(members: JsonObject) -> JsonObject | None:
    """The annotations of an audit event or a Kubernetes object. None if this is only a wrapper."""
    if any(key.endswith(ANNOTATION_LOG) for key in members):
        return members
    for marker, field in _ANNOTATIONS_FIELDS.items():
        if marker in members:
            annotations = members.get(field)
            if isinstance(annotations, str):
                annotations = next(iter(_parse_json_values(annotations)), None)
            return get_mapping({field: annotations}, field)
    if "kind" in members and "metadata" in members and "items" not in members:
        return get_mapping(members, "metadata", "annotations")
    return None


def _read_witnesses(annotations: JsonObject) -> Iterator[Witness]:
    # In an audit event, the key begins with the name of the webhook.
    for key, value in annotations.items():
        if key.endswith(ANNOTATION_LOG) and (found := _POSITION.fullmatch(str(value))):
            yield Witness(found[1], int(found[2]), found[3])


def _parse_json_values(
    text: str, on_unreadable: Callable[[], object] = lambda: None
) -> list[object]:
    """The JSON values in a text, up to the first that is incomplete."""
    with suppress(ValueError, RecursionError):
        return [json.loads(text)]
    if annotation := _ANNOTATION_LINE.match(text):
        return [{ANNOTATION_LOG: annotation[1]}]
    values: list[object] = []
    position = 0
    try:
        while start := _VALUE_START.search(text, position):
            if start["cell"]:
                value = json.loads(start["cell"].replace('""', '"'))
                position = start.end()
            else:
                value, position = _DECODER.raw_decode(text, start.start())
            values.append(value)
    except ValueError, RecursionError:
        on_unreadable()
    return values
