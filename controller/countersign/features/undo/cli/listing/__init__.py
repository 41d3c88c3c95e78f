"""Builds the list of restorable deletions that `undo` prints without arguments.

Start with `print_restorable_deletions` in `restorable.py`. Its rows have two sources:

- The deletion records, which the operator writes for approved deletions and retained volumes.
  `open_records.py` finds those of which something is left to restore, and `reactions.py` adds to an
  approved deletion what an application's operator has deleted because of it.
- The deletions that `recordDeletions: Always` has recorded in the history. `open_deletions.py`
  finds those of which something is left to restore, and asks `releases.py` about Helm's revisions.
  `accidents.py` groups them into accidents, which each get one row. `search.py` does both for the
  newest deletions until the list is full, and `folding.py` merges the accidents that one command
  restores. `wide_accidents.py` does so across namespaces.

`jobs.py` then merges the rows of what an agent has deleted in one go, and adds the deletions that
needed no approval. `uninstallations.py` tells it which of them belong to one Helm release.

Each row has the command that restores it. `restorable.py` asks `../select/names.py` what a name
would mean to `undo`, and shows the name only if it selects that row. `states.py` reads whether its
objects are still terminating, and `../report/deletions.py` prints the table.

A read that fails for one row never stops the list. The row stays, and says what is unknown.
"""
