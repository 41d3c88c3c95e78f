"""Removes from an Application what Argo CD's own clients add or drop without meaning a change.

`argocd app sync` reads the Application into Go structs, and writes all of it back. That drops
`false`, `""` and `[]`, and adds empty structs, such as `directory.jsonnet: {}`. CEL cannot compare
objects in this way, so the API server sends such an update to the webhook, which compares again.
"""

from collections.abc import Mapping
from typing import Any, Final

from countersign.kube.document import Json, JsonObject

# The members whose values are Go structs. In others, such as `helm.valuesObject`, `plugin` and
# `kustomize.commonLabels`, a `false` or an empty value has an effect.
_STRUCTS: Final = frozenset(
    {
        "destination",
        "directory",
        "helm",
        "ignoreDifferences",
        "jsonnet",
        "kustomize",
        "operation",
        "parameters",
        "source",
        "sources",
        "spec",
        "sync",
        "syncPolicy",
    }
)


def drop_zero_values(application: JsonObject) -> Json:
    trimmed = dict(application)
    for key in ("spec", "operation"):
        if key in application:
            trimmed[key] = _trim_struct(application[key])
    if isinstance(status := application.get("status"), Mapping):
        trimmed["status"] = _trim_status(status)
    return trimmed


def _trim_struct(value: Any) -> Any:
    if isinstance(value, list):
        return [_trim_struct(each) for each in value]
    if not isinstance(value, Mapping):
        return value
    trimmed = {}
    for key, original in value.items():
        member = original
        if key in _STRUCTS:
            member = _trim_struct(original)
        if not _is_zero(member) and (key, member) != ("jsonnet", {}):
            trimmed[key] = member
    return trimmed


def _trim_status(status: JsonObject) -> Json:
    """Trim the status, which also has empty structs at any depth.

    Argo CD acts on the source of its last operation, so that is trimmed like the spec's.
    """
    trimmed = _drop_empty_members(status)
    if isinstance(state := status.get("operationState"), Mapping):
        trimmed["operationState"] = _trim_struct(state)
    return trimmed


def _drop_empty_members(tree: JsonObject) -> Json:
    trimmed = {}
    for key, original in tree.items():
        member = original
        if isinstance(original, Mapping):
            member = _drop_empty_members(original)
        if not _is_zero(member) and member != {}:
            trimmed[key] = member
    return trimmed


def _is_zero(value: object) -> bool:
    return value is None or value is False or value in ("", [])
