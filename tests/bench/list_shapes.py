"""The histories on which listing.py measures. Each function yields the objects of some entries."""

import base64
import uuid
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

from countersign.features.undo.history.bodies import build_history_entry_body
from countersign.features.undo.history.entry import (
    DELETE,
    UPDATE,
    HistoryEntry,
    ObjectLocation,
    compress_body,
)
from countersign.features.undo.history.kinds import must_store_history_in_secret
from countersign.features.undo.history.storage import (
    build_entry_config_map,
    build_secret_for_entry_body,
    generate_entry_name,
)
from tests.controlplane.api import Json
from tests.controlplane.objects import deployment, manifest

STORE = "countersign-history"
_NAMESPACES = 200
_RBAC = "rbac.authorization.k8s.io"
_NAMESPACE_CONTROLLER = "system:serviceaccount:kube-system:namespace-controller"
_NOW = datetime.now(UTC)


def build_mixed(numbers: range) -> Iterator[Json]:
    """A quarter are a pipeline's deletions, and the rest are an agent's updates."""
    for number in numbers:
        namespace = f"team-{number // 4 % _NAMESPACES}"
        name = f"object-{number}"
        kinds = (deployment(name), manifest("Service", name), manifest("Secret", name))
        old = _place(kinds[number % len(kinds)], namespace)
        if number % 4 == 0:
            yield from _record(_date(number), old)
        else:
            yield from _record(_date(number), old, old | {"spec": {"replicas": 2}})


def build_previews(numbers: range) -> Iterator[Json]:
    """A pipeline deletes a preview's namespace, its ClusterRole and its binding: ten entries."""
    for number in numbers[::10]:
        name = f"preview-{number}"
        at = _date(number)
        yield from _record(at, _place(manifest("Namespace", name), uid=_name_uid(name)))
        contents = [
            deployment("web"),
            manifest("Service", "web", {"selector": {"app": "web"}}),
            manifest("ServiceAccount", "web"),
            *(_build_settings(index, "1") for index in range(4)),
        ]
        for content in contents:
            later = at + timedelta(seconds=5)
            yield from _record(later, _place(content, name), username=_NAMESPACE_CONTROLLER)
        binding = manifest(
            "ClusterRoleBinding",
            name,
            roleRef={"apiGroup": _RBAC, "kind": "ClusterRole", "name": name},
            subjects=[{"kind": "ServiceAccount", "namespace": name, "name": "web"}],
        )
        for outside in (binding, manifest("ClusterRole", name, rules=[])):
            yield from _record(at + timedelta(seconds=9), _place(outside), is_cluster_copy=True)


def build_redeployed(numbers: range) -> Iterator[Json]:
    """A pipeline deletes each ConfigMap and Secret twice, and creates it again. One stays deleted."""
    for number in numbers[::2]:
        namespace = f"team-{number // 4 % _NAMESPACES}"
        settings = _build_settings(number // 2, "1")
        for earlier in (number, number + 1):
            yield from _record(_date(earlier), _place(settings, namespace))
        if number:
            yield _place(settings, namespace)


def build_large_secrets(numbers: range) -> Iterator[Json]:
    """They have 50 kB each, and are in the namespace of the newest entry."""
    data = {"key": base64.b64encode(b"x" * 50_000).decode()}
    for number in numbers:
        yield _place(manifest("Secret", f"theirs-{number}", data=data), "team-0")


def _build_settings(index: int, value: str) -> Json:
    data = {"key": base64.b64encode(value.encode()).decode()}
    if index % 2:
        return manifest("Secret", f"settings-{index}", data=data, type="Opaque")
    return manifest("ConfigMap", f"settings-{index}", data=data)


def _date(number: int) -> datetime:
    return _NOW - timedelta(seconds=50 * (number + 1))


def _name_uid(namespace: str) -> str:
    return str(uuid.uuid5(uuid.NAMESPACE_DNS, namespace))


def _place(document: Json, namespace: str = "", uid: str = "") -> Json:
    metadata = document["metadata"] | {"uid": uid or str(uuid.uuid4())}
    if namespace:
        metadata["namespace"] = namespace
    return document | {"metadata": metadata}


def _record(
    at: datetime, old: Json, new: Json | None = None, **header: str | bool
) -> Iterator[Json]:
    """Without `new`, it is a deletion that `recordDeletions: Always` has recorded."""
    group, _, version = old["apiVersion"].rpartition("/")
    namespace = old["metadata"].get("namespace", "")
    resource = f"{old['kind'].lower()}s"
    place = ObjectLocation(group, version, resource, namespace, old["metadata"]["name"])
    operation = UPDATE if new else DELETE
    body = compress_body(build_history_entry_body(operation, place, old, new or {}))
    entry = HistoryEntry(
        generate_entry_name(),
        at,
        at + timedelta(days=7),
        operation,
        place,
        uid=old["metadata"]["uid"],
        agents=("kiro",) if new else (),
        username="kiro" if new else "pipeline",
        namespace_uid=_name_uid(namespace) if namespace else "",
        size=len(body),
        sealed=must_store_history_in_secret(place),
        always=not new,
    )._replace(**header)
    config_map = _place(build_entry_config_map(entry, body, "default", {}), STORE)
    yield config_map
    if entry.sealed:
        yield _place(build_secret_for_entry_body(config_map, body, {}), STORE)
