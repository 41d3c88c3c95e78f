"""Writes the status of ChangeRequests.

Start with `_reconcile_request` in `reconciler.py`, which takes one request through these steps:

1. `observer.py` reads what has happened to the target. decision/quorum.py counts the Approvals, and
   determines the state from both. `status.py` words its outcome, and `publisher.py` takes the
   remaining steps.
2. `vote_log.py` writes each Approval that counts to the decision log, and `impact.py` reads what a
   deletion would destroy.
3. Before a deletion counts as approved, its data is retained. `retainer.py` is the interface for
   that, which features/undo implements. `history_condition.py` records whether reviewers were told
   that the objects can be restored.
4. `impact.py` reads what else reviewers see. It passes the objects to `usage.py`, which says
   whether the target is in use, and to `labels.py`, which describes what agents did to its labels.
   `recent_changes.py` and `recent_rejections.py` say what has just happened in the namespace.
5. `status.py` builds the status, which is written only over the version that step 1 has read.
6. `withdrawal_log.py` writes a withdrawal to the decision log.

`batches.py` says which requests take these steps at the same time.

`cleanup.py` later deletes an ended request with its Approvals. `orphans.py` is a separate
reconciler, which deletes Approvals that name no request.
"""
