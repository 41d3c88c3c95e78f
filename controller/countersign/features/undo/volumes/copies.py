"""Makes the copies of a PVC and of its namespace, from which `undo` recreates them.

Every way of retaining a volume saves these copies, in the deletion record or in the volume's
annotation. Without size limits, whoever may annotate a PVC could make either too large to be
written, and so keep the volume from being retained.
"""

from collections.abc import Iterable, Sequence
from itertools import batched
from typing import Final, NamedTuple

from countersign.api.deletion_triggers import ARGO_CD_TRACKING_ID, MEMBERS, sets_time_to_live
from countersign.cache.owners import is_ephemeral_pvc
from countersign.features.undo.history.entry import ObjectLocation, compress_body
from countersign.features.undo.history.fields import LAST_APPLIED_ANNOTATION
from countersign.features.undo.history.kinds import CLAIMS
from countersign.features.undo.history.manifests import build_restore_manifest
from countersign.kube.document import (
    Json,
    JsonObject,
    get_alteration,
    get_list,
    get_mapping,
    get_name,
    get_namespace,
    get_namespaced_name,
    get_string,
    get_string_map,
    get_uid,
    parse_json,
    render_canonical_json,
)
from countersign.kube.owner_references import list_owners

# The limits count characters of JSON.
_MAX_SIZES: Final = {"label": 2048, "annotation": 4096, "field": 2048, "owner": 1024}
# A record is one ConfigMap of 1 MiB, half of which may hold its inventory.
_MAX_PACKED_BYTES: Final = 256 * 1024
_MAX_OMITTED_PER_OBJECT: Final = 5
_MAX_OMITTED_PER_RECORD: Final = 50
_MAX_OMITTED_LENGTH: Final = 100
# Keys with these prefixes restrict the pods of a namespace, or give them their user IDs.
_SAVED_FIRST: Final = ("pod-security.", "openshift.io/", "scheduler.alpha.kubernetes.io/")
# The owners of the PVCs in which backup tools work. Unlike EPHEMERAL_OWNER_KINDS, this table changes
# nothing about approvals. VolSync's ReplicationDestination is missing, since its PVC holds the data.
_BACKUP_OWNER_KINDS: Final = frozenset(
    {
        "DataUpload.velero.io",  # a full-size PVC from each snapshot
        "DataDownload.velero.io",  # a cache, and the PVC whose disk it hands to the restored one
        "PodVolumeRestore.velero.io",  # a cache
        "ReplicationSource.volsync.backube",  # a full-size PVC from each snapshot, and a cache
    }
)
_ANY_PLACE: Final = ObjectLocation("", "v1", CLAIMS, "", "")


class Copy(NamedTuple):
    """What is saved of a PVC or a namespace."""

    namespace: str
    name: str
    uid: str
    content: str
    """Canonical JSON, which needs less memory than a dict.

    It has `labels`, `annotations` and `omitted`, and for a PVC `ownerReferences` and `spec`.
    """
    is_ephemeral: bool = False


def copy_namespace(namespace: JsonObject) -> Copy:
    content = select_content(get_mapping(namespace, "metadata"), is_claim=False)
    return Copy("", get_name(namespace), get_uid(namespace), content)


def copy_claim(claim: JsonObject) -> Copy:
    parts = {**get_mapping(claim, "metadata"), "spec": get_mapping(claim, "spec")}
    if get_alteration(claim):
        parts["omitted"] = ["all fields"]
    content = select_content(parts, is_claim=True)
    is_for_backup = any(owner.qualified_kind in _BACKUP_OWNER_KINDS for owner in list_owners(claim))
    is_ephemeral = is_for_backup or is_ephemeral_pvc(claim)
    return Copy(get_namespace(claim), get_name(claim), get_uid(claim), content, is_ephemeral)


def select_content(parts: JsonObject, *, is_claim: bool) -> str:
    """Returns a copy's content: the parts that should be restored, as far as they fit."""
    omitted = [str(each) for each in get_list(parts, "omitted")]
    content: Json = {
        "labels": _fit("label", _select_keys(parts, "labels"), omitted),
        "annotations": _fit("annotation", _select_keys(parts, "annotations"), omitted),
    }
    if is_claim:
        owners = {
            f"{get_string(each, 'kind')} {get_string(each, 'name')}": get_mapping(each)
            for each in get_list(parts, "ownerReferences")
        }
        content["ownerReferences"] = list(_fit("owner", owners, omitted).values())
        content["spec"] = _fit("field", _normalize_spec(get_mapping(parts, "spec")), omitted)
    shortened = [each[:_MAX_OMITTED_LENGTH] for each in omitted]
    content["omitted"] = _truncate(shortened, _MAX_OMITTED_PER_OBJECT, "more parts")
    return render_canonical_json(content)


