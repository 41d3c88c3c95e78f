"""The cluster state for the benchmarks: a large in-memory installation, behind the interfaces that
the real webhook uses.
"""

# ruff: noqa: ARG002 -- the ports' signatures

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

from countersign.api.types import Losses, Requester, Target
from countersign.api.v1alpha1 import render_change_request
from countersign.app.webhook_wiring import WebhookAdapters, WebhookServices, build_webhook_services
from countersign.cache.views import LiveReadQuery, LiveReadResult
from countersign.decision_log.writer import StreamDecisionLog
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject
from countersign.signatures.statement import list_request_names
from countersign.webhook.change_request_client import ApiChangeRequestStore
from countersign.webhook.metrics import PrometheusMetrics
from tests.support.objects import HOUR, build_change_request
from tests.support.replicas import ListingWatches
from tests.support.settings import make_settings
from tests.support.world import FreezableCache, InMemoryCluster, Json, MemoryApi, build_api_path

IDENTITIES = 1000
ENVIRONMENTS = 200
NAMESPACES = 500


@dataclass(frozen=True, slots=True)
class InstallationSize:
    identities: int = IDENTITIES
    environments: int = ENVIRONMENTS
    waiting: int = 0
    ended: int = 0


SIZES = {
    "countersign": InstallationSize(),
    "small": InstallationSize(20, 1),
    "large": InstallationSize(2000, 1000, 10_000, 50_000),
}
FIRST = 500
AGENT = f"agent-{FIRST}"
NAMESPACE = "payments-7"
NAMESPACE_UID = "6b1f0000-0000-4000-8000-000000000007"
TEAM = {"team": "team-7", "tier": "prod"}
APPLICATION_UID = "a9910000-0000-4000-8000-000000000007"


def build_services(size: InstallationSize) -> WebhookServices:
    """The real services; what they would ask the API server is answered from memory."""
    clock = SystemClock()
    world = _populate_installation(InMemoryCluster(clock.now()), size)
    memory = FreezableCache(world)
    for document in _generate_change_requests(size, clock.now()):
        # Bypass the World, which would also store these objects.
        memory._store.apply_watch_event("changerequests", "ADDED", document)
    log = StreamDecisionLog(replica="bench", version="bench", clock=clock)
    api = MemoryApi(world=world)
    adapters = WebhookAdapters(
        api=api,
        clock=clock,
        watches=ListingWatches(world),
        state=memory,
        live=InstantLiveReader(memory),
        requests=ApiChangeRequestStore(api, lambda: log.position),
        log=log,
        metrics=PrometheusMetrics(version="bench"),
    )
    return build_webhook_services(make_settings(history=False, max_open_requests=100_000), adapters)


class InstantLiveReader:
    """A live reader that makes no API calls, because their time is the API server's cost and not
    the webhook's.
    """

    def __init__(self, memory: FreezableCache) -> None:
        self._memory = memory

    async def read_live(self, question: LiveReadQuery, *, timeout: float) -> LiveReadResult:
        snapshot = self._memory.snapshot()
        return LiveReadResult(
            snapshot,
            snapshot.namespaces.get(question.namespace),
            dict.fromkeys(question.losses, Losses(volumes=2, load_balancers=1)),
        )

    async def count_losses(self, target: Target, *, timeout: float) -> Losses:
        return Losses(volumes=2, load_balancers=1)

    async def read_target(self, target: Target, *, timeout: float) -> JsonObject | None:
        return {"metadata": {"name": target.name, "uid": target.uid}}

    read_partial = read_target

    async def list_pvc_names(self, namespace: str, *, timeout: float) -> tuple[str, ...]:
        return ()


def _generate_change_requests(size: InstallationSize, now: datetime) -> Iterator[Json]:
    """Yields change requests from all agents, for namespaces that no longer exist."""
    for number in range(size.waiting + size.ended):
        account = f"system:serviceaccount:agents:agent-{FIRST + number % size.identities}"
        request = build_change_request(
            target=Target("", "v1", "namespaces", f"gone-{number}", uid=str(UUID(int=number))),
            requester=Requester(account, account, (account.rpartition(":")[2],), ("alice",)),
            expires_at=now + (HOUR if number < size.waiting else -HOUR),
        )
        body = render_change_request(request)
        body["metadata"] = {
            "name": next(list_request_names(request)),
            "uid": str(UUID(int=number)),
            "creationTimestamp": "2026-01-01T00:00:00Z",
        }
        yield body


def _populate_installation(world: InMemoryCluster, size: InstallationSize) -> InMemoryCluster:
    for number in range(NAMESPACES):
        world.create("namespaces", f"ns-{number}", labels={"team": f"team-{number % ENVIRONMENTS}"})
    world.put(
        build_api_path("namespaces", NAMESPACE),
        {"metadata": {"uid": NAMESPACE_UID, "labels": TEAM}},
    )
    for number in range(FIRST, FIRST + size.identities):
        world.create(
            "agentidentities",
            f"agent-{number}",
            spec={"sponsors": ["alice"], "subjects": [_build_agent_subject(number)]},
        )
    for name in ("alice", "bob", "carol"):
        world.create(
            "reviewers", name, spec={"usernames": [f"{name}@example.com"], "teams": [], "keys": []}
        )
    world.create(
        "protectedenvironments",
        "default",
        spec={"protectFrom": "Agents", "ownWork": "24h", "registration": "Open"},
    )
    for number in range(1, size.environments):
        spec = {
            "namespaces": {"selector": {"matchLabels": {"team": f"team-{number}", "tier": "prod"}}},
            "protectFrom": "Agents",
            "approvals": {"required": 2},
            "resources": [{"group": "argoproj.io", "resource": "applications"}],
        }
        world.create("protectedenvironments", f"team-{number}", spec=spec)
    return world


def _build_agent_subject(number: int) -> dict[str, Any]:
    """Most agents are ServiceAccounts. Some are identified by a glob or by a group, which costs
    more to match.
    """
    match number % 20:
        case 1:
            return {
                "kind": "User",
                "name": f"arn:aws:sts::123456789012:assumed-role/agent-{number}/*",
            }
        case 2:
            return {"kind": "Group", "name": f"ai-agents-{number}"}
        case _:
            return {"kind": "ServiceAccount", "namespace": "agents", "name": f"agent-{number}"}
