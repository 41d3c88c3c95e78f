"""The web UI in which reviewers approve with a passkey.

It is a process of its own, which `process.py` builds. It decides nothing: it creates Approvals,
which the webhook checks and the operator counts like those from the plugin.

Every HTTP request passes `middleware.py`, and then reaches a route in `app.py`. Start reading
there. `session.py` finds the signed-in reviewer from the cookie, with the help of
`key_recovery.py`. From there, a request goes one of two ways:

- To show a page, `views.py` selects its contents, mostly with the package `presentation`.
  `rendering.py` loads the pages from `templates/`, and the script and styles from `static/`.
- To approve, reject or confirm, the browser sends a passkey's signature. `signing.py` verifies it,
  and creates an Approval for each change request.

Lists and passkeys come from `cache.py`, which watches fill. The change requests that a reviewer
opens or signs are read from the API server instead.

`command.py` is the only part that runs in the plugin: `kubectl countersign page` forwards a local
port to a read-only view.
"""
