"""Compares the version of an object that `undo` wants with the live one.

A recreated object never equals its copy: a Service may get another cluster IP, for example. The
comparison ignores such fields, so that they do not count as conflicts.
"""

from collections.abc import Iterable
from typing import Final

from countersign.features.undo.cli.add_ons import find_add_ons
from countersign.features.undo.cli.read.claims import get_volume_name
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.fields import (
    LAST_APPLIED_ANNOTATION,
    diff_fields,
    format_field_path,
    strip_metadata_and_status,
)
from countersign.features.undo.history.kinds import CLAIMS
from countersign.features.undo.history.manifests import build_restore_manifest
from countersign.kube.document import Json, JsonObject, get_list, get_mapping

RESTARTED_AT: Final = "kubectl.kubernetes.io/restartedAt"
_ASSIGNED_SERVICE_FIELDS: Final = ("clusterIP", "clusterIPs", "nodePort", "healthCheckNodePort")


def name_fields(fields: Iterable[JsonObject]) -> list[str]:
    """Returns the fields' paths as text, except that of kubectl's last-applied annotation."""
    shown = (field for field in fields if field["path"][-1] != LAST_APPLIED_ANNOTATION)
    return [format_field_path(field) for field in shown]


def compare_with_recreated(
    place: ObjectLocation, wanted: JsonObject, live: JsonObject
) -> list[Json]:
    """Returns the fields that differ, ignoring restarts and added labels and annotations."""
    expected = _normalize(place, wanted)
    for add_on in find_add_ons(place, wanted):
        if add_on.tolerated:  # The path of a field that a recreated object may set differently
            _adopt_value(expected, live, add_on.tolerated)
    fields = diff_fields(expected, _normalize(place, live), omit_new_values=True)
    fields = [field for field in fields if field["path"][-1] != RESTARTED_AT]
    # A field without "old" exists only in the live object.
    return [field for field in fields if "old" in field or field["path"][0] != "metadata"]


def _adopt_value(expected: Json, live: JsonObject, path: Iterable[str]) -> None:
    """Copies the value at `path` from `live` into `expected`, if `live` sets one."""
    *parents, key = path
    if value := get_mapping(live, *parents).get(key):
        for parent in parents:
            expected = expected.setdefault(parent, {})
        expected[key] = value


def _normalize(place: ObjectLocation, document: JsonObject) -> Json:
    """Returns the part of the object that is compared.

    For most kinds, this is the manifest that `undo` would create, without what the cluster assigns.
    """
    if place.qualified_resource == CLAIMS:
        # A PVC is back if it has its old volume, whatever its other fields say.
        return {"spec": {"volumeName": get_volume_name(document)}}
    manifest = build_restore_manifest(place, document)
    if place.qualified_resource == "jobs.batch":
        # Only a Job's spec counts. Its manifest is always suspended, so a resumed Job is equal too.
        return strip_metadata_and_status(manifest)
    if place.qualified_resource == "services":
        for part in (manifest.get("spec", {}), *get_list(manifest, "spec", "ports")):
            for member in _ASSIGNED_SERVICE_FIELDS:
                part.pop(member, None)
    if not place.namespace:
        _drop_injected_fields(manifest)
    return manifest


def _drop_injected_fields(manifest: Json) -> None:
    """Removes what controllers fill in: a ClusterRole's aggregated rules, and CA bundles."""
    if "aggregationRule" in manifest:
        manifest.pop("rules", None)
    configs = [get_mapping(webhook, "clientConfig") for webhook in get_list(manifest, "webhooks")]
    configs.append(get_mapping(manifest, "spec", "conversion", "webhook", "clientConfig"))
    configs.append(get_mapping(manifest, "spec"))  # An APIService has its `caBundle` here.
    for config in configs:
        if isinstance(config, dict):
            config.pop("caBundle", None)


def is_regenerated(place: ObjectLocation, document: JsonObject) -> bool:
    """Whether a controller can recreate the object. It cannot recreate a Secret's or PVC's data."""
    return has_controller(document) and place.qualified_resource not in ("secrets", CLAIMS)


def has_controller(document: JsonObject) -> bool:
    owners = get_list(document, "metadata", "ownerReferences")
    return any(owner.get("controller") for owner in owners)
