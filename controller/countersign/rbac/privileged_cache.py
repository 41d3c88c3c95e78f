"""Tracks the privileged ServiceAccounts, for admission checks and the status that people read."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import islice
from typing import Final

from countersign.api.types import AgentIdentity, ProtectedEnvironment
from countersign.decision.identify import ActorDirectory
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import ApiError
from countersign.kube.errors import CannotDecideError
from countersign.rbac.access_review import AccessReviewClient
from countersign.rbac.assess import build_service_account_user
from countersign.rbac.bypasses import RbacPermission
from countersign.rbac.cache import RbacCache
from countersign.rbac.evaluate import ANY, RbacRequest, RoleRef
from countersign.rbac.index import RbacIndexCache
from countersign.rbac.privileged_accounts import (
    ALL_ACCOUNTS,
    COMMON_PRIVILEGED_PERMISSIONS,
    DIRECT_BYPASS_PERMISSIONS,
    KUBE_SYSTEM,
    TAKEOVER_PERMISSIONS,
    PrivilegedAccounts,
    collect_protected_kinds_and_cloud_namespaces,
)
from countersign.rbac.privileged_index import PrivilegedAccountIndex

MAX_STATUS_LINES: Final = 20
_ANY: Final = frozenset({ANY})
_PAIRS: Final = frozenset({ALL_ACCOUNTS})
_ROLES: Final = frozenset({RoleRef("", ANY), RoleRef(ANY, ANY)})
ALL_PRIVILEGED: Final = PrivilegedAccounts(
    (), _PAIRS, _ANY, _ANY, _ANY, _ANY, _PAIRS, _ANY, _ROLES, _ROLES
)
"""Used while roles and bindings cannot be read: any ServiceAccount may be privileged."""


class PrivilegedAccountTracker:
    """Derives the privileged ServiceAccounts from RBAC, AgentIdentities and environments.

    It calls `changed` when an RBAC change may have altered them.
    """

    def __init__(
        self, rbac_cache: RbacCache, our_namespace: str, changed: Callable[[], None] = lambda: None
    ) -> None:
        self._rbac_cache = rbac_cache
        self._our_namespace = our_namespace
        self._view = RbacIndexCache[PrivilegedAccountIndex](rbac_cache, changed)
        self._last: PrivilegedAccounts | None = None

    async def get_current_privileged_accounts(
        self, identities: Sequence[AgentIdentity], environments: Sequence[ProtectedEnvironment]
    ) -> PrivilegedAccounts:
        """Returns the privileged ServiceAccounts, or the last result while RBAC is not synced.

        Raises CannotDecideError until all roles and bindings have been listed once.
        """
        listed = collect_protected_kinds_and_cloud_namespaces(environments)
        index = await self._view.get_index(
            ({each.meta.name: each.subjects for each in identities}, listed),
            lambda roles, bindings: PrivilegedAccountIndex(
                roles, bindings, ActorDirectory(identities, ()), *listed
            ),
        )
        if index is not None:
            self._last = index.get_indexed_privileged_accounts()
        if self._last is not None:
            return self._last
        if self._rbac_cache.watch_error:
            return ALL_PRIVILEGED
        raise CannotDecideError("Roles and bindings are still being listed.")

    def format_status_lines(self) -> list[str]:
        """Describe the privileged ServiceAccounts for the status of the environment `default`.

        The most severe come first. Our own accounts are left out.
        """
        found = (
            reason
            for reason in (self._last.reasons if self._last else ())
            if reason.account[0] != self._our_namespace
        )
        lines = [reason.description for reason in islice(found, MAX_STATUS_LINES)]
        more = sum(1 for _ in found)
        return [*lines, *([f"and {more} more"] if more else [])]


class LivePrivilegedAccounts:
    """Finds the privileged ServiceAccounts for the webhook.

    The webhook never allows a request from its cache alone. So this class can also ask the API
    server about one ServiceAccount (`check_privilege_by_access_review`).
    """

    def __init__(self, rbac_cache: RbacCache, authorizers: AccessReviewClient) -> None:
        self._rbac_cache = rbac_cache
        self._tracker = PrivilegedAccountTracker(rbac_cache, "")
        self._authorizers = authorizers

    async def get_privileged_accounts(self, snapshot: Snapshot) -> PrivilegedAccounts:
        """Returns the privileged ServiceAccounts, from a synced cache. Raises CannotDecideError."""
        self._check_synced()
        found = await self._tracker.get_current_privileged_accounts(
            tuple(snapshot.identities.values()), tuple(snapshot.environments.values())
        )
        # Check again that the RBAC cache is synced: the call above may have waited, and
        # `get_current_privileged_accounts` falls back on its last result.
        self._check_synced()
        return found

    def _check_synced(self) -> None:
        if not self._rbac_cache.is_synced():
            raise CannotDecideError(
                f"roles and bindings are not known ({self._rbac_cache.watch_error or 'they are still being listed'})."
            )

    async def check_privilege_by_access_review(
        self, known_privileged: PrivilegedAccounts, namespace: str, name: str
    ) -> PrivilegedAccounts:
        """Check one ServiceAccount with SubjectAccessReviews.

        Return `known_privileged`, with the account added if it is privileged.

        A permission that the cached RBAC does not explain may lead anywhere, so no approval opens
        that namespace's privileged accounts. Raises CannotDecideError.
        """
        is_known = known_privileged.is_privileged(namespace, name)

        def choose_access_review_namespace(permission: RbacPermission) -> str:
            """Ask about the account's own namespace if a permission there would change the result.

            Otherwise ask about kube-system, to find a permission beyond that namespace.
            """
            if not permission.namespaced:
                return ""
            is_at_home = (
                permission in DIRECT_BYPASS_PERMISSIONS
                if is_known
                else permission not in TAKEOVER_PERMISSIONS
                or namespace in known_privileged.namespaces
            )
            return namespace if is_at_home else KUBE_SYSTEM

        user = build_service_account_user(namespace, name)
        questions = [
            RbacRequest(
                right.verbs[0], right.group, resource, choose_access_review_namespace(right)
            )
            for right in COMMON_PRIVILEGED_PERMISSIONS
            for resource in right.resources
        ]
        try:
            answers = await asyncio.gather(
                *(self._authorizers.is_allowed(user, each) for each in questions)
            )
        except ApiError as error:
            raise CannotDecideError(
                f"the permissions of {namespace}/{name} could not be read ({error})."
            ) from error
        return (
            replace(
                known_privileged,
                accounts=known_privileged.accounts | {(namespace, name)},
                unapprovable_namespaces=known_privileged.unapprovable_namespaces | {namespace},
            )
            if any(answers)
            else known_privileged
        )
