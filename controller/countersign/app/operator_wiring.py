"""The parts of the operator's process, and how they are connected.

`build_operator` lists them. The functions below it build them, and connect them to the watches.
Optional features add theirs through `OperatorExtension`.
"""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final
from uuid import uuid4

from countersign.api.protected_kinds import SETTINGS
from countersign.cache.informer import Informer, WatchedState, path_of
from countersign.cache.kopf_events import KopfEvents
from countersign.cache.owners import Ancestry
from countersign.cache.store import ClusterStore
from countersign.certificates.authority import OwnAuthority
from countersign.config.client import VERSION
from countersign.config.settings import Settings
from countersign.decision_log.writer import StreamDecisionLog
from countersign.kube.api import Clock
from countersign.kube.client import KubernetesApi
from countersign.kube.clock import ServerClock
from countersign.operator import handlers
from countersign.operator.break_glass import GlassWatch, glass_condition
from countersign.operator.certificate import Rollover
from countersign.operator.change_request.impact import ApiImpact
from countersign.operator.change_request.labels import LabelHistory
from countersign.operator.change_request.reconciler import Cleanup, Lifecycle
from countersign.operator.change_request.retainer import DataRetainer
from countersign.operator.context import OperatorContext
from countersign.operator.crds import PackagedDefinitions
from countersign.operator.extension import OperatorExtension
from countersign.operator.leader_election import Lease
from countersign.operator.manager import Upkeep
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.protection.apply import GuardWriter
from countersign.operator.protection.compile import CompiledGuards
from countersign.operator.protection.drift import Drift
from countersign.operator.protection.lockdown import Tampering, lockdown_condition
from countersign.operator.protection.observed_owners import DataOwners
from countersign.operator.protection.reconciler import AuthorizerFiles, Bulletin, Protection
from countersign.operator.reports import News
from countersign.operator.suspensions import Suspensions
from countersign.operator.uninstall import Farewell
from countersign.operator.webhook_probe import Outage
from countersign.rbac.objects import path_of as rbac_path
from countersign.rbac.privileged_cache import Strengths

_READ_SECONDS: Final = 5.0


@dataclass(frozen=True, slots=True)
class Operator:
    """The running parts of the operator's process. Close `api` at the end."""

    settings: Settings
    api: KubernetesApi
    lease: Lease
    guards: GuardWriter
    metrics: OperatorMetrics
    watches: Informer
    events: KopfEvents
    owners: DataOwners
    loops: tuple[Upkeep, ...]
    outage: Outage
    farewell: Farewell
    extensions: tuple[OperatorExtension, ...]


def create_operator_context(
    settings: Settings, api: KubernetesApi, node_clock: Clock
) -> OperatorContext:
    """The context for a real cluster. Tests create one for a cluster in memory."""
    # A wrong clock on the node would expire change requests early, and delete retained data.
    clock = ServerClock(node_clock, lambda: api.clock_ahead)
    watches = Informer(
        api,
        clock,
        stale_after=settings.stale_after.total_seconds(),
        brought=[path_of(kind.resource) for kind in SETTINGS],  # by operator/handlers.py
    )
    return OperatorContext(
        settings,
        api=api,
        clock=clock,
        watches=watches,
        state=WatchedState(watches, ClusterStore(settings.cluster_name, settings.page), whole=True),
        log=StreamDecisionLog(replica=settings.replica, version=VERSION, clock=clock),
    )


def build_operator(
    context: OperatorContext,
    features: Sequence[Callable[[OperatorContext, CompiledGuards], OperatorExtension]],
) -> Operator:
    """`features`: the hooks `operator` of app/features.py."""
    settings = context.settings
    owners = _data_owners(context)
    strengths = _privileged_accounts(context)
    tampering, writer = _tampering(context)
    outage = Outage(
        context.api,
        context.clock,
        context.notices,
        context.metrics,
        namespace=settings.namespace,
        wake=context.urgent.set,
    )
    certificate = _certificate(context)
    guards = _guards(context, writer, strengths, owners)
    extensions = tuple(extend(context, guards) for extend in features)
    [retainer] = [each.retainer for each in extensions if each.retainer]
    label_history = next((each.label_history for each in extensions if each.label_history), None)
    authorizer = next((each.authorizer_files for each in extensions if each.authorizer_files), None)

    def notify(topic: str, news: News) -> None:
        for extension in extensions:
            if extension.notify:
                extension.notify(topic, news)

    protection = _protection(context, guards, certificate, outage, authorizer)
    bulletin = Bulletin(
        context.statuses,
        lockdown_condition,
        lambda default: glass_condition(default, context.clock.now()),
        certificate.condition,
        owners.condition,
        fields=lambda: {"strongerAccounts": strengths.sentences()},
    )
    # Tampering comes first, so that a restored guard counts towards the current lockdown.
    holding = (outage, tampering, protection)
    telling = (
        bulletin,
        *(reconciler for each in extensions for reconciler in each.before_requests),
        _change_requests(context, retainer, label_history),
        *(reconciler for each in extensions for reconciler in each.after_requests),
        Drift(context.api, context.notices, context.metrics),
        GlassWatch(
            context.clock,
            context.records,
            context.notices,
            context.metrics,
            partial(notify, "glass"),
        ),
    )
    definitions = PackagedDefinitions(context.api, context.clock)
    return Operator(
        settings=settings,
        api=context.api,
        lease=_lease(context),
        guards=writer,
        metrics=context.metrics,
        watches=context.watches,
        events=_events(context),
        owners=owners,
        loops=(
            Upkeep(
                "guards",
                context.state,
                holding,
                context.clock,
                context.metrics,
                context.urgent,
                definitions=definitions,
            ),
            Upkeep(
                "records", context.state, telling, context.clock, context.metrics, context.woken
            ),
            _suspensions(context, notify),
        ),
        outage=outage,
        farewell=_farewell(context),
        extensions=extensions,
    )


