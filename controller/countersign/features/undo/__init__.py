"""Records agents' changes, retains deleted volumes, and restores both.

The feature saves two things while the cluster runs:

- `history` stores the previous version of each changed or deleted object. The webhook writes most
  of its entries, and the operator prunes them.
- `volumes` keeps the disks of deleted PVCs. The operator retains them, and lists them in deletion
  records.

`cli` has the plugin's commands, which read both and restore objects with the user's own
permissions. `accidents` reads the history too, to find the deletions that nobody approved for the
notifications.

Start with `webhook_wiring.py` and `operator_wiring.py`, which build the parts that run in those two
processes, or with `cli/run.py`, which lists the steps of an undo.
"""
