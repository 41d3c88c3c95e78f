"""Keeps an index of roles and bindings up to date, so that only its first use reads all of them."""

import asyncio
from collections.abc import Callable, Sequence
from typing import Protocol

from countersign.rbac.cache import RbacCache, RbacChange
from countersign.rbac.evaluate import Binding, Roles


class RbacIndex(Protocol):
    def apply(self, change: RbacChange) -> bool:
        """Apply an RBAC change, and return whether the index's results may have changed."""


class RbacIndexCache[T: RbacIndex]:
    """Builds an RBAC index on first use, and then updates it incrementally.

    It calls `on_change` for each RBAC change that may affect the index, and for every change while
    there is no index.
    """

    def __init__(self, rbac_cache: RbacCache, on_change: Callable[[], None]) -> None:
        self._rbac_cache = rbac_cache
        self._on_change = on_change
        self._built: tuple[object, T] | None = None
        self._building = asyncio.Lock()
        self._missed: list[RbacChange] | None = None
        """The changes that arrive while an index is being built."""
        rbac_cache.subscribe(self._apply_change)

    async def get_index(
        self, key: object, build: Callable[[Roles, Sequence[Binding]], T]
    ) -> T | None:
        """Return the current index, or None while roles and bindings are not synced.

        `key` stands for the index's other inputs. If it differs from the previous call, the index
        is rebuilt.
        """
        async with self._building:
            if self._rbac_cache.is_synced() and self._built is not None and self._built[0] == key:
                return self._built[1]
            if (known := self._rbac_cache.get_roles_and_bindings()) is None:
                return None
            self._missed = []
            try:
                # Build the index in a thread, since the same event loop answers requests and
                # repairs policies.
                index = await asyncio.to_thread(build, *known)
                for change in self._missed:
                    index.apply(change)
            finally:
                self._missed = None
            self._built = (key, index)
            return index

    def _apply_change(self, change: RbacChange) -> None:
        if self._missed is not None:
            self._missed.append(change)
        # Unset the index during the update, so that it is rebuilt if the update fails halfway.
        built, self._built = self._built, None
        matters = built is None or built[1].apply(change)
        self._built = built
        if matters or self._missed is not None:
            self._on_change()
