"""Keeps the admission policies and webhook configurations in place.

Together with the policies' bindings, these are called the admission objects. Start with
`reconciler.py`, which passes the environments, AgentIdentities and Reviewers to the compiler, and
reports the result in their conditions.

`compile.py` builds the desired admission objects with the package policies/. They also depend on
the cluster: `observed_owners.py` finds the objects that own data or workloads, `versions.py`
detects parts of another release, and `label_policy.py` finds out whether the API server accepts the
policy that sets our labels.

`apply.py` writes the objects, each through `overwrite.py`. If the webhook configuration cannot be
written, `fallback.py` decides whether fallback policies take its place.

`apply.py` also watches the objects, and at once restores one that somebody has changed. It tells
tampering from its own writes with `last_write.py`, and with `unconfirmed.py` for writes that got no
answer. `diff.py` describes what was changed. `lockdown.py` reports it, and starts a lockdown of
agents if that is enabled.

`drift.py` is a separate reconciler, which reverts nothing. It reports namespaces that have left an
environment, and those of our custom resources that were weakened. `lost_protection.py` finds both.
"""
