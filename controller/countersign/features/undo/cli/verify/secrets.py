"""Checks that restored Secrets stay as they were written.

Any operator may delete a Secret that it owns, or give it a new password, and it needs a moment for
that. So these Secrets are read back only after a pause.
"""

import time
from collections.abc import Collection, Sequence
from typing import Final

from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.add_ons import find_add_ons
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.dependents import read_owner
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import LiveObjects
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.document import JsonObject, get_mapping
from countersign.kube.owner_references import list_owners

_SECONDS_FOR_CONTROLLERS: Final = 5


def read_after_pause(context: Context, secrets: Collection[ObjectLocation]) -> LiveObjects:
    if not secrets:
        return {}
    context.terminal.set_progress("Checking that the restored Secrets stay as they are ...")
    time.sleep(_SECONDS_FOR_CONTROLLERS)
    return try_reading_live_objects(context.cluster, secrets)


def verify_old_keys(
    cluster: KubectlClient, secret: UndoStep, live: JsonObject, plan: Sequence[UndoStep]
) -> UndoStep:
    """Returns what is left to do of a restored Secret, given the live one after the pause.

    Only the copy's keys count. A controller may add others, and change labels and annotations.
    """
    old_data = get_mapping(secret.wanted, "data")
    live_data = get_mapping(live, "data")
    changed_keys = [key for key in sorted(old_data) if live_data.get(key) != old_data[key]]
    restored = secret.take(UndoAction.STAYS if secret.obstacles else UndoAction.NOTHING)
    if not changed_keys:
        return restored
    if _is_change_expected(cluster, secret, plan):
        return restored._replace(warning=NoteReason.KEYS_RENEWED.of(changed_keys))
    return secret.skip(NoteReason.KEYS_OVERWRITTEN.of(changed_keys))


def _is_change_expected(cluster: KubectlClient, secret: UndoStep, plan: Sequence[UndoStep]) -> bool:
    """Whether the user has consented to a new password, or the owner renews it (add_ons.py)."""
    new_password = NoteReason.GENERATES_PASSWORD.of(secret.place)
    if any(step.writes and new_password in (step.question, step.warning) for step in plan):
        return True
    for add_on in find_add_ons(secret.place, secret.wanted):
        if add_on.expects_change is None:
            continue
        owner = _read_owner(cluster, secret, add_on.owner)
        if owner and add_on.expects_change(owner):
            return True
    return False


def _read_owner(cluster: KubectlClient, secret: UndoStep, kind: str) -> JsonObject:
    """Returns the Secret's live owner of this kind. It is empty if that is absent or unreadable."""
    reference = next(owner for owner in list_owners(secret.wanted) if owner.kind == kind)
    try:
        return read_owner(cluster, secret.place.namespace, reference)
    except KubectlError:
        return {}
