"""Denies an agent's other destructive requests in a namespace in which it has been denied.

For example, an agent that may not delete a namespace must not delete the objects in it instead.
These follow-up denials apply while the agent's change request is pending, and for some time after
it was rejected or withdrawn (decision/follow_up.py). A stopped agent is denied every write there
(decision/stop.py).

The requests arrive through the history's webhook entries, which fail open for them.
"""

import asyncio
import logging
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import Final, Protocol

from countersign.agent_rules.table import UNRECORDED_SECRET_RULE
from countersign.api.ephemeral import is_ephemeral_object
from countersign.api.names import ANNOTATION_MEANWHILE, API_VERSION
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.types import Target
from countersign.cache.targets import build_target_path
from countersign.decision import denial, helm
from countersign.decision.advice import build_pruning_warnings
from countersign.decision.classify import (
    PODS,
    Deletion,
    ProtectedChange,
    is_scale_to_zero,
    parse_deletion,
    parse_protected_change,
)
from countersign.decision.follow_up import (
    FollowUpBlock,
    find_namespaces_blocked_after_denial,
    get_controller_reference,
    get_destructive_verb,
    will_controller_not_recreate_object,
)
from countersign.decision.identify import Agent
from countersign.decision.request import Operation, Request
from countersign.decision.response import AdmissionAnswer
from countersign.decision.snapshot import Snapshot
from countersign.decision.stop import find_stop, is_freed_by_approval
from countersign.decision.verdict import DenyVerdict
from countersign.kube.api import METADATA_ONLY, Api, ApiError, ConflictError, NotFoundError
from countersign.kube.document import get_list, get_namespace, get_string, is_metadata_only
from countersign.kube.errors import CountersignError
from countersign.webhook.admission import Admission
from countersign.webhook.annotations import annotate_answer
from countersign.webhook.decider import ChangeDecider
from countersign.webhook.dependencies import WebhookDependencies
from countersign.webhook.evaluate import ProtectedRequest
from countersign.webhook.scale_down import classify_scale_to_zero

_log: Final = logging.getLogger(__name__)

# Seconds. They are short, since a request is allowed if the API server stops waiting for us.
_READ_TIMEOUT: Final = 1.2
_ANNOTATE_TIMEOUT: Final = 0.5
_MAX_LISTED_ATTEMPTS: Final = 30


class Creations(Protocol):
    async def is_requester_creator(self, request: Request) -> bool: ...
    async def has_created(self, username: str, uid: str) -> bool: ...


