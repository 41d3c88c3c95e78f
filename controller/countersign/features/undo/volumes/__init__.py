"""Retains the PersistentVolumes of a deletion until its undo window ends.

To retain a volume, the operator sets its reclaim policy to Retain, and saves the previous policy in
an annotation on it. `record.py` has the format of a deletion record, which the manual calls a
"retention record". `store.py` caches and writes both volumes and records. Start with
`reconciler.py`, whose `reconcile` lists the steps of each pass.

A volume is retained for one of three reasons:

- Reviewers have approved a deletion. `reconciler.py` retains its volumes before it may begin, and
  `status.py` tells reviewers what will be retained or lost. `inventory.py` lists the objects that
  will be deleted, and afterwards reports those that the history did not record.
- Its creator may delete the PVC without approval, as own work (`own_work.py`).
- Its environment has `retainVolumes: Always`, so it is retained *in advance*. `advance.py` makes
  the writes that `advance_plan.py` plans, and pauses if they fail or are undone (`resets.py`).
  Until the PVC is gone, the volume keeps its own policy, and an admission policy holds the disk,
  which `hold_trial.py` tries. Then `advance_deleted_pvcs.py` starts the deadline and writes a record.
  `advance_report.py` sets the conditions and metrics.

So that `undo` can create the PVC again, the operator saves a copy of it, and in the last two cases
one of its namespace. `copies.py` makes these copies, `copy_cache.py` holds the latest ones, and
`copy_updates.py` keeps those in the records up to date.

`record_lifecycle.py` takes each record to its end: an undo, `discard`, its deadline or an unused
approval. Only `reclaim.py` gives a volume its previous policy back, which may erase its disk.
`shared_disks.py` finds the other volumes that name that disk.
`reinstallation.py` postpones the deadlines that an earlier installation has left.
"""
