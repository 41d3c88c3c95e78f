"""Keeps an index of roles and bindings up to date, so that only its first use reads all of them."""

import asyncio
from collections.abc import Callable, Sequence
from typing import Generic, Protocol, TypeVar

from countersign.rbac.cache import RbacChange, RightsBook
from countersign.rbac.evaluate import Binding, Roles


class Index(Protocol):
    def apply(self, change: RbacChange) -> bool:
        """Returns whether the change may alter what the index says."""


T = TypeVar("T", bound=Index)


class RbacView(Generic[T]):
    """`changed` is called for each change that may alter the index, and for all while none exists."""

    def __init__(self, rights: RightsBook, changed: Callable[[], None]) -> None:
        self._rights = rights
        self._changed = changed
        self._built: tuple[object, T] | None = None
        self._building = asyncio.Lock()
        self._missed: list[RbacChange] | None = None
        """The changes that arrive while an index is being built."""
        rights.subscribe(self._apply)

    async def index(self, key: object, build: Callable[[Roles, Sequence[Binding]], T]) -> T | None:
        """The current index. None while roles and bindings are not synced.

        `key`: what else the index depends on. If it differs from the last, the index is built anew.
        """
        async with self._building:
            if self._rights.is_synced() and self._built is not None and self._built[0] == key:
                return self._built[1]
            if (known := self._rights.known()) is None:
                return None
            self._missed = []
            try:
                # In a thread, since the same event loop answers requests and repairs policies.
                index = await asyncio.to_thread(build, *known)
                for change in self._missed:
                    index.apply(change)
            finally:
                self._missed = None
            self._built = (key, index)
            return index

    def _apply(self, change: RbacChange) -> None:
        if self._missed is not None:
            self._missed.append(change)
        # Taken out meanwhile: an index that fails half way through a change is built anew.
        built, self._built = self._built, None
        matters = built is None or built[1].apply(change)
        self._built = built
        if matters or self._missed is not None:
            self._changed()
