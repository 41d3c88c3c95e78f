"""The custom resource DecisionLogSegment, in which the cluster stores the decision log.

Only Countersign writes it (decision_log/stored), so it has neither a status nor a model that
explains mistakes.
"""

from datetime import timedelta
from typing import Final

from countersign.api.names import API_ROOT, GROUP
from countersign.kube.document import Json
from countersign.kube.times import MAX_TIME_LENGTH

KIND: Final = "DecisionLogSegment"
PLURAL: Final = "decisionlogsegments"
COLLECTION: Final = f"{API_ROOT}/{PLURAL}"
LABEL_SEGMENT: Final = f"{GROUP}/segment"
"""Repeats `spec.number`, so that a list of metadata shows the order of the segments."""

SEGMENT_BYTES: Final = 32 * 1024
"""The most that one segment takes in etcd."""
MAX_DATA_LENGTH: Final = 31_000
"""The limit of `spec.data`. It leaves room for the other fields and the metadata."""
RETENTION: Final = timedelta(days=30)

LOG_STORED: Final = "DecisionLogStored"
"""The type of a condition of the ProtectedEnvironment `default`."""
NOT_STORED_WARNING: Final = "countersign: the decision log is not being stored: "
"""The webhook adds this warning, followed by the cause, to its answer to a heartbeat."""


def _build_string(max_length: int, description: str) -> Json:
    return {"type": "string", "maxLength": max_length, "description": description}


def _build_integer(description: str) -> Json:
    return {"type": "integer", "minimum": 0, "maximum": 2**53 - 1, "description": description}


SCHEMA: Final[Json] = {
    "type": "object",
    "description": "A part of the stored decision log. Read it with `kubectl countersign log show --stored`.",
    "required": ["spec"],
    "properties": {
        "apiVersion": _build_string(128, "The API group and version."),
        "kind": _build_string(64, KIND),
        "metadata": {"type": "object"},
        "spec": {
            "type": "object",
            "description": "The records, and their place in the log.",
            "required": ["number", "since", "data", "hash"],
            "properties": {
                "number": _build_integer("The position in its share's chain, from 1 on."),
                "since": _build_string(MAX_TIME_LENGTH, "When the segment was begun."),
                "overwritten": _build_integer(
                    "The number of the newest segment that the ring has overwritten, or 0."
                ),
                "previous": _build_string(64, "The hash of the previous segment."),
                "previousSince": _build_string(
                    MAX_TIME_LENGTH, "When the previous segment was begun."
                ),
                "next": _build_integer(
                    "The slot of the next segment. Once it is set, this segment is closed."
                ),
                "data": _build_string(
                    MAX_DATA_LENGTH, "Lines of JSON, compressed with gzip and encoded in base64."
                ),
                "hash": _build_string(64, "The SHA-256 of the other fields."),
            },
        },
    },
}

COLUMNS: Final = (
    {"name": "Number", "type": "integer", "jsonPath": ".spec.number"},
    {"name": "Since", "type": "string", "jsonPath": ".spec.since"},
)
