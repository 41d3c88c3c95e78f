"""Decides what the arguments of `undo` mean. It only reads: `../gather.py` prints, asks and waits.

Start with `select` in `arguments.py`, which turns the arguments into a `Selection`
(`selection.py`). It first reads the part of the history that `scope.py` chooses. For a single name,
`name_facts.py` then reads what is known about it, and `names.py` decides what it means. Several
names, `--by`, `--since` and `-n` are a filter over the recorded changes. Before all that,
`words.py` says whether two words of the command line are one name or two.

Four files each know one thing that can be selected:

- `changes.py`: the recorded changes that a filter matches;
- `deletions.py`: the deletions that have a deletion record, such as approved ones;
- `disks.py`: the volumes that `retainVolumes: Always` retains;
- `causes.py`: the deletions that `recordDeletions: Always` has recorded, with all that they caused.

Two files tell the user what a selection lacks. `evictions.py` finds out whether the history has
evicted a part of it, and `advice.py` suggests commands that select more.
"""
