"""The commands `changes`, `undo`, `discard` and `unretain`.

Each command parses its arguments in the file of its name, such as `undo.py`. To understand `undo`,
start with `run.py`, which outlines a run. Its work is in six folders, each of which feeds the next:

1. `read` reads the `History`, the deletion records and the live objects.
2. `select` turns the arguments into a `Selection`. `gather.py` calls it, and waits until the
   selected deletions are complete (`waiting.py`).
3. `plan` turns the selection into a `Plan`, with one step for each object.
4. `apply` writes the steps.
5. `verify` reads the objects back, and builds an `UndoVerdict`.
6. `report` prints the plan and the verdict.

All of them share the `Context` in `context.py`. Without arguments, `undo` only prints the list that
the folder `listing` builds. `add_ons.py` has what they must know about particular operators.

Besides the words that `../__init__.py` defines, these recur in all folders:

- A `place` is an `ObjectLocation`: a resource, a namespace and a name. Without a name, it means the
  whole collection. In code, a `claim` is a PVC, and a `definition` a CRD.
- A *change* is an entry together with its body. It is `selected` if the user wants it undone, and
  `undone` if an earlier run has done that.
- A *step* takes one object from `live`, as it is now, to `wanted`, as it was before the selected
  changes. Either is `{}` if there is no such object. An *obstacle* says why it cannot get there.
- A *finding* is a failure, a warning or a hint. A run's findings are its *verdict*.
- A run reads only a *scope* of the history, such as one namespace, and *widens* it when needed.
- `entry.always` marks a deletion that the setting `recordDeletions: Always` has recorded, whoever
  made it. The other, *ordinary* entries mostly record agents and approved deletions.
- *Own work* is what an agent has recently created, and so may delete without approval.

The other commands use parts of the same folders. `changes.py` plans an undo without applying it, to
say whether each change can be undone. `discard.py` has the operator delete retained volumes, and
`discard_history.py` deletes history entries. `unretain.py` only patches PersistentVolumes.

The commands share `filter_flags.py` (`--by`, `--since` and `-n`), `disk_choice.py` (asks which disk
is meant), `dialog.py` (waits, and explains permission errors) and `history_health.py` (warns of a
broken history). `doctor.py` and `completion.py` serve the plugin's `doctor` and shell completion.
"""
