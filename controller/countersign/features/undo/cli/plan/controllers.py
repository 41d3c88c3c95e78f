"""Marks the steps whose objects could make a controller recreate or overwrite something.

A *part* is an owned custom resource with a finalizer that is not known to be harmless, such as the
database of a Crossplane composite. If the owner returned first, its controller would create a new,
empty part. So `mark_parts` tells apply/order.py which objects must return before their owners.

`check_add_ons` covers particular operators: a restored ExternalSecret may overwrite a password.
"""

from collections.abc import Sequence

from countersign.api.finalizers import HARMLESS_FINALIZERS
from countersign.cli.cluster.kubectl import KubectlClient
from countersign.features.undo.cli.add_ons import find_add_ons
from countersign.features.undo.cli.plan.step import RECREATIONS, UndoStep
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import Unreadable, get_document, is_deleted
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kinds import (
    is_custom_resource_group,
    would_creation_start_backup_or_job,
)
from countersign.kube.document import JsonObject, get_list, get_uid, trace_owners


def mark_parts(steps: Sequence[UndoStep]) -> list[UndoStep]:
    """Sets each part's `part_of` to the UIDs of its direct and indirect owners.

    An object that would start a backup or another run is no part, since `undo` never restores it.
    Only parts return early: Knative, for example, rejects its owned objects without their owner.
    """
    copies = {get_uid(step.deleted_copy): step.deleted_copy for step in steps}

    def mark(step: UndoStep) -> UndoStep:
        place = step.place
        if not is_custom_resource_group(place.group) or would_creation_start_backup_or_job(place):
            return step
        finalizers = get_list(step.deleted_copy, "metadata", "finalizers")
        if all(name in HARMLESS_FINALIZERS for name in finalizers):
            return step
        return step._replace(part_of=frozenset(trace_owners([step.deleted_copy], copies)))

    return [mark(step) for step in steps]


def check_add_ons(cluster: KubectlClient, steps: Sequence[UndoStep]) -> list[UndoStep]:
    """Gives restores and replacements their questions and warnings from add_ons.py."""
    # An object that its step deletes has an empty `wanted`, and gets None.
    written = {step.place: step.wanted or None for step in steps if step.writes}

    def find_object(place: ObjectLocation) -> JsonObject | None:
        """Returns the object as it will be after the undo: None if absent, {} if unreadable."""
        if place in written:
            return written[place]
        live = try_reading_live_objects(cluster, [place])[place]
        if isinstance(live, Unreadable):
            return {}
        return None if is_deleted(live) else get_document(live)

    def check(step: UndoStep) -> UndoStep:
        """Adds the first harm that an add-on finds, as the step's question or as its warning."""
        for add_on in find_add_ons(step.place, step.wanted):
            if add_on.check and (note := add_on.check(step, find_object)):
                # Only a harm with a remedy needs consent, and a step can have only one question.
                if note.reason.remedy and not step.question:
                    return step._replace(question=note)
                return step._replace(warning=note)
        return step

    return [check(step) if step.action in RECREATIONS else step for step in steps]
