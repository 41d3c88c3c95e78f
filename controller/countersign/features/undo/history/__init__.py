"""Records the previous version of each object that an agent changes or deletes.

It also records what approved deletions remove, and every deletion under `recordDeletions: Always`.
Start with `entry.py`, which has the stored format of an entry, and then with `recorder.py`.
A *webhook entry* is something else: one item of `webhooks` in a webhook configuration.

The webhook records a write in four steps:

1. `writes.py` receives the write. `routing.py` may leave a deletion to /validate, which then calls
   the recorder itself.
2. `recorder.py` decides whether it is recorded; api/ephemeral.py says what never is. If an agent destroys
   what it did not create (`destruction.py`, `creations.py`), `copy_rule.py` requires a stored copy.
   `object_limits.py` keeps agents from writing objects that could not be copied.
3. `drafts.py` builds the entry. Its body (`bodies.py`) has the deleted object, or the changed
   fields (`fields.py`). For a deleted CRD, `crd_objects.py` copies its objects (`crd_limits.py`).
4. `entry_writer.py` writes the ConfigMap, and perhaps the Secret, that `storage.py` builds.

A deletion that needs its copy also goes through these steps at a route that fails closed. That one
stores nothing, and waits for the entry (`waiting.py`).

`always.py` takes the place of the first two steps for `recordDeletions: Always`, and for what
operators delete beside an approved deletion (`always_routes.py`). `always_scope.py` and
`operator_scope.py` choose the namespaces. These deletions never wait long, so `coverage.py` and the
`coverage_*.py` files keep evidence of when copies may have been missed.

The operator keeps the history working. `webhook_reconciler.py` writes the configuration that sends
writes to the webhook (`webhook_configuration.py`, `outage_webhooks.py`), and `health.py` tests that
the store works.
`pruner.py` deletes expired entries and those that `eviction.py` selects, which spares the first
copies (`shares.py`). `admission_objects.py` copies the kinds that no webhook sees.
`label_writes.py` looks up for reviewers which labels agents have changed, and what else.

The plugin's `undo` reads the entries back. `validation.py` checks their shape, `evidence.py` works
out which were really stored, and `manifests.py` turns a copy into an object that can be created.
`cascades.py` and `approved_deletions.py` say which entries belong to one deletion, and
`inventory.py` shows which are missing. `kind_names.py` names the kind of a resource.
"""
