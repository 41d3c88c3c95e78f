"""Cuts a status to the limits of its CRD, since the API server refuses the whole status if a single
value is too long.
"""

from collections.abc import Mapping
from functools import cache
from typing import Any

from countersign.api.crds import manifests
from countersign.kube.document import JsonObject


def fitted(plural: str, status: JsonObject) -> JsonObject:
    """The status with all texts and lists cut to their longest allowed length.

    A list of names that was cut ends with "and 7 more".
    """
    fitting: JsonObject = _fitted(status, _schemas()[plural])
    return fitting


@cache
def _schemas() -> Mapping[str, Any]:
    """The schema of each kind's status. Making them takes pydantic a while."""
    specs = [manifest["spec"] for manifest in manifests()]
    return {
        spec["names"]["plural"]: spec["versions"][0]["schema"]["openAPIV3Schema"]["properties"][
            "status"
        ]
        for spec in specs
    }


def _fitted(value: Any, schema: Mapping[str, Any]) -> Any:
    match value:
        case str():
            most = schema.get("maxLength", len(value))
            return value if len(value) <= most else f"{value[: most - 1]}…"
        case Mapping():
            fields, others = schema.get("properties", {}), schema.get("additionalProperties", {})
            return {key: _fitted(each, fields.get(key, others)) for key, each in value.items()}
        case list() | tuple():
            most = schema.get("maxItems", len(value))
            kept = [_fitted(each, schema.get("items", {})) for each in value[:most]]
            if len(value) > most and isinstance(kept[-1], str):
                kept[-1] = f"and {len(value) - most + 1} more"
            return kept
        case _:
            return value
