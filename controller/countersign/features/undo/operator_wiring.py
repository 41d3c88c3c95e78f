"""Adds the reconcilers of the history and of retained volumes to the operator."""

from prometheus_client import CollectorRegistry

from countersign.api.history import get_history_namespace
from countersign.features.undo.accidents.finder import HistoryAccidentFinder
from countersign.features.undo.history.admission_objects import AdmissionObjectCopyReconciler
from countersign.features.undo.history.coverage_monitor import CoverageMonitor
from countersign.features.undo.history.coverage_store import CoverageStore
from countersign.features.undo.history.creations import CreationLookup
from countersign.features.undo.history.entry_writer import (
    HistoryEntryWriter,
    create_changes_counter,
)
from countersign.features.undo.history.eviction import HistoryLimits
from countersign.features.undo.history.health import HistoryHealthReconciler
from countersign.features.undo.history.label_writes import RecordedLabelWrites
from countersign.features.undo.history.pruner import HistoryPruneReconciler
from countersign.features.undo.history.webhook_reconciler import HistoryWebhookReconciler
from countersign.features.undo.volumes.advance import AdvanceRetentionReconciler
from countersign.features.undo.volumes.advance_deleted_pvcs import ReleasedVolumeRecorder
from countersign.features.undo.volumes.advance_report import AdvanceRetentionReporter
from countersign.features.undo.volumes.copy_cache import CopyCache
from countersign.features.undo.volumes.hold_trial import HoldTrial
from countersign.features.undo.volumes.inventory import LossReportReconciler
from countersign.features.undo.volumes.reconciler import HistoryHooks, RetentionReconciler
from countersign.features.undo.volumes.store import RetentionStore
from countersign.operator.context import OperatorContext
from countersign.operator.extension import OperatorExtension
from countersign.operator.protection.compile import AdmissionCompiler
from countersign.policies.objects import get_collection_path


def add_undo_to_operator(
    context: OperatorContext, admission_compiler: AdmissionCompiler
) -> OperatorExtension:
    """Builds the reconcilers, and returns them in the order in which the operator runs them."""
    settings = context.settings
    retention_store = RetentionStore(
        context.api,
        context.watches,
        namespace=settings.namespace,
        wake=context.woken.set,
    )
    pruner = HistoryPruneReconciler(
        context.api,
        context.clock,
        context.watches,
        retention_store,
        context.metrics,
        namespace=settings.namespace,
        limits=HistoryLimits(settings.history_mib * 2**20, settings.history_max_entries),
    )
    context.watches.add_listener(pruner.path, pruner.handle_config_map_event, metadata=True)
    webhook_reconciler = HistoryWebhookReconciler(
        context.api,
        context.clock,
        context.watches,
        retention_store,
        live=context.live,
        get_cluster_config=lambda: admission_compiler.cluster_config,
        wake=context.woken.set,
        deleted_at=pruner.get_deletion_time,
        get_unanswered_seconds=context.webhook_health.get_unanswered_seconds,
        agents_failure_policy=settings.history_failure_policy,
        enabled=settings.history,
    )
    health = HistoryHealthReconciler(
        context.api,
        context.clock,
        context.statuses,
        context.metrics.set_history_unwritable,
        namespace=settings.namespace,
        get_webhook_error=webhook_reconciler.get_lasting_error,
        enabled=settings.history,
    )
    losses = LossReportReconciler(
        context.clock,
        context.statuses,
        retention_store,
        entries=pruner.fetch_namespace_history_entries,
        failed_at=lambda: health.failed_at,
    )
    history = HistoryHooks(
        settings.history,
        settings.history_secrets,
        webhook_reconciler.will_webhook_record_deletion,
        pruner.erase_history_of_deleted_object,
        health.get_write_error,
    )
    copies = CopyCache(context.clock, context.watches, context.woken.set)
    hold = HoldTrial(context.api, context.clock)
    advance = AdvanceRetentionReconciler(
        context.clock,
        retention_store,
        copies,
        ReleasedVolumeRecorder(
            context.live, retention_store, copies, pruner.fetch_namespace_history_entries
        ),
        AdvanceRetentionReporter(context.statuses, context.metrics.set_released_volumes),
        hold,
    )
    retention = RetentionReconciler(
        context.api,
        context.clock,
        context.live,
        context.statuses,
        retention_store,
        history,
        advance=advance,
        copies=copies,
        hold=hold,
    )
    accidents = HistoryAccidentFinder(
        context.api,
        context.clock,
        retention_store,
        pruner.list_deletions,
        min_age=settings.min_announced_age,
    )
    return OperatorExtension(
        before_requests=(_build_admission_object_copier(context, pruner.path), health),
        accidents=accidents,
        after_requests=(webhook_reconciler, retention, losses, pruner),
        task=_build_coverage_monitor(context, pruner).run,
        retainer=retention,
        label_history=RecordedLabelWrites(
            context.api, namespace=settings.namespace, is_recording=settings.history
        ),
    )


def _build_coverage_monitor(
    context: OperatorContext, pruner: HistoryPruneReconciler
) -> CoverageMonitor:
    store = get_history_namespace(context.settings.namespace)
    monitor = CoverageMonitor(
        CoverageStore(context.api, context.clock, store=store),
        context.clock,
        context.webhook_health,
        lambda: pruner.get_horizon(context.state.snapshot()),
    )
    path = get_collection_path("ValidatingWebhookConfiguration")
    context.watches.add_listener(path, monitor.handle_webhook_configuration_event)
    return monitor


def _build_admission_object_copier(
    context: OperatorContext, history_path: str
) -> AdmissionObjectCopyReconciler:
    store = get_history_namespace(context.settings.namespace)
    counter = create_changes_counter(CollectorRegistry())  # Only the webhook exports it.
    creations = CreationLookup(context.api, store=store)
    copier = AdmissionObjectCopyReconciler(
        context.api,
        context.clock,
        context.watches,
        HistoryEntryWriter(context.api, counter, creations, store=store),
        namespace=context.settings.namespace,
        wake=context.woken.set,
        enabled=context.settings.history,
    )
    context.watches.add_listener(history_path, copier.handle_config_map_event, metadata=True)
    return copier
