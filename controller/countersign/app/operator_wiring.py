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

from countersign.api.data_owners import ObservedOwners
from countersign.api.protected_kinds import CONFIG_KINDS, FOLLOWED_KINDS, KINDS
from countersign.cache.discovery import BUILT_IN_API_PATHS
from countersign.cache.informer import Informer, WatchedState, get_collection_path
from countersign.cache.kopf_events import KopfWatcher
from countersign.cache.owners import OwnerResolver
from countersign.cache.store import ClusterCache
from countersign.cache.workload_owners import create_workload_owner_resolver
from countersign.certificates.authority import SelfSignedAuthority
from countersign.config.client import VERSION
from countersign.config.settings import Settings
from countersign.decision_log.stored.writer import StoredLogWriter
from countersign.decision_log.writer import StreamDecisionLog
from countersign.kube.api import Clock
from countersign.kube.client import KubernetesApi
from countersign.kube.clock import ServerClock
from countersign.kube.document import JsonObject, get_string
from countersign.operator import handlers
from countersign.operator.break_glass import BreakGlassReconciler, build_break_glass_condition
from countersign.operator.certificate import CertificateRotator
from countersign.operator.change_request.cleanup import CleanupSettings, RequestCleaner
from countersign.operator.change_request.impact import ImpactAnalyzer
from countersign.operator.change_request.labels import LabelHistory
from countersign.operator.change_request.observer import RequestObserver
from countersign.operator.change_request.orphans import OrphanedApprovalReconciler
from countersign.operator.change_request.publisher import StatusPublisher
from countersign.operator.change_request.queue import QueueReporter
from countersign.operator.change_request.reconciler import ChangeRequestReconciler
from countersign.operator.change_request.retainer import DataRetainer
from countersign.operator.change_request.vote_log import VoteLog
from countersign.operator.change_request.withdrawal_log import WithdrawalLog
from countersign.operator.context import OperatorContext
from countersign.operator.crds import CrdReconciler
from countersign.operator.extension import OperatorExtension
from countersign.operator.leader_election import LeaderElector
from countersign.operator.manager import ReconcileLoop, Reconciler
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.protection.apply import AdmissionObjectWriter
from countersign.operator.protection.compile import AdmissionCompiler
from countersign.operator.protection.drift import ProtectionDriftReconciler
from countersign.operator.protection.label_policy import LabellingStatusReconciler
from countersign.operator.protection.lockdown import LockdownReconciler, build_lockdown_condition
from countersign.operator.protection.observed_owners import OwnerTracker
from countersign.operator.protection.reconciler import (
    AuthorizerFiles,
    InstallationStatusReconciler,
    ProtectionReconciler,
)
from countersign.operator.reports import Notification
from countersign.operator.stored_log import LogExpiryReconciler, build_log_stored_condition
from countersign.operator.suspensions import SuspensionReconciler
from countersign.operator.uninstall import UninstallHandler
from countersign.operator.watch_health import WatchHealthReporter
from countersign.operator.webhook_priority import WebhookPriorityReconciler
from countersign.operator.webhook_probe import WebhookHealthReconciler
from countersign.rbac.objects import build_rbac_path as rbac_path
from countersign.rbac.privileged_cache import PrivilegedAccountTracker

_READ_SECONDS: Final = 5.0
_PVCS_PATH: Final = "/api/v1/persistentvolumeclaims"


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
    owners: Sequence[OwnerTracker]
    loops: tuple[ReconcileLoop, ...]
    outage: WebhookHealthReconciler
    watch_health: WatchHealthReporter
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
        ],  # kopf watches these kinds, through operator/handlers.py
    )
    stored_log = StoredLogWriter(api, clock, size_mib=settings.log_ring_mib)
    return OperatorContext(
        settings,
        api=api,
        clock=clock,
        node_clock=node_clock,
        watches=watches,
        state=WatchedState(
            watches,
            ClusterCache(
                settings.cluster_name, settings.page, settings.namespace, settings.exempt_finalizers
            ),
            whole=True,
        ),
        log=StreamDecisionLog(
            replica=settings.replica, version=VERSION, clock=clock, copy=stored_log.add
        ),
        stored_log=stored_log,
    )


