"""Builds the admission policies and webhook configurations that the operator applies.

These files only build objects. Start with `build_admission_objects` in
operator/protection/compile.py, which calls them in order. Its inputs are our custom resources and
the `ClusterConfig` of `objects.py`. `matching.py` translates identities and selectors into CEL,
`shards.py` spreads the agents over several CEL expressions, and `objects.py` has the constructors
that wrap such expressions in admission objects. Fixed expressions stand as plain CEL, in the
templates of kube/cel.py.

- `webhooks/` builds the webhook configuration, which selects the requests that the webhook decides.
  `webhook_split.py` and `revocations.py` supply parts of it. The API server enforces the policies
  below by itself, also while the webhook is down.
- `agent_label.py` builds the policies for our labels and annotations. `desired_metadata.py` says
  which values they should have, and `metadata.py` and `reserved_keys.py` deny wrong ones.
  `label_webhook.py` has the webhook set them where the cluster has no MutatingAdmissionPolicy.
- `self_protection/` protects Countersign's own objects, `resource_writers.py` its records, and
  `retained_volumes.py` the volumes that it retains.
- `agent_tokens.py` and `controller_accounts.py` prevent the use of an agent's or a built-in
  controller's ServiceAccount. `suspension.py` denies the writes of suspended agents, and
  `hardened/` adds the policies of the hardened profile.
- `unprotect_warning.py`, with `last_reviewers.py`, only warns: when a change removes protection,
  or when a volume's Retain is temporary.

`data_deletion.py`, `narrow_updates.py` and `suspension_access.py` hold conditions that several
policies, webhook entries or agent rules share.
"""
