"""Notifies reviewers by chat or email.

The package runs in the operator, to which `operator_wiring.py` adds four reconcilers. Each decides
who is notified of what:

- `change_requests.py`: a request is pending, or has ended. Start reading here.
- `signatures.py`: an Approval was signed in a reviewer's name.
- `address_changes.py`: an address was added or removed. It also loads the addresses for the other
  reconcilers, from the mounted Secret that `recipients.py` parses.
- `deletions.py`: a namespace, PVC or CRD was deleted without approval.

A reconciler gets the text from `messages.py`, and queues it in an outbox (`outbox.py`). The outbox
batches and retries the notifications, and sends them from worker threads through `apprise.py`.

What must survive a restart is stored in the cluster. A change request's condition `Told` says who
was notified of it. `known_addresses.py` keeps a Secret with the addresses seen so far, and with the
deletions that were announced (`deletion_progress.py`).
"""
