"""Names the command for what `undo NAME` leaves in a namespace.

A tool such as `helm uninstall` deletes object by object, some with approval and some without. No
single deletion covers them all.
"""

from collections.abc import Sequence
from typing import Final

from countersign.cli.program_name import get_program_name
from countersign.features.undo.cli.read.history import HistoryStore
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 5


def describe_contents_of_namespace(
    store: HistoryStore, records: Sequence[DeletionRecord], namespace: str
) -> str:
    """Describes what can be undone in the namespace and how, or returns "" if nothing can.

    `store` must have listed the namespace's entries.
    """
    changed = {
        each.place.display_name
        for each in store.listed_entries
        if each.agents and each.place.namespace == namespace
    }
    deleted = {each.display_name for each in records if each.target.namespace == namespace}
    lines = []
    if changed:
        names = format_truncated_list(sorted(changed), _MAX_LISTED)
        lines += [f"The history has changes of {names}.", advise_on_namespace(namespace)]
    if deleted:
        names = format_truncated_list(sorted(deleted), _MAX_LISTED)
        lines.append(f"To restore one deletion, run `{get_program_name()} undo NAME` with: {names}")
    return "\n".join(lines)


def advise_on_namespace(namespace: str) -> str:
    program = get_program_name()
    return (
        f"To list what agents changed or deleted in it, run: {program} changes -n {namespace}\n"
        f"To undo that, run: {program} undo -n {namespace} (narrow it with --by AGENT or --since TIME)"
    )
