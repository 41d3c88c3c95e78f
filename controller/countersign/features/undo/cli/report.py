"""What `undo` says at its end, from the objects as it has read them back."""

from collections.abc import Sequence

from countersign.cli.program_name import program
from countersign.cli.terminal import Terminal, green, yellow
from countersign.features.undo.cli.retained_records import (
    Record,
)
from countersign.features.undo.cli.run import Run
from countersign.features.undo.history.entry import Place
from countersign.features.undo.history.plan import WRITING, Action, Step
from countersign.kube.document import items
from countersign.kube.words import listed


def report(
    terminal: Terminal,
    run: Run,
    steps: Sequence[Step],
    after: Sequence[Step],
    failed: set[Place],
    record: Record | None,
) -> int:
    """Mark what was read back as undone, and count it. Returns the exit status."""
    if not run.journal.finish([each for each in after if each.place not in failed]):
        terminal.say(
            yellow(
                f"Warning: the changes could not be marked as undone: {run.journal.fault}. Do not run this undo again later, because it would revert them again."
            )
        )
    left = {each.place: each.left for each in after if each.left}
    for place, why in left.items():
        if place not in failed:
            terminal.say(yellow(f"Not undone: {place.words}:"), f" {why}.")
    left = dict.fromkeys(failed, "see above") | left
    rest = [each.action for each in steps if each.place not in left]
    if run.journal.has_saved:
        terminal.say(f"To reverse this undo: {program()} undo {run.journal.name} --created")
    lost = record.lost if record else ()
    for sentence in lost:
        terminal.say(
            yellow(
                f"Missing from the history, so restore it from your own manifests or backups: {sentence}"
            )
        )
    if record and not (left or lost):
        terminal.say(green(f"{record.words[:1].upper()}{record.words[1:]} is restored."))
    if record and not_copied(record):
        terminal.say(
            'Recreate the objects listed under "Not restorable" from your own manifests. Pods cannot start until their Secrets exist.'
        )
    if failed:
        terminal.say(
            "Fix the errors above, then run the same command again to continue. To skip an object, add --except KIND/NAME."
        )
    reasons = (
        listed([f"{place.words}: {why.partition('. ')[0]}" for place, why in left.items()], 3)
        if left
        else ""
    )
    terminal.say(
        (yellow if left or lost else green)(
            f"{sum(each in WRITING for each in rest)} restored, {rest.count(Action.NOTHING)} already in their previous state, "
            f"{rest.count(Action.STAYS)} skipped, {len(left)} not undone{f' ({reasons})' if left else ''}."
            f"{' Part of this deletion is missing from the history (see above).' if lost else ''}"
        )
    )
    return int(bool(left or lost))


def not_copied(record: Record) -> Sequence[str]:
    return () if record.signed else items(record.told, "notCopied")
