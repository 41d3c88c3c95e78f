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

The other commands use parts of the same folders. `changes.py` plans an undo without applying it, to
say whether each change can be undone. `discard.py` has the operator delete retained volumes, and
`discard_history.py` deletes history entries. `unretain.py` only patches PersistentVolumes.

The commands share `filter_flags.py` (`--by`, `--since` and `-n`), `disk_choice.py` (asks which disk
is meant), `dialog.py` (waits, and explains permission errors) and `history_health.py` (warns of a
broken history). `doctor.py` and `completion.py` serve the plugin's `doctor` and shell completion.
"""
