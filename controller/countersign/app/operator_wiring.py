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

from countersign.api.protected_kinds import CONFIG_KINDS
from countersign.cache.informer import Informer, WatchedState, get_collection_path
from countersign.cache.kopf_events import KopfWatcher
from countersign.cache.owners import OwnerResolver
from countersign.cache.store import ClusterCache
from countersign.certificates.authority import SelfSignedAuthority
from countersign.config.client import VERSION
from countersign.config.settings import Settings
from countersign.decision_log.writer import StreamDecisionLog
from countersign.kube.api import Clock
from countersign.kube.client import KubernetesApi
from countersign.kube.clock import ServerClock
from countersign.operator import handlers
from countersign.operator.break_glass import BreakGlassReconciler, build_break_glass_condition
from countersign.operator.certificate import CertificateRotator
from countersign.operator.change_request.impact import ImpactAnalyzer
from countersign.operator.change_request.labels import LabelHistory
from countersign.operator.change_request.reconciler import ChangeRequestReconciler, CleanupSettings
from countersign.operator.change_request.retainer import DataRetainer
from countersign.operator.context import OperatorContext
from countersign.operator.crds import CrdReconciler
from countersign.operator.extension import OperatorExtension
from countersign.operator.leader_election import LeaderElector
from countersign.operator.manager import ReconcileLoop
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.protection.apply import AdmissionObjectWriter
from countersign.operator.protection.compile import AdmissionCompiler
from countersign.operator.protection.drift import ProtectionDriftReconciler
from countersign.operator.protection.lockdown import LockdownReconciler, build_lockdown_condition
from countersign.operator.protection.observed_owners import DataOwnerTracker
from countersign.operator.protection.reconciler import (
    AuthorizerFiles,
    InstallationStatusReconciler,
    ProtectionReconciler,
)
from countersign.operator.reports import Notification
from countersign.operator.suspensions import SuspensionReconciler
from countersign.operator.uninstall import UninstallHandler
from countersign.operator.webhook_probe import WebhookHealthReconciler
from countersign.rbac.objects import build_rbac_path as rbac_path
from countersign.rbac.privileged_cache import PrivilegedAccountTracker

_READ_SECONDS: Final = 5.0


@dataclass(frozen=True, slots=True)
class OperatorComponents:
    """The components of the operator's process. Close `api` at the end."""

    settings: Settings
    api: KubernetesApi
    lease: LeaderElector
    admission_writer: AdmissionObjectWriter
    metrics: OperatorMetrics
    watches: Informer
    events: KopfWatcher
    owners: DataOwnerTracker
    loops: tuple[ReconcileLoop, ...]
    outage: WebhookHealthReconciler
    uninstall_handler: UninstallHandler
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
        kopf_paths=[
            get_collection_path(kind.resource) for kind in CONFIG_KINDS
        ],  # by operator/handlers.py
    )
    return OperatorContext(
        settings,
        api=api,
        clock=clock,
        watches=watches,
        state=WatchedState(watches, ClusterCache(settings.cluster_name, settings.page), whole=True),
        log=StreamDecisionLog(replica=settings.replica, version=VERSION, clock=clock),
    )


def build_operator(
    context: OperatorContext,
    features: Sequence[Callable[[OperatorContext, AdmissionCompiler], OperatorExtension]],
) -> OperatorComponents:
    """`features`: the hooks `operator` of app/features.py."""
    settings = context.settings
    owners = _build_data_owner_tracker(context)
    account_tracker = _build_account_tracker(context)
    tampering, writer = _build_tampering_handlers(context)
    outage = WebhookHealthReconciler(
        context.api,
        context.clock,
        context.event_recorder,
        context.metrics,
        namespace=settings.namespace,
        wake=context.urgent.set,
    )
    certificate = _build_certificate_rotation(context)
    compiler = _build_admission_compiler(context, writer, account_tracker, owners)
    extensions = tuple(extend(context, compiler) for extend in features)
    [retainer] = [each.retainer for each in extensions if each.retainer]
    label_history = next((each.label_history for each in extensions if each.label_history), None)
    authorizer = next((each.authorizer_files for each in extensions if each.authorizer_files), None)

    def notify(topic: str, notification: Notification) -> None:
        for extension in extensions:
            if extension.notify:
                extension.notify(topic, notification)

    protection = _build_protection_reconciler(context, compiler, certificate, outage, authorizer)
    bulletin = InstallationStatusReconciler(
        context.statuses,
        build_lockdown_condition,
        lambda default: build_break_glass_condition(default, context.clock.now()),
        certificate.get_condition,
        owners.build_owners_known_condition,
        fields=lambda: {"strongerAccounts": account_tracker.format_status_lines()},
    )
    # Handle tampering before protection, so that a restored admission object counts towards the
    # current lockdown.
    enforcing = (outage, tampering, protection)
    reporting = (
        bulletin,
        *(reconciler for each in extensions for reconciler in each.before_requests),
        _build_change_request_reconcilers(context, retainer, label_history),
        *(reconciler for each in extensions for reconciler in each.after_requests),
        ProtectionDriftReconciler(context.api, context.event_recorder, context.metrics),
        BreakGlassReconciler(
            context.clock,
            context.records,
            context.event_recorder,
            context.metrics,
            partial(notify, "glass"),
        ),
    )
    definitions = CrdReconciler(context.api, context.clock)
    return OperatorComponents(
        settings=settings,
        api=context.api,
        lease=_build_leader_elector(context),
        admission_writer=writer,
        metrics=context.metrics,
        watches=context.watches,
        events=_build_kopf_watcher(context),
        owners=owners,
        loops=(
            ReconcileLoop(
                "guards",
                context.state,
                enforcing,
                context.clock,
                context.metrics,
                context.urgent,
                definitions=definitions,
            ),
            ReconcileLoop(
                "records", context.state, reporting, context.clock, context.metrics, context.woken
            ),
            _build_suspension_loop(context, notify),
        ),
        outage=outage,
        uninstall_handler=_build_uninstall_handler(context),
        extensions=extensions,
    )