def _select_keys(parts: JsonObject, member: str) -> Json:
    """The labels or annotations to restore.

    With its time to live or its tracking ID, a cleaner or Argo CD might delete the restored object
    at once. kubectl's last-applied annotation only repeats the object.
    """
    entries = {
        key: value
        for key, value in get_string_map(parts, member).items()
        if key not in (LAST_APPLIED_ANNOTATION, ARGO_CD_TRACKING_ID)
        and not sets_time_to_live(key, value)
    }
    manifest = build_restore_manifest(_ANY_PLACE, {"metadata": {member: entries}})
    return dict(get_mapping(manifest, "metadata", member))


def _normalize_spec(spec: JsonObject) -> Json:
    """Drops what Kubernetes ignores in the required fields, so that these always fit."""
    normal = dict(spec)
    if "accessModes" in spec:
        normal["accessModes"] = list(dict.fromkeys(map(str, get_list(spec, "accessModes"))))
    if "resources" in spec:
        normal["resources"] = {
            member: {"storage": size}
            for member in ("requests", "limits")
            if (size := get_string(spec, "resources", member, "storage"))
        }
    return normal


def _fit(noun: str, entries: JsonObject, omitted: list[str]) -> Json:
    """Returns the items that fit, and adds the others, which are the largest, to `omitted`."""
    sizes = {key: len(render_canonical_json({key: value})) for key, value in entries.items()}
    space = _MAX_SIZES[noun]
    selected = dict(entries)
    for key in sorted(sizes, key=lambda key: (not key.startswith(_SAVED_FIRST), sizes[key], key)):
        if sizes[key] <= space:
            space -= sizes[key]
        else:
            del selected[key]
            omitted.append(f"{noun} {key}")
    return selected


def _truncate(omitted: Sequence[str], limit: int, rest: str) -> list[str]:
    if len(omitted) <= limit:
        return list(omitted)
    return [*omitted[:limit], rest]


def drop_labels_and_annotations(content: str) -> str:
    """Shrinks a copy's content, for a volume that has no space for all of it."""
    parts = parse_json(content)
    dropped = [f"all {member}" for member in MEMBERS if parts.get(member)]
    if "omitted" in parts:
        parts["omitted"] = [*dropped, *get_list(parts, "omitted")]
        parts["annotations"] = {}
    return render_canonical_json({**parts, "labels": {}})


def add_copies(
    details: JsonObject, manifests: Iterable[Json], copies: Iterable[Copy]
) -> tuple[Json, list[Json]]:
    """Returns a record's JSON and its manifests, with these copies in place of older ones.

    A record without the key `omitted` does not get it. That format does not say what its copies
    lack, and `undo` recognises it by the missing key.
    """
    updated = dict(details)
    by_name = {(get_string(each, "kind"), get_namespaced_name(each)): each for each in manifests}
    omitted = list(get_list(details, "omitted"))
    for copy in copies:
        content = parse_json(copy.content)
        if copy.namespace:
            manifest = _build_claim_manifest(copy, content)
            by_name[manifest["kind"], get_namespaced_name(manifest)] = manifest
            suffix = f" of the PVC {get_namespaced_name(manifest)}"
        else:
            updated["namespace"] = {"uid": copy.uid, **{each: content[each] for each in MEMBERS}}
            suffix = f" of the namespace {copy.name}"
        omitted = [each for each in omitted if not each.endswith(suffix)]
        omitted += [each + suffix for each in content["omitted"]]
    fitting = _fit_manifests(list(by_name.values()), omitted)
    if "omitted" in details:
        updated["omitted"] = _truncate(omitted, _MAX_OMITTED_PER_RECORD, "parts of more PVCs")
    return updated, fitting


def _build_claim_manifest(copy: Copy, content: JsonObject) -> Json:
    saved = {each: content[each] for each in (*MEMBERS, "ownerReferences") if content[each]}
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": copy.name, "namespace": copy.namespace, **saved},
        "spec": content["spec"],
    }


def _fit_manifests(manifests: Sequence[Json], omitted: list[str]) -> list[Json]:
    """While the manifests are too large together, drops the metadata of the largest tenth."""
    fitting = list(manifests)
    sizes = [len(render_canonical_json(each["metadata"])) for each in manifests]
    largest_first = sorted(range(len(sizes)), key=lambda index: -sizes[index])
    for tenth in batched(largest_first, len(sizes) // 10 + 1, strict=False):
        if len(compress_body(fitting)) <= _MAX_PACKED_BYTES:
            break
        for index in tenth:
            manifest = manifests[index]
            metadata = {"name": get_name(manifest), "namespace": get_namespace(manifest)}
            fitting[index] = {**manifest, "metadata": metadata}
            omitted.append(f"all metadata of the PVC {get_namespaced_name(manifest)}")
    return fitting
