"""The policies that protect Countersign's own objects.

Start with `policies.py`, which protects the webhook configuration, the CRDs and our other objects.
It uses the check in `webhook_shape.py`, which denies a webhook configuration that something has
mutated during the operator's own write. `agents.py` adds what is denied only to agents, such as
writes to our custom resources, our RBAC and our namespace. `undo_data.py` protects what `undo`
needs there from other programs.

The policies of `fallback.py` do not normally exist. While the operator cannot restore the webhook
configuration, they deny the requests that it would have sent to the webhook.
"""
