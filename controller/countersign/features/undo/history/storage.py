"""Builds the ConfigMap and the Secret that store a history entry.

It also tests with a dry run whether they can be written.
"""

import base64
import secrets
from collections.abc import Mapping
from datetime import datetime
from http import HTTPStatus
from typing import Final

from countersign.api.history import INSIDE_POLICY, build_history_name_for_creation
from countersign.api.names import ANNOTATION_ENVIRONMENTS
from countersign.features.undo.history.entry import (
    BODY_KEY,
    DELETE,
    HEADER_KEY,
    HistoryEntry,
    ObjectLocation,
    compress_body,
)
from countersign.kube.api import Api, ApiError
from countersign.kube.document import Json, JsonObject, get_uid

NO_BACKUP_LABELS: Final = {"velero.io/exclude-from-backup": "true"}
"""Excludes entries from Velero backups.

A backup would retain discarded values, and restoring it drops the Secrets' ownerReferences.
"""
HELM_LABELS: Final = {"owner": "helm"}
"""The label by which controllers that cache all Secrets skip Helm's large release Secrets."""
_TIMEOUT_SECONDS: Final = 1.0
# The API server passes on these errors of etcd, like that of a full database, without a reason.
_TOO_LARGE_MESSAGES: Final = ("request is too large", "larger than max")


def generate_entry_name() -> str:
    return f"change-{secrets.token_hex(6)}"


def name_deletion_entry(entry: HistoryEntry) -> str:
    """Return the name under which every replica writes, and looks for, the entry of a deletion.

    It depends on the minute, so that the entry of last week's failed attempt, which expires sooner,
    does not count as the copy of today's.
    """
    minute = int(entry.at.timestamp()) // 60
    identity = entry.uid or entry.place.key  # The UID of a huge object may be unreadable.
    attempt = f"{identity}/{entry.based_on}/{entry.author}/{minute}"
    return build_history_name_for_creation(attempt, entry.username)


def build_entry_config_map(
    entry: HistoryEntry, compressed_body: bytes, environments: str, labels: Mapping[str, str]
) -> Json:
    metadata = entry.metadata()
    metadata["labels"] |= {**NO_BACKUP_LABELS, **({} if entry.sealed else labels)}
    metadata["annotations"][ANNOTATION_ENVIRONMENTS] = environments
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": metadata,
        "binaryData": {} if entry.sealed else _encode_body_data(entry.body_key, compressed_body),
    }


def build_secret_for_entry_body(
    owner_config_map: JsonObject,
    compressed_body: bytes,
    labels: Mapping[str, str],
    key: str = BODY_KEY,
) -> Json:
    """Build the Secret for a sealed body.

    `owner_config_map` is the entry's stored ConfigMap. It owns the Secret, so the garbage collector
    deletes the Secret with it.
    """
    name = owner_config_map["metadata"]["name"]
    reference = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "name": name,
        "uid": get_uid(owner_config_map),
    }
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "type": HEADER_KEY,
        "immutable": True,
        "metadata": {
            "name": name,
            "labels": {HEADER_KEY: name, **NO_BACKUP_LABELS, **labels},
            "ownerReferences": [reference],
        },
        "data": _encode_body_data(key, compressed_body),
    }


def _encode_body_data(key: str, compressed_body: bytes) -> Json:
    return {key: base64.b64encode(compressed_body).decode("ascii")} if compressed_body else {}


def is_metadata_dropped_error(error: ApiError) -> bool:
    """Whether the entry has lost one of our labels or annotations on its way.

    `INSIDE_POLICY` denies our own writes for no other reason (policies/self_protection/undo_data.py).
    """
    return error.denying_policy == INSIDE_POLICY


def is_too_large_error(error: ApiError) -> bool:
    if error.status == HTTPStatus.REQUEST_ENTITY_TOO_LARGE:
        return True
    return any(message in str(error) for message in _TOO_LARGE_MESSAGES)


def is_permanent_write_error(error: ApiError) -> bool:
    """Whether etcd is full or the object is too large.

    Waiting helps with neither, and a deletion may be what frees etcd.
    """
    return is_too_large_error(error) or "database space exceeded" in str(error)


async def probe_history_store(
    api: Api, history_namespace: str, now: datetime, *, timeout: float = _TIMEOUT_SECONDS
) -> ApiError | None:
    """Write an entry to `history_namespace` in a dry run, and return the error if that fails.

    A dry run goes through RBAC, quotas, admission policies and webhooks like a real write.
    """
    root, packed = f"/api/v1/namespaces/{history_namespace}", compress_body({})
    place = ObjectLocation("", "v1", "secrets", history_namespace, "trial")
    entry = HistoryEntry(
        generate_entry_name(), now, now, DELETE, place, size=len(packed), sealed=True
    )
    try:
        owner = await api.create(
            f"{root}/configmaps?dryRun=All",
            build_entry_config_map(entry, packed, "", {}),
            timeout=timeout,
        )
        await api.create(
            f"{root}/secrets?dryRun=All",
            build_secret_for_entry_body(owner, packed, {}),
            timeout=timeout,
        )
    except ApiError as error:
        # Remove the test object's random name from the error, so that the same failure always gives
        # the same message.
        message = " ".join(str(error).replace(entry.name, "trial").split())
        return ApiError(error.status, message[:500], error.reason)
    return None
