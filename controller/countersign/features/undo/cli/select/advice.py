"""Suggests other commands when a name or a filter selects less than the user may have meant.

For example, `helm uninstall` deletes the objects in `shop` one by one, some with approval and some
without. No single deletion covers them all, so `undo shop` finds none, and suggests `undo -n shop`.
"""

import re
import shlex
from collections import Counter
from collections.abc import Sequence
from difflib import SequenceMatcher
from typing import Final

from countersign.cli.console.printed_commands import format_command
from countersign.features.undo.cli.read.cascades import is_housekeeping
from countersign.features.undo.cli.read.history import EVERYTHING, History, build_scope
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.kube.words import format_truncated_list
from countersign.presentation.printable import sanitize_line

_MAX_LISTED: Final = 5


def describe_contents_of_namespace(
    history: History, records: Sequence[DeletionRecord], name: str
) -> str:
    """Returns advice on what can be undone in the namespace `name`, or "" if nothing can."""
    if not history.covers_namespace(name):  # `name` is a change, or an object in a namespace.
        return ""
    changed = {
        entry.place.display_name
        for entry in history.list_ordinary_entries(build_scope([name]))
        if entry.agents and entry.place.namespace
    }
    deleted = {record.display_name for record in records if record.target.namespace == name}
    lines = []
    if changed:
        names = format_truncated_list(sorted(changed), _MAX_LISTED)
        lines += [f"The history has changes of {names}.", advise_on_namespace(name)]
    if deleted:
        names = format_truncated_list(sorted(deleted), _MAX_LISTED)
        lines.append(
            f"To restore one deletion, run `{format_command('undo', 'NAME')}` with: {names}"
        )
    return "\n".join(lines)


def advise_on_namespace(namespace: str) -> str:
    """Returns the commands that list and undo agents' changes in the namespace, as a message."""
    return (
        f"To list what agents changed or deleted in it, "
        f"run: {format_command('changes', '-n', namespace)}\n"
        f"To undo all of that, or a part with --by AGENT or --since TIME, "
        f"run: {format_command('undo', '-n', namespace)}"
    )


def suggest_authors(
    reader: HistoryReader, history: History, history_filter: HistoryFilter
) -> str | None:
    """Returns a message that lists who has made changes in the filter's time and namespace.

    The names that are most like `--by` come first. Returns None if there is nobody, or if `--by` is
    one of them, and so is not misspelt. Raises KubectlError.
    """
    scope = build_scope([history_filter.namespace]) if history_filter.namespace else EVERYTHING
    scope = scope._replace(since=history_filter.since)
    counts: Counter[str] = Counter()
    usernames = {}
    for entry in reader.widen(history, scope).list_entries(scope):
        if entry.is_original_request and not is_housekeeping(entry):
            if history_filter.matches_entry(entry):
                return None
            counts[entry.author] += 1
            usernames[entry.author] = entry.username
    if not counts:
        return None

    def measure_similarity(author: str) -> float:
        # People also type only a part, such as the name of a ServiceAccount.
        spellings = [author, usernames[author], *re.split("[:@/]", author)]
        typed = history_filter.by.casefold()
        return max(SequenceMatcher(a=typed, b=word.casefold()).ratio() for word in spellings)

    nearest = sorted(counts, key=measure_similarity, reverse=True)
    flags = [f"--by {shlex.quote(sanitize_line(author))} ({counts[author]})" for author in nearest]
    return (
        "No recorded change matches. "
        "These have deleted or changed something in that time (number of changes): "
        f"{format_truncated_list(flags, _MAX_LISTED)}."
    )


def suggest_matching_filters(reader: HistoryReader, history: History, namespace: str) -> str:
    """Returns a message that lists the values of `--by` and `-n` that match the most changes.

    An empty `namespace` means all namespaces. Raises KubectlError.
    """
    scope = build_scope([namespace]) if namespace else EVERYTHING
    scope = scope._replace(is_ordinary=True)
    counts: Counter[str] = Counter()
    for entry in reader.widen(history, scope).list_entries(scope):
        if entry.is_original_request:
            author = shlex.quote(sanitize_line(entry.author))
            flags = f"--by {author} -n {entry.place.effective_namespace}"
            counts[flags.removesuffix(" -n ")] += 1
    if counts:
        top = ", ".join(f"{flags} ({count})" for flags, count in counts.most_common(_MAX_LISTED))
        return (
            f"No recorded change matches. Try one of these selections (number of changes): {top}."
        )
    if namespace:
        return (
            "No recorded change matches. "
            f"The history has no change by an agent in namespace {namespace}. "
            f"To list those in all namespaces, run: {format_command('changes')}"
        )
    return "No recorded change matches. The history has no change by an agent."
