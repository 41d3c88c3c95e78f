"""Denies an agent's other destructive requests in a namespace in which it has been denied.

For example, an agent that may not delete a namespace must not delete the objects in it instead.
These follow-up denials apply while the agent's change request is pending, and for some time after
it was rejected or withdrawn. A stopped agent is denied every write there (decision/blocks.py).

The requests arrive at /history (writes.py), whose webhook entries fail open.
"""

import asyncio
import logging
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Final

from countersign.agent_rules.table import UNRECORDED_SECRET_RULE
from countersign.api.ephemeral import is_ephemeral_object
from countersign.api.names import ANNOTATION_MEANWHILE, API_VERSION
from countersign.api.protected_kinds import CREATOR_TRACKED_KINDS, NAMESPACES, SECRETS
from countersign.cache.targets import build_target_path
from countersign.decision import denial, helm
from countersign.decision.blocks import Block, find_blocks_by_namespace, find_stop
from countersign.decision.classify import (
    PODS,
)
from countersign.decision.follow_up import (
    get_controller_reference,
    get_destructive_verb,
    will_controller_not_recreate_object,
)
from countersign.decision.identify import Agent
from countersign.decision.own_work import names_requester_as_creator
from countersign.decision.request import Request
from countersign.decision.response import AdmissionAnswer
from countersign.decision.snapshot import Snapshot
from countersign.decision.verdict import DenyVerdict
from countersign.kube.api import METADATA_ONLY, ApiError, ConflictError, NotFoundError
from countersign.kube.document import get_list, get_namespace, get_string, is_metadata_only
from countersign.kube.errors import CountersignError
from countersign.webhook.admission import Admission
from countersign.webhook.annotations import annotate_answer
from countersign.webhook.dependencies import WriteHistory
from countersign.webhook.extension import WebhookContext

_log: Final = logging.getLogger(__name__)

# Seconds. They are short, since a request is allowed if the API server stops waiting for us.
_READ_TIMEOUT: Final = 1.2
_ANNOTATE_TIMEOUT: Final = 0.5
_MAX_LISTED_ATTEMPTS: Final = 30


