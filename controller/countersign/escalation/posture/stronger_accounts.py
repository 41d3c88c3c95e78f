"""The current list of accounts that are stronger than agents, for the guards and for people."""

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from countersign.decision.snapshot import Snapshot
from countersign.escalation.posture.ask_authorizers import ApiAccess
from countersign.escalation.posture.assess import user_of
from countersign.escalation.posture.bypasses import Right
from countersign.escalation.posture.rbac import ANY, RbacRequest
from countersign.escalation.posture.rights_book import RightsBook
from countersign.escalation.posture.strength import (
    DIRECT,
    EVERY,
    KUBE_SYSTEM,
    LEADING,
    USUAL,
    Strength,
    strength_for,
)
from countersign.kube.api import ApiError
from countersign.kube.errors import UnableError
from countersign.resources.types import AgentIdentity, ProtectedEnvironment

SHOWN: Final = 20
_ANY: Final = frozenset({ANY})
UNREADABLE: Final = Strength(
    (), frozenset({EVERY}), _ANY, _ANY, _ANY, _ANY, frozenset({EVERY}), _ANY
)
"""Used while roles and bindings cannot be read: every account may be stronger."""


class Strengths:
    """Computes the list again after each change of roles, bindings, identities or environments."""

    def __init__(self, rights: RightsBook, our_namespace: str) -> None:
        self._rights = rights
        self._our_namespace = our_namespace
        self._last: tuple[object, Strength] | None = None

    async def now(
        self, identities: Sequence[AgentIdentity], environments: Sequence[ProtectedEnvironment]
    ) -> Strength:
        """Raises UnableError until all roles and bindings have been listed once."""
        key = (self._rights.version, tuple(identities), tuple(environments))
        if self._last is not None and self._last[0] == key:
            return self._last[1]
        known = self._rights.known()
        if known is None:
            if self._last is not None:
                return self._last[1]
            if self._rights.fault:
                return UNREADABLE
            raise UnableError("Roles and bindings are still being listed.")
        found = await asyncio.to_thread(strength_for, *known, identities, environments)
        self._last = (key, found)
        return found

    def sentences(self) -> list[str]:
        """The sentences for the status of the environment `default`, the gravest first, without our
        own accounts.
        """
        found = [
            reason.sentence
            for reason in (self._last[1].found if self._last else ())
            if reason.account[0] != self._our_namespace
        ]
        more = len(found) - SHOWN
        return [*found[:SHOWN], *([f"and {more} more"] if more > 0 else [])]


class LiveStrengths:
    """The same for the webhook, which allows nothing from memory alone."""

    def __init__(self, rights: RightsBook, authorizers: ApiAccess) -> None:
        self._rights = rights
        self._strengths = Strengths(rights, "")
        self._authorizers = authorizers
        self._computing = asyncio.Lock()

    async def of(self, snapshot: Snapshot) -> Strength:
        """Raises UnableError."""
        if self._rights.known() is None:
            raise UnableError(
                f"roles and bindings are not known ({self._rights.fault or 'they are still being listed'})."
            )
        async with self._computing:
            return await self._strengths.now(
                tuple(snapshot.identities.values()), tuple(snapshot.environments.values())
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
                f"the rights of {namespace}/{name} could not be read ({error})."
            ) from error
        return (
            replace(
                known, accounts=known.accounts | {(namespace, name)}, far=known.far | {namespace}
            )
            if any(answers)
            else known
        )
