"""Adds the reconcilers of the history and of retained volumes to the operator."""

from countersign.features.undo.history.health import HistoryHealthReconciler
from countersign.features.undo.history.label_writes import RecordedLabelWrites
from countersign.features.undo.history.pruner import HistoryPruneReconciler
from countersign.features.undo.history.webhook_reconciler import HistoryWebhookReconciler
from countersign.features.undo.volumes.advance import AdvanceRetentionReconciler
from countersign.features.undo.volumes.advance_report import AdvanceRetentionReporter
from countersign.features.undo.volumes.inventory import LossReportReconciler
from countersign.features.undo.volumes.labels import LabelCache
from countersign.features.undo.volumes.reconciler import HistoryHooks, RetentionReconciler
from countersign.features.undo.volumes.released import ReleasedVolumeRecorder
from countersign.features.undo.volumes.store import RetentionStore
from countersign.operator.context import OperatorContext
from countersign.operator.extension import OperatorExtension
from countersign.operator.protection.compile import AdmissionCompiler


def add_undo_to_operator(
    operator_context: OperatorContext, admission_compiler: AdmissionCompiler
) -> OperatorExtension:
    settings = operator_context.settings
    objects = RetentionStore(
        operator_context.api,
        operator_context.watches,
        namespace=settings.namespace,
        wake=operator_context.woken.set,
    )
    pruner = HistoryPruneReconciler(
        operator_context.api,
        operator_context.clock,
        operator_context.watches,
        objects,
        operator_context.metrics.set_history_shares,
        namespace=settings.namespace,
        size=settings.history_mib * 2**20,
    )
    operator_context.watches.add_listener(
        pruner.path, pruner.handle_config_map_event, metadata=True
    )
    webhook_reconciler = HistoryWebhookReconciler(
        operator_context.api,
        operator_context.clock,
        operator_context.watches,
        objects,
        get_cluster_config=lambda: admission_compiler.cluster_config,
        wake=operator_context.woken.set,
        deleted_at=pruner.get_deletion_time,
        enabled=settings.history,
    )
    health = HistoryHealthReconciler(
        operator_context.api,
        operator_context.clock,
        operator_context.statuses,
        operator_context.metrics.set_history_unwritable,
        namespace=settings.namespace,
        get_webhook_error=webhook_reconciler.get_lasting_error,
        enabled=settings.history,
    )
    losses = LossReportReconciler(
        operator_context.clock,
        operator_context.statuses,
        objects,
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
    advance = AdvanceRetentionReconciler(
        operator_context.clock,
        objects,
        LabelCache(operator_context.watches, operator_context.woken.set),
        ReleasedVolumeRecorder(
            operator_context.live, objects, pruner.fetch_namespace_history_entries
        ),
        AdvanceRetentionReporter(
            operator_context.statuses, operator_context.metrics.set_released_volumes
        ),
    )
    retention = RetentionReconciler(
        operator_context.api,
        operator_context.clock,
        operator_context.live,
        operator_context.statuses,
        objects,
        history,
        advance=advance,
    )
    return OperatorExtension(
        before_requests=(health,),
        after_requests=(webhook_reconciler, retention, losses, pruner),
        retainer=retention,
        label_history=RecordedLabelWrites(operator_context.api, namespace=settings.namespace),
    )
