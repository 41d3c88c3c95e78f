"""How an optional feature plugs into the webhook's process."""

from collections.abc import Awaitable, Callable, Coroutine, Sequence
from dataclasses import dataclass
from typing import Any

from fastapi import APIRouter

from countersign.config.settings import Settings
from countersign.kube.api import Api, Clock
from countersign.webhook.agent_rules import AgentRuleEvaluator
from countersign.webhook.decider import ChangeDecider
from countersign.webhook.dependencies import DeletionRecorder, WebhookDependencies, WriteHistory
from countersign.webhook.metrics import PrometheusMetrics
from countersign.webhook.review import AdmissionPipeline
from countersign.webhook.write_access import WriteAccessCheck


@dataclass(frozen=True, slots=True)
class WebhookContext:
    """The core's parts that a feature may use."""

    settings: Settings
    api: Api
    dependencies: WebhookDependencies
    pipeline: AdmissionPipeline
    """Decides like /validate and /rules, but without the history."""
    decider: ChangeDecider
    agent_rules: AgentRuleEvaluator
    write_access: WriteAccessCheck
    metrics: PrometheusMetrics
    server_clock: Clock


@dataclass(frozen=True, slots=True)
class WebhookExtension:
    """What a feature adds."""

    routers: Sequence[APIRouter] = ()
    """The feature's routers.

    Each must come from `create_admission_review_router`, so that its routes have the same checks as
    /validate.
    """
    secret_routes: Sequence[str] = ()
    """The routes that answer only at a path with a secret (policies/secret_paths.py)."""
    writes: WriteHistory | None = None
    recorder: DeletionRecorder | None = None
    task: Callable[[Callable[[], bool], Callable[[], bool]], Coroutine[Any, Any, None]] | None = (
        None
    )
    """Runs beside the server. Its arguments say whether the replica is ready, and is draining."""
    finish: Callable[[], Awaitable[None]] | None = None
    """Called at shutdown, after the server has stopped."""
