"""Writes the status of ChangeRequests.

Start with `_reconcile_request` in `reconciler.py`, which takes one request through these steps:

1. It counts the Approvals (decision/quorum.py) and checks what has happened to the target. From
   both, `status.py` determines the outcome and its message. `vote_log.py` writes each Approval that
   counts to the decision log.
2. `impact.py` reads what a deletion would destroy.
3. Before a deletion counts as approved, its data is retained. `retainer.py` is the interface for
   that, which features/undo implements. `history_condition.py` records whether reviewers were told
   that the objects can be restored.
4. `impact.py` reads what else reviewers see. It passes the objects to `usage.py`, which says
   whether the target is in use, and to `labels.py`, which describes what agents did to its labels.
5. `status.py` builds the status, and the reconciler writes it.

`batches.py` says which requests take these steps at the same time.

The same reconciler later deletes an ended request with its Approvals. `orphans.py` is a separate
reconciler, which deletes Approvals that name no request.
"""
