"""Our custom resources, and the names and tables that all components share.

Start with `types.py`, which has the types that decisions use, and `names.py`, which has the names
that cannot change between releases. A custom resource is read in one of two ways:

- `v1alpha1/` validates its JSON, and parses it into the types of `types.py`. `crds.py` generates
  the CRDs from the same models, and adds the one in `log_segment.py`.
- The kubectl plugin must start fast, so most commands use `views.py`, which validates nothing.

`status.py` reads and writes a resource's status, with the values in `status_types.py`,
`outcomes.py` and `retention.py`. `shortfalls.py` has the part that says which approvals are
missing, and `sentences.py` the messages that programs parse.

The other files are of three sorts:

- Tables of kinds and keys. `protected_kinds.py` is the main one. `data_owners.py`, `deployers.py`,
  `pod_kinds.py`, `deletion_triggers.py`, `finalizers.py`, `ephemeral.py` and `built_in_groups.py`
  are the others.
- Formats that one component stores and another reads: `digests.py` and `dependents.py` for change
  requests, `intent.py` for cloud token requests, `retained_volumes.py` and `advance_retention.py`
  for volumes, `protection_levels.py` for namespaces, `suspension.py` for agents, and `history.py`
  for the names of the history's objects.
- Small shared definitions: `cloud.py`, `named_object.py`, `usernames.py` and `quantity.py`.

`helm.py` and `helm_storage.py` know how Helm names and stores a release.
"""
