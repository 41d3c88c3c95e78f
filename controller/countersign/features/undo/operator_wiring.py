"""Adds the reconcilers of the history and of retained volumes to the operator."""

from countersign.features.undo.history.health import HistoryHealthReconciler
from countersign.features.undo.history.label_writes import RecordedLabelWrites
from countersign.features.undo.history.pruner import HistoryPruneReconciler
from countersign.features.undo.history.webhook_reconciler import HistoryWebhookReconciler
from countersign.features.undo.volumes.inventory import LossReporter
from countersign.features.undo.volumes.reconciler import HistoryHooks, RetentionReconciler
from countersign.features.undo.volumes.store import RetentionStore
from countersign.operator.context import OperatorContext
from countersign.operator.extension import OperatorExtension
from countersign.operator.protection.compile import AdmissionCompiler


def extend_operator(context: OperatorContext, policies: AdmissionCompiler) -> OperatorExtension:
    settings = context.settings
    objects = RetentionStore(
        context.api, context.watches, namespace=settings.namespace, wake=context.woken.set
    )
    room = HistoryPruneReconciler(
        context.api,
        context.clock,
        context.watches,
        objects,
        namespace=settings.namespace,
        size=settings.history_mib * 2**20,
    )
    context.watches.add_listener(room.path, room.handle_config_map_event, metadata=True)
    shown = HistoryWebhookReconciler(
        context.api,
        context.clock,
        context.watches,
        objects,
        site=lambda: policies.site,
        wake=context.woken.set,
        deleted_at=room.get_deletion_time,
        enabled=settings.history,
    )
    health = HistoryHealthReconciler(
        context.api,
        context.clock,
        context.statuses,
        context.metrics.set_history_unwritable,
        namespace=settings.namespace,
        enabled=settings.history,
    )
    losses = LossReporter(
        context.clock,
        context.statuses,
        objects,
        entries=room.fetch_namespace_entries,
        failed_at=lambda: health.failed_at,
    )
    history = HistoryHooks(
        settings.history,
        settings.history_secrets,
        shown.is_deletion_covered,
        room.erase_target_history,
        health.get_write_error,
    )
    kept = RetentionReconciler(
        context.api, context.clock, context.live, context.statuses, objects, history
    )
    return OperatorExtension(
        before_requests=(health,),
        after_requests=(shown, kept, losses, room),
        retainer=kept,
        label_history=RecordedLabelWrites(context.api, namespace=settings.namespace),
    )
