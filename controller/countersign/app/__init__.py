"""Wires the webhook, the operator and the plugin together, and lists the optional features.

The program's `__main__.py` looks up a command, and imports only the module that has it.

`commands.py` has the commands that the pods run. It loads the settings, and starts a process. The
webhook and the operator each have two files, so that tests can build the same parts for a cluster
in memory:

- `webhook_wiring.py` builds the webhook's services and routes. `webhook.py` connects them to a real
  cluster, and serves them.
- `operator_wiring.py` builds the operator's reconcilers and loops. `operator.py` runs them while
  this replica is the leader.

`features.py` is the only module that names the optional features. The wiring asks it for their
hooks, and so does `plugin.py`, for those of the plugin's commands that features extend.

`selftest.py` stands alone: it is the command that `helm test` runs.

Start with `commands.py`, and then read the wiring of the process that interests you.
"""
