"""Judges the result of an undo by what its objects need, and finds the copies of what is absent."""

import time
from collections.abc import Mapping, Sequence
from typing import Final

from countersign.cli.kubectl import KubectlClient
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.absent import UnmetNeeds, check_needs, find_unmet_needs
from countersign.features.undo.cli.plan.needed_copies import NeededCopies
from countersign.features.undo.cli.plan.needs import Need
from countersign.features.undo.cli.plan.step import UndoStep

_POLL_SECONDS: Final = 1
_MAX_POLLS: Final = 8


def verify_needs(cluster: KubectlClient, steps: Sequence[UndoStep]) -> UnmetNeeds:
    """While something is missing, it gives controllers a few seconds to create it."""
    unmet = find_unmet_needs(cluster, steps)
    if not any(step.writes for step in steps):
        return unmet
    for _ in range(_MAX_POLLS):
        if not unmet.is_anything_missing:
            break
        time.sleep(_POLL_SECONDS)
        again = check_needs(cluster, unmet.absent, ())
        unmet = unmet._replace(
            absent=again.absent, unreadable=[*unmet.unreadable, *again.unreadable]
        )
    return unmet


def find_copies(context: Context, needs: Sequence[Need]) -> Mapping[Need, str]:
    """The names of the history entries that would meet these needs. Raises KubectlError."""
    if not needs:
        return {}
    copies = NeededCopies(context, {need.place.effective_namespace for need in needs})
    names = {}
    for need in needs:
        if entry := copies.find_latest(need):
            names[need] = entry.name
    return names
