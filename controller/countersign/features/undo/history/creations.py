"""Finds out whether an agent created an object.

Most kinds have no created-by annotation, but the history records what agents create.
"""

import asyncio
from typing import Final

from countersign.api.history import build_history_name_for_creation
from countersign.api.protected_kinds import CREATOR_TRACKED_KINDS
from countersign.decision.own_work import names_requester_as_creator
from countersign.decision.request import Request
from countersign.kube.api import Api, ApiError, NotFoundError

_READ_TIMEOUT: Final = 1.0
_MAX_REMEMBERED: Final = 20_000


class CreationLookup:
    """Reads the entries of creations from the namespace `store`.

    It remembers those that it has seen, since an object's creator never changes.
    """

    def __init__(self, api: Api, *, store: str) -> None:
        self._api = api
        self._path = f"/api/v1/namespaces/{store}/configmaps"
        # the names of entries, the most recently used last
        self._known: dict[str, None] = {}
        self._reading: dict[str, asyncio.Task[ApiError | None]] = {}

    def remember(self, entry_name: str) -> None:
        self._known.pop(entry_name, None)
        self._known[entry_name] = None
        if len(self._known) > _MAX_REMEMBERED:
            del self._known[next(iter(self._known))]

    async def is_requester_creator(self, request: Request) -> bool:
        """Whether the requester created the request's old object. Raises ApiError."""
        if request.kind in CREATOR_TRACKED_KINDS and names_requester_as_creator(request):
            return True
        return await self.has_created(request.user.username, request.target_uid)

    async def has_created(self, username: str, uid: str) -> bool:
        """Whether the history shows that this user created the object. Raises ApiError."""
        name = build_history_name_for_creation(uid, username)
        if name not in self._known:
            if name not in self._reading:  # Both calls for one deletion ask at the same time.
                self._reading[name] = asyncio.create_task(self._read_entry(name))
            error = await asyncio.shield(self._reading[name])
            if isinstance(error, NotFoundError):
                return False
            if error:
                raise error
        self.remember(name)
        return True

    async def _read_entry(self, name: str) -> ApiError | None:
        """Return an error instead of raising it, because no caller may be left to catch it."""
        try:
            await self._api.get(f"{self._path}/{name}", timeout=_READ_TIMEOUT)
        except ApiError as error:
            return error
        finally:
            del self._reading[name]
        return None