def build_operator(
    context: OperatorContext,
    features: Sequence[Callable[[OperatorContext, AdmissionCompiler], OperatorExtension]],
) -> OperatorComponents:
    """Build the operator's components and its three reconcile loops. Nothing is started here.

    `features` are the hooks `operator` of app/features.py. Exactly one of them must provide a
    `retainer`, and exactly one `accidents`.
    """
    settings = context.settings

    # 1. Build what compiles and writes the admission objects, and what they depend on.
    owners = _build_data_owning_kinds_tracker(context)
    workload_owners = _build_workload_owner_tracker(context)
    account_tracker = _build_account_tracker(context)
    lockdown, writer = _build_lockdown_reconciler_and_writer(context)
    outage = context.webhook_health
    certificate = _build_certificate_rotation(context)
    compiler = _build_admission_config_compiler(
        context,
        writer,
        account_tracker,
        lambda: owners.observed.add_workload_owners(workload_owners.observed),
    )

    # 2. Let the features add their parts.
    extensions = tuple(extend(context, compiler) for extend in features)
    [retainer] = [extension.retainer for extension in extensions if extension.retainer]
    [accidents] = [extension.accidents for extension in extensions if extension.accidents]
    label_history: LabelHistory | None = None
    authorizer: AuthorizerFiles | None = None
    before_requests: list[Reconciler] = []
    after_requests: list[Reconciler] = []
    announcers = []
    for extension in extensions:
        label_history = label_history or extension.label_history
        authorizer = authorizer or extension.authorizer_files
        before_requests.extend(extension.before_requests)
        after_requests.extend(extension.after_requests)
        if extension.announce_accidents:
            announcers.append(extension.announce_accidents)

    def notify(topic: str, notification: Notification) -> None:
        for extension in extensions:
            if extension.notify:
                extension.notify(topic, notification)

    # 3. Put the reconcilers into the loops, in the order in which they run.
    protection = _build_protection_reconciler(context, compiler, certificate, outage, authorizer)
    installation_status = InstallationStatusReconciler(
        context.statuses,
        build_lockdown_condition,
        lambda default: build_break_glass_condition(default, context.clock.now()),
        certificate.get_condition,
        lambda _: owners.build_data_owners_known_condition(workload_owners),
        lambda _: build_log_stored_condition(
            enabled=settings.stored_log,
            failure=outage.log_failure or context.stored_log.get_failure(),
        ),
        fields=lambda: {"strongerAccounts": account_tracker.format_status_lines()},
    )
    # Run the lockdown reconciler before the one that repairs admission policies, so that a
    # repaired policy or webhook configuration counts towards the current lockdown of agents.
    enforcing = (outage, lockdown, protection)
    reporting: tuple[Reconciler, ...] = (
        installation_status,
        LabellingStatusReconciler(context.statuses, lambda: writer.labelling_error),
        *before_requests,
        _build_change_request_reconcilers(context, retainer, label_history),
        OrphanedApprovalReconciler(context.api),
        QueueReporter(context.statuses, context.metrics, context.clock),
        *after_requests,
        *(build_announcer(accidents) for build_announcer in announcers),
        ProtectionDriftReconciler(context.api, context.event_recorder, context.metrics),
        BreakGlassReconciler(
            context.clock,
            context.records,
            context.event_recorder,
            context.metrics,
            partial(notify, "glass"),
        ),
        LogExpiryReconciler(context.api, context.clock),
        WebhookPriorityReconciler(context.api, context.clock, namespace=settings.namespace),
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
        owners=(owners, workload_owners),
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
                "records",
                context.state,
                reporting,
                context.clock,
                context.metrics,
                context.woken,
            ),
            _build_agent_suspension_loop(context, notify),
        ),
        outage=outage,
        watch_health=WatchHealthReporter(context, outage.describe_stopped_watches),
        uninstall_handler=_build_uninstall_handler(context),
        extensions=extensions,
    )


