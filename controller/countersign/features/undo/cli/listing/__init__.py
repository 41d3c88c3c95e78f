"""Builds the list that `undo` prints without arguments.

Start with `print_restorable_deletions` in `restorable.py`. Its rows have two sources:

- The deletion records, which the operator writes for approved deletions and retained volumes.
- The deletions that `recordDeletions: Always` has recorded in the history. `open_deletions.py`
  finds those of which something is left to restore. `accidents.py` groups the ones that belong
  together, such as all objects of one prune, into an *accident*, which gets one row. `search.py`
  does both for the newest deletions until the list is full, and `folding.py` merges the accidents
  that one command restores.

Each row has the command that restores it. `restorable.py` asks `../select/names.py` what a name
would mean to `undo`, and shows the name only if it selects that row. `../report/deletions.py`
prints the table.
"""
