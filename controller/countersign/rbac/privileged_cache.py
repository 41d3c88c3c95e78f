"""The current list of accounts that are stronger than agents, for the guards and for people."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import islice
from typing import Final

from countersign.api.types import AgentIdentity, ProtectedEnvironment
from countersign.decision.identify import Directory
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import ApiError
from countersign.kube.errors import UnableError
from countersign.rbac.access_review import ApiAccess
from countersign.rbac.assess import user_of
from countersign.rbac.bypasses import Right
from countersign.rbac.cache import RightsBook
from countersign.rbac.evaluate import ANY, RbacRequest
from countersign.rbac.index import RbacView
from countersign.rbac.privileged_accounts import (
    DIRECT,
    EVERY,
    KUBE_SYSTEM,
    LEADING,
    USUAL,
    Strength,
    listed_by,
)
from countersign.rbac.privileged_index import StrengthIndex

SHOWN: Final = 20
_ANY: Final = frozenset({ANY})
UNREADABLE: Final = Strength(
    (), frozenset({EVERY}), _ANY, _ANY, _ANY, _ANY, frozenset({EVERY}), _ANY
)
"""Used while roles and bindings cannot be read: every account may be stronger."""


class Strengths:
    """Follows roles, bindings, identities and environments.

    `changed` is called when a change of RBAC may have altered the list.
    """

    def __init__(
        self, rights: RightsBook, our_namespace: str, changed: Callable[[], None] = lambda: None
    ) -> None:
        self._rights = rights
        self._our_namespace = our_namespace
        self._view = RbacView[StrengthIndex](rights, changed)
        self._last: Strength | None = None

    async def now(
        self, identities: Sequence[AgentIdentity], environments: Sequence[ProtectedEnvironment]
    ) -> Strength:
        """Raises UnableError until all roles and bindings have been listed once."""
        listed = listed_by(environments)
        index = await self._view.index(
            ({each.meta.name: each.subjects for each in identities}, listed),
            lambda roles, bindings: StrengthIndex(
                roles, bindings, Directory(identities, ()), *listed
            ),
        )
        if index is not None:
            self._last = index.result()
        if self._last is not None:
            return self._last
        if self._rights.fault:
            return UNREADABLE
        raise UnableError("Roles and bindings are still being listed.")

    def sentences(self) -> list[str]:
        """The sentences for the status of the environment `default`, the gravest first, without our
        own accounts.
        """
        found = (
            reason
            for reason in (self._last.found if self._last else ())
            if reason.account[0] != self._our_namespace
        )
        shown = [reason.sentence for reason in islice(found, SHOWN)]
        more = sum(1 for _ in found)
        return [*shown, *([f"and {more} more"] if more else [])]


class LiveStrengths:
    """The same for the webhook, which allows nothing from memory alone."""

    def __init__(self, rights: RightsBook, authorizers: ApiAccess) -> None:
        self._rights = rights
        self._strengths = Strengths(rights, "")
        self._authorizers = authorizers

    async def of(self, snapshot: Snapshot) -> Strength:
        """Raises UnableError."""
        self._check_synced()
        found = await self._strengths.now(
            tuple(snapshot.identities.values()), tuple(snapshot.environments.values())
        )
        self._check_synced()  # it may have waited, and `now` falls back on its last result
        return found

    def _check_synced(self) -> None:
        if not self._rights.is_synced():
            raise UnableError(
                f"roles and bindings are not known ({self._rights.fault or 'they are still being listed'})."
            )

    async def checked(self, known: Strength, namespace: str, name: str) -> Strength:
        """Ask the API server's authorizers about one account.

        A right that memory does not explain may lead anywhere. Raises UnableError.
        """
        is_known = known.has(namespace, name)

        def where(right: Right) -> str:
            if not right.namespaced:
                return ""
            is_at_home = (
                right in DIRECT
                if is_known
                else right not in LEADING or namespace in known.namespaces
            )
            return namespace if is_at_home else KUBE_SYSTEM

        user = user_of(namespace, name)
        questions = [
            RbacRequest(right.verbs[0], right.group, resource, where(right))
            for right in USUAL
            for resource in right.resources
        ]
        try:
            answers = await asyncio.gather(
                *(self._authorizers.allowed(user, each) for each in questions)
            )
        except ApiError as error:
            raise UnableError(
                f"the permissions of {namespace}/{name} could not be read ({error})."
            ) from error
        return (
            replace(
                known, accounts=known.accounts | {(namespace, name)}, far=known.far | {namespace}
            )
            if any(answers)
            else known
        )
