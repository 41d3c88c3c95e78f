"""Adds the reconcilers of the history and of retained volumes to the operator."""

from countersign.features.undo.history.health import StoreHealth
from countersign.features.undo.history.label_writes import RecordedLabelWrites
from countersign.features.undo.history.pruner import Room
from countersign.features.undo.history.webhook_reconciler import Shown
from countersign.features.undo.volumes.inventory import LossReporter
from countersign.features.undo.volumes.reconciler import History, KeptDeletions
from countersign.features.undo.volumes.store import KeptObjects
from countersign.operator.context import OperatorContext
from countersign.operator.extension import OperatorExtension
from countersign.operator.protection.compile import CompiledGuards


def extend_operator(context: OperatorContext, policies: CompiledGuards) -> OperatorExtension:
    settings = context.settings
    objects = KeptObjects(
        context.api, context.watches, namespace=settings.namespace, wake=context.woken.set
    )
    room = Room(
        context.api,
        context.clock,
        context.watches,
        objects,
        namespace=settings.namespace,
        size=settings.history_mib * 2**20,
    )
    context.watches.follow(room.path, room.hear, metadata=True)
    shown = Shown(
        context.api,
        context.clock,
        context.watches,
        objects,
        site=lambda: policies.site,
        wake=context.woken.set,
        deleted_at=room.deleted_at,
        keeps=settings.history,
    )
    health = StoreHealth(
        context.api,
        context.clock,
        context.statuses,
        context.metrics.history_unwritable,
        namespace=settings.namespace,
        enabled=settings.history,
    )
    losses = LossReporter(
        context.clock,
        context.statuses,
        objects,
        entries=room.entries_in,
        failed_at=lambda: health.failed_at,
    )
    history = History(
        settings.history, settings.history_secrets, shown.follows, room.erase, health.fault
    )
    kept = KeptDeletions(
        context.api, context.clock, context.live, context.statuses, objects, history
    )
    return OperatorExtension(
        before_requests=(health,),
        after_requests=(shown, kept, losses, room),
        retainer=kept,
        label_history=RecordedLabelWrites(context.api, namespace=settings.namespace),
    )