def _build_change_request_reconcilers(
    context: OperatorContext, retention: DataRetainer, label_history: LabelHistory | None
) -> ChangeRequestReconciler:
    settings = context.settings
    lifecycle = ChangeRequestReconciler(
        context.api,
        context.clock,
        context.live,
        statuses=context.statuses,
        impact=ImpactAnalyzer(context.api, context.live, label_history),
        retainer=retention,
        event_recorder=context.event_recorder,
        cleanup=CleanupSettings(cool_off=settings.cool_off, keep_ended=settings.keep_ended),
    )
    for kind in CONFIG_KINDS:
        context.watches.add_listener(
            get_collection_path(kind.resource), lifecycle.handle_custom_resource_event
        )
    context.watches.add_listener(
        get_collection_path("namespaces"), lifecycle.handle_namespace_event
    )
    return lifecycle


def _build_suspension_loop(
    context: OperatorContext, notify: Callable[[str, Notification], object]
) -> ReconcileLoop:
    """Suspensions get their own loop, since it polls the API server while a suspension begins or
    ends.
    """
    woken = asyncio.Event()
    context.watches.add_listener(get_collection_path("agentidentities"), lambda *_: woken.set())
    suspensions = SuspensionReconciler(
        context.api,
        context.clock,
        statuses=context.statuses,
        log=context.records,
        event_recorder=context.event_recorder,
        metrics=context.metrics,
        notify=notify,
    )
    return ReconcileLoop(
        "suspensions", context.state, (suspensions,), context.clock, context.metrics, woken
    )


def _build_data_owner_tracker(context: OperatorContext) -> DataOwnerTracker:
    owners = DataOwnerTracker(
        lambda: OwnerResolver(
            context.api, partial(context.live.read_target, timeout=_READ_SECONDS)
        ),
        context.urgent.set,
    )
    context.watches.add_listener(
        "/api/v1/persistentvolumeclaims", owners.handle_watch_event, metadata=True
    )
    context.watches.add_listener(get_collection_path("namespaces"), owners.handle_watch_event)
    return owners


def _build_admission_compiler(
    context: OperatorContext,
    writer: AdmissionObjectWriter,
    privileged_accounts: PrivilegedAccountTracker,
    owners: DataOwnerTracker,
) -> AdmissionCompiler:
    settings = context.settings
    return AdmissionCompiler(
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
        privileged_accounts=privileged_accounts.get_current,
    )


def _build_protection_reconciler(
    context: OperatorContext,
    compiler: AdmissionCompiler,
    certificate: CertificateRotator,
    webhook_health: WebhookHealthReconciler,
    authorizer: AuthorizerFiles | None,
) -> ProtectionReconciler:
    return ProtectionReconciler(
        context.api,
        context.clock,
        certificates=certificate,
        applier=compiler,
        statuses=context.statuses,
        event_recorder=context.event_recorder,
        metrics=context.metrics,
        in_force=lambda: webhook_health.condition,
        authorizer=authorizer,
    )


def _build_account_tracker(context: OperatorContext) -> PrivilegedAccountTracker:
    # The chart's ClusterRole owns the admission policies.
    context.watches.add_listener(rbac_path("clusterroles"), lambda *_: context.urgent.set())
    return PrivilegedAccountTracker(context.rbac, context.settings.namespace, context.urgent.set)


def _build_tampering_handlers(
    context: OperatorContext,
) -> tuple[LockdownReconciler, AdmissionObjectWriter]:
    tampering = LockdownReconciler(
        context.api,
        context.clock,
        log=context.records,
        event_recorder=context.event_recorder,
        metrics=context.metrics,
        new_incident_id=lambda: uuid4().hex[:8],
        lockdown=context.settings.lockdown_after_tampering,
    )
    return tampering, AdmissionObjectWriter(
        context.api,
        context.clock,
        context.watches,
        on_repair=tampering.report_repair,
        wake=context.urgent.set,
    )


def _build_certificate_rotation(context: OperatorContext) -> CertificateRotator:
    settings = context.settings
    return CertificateRotator(
        context.api,
        context.clock,
        context.owner,
        SelfSignedAuthority(context.api, namespace=settings.namespace, name=settings.webhook_host)
        if settings.own_certificate
        else None,
        context.metrics,
        namespace=settings.namespace,
        name=settings.webhook_host,
    )


def _build_leader_elector(context: OperatorContext) -> LeaderElector:
    identity = f"{context.settings.replica}_{uuid4().hex[:12]}"
    return LeaderElector(
        context.api,
        context.clock,
        context.owner,
        namespace=context.settings.namespace,
        name="countersign-operator",
        identity=identity,
    )


def _build_kopf_watcher(context: OperatorContext) -> KopfWatcher:
    settings = context.settings
    return KopfWatcher(
        context.watches,
        handlers.registry,
        api_server=settings.api_server,
        ca_file=settings.api_ca_file,
        token_file=settings.token_file,
        identity=settings.replica,
    )


def _build_uninstall_handler(context: OperatorContext) -> UninstallHandler:
    handler = UninstallHandler(
        context.statuses, context.state, namespace=context.settings.namespace
    )
    context.watches.add_listener(rbac_path("rolebindings"), handler.handle_role_binding_event)
    return handler