class FollowUpDenier:
    def __init__(
        self,
        api: Api,
        dependencies: WebhookDependencies,
        decider: ChangeDecider,
        creations: Creations,
        *,
        history_omits_secrets: bool,
    ) -> None:
        self._history_omits_secrets = history_omits_secrets
        self._api = api
        self._dependencies = dependencies
        self._decider = decider
        self._creations = creations

    async def find_denial(
        self, request: Request, *, notes_attempt: bool = True
    ) -> AdmissionAnswer | None:
        """Return the denial, or None if the request may proceed.

        `notes_attempt` shows it to reviewers. Raises CannotDecideError until the cache has synced.
        """
        snapshot = self._dependencies.state.snapshot()
        who = snapshot.identify(request.user)
        if not isinstance(who, Agent):
            return None
        now = self._dependencies.clock.now()
        verb = "evict" if request.subresource == "eviction" else get_destructive_verb(request)
        if stop := find_stop(request, who, snapshot, now):
            if await self._lacks_own_approval(request):
                return None
            block = stop.block
            answer = denial.deny_while_stopped(build_context(request, snapshot), stop)
        elif found := await self._find_narrow_block(request, verb, who, snapshot, now):
            block = found
            answer = _deny_workaround(request, block, verb)
        else:
            return None

        if notes_attempt and block.until is None and not request.dry_run:
            await self._note_denied_attempt_on_change_request(
                block.request.meta.name, _describe_attempt(request, verb)
            )
        verdict = DenyVerdict(answer.reason, change_request=block.request)
        return annotate_answer(request, snapshot, verdict, answer)

    async def _lacks_own_approval(self, request: Request) -> bool:
        """Whether /validate denies the request, so that its answer names a new change request.

        A stopped agent may still ask for approvals. If that cannot be found out, the stop applies.
        """
        change = parse_protected_change(request)
        if change is None:
            return False
        deadline = self._dependencies.clock.monotonic() + _READ_TIMEOUT
        admission = Admission(request, deadline, self._dependencies)
        with suppress(CountersignError):
            if request.subresource == "scale":  # The request does not contain the workload.
                snapshot = self._dependencies.state.snapshot()
                scale = await classify_scale_to_zero(admission, change.target, snapshot)
                if not isinstance(scale, ProtectedRequest):
                    return False
                admission = replace(admission, request=scale.request)
                return await self._is_denied_by_environment(admission, scale.change)
            return await self._is_denied_by_environment(admission, change)
        return False

    async def _is_denied_by_environment(
        self, admission: Admission, change: ProtectedChange
    ) -> bool:
        evaluation = await self._decider.evaluate_if_protected(admission, change)
        return evaluation is not None and not evaluation.is_allowed

    async def _find_narrow_block(
        self, request: Request, verb: str, agent: Agent, snapshot: Snapshot, now: datetime
    ) -> FollowUpBlock | None:
        """Return the restriction on destroying what others created, if it applies to the request."""
        place = request.target
        if not _may_be_workaround(request, place, verb):
            return None
        if self._history_omits_secrets and UNRECORDED_SECRET_RULE.matches_request(request):
            return None  # Reviewers can approve this write.
        # For a pod, the blocks of all namespaces count, since it may share a node with their pods.
        only_namespace = "" if request.kind == PODS else request.namespace
        blocks = find_namespaces_blocked_after_denial(agent, snapshot, now, only_namespace)
        blocks = {
            namespace: block
            for namespace, block in blocks.items()
            if not is_freed_by_approval(request, namespace, agent, snapshot, now)
        }
        return await self._find_block(request, place, verb, blocks) if blocks else None

    async def _find_block(
        self,
        request: Request,
        place: Target,
        verb: str,
        blocks_by_namespace: Mapping[str, FollowUpBlock],
    ) -> FollowUpBlock | None:
        """Return the restriction that applies to the request, or None. It may need live reads."""
        try:
            async with asyncio.timeout(_READ_TIMEOUT):
                if verb == "cordon":
                    return await self._find_block_on_node_cordon(place.name, blocks_by_namespace)
                if verb == "evict":
                    return await self._find_block_on_pod_eviction(
                        request, place, blocks_by_namespace
                    )
                return await self._find_block_on_namespaced_deletion(request, blocks_by_namespace)
        except (CountersignError, TimeoutError) as error:
            _log.warning("reading whose %a is failed: %s", place.name, error)
            # If the object cannot be read, assume that the agent did not create it. A request on a
            # node stays allowed, since the node may be unrelated to the restricted namespace.
            return blocks_by_namespace.get(request.namespace)

    async def _find_block_on_pod_eviction(
        self,
        request: Request,
        place: Target,
        blocks_by_namespace: Mapping[str, FollowUpBlock],
    ) -> FollowUpBlock | None:
        """Return the restriction that applies to the eviction of a pod, or None.

        Even a pod that a controller would replace is checked, since `kubectl drain` still evicts
        after its cordon was denied.
        """
        try:
            pod = await self._api.get(build_target_path(place))
        except NotFoundError:
            return None
        return await self._find_block_on_namespaced_deletion(
            replace(request, old_object=pod), blocks_by_namespace
        )

    async def _find_block_on_namespaced_deletion(
        self, request: Request, blocks_by_namespace: Mapping[str, FollowUpBlock]
    ) -> FollowUpBlock | None:
        """Return the restriction that applies to a namespaced object, or None.

        A pod in another namespace is treated like its node, since a drain evicts all pods on the
        node.
        """
        if not isinstance(change := parse_deletion(request), Deletion):
            return None
        block = blocks_by_namespace.get(request.namespace)
        if block is None and is_metadata_only(request.old_object):  # It may be on any node.
            block = next(iter(blocks_by_namespace.values()), None)
        if block is None and (node := get_string(request.old_object, "spec", "nodeName")):
            block = await self._find_block_on_node_cordon(node, blocks_by_namespace)
        if block is None or await self._is_decided_by_validating_webhook(request, change):
            return None
        return None if await self._was_created_by_requester(request) else block

    async def _is_decided_by_validating_webhook(self, request: Request, change: Deletion) -> bool:
        """Whether /validate also evaluates this request, so that reviewers can approve it."""
        if request.operation is not Operation.DELETE and not is_scale_to_zero(request):
            return False
        deadline = self._dependencies.clock.monotonic() + _READ_TIMEOUT
        admission = Admission(request, deadline, self._dependencies)
        return await self._decider.evaluate_if_protected(admission, change) is not None

    async def _was_created_by_requester(self, request: Request) -> bool:
        """Whether the requester created the object or, as for a pod, the object's controller."""
        if await self._creations.is_requester_creator(request):
            return True
        if request.kind != PODS and not will_controller_not_recreate_object(request):
            return False
        controller = get_string(get_controller_reference(request.old_object), "uid")
        return bool(controller) and await self._creations.has_created(
            request.user.username, controller
        )

    async def _find_block_on_node_cordon(
        self, node: str, blocks_by_namespace: Mapping[str, FollowUpBlock]
    ) -> FollowUpBlock | None:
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


def _may_be_workaround(request: Request, place: Target, verb: str) -> bool:
    """Whether the request cordons a node, or destroys something in a namespace that stays gone.

    `verb` is "" for a request that destroys nothing.
    """
    is_in_namespace = bool(request.namespace) and request.kind != NAMESPACES
    is_ephemeral = is_ephemeral_object(place, request.old_object or {})
    will_be_recreated = is_ephemeral and not will_controller_not_recreate_object(request)
    if not verb or will_be_recreated:
        return False
    return is_in_namespace or verb == "cordon"


def build_context(request: Request, snapshot: Snapshot) -> denial.DenialContext:
    who = snapshot.identify(request.user)
    return denial.DenialContext(who, request.operation, request.target, snapshot.cluster.name)


def _deny_workaround(request: Request, block: FollowUpBlock, verb: str) -> AdmissionAnswer:
    change = parse_deletion(request) if verb == "delete" else None
    warnings = build_pruning_warnings(change) if isinstance(change, Deletion) else ()
    return denial.deny_workaround_after_denial(block, verb, request.target, warnings)


def _describe_attempt(request: Request, verb: str) -> str:
    """One line for reviewers, such as "update secrets/db". `verb` may be empty."""
    if helm.is_uninstallation(request):
        return f"helm uninstall {helm.find_release(request)}"
    verb = verb or request.subresource or request.operation.lower()
    return " ".join(f"{verb} {request.resource}/{request.target_name}".split())[:300]
