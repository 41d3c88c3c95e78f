"""The ConfigMap and the Secret that hold an entry, and the trial write of both."""

import base64
import secrets
from collections.abc import Mapping
from datetime import datetime
from http import HTTPStatus
from typing import Final

from countersign.api.names import ANNOTATION_ENVIRONMENTS
from countersign.features.undo.history.entry import BODY, DELETE, HEAD, Entry, Place, pack
from countersign.kube.api import Api, ApiError
from countersign.kube.document import Json, JsonObject, uid_of

NO_BACKUP: Final = {"velero.io/exclude-from-backup": "true"}
"""A backup would hold on to discarded values, and its restore drops the Secrets' owners."""
HELM: Final = {"owner": "helm"}
"""Controllers that cache all Secrets skip Helm's large records by this label."""
_SECONDS: Final = 1.0
_FULL: Final = ("database space exceeded", "request is too large", "larger than max")


def new_name() -> str:
    return f"change-{secrets.token_hex(6)}"


def config_map(entry: Entry, packed: bytes, environments: str, labels: Mapping[str, str]) -> Json:
    metadata = entry.metadata()
    metadata["labels"] |= {**NO_BACKUP, **({} if entry.sealed else labels)}
    metadata["annotations"][ANNOTATION_ENVIRONMENTS] = environments
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": metadata,
        "binaryData": {} if entry.sealed else _data(packed),
    }


def sealed_body(owner: JsonObject, packed: bytes, labels: Mapping[str, str]) -> Json:
    """`owner`: the stored ConfigMap. The garbage collector deletes the Secret with it."""
    name = owner["metadata"]["name"]
    reference = {"apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": uid_of(owner)}
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "type": HEAD,
        "immutable": True,
        "metadata": {
            "name": name,
            "labels": {HEAD: name, **NO_BACKUP, **labels},
            "ownerReferences": [reference],
        },
        "data": _data(packed),
    }


def _data(packed: bytes) -> Json:
    return {BODY: base64.b64encode(packed).decode("ascii")} if packed else {}


def is_permanent(error: ApiError) -> bool:
    """Whether etcd is full or the object is too large. Waiting helps with neither, and a deletion
    may be what frees etcd.
    """
    return error.status == HTTPStatus.REQUEST_ENTITY_TOO_LARGE or any(
        each in str(error) for each in _FULL
    )


async def trial_write(api: Api, store: str, now: datetime, *, timeout: float = _SECONDS) -> str:
    """Why the namespace `store` takes no entry now; "" if it does.

    A dry run meets permissions, quotas, admission policies and webhooks like a real write.
    """
    root, packed = f"/api/v1/namespaces/{store}", pack({})
    place = Place("", "v1", "secrets", store, "trial")
    entry = Entry(new_name(), now, now, DELETE, place, size=len(packed), sealed=True)
    try:
        owner = await api.create(
            f"{root}/configmaps?dryRun=All", config_map(entry, packed, "", {}), timeout=timeout
        )
        await api.create(
            f"{root}/secrets?dryRun=All", sealed_body(owner, packed, {}), timeout=timeout
        )
    except ApiError as error:
        # Without the random name, the same fault always reads the same.
        return " ".join(str(error).replace(entry.name, "trial").split())[:500]
    return ""
