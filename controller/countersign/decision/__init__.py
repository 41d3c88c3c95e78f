"""The pure functions that allow or deny a request.

Nothing here does I/O or reads a clock. The caller passes a request (`request.py`), a view of the
cluster (`snapshot.py`, `queues.py`) and the time. webhook/evaluate.py gathers the facts, and
`decide_admission` in `decide.py` decides from them. Start reading there. A decision asks:

1. Which protected change is this (`classify.py`), and who requests it (`identify.py`)?
   `scale_to_zero.py`, `statefulset_retention.py` and `deletion_triggers.py` handle the updates that
   are as destructive as a deletion.
2. Which environments require approval for it? `coverage.py` answers that. For our custom resources,
   `config_changes.py` does, with `weakening.py` and `registration.py`.
3. Does a lockdown or break-glass apply (`emergency.py`), or is it own work (`own_work.py`)?
4. Is it approved? `votes.py` verifies each Approval, `approvers.py` says who may approve, and
   `quorum.py` counts. It alone decides that a request has ended, for example because of what
   `observation.py` sees of the target. `confirmation.py` lets people allow their own requests.

The result is a verdict (`verdict.py`), which the webhook turns into an answer (`response.py`).
`denial.py` writes the denial messages, with hints from `advice.py` and `earlier_signatures.py`.

Three terms recur. An *act* is what reviewers approve: one change of one object by one requester
(signatures/statement.py). Each change request for the same act is one *round*. A deletion's
*losses* are what it destroys, such as volumes and load balancers (`Losses` in api/types.py).

Two groups of files stand beside that path:

- `config_validation.py` validates our custom resources when they are written, with `lockout.py`,
  `lookalike.py` and `passkeys.py`. `new_approval.py` validates an Approval, and `labels.py` says
  which of our labels and annotations a written object gets.
- `open_requests.py` says whether an open change request still needs approval, `limits.py` how many
  may be pending, and `blocks.py` and `follow_up.py` what is denied to an agent meanwhile.
  `undo_window.py` says how long deleted data is retained, and `key_expiry.py` when too few reviewers
  will have a valid key.
"""