def _build_change_request_reconcilers(
    context: OperatorContext,
    data_retainer: DataRetainer,
    label_history: LabelHistory | None,
) -> ChangeRequestReconciler:
    settings = context.settings
    watches = context.watches
    observer = RequestObserver(context.live, context.clock, context.woken.set)
    for kind in CONFIG_KINDS:
        path = get_collection_path(kind.resource)
        watches.add_listener(path, observer.handle_custom_resource_event)
    watches.add_listener(get_collection_path("namespaces"), observer.handle_namespace_event)
    watches.add_listener(_PVCS_PATH, observer.handle_pvc_event, metadata=True)
    publisher = StatusPublisher(
        context.clock,
        statuses=context.statuses,
        impact=ImpactAnalyzer(context.api, context.live, label_history),
        retainer=data_retainer,
        event_recorder=context.event_recorder,
        vote_log=VoteLog(context.records, context.node_clock),
    )
    cleaner = RequestCleaner(context.api, CleanupSettings(settings.cool_off, settings.keep_ended))
    withdrawals = WithdrawalLog(context.records, context.node_clock, context.statuses)
    return ChangeRequestReconciler(
        context.clock, context.statuses, observer, publisher, cleaner, withdrawals
    )


def _build_agent_suspension_loop(
    context: OperatorContext, notify: Callable[[str, Notification], object]
) -> ReconcileLoop:
    """Builds the reconcile loop for suspensions.

    They get their own loop, since it polls the API server while a suspension begins or ends.
    """
    woken = asyncio.Event()
    context.watches.add_listener(get_collection_path("agentidentities"), lambda *_: woken.set())

    def wake_for_request_to_resume(event: str, request: JsonObject) -> None:
        target = get_string(request, "spec", "target", "resource")
        if event == "ADDED" and target == "agentidentities":
            woken.set()

    context.watches.add_listener(get_collection_path("changerequests"), wake_for_request_to_resume)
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
        "suspensions",
        context.state,
        (suspensions,),
        context.clock,
        context.metrics,
        woken,
    )


def _build_data_owning_kinds_tracker(context: OperatorContext) -> OwnerTracker:
    owners = OwnerTracker(
        lambda: OwnerResolver(
            context.api, partial(context.live.read_partial, timeout=_READ_SECONDS)
        ),
        context.urgent.set,
    )
    context.watches.add_listener(_PVCS_PATH, owners.handle_watch_event, metadata=True)
    context.watches.add_listener(get_collection_path("namespaces"), owners.handle_watch_event)
    return owners


def _build_workload_owner_tracker(context: OperatorContext) -> OwnerTracker:
    read = partial(context.live.read_partial, timeout=_READ_SECONDS)
    owners = OwnerTracker(
        lambda: create_workload_owner_resolver(context.api, read), context.urgent.set, KINDS
    )
    for kind in sorted(FOLLOWED_KINDS, key=str):
        path = f"{BUILT_IN_API_PATHS[kind.group]}/{kind.resource}"
        context.watches.add_listener(path, owners.handle_watch_event, metadata=True)
    return owners


def _build_admission_config_compiler(
    context: OperatorContext,
    writer: AdmissionObjectWriter,
    privileged_accounts: PrivilegedAccountTracker,
    get_observed_owners: Callable[[], ObservedOwners],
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
        deletion_triggers=settings.deletion_triggers,
        unlabelled_kinds=settings.unlabelled_kinds,
        exempt_finalizers=settings.exempt_finalizers,
        observed=get_observed_owners,
        privileged_accounts=privileged_accounts.get_current_privileged_accounts,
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
    # Reconcile at once when a ClusterRole changes, because the chart's ClusterRole is the owner of
    # our admission policies.
    context.watches.add_listener(rbac_path("clusterroles"), lambda *_: context.urgent.set())
    return PrivilegedAccountTracker(context.rbac, context.settings.namespace, context.urgent.set)


def _build_lockdown_reconciler_and_writer(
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
        on_repair=tampering.report_tampering_repair,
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
        context.statuses,
        context.state,
        namespace=context.settings.namespace,
    )
    context.watches.add_listener(rbac_path("rolebindings"), handler.handle_role_binding_event)
    return handler
