"""Countersign: no agent deletes an environment until a second human has approved it.

`__main__.py` starts a process or a command of the kubectl plugin, and `app` wires it together. To
follow an agent's deletion, read these packages in order:

1. `webhook` receives the request from the API server, and takes a snapshot from `cache`.
2. `decision` allows or denies it. For a missing approval, the webhook creates a ChangeRequest.
3. `operator` writes into that ChangeRequest what the deletion would destroy.
4. `cli` shows it to a reviewer, and creates the signed Approval that `signatures` verifies.
5. The agent tries again. `decision_log` records each decision.

`policies`, `agent_rules` and `rbac` keep an agent from going around the webhook. `features` has
everything that builds on this core, such as `undo`. docs/architecture.md lists all packages, and
the invariants that comments cite by name.
"""
