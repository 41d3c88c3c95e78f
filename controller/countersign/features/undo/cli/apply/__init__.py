"""Writes a plan to the cluster, with the caller's own permissions.

Start with `apply_plan` in `applier.py`. It takes the steps through the stages that `order.py`
defines, and collects those that failed. Two stages have a file of their own: `binding.py` binds
restored PVCs to their old volumes, and `webhooks.py` waits for the backends of restored webhooks.
The operator frees those volumes and revokes the approvals of the deletion. `records.py` asks it to,
by annotating the deletion record.

`writer.py` writes each single step:

1. `journal.py` saves in the history what the step will overwrite, so that the undo can be reversed.
2. `documents.py` builds the object, with the ownerReferences that `owners.py` finds.
3. `requests.py` sends it. `services.py` chooses the addresses and ports that a Service asks for.
4. After the last stage, `field_managers.py` gives the fields back to their previous managers.

Only `replacement.py` deletes a live object in order to create it again. It tries the creation in a
dry run first. `pod_security.py` finds out whether a workload's new pods would be denied, and
`quotas.py` reads the denial of a ResourceQuota.

Before the user confirms the plan, `foresight.py` skips the steps that their roles do not allow, and
those that depend on a skipped step.

With `--dry-run`, `trial.py` runs instead of `applier.py`, and sends the writes as dry runs.
"""
