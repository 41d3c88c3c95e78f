"""Allows an agent to destroy what others created only if the history stores a copy of it.

The manual describes this rule (docs/reference/change-history.md, No copy, no destruction).
"""

from contextlib import suppress
from typing import Final

from countersign.api.history import METADATA_DROPPED
from countersign.api.protected_kinds import SECRETS
from countersign.api.types import Mode, Target
from countersign.decision import denial
from countersign.decision.identify import Agent, is_shared_agent
from countersign.decision.request import Operation, Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.decision.verdict import DenyVerdict
from countersign.features.undo.history.creations import CreationLookup
from countersign.features.undo.history.destruction import (
    becomes_ephemeral,
    find_environments,
    gains_owner,
    identify_destroyed_part,
    is_helm_release_record,
    locate_object,
)
from countersign.features.undo.history.drafts import TOO_LARGE, Draft
from countersign.features.undo.history.entry_writer import EntryWriter
from countersign.features.undo.history.object_limits import LIMITS
from countersign.features.undo.history.shares import FullShares
from countersign.kube.api import ApiError
from countersign.webhook.annotations import annotate_answer

TOO_LARGE_TO_COPY: Final = "The object is too large for the history, so nobody could undo this."
TOO_BUSY_TO_COPY: Final = (
    "Countersign is copying too many large objects at once, so nobody could undo this. Retry once."
)
COPY_FAILED: Final = "Countersign failed to copy the object, so nobody could undo this."
NEW_OWNER: Final = (
    "Kubernetes may delete an object together with its owner, and nobody could undo that. "
    "So agents may not add ownerReferences to objects that others created. "
    "Retry without changing metadata.ownerReferences."
)
_NOT_RECORDED_AFTERWARDS: Final = (
    "After this update, the history would take the object for a controller's, "
    "and nobody could undo its deletion."
)
_SHARE_FULL: Final = (
    "Your share of the history is full, so nobody could undo this. "
    "A person frees space by deleting copies with `kubectl countersign discard`. "
    "For large objects, raising the Helm value history.sizeMiB helps too."
)
_TOO_SLOW: Final = "The copy was not stored in time, so nobody could undo this. Retry once."
_UNWRITABLE: Final = (
    "The history cannot be written, so nobody could undo this. "
    "`kubectl countersign doctor` shows a person why."
)
_NOT_STORED: Final = f"The history cannot store a copy, because {METADATA_DROPPED}."
REASONS: Final = (
    TOO_LARGE_TO_COPY,
    TOO_BUSY_TO_COPY,
    COPY_FAILED,
    NEW_OWNER,
    _NOT_RECORDED_AFTERWARDS,
    _SHARE_FULL,
    _TOO_SLOW,
    _UNWRITABLE,
    _NOT_STORED,
    *LIMITS,
)
"""Every reason that a denial under this rule can give. The manual lists them."""

# Seconds, less than the API server waits for /history (webhook_configuration.py). After that it
# would allow the write without an answer.
_WAIT_FOR_DELETION: Final = 3.0
_WAIT_FOR_UPDATE: Final = 1.0


class CopyRule:
    """Applies the rule. It covers Secrets only if their data is recorded (`with_secrets`)."""

    def __init__(
        self,
        writer: EntryWriter,
        creations: CreationLookup,
        shares: FullShares,
        *,
        with_secrets: bool,
    ) -> None:
        self._writer = writer
        self._creations = creations
        self._shares = shares
        self._with_secrets = with_secrets

    def covers(self, request: Request, snapshot: Snapshot) -> bool:
        """Whether the rule holds for this requester and place, whatever the object contains."""
        if request.operation is Operation.CONNECT:
            return False
        if request.kind == SECRETS and not self._with_secrets:
            return False
        if not isinstance(snapshot.identify(request.user), Agent):
            return False
        environments = find_environments(locate_object(request), snapshot)
        return any(each.mode is Mode.ENFORCE and each.keep_deleted for each in environments)

    async def applies_to(self, request: Request, snapshot: Snapshot) -> bool:
        """Whether a write that the rule `covers` destroys or endangers somebody else's object.

        An object counts as somebody else's if its creator is unknown, or if the agent is shared.
        """
        if not self.covers(request, snapshot) or is_helm_release_record(request):
            return False
        if not (
            identify_destroyed_part(request) or gains_owner(request) or becomes_ephemeral(request)
        ):
            return False
        if is_shared_agent(snapshot.identify(request.user)):
            return True
        with suppress(ApiError):
            return not await self._creations.is_requester_creator(request)
        return True

    async def copy_or_deny(
        self, request: Request, snapshot: Snapshot, draft: Draft
    ) -> AdmissionAnswer | str:
        """Store the copy that the write needs, or deny the write.

        Return the denial, or else why the write cannot be undone. That reason is "" once the copy
        is stored, and for a dry run.
        """
        if gains_owner(request):
            return deny_without_copy(request, snapshot, NEW_OWNER)
        if becomes_ephemeral(request):
            return deny_without_copy(request, snapshot, _NOT_RECORDED_AFTERWARDS)
        if draft.entry.lost == TOO_LARGE:
            return deny_without_copy(request, snapshot, TOO_LARGE_TO_COPY)
        if draft.entry.lost:
            return deny_without_copy(request, snapshot, COPY_FAILED)
        if await self._shares.is_full(draft.entry.author):
            return deny_without_copy(request, snapshot, _SHARE_FULL)
        if request.dry_run:
            return ""

        is_deletion = request.operation is Operation.DELETE
        entry = draft.entry._replace(destroys=identify_destroyed_part(request))
        failure = await self._writer.write(
            draft._replace(entry=entry),
            timeout=_WAIT_FOR_DELETION if is_deletion else _WAIT_FOR_UPDATE,
        )
        if failure is None:
            return ""
        if failure.is_too_large:
            return deny_without_copy(request, snapshot, TOO_LARGE_TO_COPY)
        if not is_deletion:
            # An agent must be able to repair a setting while the history is broken.
            return failure.description
        if not failure.status:
            return deny_without_copy(request, snapshot, _TOO_SLOW)
        why = _NOT_STORED if failure.is_metadata_dropped else _UNWRITABLE
        return deny_without_copy(request, snapshot, why)


def deny_without_copy(request: Request, snapshot: Snapshot, why: str) -> AdmissionAnswer:
    place = locate_object(request)
    target = Target(place.group, place.version, place.resource, place.name, place.namespace)
    who = snapshot.identify(request.user)
    context = denial.DenialContext(who, request.operation, target, snapshot.cluster.name)
    return annotate_answer(
        request,
        snapshot,
        DenyVerdict(Reason.NO_COPY),
        answer=denial.deny_without_copy(context, why),
    )
