"""Remembers the addresses that get messages about change requests.

Without this memory, somebody could remove an address and restart the operator, and the reviewer
would never learn of it.
"""

import base64
from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from countersign.features.notifications.recipients import Address, each_recipient
from countersign.kube.api import Api, NotFoundError
from countersign.kube.document import JsonObject, strings
from countersign.kube.owner import ChartRole

KNOWN_SECRET: Final = "countersign-notified"  # noqa: S105  # the name of an object


class KnownAddresses:
    """A Secret that only the operator reads and writes."""

    def __init__(self, api: Api, owner: ChartRole, *, namespace: str) -> None:
        self._api = api
        self._owner = owner
        self._secrets = f"/api/v1/namespaces/{namespace}/secrets"

    async def read(self) -> frozenset[Address]:
        """Raises ApiError."""
        data = strings(await self._present(), "data")
        texts = {name: base64.b64decode(text).decode() for name, text in data.items()}
        return frozenset(
            Address(name, url)
            for name, text in texts.items()
            for line in text.splitlines()
            for url in each_recipient(line)
        )

    async def write(self, addresses: Iterable[Address]) -> None:
        """Raises ApiError."""
        lines: defaultdict[str, list[str]] = defaultdict(list)
        for address in sorted(addresses):
            lines[address.name].append(address.url)
        data = {
            name: base64.b64encode("\n".join(urls).encode()).decode()
            for name, urls in lines.items()
        }
        if present := await self._present():
            await self._api.replace(f"{self._secrets}/{KNOWN_SECRET}", {**present, "data": data})
            return
        references = await self._owner.references()
        if not references:  # Countersign is being uninstalled
            return
        metadata = {
            "name": KNOWN_SECRET,
            "labels": {"app.kubernetes.io/managed-by": "countersign-operator"},
            "ownerReferences": references,
        }
        await self._api.create(
            self._secrets,
            {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data},
        )

    async def _present(self) -> JsonObject:
        try:
            return await self._api.get(f"{self._secrets}/{KNOWN_SECRET}")
        except NotFoundError:
            return {}
