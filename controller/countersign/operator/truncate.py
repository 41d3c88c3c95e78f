"""Truncates a status to the limits in its CRD's schema.

The API server rejects the whole status if a single value is too long.
"""

from collections.abc import Mapping
from functools import cache
from typing import Any

from countersign.api.crds import build_crds
from countersign.kube.document import JsonObject


def truncate_status(plural: str, status: JsonObject) -> JsonObject:
    """The status with all strings and lists truncated to their maximum length.

    A truncated list of names ends with an entry such as "and 7 more".
    """
    fitting: JsonObject = _truncate_to_schema(status, _load_status_schemas()[plural])
    return fitting


@cache
def _load_status_schemas() -> Mapping[str, Any]:
    """Returns the status schema of each custom resource.

    The result is cached, because pydantic is slow to generate the schemas.
    """
    specs = [manifest["spec"] for manifest in build_crds()]
    return {
        spec["names"]["plural"]: spec["versions"][0]["schema"]["openAPIV3Schema"]["properties"][
            "status"
        ]
        for spec in specs
    }


def _truncate_to_schema(value: Any, schema: Mapping[str, Any]) -> Any:
    match value:
        case str():
            most = schema.get("maxLength", len(value))
            return value if len(value) <= most else f"{value[: most - 1]}…"
        case Mapping():
            fields, others = schema.get("properties", {}), schema.get("additionalProperties", {})
            return {
                key: _truncate_to_schema(each, fields.get(key, others))
                for key, each in value.items()
            }
        case list() | tuple():
            most = schema.get("maxItems", len(value))
            items = [_truncate_to_schema(each, schema.get("items", {})) for each in value[:most]]
            if len(value) > most and isinstance(items[-1], str):
                items[-1] = f"and {len(value) - most + 1} more"
            return items
        case _:
            return value
