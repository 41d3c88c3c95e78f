"""One package for each optional feature. `app/features.py` lists them.

The core imports no feature, and no feature imports another. A feature offers commands and hooks,
which `app/features.py` names and imports on first use. So start reading there, and then at the
feature's own `__init__.py`. A file named `webhook_wiring.py` or `operator_wiring.py` is the hook
that adds a feature to that process.

- `undo` records changes and retains volumes in the cluster, and restores them from the plugin.
- `authorizer` extends the webhook and the operator, to deny requests that admission never sees.
- `notifications` extends the operator, to notify reviewers by chat or email.
- `posture` reports the agents' bypasses, from the operator and from the plugin.
- `web_ui` is a process of its own, in which reviewers approve with a passkey.
- `autorun` and `cloud` run only in the plugin. They give coding tools an agent's credentials, and
  a command approved cloud credentials.
"""
