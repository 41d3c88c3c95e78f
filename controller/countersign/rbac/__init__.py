"""Evaluates RBAC: who may do what, and which ServiceAccounts are privileged.

`objects.py` parses roles and bindings into the types of `evaluate.py`, which says what they grant.
`aggregation.py` finds the parts of an aggregated ClusterRole.
`cache.py` holds all roles and bindings, and `index.py` updates an index with the cache's changes.
`access_review.py` asks the API server itself, which also knows the authorizers other than RBAC.

Start with `evaluate.py` and `bypasses.py`, the table of permissions that let an agent bypass
Countersign. The other files answer four questions:

- Which bypasses are open to an agent? The answer is called the agent's *posture*. `assess.py`
  computes it, and `agent_bindings.py` indexes the roles and bindings that can change it.
- Which ServiceAccounts are privileged, so that the agent rules must keep agents from them?
  `privileged_accounts.py` defines that, and computes it from all roles and bindings.
  `privileged_index.py` computes the same result incrementally, and `privileged_cache.py` provides
  it to the operator and the webhook.
- What may a suspended agent still do? `suspension_gaps.py` lists that.
- Who are the administrators and reviewers, whom nobody may register as an agent? `people.py` finds
  them.
"""
