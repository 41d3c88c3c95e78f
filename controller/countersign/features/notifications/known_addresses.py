"""Persists the addresses that receive notifications about change requests.

Otherwise somebody could remove an address and restart the operator, and the reviewer would never be
notified of the removal.
"""

import base64
from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from countersign.api.names import GROUP
from countersign.features.notifications.recipients import Address, split_mail_url_by_recipient
from countersign.kube.api import Api, NotFoundError
from countersign.kube.document import JsonObject, get_mapping, get_string, get_string_map
from countersign.kube.owner import ChartRole

KNOWN_SECRET: Final = "countersign-notified"  # noqa: S105  # The name of a Secret, not a password
_PROGRESS_KEY: Final = f"{GROUP}/announced"
"""The Secret's annotation that says which deletions `on_deletion` has been sent."""
_COMMENTS_KEY: Final = f"{GROUP}/comments"
"""The Secret's annotation that says that no address in it was read from a comment."""


class KnownAddressStore:
    """Stores the addresses in a Secret that only the operator reads and writes."""

    def __init__(self, api: Api, owner: ChartRole, *, namespace: str) -> None:
        self._api = api
        self._owner = owner
        self._secrets = f"/api/v1/namespaces/{namespace}/secrets"

    async def load_addresses(self) -> frozenset[Address]:
        """Returns the addresses that were last saved. Raises ApiError."""
        data = get_string_map(await self._read_secret(), "data")
        texts = {name: base64.b64decode(text).decode() for name, text in data.items()}
        return frozenset(
            Address(name, url)
            for name, text in texts.items()
            for line in text.splitlines()
            for url in split_mail_url_by_recipient(line)
        )

    async def may_include_comments(self) -> bool:
        """Whether a version that read comments as addresses has saved them. Raises ApiError."""
        return not get_string(await self._read_secret(), "metadata", "annotations", _COMMENTS_KEY)

    async def save_addresses(self, addresses: Iterable[Address]) -> None:
        """Replaces the saved addresses. Raises ApiError."""
        lines: defaultdict[str, list[str]] = defaultdict(list)
        for address in sorted(addresses):
            lines[address.name].append(address.url)
        data = {
            name: base64.b64encode("\n".join(urls).encode()).decode()
            for name, urls in lines.items()
        }
        secret = _annotate(await self._read_secret(), _COMMENTS_KEY, "ignored")
        await self._write_secret({**secret, "data": data})

    async def load_deletion_progress(self) -> str:
        """Returns the saved text that says which deletions were announced. Raises ApiError."""
        return get_string(await self._read_secret(), "metadata", "annotations", _PROGRESS_KEY)

    async def save_deletion_progress(self, text: str) -> None:
        """Saves the text that says which deletions were announced. Raises ApiError."""
        await self._write_secret(_annotate(await self._read_secret(), _PROGRESS_KEY, text))

    async def _write_secret(self, secret: JsonObject) -> None:
        if get_string(secret, "metadata", "resourceVersion"):
            await self._api.replace(f"{self._secrets}/{KNOWN_SECRET}", secret)
            return
        references = await self._owner.fetch_owner_references()
        if not references:  # Countersign is being uninstalled
            return
        metadata = {
            **get_mapping(secret, "metadata"),
            "name": KNOWN_SECRET,
            "labels": {"app.kubernetes.io/managed-by": "countersign-operator"},
            "ownerReferences": references,
        }
        await self._api.create(
            self._secrets,
            {**secret, "apiVersion": "v1", "kind": "Secret", "metadata": metadata},
        )

    async def _read_secret(self) -> JsonObject:
        try:
            return await self._api.get(f"{self._secrets}/{KNOWN_SECRET}")
        except NotFoundError:
            return {}


def _annotate(secret: JsonObject, key: str, text: str) -> JsonObject:
    annotations = {**get_mapping(secret, "metadata", "annotations"), key: text}
    return {**secret, "metadata": {**get_mapping(secret, "metadata"), "annotations": annotations}}