class FollowUpDenier:
    def __init__(self, context: WebhookContext, history: WriteHistory | None) -> None:
        self._history_omits_secrets = not context.settings.history_secrets
        self._api = context.api
        self._dependencies = context.dependencies
        self._decider = context.decider
        self._history = history

    async def find_denial(
        self, request: Request, *, begun_release: str = "", notes_attempt: bool = True
    ) -> AdmissionAnswer | None:
        """Return the denial, or None if the request may proceed.

        `begun_release` is the release of an allowed uninstallation to which the request belongs.
        `notes_attempt` shows it to reviewers. Raises CannotDecideError until the cache has synced.
        """
        snapshot = self._dependencies.state.snapshot()
        who = snapshot.identify(request.user)
        if not isinstance(who, Agent):
            return None
        now = self._dependencies.clock.now()
        verb = "evict" if request.subresource == "eviction" else get_destructive_verb(request)
        if block := find_stop(request, who, snapshot, now, begun_release=begun_release):
            if await self.lacks_own_approval(request):
                return None
            answer = denial.deny_while_stopped(build_context(request, snapshot), block)
        elif block := await self._find_narrow_block(request, verb, who, begun_release):
            answer = denial.deny_workaround_after_denial(block, verb, request.target)
        else:
            return None

        if notes_attempt and block.until is None and not request.dry_run:
            await self._note_denied_attempt_on_change_request(
                block.request.meta.name, _describe_attempt(request, verb)
            )
        verdict = DenyVerdict(answer.reason, change_request=block.request)
        return annotate_answer(request, snapshot, verdict, answer)

    async def lacks_own_approval(self, request: Request) -> bool:
        """Whether /validate denies the request, so that its answer names a new change request.

        A stopped agent may still ask for approvals. If that cannot be found out, the stop applies.
        """
        with suppress(CountersignError):
            admission = self._begin_admission(request)
            preview = await self._decider.preview(admission)
            if preview is None:
                return False
            evaluation = preview.evaluation
            if evaluation.is_allowed:  # Only a live read shows what is really own work.
                admission = replace(admission, request=preview.protected.request)
                evaluation = await self._decider.decide_again(admission, evaluation)
            return not evaluation.is_allowed
        return False

    def _begin_admission(self, request: Request) -> Admission:
        deadline = self._dependencies.clock.monotonic() + _READ_TIMEOUT
        return Admission(request, deadline, self._dependencies)

    async def _find_narrow_block(
        self, request: Request, verb: str, agent: Agent, begun_release: str
    ) -> Block | None:
        """Return the restriction on destroying what others created, if it applies to the request."""
        if not _may_be_workaround(request, verb):
            return None
        if self._history_omits_secrets and UNRECORDED_SECRET_RULE.matches_request(request):
            return None  # Reviewers can approve this write.
        blocks = find_blocks_by_namespace(
            request,
            agent,
            self._dependencies.state.snapshot(),
            self._dependencies.clock.now(),
            # For a pod, the blocks of all namespaces count, since it may share a node with their pods.
            only_namespace="" if request.kind == PODS else request.namespace,
            begun_release=begun_release,
        )
        return await self._find_block(request, verb, blocks) if blocks else None

    async def _find_block(
        self,
        request: Request,
        verb: str,
        blocks_by_namespace: Mapping[str, Block],
    ) -> Block | None:
        """Return the restriction that applies to the request, or None. It may need live reads."""
        try:
            async with asyncio.timeout(_READ_TIMEOUT):
                if verb == "cordon":
                    return await self._find_block_on_node_cordon(request.name, blocks_by_namespace)
                if verb == "evict":
                    return await self._find_block_on_pod_eviction(request, blocks_by_namespace)
                return await self._find_block_on_namespaced_deletion(request, blocks_by_namespace)
        except (CountersignError, TimeoutError) as error:
            _log.warning("reading whose %a is failed: %s", request.name, error)
            # If the object cannot be read, assume that the agent did not create it. A request on a
            # node stays allowed, since the node may be unrelated to the restricted namespace.
            return blocks_by_namespace.get(request.namespace)

    async def _find_block_on_pod_eviction(
        self,
        request: Request,
        blocks_by_namespace: Mapping[str, Block],
    ) -> Block | None:
        """Return the restriction that applies to the eviction of a pod, or None.

        Even a pod that a controller would replace is checked, since `kubectl drain` still evicts
        after its cordon was denied.
        """
        try:
            pod = await self._api.get(build_target_path(request.target))
        except NotFoundError:
            return None
        return await self._find_block_on_namespaced_deletion(
            replace(request, old_object=pod), blocks_by_namespace
        )

    async def _find_block_on_namespaced_deletion(
        self, request: Request, blocks_by_namespace: Mapping[str, Block]
    ) -> Block | None:
        """Return the restriction that applies to a namespaced object, or None.

        A pod in another namespace is treated like its node, since a drain evicts all pods on the
        node.
        """
        block = blocks_by_namespace.get(request.namespace)
        if block is None and is_metadata_only(request.old_object):  # It may be on any node.
            block = next(iter(blocks_by_namespace.values()), None)
        if block is None and (node := get_string(request.old_object, "spec", "nodeName")):
            block = await self._find_block_on_node_cordon(node, blocks_by_namespace)
        if block is None or await self._decider.preview(self._begin_admission(request)):
            return None  # Reviewers can approve the request.
        return None if await self._was_created_by_requester(request) else block

    async def is_requester_creator(self, request: Request) -> bool:
        """Whether the annotation or the history shows that. Raises CountersignError."""
        is_annotated = request.kind in CREATOR_TRACKED_KINDS or (
            request.kind == SECRETS and self._history_omits_secrets
        )
        if is_annotated and names_requester_as_creator(request):
            return True
        return await self._has_created(request, request.target_uid)

    async def _was_created_by_requester(self, request: Request) -> bool:
        """Whether the requester created the object or, as for a pod, the object's controller."""
        if await self.is_requester_creator(request):
            return True
        if request.kind != PODS and not will_controller_not_recreate_object(request):
            return False
        controller = get_controller_reference(request.old_object)
        return await self._has_created(request, get_string(controller, "uid"))

    async def _has_created(self, request: Request, uid: str) -> bool:
        if self._history is None or not uid:
            return False
        return await self._history.has_created(request.user.username, uid)

    async def _find_block_on_node_cordon(
        self, node: str, blocks_by_namespace: Mapping[str, Block]
    ) -> Block | None:
        """Return the restriction of any namespace that has a pod on this node, or None.

        This catches the cordon with which a drain begins.
        """
        query = {"fieldSelector": f"spec.nodeName={node}", "resourceVersion": "0"}
        pods = get_list(
            await self._api.get("/api/v1/pods", query=query, accept=METADATA_ONLY), "items"
        )
        return next(
            (
                blocks_by_namespace[home]
                for pod in pods
                if (home := get_namespace(pod)) in blocks_by_namespace
            ),
            None,
        )

    async def _note_denied_attempt_on_change_request(self, request_name: str, attempt: str) -> None:
        """Add the denied attempt to the change request's annotation for reviewers, if time allows.

        The decision log has all attempts anyway.
        """
        path = f"/apis/{API_VERSION}/changerequests/{request_name}"
        with suppress(ApiError, TimeoutError):
            async with asyncio.timeout(_ANNOTATE_TIMEOUT):
                while True:
                    live = await self._api.get(path)
                    lines = get_string(
                        live, "metadata", "annotations", ANNOTATION_MEANWHILE
                    ).splitlines()
                    if attempt in lines or len(lines) > _MAX_LISTED_ATTEMPTS:
                        return
                    notes = {
                        ANNOTATION_MEANWHILE: "\n".join(
                            [*lines, attempt if len(lines) < _MAX_LISTED_ATTEMPTS else "and more"]
                        )
                    }
                    with suppress(ConflictError):
                        await self._api.patch(
                            path,
                            {
                                "metadata": {
                                    "resourceVersion": get_string(
                                        live, "metadata", "resourceVersion"
                                    ),
                                    "annotations": notes,
                                }
                            },
                        )
                        return


def _may_be_workaround(request: Request, verb: str) -> bool:
    """Whether the request cordons a node, or destroys something in a namespace that stays gone.

    `verb` is "" for a request that destroys nothing.
    """
    is_in_namespace = bool(request.namespace) and request.kind != NAMESPACES
    is_ephemeral = is_ephemeral_object(request.target, request.old_object or {})
    will_be_recreated = is_ephemeral and not will_controller_not_recreate_object(request)
    if not verb or will_be_recreated:
        return False
    return is_in_namespace or verb == "cordon"


def build_context(request: Request, snapshot: Snapshot) -> denial.DenialContext:
    who = snapshot.identify(request.user)
    return denial.DenialContext(who, request.operation, request.target, snapshot.cluster.name)


def _describe_attempt(request: Request, verb: str) -> str:
    """One line for reviewers, such as "update secrets/db". `verb` may be empty."""
    if helm.is_uninstallation(request):
        return f"helm uninstall {helm.find_release(request)}"
    verb = verb or request.subresource or request.operation.lower()
    return " ".join(f"{verb} {request.resource}/{request.target_name}".split())[:300]