def _change_requests(
    context: OperatorContext, kept: DataRetainer, label_history: LabelHistory | None
) -> Lifecycle:
    settings = context.settings
    lifecycle = Lifecycle(
        context.api,
        context.clock,
        context.live,
        statuses=context.statuses,
        impact=ApiImpact(context.api, context.live, label_history),
        kept=kept,
        notices=context.notices,
        cleanup=Cleanup(cool_off=settings.cool_off, keep_ended=settings.keep_ended),
    )
    for kind in SETTINGS:
        context.watches.follow(path_of(kind.resource), lifecycle.observe)
    context.watches.follow(path_of("namespaces"), lifecycle.observe_namespace)
    return lifecycle


def _suspensions(context: OperatorContext, notify: Callable[[str, News], object]) -> Upkeep:
    """A loop of its own, since it polls the API server while a suspension begins or ends."""
    woken = asyncio.Event()
    context.watches.follow(path_of("agentidentities"), lambda *_: woken.set())
    suspensions = Suspensions(
        context.api,
        context.clock,
        statuses=context.statuses,
        log=context.records,
        notices=context.notices,
        meter=context.metrics,
        notify=notify,
    )
    return Upkeep(
        "suspensions", context.state, (suspensions,), context.clock, context.metrics, woken
    )


def _data_owners(context: OperatorContext) -> DataOwners:
    owners = DataOwners(
        lambda: Ancestry(context.api, partial(context.live.target, timeout=_READ_SECONDS)),
        context.urgent.set,
    )
    context.watches.follow("/api/v1/persistentvolumeclaims", owners.hear, metadata=True)
    context.watches.follow(path_of("namespaces"), owners.hear)
    return owners


def _guards(
    context: OperatorContext, writer: GuardWriter, strengths: Strengths, owners: DataOwners
) -> CompiledGuards:
    settings = context.settings
    return CompiledGuards(
        context.api,
        context.clock,
        writer,
        namespace=settings.namespace,
        webhook_url=settings.webhook_url,
        owners=settings.namespace_owners,
        profile=settings.profile,
        jail=settings.policy_jail,
        split_webhooks=settings.split_webhooks,
        unkept_secrets=not settings.history_secrets,
        observed=lambda: owners.observed,
        strength=strengths.now,
    )


def _protection(
    context: OperatorContext,
    guards: CompiledGuards,
    certificate: Rollover,
    outage: Outage,
    authorizer: AuthorizerFiles | None,
) -> Protection:
    return Protection(
        context.api,
        context.clock,
        certificates=certificate,
        guards=guards,
        statuses=context.statuses,
        notices=context.notices,
        meter=context.metrics,
        in_force=lambda: outage.condition,
        authorizer=authorizer,
    )


def _privileged_accounts(context: OperatorContext) -> Strengths:
    # The chart's ClusterRole owns the admission policies.
    context.watches.follow(rbac_path("clusterroles"), lambda *_: context.urgent.set())
    return Strengths(context.rbac, context.settings.namespace, context.urgent.set)


def _tampering(context: OperatorContext) -> tuple[Tampering, GuardWriter]:
    tampering = Tampering(
        context.api,
        context.clock,
        log=context.records,
        notices=context.notices,
        meter=context.metrics,
        number=lambda: uuid4().hex[:8],
        lockdown=context.settings.lockdown_after_tampering,
    )
    return tampering, GuardWriter(
        context.api,
        context.clock,
        context.watches,
        told=tampering.repaired,
        wake=context.urgent.set,
    )


def _certificate(context: OperatorContext) -> Rollover:
    settings = context.settings
    return Rollover(
        context.api,
        context.clock,
        context.owner,
        OwnAuthority(context.api, namespace=settings.namespace, name=settings.webhook_host)
        if settings.own_certificate
        else None,
        context.metrics,
        namespace=settings.namespace,
        name=settings.webhook_host,
    )


def _lease(context: OperatorContext) -> Lease:
    identity = f"{context.settings.replica}_{uuid4().hex[:12]}"
    return Lease(
        context.api,
        context.clock,
        context.owner,
        namespace=context.settings.namespace,
        name="countersign-operator",
        identity=identity,
    )


def _events(context: OperatorContext) -> KopfEvents:
    settings = context.settings
    return KopfEvents(
        context.watches,
        handlers.registry,
        api_server=settings.api_server,
        ca_file=settings.api_ca_file,
        token_file=settings.token_file,
        identity=settings.replica,
    )


def _farewell(context: OperatorContext) -> Farewell:
    farewell = Farewell(context.statuses, context.state, namespace=context.settings.namespace)
    context.watches.follow(rbac_path("rolebindings"), farewell.hear)
    return farewell
