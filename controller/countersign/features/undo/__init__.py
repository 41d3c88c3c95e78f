"""Records agents' changes, retains deleted volumes, and restores both.

The feature saves two things while the cluster runs:

- `history` stores the previous version of each changed or deleted object. The webhook writes most
  of its entries, and the operator removes the old ones.
- `volumes` keeps the disks of deleted PVCs. The operator retains them, and lists them in deletion
  records.

`cli` has the plugin's commands, which read both and restore objects with the user's own
permissions. `accidents` reads the history too, to find the deletions that nobody approved for the
notifications.

Start with `webhook_wiring.py` and `operator_wiring.py`, which build the parts that run in those two
processes, or with `cli/run.py`, which lists the steps of an undo.

The package uses each of these words in one sense:

- An *entry* is what the history stores about one request. Its *header* says who changed which
  object, and when. Its *body* has what is needed to undo that (history/entry.py). Admission runs
  before the API server stores a write, so an entry proves only an attempt (history/evidence.py).
- A *copy* is a saved version of an object, from which `undo` restores it. Most are the bodies of
  entries. The copy of a retained PVC is saved with its volume (volumes/copies.py).
- A *cause* is a deletion that leads to others, its *effects*. Deleting a namespace is the cause of
  the deletion of everything in it, and deleting an owner that of its dependents.
- A *root* is a deletion that has no recorded cause.
- A *cascade* is a deletion with all its direct and indirect effects (history/cascades.py).
- A *prune* is a series of deletions that one user requests within a few minutes, as Argo CD, Flux
  and `helm uninstall` do. None causes another, so only their user and their times link them. (The
  operator's `pruner.py` has nothing to do with these: it removes old entries.)
- An *accident* is the deletions that go back to one mistake, and that the user will want restored
  together: a single root or a prune, with their cascades.
- A *record*, or *deletion record*, is the ConfigMap in which the operator lists the retained
  volumes of one deletion (volumes/record.py). The verb is wider: the history *records* a change by
  writing an entry.
- A *gap* is a time for which the history may lack entries, because the webhook was not recording
  (history/coverage.py), or because an entry was evicted.

For example, a pipeline deletes a Service and then a database's custom resource by mistake, and the
garbage collector deletes the PVC that the custom resource owned. The history gets three entries,
each with a copy. The first two deletions are roots, and one prune. The second is the cause of the
third, and these two are a cascade. All three are one accident. A record lists the PVC's volume.
"""
